package tables

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxErrorGroups limits the number of dead-letter groups. See AssignGroupToJob.
const MaxErrorGroups = 10_000

// maxEmptyGroups limits the empty groups, which do not count toward MaxErrorGroups.
const maxEmptyGroups = 200

// ErrorGroupTable keeps a running count of the dead letters in each group, so that the groups can
// be listed without scanning jobs. A group whose last job is retried remains as an empty group, so
// that its first failure time and trend continue if the jobs fail again.
type ErrorGroupTable struct {
	*rowcache.Table[model.Key, record.DeadLetterGroup]
	GroupCount int                       // excludes empty groups
	empty      []*record.DeadLetterGroup // in no particular order
}

func (s *Set) addErrorGroupTable() {
	t := &ErrorGroupTable{Table: resident[record.DeadLetterGroup](s, "error_groups")}
	t.Observe(func(_ model.Key, old, next *record.DeadLetterGroup, _ int) {
		t.count(old, -1)
		t.count(next, 1)
	})
	s.ErrorGroups = t
}

// count adds a version of a group to the totals if sign is 1, and subtracts it if sign is -1.
func (t *ErrorGroupTable) count(group *record.DeadLetterGroup, sign int) {
	switch {
	case group == nil:
	case group.Count != 0:
		t.GroupCount += sign
	case sign > 0:
		t.empty = append(t.empty, group)
	default:
		t.empty = slices.DeleteFunc(t.empty, func(other *record.DeadLetterGroup) bool { return other == group })
	}
}

// AssignGroupToJob sets the ErrorGroup of a dead letter. Call it before storing the job.
//
// A group is normally identified by job type, title, error kind and the given error message pattern. Two
// limits restrict the creation of new groups:
//   - Once there are half of MaxErrorGroups, a new group is identified only by
//     job type, title and error kind.
//   - Once the limit is reached, no more are created. A job that fits no existing group is left
//     without one.
func (t *ErrorGroupTable) AssignGroupToJob(j *model.Job, pattern string) {
	kind := ""
	if j.Error != nil {
		kind = j.Error.Kind
	}

	if id := j.ErrorGroupFor(kind, pattern); t.mayUseGroup(j, id, MaxErrorGroups/2) {
		j.ErrorGroup = id
	} else if id := j.ErrorGroupFor(kind, ""); t.mayUseGroup(j, id, MaxErrorGroups) {
		j.ErrorGroup = id
	}
}

// mayUseGroup reports whether the group with the given ID in j's queue already has jobs, or the table has
// fewer than limit groups.
func (t *ErrorGroupTable) mayUseGroup(j *model.Job, id string, limit int) bool {
	group := t.Row(record.ErrorGroupKey(j.QueueKey(), id))
	hasJobs := group != nil && group.Count > 0
	return hasJobs || t.GroupCount < limit
}

// UpdateForJobChange adjusts the groups, given the old and new versions of a job. Either version
// may be nil.
func (t *ErrorGroupTable) UpdateForJobChange(old, next *model.Job, now job.Time) {
	if old != nil && old.ErrorGroup != "" {
		t.subtractJob(old, next == nil)
	}
	if next != nil && next.ErrorGroup != "" {
		t.addJob(next, now)
	}
}

func (t *ErrorGroupTable) subtractJob(j *model.Job, isDeleted bool) {
	key := record.ErrorGroupKey(j.QueueKey(), j.ErrorGroup)
	row := t.Row(key)
	if row == nil || row.Count < 1 {
		return
	}

	switch {
	case row.Count > 1:
		group := new(*row)
		group.Count--
		if j.Owned() {
			group.Owned--
		}
		t.Put(key, group)
	case isDeleted:
		t.Remove(key)
	default:
		t.keepEmpty(key, *row)
	}
}

func (t *ErrorGroupTable) addJob(next *model.Job, now job.Time) {
	key := record.ErrorGroupKey(next.QueueKey(), next.ErrorGroup)
	group := &record.DeadLetterGroup{
		Namespace:     next.Namespace,
		Queue:         next.Queue,
		ID:            next.ErrorGroup,
		Type:          next.Type,
		Title:         next.Title(),
		FirstFailedAt: now,
	}
	if row := t.Row(key); row != nil {
		group = new(*row)
	}

	group.Count++
	if next.Owned() {
		group.Owned++
	}

	trend := record.ShiftTrend(group.Trend, group.LastFailedAt, now)
	trend[0]++
	group.Trend = trend[:]
	group.LastFailedAt = now
	group.NewestJob = next.ID
	if failure := next.Error; failure != nil {
		group.ErrorKind = failure.Kind
		group.NewestMessage = record.TruncateEventDetail(failure.Message)
	}
	t.Put(key, group)
}

// RemoveNamespace removes the groups of a namespace that has no jobs.
func (t *ErrorGroupTable) RemoveNamespace(namespace string) {
	RemoveInNamespace(t.Table, namespace)
}

// keepEmpty stores group as an empty group. If there are then too many, it removes the one that failed
// least recently.
func (t *ErrorGroupTable) keepEmpty(key model.Key, group record.DeadLetterGroup) {
	group.Count = 0
	group.Owned = 0
	group.NewestMessage = ""
	t.Put(key, &group)

	if len(t.empty) > maxEmptyGroups {
		oldest := slices.MinFunc(t.empty, func(a, b *record.DeadLetterGroup) int {
			return cmp.Or(cmp.Compare(a.LastFailedAt, b.LastFailedAt), cmp.Compare(a.Key(), b.Key()))
		})
		t.Remove(oldest.Key())
	}
}
