package fsm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

// The by-id reads of the overlay tables.
const (
	sqlGetJob   = "SELECT doc FROM jobs WHERE id = ?"
	sqlJobSize  = "SELECT length(doc) FROM jobs WHERE id = ?"
	sqlGetKey   = "SELECT job, hash FROM keys WHERE key = ?"
	sqlGetHead  = "SELECT doc FROM log_heads WHERE job = ? AND fence = ?"
	sqlGetChunk = "SELECT doc FROM log_chunks WHERE id = ?"

	sqlGetRequests = "SELECT doc FROM requests WHERE idx = ?"
)

// lookupStatements are the prepared by-id reads.
type lookupStatements struct{ job, size, key, head, chunk, requests *sql.Stmt }

func (l *lookupStatements) prepare(ctx context.Context, db *sql.DB) (err error) {
	for _, x := range []struct {
		to  **sql.Stmt
		sql string
	}{{&l.job, sqlGetJob}, {&l.size, sqlJobSize}, {&l.key, sqlGetKey}, {&l.head, sqlGetHead}, {&l.chunk, sqlGetChunk}, {&l.requests, sqlGetRequests}} {
		if *x.to, err = db.PrepareContext(ctx, x.sql); err != nil { //nolint:sqlclosecheck // by close
			return err
		}
	}
	return nil
}

func (l *lookupStatements) close() {
	for _, s := range []*sql.Stmt{l.job, l.size, l.key, l.head, l.chunk, l.requests} {
		if s != nil {
			_ = s.Close()
		}
	}
}

// lookupDoc reads one row that is a document, nil when there is none.
func lookupDoc[T any, P record.Document[T]](ctx context.Context, s *sql.Stmt, args ...any) (*T, error) {
	var doc sql.RawBytes
	// A cancelable context would cost a goroutine per lookup of a few µs.
	rows, err := s.QueryContext(context.WithoutCancel(ctx), args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if !rows.Next() {
		return nil, rows.Err()
	}
	if err := rows.Scan(&doc); err != nil {
		return nil, err
	}
	raw, err := record.VerifyChecksum(doc)
	if err != nil {
		return nil, err
	}
	v, err := record.DecodeDoc[T, P](raw)
	if err != nil {
		return nil, err
	}
	return v, rows.Close()
}

func (s *store) readJob(ctx context.Context, id job.ID) (*job.Job, error) {
	// What is in a segment has no row, and is often asked for with its neighbours.
	p, times := s.blockCache.find(id)
	if p != nil {
		return p.decode()
	}
	j, err := lookupDoc[job.Job](ctx, s.lookups.job, int64(id))
	if err == nil && j == nil && s.hasSegments.Load() {
		j, err = s.readPackedJob(ctx, id, times)
	}
	if err != nil {
		return nil, fmt.Errorf("read job %d: %w", id, explainError(s.path, err))
	}
	return j, nil
}

func (s *store) readKey(ctx context.Context, key job.Key) (*record.KeyRow, error) {
	var row record.KeyRow
	var id int64
	err := s.lookups.key.QueryRowContext(context.WithoutCancel(ctx), string(key)).Scan(&id, &row.Hash)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read idempotency key: %w", explainError(s.path, err))
	}
	row.Job = job.ID(id)
	return &row, nil
}

func (s *store) readLogHead(ctx context.Context, k record.AttemptKey) (*record.LogHead, error) {
	h, err := lookupDoc[record.LogHead](ctx, s.lookups.head, int64(k.Job), int64(k.Fence)) //nolint:gosec // a log index
	if err != nil {
		return nil, fmt.Errorf("read log of job %d: %w", k.Job, explainError(s.path, err))
	}
	return h, nil
}

func (s *store) readLogChunk(ctx context.Context, id int64) (*job.LogChunk, error) {
	c, err := lookupDoc[job.LogChunk](ctx, s.lookups.chunk, id)
	if err != nil {
		return nil, fmt.Errorf("read log chunk %d: %w", id, explainError(s.path, err))
	}
	return c, nil
}

// readRequestRow reads the answers of one log entry, as they are encoded; nil when there are
// none.
func (s *store) readRequestRow(ctx context.Context, row int64) ([]byte, error) {
	var doc []byte
	err := s.lookups.requests.QueryRowContext(context.WithoutCancel(ctx), row).Scan(&doc)
	if err == nil {
		doc, err = record.VerifyChecksum(doc)
	}
	if err != nil {
		return nil, fmt.Errorf("read request ids: %w", explainError(s.path, err))
	}
	return doc, nil
}
