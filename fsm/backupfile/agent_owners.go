package backupfile

import (
	"context"
	"database/sql"
	"errors"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// keepAgentOwners updates the backup's agents whose IDs now belong to another key or identity. Such an
// agent gets its current owner and server-side labels, because the labels in the backup were granted
// to the previous owner. Call it before replacing the backup's enrollments.
func keepAgentOwners(ctx context.Context, tx *sql.Tx, running *database.DB) error {
	oldKeyIDs, enrollments, agents := map[model.Key]string{}, map[model.Key]*model.Enrollment{}, map[model.Key]*model.Agent{}
	err := errors.Join(
		editDocs(ctx, tx, "enrollments", "name", func(e *model.Enrollment) { oldKeyIDs[e.Key()] = e.KeyID }),
		readDocs(ctx, running, "enrollments", func(e *model.Enrollment) { enrollments[e.Key()] = e }),
		readDocs(ctx, running, "agents", func(a *model.Agent) { agents[a.Key()] = a }),
	)
	if err != nil {
		return err
	}
	return editDocs(ctx, tx, "agents", "name", func(a *model.Agent) {
		e, current := enrollments[a.Key()], agents[a.Key()]
		hasNewKey := e != nil && e.KeyID != oldKeyIDs[a.Key()]
		switch {
		case current != nil && (hasNewKey || current.Identity != a.Identity):
			a.Identity, a.ServerLabels = current.Identity, current.ServerLabels
		case hasNewKey:
			a.Identity, a.ServerLabels = access.AgentIdentity(a.Namespace, a.ID), nil
		}
	})
}

// readDocs passes each document in a table to visit.
func readDocs[T any, P record.DocumentPtr[T]](ctx context.Context, db *database.DB, table string, visit func(*T)) error {
	return db.ForEachRow(ctx, "SELECT doc FROM "+table, func(r database.RowScanner) error {
		var doc []byte
		if err := r.Scan(&doc); err != nil {
			return err
		}
		_, err := editEncodedDoc[T, P](doc, visit)
		return err
	})
}
