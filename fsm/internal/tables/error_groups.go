package tables

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// Limits on the number of dead-letter groups. Once there are MaxPatternErrorGroups groups, new
	// groups are formed by job type and error kind only, ignoring the error message. Once there are
	// MaxErrorGroups groups, no new groups are created.
	MaxPatternErrorGroups = 5_000
	MaxErrorGroups        = 10_000
)

func errorGroupSize(g *record.DeadLetterGroup) int { return 400 + len(g.NewestMessage) }

// ErrorGroupTable keeps a running count of the dead letters in each group, so that the groups can
// be listed without scanning jobs.
type ErrorGroupTable struct {
	*rowcache.Table[model.Key, record.DeadLetterGroup]
	stateTable
	GroupCount int
}

func newErrorGroupTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.ErrorGroups = new(ErrorGroupTable)
	s.ErrorGroups.stateTable = newResidentTable(&s.ErrorGroups.Table, spec, e, errorGroupSize)
	return s.ErrorGroups
}

func (t *ErrorGroupTable) load(ctx context.Context, st *database.DB) error {
	err := t.stateTable.load(ctx, st)
	t.Each(func(model.Key, *record.DeadLetterGroup) { t.GroupCount++ })
	return err
}

// AssignGroupToJob sets the ErrorGroup of a dead letter. Call it before storing the job.
//
// A group is normally identified by job type, error kind and the given error message pattern. Two
// limits restrict the creation of new groups:
//   - Once MaxPatternErrorGroups groups exist, a new group is identified only by job type and error
//     kind.
//   - Once MaxErrorGroups groups exist, no more are created. A job that fits no existing group is
//     left without one.
func (t *ErrorGroupTable) AssignGroupToJob(j *model.Job, pattern string) {
	kind := ""
	if j.Error != nil {
		kind = j.Error.Kind
	}
	for _, group := range []struct {
		id    string
		limit int
	}{{model.ErrorGroupOf(j.Type, kind, pattern), MaxPatternErrorGroups}, {model.ErrorGroupOf(j.Type, kind, ""), MaxErrorGroups}} {
		row, _ := t.Peek(record.ErrorGroupKey(j.QueueKey(), group.id))
		if row != nil || t.GroupCount < group.limit {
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
		} else if row != nil {
			t.Remove(key)
			t.GroupCount--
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
		t.GroupCount++
	}
	g.Count++
	g.LastFailedAt, g.NewestJob = now, next.ID
	if f := next.Error; f != nil {
		g.ErrorKind, g.NewestMessage = f.Kind, record.TruncateEventDetail(f.Message)
	}
	t.Put(key, g)
}
