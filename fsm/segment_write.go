package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

const (
	sqlPutSegment = `INSERT INTO segments (id, last, created_from, created_to, finished_from, finished_to, due, queues, types, doc)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	// Since there is a column for words.
	sqlPutSegmentWords = `INSERT INTO segments (id, last, created_from, created_to, finished_from, finished_to, due, queues, types, doc, words)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	sqlDropSegment = "DELETE FROM segments WHERE id = ?"
	// Those of a block that may have a job between two ids.
	sqlSegmentsOf = "SELECT id, doc FROM segments WHERE id >= ? AND id <= ? AND last >= ? ORDER BY id"
	// The rows of a block that could be in a segment.
	sqlUnpackedJobs = "SELECT id, doc FROM jobs NOT INDEXED WHERE id >= ? AND id < ? AND state = 5 AND schedule IS NULL AND length(doc) <= ? ORDER BY id"
)

const (
	// A block of which compactAtRows completed jobs are rows, or which has compactAtSegments
	// segments, is packed anew when no more ids of it are given. Both count.
	compactAtRows     = 512
	compactAtSegments = 16
	// maxRowsForCompaction is up to how many rows a flush has time for packing.
	maxRowsForCompaction = 4096
)

// segmentWriter writes the completed jobs of a flush.
type segmentWriter struct {
	builder        segmentBuilder
	put, drop      *statement     // nil before there is the table
	version        int            // of the schema for which they are prepared
	previousIndex  uint64         // the log index of the flush before
	supersededRows []job.ID       // of jobs that are in a segment now
	deleted        []job.ID       // of jobs that were deleted
	staleJobs      []job.ID       // of jobs that may be in a segment, and no longer belong there
	rewritten      bool           // a segment is no longer what it was
	compactionDebt map[job.ID]int // by block: what there is to pack, since the start
}

// prepare prepares the statements for a version of the schema that has the table.
func (w *segmentWriter) prepare(s *store, version int) error {
	if w.version == version {
		return nil
	}
	if w.compactionDebt == nil {
		w.compactionDebt = make(map[job.ID]int)
	}
	w.version = version
	put := sqlPutSegment
	if version >= schema.Policies {
		put = sqlPutSegmentWords
	}
	return s.stmts.prepareAll(context.Background(), s.raw, []statementSpec{{&w.put, put}, {&w.drop, sqlDropSegment}})
}

// writeJobs writes the jobs of a flush: those that have completed in segments, if there are
// enough of them, and all others as rows.
func (s *store) writeJobs(f *flushBatch, changes []jobChange) error {
	// In the order of the ids the B-tree is walked once.
	slices.SortFunc(changes, func(a, b jobChange) int { return int(a.Key - b.Key) })
	s.jobs.begin(&s.stmts)
	w := &s.segments
	w.previousIndex = f.previousIndex
	version := max(s.version, f.migrateTo)
	if version >= schema.Segments {
		if err := w.prepare(s, version); err != nil {
			return err
		}
	}
	if err := s.staging.begin(s, version); err != nil {
		return err
	}
	for len(changes) > 0 {
		block := idRangeStart(changes[0].Key)
		n, packable := 0, 0
		for n < len(changes) && idRangeStart(changes[n].Key) == block {
			if j := changes[n].Row; w.put != nil && j != nil && isPackable(j) && !w.completedEarlier(j) {
				packable++
			}
			n++
		}
		if err := s.writeRange(changes[:n], packable >= minSegmentJobs); err != nil {
			return err
		}
		if packable > 0 {
			w.addCompactionDebt(block, packable)
		}
		changes = changes[n:]
	}
	if err := s.staging.finish(); err != nil {
		return err
	}
	return s.jobs.finish()
}

// addCompactionDebt counts what there is to pack in a block: a segment as so many rows that it takes
// compactAtSegments of them.
func (w *segmentWriter) addCompactionDebt(block job.ID, jobs int) {
	if jobs >= minSegmentJobs {
		jobs = compactAtRows / compactAtSegments
	}
	w.compactionDebt[block] += jobs
}

// writeRange writes the jobs of one block.
func (s *store) writeRange(changes []jobChange, pack bool) error {
	w := &s.segments
	for i := range changes {
		c := &changes[i]
		if c.Row == nil {
			if c.Stored {
				w.deleted = append(w.deleted, c.Key)
			}
			continue
		}
		if c.Postponed {
			if err := s.staging.add(c.Row); err != nil {
				return err
			}
			continue
		}
		if w.put != nil && w.completedEarlier(c.Row) {
			w.staleJobs = append(w.staleJobs, c.Key)
		} else if pack && isPackable(c.Row) {
			done, err := w.add(c.Row)
			if err != nil {
				return err
			}
			if done {
				if c.Stored {
					w.supersededRows = append(w.supersededRows, c.Key)
				}
				continue
			}
		}
		if err := s.jobs.put(c.Row); err != nil {
			return err
		}
	}
	if _, err := s.deleteJobRows(w.supersededRows); err != nil {
		return err
	}
	n, err := s.deleteJobRows(w.deleted)
	if err == nil && n < len(w.deleted) && w.put != nil {
		w.staleJobs = append(w.staleJobs, w.deleted...) // some of them had no rows
		slices.Sort(w.staleJobs)
	}
	w.supersededRows, w.deleted = w.supersededRows[:0], w.deleted[:0]
	if err == nil {
		err = w.finish()
	}
	if err == nil && len(w.staleJobs) > 0 {
		err = s.deleteFromSegments()
	}
	return err
}

