package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// clusterApplier owns the cluster's ID, schema version and settings.
type clusterApplier struct {
	*entryContext
	settingsTable table[model.SettingsRow]
	settingsRow   func() *model.SettingsRow

	schedules *scheduleApplier
	twins     *twinApplier

	meta *metaRow
}

func (a *clusterApplier) commands() []commandHandler {
	return []commandHandler{
		noResult(a.initCluster),
		noResult(a.migrateSchema),
		noResult(a.trimFeed),
		noResult(a.setSettings),
		noResult(a.confirmShorterLease),
		noResult(a.resumeCluster),
		noResult(a.requestVerification),
	}
}

// initCluster sets the ID of a cluster that is new or has just been recovered.
func (a *clusterApplier) initCluster(c *command.InitCluster) *job.Error {
	if a.meta.clusterID != c.PreviousClusterID {
		return job.Errorf(job.Conflict, "already_initialized", "the cluster is already initialized with ID %s", a.meta.clusterID)
	}
	a.meta.clusterID = c.ClusterID
	if c.DefaultRetentionBytes != 0 {
		next := new(*a.settingsRow())
		next.DefaultRetentionBytes = c.DefaultRetentionBytes
		a.putSettings(next)
	}
	if c.AfterRecovery {
		a.rebaseAfterRecovery(c)
	}
	return nil
}

// migrateSchema raises the schema version. The migration is written to SQLite together with the
// rows of this entry. If the schema already has the requested version or a later one, the command
// is ignored. If this binary does not support the requested version, the node stops.
func (a *clusterApplier) migrateSchema(c *command.Migrate) *job.Error {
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
func (a *clusterApplier) trimFeed(c *command.TrimFeed) *job.Error {
	a.meta.feedTrimmedIndex = max(a.meta.feedTrimmedIndex, min(c.ThroughIndex, a.index-1))
	return nil
}

// requestVerification arranges for the state to be hashed after the current entry has been applied.
func (a *clusterApplier) requestVerification(*command.VerifyState) *job.Error {
	a.verifyRequested = true
	return nil
}

// rebaseAfterRecovery advances RestoreIndex and the ID counter to this entry's log index. This
// keeps the cluster from reusing IDs and revisions that were issued by log entries lost in the
// recovery. For a restore, backupToSnapshot does the same.
func (a *clusterApplier) rebaseAfterRecovery(c *command.InitCluster) {
	a.meta.lastIssuedID = max(a.meta.lastIssuedID, job.ID(a.index)) //nolint:gosec // see maxRestorableID
	a.meta.feedTrimmedIndex = a.index
	a.twins.rebaseTwins()
	a.schedules.rebaseLocalSchedules()
	next := new(*a.settingsRow())
	next.RestoreIndex = a.index
	next.AddFormerClusterID(c.PreviousClusterID)
	// Agents may still be running attempts that were recorded only on the lost nodes. Hold back
	// dispatching until the leases of those attempts have expired.
	next.RestoreHoldDuration = max(c.DispatchHold, a.settings.LongestLease, next.RestoreHoldRemaining(a.leaderClock))
	next.RestoredAt = a.leaderClock
	a.putSettings(next)
}
