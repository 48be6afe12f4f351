package integrity

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/keyindex"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
)

// ReplicatedRowQueries returns the queries for the rows that must be equal on every node, in key
// order. They omit local data, such as the applied index, and columns that are derived from
// documents.
func ReplicatedRowQueries(version int) []string {
	all := []string{
		"SELECT last_id, last_chunk, cluster_id, feed_trimmed FROM meta",
		"SELECT idx, doc FROM feed ORDER BY idx",
		"SELECT idx, doc FROM requests ORDER BY idx",
	}
	for _, s := range tables.Specs(version) {
		all = append(all, record.WithJobPayloads(s.SelectAllSQL()))
	}
	return all
}

// hashAll hashes the rows that must be equal on every node; see ReplicatedRowQueries.
func (h *rowHasher) hashAll(ctx context.Context, tx database.Queryer) error {
	var version int
	if err := tx.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err != nil {
		return err
	}
	for i, query := range ReplicatedRowQueries(version) {
		h.writeNumber('t', int64(i))
		h.scanTargets = h.scanTargets[:0]
		h.mayBeCompressed = strings.Contains(query, " FROM jobs ") || strings.Contains(query, " FROM log_chunks ")
		var err error
		if strings.Contains(query, " FROM jobs ") {
			err = h.hashJobs(ctx, tx, query)
		} else {
			err = h.hashTable(ctx, tx, query)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", query, err)
		}
	}
	if err := h.hashKeyIndex(ctx, tx); err != nil {
		return err
	}
	return h.hashWriter.Flush()
}

// hashKeyIndex hashes the keys in the index, regardless of how they are divided into rows.
func (h *rowHasher) hashKeyIndex(ctx context.Context, tx database.Queryer) error {
	var encoded []byte
	return keyindex.ForEach(ctx, tx, func(e *keyindex.Entry) {
		encoded = e.Append(encoded[:0])
		h.writeBytes('k', encoded)
	})
}

func (h *rowHasher) hashTable(ctx context.Context, tx database.Queryer, query string) error {
	return database.QueryRows(ctx, tx, query, nil, func(r database.RowScanner) (bool, error) { return true, h.hashRow(r) })
}

// hashJobs hashes all jobs in ID order. A job produces the same hash whether it is stored in its
// own row or in a segment.
func (h *rowHasher) hashJobs(ctx context.Context, tx database.Queryer, query string) error {
	var sealed []byte
	s := segment.Scan{DB: tx, Ascending: true, Visit: func(p *segment.PackedJob) (bool, error) {
		doc, err := p.Doc()
		if err != nil {
			return false, err
		}
		sealed = record.AppendChecksum(append(sealed[:0], doc...))
		h.writeBytes('v', strconv.AppendInt(nil, int64(p.ID), 10))
		h.writeBytes('v', sealed)
		return true, nil
	}}
	return s.MergeWithRows(ctx, query, nil, func(r database.RowScanner) (job.ID, func() (bool, error), error) {
		if err := h.scanAndVerifyRow(r); err != nil {
			return 0, nil, err
		}
		id, err := strconv.ParseInt(string(h.columnValues[0]), 10, 64)
		return job.ID(id), func() (bool, error) { h.writeRow(); return true, nil }, err
	})
}

// rowHasher writes rows to a hash, prefixing each value with its length.
type rowHasher struct {
	hashWriter      *bufio.Writer
	columnValues    []sql.RawBytes
	scanTargets     []any
	docColumnIndex  int  // index of the doc column, or -1 if there is none
	mayBeCompressed bool // the current table has documents that must be decompressed before hashing
}

func (h *rowHasher) hashRow(r database.RowScanner) error {
	err := h.scanAndVerifyRow(r)
	if err == nil {
		h.writeRow()
	}
	return err
}

// scanAndVerifyRow scans a row into columnValues and verifies the checksum of its document.
func (h *rowHasher) scanAndVerifyRow(r database.RowScanner) error {
	if len(h.scanTargets) == 0 {
		cols, err := r.Columns()
		if err != nil {
			return err
		}
		h.columnValues, h.docColumnIndex = make([]sql.RawBytes, len(cols)), slices.Index(cols, "doc")
		for i := range h.columnValues {
			h.scanTargets = append(h.scanTargets, &h.columnValues[i])
		}
	}
	if err := r.Scan(h.scanTargets...); err != nil {
		return err
	}
	if h.docColumnIndex < 0 {
		return nil
	}
	doc, err := record.VerifyChecksum(h.columnValues[h.docColumnIndex])
	if err == nil && h.mayBeCompressed && record.IsFrame(doc) {
		doc, err = record.DecompressDoc(doc)
		h.columnValues[h.docColumnIndex] = record.AppendChecksum(doc)
	}
	return err
}

// writeRow writes the last scanned row to the hash.
func (h *rowHasher) writeRow() {
	for _, v := range h.columnValues {
		if v == nil {
			h.writeNumber('n', 0)
		} else {
			h.writeBytes('v', v)
		}
	}
}

// writeNumber writes a kind byte and a number to the hash. Like writeBytes, it ignores write
// errors. That is safe because bufio.Writer keeps the first error and returns it from Flush.
func (h *rowHasher) writeNumber(kind byte, n int64) {
	var b [9]byte
	b[0] = kind
	binary.BigEndian.PutUint64(b[1:], uint64(n)) //nolint:gosec // only the bit pattern matters
	_, _ = h.hashWriter.Write(b[:])
}

func (h *rowHasher) writeBytes(kind byte, b []byte) {
	h.writeNumber(kind, int64(len(b)))
	_, _ = h.hashWriter.Write(b)
}

// CheckRowChecksums reads every row and verifies its checksum.
func CheckRowChecksums(ctx context.Context, tx database.Queryer) error {
	h := &rowHasher{hashWriter: bufio.NewWriter(io.Discard)}
	return h.hashAll(ctx, tx)
}
