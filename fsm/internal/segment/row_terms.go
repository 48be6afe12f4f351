package segment

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/binary"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// The table row_terms lets a search skip ID ranges of the jobs table, as the "words" column lets it skip
// segments. An index would do that too, but would slow down every submission. A filter keeps the terms
// of deleted rows until its range has no rows, so nodes can have different filters.
const (
	sqlGetRowTerms    = "SELECT doc FROM row_terms WHERE id = ?"
	sqlPutRowTerms    = "INSERT OR REPLACE INTO row_terms (id, doc) VALUES (?, ?)"
	sqlDropRowTerms   = "DELETE FROM row_terms WHERE id = ?1 AND NOT EXISTS (SELECT 1 FROM jobs WHERE id >= ?1 AND id < ?2)"
	sqlNextUnbuilt    = "SELECT id FROM row_terms WHERE id >= ? AND doc IS NULL ORDER BY id LIMIT 1"
	sqlRowsOfRange    = "SELECT " + record.JobDocSQL + " FROM jobs WHERE id >= ? AND id < ?"
	sqlRowTermsUp     = "SELECT id, doc FROM row_terms WHERE id >= ? AND id <= ? ORDER BY id"
	sqlRowTermsDown   = "SELECT id, doc FROM row_terms WHERE id <= ? AND id >= ? ORDER BY id DESC"
	termFilterBytes   = 2000
	backfillBytes     = 32 << 20 // of documents in one flush
	maxRangesInWindow = 64
)

// termFilter is a Bloom filter of search terms. Two fit into a page. With 1,000 distinct terms, 0.5% of the
// searches for another term match.
type termFilter [termFilterBytes]byte

// bitsOf returns the bits of the first hash. They are part of the stored format.
func bitsOf(hashes searchTermHashes) [3]uint64 {
	const bits = termFilterBytes * 8
	mixed := uint64(binary.BigEndian.Uint32(hashes)) * 0x9e3779b97f4a7c15
	return [3]uint64{(mixed >> 44) % bits, (mixed >> 24 & 0xfffff) % bits, (mixed >> 4 & 0xfffff) % bits}
}

func (f *termFilter) add(hashes searchTermHashes) {
	for ; len(hashes) > 0; hashes = hashes[termHashBytes:] {
		for _, bit := range bitsOf(hashes) {
			f[bit/8] |= 1 << (bit % 8)
		}
	}
}

// mayHaveTerms reports whether a stored filter may contain all of the hashes.
func mayHaveTerms(sealed []byte, hashes searchTermHashes) (bool, error) {
	if sealed == nil {
		return true, nil
	}
	f, err := openTermFilter(sealed)
	if err != nil {
		return false, err
	}

	for ; len(hashes) > 0; hashes = hashes[termHashBytes:] {
		for _, bit := range bitsOf(hashes) {
			if f[bit/8]&(1<<(bit%8)) == 0 {
				return false, nil
			}
		}
	}
	return true, nil
}

// openTermFilter returns a filter that shares its memory with sealed.
func openTermFilter(sealed []byte) (*termFilter, error) {
	doc, err := record.VerifyChecksum(sealed)
	if err != nil || len(doc) != termFilterBytes {
		return nil, record.DamageError("a search filter in table row_terms is damaged")
	}
	return (*termFilter)(doc), nil
}

// AddRowTerms records the search terms of a job that is stored as a row. Call WriteRowTerms after the last
// job of an ID range.
func (s *Store) AddRowTerms(j *model.Job) { s.rowTerms.addJobTerms(j) }

// WriteRowTerms adds the recorded terms to the filter of the range that contains id.
func (s *Store) WriteRowTerms(tx *database.Tx, id job.ID) error {
	hashes := s.rowTerms
	s.rowTerms = s.rowTerms[:0]
	if len(hashes) == 0 || tx.SchemaVersion < gate.RowTerms {
		return nil
	}

	start := int64(RangeStart(id))
	var filter termFilter
	isCovered := false // most writes only change the state of a job
	err := tx.Query(sqlGetRowTerms, []int64{start}, func(row []driver.Value) (err error) {
		sealed, _ := row[0].([]byte)
		isCovered, err = mayHaveTerms(sealed, hashes)
		copy(filter[:], sealed)
		return err
	})
	if isCovered || err != nil {
		return err
	}

	filter.add(hashes)
	return tx.Exec(sqlPutRowTerms, start, record.CopyWithChecksum(filter[:]))
}

