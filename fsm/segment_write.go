package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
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
	sqlLooseJobs = "SELECT id, doc FROM jobs NOT INDEXED WHERE id >= ? AND id < ? AND state = 5 AND schedule IS NULL AND length(doc) <= ? ORDER BY id"
)

const (
	// A block of which looseMost completed jobs are rows, or which has segmentsMost
	// segments, is packed anew when no more ids of it are given. Both count.
	looseMost    = 512
	segmentsMost = 16
	// quietFlush is up to how many rows a flush has time for packing.
	quietFlush = 4096
)

// segmentWriter writes the completed jobs of a flush.
type segmentWriter struct {
	segment   segment
	put, drop *statement     // nil before there is the table
	version   int            // of the schema for which they are prepared
	before    uint64         // the log index of the flush before
	rows      []job.ID       // of jobs that are in a segment now
	deleted   []job.ID       // of jobs that were deleted
	gone      []job.ID       // of jobs that may be in a segment, and no longer belong there
	rewritten bool           // a segment is no longer what it was
	loose     map[job.ID]int // by block: what there is to pack, since the start
}

// prepare prepares the statements for a version of the schema that has the table.
func (w *segmentWriter) prepare(s *store, version int) error {
	if w.version == version {
		return nil
	}
	if w.loose == nil {
		w.loose = make(map[job.ID]int)
	}
	w.version = version
	put := sqlPutSegment
	if version >= schemaPolicies {
		put = sqlPutSegmentWords
	}
	return s.stmts.prepareAll(context.Background(), s.raw, []preparation{{&w.put, put}, {&w.drop, sqlDropSegment}})
}

// writeJobs writes the jobs of a flush: those that have completed in segments, if there are
// enough of them, and all others as rows.
func (s *store) writeJobs(f *flush, changes []jobChange) error {
	// In the order of the ids the B-tree is walked once.
	slices.SortFunc(changes, func(a, b jobChange) int { return int(a.Key - b.Key) })
	s.jobs.begin(&s.stmts)
	w := &s.segments
	w.before = f.before
	version := max(s.version, f.migrate)
	if version >= schemaSegments {
		if err := w.prepare(s, version); err != nil {
			return err
		}
	}
	if err := s.young.begin(s, version); err != nil {
		return err
	}
	for len(changes) > 0 {
		block := blockOf(changes[0].Key)
		n, packable := 0, 0
		for n < len(changes) && blockOf(changes[n].Key) == block {
			if j := changes[n].Row; w.put != nil && j != nil && packs(j) && !w.hadEnded(j) {
				packable++
			}
			n++
		}
		if err := s.writeBlock(changes[:n], packable >= segmentLeast); err != nil {
			return err
		}
		if packable > 0 {
			w.note(block, packable)
		}
		changes = changes[n:]
	}
	if err := s.young.finish(); err != nil {
		return err
	}
	return s.jobs.finish()
}

// note counts what there is to pack in a block: a segment as so many rows that it takes
// segmentsMost of them.
func (w *segmentWriter) note(block job.ID, jobs int) {
	if jobs >= segmentLeast {
		jobs = looseMost / segmentsMost
	}
	w.loose[block] += jobs
}

// writeBlock writes the jobs of one block.
func (s *store) writeBlock(changes []jobChange, pack bool) error {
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
			if err := s.young.add(c.Row); err != nil {
				return err
			}
			continue
		}
		if w.put != nil && w.hadEnded(c.Row) {
			w.gone = append(w.gone, c.Key)
		} else if pack && packs(c.Row) {
			done, err := w.add(c.Row)
			if err != nil {
				return err
			}
			if done {
				if c.Stored {
					w.rows = append(w.rows, c.Key)
				}
				continue
			}
		}
		if err := s.jobs.put(c.Row); err != nil {
			return err
		}
	}
	if _, err := s.dropRows(w.rows); err != nil {
		return err
	}
	n, err := s.dropRows(w.deleted)
	if err == nil && n < len(w.deleted) && w.put != nil {
		w.gone = append(w.gone, w.deleted...) // some of them had no rows
		slices.Sort(w.gone)
	}
	w.rows, w.deleted = w.rows[:0], w.deleted[:0]
	if err == nil {
		err = w.finish()
	}
	if err == nil && len(w.gone) > 0 {
		err = s.deletePacked()
	}
	return err
}

