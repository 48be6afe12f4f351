package fsm

import (
	"context"
	"database/sql/driver"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
)

// The kinds of rows that are not simply resident, and what rows keep in memory, in bytes.

// jobTable is the jobs table. Jobs are most of the data, so a flush writes them in bulk.
type jobTable struct {
	*tableSpec
	*rowcache.Table[job.ID, job.Job]
	changes []jobChange // taken by the current flush

	writeAllRows  bool   // the next flush leaves no young jobs
	hasStaged     bool   // the last one did
	lastFlushedID job.ID // the newest job of the last one
}

type jobChange = rowcache.Change[job.ID, job.Job]

func (j *jobTable) takeDirty() {
	var young func(*job.Job) bool
	if j.hasStaged = !j.writeAllRows && j.shouldStage(); j.hasStaged {
		young = j.isStageable
	}
	j.changes = j.TakeDirty(j.changes[:0], young)
}

func (j *jobTable) load(context.Context, *store) error  { return nil }
func (j *jobTable) residentBytes() int64                { return 0 }
func (j *jobTable) takenCount() int                     { return len(j.changes) }
func (j *jobTable) write(s *store, f *flushBatch) error { return s.writeJobs(f, j.changes) }
func (j *jobTable) markFlushed()                        { j.Flushed(j.changes) }
func (j *jobTable) releaseTaken()                       { clear(j.changes) }

func (j *jobTable) dirtyBytes() int {
	_, bytes := j.Stats.Dirty()
	return bytes
}

// hashID hashes a sequential ID for a row cache.
func hashID[T ~int64 | ~uint64](id T) uint32 { return uint32(id) }

func newJobTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.jobs = &jobTable{tableSpec: k, Table: rowcache.New(rowcache.Config[job.ID, job.Job]{
		Hash: hashID[job.ID], Size: record.JobSize, Load: m.load.job,
		Cold:    func(j *job.Job) bool { return j.State.Terminal() },
		MaxRows: m.cfg.CachedJobs, MaxBytes: int64(m.cfg.CachedBytes),
	})}
	return s.jobs
}

// newKeyTable creates the table of idempotency keys, whose rows have columns instead of a document.
func newKeyTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.keys = rowcache.New(rowcache.Config[job.Key, record.KeyRow]{
		Hash: m.hashKey, Load: m.load.key, MaxRows: m.cfg.CachedJobs,
		Size: func(k *record.KeyRow) int { return 100 + len(k.Hash) },
	})
	return newCachedTable(k, s.keys, rowWriter[job.Key, record.KeyRow]{
		key: textKey,
		value: func(_ *flushBatch, columns []driver.Value, row *record.KeyRow) ([]driver.Value, error) {
			return append(columns, int64(row.Job), row.Hash), nil
		},
	})
}

func newLogHeadTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.logHeads = rowcache.New(rowcache.Config[record.AttemptKey, record.LogHead]{
		Hash: func(k record.AttemptKey) uint32 { return hashID(k.Job) },
		Size: func(h *record.LogHead) int { return 100 + 24*len(h.Chunks) },
		Load: m.load.head, MaxRows: 4096,
	})
	return newCachedTable(k, s.logHeads, documentWriter[record.AttemptKey, record.LogHead](func(k record.AttemptKey) []driver.Value {
		return []driver.Value{int64(k.Job), int64(k.Fence), nil}[:2] //nolint:gosec // a log index
	}))
}

func newLogChunkTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.logChunks = rowcache.New(rowcache.Config[int64, job.LogChunk]{
		Hash: hashID[int64], Size: logChunkSize, Load: m.load.chunk,
		MaxRows: 1024, MaxBytes: int64(m.cfg.ChunkBytes),
	})
	return newCachedTable(k, s.logChunks, documentWriter[int64, job.LogChunk](integerKey))
}

// newTickTable creates the table of schedule history. Only unflushed ticks are in memory.
func newTickTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.ticks = rowcache.New(rowcache.Config[record.TickKey, job.Tick]{
		Hash:    func(k record.TickKey) uint32 { return m.hashKey(k.Schedule) + hashID(k.Seq) },
		Size:    func(t *job.Tick) int { return 150 + len(t.Reason) },
		Cold:    func(*job.Tick) bool { return true },
		MaxRows: 1,
	})
	return newCachedTable(k, s.ticks, documentWriter[record.TickKey, job.Tick](func(k record.TickKey) []driver.Value {
		return []driver.Value{string(k.Schedule), k.Seq, nil}[:2]
	}))
}

func newAgentTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	rows := newResidentTable(&s.agents.Table, k, m, agentSize)
	s.agents = rowcache.Sorted(s.agents.Table, job.Key.Compare)
	return rows
}

func newScheduleTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	rows := newResidentTable(&s.schedules.Table, k, m, scheduleSize)
	s.schedules = rowcache.Sorted(s.schedules.Table, job.Key.Compare)
	return rows
}

func attachQueueTable(s *state, k *tableSpec, _ *tableEnv) stateTable {
	s.queues = newQueueTable(k)
	return s.queues
}

func logChunkSize(c *job.LogChunk) int {
	n := 100
	for i := range c.Lines {
		n += 64 + len(c.Lines[i].Text)
	}
	return n
}

// agentSize counts an agent's text, and the headers of it.
func agentSize(a *job.Agent) int {
	return 300 + a.Msgsize() + 32*len(a.Capabilities) + 16*len(a.Queues)
}

func scheduleSize(s *job.Schedule) int {
	return 500 + s.Msgsize()
}

func settingsSize(*job.SettingsRow) int { return 500 }