// dropRowTerms deletes the filter of the range that contains id, if the range has no rows.
func dropRowTerms(tx *database.Tx, id job.ID) error {
	if tx.SchemaVersion < gate.RowTerms {
		return nil
	}
	start := int64(RangeStart(id))
	return tx.Exec(sqlDropRowTerms, start, start+1<<idRangeBits)
}

// BackfillRowTerms builds some of the filters for rows from before the table existed. The migration
// leaves that to later flushes, because it blocks all reads.
func (s *Store) BackfillRowTerms(tx *database.Tx) error {
	for budget := backfillBytes; budget > 0 && !s.isBackfilled && tx.SchemaVersion >= gate.RowTerms; {
		s.isBackfilled = true
		err := tx.Query(sqlNextUnbuilt, []int64{s.backfillStart}, func(row []driver.Value) error {
			s.backfillStart, _ = row[0].(int64)
			s.isBackfilled = false
			return nil
		})
		if s.isBackfilled || err != nil {
			return err
		}

		var hashes searchTermHashes
		err = tx.Query(sqlRowsOfRange, []int64{s.backfillStart, s.backfillStart + 1<<idRangeBits}, func(row []driver.Value) error {
			sealed, _ := row[0].([]byte)
			doc, err := record.VerifyChecksum(sealed)
			if err != nil {
				return err
			}
			j, err := record.DecodeDoc[model.Job](doc)
			if err == nil {
				budget -= record.JobSize(j)
				hashes.addJobTerms(j)
			}
			return err
		})
		if err != nil {
			return err
		}

		var filter termFilter
		filter.add(hashes)
		if err := tx.Exec(sqlPutRowTerms, s.backfillStart, record.CopyWithChecksum(filter[:])); err != nil {
			return err
		}
	}
	return nil
}

// RowTerms finds the parts of the jobs table that may have all the search terms of a filter.
type RowTerms struct{ hashes searchTermHashes }

// NewRowTerms returns nil if f has no search terms, or the database has no filters.
func NewRowTerms(f *model.JobFilter, schemaVersion int) *RowTerms {
	hashes := filterTerms(f)
	if len(hashes) == 0 || schemaVersion < gate.RowTerms {
		return nil
	}
	return &RowTerms{hashes}
}

// NextWindow returns the first consecutive IDs between from and to whose rows may have the terms. All four
// IDs are inclusive, and in descending order if from exceeds to. The result is zero if there are no such IDs.
func (t *RowTerms) NextWindow(ctx context.Context, q database.Queryer, from, to job.ID) (first, last job.ID, err error) {
	const size = 1 << idRangeBits
	query, step := sqlRowTermsUp, job.ID(size)
	if from > to {
		query, step = sqlRowTermsDown, -size
	}

	var starts []job.ID
	err = database.QueryRows(ctx, q, query, []any{RangeStart(from), RangeStart(to)}, func(r database.RowScanner) (bool, error) {
		var start job.ID
		var sealed sql.RawBytes
		if err := r.Scan(&start, &sealed); err != nil {
			return false, err
		}
		if len(starts) > 0 && start != starts[len(starts)-1]+step {
			return false, nil
		}

		matches, err := mayHaveTerms(sealed, t.hashes)
		if matches {
			starts = append(starts, start)
		}
		return len(starts) < maxRangesInWindow, err
	})
	if len(starts) == 0 || err != nil {
		return 0, 0, err
	}

	first, last = starts[0], starts[len(starts)-1]
	if from > to {
		return min(first+size-1, from), max(last, to), nil
	}
	return max(first, from), min(last+size-1, to), nil
}

// RowTermsChecker verifies that a search would find the jobs in rows. It is fastest in ID order.
type RowTermsChecker struct {
	start   job.ID
	filters [][]byte // the stored filter of the range at start, if there is one
}

// Check returns an error if the filter of j's range lacks one of its terms.
func (c *RowTermsChecker) Check(ctx context.Context, q database.Queryer, schemaVersion int, j *model.Job) (err error) {
	var hashes searchTermHashes
	hashes.addJobTerms(j)
	if len(hashes) == 0 || schemaVersion < gate.RowTerms {
		return nil
	}

	if start := RangeStart(j.ID); start != c.start || c.filters == nil {
		c.start = start
		c.filters, err = database.Collect(ctx, q, database.Column[[]byte], sqlGetRowTerms, start)
	}
	isCovered := false
	if len(c.filters) > 0 {
		isCovered, err = mayHaveTerms(c.filters[0], hashes)
	}
	if err == nil && !isCovered {
		return fmt.Errorf("the search filter of job %d does not match the job", j.ID)
	}
	return err
}
