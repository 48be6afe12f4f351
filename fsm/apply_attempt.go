package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// dispatch gives a pending job to an agent.
func (a *apply) dispatch(c *command.Dispatch, r *command.Result) error {
	old, err := a.job(c.Job)
	if err != nil {
		return err
	}
	if !job.TransitionAllowed(old.State, job.ActDispatch, job.Dispatched) {
		return refuse(job.WrongStateError(c.Job, old.State, job.ActDispatch))
	}
	if why := a.held(old); why != nil {
		return refuse(why)
	}
	if movedAway(old, c) {
		return refuse(job.Errorf(job.Conflict, "job_moved", "job %d is in queue %s now", old.ID, old.Queue))
	}
	if len(old.Attempts) >= job.MaxAttemptsKept {
		if err := a.dropLog(old.ID, &old.Attempts[0]); err != nil {
			return err
		}
	}
	j := new(*old)
	a.assign(j, &c.Assign)
	a.store(old, j)
	a.emitAttempt(job.JobDispatched, j)
	r.Job, r.Dispatched = j.ID, true
	return nil
}

// Held is the code with which a dispatch is refused because of a pause: the job goes on waiting.
const Held = "held"

// held says which pause keeps a job from its dispatch, nil for none.
func (a *apply) held(j *job.Job) *job.Error {
	what := ""
	if l := a.keyPaused(j); l != nil {
		what = "limit " + l.Key
	}
	if a.typePaused(j) {
		what = "type " + j.Type
	}
	if a.queues.paused(j.QueueKey()) {
		what = "queue " + j.Queue
	}
	if what == "" {
		return nil
	}
	return job.Errorf(job.Conflict, Held, "%s is paused", what)
}

// assign opens an attempt on a row that is not stored yet. The log index is its
// fence.
func (a *apply) assign(j *job.Job, to *command.Assign) {
	number := j.Attempt() + 1
	kept := j.Attempts
	if len(kept) >= job.MaxAttemptsKept {
		kept = kept[1:]
		j.AttemptsDropped++
	}
	attempts := make([]job.Attempt, len(kept), len(kept)+1)
	copy(attempts, kept)
	j.Attempts = append(attempts, job.Attempt{
		Number:       number,
		Fence:        job.Fence(a.index),
		Agent:        to.Agent,
		Node:         to.Node,
		DispatchedAt: a.now,
	})
	j.State = job.Dispatched
	j.Fence = job.Fence(a.index)
	j.Agent = to.Agent
	j.StartedAt = a.now
	j.Progress = nil
	a.awake(j)
	for _, m := range to.Rates {
		a.charge(m)
	}
	a.stick(j)
	j.QueueChanged = false
}

// start records that an attempt has been running for a while.
func (a *apply) start(c *command.Start, r *command.Result) error {
	old, err := a.attempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if !job.TransitionAllowed(old.State, job.ActStart, job.Running) {
		return refuse(job.WrongStateError(c.Job, old.State, job.ActStart))
	}
	j := new(*old)
	j.State = job.Running
	a.store(old, j)
	a.emitAttempt(job.JobStarted, j)
	r.Job = j.ID
	return nil
}

// progress records how far an attempt is.
func (a *apply) progress(c *command.Progress, r *command.Result) error {
	old, err := a.attempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if !job.TransitionAllowed(old.State, job.ActReport, old.State) {
		return refuse(job.WrongStateError(c.Job, old.State, job.ActReport))
	}
	j := new(*old)
	p := c.Progress
	if p.At == 0 {
		p.At = a.now
	}
	j.Progress = &p
	a.store(old, j)
	a.emitAttempt(job.JobProgressed, j).Detail = detail(p.Message)
	r.Job = j.ID
	return nil
}

// saveCheckpoint keeps what the next attempt is to know. Nobody waits for it, so there is no
// event, nor another revision.
func (a *apply) saveCheckpoint(c *command.SaveCheckpoint) error {
	old, err := a.attempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if x := old.Checkpoint; x != nil && x.Fence == c.Fence && x.Seq >= c.Seq {
		return nil // it was sent again
	}
	j := new(*old)
	j.Checkpoint = &job.Checkpoint{Fence: c.Fence, Seq: c.Seq, At: a.now, Bytes: len(c.Data), Data: c.Data}
	a.jobs.Put(j.ID, j)
	return nil
}

// actions are what the outcomes of an attempt do to its job.
var actions = [...]job.Action{
	job.OutcomeCompleted: job.ActComplete,
	job.OutcomeFailed:    job.ActFail,
	job.OutcomeTimedOut:  job.ActTimeOut,
	job.OutcomeLost:      job.ActLose,
	job.OutcomeRevoked:   job.ActRevoke,
	job.OutcomeCancelled: job.ActConfirmCancel,
	job.OutcomeSnoozed:   job.ActSnooze,
}

