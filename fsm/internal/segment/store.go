package segment

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlPutSegment = `INSERT INTO segments (id, last, created_from, created_to, finished_from, finished_to, due, queues, types, doc)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	// This statement is for schemas that have the search term column, which is named "words".
	sqlPutSegmentWithTerms = `INSERT INTO segments (id, last, created_from, created_to, finished_from, finished_to, due, queues, types, doc, words)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	sqlDeleteJobRows = "DELETE FROM jobs WHERE id BETWEEN ? AND ?"
	sqlDeleteSegment = "DELETE FROM segments WHERE id = ?"
	// Selects the segments that may contain jobs with IDs from A to B. The parameters are
	// RangeStart(A), B and A.
	sqlOverlappingSegments = "SELECT id, doc FROM segments WHERE id >= ? AND id <= ? AND last >= ? ORDER BY id"
	// Selects the job rows of an ID range that are candidates for packing.
	sqlUnpackedJobs = "SELECT id, doc FROM jobs NOT INDEXED WHERE id >= ? AND id < ? AND state = 5 AND schedule IS NULL AND length(doc) <= ? ORDER BY id"
)

const (
	// These thresholds determine when a range of job IDs is compacted: at 512 completed jobs that
	// are still stored as rows, or at 16 segments. A proportional mix, such as 256 rows and 8
	// segments, also triggers compaction. A range is compacted only after all of its IDs have been
	// issued.
	rowsToTriggerCompaction     = 512
	segmentsToTriggerCompaction = 16
)

// AddCompactionDebt records that a flush wrote the given number of packable jobs to an ID range.
// The range is identified by its first ID.
//
// The debt measures how fragmented a range is. The range is compacted when its debt reaches
// rowsToTriggerCompaction. Jobs that are too few to form a segment add 1 each. A whole segment adds
// 32, regardless of its size.
func (s *Store) AddCompactionDebt(block job.ID, jobs int) {
	if jobs >= MinJobsPerSegment {
		jobs = rowsToTriggerCompaction / segmentsToTriggerCompaction
	}
	if s.compactionDebt == nil {
		s.compactionDebt = make(map[job.ID]int)
	}
	s.compactionDebt[block] += jobs
}

// DeleteJobRows deletes rows from the jobs table and returns the number deleted. The IDs must be
// sorted. Consecutive IDs are deleted together with one statement.
func DeleteJobRows(tx *database.Tx, ids []job.ID) (n int, err error) {
	for len(ids) > 0 && err == nil {
		row := 1
		for row < len(ids) && ids[row] == ids[0]+job.ID(row) {
			row++
		}
		var dropped int64
		dropped, err = tx.ExecCount(sqlDeleteJobRows, int64(ids[0]), int64(ids[row-1]))
		n, ids = n+int(dropped), ids[row:]
	}
	return n, err
}

// AddJob adds a job to the open segment. Jobs must be added in ascending ID order and belong to one
// ID range. AddJob returns false if the job is too large and must be stored as a row.
func (s *Store) AddJob(tx *database.Tx, j *model.Job) (bool, error) {
	if err := s.writeSegmentIfFull(tx); err != nil {
		return false, err
	}
	return s.openSegmentBuilder.add(j)
}

func (s *Store) writeSegmentIfFull(tx *database.Tx) error {
	if len(s.openSegmentBuilder.uncompressedDocs) < maxSegmentBytes {
		return nil
	}
	return s.WriteOpenSegment(tx)
}

// WriteOpenSegment writes the open segment to SQLite, unless it is empty, and starts a new segment.
func (s *Store) WriteOpenSegment(tx *database.Tx) error {
	b := &s.openSegmentBuilder
	if b.jobCount == 0 {
		return nil
	}
	defer b.reset()
	doc, err := b.encode()
	if err != nil {
		return err
	}
	columns := b.summaryColumnValues()
	columns[segmentColumnCount-1] = doc
	if tx.SchemaVersion >= schema.VersionTypesBatchesLimits {
		return tx.Exec(sqlPutSegmentWithTerms, append(columns[:], b.searchTermHashes.columnValue())...)
	}
	return tx.Exec(sqlPutSegment, columns[:]...)
}

// DeleteJobs removes jobs from their segments. ids must be sorted and belong to one ID range.
func (s *Store) DeleteJobs(tx *database.Tx, ids []job.ID) error {
	isDeleted := func(p PackedJob) bool {
		_, found := slices.BinarySearch(ids, p.ID)
		return found
	}
	list, err := readSegments(tx, ids[0], ids[len(ids)-1])
	for _, jobs := range list {
		if err == nil && slices.ContainsFunc(jobs, isDeleted) {
			err = s.rewriteSegments(tx, jobs[:1], slices.DeleteFunc(slices.Clone(jobs), isDeleted))
		}
	}
	return err
}

