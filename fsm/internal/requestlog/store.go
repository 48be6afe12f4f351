package requestlog

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

const (
	sqlAllRequestRows = "SELECT idx, doc FROM requests ORDER BY idx"
	sqlGetRequestRow  = "SELECT doc FROM requests WHERE idx = ?"
	sqlPutRequestRow  = "INSERT INTO requests (idx, doc) VALUES (?, ?)"
	sqlTrimRequests   = "DELETE FROM requests WHERE idx <= ?"
)

// TakeDirty collects the changes for the next Write and returns the number of new rows.
func (l *Log) TakeDirty() int {
	l.flushingRows = l.uncommittedRows
	l.flushingExpiredThrough = l.expiredThroughIndex
	return len(l.flushingRows)
}

// Write stores the changes that TakeDirty collected. It is the only method that does not need the
// state machine's apply lock, so it may run concurrently with the other methods.
func (l *Log) Write(tx *database.Tx) error {
	var doc []byte
	for _, r := range l.flushingRows {
		doc = record.AppendChecksum(append(doc[:0], r.doc...))
		if err := tx.Exec(sqlPutRequestRow, r.logIndex, doc); err != nil {
			return err
		}
	}
	return tx.Exec(sqlTrimRequests, l.flushingExpiredThrough)
}

// MarkFlushed releases the rows up to the given log index, which have been committed to SQLite.
func (l *Log) MarkFlushed(index uint64) {
	l.uncommittedRows = slices.DeleteFunc(l.uncommittedRows, func(r unflushedRow) bool { return r.logIndex <= int64(index) })
}

// Load builds a Log from the request results stored in db. The Log rejects new requests once its
// rows total maxBytes.
func Load(ctx context.Context, db *database.DB, maxBytes int64) (*Log, error) {
	l := &Log{maxBytes: maxBytes, db: db}
	err := db.ForEachRow(ctx, sqlAllRequestRows, func(r database.RowScanner) error {
		var index int64
		doc, err := r.ScanDoc(&index)
		if err != nil {
			return err
		}
		return l.indexLoadedRow(index, doc)
	})
	if err != nil {
		return nil, fmt.Errorf("load request results: %w", err)
	}
	return l, nil
}

// indexLoadedRow adds a row from SQLite to the index. Rows must be added oldest first.
func (l *Log) indexLoadedRow(row int64, doc []byte) error {
	summary := requestRowSummary{logIndex: row, bytes: storedRowBytes(doc)}
	recordedAt, err := decodeResults(row, doc, func(recordedAt requestTime, r *storedResult) {
		summary.recordedAt = recordedAt
		l.indexResult(&summary, r)
	})
	if err != nil {
		return fmt.Errorf("log entry %d: %w", row, err)
	}

	summary.recordedAt = recordedAt
	l.lastRecordedAt = recordedAt
	l.appendSummary(summary)
	return nil
}

// readRow returns the row with the given log index, from memory if it has not been flushed and from
// SQLite otherwise.
func (l *Log) readRow(row int64) ([]byte, error) {
	i, ok := slices.BinarySearchFunc(l.uncommittedRows, row, func(r unflushedRow, row int64) int {
		return int(r.logIndex - row)
	})
	if ok {
		return l.uncommittedRows[i].doc, nil
	}

	var doc []byte
	err := l.db.LookupRow(context.Background(), sqlGetRequestRow, []any{row}, &doc)
	if err == nil {
		doc, err = record.VerifyChecksum(doc)
	}
	if err != nil {
		return nil, fmt.Errorf("read request results: %w", database.ExplainError(l.db.Path, err))
	}
	return doc, nil
}
