package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// initCluster sets the ID of a cluster that is new or has just been recovered.
func (a *entryApplier) initCluster(c *command.InitCluster) *job.Error {
	if a.clusterID != c.PreviousClusterID {
		return job.Errorf(job.Conflict, "already_initialized", "the cluster is already initialized with ID %s", a.clusterID)
	}
	a.clusterID = c.ClusterID
	if c.DefaultRetentionBytes != 0 {
		next := new(*a.tables.SettingsRow())
		next.DefaultRetentionBytes = c.DefaultRetentionBytes
		a.putSettings(next)
	}
	if c.AfterRecovery {
		a.rebaseAfterRecovery(c.PreviousClusterID)
	}
	return nil
}

// migrateSchema raises the schema version. The migration is written to SQLite together with the
// rows of this entry. If the schema already has the requested version or a later one, the command
// is ignored. If this binary does not support the requested version, the node stops.
func (a *entryApplier) migrateSchema(c *command.Migrate) *job.Error {
	if c.ToVersion <= a.schemaVersion {
		return nil
	}
	if c.ToVersion > a.maxSchemaVersion {
		abort(schema.NewSchemaTooNewError(c.ToVersion, a.maxSchemaVersion))
	}
	a.schemaVersion, a.pendingSchemaVersion = c.ToVersion, c.ToVersion
	return nil
}

// trimFeed marks stored events for deletion, up to and including the log index c.ThroughIndex. The
// current entry's events are always kept.
func (a *entryApplier) trimFeed(c *command.TrimFeed) *job.Error {
	a.feedTrimmedIndex = max(a.feedTrimmedIndex, min(c.ThroughIndex, a.index-1))
	return nil
}

// requestVerification arranges for the state to be hashed after the current entry has been applied.
func (a *entryApplier) requestVerification(*command.VerifyState) *job.Error {
	a.verifyRequested = true
	return nil
}

// rebaseAfterRecovery advances RestoreIndex and the ID counter to this entry's log index. This
// keeps the cluster from reusing IDs and revisions that were issued by log entries lost in the
// recovery. For a restore, backupToSnapshot does the same.
func (a *entryApplier) rebaseAfterRecovery(formerClusterID string) {
	a.lastIssuedID = max(a.lastIssuedID, job.ID(a.index)) //nolint:gosec // see maxRestorableID
	a.feedTrimmedIndex = a.index
	a.rebaseAgentVersions()
	next := new(*a.tables.SettingsRow())
	next.RestoreIndex = a.index
	next.AddFormerClusterID(formerClusterID)
	// Agents may still be running attempts that were recorded only on the lost nodes. Hold back
	// dispatching until the leases of those attempts have expired.
	next.RestoredAt, next.RestoreHoldDuration = a.leaderClock, max(a.activeSettings.LongestLease, next.RestoreHoldRemaining(a.leaderClock))
	a.putSettings(next)
}

// rebaseAgentVersions raises the versions of twins and local schedules to this entry's log index.
// Agents may hold later versions that were lost, so each agent must receive and confirm the
// surviving ones again.
func (a *entryApplier) rebaseAgentVersions() {
	var twins []*model.Twin
	a.tables.Twins.Each(func(_ model.Key, t *model.Twin) { twins = append(twins, new(*t)) })
	slices.SortFunc(twins, func(x, y *model.Twin) int { return x.Key().Compare(y.Key()) })
	for _, next := range twins {
		model.RebaseTwin(next, a.index)
		a.tables.Twins.Put(next.Key(), next)
	}
	for _, old := range slices.Collect(a.tables.Schedules.RowsFrom("")) {
		if old.Agent != "" {
			next := new(*old)
			next.Rev = a.index
			a.tables.Schedules.Put(next.Key(), next)
		}
	}
}
