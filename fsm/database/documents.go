package database

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Collect returns the result of scan for every row of a query.
func Collect[T any](
	ctx context.Context, q Queryer, scan func(RowScanner, *T) error, query string, args ...any,
) (rows []T, err error) {
	err = QueryRows(ctx, q, query, args, func(r RowScanner) (bool, error) {
		var row T
		err := scan(r, &row)
		rows = append(rows, row)
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// Column scans a row's only column, for Collect.
func Column[T any](r RowScanner, dest *T) error { return r.Scan(dest) }

// Document decodes a row's only column, for Collect.
func Document[T any, P record.DocumentPtr[T]](r RowScanner, dest **T) (err error) {
	*dest, err = DecodeRow[T, P](r)
	return err
}

// EachNamedDoc calls visit for every row of a table whose key is the column "name".
func EachNamedDoc[T any, P record.DocumentPtr[T]](ctx context.Context, q Queryer, table string, visit func(model.Key, *T) error) error {
	return ForEachRow(ctx, q, "SELECT name, doc FROM "+table+" ORDER BY name", func(r RowScanner) error {
		var key model.Key
		row, err := DecodeRow[T, P](r, &key)
		if err != nil {
			return err
		}
		return visit(key, row)
	})
}

// ReadDoc returns the document that a query selects, or a zero value if there is none.
func ReadDoc[T any, P record.DocumentPtr[T]](
	ctx context.Context, q Queryer, query string, args ...any,
) (row *T, found bool, err error) {
	rows, err := Collect(ctx, q, Document[T, P], query, args...)
	if len(rows) == 0 {
		return new(T), false, err
	}
	return rows[0], true, nil
}

// WriteDoc runs a statement whose first parameter is a document.
func WriteDoc(ctx context.Context, tx *sql.Tx, query string, row msgp.Marshaler, args ...any) error {
	doc, err := row.MarshalMsg(nil)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, query, append([]any{record.AppendChecksum(doc)}, args...)...)
	return err
}

// ScanAll returns all columns of a row.
func ScanAll[T any](r RowScanner) ([]T, error) {
	names, err := r.Columns()
	if err != nil {
		return nil, err
	}

	values, pointers := make([]T, len(names)), make([]any, len(names))
	for i := range values {
		pointers[i] = &values[i]
	}
	return values, r.Scan(pointers...)
}

// EditDoc passes one row's document to change, or a zero value if the row does not exist. It stores
// the result if change returns true, and deletes the row otherwise.
func EditDoc[T any, P record.DocumentPtr[T]](
	ctx context.Context, tx *sql.Tx, table, keyColumns string, key []any, change func(*T) (keep bool),
) error {
	placeholders := "?" + strings.Repeat(", ?", len(key)-1)
	where := fmt.Sprintf(" WHERE (%s) = (%s)", keyColumns, placeholders)
	row, found, err := ReadDoc[T, P](ctx, tx, "SELECT doc FROM "+table+where, key...)
	if err != nil {
		return err
	}

	if keep := change(row); !keep {
		_, err := tx.ExecContext(ctx, "DELETE FROM "+table+where, key...)
		return err
	}
	if found {
		return WriteDoc(ctx, tx, "UPDATE "+table+" SET doc = ?"+where, P(row), key...)
	}
	insert := fmt.Sprintf("INSERT INTO %s (doc, %s) VALUES (?, %s)", table, keyColumns, placeholders)
	return WriteDoc(ctx, tx, insert, P(row), key...)
}
