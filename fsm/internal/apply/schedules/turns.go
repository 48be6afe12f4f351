package schedules

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// maxWaitingPerCommand limits how many waiting jobs and runs of a schedule one command releases or cancels.
const maxWaitingPerCommand = 1000

// TurnQueue keeps the jobs and runs of a schedule from overlapping, whichever command creates or reopens
// them. Work that would overlap is marked with AwaitsTurn and listed in model.Schedule.Waiting, and is
// released when the schedule has no other work in progress.
type TurnQueue struct {
	*entry.Context
	scheduleRows rowcache.SortedTable[model.Key, model.Schedule]

	jobs    *store.Jobs
	runs    *store.Runs
	control *jobs.Controller
	inbox   *runs.Inbox
	trees   *treeReader

	// Advance processes these at the end of the current command.
	schedulesToCheck []model.Key
	runsToAdmit      []job.ID
}

// enqueueIfBusy adds a job or run to s.Waiting if it may not start yet, and reports whether it did. s.Open
// must not count that job or run yet. The caller must store s.
func enqueueIfBusy(s *model.Schedule, id job.ID) bool {
	if s.Overlap == job.OverlapAllow || s.Open == 0 {
		return false
	}
	s.Waiting = append(s.Waiting, id) // safe without a copy, because older versions never read past their own length
	return true
}

// GateJob is called before a job changes from old to next. It keeps the job scheduled until its turn.
func (a *TurnQueue) GateJob(old, next *model.Job) {
	switch {
	case next.OwningSchedule() == "":
		return
	case next.State.Terminal():
		next.AwaitsTurn = false
	case old.State.Terminal(): // the job is being retried
		next.AwaitsTurn = a.enqueueReopened(next.ScheduleKey(), next.ID, old.KeepsKeys())
	}

	if next.AwaitsTurn {
		holdJob(next)
	} else if old.AwaitsTurn {
		starts := !next.State.Terminal()
		a.dequeue(next.ScheduleKey(), next.ID, starts)
	}
}

// holdJob keeps a job from starting until its turn. It also removes the job's expiry, which releaseJob sets again.
func holdJob(j *model.Job) {
	j.State = job.Scheduled
	if j.ExpiresAt != 0 {
		j.MutableSpec().ExpiresAt = 0
	}
}

// GateRun is like GateJob, for a run. A scheduled run always reopens as pending, and is admitted here unless
// it must also wait for a concurrency key.
func (a *TurnQueue) GateRun(old, next *model.Run) {
	if old == nil || next == nil || next.Cause.Kind != record.RunCauseSchedule {
		return
	}

	key := model.KeyOf(next.Namespace, next.Cause.Name)
	switch {
	case next.State != job.RunPending:
		next.AwaitsTurn = false
	case old.State.Ended():
		const holdsKeys = false
		next.AwaitsTurn = a.enqueueReopened(key, next.ID, holdsKeys)
	}

	if old.AwaitsTurn && !next.AwaitsTurn {
		a.dequeue(key, next.ID, !next.State.Ended())
	}
	if needsAdmission(next) {
		a.runsToAdmit = append(a.runsToAdmit, next.ID)
	}
}

func needsAdmission(r *model.Run) bool {
	isBlocked := r.AwaitsTurn || r.ConcurrencyKey != ""
	return r.State == job.RunPending && !isBlocked && !r.HasMessage(model.RunAdmit)
}

// enqueueReopened makes a retried job or run wait if its schedule is busy, and reports whether it has to wait.
// A job that holds keys goes first. Otherwise, a job that needs those keys would get the turn, and never finish.
func (a *TurnQueue) enqueueReopened(key model.Key, id job.ID, holdsKeys bool) bool {
	row := a.scheduleRows.Row(key)
	if row == nil || id < row.ID {
		return false // the schedule was deleted, and possibly recreated
	}

	s := new(*row)
	waits := enqueueIfBusy(s, id)
	if waits && holdsKeys {
		s.Waiting = slices.Concat([]job.ID{id}, row.Waiting)
	}
	a.scheduleRows.Put(key, s)
	return waits
}

