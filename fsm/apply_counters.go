package fsm

import "github.com/orrery-io/orrery/internal/model"

// assignErrorGroup sets j's error group if j is in the dead-letter queue, and clears it otherwise.
// j must not have been stored yet.
func (a *entryApplier) assignErrorGroup(j *model.Job, pattern string) {
	switch {
	case !j.State.DeadLetter():
		j.ErrorGroup = ""
	case j.ErrorGroup == "":
		a.tables.ErrorGroups.AssignGroupToJob(j, pattern)
	}
}

// updateJobCounters updates the queue, type and error group counters for a job that changed from
// old to next. old is nil for a new job, and next is nil for a deleted job.
func (a *entryApplier) updateJobCounters(old, next *model.Job) {
	a.tables.Queues.UpdateJobCounts(old, next)
	a.tables.TypeCounts.UpdateJobCounts(old, next, a.now)
	if next != nil {
		a.recordJobHistory(old, next)
	}
	if hasErrorGroup(old) || hasErrorGroup(next) {
		a.tables.ErrorGroups.UpdateForJobChange(old, next, a.now)
	}
}

func hasErrorGroup(j *model.Job) bool { return j != nil && j.ErrorGroup != "" }
