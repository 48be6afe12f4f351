package fsm

import (
	"context"
	"database/sql/driver"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
)

// The kinds of rows that are not simply resident, and what rows keep in memory, in bytes.

// jobRows is the jobs table. Jobs are most of the data, so a flush writes them in bulk.
type jobRows struct {
	*kind
	*rowcache.Table[job.ID, job.Job]
	changes []jobChange // taken by the current flush

	whole bool   // the next flush leaves no young jobs
	young bool   // the last one did
	seen  job.ID // the newest job of the last one
}

type jobChange = rowcache.Change[job.ID, job.Job]

func (j *jobRows) take() {
	var young func(*job.Job) bool
	if j.young = !j.whole && j.worthwhile(); j.young {
		young = j.isYoung
	}
	j.changes = j.TakeDirty(j.changes[:0], young)
}

func (j *jobRows) load(context.Context, *store) error { return nil }
func (j *jobRows) stays() int64                       { return 0 }
func (j *jobRows) taken() int                         { return len(j.changes) }
func (j *jobRows) write(s *store, f *flush) error     { return s.writeJobs(f, j.changes) }
func (j *jobRows) wrote()                             { j.Flushed(j.changes) }
func (j *jobRows) forget()                            { clear(j.changes) }

func (j *jobRows) unflushed() int {
	_, bytes := j.Stats.Dirty()
	return bytes
}

// hashID hashes a sequential ID for a row cache.
func hashID[T ~int64 | ~uint64](id T) uint32 { return uint32(id) }

func beginJobs(s *state, k *kind, m *memory) rowKind {
	s.jobs = &jobRows{kind: k, Table: rowcache.New(rowcache.Config[job.ID, job.Job]{
		Hash: hashID[job.ID], Size: jobWeight, Load: m.load.job,
		Cold:    func(j *job.Job) bool { return j.State.Terminal() },
		MaxRows: m.cfg.CachedJobs, MaxBytes: int64(m.cfg.CachedBytes),
	})}
	return s.jobs
}

// beginKeys creates the table of idempotency keys, whose rows have columns instead of a document.
func beginKeys(s *state, k *kind, m *memory) rowKind {
	s.keys = rowcache.New(rowcache.Config[job.Key, keyRow]{
		Hash: m.spread, Load: m.load.key, MaxRows: m.cfg.CachedJobs,
		Size: func(k *keyRow) int { return 100 + len(k.Hash) },
	})
	return cached(k, s.keys, rowWriter[job.Key, keyRow]{
		key: textKey,
		value: func(_ *flush, columns []driver.Value, row *keyRow) ([]driver.Value, error) {
			return append(columns, int64(row.Job), row.Hash), nil
		},
	})
}

func beginHeads(s *state, k *kind, m *memory) rowKind {
	s.heads = rowcache.New(rowcache.Config[attemptKey, logHead]{
		Hash: func(k attemptKey) uint32 { return hashID(k.job) },
		Size: func(h *logHead) int { return 100 + 24*len(h.Chunks) },
		Load: m.load.head, MaxRows: 4096,
	})
	return cached(k, s.heads, documents[attemptKey, logHead](func(k attemptKey) []driver.Value {
		return []driver.Value{int64(k.job), int64(k.fence), nil}[:2] //nolint:gosec // a log index
	}))
}

func beginChunks(s *state, k *kind, m *memory) rowKind {
	s.chunks = rowcache.New(rowcache.Config[int64, job.LogChunk]{
		Hash: hashID[int64], Size: chunkWeight, Load: m.load.chunk,
		MaxRows: 1024, MaxBytes: int64(m.cfg.ChunkBytes),
	})
	return cached(k, s.chunks, documents[int64, job.LogChunk](numberKey))
}

// beginTicks creates the table of schedule history. Only unflushed ticks are in memory.
func beginTicks(s *state, k *kind, m *memory) rowKind {
	s.ticks = rowcache.New(rowcache.Config[tickKey, job.Tick]{
		Hash:    func(k tickKey) uint32 { return m.spread(k.schedule) + hashID(k.seq) },
		Size:    func(t *job.Tick) int { return 150 + len(t.Reason) },
		Cold:    func(*job.Tick) bool { return true },
		MaxRows: 1,
	})
	return cached(k, s.ticks, documents[tickKey, job.Tick](func(k tickKey) []driver.Value {
		return []driver.Value{string(k.schedule), k.seq, nil}[:2]
	}))
}

func beginAgents(s *state, k *kind, m *memory) rowKind {
	rows := resident(&s.agents.Table, k, m, agentWeight)
	s.agents = rowcache.Sorted(s.agents.Table, job.Key.Compare)
	return rows
}

func beginSchedules(s *state, k *kind, m *memory) rowKind {
	rows := resident(&s.schedules.Table, k, m, scheduleWeight)
	s.schedules = rowcache.Sorted(s.schedules.Table, job.Key.Compare)
	return rows
}

func beginQueues(s *state, k *kind, _ *memory) rowKind {
	s.queues = newQueueTable(k)
	return s.queues
}

// jobWeight is roughly what a row keeps in memory, in bytes.
func jobWeight(j *job.Job) int { return specWeight(j.Spec) + versionWeight(j) }

// specWeight estimates the memory that all versions of a job share.
func specWeight(s *job.Spec) int { return 500 + s.VariableSize() }

// versionWeight estimates the memory of one version of a job, without its spec.
func versionWeight(j *job.Job) int {
	n := 500 + j.HistorySize()
	if j.Checkpoint != nil {
		n += 100 + len(j.Checkpoint.Data)
	}
	if j.Relations != nil {
		n += 100 + 8*(len(j.Relations.Dependents)+len(j.Relations.AwaitingRetry))
	}
	return n
}

func chunkWeight(c *job.LogChunk) int {
	n := 100
	for i := range c.Lines {
		n += 64 + len(c.Lines[i].Text)
	}
	return n
}

// agentWeight counts an agent's text, and the headers of it.
func agentWeight(a *job.Agent) int {
	return 300 + a.Msgsize() + 32*len(a.Capabilities) + 16*len(a.Queues)
}

func scheduleWeight(s *job.Schedule) int {
	return 500 + s.Msgsize()
}

func settingsWeight(*job.SettingsRow) int { return 500 }
