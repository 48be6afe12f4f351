package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// SnapshotMarker identifies the Raft log position that the database represents as a snapshot.
type SnapshotMarker struct {
	// Index and Term identify the last log entry that is guaranteed to be in the snapshot. The
	// database's rows may also reflect later entries.
	Index, Term uint64
	// ConfigurationIndex and Configuration are the log index and the opaque encoding of the Raft
	// configuration at that position.
	ConfigurationIndex uint64
	Configuration      []byte
}

// state holds all the replicated data that Apply reads and modifies. Modifications require ApplyMu.
type state struct {
	metaRow
	schemaVersions

	tables     *tables.Set
	requestLog *requestlog.Log

	applier *entryApplier

	unflushedFeedEntries []*feed.Entry // not collected by a flush yet
	unflushedFeedBytes   int           // memory that unflushedFeedEntries uses
}

// metaRow is the part of the state that the meta table stores.
type metaRow struct {
	appliedIndex, appliedTerm uint64   // position of the last applied entry
	lastEntryTime             job.Time // timestamp of the last applied entry
	lastIssuedID              job.ID
	lastLogChunkID            int64
	clusterID                 string
	feedTrimmedIndex          uint64 // the events up to this log index have been trimmed
	digest                    Digest // checksum of the results of all applied entries
	terms                     TermHistory
	raftConfig                raftConfiguration
}

// schemaVersions holds the versions on which changes to apply are gated.
type schemaVersions struct {
	schemaVersion        int // the schema version in effect
	pendingSchemaVersion int // the version that the next flush migrates to, or 0
	maxSchemaVersion     int // the highest version that this build supports
}

// raftConfiguration is the encoded Raft membership and the index of the log entry that set it.
type raftConfiguration struct {
	logIndex uint64
	encoded  []byte
}

// dirtyJobsAndBytes returns the number of changed jobs and the total size of all changed data. It
// counts only changes that a flush has not picked up yet.
func (s *state) dirtyJobsAndBytes() (jobs, bytes int) {
	jobs, _ = s.tables.Jobs.Stats.DirtyRowsAndBytes()
	return jobs, s.unflushedFeedBytes + s.tables.DirtyBytes()
}
