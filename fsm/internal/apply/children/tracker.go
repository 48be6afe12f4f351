package children

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Tracker passes outcomes from children up to their parents, and cancellations down.
//
// The entry that finishes a child copies its outcome into the parent's record of it, so retention may
// delete the child at any time. A step that stops waiting adds a model.Cancellation to its job. One entry
// cancels a limited number of children, and the leader proposes command.StopChildren for the rest.
type Tracker struct {
	*entry.Context
	jobs    *store.Jobs
	runs    *store.Runs
	history *jobs.StepHistory
	steps   *jobs.DurableStepApplier
	control *jobs.Controller
	inbox   *runs.Inbox

	childWork
}

// childWork is the state of Tracker during one log entry. The work is queued because a command may
// be editing the rows that it affects.
type childWork struct {
	finished   []finishedChild
	cancelCost int // limited by MaxNotifyCostPerEntry
}

type finishedChild struct {
	parent  *job.Parent
	outcome *job.Child
}

func (a *Tracker) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.stopChildren)}
}

// TrackJob reacts to a job that finishes. next must not have been stored yet.
func (a *Tracker) TrackJob(old, next *model.Job) {
	if old.State.Terminal() || !next.State.Terminal() {
		return
	}
	if next.Parent != nil {
		a.finished = append(a.finished, finishedChild{next.Parent, childOfJob(next)})
	}
	if next.Steps == nil || len(next.Steps.ChildSteps) == 0 {
		return
	}
	for i := range next.EditSteps().Steps.ChildSteps {
		if s := &next.Steps.ChildSteps[i]; s.State == job.ChildStepWaiting {
			s.State = job.ChildStepCancelled
			a.history.StopWaiting(next, s, fact.ParentFinished.Text(next.ID, next.State))
		}
	}
}

// TrackRun reacts to a run that finishes.
func (a *Tracker) TrackRun(old, next *model.Run) {
	if finishes := store.IsOpenRun(old) && next != nil && next.State.Ended(); finishes && next.ParentJob != nil {
		a.finished = append(a.finished, finishedChild{next.ParentJob, childOfRun(next)})
	}
}

// childOfJob returns the record of a child job in its current state.
func childOfJob(j *model.Job) *job.Child {
	c := &job.Child{
		Index:       j.Parent.Index,
		ID:          j.ID,
		Type:        j.Type,
		State:       j.State,
		CreatedAt:   j.CreatedAt,
		FinishedAt:  j.FinishedAt,
		HasProgress: j.State.Terminal() && j.HasSavedProgress(),
	}
	switch {
	case !j.State.Terminal():
		c.State = job.Pending
	case j.State == job.Completed && j.ResultDiscarded:
		c.Error = jobs.ChildFailure(job.ResultDiscardedCode, fact.ChildResultDiscarded.Text(j.Warning))
	case j.State == job.Completed:
		c.Result = runs.StepOutput(j)
		c.Binary = len(j.ResultBytes) > 0
	case j.State.DeadLetter() && j.Error != nil:
		c.Error = jobs.ChildFailure(j.Error.Kind, j.Error.Message)
		c.Error.ExitCode = j.Error.ExitCode
		c.Error.HTTPStatus = j.Error.HTTPStatus
	default:
		c.Error = jobs.ChildFailure(j.State.String(), cmp.Or(j.CancelReason, fact.ChildFinished.Text(j.State)))
	}
	return c
}

// childOfRun returns the record of a child run in its current state.
func childOfRun(r *model.Run) *job.Child {
	c := &job.Child{
		Index:       r.ParentJob.Index,
		ID:          r.ID,
		Workflow:    r.Workflow,
		State:       job.Failed,
		CreatedAt:   r.CreatedAt,
		FinishedAt:  r.FinishedAt,
		HasProgress: r.State != job.RunCompleted,
	}
	switch {
	case !r.State.Ended():
		c.State = job.Pending
	case r.State == job.RunCompleted && r.OutputOmitted:
		c.State = job.Completed
		c.Error = jobs.ChildFailure(job.ResultDiscardedCode, fact.ChildOutputOmitted.Text())
	case r.State == job.RunCompleted:
		c.State = job.Completed
		c.Result = r.Output
	case r.State == job.RunCancelled:
		c.State, c.Error = job.Cancelled, jobs.ChildFailure(r.State.String(), fact.ChildRunCancelled.Text())
	default:
		e := entry.CopyOrZero(r.Error)
		c.Error = jobs.ChildFailure(cmp.Or(e.Kind, r.State.String()), e.Message)
	}
	return c
}

