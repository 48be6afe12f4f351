package integrity

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/tinylib/msgp/msgp"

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
	queries := []string{
		"SELECT last_id, last_chunk, cluster_id, feed_trimmed FROM meta",
		"SELECT idx, doc FROM feed ORDER BY idx",
		"SELECT idx, doc FROM requests ORDER BY idx",
	}
	for _, s := range tables.Specs(version) {
		queries = append(queries, record.WithJobPayloads(s.SelectAllSQL()))
	}
	return queries
}

// stateHash is the sum of the SHA-256 hashes of rows. It does not depend on their order, so a job
// counts the same in a row of its own and in a segment.
type stateHash struct {
	sum [sha256.Size]byte
	buf []byte
}

func (h *stateHash) addRow(table string, columns ...sql.RawBytes) {
	h.buf = msgp.AppendString(h.buf[:0], table)
	for _, c := range columns {
		h.buf = msgp.AppendBytes(h.buf, c)
	}
	for i, b := range sha256.Sum256(h.buf) {
		h.sum[i] += b
	}
}

// rowVisitor receives a row with its document decompressed.
type rowVisitor func(table string, columns ...sql.RawBytes)

// checkPlacement finds rows that are in the wrong table or index.
func checkPlacement(ctx context.Context, tx database.Queryer) error {
	if err := checkTableTags(ctx, tx); err != nil {
		return err
	}
	return checkPartialIndexes(ctx, tx)
}

// visitUnpackedRows verifies and visits the rows that must be equal on every node, except for the jobs
// in segments.
func visitUnpackedRows(ctx context.Context, tx database.Queryer, visit rowVisitor) error {
	var version int
	if err := tx.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err != nil {
		return err
	}

	for _, query := range ReplicatedRowQueries(version) {
		if err := visitTable(ctx, tx, query, visit); err != nil {
			return fmt.Errorf("%s: %w", query, err)
		}
	}

	var buf []byte
	return keyindex.ForEach(ctx, tx, func(e *keyindex.Entry) {
		buf = e.Append(buf[:0])
		visit("keys", buf)
	})
}

// visitTable calls visit for each row of a query. It takes the table's name from the query's last FROM clause.
// In every table but meta, the last column is a document, which is verified and decompressed first.
func visitTable(ctx context.Context, tx database.Queryer, query string, visit rowVisitor) error {
	table := strings.Fields(query[strings.LastIndex(query, " FROM "):])[1]
	return database.ForEachRow(ctx, tx, query, func(r database.RowScanner) error {
		columns, err := database.ScanAll[sql.RawBytes](r)
		if err == nil && table != "meta" {
			doc := &columns[len(columns)-1]
			*doc, err = record.VerifyChecksum(*doc)
			if err == nil {
				*doc, err = record.DecompressDoc(*doc)
			}
		}
		visit(table, columns...)
		return err
	})
}

// CheckPages verifies the structure of SQLite's pages. It does not compare indexes with their tables.
func CheckPages(ctx context.Context, tx database.Queryer) error {
	var result string
	if err := tx.QueryRowContext(ctx, "PRAGMA quick_check(1)").Scan(&result); err != nil {
		return err
	}
	if result != "ok" {
		return record.DamageError(result)
	}
	return nil
}

// CheckRowChecksums verifies the checksum of every row except for segments, which Check and CheckCopy
// verify. It also finds rows that are in the wrong table or index.
func CheckRowChecksums(ctx context.Context, tx database.Queryer) error {
	if err := checkPlacement(ctx, tx); err != nil {
		return err
	}
	return visitUnpackedRows(ctx, tx, func(string, ...sql.RawBytes) {}) // reading a row verifies it, so the visitor has no work
}

// CheckSegmentChecksums verifies the checksum of every segment. Unlike Check and CheckCopy, it
// reports a mismatch as damage, not with CodeInconsistent.
func CheckSegmentChecksums(ctx context.Context, tx database.Queryer) error {
	return database.ForEachRow(ctx, tx, "SELECT doc FROM segments", func(r database.RowScanner) error {
		_, err := r.ScanDoc() // verifies the checksum
		return err
	})
}

// StateHash returns the hash that a verification reports for the rows of a database or backup.
func StateHash(ctx context.Context, tx database.Queryer) ([]byte, error) {
	if err := checkPlacement(ctx, tx); err != nil {
		return nil, err
	}
	return HashRows(ctx, tx)
}

// HashRows is like StateHash, but does not look for rows in the wrong table or index. In a small
// database, that check costs more than the hash.
func HashRows(ctx context.Context, tx database.Queryer) ([]byte, error) {
	var h stateHash
	if err := visitUnpackedRows(ctx, tx, h.addRow); err != nil {
		return nil, err
	}

	err := segment.EachDoc(ctx, tx, math.MinInt64, math.MaxInt64, func(id job.ID, doc []byte) error {
		h.addRow("jobs", strconv.AppendInt(nil, int64(id), 10), doc)
		return nil
	})
	if errors.Is(err, segment.ErrInvalidBlock) {
		return nil, errInconsistent(err.Error())
	}
	return h.sum[:], err
}
