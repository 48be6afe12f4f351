package fsm

import (
	"context"
	"database/sql"

	"github.com/orrery-io/orrery/fsm/record"
)

// resultRow is one row of a result.
type resultRow struct{ *sql.Rows }

// scanDoc reads a row whose last column is a document. The document is valid
// until the next row.
func (r resultRow) scanDoc(cols ...any) ([]byte, error) {
	var doc sql.RawBytes
	if err := r.Scan(append(cols, &doc)...); err != nil {
		return nil, err
	}
	return record.VerifyChecksum(doc)
}

// eachRow calls f for every row of a query, on the pool for lists.
func (s *store) eachRow(ctx context.Context, query string, f func(resultRow) error) error {
	return s.queryRows(ctx, query, nil, func(r resultRow) (bool, error) { return true, f(r) })
}

// queryRows calls f for the rows of a query until it returns false.
func (s *store) queryRows(ctx context.Context, query string, args []any, f func(resultRow) (bool, error)) error {
	return explainError(s.path, selectRows(ctx, s.listPool, query, args, f))
}

// inReadTx calls f with one state of the database, from which it may read several queries.
func (s *store) inReadTx(ctx context.Context, f func(queryer) error) error {
	tx, err := s.listPool.BeginTx(ctx, nil)
	if err == nil {
		err = f(tx)
		_ = tx.Rollback() // nothing was written
	}
	return explainError(s.path, err)
}

// selectRows calls f for the rows of a query until it returns false.
func selectRows(ctx context.Context, q queryer, query string, args []any, f func(resultRow) (bool, error)) error {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		more, err := f(resultRow{rows})
		if err != nil {
			return err
		}
		if !more {
			return rows.Close()
		}
	}
	if err := rows.Err(); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
	return rows.Close()
}

// queryRows reads a query for one of the machine's questions. f must not ask the
// machine anything.
func (m *Machine) queryRows(ctx context.Context, query string, args []any, f func(resultRow) (bool, error)) error {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	if err := m.store.queryRows(ctx, query, args, f); err != nil {
		return m.readError(err)
	}
	return nil
}
