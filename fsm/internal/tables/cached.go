package tables

import (
	"database/sql/driver"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func newLogHeadTable(s *Set, k *Spec, e *tableEnv) stateTable {
	s.LogHeads = rowcache.New(rowcache.Config[record.AttemptKey, record.LogManifest]{
		Hash:     func(k record.AttemptKey) uint32 { return hashID(k.Job) },
		RowBytes: func(h *record.LogManifest) int { return 100 + 24*len(h.Chunks) },
		Load:     e.loadLogHead, MaxRows: 4096,
	})
	return newCachedTable(k, s.LogHeads, documentEncoder[record.AttemptKey, record.LogManifest](func(k record.AttemptKey) []driver.Value {
		return []driver.Value{int64(k.Job), int64(k.Fence), nil}[:2] //nolint:gosec // a log index
	}))
}

func newLogChunkTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.LogChunks = rowcache.New(rowcache.Config[int64, model.LogChunk]{
		Hash: hashID[int64], RowBytes: logChunkSize, Load: e.loadLogChunk,
		MaxRows: 1024, MaxBytes: int64(e.cfg.MaxLogCacheBytes),
	})
	return newCachedTable(spec, s.LogChunks, rowEncoder[int64, model.LogChunk]{
		keyColumns: integerKeyColumn,
		appendValueColumns: func(_ *database.Tx, columns []driver.Value, chunk *model.LogChunk) ([]driver.Value, error) {
			doc, err := chunk.MarshalMsg(nil)
			return append(columns, record.AppendChecksum(record.CompressDoc(doc))), err
		},
	})
}

// newTickTable creates the table of schedule history. Only unflushed ticks are in memory.
func newTickTable(s *Set, k *Spec, e *tableEnv) stateTable {
	s.Ticks = rowcache.New(rowcache.Config[record.TickKey, model.Tick]{
		Hash:     func(k record.TickKey) uint32 { return e.hashKey(k.Schedule) + hashID(k.Seq) },
		RowBytes: func(t *model.Tick) int { return 150 + len(t.Reason) },
		IsCold:   func(*model.Tick) bool { return true },
		MaxRows:  1,
	})
	return newCachedTable(k, s.Ticks, documentEncoder[record.TickKey, model.Tick](func(k record.TickKey) []driver.Value {
		return []driver.Value{string(k.Schedule), k.Seq, nil}[:2]
	}))
}

func newAgentTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	rows := newResidentTable(&s.Agents.Table, spec, e, agentSize)
	s.Agents = rowcache.WithSortedIndex(s.Agents.Table, model.Key.Compare)
	return rows
}

func newScheduleTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	rows := newResidentTable(&s.Schedules.Table, spec, e, scheduleSize)
	s.Schedules = rowcache.WithSortedIndex(s.Schedules.Table, model.Key.Compare)
	return rows
}

func newQueueTableInSet(s *Set, spec *Spec, _ *tableEnv) stateTable {
	s.Queues = newQueueTable(spec, &s.usage)
	return s.Queues
}