// Drain does the queued work and the work that it causes. It reports whether there was any.
func (a *Tracker) Drain() (worked bool) {
	for ; len(a.finished)+len(a.history.Cancelling) > 0; worked = true {
		for _, f := range a.finished {
			a.notifyParent(f.parent, f.outcome)
		}
		a.finished = a.finished[:0]
		parents := a.history.Cancelling
		a.history.Cancelling = nil
		for _, id := range parents {
			a.cancelChildren(id)
		}
	}
	return worked
}

// notifyParent records the outcome of a child, and wakes its parent if the step can continue.
func (a *Tracker) notifyParent(ref *job.Parent, outcome *job.Child) {
	old := a.jobs.Find(ref.Job)
	if old == nil || old.Trimmed {
		return
	}
	// A job finishes only while its record is pending, so the record need not be read, unless it may have
	// been discarded. A run can also be retried on its own, which must not change an outcome that the parent
	// may have seen.
	pending := &job.Child{Type: outcome.Type}
	if outcome.Workflow != "" || entry.CopyOrZero(old.Ledger).Rewritten {
		pending = a.history.FindChild(ref.Job, ref.Step, ref.Index)
		if pending == nil || pending.ID != outcome.ID || pending.State.Terminal() {
			return
		}
	}
	j := new(*old).EditSteps()
	if j.AwaitingStep(ref) != nil {
		a.steps.EndEarlierWaits(j, ref.Step)
	}
	if j.Steps.ChildStep(ref.Step) == nil && entry.CopyOrZero(a.history.Finished(j, ref.Step)).Error == nil {
		outcome.Result = nil // the step has succeeded without this child, so not even a retry needs it
	}
	outcome = a.recordOutcome(j, ref.Step, pending, outcome)
	hasEndedWaits := j.Steps.FinishedCount() > old.Steps.FinishedCount()
	s := j.AwaitingStep(ref)
	// A step that continues without unfinished children needs the handler to send more.
	needsHandler := s != nil && (a.countChild(j, s, outcome) || !jobs.HasUnfinishedChildren(s))
	if needsHandler || hasEndedWaits {
		a.storeAndWake(old, j, ref.Step, hasEndedWaits || s.Awaited)
	} else {
		a.jobs.Put(old, j)
	}
}

// recordOutcome replaces the record of a child, and returns the new record. It omits a result that does not fit.
func (a *Tracker) recordOutcome(j *model.Job, step string, old, next *job.Child) *job.Child {
	if len(next.Result) > 0 && !jobs.ResultFits(j, next.Result) {
		next.Result = nil
		next.Error = jobs.ChildFailure(jobs.ErrHistoryTooLarge.Code, jobs.ErrHistoryTooLarge.Message)
	}
	a.history.PutChild(j, step, old, next)
	return next
}

// countChild counts a finished child of the waiting step s, and reports whether that has ended the step.
func (a *Tracker) countChild(j *model.Job, s *job.ChildStep, c *job.Child) (ended bool) {
	switch {
	case c.Error == nil && s.Kind == job.StepMap:
		s.Children.Completed++
	case c.Error == nil: // move the result to the step, so that a replay need not read the child's record
		s.Children.Completed++
		step, emptied := a.history.Win(j, s, c.ID, c.Index), *c
		step.Result = c.Result
		step.Binary = c.Binary
		emptied.Result = nil
		a.history.PutChild(j, s.Name, c, &emptied)
		a.history.Finalize(j, step)
		return true
	case c.State == job.Completed && c.Error.Kind == model.HistoryLimitErrorKind:
		// The child has done its work, so the handler must not compensate for a failure. The step gets no
		// outcome, and the handler's next request about it is rejected.
		s.State = job.ChildStepCancelled
		s.Error = c.Error
		a.history.StopWaiting(j, s, fact.ParentHistoryFull.Text(j.ID))
		return true
	case c.State == job.Completed && s.Kind == job.StepRace: // the winner's result was discarded
		s.Children.Failed++
		step := a.history.Win(j, s, c.ID, c.Index)
		step.Error = c.Error
		a.history.Finalize(j, step)
		return true
	default:
		s.Children.Failed++
		if s.Error == nil {
			s.Children.Child = c.ID
			s.Children.Index = c.Index
			s.Error = c.Error
		}
	}
	return a.endIfAllFinished(j, s)
}