// dropRows deletes rows of jobs, and returns how many there were. The ids are in order: jobs
// that were submitted together often end together, and a range costs less than its ids.
func (s *store) dropRows(ids []job.ID) (n int, err error) {
	for len(ids) > 0 && err == nil {
		row := 1
		for row < len(ids) && ids[row] == ids[0]+job.ID(row) {
			row++
		}
		var dropped int64
		dropped, err = s.stmts.dropJobs.affect(int64(ids[0]), int64(ids[row-1]))
		n, ids = n+int(dropped), ids[row:]
	}
	return n, err
}

// hadEnded reports whether a job had completed before this flush already: only the first
// lines of its log came late. It is a row from now on.
func (w *segmentWriter) hadEnded(j *job.Job) bool {
	n := len(j.EventIndexes)
	return j.State == job.Completed && (n == 0 || j.EventIndexes[n-1] <= w.before)
}

// add puts a job into the open segment; false means that it has to be a row.
func (w *segmentWriter) add(j *job.Job) (bool, error) {
	if err := w.room(); err != nil {
		return false, err
	}
	return w.segment.add(j)
}

// room writes the open segment if it is full.
func (w *segmentWriter) room() error {
	if len(w.segment.docs) < segmentBytes {
		return nil
	}
	return w.finish()
}

// finish writes the open segment.
func (w *segmentWriter) finish() error {
	g := &w.segment
	if g.n == 0 {
		return nil
	}
	defer g.reset()
	doc, err := g.encode()
	if err != nil {
		return err
	}
	columns := g.columns()
	columns[segmentColumns-1] = doc
	if w.version >= schemaPolicies {
		return w.put.exec(append(columns[:], g.words.column())...)
	}
	return w.put.exec(columns[:]...)
}

// deletePacked deletes the jobs of gone, which are of one block and in order, from the
// segments that have them.
func (s *store) deletePacked() error {
	w := &s.segments
	defer func() { w.gone = w.gone[:0] }()
	isGone := func(p packed) bool {
		_, found := slices.BinarySearch(w.gone, p.id)
		return found
	}
	list, err := s.readSegments(w.gone[0], w.gone[len(w.gone)-1])
	for _, jobs := range list {
		if err == nil && slices.ContainsFunc(jobs, isGone) {
			err = s.rewrite(jobs[:1], slices.DeleteFunc(slices.Clone(jobs), isGone))
		}
	}
	return err
}

// readSegments returns the jobs of each segment that may have one between two ids of a block.
func (s *store) readSegments(first, last job.ID) (list [][]packed, err error) {
	err = s.queryRaw(sqlSegmentsOf, []int64{int64(blockOf(first)), int64(last), int64(first)}, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		doc, _ := row[1].([]byte)
		jobs, err := unpack(job.ID(id), doc)
		list = append(list, jobs)
		return err
	})
	if err != nil {
		err = fmt.Errorf("read the segments of jobs %d to %d: %w", first, last, err)
	}
	return list, err
}

// rewrite puts segments with these jobs, in order, in the place of those that begin with
// the others.
func (s *store) rewrite(old, jobs []packed) error {
	w := &s.segments
	w.rewritten = true
	for _, p := range old {
		if err := w.drop.exec(int64(p.id)); err != nil {
			return err
		}
	}
	for _, p := range jobs {
		j, err := p.job()
		if err != nil {
			return err
		}
		if err := w.room(); err != nil {
			return err
		}
		doc, _ := p.doc() // as for the job
		w.segment.addDoc(j, doc)
	}
	return w.finish()
}

// packOne packs one block of which there is much to pack, and of which no more ids are given.
func (s *store) packOne(lastID job.ID) error {
	w := &s.segments
	for block, n := range w.loose {
		if n >= looseMost && block < blockOf(lastID) {
			delete(w.loose, block)
			return s.packBlock(block)
		}
	}
	return nil
}

// packBlock brings the completed jobs of a block, rows and small segments, into few segments.
func (s *store) packBlock(block job.ID) error {
	end := block + 1<<blockBits
	list, err := s.readSegments(block, end-1)
	if err != nil {
		return err
	}
	var old, jobs []packed
	for _, x := range list {
		old, jobs = append(old, x[0]), append(jobs, x...)
	}
	packedBefore := len(jobs)
	err = s.queryRaw(sqlLooseJobs, []int64{int64(block), int64(end), packedBytes + sealBytes}, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		sealed, _ := row[1].([]byte)
		doc, err := unseal(sealed)
		if err != nil {
			return err
		}
		p := packedDoc(job.ID(id), doc)
		j, err := p.job()
		if err == nil && packs(j) {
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
	if _, err := s.dropRows(rows); err != nil {
		return err
	}
	byID(jobs)
	return s.rewrite(old, jobs)
}
