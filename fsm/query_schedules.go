package fsm

import (
	"context"
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

const sqlTicks = "SELECT doc FROM ticks WHERE schedule = ? AND seq < ? ORDER BY seq DESC LIMIT ?"

// Schedules returns every schedule, in the order of their keys.
func (m *Machine) Schedules() []*job.Schedule { return slices.Collect(m.SchedulesFrom("")) }

// SchedulesFrom returns the schedules from a key on, by namespace and name.
func (m *Machine) SchedulesFrom(key job.Key) iter.Seq[*job.Schedule] {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.tables.Schedules.From(key)
}

// LocalSchedules returns those that name an agent, in no order.
func (m *Machine) LocalSchedules() []*job.Schedule {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	var list []*job.Schedule
	m.state.tables.Schedules.Each(func(_ job.Key, s *job.Schedule) {
		if s.Agent != "" {
			list = append(list, s)
		}
	})
	return list
}

// Schedule returns the newest version of a schedule, or job.ErrScheduleNotFound.
func (m *Machine) Schedule(key job.Key) (*job.Schedule, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	s, ok := m.state.tables.Schedules.Peek(key)
	if !ok || s == nil {
		return nil, job.ErrScheduleNotFound
	}
	return s, nil
}

// Ticks lists up to limit entries of a schedule's history, the newest first, that
// come before an entry; zero begins with the newest. It may be a flush old.
func (m *Machine) Ticks(ctx context.Context, schedule job.Key, before int64, limit int) ([]*job.Tick, error) {
	if m.SchemaVersion() < schema.Schedules {
		return nil, nil
	}
	if before == 0 {
		before = 1<<63 - 1
	}
	var list []*job.Tick
	err := m.queryRows(ctx, sqlTicks, []any{string(schedule), before, limit}, func(r database.Row) (bool, error) {
		doc, err := r.ScanDoc()
		if err != nil {
			return false, err
		}
		t, err := record.DecodeDoc[job.Tick](doc)
		if err != nil {
			return false, err
		}
		list = append(list, t)
		return true, nil
	})
	return list, err
}
