package tables

import (
	"database/sql/driver"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// newKeyTable creates the table of idempotency keys, whose rows have columns instead of a document.
func newKeyTable(s *Set, k *Spec, m *tableEnv) stateTable {
	s.IdempotencyAndDedupKeys = rowcache.New(rowcache.Config[job.Key, record.KeyRow]{
		Hash: m.hashKey, Load: m.loadKey, MaxRows: m.cfg.MaxCachedJobs,
		RowBytes: func(k *record.KeyRow) int { return 100 + len(k.BodyHashOrExpiry) },
	})
	return newCachedTable(k, s.IdempotencyAndDedupKeys, rowWriter[job.Key, record.KeyRow]{
		keyColumns: textKeyColumn,
		appendValueColumns: func(_ *database.Tx, columns []driver.Value, row *record.KeyRow) ([]driver.Value, error) {
			return append(columns, int64(row.JobOrRunID), row.BodyHashOrExpiry), nil
		},
	})
}

func newLogHeadTable(s *Set, k *Spec, m *tableEnv) stateTable {
	s.LogHeads = rowcache.New(rowcache.Config[record.AttemptKey, record.LogHead]{
		Hash:     func(k record.AttemptKey) uint32 { return hashID(k.Job) },
		RowBytes: func(h *record.LogHead) int { return 100 + 24*len(h.Chunks) },
		Load:     m.loadLogHead, MaxRows: 4096,
	})
	return newCachedTable(k, s.LogHeads, documentWriter[record.AttemptKey, record.LogHead](func(k record.AttemptKey) []driver.Value {
		return []driver.Value{int64(k.Job), int64(k.Fence), nil}[:2] //nolint:gosec // a log index
	}))
}

func newLogChunkTable(s *Set, k *Spec, m *tableEnv) stateTable {
	s.LogChunks = rowcache.New(rowcache.Config[int64, model.LogChunk]{
		Hash: hashID[int64], RowBytes: logChunkSize, Load: m.loadLogChunk,
		MaxRows: 1024, MaxBytes: int64(m.cfg.MaxLogCacheBytes),
	})
	return newCachedTable(k, s.LogChunks, documentWriter[int64, model.LogChunk](integerKeyColumn))
}

// newTickTable creates the table of schedule history. Only unflushed ticks are in memory.
func newTickTable(s *Set, k *Spec, m *tableEnv) stateTable {
	s.Ticks = rowcache.New(rowcache.Config[record.TickKey, job.Tick]{
		Hash:     func(k record.TickKey) uint32 { return m.hashKey(k.Schedule) + hashID(k.Seq) },
		RowBytes: func(t *job.Tick) int { return 150 + len(t.Reason) },
		IsCold:   func(*job.Tick) bool { return true },
		MaxRows:  1,
	})
	return newCachedTable(k, s.Ticks, documentWriter[record.TickKey, job.Tick](func(k record.TickKey) []driver.Value {
		return []driver.Value{string(k.Schedule), k.Seq, nil}[:2]
	}))
}

func newAgentTable(s *Set, k *Spec, m *tableEnv) stateTable {
	rows := newResidentTable(&s.Agents.Table, k, m, agentSize)
	s.Agents = rowcache.WithSortedIndex(s.Agents.Table, job.Key.Compare)
	return rows
}

func newScheduleTable(s *Set, k *Spec, m *tableEnv) stateTable {
	rows := newResidentTable(&s.Schedules.Table, k, m, scheduleSize)
	s.Schedules = rowcache.WithSortedIndex(s.Schedules.Table, job.Key.Compare)
	return rows
}

func newQueueTableInSet(s *Set, k *Spec, _ *tableEnv) stateTable {
	s.Queues = newQueueTable(k)
	return s.Queues
}
