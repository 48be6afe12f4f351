package fsm

import (
	"hash/maphash"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// SnapshotMarker says which point of the log the database stands for as a snapshot.
type SnapshotMarker struct {
	// Index and Term are those of the last log entry that the snapshot covers. The
	// rows may be newer than that, never older.
	Index, Term uint64
	// ConfigurationIndex and Configuration are the cluster's configuration at that
	// point, as the consensus layer encodes it.
	ConfigurationIndex uint64
	Configuration      []byte
}

// state is all that apply works on. Apply is the only one who changes it, under
// the machine's applyMu, which the flusher takes to find it between two entries.
type state struct {
	index, term uint64   // applied
	lastTime    job.Time // of the newest applied entry
	lastID      job.ID
	lastChunkID int64
	clusterID   string
	feedTrimmed uint64 // the feed no longer has entries up to this one
	digest      Digest // of the results of all applied entries
	schemaVersions

	raftConfig raftConfiguration

	// tables are all kinds, in the order of the table (kinds.go); the fields below are the
	// single ones.
	tables []stateTable

	jobs             *jobTable
	keys             *rowcache.Table[job.Key, record.KeyRow]
	logHeads         *rowcache.Table[record.AttemptKey, record.LogHead]
	logChunks        *rowcache.Table[int64, job.LogChunk]
	queues           *queueTable
	agents           rowcache.SortedTable[job.Key, job.Agent]
	schedules        rowcache.SortedTable[job.Key, job.Schedule]
	ticks            *rowcache.Table[record.TickKey, job.Tick] // only what is not flushed yet
	namespaces       *rowcache.Table[job.Key, job.Namespace]
	limits           *rowcache.Table[job.Key, job.Limit]
	twins            *rowcache.Table[job.Key, job.Twin]
	workflows        *rowcache.Table[job.Key, job.Workflow]
	workflowVersions *rowcache.Table[job.Key, job.WorkflowVersion]
	runs             *rowcache.Table[job.ID, job.Run]
	runItems         *runItemTable
	pausedKeys       *job.PausedKeys // of limits; nil until apply asks, after each change of them
	rates            *rowcache.Table[job.Key, record.RateRow]
	sticky           *rowcache.Table[job.Key, record.StickyRow]
	types            *rowcache.Table[job.Key, job.Type]
	settings         *rowcache.Table[job.Key, job.SettingsRow]
	operations       *rowcache.Table[job.Key, job.Operation]
	typeCounts       *typeCountTable
	errorGroups      *errorGroupTable
	activeSettings   *job.Settings // of the newest version of settings
	batches          *batchTable

	requests           *requestLog
	unflushedFeed      []*feedEntry // not taken by a flush yet
	unflushedFeedBytes int          // of those, in memory
}

// schemaVersions are those of the schema.
type schemaVersions struct {
	schema           int // in force
	pendingMigration int // to which the next flush migrates, 0 for none
	newestSchema     int // that this program knows
}

// raftConfiguration is that of Raft, who the members are, and the entry that it came with.
type raftConfiguration struct {
	index uint64
	data  []byte
}

// newState makes an empty state that loads rows by id with the given functions.
func newState(cfg *Config, load rowLoaders) *state {
	s := &state{
		schemaVersions: schemaVersions{newestSchema: schema.LastVersion(cfg.migrations)},
		activeSettings: (*job.SettingsRow)(nil).Settings(),
		requests:       newRequestLog(cfg.requestBytes, load.request),
	}
	seed := maphash.MakeSeed() // it never shows in a row
	m := &tableEnv{cfg: cfg, load: load, hashKey: func(k job.Key) uint32 { return uint32(maphash.String(seed, string(k))) }}
	for i := range tableSpecs {
		s.tables = append(s.tables, tableSpecs[i].newTable(s, &tableSpecs[i], m))
	}
	return s
}

// dirtyTotals is what is not flushed yet: how many jobs, and how many bytes of all.
func (s *state) dirtyTotals() (jobs, bytes int) {
	bytes = s.unflushedFeedBytes
	for _, k := range s.tables {
		bytes += k.dirtyBytes()
	}
	jobs, _ = s.jobs.Stats.Dirty()
	return jobs, bytes
}

// updateQueueCounts keeps the counters: a job was old and is next; either may be nil.
func (s *state) updateQueueCounts(old, next *job.Job) {
	if old != nil {
		q := s.queues.edit(old.QueueKey())
		q.counts[old.State].Add(-1)
		if next == nil && q.removed.Load() {
			s.queues.dropIfEmpty(q)
		}
	}
	if next != nil {
		q := s.queues.edit(next.QueueKey())
		q.counts[next.State].Add(1)
		if q.removed.Load() {
			q.removed.Store(false)
		}
	}
}

// appendTrail appends a log index. Versions of a row share the array behind it: each
// grows from the newest only, into room that older ones do not look at.
func appendTrail(t []uint64, index uint64) []uint64 {
	if n := len(t); n > 0 && t[n-1] == index {
		return t
	}
	if len(t) >= job.MaxEventIndexes {
		t = slices.Clone(t[len(t)-job.MaxEventIndexes+1:])
	}
	if t == nil {
		t = make([]uint64, 0, 4)
	}
	return append(t, index)
}
