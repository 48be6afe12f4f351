package fsm

import (
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/apply"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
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
	entry.SchemaVersions

	tables     *tables.Set
	requestLog *requestlog.Log

	applier *apply.Applier

	unflushedFeedEntries []*feed.Entry // not collected by a flush yet
	unflushedFeedBytes   int           // memory that unflushedFeedEntries uses
}

// metaRow is the part of the state that the meta table stores.
type metaRow struct {
	entry.Meta
	appliedIndex, appliedTerm uint64 // position of the last applied entry
	digest                    Digest // checksum of the results of all applied entries
	terms                     TermHistory
	raftConfig                raftConfiguration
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

func (s *state) newApplier() *apply.Applier {
	return apply.New(apply.State{
		Meta:       &s.Meta,
		Versions:   &s.SchemaVersions,
		Tables:     s.tables,
		RequestLog: s.requestLog,
	})
}
