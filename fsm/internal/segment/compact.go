package segment

import (
	"cmp"
	"database/sql/driver"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

// Jobs that finish a few at a time are first stored as rows or in small segments. Compaction merges
// them later, one ID range at a time. The table fragmented_ranges lists the ranges that are
// waiting, so that a restart does not have to search for them.
const (
	sqlFragmentedRanges = "SELECT id FROM fragmented_ranges"
	sqlMarkFragmented   = "INSERT OR IGNORE INTO fragmented_ranges (id) VALUES (?)"
	sqlMarkCompacted    = "DELETE FROM fragmented_ranges WHERE id = ?"
	sqlSmallSegments    = "SELECT id, doc FROM segments WHERE id >= ? AND id < ? AND length(doc) < ?"
	sqlUnpackedJobs     = "SELECT id, doc FROM jobs NOT INDEXED WHERE id >= ? AND id < ? AND state = 5 AND payload_at IS NULL AND length(doc) <= ? ORDER BY id"
)

const (
	// smallSegmentBytes is the uncompressed size below which a segment may be merged.
	smallSegmentBytes = maxSegmentBytes / 4
	// Debt measures how fragmented an ID range is. A range is compacted as soon as its debt reaches
	// maxDebt. A row adds 1 to the debt, and a small segment adds smallSegmentDebt.
	maxDebt          = 256
	smallSegmentDebt = 16
	// compactionDelay is how long a range with less debt waits for more jobs to finish.
	compactionDelay job.Duration = 60_000
)

// fragmentedRange is an ID range that is waiting for compaction.
type fragmentedRange struct {
	debt  int
	dueAt job.Time // zero until the end of the flush that added the range
}

// AddUnpackedJob records that a packable job was stored as a row.
func (s *Store) AddUnpackedJob(tx *database.Tx, id job.ID) error { return s.addDebt(tx, id, 1) }

func (s *Store) addDebt(tx *database.Tx, id job.ID, debt int) error {
	if err := s.loadFragmentedRanges(tx); err != nil {
		return err
	}

	start := RangeStart(id)
	if r := s.fragmented[start]; r != nil {
		r.debt += debt
		return nil
	}
	s.fragmented[start] = &fragmentedRange{debt: debt}
	return tx.Exec(sqlMarkFragmented, int64(start))
}

// loadFragmentedRanges reads the stored ranges on first use.
func (s *Store) loadFragmentedRanges(tx *database.Tx) error {
	if s.fragmented != nil {
		return nil
	}
	s.fragmented = make(map[job.ID]*fragmentedRange)
	return tx.Query(sqlFragmentedRanges, nil, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		s.fragmented[RangeStart(job.ID(id))] = new(fragmentedRange)
		return nil
	})
}

// Compact compacts ID ranges that are due. Its work is proportional to flushedJobs, the number of
// jobs in the current flush, so it keeps up with any load without delaying a small flush for long.
// The range that contains lastID is still receiving jobs, and is compacted only at maxDebt.
func (s *Store) Compact(tx *database.Tx, now job.Time, lastID job.ID, flushedJobs int) error {
	if err := s.loadFragmentedRanges(tx); err != nil {
		return err
	}

	const minRangeCost = 128               // scanning a range costs about as much as packing this many jobs
	budget := 1<<idRangeBits + flushedJobs // in jobs; even an empty flush can compact one full range
	for start, fragment := range s.fragmented {
		fragment.dueAt = cmp.Or(fragment.dueAt, now.Add(compactionDelay))
		hasWaited := now >= fragment.dueAt && start != RangeStart(lastID)
		isDue := fragment.debt >= maxDebt || hasWaited
		if !isDue || budget <= 0 {
			continue
		}

		written, err := s.compactRange(tx, start)
		if err == nil {
			err = tx.Exec(sqlMarkCompacted, int64(start))
		}
		if err != nil {
			return fmt.Errorf("compact the ID range that starts at job %d: %w", start, err)
		}
		delete(s.fragmented, start)
		budget -= max(written, minRangeCost)
	}
	return nil
}

// compactRange merges the packable rows and the small segments of an ID range. It returns the
// number of jobs that it wrote.
func (s *Store) compactRange(tx *database.Tx, start job.ID) (int, error) {
	jobs, err := takePackableRows(tx, start)
	if err != nil {
		return 0, err
	}

	smallSegments, err := readSegments(tx, sqlSmallSegments, int64(start), int64(start+1<<idRangeBits), smallSegmentBytes)
	if err != nil {
		return 0, err
	}

	var replaced []PackedJob
	for _, segment := range segmentsToMerge(smallSegments, docBytes(jobs)) {
		// Rewriting a segment decodes its jobs, and a failure would stop the node. Leave such a segment alone.
		if slices.ContainsFunc(segment, isUndecodable) {
			continue
		}
		replaced = append(replaced, segment[0])
		jobs = append(jobs, segment...)
	}
	sortPackedByID(jobs)
	return len(jobs), s.rewriteSegments(tx, replaced, jobs)
}

func isUndecodable(p PackedJob) bool {
	_, err := p.Decode()
	return err != nil
}

// segmentsToMerge selects the segments to merge with new jobs of the given size. A segment is
// selected only if it is small and the merged result is at least twice its size, which limits how
// often a job is rewritten.
func segmentsToMerge(segments [][]PackedJob, newBytes int) (selected [][]PackedJob) {
	slices.SortFunc(segments, func(a, b []PackedJob) int { return docBytes(a) - docBytes(b) })
	total := newBytes
	for i, jobs := range segments {
		size := docBytes(jobs)
		if size < smallSegmentBytes && size <= total {
			selected = segments[:i+1]
		}
		total += size
	}
	return selected
}

func docBytes(jobs []PackedJob) (n int) {
	for _, p := range jobs {
		n += int(p.docEnd - p.docStart)
	}
	return n
}

// takePackableRows deletes the packable rows of an ID range and returns their jobs. A job with a
// separately stored payload stays a row.
func takePackableRows(tx *database.Tx, start job.ID) (jobs []PackedJob, err error) {
	var ids []job.ID
	args := []int64{int64(start), int64(start + 1<<idRangeBits), MaxPackedJobBytes + record.ChecksumSize}
	err = tx.Query(sqlUnpackedJobs, args, func(row []driver.Value) error {
		id, _ := row[0].(int64)
		sealed, _ := row[1].([]byte)
		doc, err := record.VerifyChecksum(sealed)
		if err != nil {
			return err
		}
		if record.IsFrame(doc) {
			return nil // the row is compressed, which happens only to rows that cannot be packed
		}

		packed := packedFromDoc(job.ID(id), doc)
		j, err := packed.Decode()
		if err != nil || !IsPackable(j) {
			return err
		}
		jobs = append(jobs, packed)
		ids = append(ids, packed.ID)
		return nil
	})
	if err != nil {
		return nil, err
	}

	_, err = DeleteJobRows(tx, ids)
	return jobs, err
}
