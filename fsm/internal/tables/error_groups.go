package tables

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxErrorGroups limits the number of dead-letter groups. See AssignGroupToJob.
const MaxErrorGroups = 10_000

func errorGroupSize(g *record.DeadLetterGroup) int {
	return 400 + len(g.NewestMessage) + 8*len(g.Trend)
}

// ErrorGroupTable keeps a running count of the dead letters in each group, so that the groups can
// be listed without scanning jobs.
type ErrorGroupTable struct {
	*rowcache.Table[model.Key, record.DeadLetterGroup]
	stateTable
	GroupCount RowCount
	set        *Set
}

func newErrorGroupTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.ErrorGroups = &ErrorGroupTable{set: s}
	s.ErrorGroups.stateTable = newResidentTable(&s.ErrorGroups.Table, spec, e, errorGroupSize)
	return s.ErrorGroups
}

func (t *ErrorGroupTable) load(ctx context.Context, st *database.DB) error {
	err := t.stateTable.load(ctx, st)
	t.Each(func(_ model.Key, g *record.DeadLetterGroup) { t.GroupCount.Add(g.Namespace, 1) })
	return err
}

// AssignGroupToJob sets the ErrorGroup of a dead letter. Call it before storing the job.
//
// A group is normally identified by job type, error kind and the given error message pattern. Two
// limits restrict the creation of new groups:
//   - Once the namespace has half of its share of MaxErrorGroups, a new group is identified only by
//     job type and error kind.
//   - Once it has its whole share, no more are created. A job that fits no existing group is left
//     without one.
func (t *ErrorGroupTable) AssignGroupToJob(j *model.Job, pattern string) {
	kind := ""
	if j.Error != nil {
		kind = j.Error.Kind
	}
	used, allowed := t.set.RowShare(&t.GroupCount, j.Namespace, MaxErrorGroups)
	for _, group := range []struct {
		id    string
		limit int
	}{{model.ErrorGroupOf(j.Type, kind, pattern), allowed / 2}, {model.ErrorGroupOf(j.Type, kind, ""), allowed}} {
		row, _ := t.Peek(record.ErrorGroupKey(j.QueueKey(), group.id))
		if row != nil || used < group.limit {
			j.ErrorGroup = group.id
			return
		}
	}
}

// UpdateForJobChange adjusts the groups, given the old and new versions of a job. Either version
// may be nil.
func (t *ErrorGroupTable) UpdateForJobChange(old, next *model.Job, now job.Time, withTrend bool) {
	if old != nil && old.ErrorGroup != "" {
		key := record.ErrorGroupKey(old.QueueKey(), old.ErrorGroup)
		if row, _ := t.Peek(key); row != nil && row.Count > 1 {
			g := new(*row)
			g.Count--
			t.Put(key, g)
		} else if row != nil {
			t.Remove(key)
			t.GroupCount.Add(old.Namespace, -1)
		}
	}
	if next == nil || next.ErrorGroup == "" {
		return
	}
	key := record.ErrorGroupKey(next.QueueKey(), next.ErrorGroup)
	g := &record.DeadLetterGroup{Namespace: next.Namespace, Queue: next.Queue, ID: next.ErrorGroup, Type: next.Type, FirstFailedAt: now}
	if row, _ := t.Peek(key); row != nil {
		g = new(*row)
	} else {
		t.GroupCount.Add(next.Namespace, 1)
	}
	g.Count++
	if withTrend {
		trend := record.ShiftTrend(g.Trend, g.LastFailedAt, now)
		trend[0]++
		g.Trend = trend[:]
	}
	g.LastFailedAt, g.NewestJob = now, next.ID
	if f := next.Error; f != nil {
		g.ErrorKind, g.NewestMessage = f.Kind, record.TruncateEventDetail(f.Message)
	}
	t.Put(key, g)
}