// endIfAllFinished ends s if all its children have finished, and reports whether it did.
func (a *Tracker) endIfAllFinished(j *model.Job, s *job.ChildStep) bool {
	if s.Children.Completed+s.Children.Failed < s.Children.Count || s.Children.Count == 0 && len(s.Waits) > 0 {
		return false
	}
	s.At = a.Now
	s.Blocked = ""
	a.history.Finalize(j, s.AsStep())
	return true
}

// storeAndWake stores j after one of its child steps has changed. If wakes is set, a suspended job becomes ready.
func (a *Tracker) storeAndWake(old, j *model.Job, step string, wakes bool) {
	if wakes && j.Steps.Suspended && j.State == job.Scheduled {
		a.jobs.MakeReadyUnlessPaused(j)
	}
	a.jobs.Store(old, j)
	if j.State != old.State {
		a.Events.EmitJob(job.JobReady, j)
	}
	a.Events.EmitJob(job.JobChildrenChanged, j).Detail = step
}

func (a *Tracker) stopChildren(c *command.StopChildren) *job.Error {
	old, err := a.jobs.Require(c.Job)
	if err != nil {
		return err
	}
	a.history.Cancelling = append(a.history.Cancelling, c.Job)
	if a.steps.CleanupTimeout(old) != nil && !old.CancelRequested {
		return a.control.Stop(old, &command.Cancel{})
	}
	for _, s := range entry.CopyOrZero(old.Steps).ChildSteps {
		if at := model.ChildStepDeadline(&s); s.State == job.ChildStepWaiting && at != 0 && at <= a.LeaderClock {
			a.expireStep(a.jobs.Find(c.Job), s.Name)
		}
	}
	return nil
}

// expireStep ends a child step whose timeout or timer has expired.
func (a *Tracker) expireStep(old *model.Job, name string) {
	j := new(*old).EditSteps()
	a.steps.EndEarlierWaits(j, name)
	if s := j.Steps.ChildStep(name); s != nil {
		unfinished := s.Children.Count - s.Children.Completed - s.Children.Failed
		a.history.FailChildStep(j, s, jobs.ChildFailure("timeout", fact.ChildrenTimedOut.Text(unfinished, s.Children.Count)))
	}
	a.storeAndWake(old, j, name, true)
}

// cancelChildren works on a job's cancellations until the entry has reached its limit.
func (a *Tracker) cancelChildren(parent job.ID) {
	old := a.jobs.Find(parent)
	if old == nil || !old.CancellingChildren() {
		return
	}
	j, discarded := new(*old).EditSteps(), 0
	for ; j.CancellingChildren() && a.cancelCost < jobs.MaxNotifyCostPerEntry; a.cancelCost++ {
		x := &j.Ledger.Cancellations[0]
		child := a.history.Child(parent, x.Step, x.Next)
		a.cancelChild(child, x)
		if x.Discard {
			a.history.DeleteChild(j, x.Step, child)
			discarded++
		}
		x.Next++
		if x.Next == x.End {
			j.Ledger.Cancellations = j.Ledger.Cancellations[1:]
		}
	}
	if discarded > 0 && j.Parent != nil {
		a.countDescendants(j, j.Parent.Root, -discarded)
	}
	if j.CancellingChildren() {
		j.EventIndexes = store.AppendEventIndex(j.EventIndexes, a.Index)
		a.Events.EmitJob(job.JobChildrenChanged, j).Detail = j.Ledger.Cancellations[0].Step
	} else {
		j.Ledger.Cancellations = nil
	}
	a.jobs.Put(old, j)
}

func (a *Tracker) cancelChild(c *job.Child, x *model.Cancellation) {
	switch {
	case c.State.Terminal():
	case c.Workflow != "":
		a.inbox.Append(c.ID, &model.RunMessage{Kind: model.RunCancel, Text: x.Reason}, model.RunCancel.String())
	default:
		if j := a.jobs.Find(c.ID); j != nil {
			a.cancelCost += record.JobSize(j) / jobs.BytesPerNotifyCost
			_ = a.control.Cancel(j, &command.Cancel{Reason: model.TruncateReason(x.Reason), Force: x.Force}) // it may have just finished
		}
	}
}

// EndEntry resets the work budget for the next entry.
func (a *Tracker) EndEntry() {
	a.childWork = childWork{}
	a.history.Cancelling = nil
}