// readSegments returns the jobs of each segment that may contain IDs between the two given IDs,
// inclusive. Both IDs must be in the same ID range.
func readSegments(tx *database.Tx, first, last job.ID) (list [][]PackedJob, err error) {
	err = tx.Query(sqlOverlappingSegments, []int64{int64(RangeStart(first)), int64(last), int64(first)}, func(row []driver.Value) error {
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

// rewriteSegments deletes old segments and packs the given jobs into new segments. The "old" slice
// holds the first job of each segment to delete. The jobs to pack must be in ID order.
func (s *Store) rewriteSegments(tx *database.Tx, old, jobs []PackedJob) error {
	s.cacheIsStale = true
	for _, p := range old {
		if err := tx.Exec(sqlDeleteSegment, int64(p.ID)); err != nil {
			return err
		}
	}
	for _, p := range jobs {
		j, err := p.Decode()
		if err != nil {
			return err
		}
		if err := s.writeSegmentIfFull(tx); err != nil {
			return err
		}
		doc, _ := p.Doc() // cannot fail, because Decode succeeded
		s.openSegmentBuilder.addDoc(j, doc)
	}
	return s.WriteOpenSegment(tx)
}

// CompactOneRange compacts at most one ID range that has reached the compaction threshold. It skips
// the range that contains lastID, which is still receiving new jobs.
func (s *Store) CompactOneRange(tx *database.Tx, lastID job.ID) error {
	for block, n := range s.compactionDebt {
		if n >= rowsToTriggerCompaction && block < RangeStart(lastID) {
			delete(s.compactionDebt, block)
			return s.compactRange(tx, block)
		}
	}
	return nil
}

// compactRange rewrites the jobs of one ID range into as few segments as possible. It merges the
// range's existing segments with the job rows that qualify for a segment (see IsPackable).
func (s *Store) compactRange(tx *database.Tx, block job.ID) error {
	end := block + 1<<idRangeBits
	list, err := readSegments(tx, block, end-1)
	if err != nil {
		return err
	}
	var old, jobs []PackedJob
	for _, x := range list {
		old, jobs = append(old, x[0]), append(jobs, x...)
	}
	packedBefore := len(jobs)
	err = tx.Query(sqlUnpackedJobs, []int64{int64(block), int64(end), MaxPackedJobBytes + record.ChecksumSize}, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		sealed, _ := row[1].([]byte)
		doc, err := record.VerifyChecksum(sealed)
		if err != nil {
			return err
		}
		p := packedFromDoc(job.ID(id), doc)
		j, err := p.Decode()
		if err == nil && IsPackable(j) {
			jobs = append(jobs, p)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("compact the ID range that starts at job %d: %w", block, err)
	}
	rows := make([]job.ID, len(jobs)-packedBefore)
	for i, p := range jobs[packedBefore:] {
		rows[i] = p.ID
	}
	if _, err := DeleteJobRows(tx, rows); err != nil {
		return err
	}
	sortPackedByID(jobs)
	return s.rewriteSegments(tx, old, jobs)
}

// Store writes and compacts the segments of one database, and reads single jobs from them. The zero
// value is ready to use.
//
// CachedJob and Read are safe for concurrent use. Only the flusher calls the other methods.
type Store struct {
	cache              blockCache
	openSegmentBuilder segmentBuilder
	cacheIsStale       bool           // the current transaction has replaced a segment
	compactionDebt     map[job.ID]int // how fragmented each ID range is, keyed by the range's first ID; see AddCompactionDebt
}

// AfterCommit must be called after each commit. It drops cached blocks that may be out of date.
func (s *Store) AfterCommit() {
	if s.cacheIsStale {
		s.cacheIsStale = false
		s.cache.clear()
	}
}

// CachedJob returns a job from the cache of recently read blocks, or nil if the job is not cached.
// After a miss, call Read with the returned epoch. The epoch changes when segments are rewritten,
// which lets Read avoid caching an outdated block.
func (s *Store) CachedJob(id job.ID) (p *PackedJob, epoch uint64) { return s.cache.findJob(id) }

// Read returns a job from its segment, or nil if no segment contains it. Call CachedJob first, and
// pass the epoch that it returns.
func (s *Store) Read(ctx context.Context, db *database.DB, id job.ID, epoch uint64) (j *model.Job, err error) {
	err = db.LookupRows(ctx, sqlFindSegments, []any{int64(RangeStart(id)), int64(id), int64(id)}, func(r database.RowScanner) (bool, error) {
		var first job.ID
		var doc sql.RawBytes
		if err := r.Scan(&first, &doc); err != nil {
			return false, err
		}
		jobs, err := decodeSegment(first, doc)
		if err != nil {
			return false, err
		}
		p := findPacked(jobs, id)
		if p == nil {
			return true, nil
		}
		if j, err = p.Decode(); err != nil {
			return false, err
		}
		var kept []PackedJob
		for _, other := range jobs {
			if other.block == p.block {
				kept = append(kept, other)
			}
		}
		s.cache.put(kept, epoch)
		return false, nil
	})
	return j, err
}
