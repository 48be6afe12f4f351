package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxErrorGroups limits the number of dead-letter groups. See AssignGroupToJob.
const MaxErrorGroups = 10_000

// These limits apply to empty groups, which do not count toward MaxErrorGroups.
const (
	maxEmptyGroups             = 5000
	maxEmptyGroupsPerNamespace = 200
)

func errorGroupSize(g *record.DeadLetterGroup) int {
	return 400 + len(g.NewestMessage) + 8*len(g.Trend)
}

// ErrorGroupTable keeps a running count of the dead letters in each group, so that the groups can
// be listed without scanning jobs. A group whose last job is redriven remains as an empty group, so
// that its first failure time and trend continue if the jobs fail again.
type ErrorGroupTable struct {
	*rowcache.Table[model.Key, record.DeadLetterGroup]
	stateTable
	GroupCount RowCount // excludes empty groups
	emptyCount RowCount
	empty      map[string][]emptyGroup // by namespace, in no particular order
	set        *Set
}

type emptyGroup struct {
	key          model.Key
	lastFailedAt job.Time
}

func newErrorGroupTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.ErrorGroups = &ErrorGroupTable{set: s, empty: map[string][]emptyGroup{}}
	s.ErrorGroups.stateTable = newResidentTable(&s.ErrorGroups.Table, spec, e, errorGroupSize)
	return s.ErrorGroups
}

func (t *ErrorGroupTable) load(ctx context.Context, st *database.DB) error {
	err := t.stateTable.load(ctx, st)
	t.Each(func(key model.Key, g *record.DeadLetterGroup) {
		if g.Count == 0 {
			t.trackEmpty(key, g)
		} else {
			t.GroupCount.Add(g.Namespace, 1)
		}
	})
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
		if row != nil && row.Count > 0 || used < group.limit {
			j.ErrorGroup = group.id
			return
		}
	}
}

// UpdateForJobChange adjusts the groups, given the old and new versions of a job. Either version
// may be nil.
func (t *ErrorGroupTable) UpdateForJobChange(old, next *model.Job, now job.Time) {
	if old != nil && old.ErrorGroup != "" {
		key := record.ErrorGroupKey(old.QueueKey(), old.ErrorGroup)
		if row, _ := t.Peek(key); row != nil && row.Count > 1 {
			g := new(*row)
			g.Count--
			t.Put(key, g)
		} else if row != nil && row.Count == 1 {
			t.GroupCount.Add(old.Namespace, -1)
			if next != nil {
				t.keepEmpty(key, *row)
			} else {
				t.Remove(key)
			}
		}
	}
	if next == nil || next.ErrorGroup == "" {
		return
	}
	key := record.ErrorGroupKey(next.QueueKey(), next.ErrorGroup)
	g := &record.DeadLetterGroup{Namespace: next.Namespace, Queue: next.Queue, ID: next.ErrorGroup, Type: next.Type, FirstFailedAt: now}
	if row, _ := t.Peek(key); row != nil {
		g = new(*row)
	}
	if g.Count == 0 {
		t.untrackEmpty(next.Namespace, key)
		t.GroupCount.Add(next.Namespace, 1)
	}
	g.Count++
	trend := record.ShiftTrend(g.Trend, g.LastFailedAt, now)
	trend[0]++
	g.Trend = trend[:]
	g.LastFailedAt, g.NewestJob = now, next.ID
	if f := next.Error; f != nil {
		g.ErrorKind, g.NewestMessage = f.Kind, record.TruncateEventDetail(f.Message)
	}
	t.Put(key, g)
}

// keepEmpty stores g as an empty group. If the namespace then has too many, it removes the one that
// failed least recently.
func (t *ErrorGroupTable) keepEmpty(key model.Key, g record.DeadLetterGroup) {
	g.Count, g.NewestMessage = 0, ""
	t.Put(key, &g)
	t.trackEmpty(key, &g)
	if used, allowed := t.set.RowShare(&t.emptyCount, g.Namespace, maxEmptyGroups); used > min(allowed, maxEmptyGroupsPerNamespace) {
		oldest := slices.MinFunc(t.empty[g.Namespace], func(a, b emptyGroup) int {
			return cmp.Or(cmp.Compare(a.lastFailedAt, b.lastFailedAt), cmp.Compare(a.key, b.key))
		})
		t.Remove(oldest.key)
		t.untrackEmpty(g.Namespace, oldest.key)
	}
}

func (t *ErrorGroupTable) trackEmpty(key model.Key, g *record.DeadLetterGroup) {
	t.empty[g.Namespace] = append(t.empty[g.Namespace], emptyGroup{key, g.LastFailedAt})
	t.emptyCount.Add(g.Namespace, 1)
}

func (t *ErrorGroupTable) untrackEmpty(namespace string, key model.Key) {
	if i := slices.IndexFunc(t.empty[namespace], func(e emptyGroup) bool { return e.key == key }); i >= 0 {
		t.empty[namespace] = slices.Delete(t.empty[namespace], i, i+1)
		t.emptyCount.Add(namespace, -1)
	}
}

// RemoveNamespace removes the groups of a namespace that has no jobs.
func (t *ErrorGroupTable) RemoveNamespace(namespace string) {
	for _, e := range t.empty[namespace] {
		t.Remove(e.key)
		t.emptyCount.Add(namespace, -1)
	}
	delete(t.empty, namespace)
}
