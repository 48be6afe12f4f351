package backupfile

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// bumpRowVersions raises the version numbers in a backup that could be confused with numbers that agents
// or clients already hold. The new value is base, the log index of the restore.
//
// Twins and local schedules are always raised, because an agent may hold a later version that the
// restore discards. If the backup is from another cluster, the revisions of the other definitions
// are raised too. Both clusters may have issued the same revision for different contents, so an
// If-Match header from before the restore could match.
func bumpRowVersions(ctx context.Context, tx *sql.Tx, base uint64, foreign bool) error {
	errs := []error{
		editDocs(ctx, tx, "twins", "name", func(t *model.Twin) { model.RebaseTwin(t, base) }),
		editDocs(ctx, tx, "schedules", "name", func(s *model.Schedule) {
			if foreign || s.Agent != "" {
				s.Rev = base
			}
		}),
	}
	if foreign {
		errs = append(errs,
			editDocs(ctx, tx, "types", "name", func(t *model.Type) { t.Rev = base }),
			editDocs(ctx, tx, "limits", "name", func(l *model.Limit) { l.Rev = base }),
			editDocs(ctx, tx, "workflows", "name", func(w *model.Workflow) { w.Rev = base }))
	}
	return errors.Join(errs...)
}

// editDocs passes each document of a table to change and stores the result. It holds only one
// document in memory at a time.
func editDocs[T any, P record.DocumentPtr[T]](ctx context.Context, tx *sql.Tx, table, keyColumn string, change func(*T)) error {
	var keys []any
	err := database.ForEachRow(ctx, tx, "SELECT "+keyColumn+" FROM "+table+" ORDER BY "+keyColumn, func(r database.RowScanner) error {
		keys = append(keys, nil)
		return r.Scan(&keys[len(keys)-1])
	})
	if err != nil {
		return err
	}
	where := " WHERE " + keyColumn + " = ?"
	read, write := "SELECT doc FROM "+table+where, "UPDATE "+table+" SET doc = ?"+where
	for _, key := range keys {
		var doc []byte
		if err := tx.QueryRowContext(ctx, read, key).Scan(&doc); err != nil {
			return err
		}
		if doc, err = editEncodedDoc[T, P](doc, change); err != nil {
			return fmt.Errorf("row %.40q of table %s: %w", key, table, err)
		}
		if _, err := tx.ExecContext(ctx, write, doc, key); err != nil {
			return err
		}
	}
	return nil
}

// editEncodedDoc decodes a document with a checksum, passes it to change and encodes it again.
func editEncodedDoc[T any, P record.DocumentPtr[T]](doc []byte, change func(*T)) ([]byte, error) {
	doc, err := record.VerifyChecksum(doc)
	if err != nil {
		return nil, err
	}
	row, err := record.DecodeDoc[T, P](doc)
	if err != nil {
		return nil, err
	}
	change(row)
	if doc, err = P(row).MarshalMsg(nil); err != nil {
		return nil, err
	}
	return record.AppendChecksum(doc), nil
}
