package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// initCluster sets the ID of a new or recovered cluster.
func (a *entryApplier) initCluster(c *command.Init) error {
	if a.clusterID != c.PreviousClusterID {
		return reject(job.Errorf(job.Conflict, "already_initialized", "this cluster has the id %s already", a.clusterID))
	}
	a.clusterID = c.ClusterID
	if c.AfterRecovery {
		a.rebaseAfterRecovery()
	}
	return nil
}

// migrateSchema brings the schema to a version, together with the rows of this
// entry. Older versions are passed over; one that this program does not know
// stops it.
func (a *entryApplier) migrateSchema(c *command.Migrate) error {
	if c.ToVersion <= a.schemaVersion {
		return nil
	}
	if c.ToVersion > a.maxSchemaVersion {
		return schema.NewSchemaTooNewError(c.ToVersion, a.maxSchemaVersion)
	}
	if c.ToVersion >= schema.VersionTypesBatchesLimits && a.schemaVersion < schema.VersionTypesBatchesLimits {
		a.tables.TypeCounts.StartCounting(a.lastIssuedID)
	}
	a.schemaVersion, a.pendingSchemaVersion = c.ToVersion, c.ToVersion
	return nil
}

// trimFeed drops stored events.
func (a *entryApplier) trimFeed(c *command.TrimFeed) error {
	a.feedTrimmedIndex = max(a.feedTrimmedIndex, min(c.ThroughIndex, a.index-1))
	return nil
}

// requestVerification has the state hashed once the entry is complete.
func (a *entryApplier) requestVerification(*command.Verify) error {
	a.verifyRequested = true
	return nil
}

// rebaseAfterRecovery makes this entry's index the base. It does for a recovery what backupToSnapshot does
// for a restore.
func (a *entryApplier) rebaseAfterRecovery() {
	a.lastIssuedID = max(a.lastIssuedID, job.ID(a.index)) //nolint:gosec // see maxRestorableID
	a.feedTrimmedIndex = a.index
	if a.schemaVersion < schema.VersionSettings {
		return
	}
	next := new(*a.tables.SettingsRow())
	next.RestoreIndex = a.index
	// Agents may still run attempts that only the lost nodes knew about.
	next.RestoredAt, next.RestoreHoldDuration = a.leaderClock, max(a.activeSettings.LongestLease, next.RestoreHoldRemaining(a.leaderClock))
	a.tables.Settings.Put(record.SettingsKey, next)
	a.activeSettings = next.EffectiveSettings()
}
