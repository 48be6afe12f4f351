package backupfile

import (
	"cmp"
	"context"
	"database/sql"
	"errors"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// keepAgentOwners updates the backup's agents whose IDs now belong to another key or identity. Such an
// agent gets its current owner and server-side labels, because the labels in the backup were granted
// to the previous owner. Call it before replacing the backup's enrollments.
func keepAgentOwners(ctx context.Context, tx *sql.Tx, running *database.DB) error {
	oldEnrollments, errOld := readDocs[model.Enrollment](ctx, tx, "enrollments")
	enrollments, errNew := readDocs[model.Enrollment](ctx, running.ScanPool, "enrollments")
	agents, errAgents := readDocs[model.Agent](ctx, running.ScanPool, "agents")
	if err := errors.Join(errOld, errNew, errAgents); err != nil {
		return err
	}

	return editDocs(ctx, tx, "agents", func(agent *model.Agent) {
		enrollment, current := enrollments[agent.Key()], agents[agent.Key()]
		old := cmp.Or(oldEnrollments[agent.Key()], new(model.Enrollment))
		hasNewKey := enrollment != nil && enrollment.KeyID != old.KeyID
		switch {
		case current != nil && (hasNewKey || current.Identity != agent.Identity):
			agent.Identity = current.Identity
			agent.ServerLabels = current.ServerLabels
		case hasNewKey:
			agent.Identity = access.AgentIdentity(agent.Namespace, agent.ID)
			agent.ServerLabels = nil
		}
	})
}

func readDocs[T any, P record.DocumentPtr[T]](ctx context.Context, q database.Queryer, table string) (map[model.Key]*T, error) {
	rows := map[model.Key]*T{}
	return rows, database.EachNamedDoc[T, P](ctx, q, table, func(key model.Key, row *T) error {
		rows[key] = row
		return nil
	})
}
