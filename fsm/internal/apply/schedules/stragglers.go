package schedules

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/model"
)

// A straggler is an unfinished descendant of a schedule's finished job or run, such as a step job that is
// still stopping. It inherits the turn: Schedule.Open counts it for exactly as long as Schedule.OpenJobs
// lists it.

// PassTurnsToStragglers processes the jobs and runs that have just finished. It must run before waiting
// work is released or a queued tick fires.
func (a *TickApplier) PassTurnsToStragglers() {
	var lastSearched job.ID
	for _, id := range a.justFinished {
		root := a.turns.trees.root(id)
		schedule := a.scheduleOfTree(root, id)
		if schedule == nil {
			continue
		}
		isOwner := id == root.id && root.parent == 0
		if !isOwner && !slices.Contains(schedule.OpenJobs, id) {
			continue
		}

		if !root.inProgress && schedule.Overlap != job.OverlapAllow && root.id != lastSearched {
			lastSearched = root.id
			a.addStragglers(schedule, a.turns.trees.stragglers(root))
		}
		if !isOwner {
			a.removeStraggler(schedule.Key(), id)
		}
	}
	a.justFinished = nil
}

// scheduleOfTree returns the schedule that started root, or nil. If the true root was deleted, it returns
// the schedule that lists member.
func (a *TickApplier) scheduleOfTree(root treeNode, member job.ID) *model.Schedule {
	if root.parent == 0 {
		if s := a.scheduleRows.Row(root.schedule); s != nil && root.id > s.ID {
			return s
		}
		return nil
	}

	for s := range a.scheduleRows.RowsFrom("") {
		if slices.Contains(s.OpenJobs, member) {
			return s
		}
	}
	return nil
}

func (a *TickApplier) addStragglers(row *model.Schedule, ids []job.ID) {
	if len(ids) == 0 {
		return
	}

	s := new(*row)
	for _, id := range ids {
		if !slices.Contains(s.OpenJobs, id) {
			a.addOpenJobToSchedule(s, id)
		}
	}
	a.scheduleRows.Put(s.Key(), s)
}

func (a *TickApplier) removeStraggler(key model.Key, id job.ID) {
	if !slices.Contains(a.scheduleRows.Row(key).OpenJobs, id) {
		return // its successors have evicted it
	}
	const ended = true
	a.updateScheduleOpenJobs(key, id, ended, func(s *model.Schedule) {
		if s.Open == 0 {
			editOutcomes(s).OpenSince = 0
		}
	})
}

// listAsOpen appends id to s.OpenJobs. If that evicts a straggler, s stops waiting for it.
func (a *TurnQueue) listAsOpen(s *model.Schedule, id job.ID) {
	if len(s.OpenJobs) >= job.MaxOpenJobs && a.trees.node(s.OpenJobs[0]).parent != 0 {
		s.Open--
	}
	s.OpenJobs = entry.AppendKeepingLast(s.OpenJobs, id, job.MaxOpenJobs)
}