// finish ends an attempt.
func (a *apply) finish(c *command.Finish, r *command.Result) error {
	old, err := a.attempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if c.Outcome == 0 || int(c.Outcome) >= len(actions) {
		return refuse(job.Errorf(job.Invalid, "unknown_outcome", "an attempt cannot end with outcome %d", c.Outcome))
	}
	action, next := actions[c.Outcome], c.Next
	if old.CancelRequested && next.Waiting() {
		// The request came after the leader had decided: there is no next attempt.
		action, next = job.ActConfirmCancel, job.Cancelled
	}
	if !job.TransitionAllowed(old.State, action, next) {
		return refuse(job.WrongStateError(c.Job, old.State, action))
	}
	j := new(*old)
	j.Attempts = slices.Clone(old.Attempts)
	a.closeAttempt(j, c)
	if c.LogSeq > 0 {
		if err := a.endLog(j, c.LogSeq); err != nil {
			return err
		}
	}
	j.State = next
	switch {
	case next.Waiting():
		a.waitAgain(j, c)
	default:
		j.FinishedAt = a.now
		if next == job.Completed {
			j.Checkpoint, j.Steps = nil, j.Steps.WithoutResults()
		}
	}
	a.outcome(j, c)
	a.groupError(j, c.Pattern)
	a.store(old, j)
	e := a.emitAttempt(finishEvent(c.Outcome, next), j)
	if c.Error != nil {
		e.Detail = detail(c.Error.Message)
	}
	r.Job = j.ID
	if j.RunStep == nil {
		return nil
	}
	return a.turnNow(c.Then, j.RunStep.Run, r)
}

func (a *apply) closeAttempt(j *job.Job, c *command.Finish) {
	last := &j.Attempts[len(j.Attempts)-1]
	last.FinishedAt = a.now
	last.Outcome = c.Outcome
	last.Error = c.Error
	last.OutputBytes = c.Sent
	shortenOldErrors(j.Attempts)
	if c.Outcome != job.OutcomeSnoozed || c.Wait == nil {
		countOutcome(j, c.Outcome)
	}
}

// fullErrors is the number of attempts that keep their complete error. With 200 stack traces, one job
// could take hundreds of megabytes to read.
const fullErrors = 5

// shortenOldErrors removes the stack trace and shortens the message of all but the latest errors.
// The caller must own the slice, but not the errors.
func shortenOldErrors(attempts []job.Attempt) {
	newer := 0
	for i := range slices.Backward(attempts) {
		e := attempts[i].Error
		if e == nil {
			continue
		}
		if newer++; newer > fullErrors && (e.Stack != "" || len(e.Message) > detailBytes+len("…")) {
			short := *e
			short.Message, short.Stack = detail(e.Message), ""
			attempts[i].Error = &short
		}
	}
}

func countOutcome(j *job.Job, o job.Outcome) {
	switch o {
	case job.OutcomeFailed, job.OutcomeTimedOut:
		j.Failures++
	case job.OutcomeLost:
		j.Lost++
	case job.OutcomeSnoozed:
		j.Snoozed++
	case job.OutcomeCompleted, job.OutcomeRevoked, job.OutcomeCancelled:
	}
}

// waitAgain puts a job back. One that was revoked or lost keeps its place in the
// queue: that was not its fault.
func (a *apply) waitAgain(j *job.Job, c *command.Finish) {
	switch {
	case c.Wait != nil:
		a.suspend(j, c.Wait)
	case c.RunAt != 0:
		j.ReadyAt = c.RunAt
	case c.Outcome == job.OutcomeRevoked || c.Outcome == job.OutcomeLost:
	default:
		j.ReadyAt = a.now
	}
}

// outcome stores what the attempt gave.
func (a *apply) outcome(j *job.Job, c *command.Finish) {
	if c.Outcome == job.OutcomeCompleted {
		j.Result, j.ResultBytes, j.Error = c.Result, c.ResultBytes, nil
	} else if c.Error != nil {
		j.Error = c.Error
	}
	j.CancelRequested = false
	if j.State != job.Cancelled {
		j.CancelReason = ""
	}
}

// finishEvent is the event for an attempt that ended, by what became of its job.
func finishEvent(o job.Outcome, next job.State) job.EventType {
	switch next {
	case job.Completed:
		return job.JobCompleted
	case job.Failed:
		return job.JobFailed
	case job.TimedOut:
		return job.JobTimedOut
	case job.Cancelled:
		return job.JobCancelled
	default: // waiting again
	}
	switch o {
	case job.OutcomeLost:
		return job.JobLost
	case job.OutcomeRevoked:
		return job.JobRevoked
	case job.OutcomeSnoozed:
		return job.JobSnoozed
	default:
		return job.JobRetrying
	}
}