// dequeue removes a job or run from its schedule's waiting list, because it either starts or has ended.
func (a *TurnQueue) dequeue(key model.Key, id job.ID, starts bool) {
	row := a.scheduleRows.Row(key)
	if row == nil || !slices.Contains(row.Waiting, id) {
		return
	}

	s := new(*row)
	if len(s.Waiting) > 1 && s.Waiting[0] == id {
		s.Waiting = s.Waiting[1:] // the usual case needs no copy
	} else {
		s.Waiting = entry.WithoutID(s.Waiting, id)
	}

	if starts && !slices.Contains(s.OpenJobs, id) {
		a.listAsOpen(s, id)
	}
	a.scheduleRows.Put(key, s)
}

// recheck is called when s was edited, or when one of its jobs or runs has finished.
func (a *TurnQueue) recheck(s *model.Schedule) {
	if len(s.Waiting) > 0 && !slices.Contains(a.schedulesToCheck, s.Key()) {
		a.schedulesToCheck = append(a.schedulesToCheck, s.Key())
	}
}

// Advance runs at the end of a command, and releases the jobs and runs whose turn has come. It reports
// whether it may have changed a job.
func (a *TurnQueue) Advance() bool {
	keys := a.schedulesToCheck
	a.schedulesToCheck = nil
	for _, key := range keys {
		for _, id := range dueTurns(a.scheduleRows.Row(key)) {
			a.dequeue(key, id, true)
			a.release(id)
		}
	}

	for _, id := range a.runsToAdmit {
		if r := a.runs.Find(id); r != nil && needsAdmission(r) {
			a.inbox.Append(id, &model.RunMessage{Kind: model.RunAdmit}, model.RunAdmit.String())
		}
	}
	a.runsToAdmit = nil
	return len(keys) > 0
}

// dueTurns returns the waiting jobs and runs that may start. s may be nil.
func dueTurns(s *model.Schedule) []job.ID {
	switch {
	case s == nil || len(s.Waiting) == 0:
		return nil
	case s.Overlap == job.OverlapAllow:
		return s.Waiting[:min(len(s.Waiting), maxWaitingPerCommand)] // more follow when one of these finishes
	case s.Open > int64(len(s.Waiting)): // Open includes the waiting work, so other work is in progress
		return nil
	}
	return s.Waiting[:1]
}

func (a *TurnQueue) release(id job.ID) {
	if j := a.jobs.Find(id); j != nil && j.AwaitsTurn {
		a.releaseJob(j)
	} else if old := a.runs.Find(id); old != nil && old.AwaitsTurn {
		run := new(*old)
		run.AwaitsTurn = false
		run.WaitedForTurn = true
		a.runs.Store(old, run)
		a.Events.EmitRun(job.RunNotified, run, model.RunTurnDetail)
	}
}

// releaseJob makes a job pending, unless it is also paused or delayed. The template's ExpiresIn counts from now,
// so that the time spent waiting for the turn does not make the job expire.
func (a *TurnQueue) releaseJob(old *model.Job) {
	j := new(*old)
	j.AwaitsTurn = false
	j.ResumedAt = a.Now
	if s := a.scheduleRows.Row(j.ScheduleKey()); s != nil && s.Template.WithTask(nil).ExpiresIn != 0 && !j.EverStarted() {
		j.MutableSpec().ExpiresAt = max(a.LeaderClock, j.RunAt).Add(s.Template.WithTask(nil).ExpiresIn)
	}

	event := job.JobDependenciesChanged
	if j.Paused == nil && j.ReadyAt != 0 && j.ReadyAt <= a.Now {
		j.State = job.Pending
		event = job.JobReady
	}

	a.jobs.Store(old, j)
	a.Events.EmitJob(event, j).Detail = fact.PreviousJobsFinished.Text()
}

// cancelWaiting cancels the waiting work of a schedule that was just deleted. Releasing that work would
// run all of it concurrently.
func (a *TurnQueue) cancelWaiting(s *model.Schedule) {
	reason := fact.ScheduleDeletedBeforeTurn.Text(s.Name)
	for _, id := range s.Waiting {
		if j := a.jobs.Find(id); j != nil {
			_ = a.control.Stop(j, &command.Cancel{Job: id, Reason: reason}) // a scheduled job can always be cancelled
			a.release(id)                                                   // a job that is rolling back ignores the cancellation
			continue
		}
		a.inbox.Append(id, &model.RunMessage{Kind: model.RunCancel, Text: reason}, model.RunCancel.String())
		a.release(id) // a run that is rolling back ignores the cancellation, and would otherwise wait forever
	}
}
