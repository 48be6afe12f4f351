package membership

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// MigrationDelay is how long every node must have supported a newer cluster version before the leader
// switches to it. Until then, an operator can roll back the upgrade. Each term starts the delay again.
const MigrationDelay = time.Hour

// MigrationTime returns when the cluster version will rise, provided that all nodes respond then. It
// returns zero on a follower, and unless every node supports a newer version.
func (m *Manager) MigrationTime() job.Time {
	if health := m.peerHealth.Load(); health != nil {
		if due := health.migrationDueAt.Load(); due != nil {
			return job.TimeOf(*due)
		}
	}
	return 0
}

// migrateSchema migrates the schema to the newest version that every server has supported for MigrationDelay.
func (r *reconciler) migrateSchema(ctx context.Context) error {
	m := r.manager
	current := m.cfg.Machine.SchemaVersion()
	followers := m.Followers()
	target := m.cfg.NewestSchemaVersion
	for _, f := range followers {
		target = min(target, f.LastReport.MaxSchemaVersion) // zero if the node has not responded in this term
	}

	switch {
	case target <= current:
		r.health.migrationDueAt.Store(nil)
	case target != r.migrationTarget:
		delay := cmp.Or(m.cfg.MigrationDelay, MigrationDelay)
		r.health.migrationDueAt.Store(new(time.Now().Add(delay)))
	}
	r.migrationTarget = target
	if current >= m.cfg.NewestSchemaVersion {
		return nil
	}

	// A node that is down does not restart the delay, but it may be in the middle of a rollback.
	for _, f := range followers {
		switch {
		case !f.Alive || f.LastReport.Stopping:
			if m.repeats.Allow("schema down") {
				m.log.InfoContext(ctx, "schema migration is waiting for a node that is not responding", obs.PeerNode(f.ID))
			}
			return nil
		case f.LastReport.MaxSchemaVersion <= current:
			if m.repeats.Allow("schema old") {
				m.log.InfoContext(ctx, "schema migration is waiting for a node that runs an older version", obs.PeerNode(f.ID))
			}
			return nil
		}
	}
	if due := r.health.migrationDueAt.Load(); due == nil || time.Now().Before(*due) {
		return nil
	}

	if err := m.node.MigrateSchema(ctx, target); err != nil {
		return err
	}
	m.log.InfoContext(ctx, "migrated the schema to a newer version that all nodes support", obs.SchemaVersion(target))
	return nil
}