// deleteJobRows deletes rows of jobs, and returns how many there were. The ids are in order: jobs
// that were submitted together often end together, and a range costs less than its ids.
func (s *store) deleteJobRows(ids []job.ID) (n int, err error) {
	for len(ids) > 0 && err == nil {
		row := 1
		for row < len(ids) && ids[row] == ids[0]+job.ID(row) {
			row++
		}
		var dropped int64
		dropped, err = s.stmts.dropJobs.execCount(int64(ids[0]), int64(ids[row-1]))
		n, ids = n+int(dropped), ids[row:]
	}
	return n, err
}

// completedEarlier reports whether a job had completed before this flush already: only the first
// lines of its log came late. It is a row from now on.
func (w *segmentWriter) completedEarlier(j *job.Job) bool {
	n := len(j.EventIndexes)
	return j.State == job.Completed && (n == 0 || j.EventIndexes[n-1] <= w.previousIndex)
}

// add puts a job into the open segment; false means that it has to be a row.
func (w *segmentWriter) add(j *job.Job) (bool, error) {
	if err := w.finishIfFull(); err != nil {
		return false, err
	}
	return w.builder.add(j)
}

// finishIfFull writes the open segment if it is full.
func (w *segmentWriter) finishIfFull() error {
	if len(w.builder.docs) < maxSegmentBytes {
		return nil
	}
	return w.finish()
}

// finish writes the open segment.
func (w *segmentWriter) finish() error {
	g := &w.builder
	if g.count == 0 {
		return nil
	}
	defer g.reset()
	doc, err := g.encode()
	if err != nil {
		return err
	}
	columns := g.columns()
	columns[segmentColumns-1] = doc
	if w.version >= schema.Policies {
		return w.put.exec(append(columns[:], g.terms.column())...)
	}
	return w.put.exec(columns[:]...)
}

// deleteFromSegments deletes the jobs of gone, which are of one block and in order, from the
// segments that have them.
func (s *store) deleteFromSegments() error {
	w := &s.segments
	defer func() { w.staleJobs = w.staleJobs[:0] }()
	isGone := func(p packedJob) bool {
		_, found := slices.BinarySearch(w.staleJobs, p.id)
		return found
	}
	list, err := s.readSegments(w.staleJobs[0], w.staleJobs[len(w.staleJobs)-1])
	for _, jobs := range list {
		if err == nil && slices.ContainsFunc(jobs, isGone) {
			err = s.rewriteSegments(jobs[:1], slices.DeleteFunc(slices.Clone(jobs), isGone))
		}
	}
	return err
}

// readSegments returns the jobs of each segment that may have one between two ids of a block.
func (s *store) readSegments(first, last job.ID) (list [][]packedJob, err error) {
	err = s.queryRaw(sqlSegmentsOf, []int64{int64(idRangeStart(first)), int64(last), int64(first)}, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		doc, _ := row[1].([]byte)
		jobs, err := decodeSegment(job.ID(id), doc)
		list = append(list, jobs)
		return err
	})
	if err != nil {
		err = fmt.Errorf("read the segments of jobs %d to %d: %w", first, last, err)
	}
	return list, err
}

// rewriteSegments puts segments with these jobs, in order, in the place of those that begin with
// the others.
func (s *store) rewriteSegments(old, jobs []packedJob) error {
	w := &s.segments
	w.rewritten = true
	for _, p := range old {
		if err := w.drop.exec(int64(p.id)); err != nil {
			return err
		}
	}
	for _, p := range jobs {
		j, err := p.decode()
		if err != nil {
			return err
		}
		if err := w.finishIfFull(); err != nil {
			return err
		}
		doc, _ := p.doc() // as for the job
		w.builder.addDoc(j, doc)
	}
	return w.finish()
}

// compactOneRange packs one block of which there is much to pack, and of which no more ids are given.
func (s *store) compactOneRange(lastID job.ID) error {
	w := &s.segments
	for block, n := range w.compactionDebt {
		if n >= compactAtRows && block < idRangeStart(lastID) {
			delete(w.compactionDebt, block)
			return s.compactRange(block)
		}
	}
	return nil
}

// compactRange brings the completed jobs of a block, rows and small segments, into few segments.
func (s *store) compactRange(block job.ID) error {
	end := block + 1<<idRangeBits
	list, err := s.readSegments(block, end-1)
	if err != nil {
		return err
	}
	var old, jobs []packedJob
	for _, x := range list {
		old, jobs = append(old, x[0]), append(jobs, x...)
	}
	packedBefore := len(jobs)
	err = s.queryRaw(sqlUnpackedJobs, []int64{int64(block), int64(end), maxPackedJobBytes + record.ChecksumSize}, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		sealed, _ := row[1].([]byte)
		doc, err := record.VerifyChecksum(sealed)
		if err != nil {
			return err
		}
		p := packedFromDoc(job.ID(id), doc)
		j, err := p.decode()
		if err == nil && isPackable(j) {
			jobs = append(jobs, p)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("pack the jobs from %d: %w", block, err)
	}
	rows := make([]job.ID, len(jobs)-packedBefore)
	for i, p := range jobs[packedBefore:] {
		rows[i] = p.id
	}
	if _, err := s.deleteJobRows(rows); err != nil {
		return err
	}
	sortPackedByID(jobs)
	return s.rewriteSegments(old, jobs)
}
