package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// dispatchJob assigns a pending job to an agent and starts a new attempt.
func (a *entryApplier) dispatchJob(c *command.Dispatch, r *command.Result) *job.Error {
	old, err := a.requireJob(c.Job)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkAction(old, model.ActDispatch), a.checkNotPaused(old)); err != nil {
		return err
	}
	if movedToOtherQueue(old, c) {
		return job.Errorf(job.Conflict, "job_moved", "job %d has been moved to queue %s", old.ID, old.Queue)
	}
	if err := a.checkRunNotStopping(old); err != nil {
		return err
	}
	if len(old.Attempts) >= job.MaxAttemptsKept {
		a.attemptLogs.deleteChunks(old, 0)
	}
	j := new(*old)
	a.openAttempt(j, &c.Assign)
	a.storeJob(old, j)
	a.events.emitAttempt(job.JobDispatched, j)
	r.Job, r.Dispatched = j.ID, true
	return nil
}

// canDispatchNewJob reports whether j may be dispatched by the command that creates it.
func (a *entryApplier) canDispatchNewJob(j *model.Job, run *model.Run) bool {
	return j.State == job.Pending && a.checkNotPaused(j) == nil && a.findStoppingRun(run, j) == nil
}

// CodeDispatchPaused is the error code for a dispatch that is rejected because the job's queue,
// type or limit is paused. The job remains pending.
const CodeDispatchPaused = "held"

// checkNotPaused returns an error that names the paused queue, type or limit blocking j, or nil if
// there is none.
func (a *entryApplier) checkNotPaused(j *model.Job) *job.Error {
	resource := ""
	if l := a.pausedLimitFor(j); l != nil {
		resource = "limit " + l.Key
	}
	if a.tables.TypePaused(j) {
		resource = "type " + j.Type
	}
	if a.tables.Queues.IsPaused(j.QueueKey()) {
		resource = "queue " + j.Queue
	}
	if resource == "" {
		return nil
	}
	return job.Errorf(job.Conflict, CodeDispatchPaused, "%s is paused", resource)
}

// openAttempt adds an attempt to j, which must be a copy that has not been stored yet. The entry's
// log index becomes the attempt's fencing token.
func (a *entryApplier) openAttempt(j *model.Job, to *command.Assignment) {
	number := j.LatestAttemptNumber() + 1
	kept := j.Attempts
	if len(kept) >= job.MaxAttemptsKept {
		j.DroppedRunTime = j.RunTimeBefore(1)
		record.SetInlineLog(j, 0, nil)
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
	j.StartedAt = 0
	j.Progress = nil
	endSuspension(j)
	for _, m := range to.RateCharges {
		a.chargeRate(m)
	}
	a.recordStickyAgent(j)
	j.QueueChanged = false
}

// markAttemptRunning moves a dispatched job to the running state.
func (a *entryApplier) markAttemptRunning(c *command.StartAttempt, r *command.Result) *job.Error {
	old, err := a.requireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if err := checkAction(old, model.ActStart); err != nil {
		return err
	}
	j := new(*old)
	j.State, j.Attempts = job.Running, slices.Clone(old.Attempts)
	a.recordStart(j, c.Elapsed)
	a.storeJob(old, j)
	a.events.emitAttempt(job.JobStarted, j)
	r.Job = j.ID
	return nil
}

// recordStart records that the handler of j's current attempt started the given time ago. Reports can
// be delayed, so the earliest time wins. The caller must own j.Attempts.
func (a *entryApplier) recordStart(j *model.Job, elapsed job.Duration) {
	at, isFirstReport := &j.Attempts[len(j.Attempts)-1], j.StartedAt == 0
	j.StartedAt = min(cmp.Or(j.StartedAt, a.now), max(at.DispatchedAt, a.now.Add(-elapsed)))
	at.StartedAt, at.Wait = j.StartedAt, max(0, j.StartedAt.Sub(max(j.WaitingSince(), j.CreatedAt)))
	if isFirstReport {
		a.jobHistory(j).Wait.Add(at.Wait)
	}
}

func (a *entryApplier) recordProgress(c *command.SetProgress, r *command.Result) *job.Error {
	old, err := a.requireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	j := new(*old)
	p := c.Progress
	p.At = cmp.Or(p.At, a.now)
	j.Progress = &p
	a.storeJob(old, j)
	a.events.emitAttempt(job.JobProgressed, j).Detail = record.TruncateEventDetail(p.Message)
	r.Job = j.ID
	return nil
}

// saveCheckpoint stores data that lets the next attempt resume the job. It does not emit an event
// or change the job's revision, because clients do not watch checkpoints.
func (a *entryApplier) saveCheckpoint(c *command.SaveCheckpoint) *job.Error {
	old, err := a.requireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if x := old.Checkpoint; x != nil && x.Fence == c.Fence && x.Seq >= c.Seq {
		return nil // duplicate or out-of-order checkpoint
	}
	j := new(*old)
	j.Checkpoint = &model.Checkpoint{Fence: c.Fence, Seq: c.Seq, At: a.now, Bytes: len(c.Data), Data: c.Data}
	a.putJobRow(old, j)
	return nil
}

// actionByOutcome maps each attempt outcome to the action used to validate the job's state
// transition.
var actionByOutcome = [...]model.JobAction{
	job.OutcomeCompleted: model.ActComplete,
	job.OutcomeFailed:    model.ActFail,
	job.OutcomeTimedOut:  model.ActTimeOut,
	job.OutcomeLost:      model.ActMarkLost,
	job.OutcomeRevoked:   model.ActRevoke,
	job.OutcomeCancelled: model.ActConfirmCancel,
	job.OutcomeSnoozed:   model.ActSnooze,
}

// finishAttempt records the outcome of an attempt and moves the job to the state that the leader
// chose.
func (a *entryApplier) finishAttempt(c *command.FinishAttempt, r *command.Result) *job.Error {
	old, err := a.requireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if c.Outcome == 0 || int(c.Outcome) >= len(actionByOutcome) {
		return job.Errorf(job.Invalid, "invalid_outcome", "invalid attempt outcome %d", c.Outcome)
	}
	action, next := actionByOutcome[c.Outcome], c.NextState
	if old.CancelRequested && next.Waiting() {
		// The leader decided to run the job again, but a cancellation request was applied before
		// this command. Cancel the job instead of retrying it.
		action, next = model.ActConfirmCancel, job.Cancelled
	}
	if !model.TransitionAllowed(old.State, action, next) {
		return model.WrongStateError(c.Job, old.State, action)
	}
	j := new(*old)
	j.Attempts = slices.Clone(old.Attempts)
	a.closeAttempt(j, c)
	if c.LastLogLineSeq > 0 {
		a.attemptLogs.markMissingTail(j, c.LastLogLineSeq, a.now)
	}
	for _, m := range c.RateRefunds {
		a.refundRate(m, old.DispatchedAt())
	}
	j.State = next
	switch {
	case next.Waiting():
		a.setNextReadyTime(j, c)
	default:
		j.FinishedAt = a.now
		if next == job.Completed {
			j.Checkpoint, j.Steps = nil, model.StepsWithoutResults(j.Steps)
		}
	}
	a.setResultOrError(j, c)
	a.assignErrorGroup(j, c.ErrorPattern)
	a.storeJob(old, j)
	e := a.events.emitAttempt(finishEventType(c.Outcome, next), j)
	if c.Error != nil {
		e.Detail = record.TruncateEventDetail(c.Error.Message)
	}
	r.Job = j.ID
	if j.RunStep == nil {
		return nil
	}
	return a.applyInlineTransition(c.NextTransition, j.RunStep.Run, r)
}

func (a *entryApplier) closeAttempt(j *model.Job, c *command.FinishAttempt) {
	last := &j.Attempts[len(j.Attempts)-1]
	switch {
	case c.RunMicros > 0:
		a.recordStart(j, job.Duration((c.RunMicros+500)/1000))
	case c.Outcome == job.OutcomeLost, c.Outcome == job.OutcomeRevoked, c.Outcome == job.OutcomeCancelled: // the handler may not have started
	case j.StartedAt == 0:
		a.recordStart(j, a.now.Sub(last.DispatchedAt))
	}
	last.FinishedAt = a.now
	last.Outcome = c.Outcome
	last.Error = c.Error
	last.OutputBytes = c.OutputBytes
	a.recordAttemptHistory(j, len(j.Attempts)-1)
	shortenOldErrors(j.Attempts)
	if suspended := c.Outcome == job.OutcomeSnoozed && len(c.Waits) > 0; !suspended && !c.Prefetched {
		incrementOutcomeCounter(j, c.Outcome)
	}
}

// maxAttemptsWithFullError is how many of a job's latest errors are stored in full. Older errors
// are shortened. Otherwise, reading a job with 200 stack traces could use hundreds of megabytes.
const maxAttemptsWithFullError = 5

// shortenOldErrors keeps the latest maxAttemptsWithFullError errors intact. For each older error,
// it removes the stack trace and truncates the message.
//
// It modifies the slice in place, so the caller must own the slice. The errors themselves may be
// shared with other slices, because each error is copied before it is changed.
func shortenOldErrors(attempts []job.Attempt) {
	newer := 0
	for i := range slices.Backward(attempts) {
		f := attempts[i].Error
		if f == nil {
			continue
		}
		if newer++; newer > maxAttemptsWithFullError && (f.Stack != "" || len(f.Message) > record.MaxEventDetailBytes+len("…")) {
			short := *f
			short.Message, short.Stack = record.TruncateEventDetail(f.Message), ""
			attempts[i].Error = &short
		}
	}
}

func incrementOutcomeCounter(j *model.Job, o job.Outcome) {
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

// setNextReadyTime sets the time at which a job becomes ready for its next attempt. The first
// matching rule applies:
//   - If c.Waits is set, the job waits for the timers or signals of those steps.
//   - If c.RunAt is set, the job becomes ready at that time.
//   - If the attempt was revoked or lost, the job was not at fault. It keeps its ready time, and
//     therefore its position in the queue.
//   - Otherwise the job is ready now.
func (a *entryApplier) setNextReadyTime(j *model.Job, c *command.FinishAttempt) {
	switch {
	case len(c.Waits) > 0:
		a.suspendJob(j, c.Waits)
	case c.RunAt != 0:
		j.ReadyAt = c.RunAt
	case c.Outcome == job.OutcomeRevoked || c.Outcome == job.OutcomeLost:
	default:
		j.ReadyAt = a.now
	}
}

// setResultOrError copies the attempt's result or error to the job and clears any cancellation
// request.
func (a *entryApplier) setResultOrError(j *model.Job, c *command.FinishAttempt) {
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

// finishEventType returns the event type for an attempt that finished with outcome o and left its
// job in state next.
func finishEventType(o job.Outcome, next job.State) job.EventType {
	switch next {
	case job.Completed:
		return job.JobCompleted
	case job.Failed:
		return job.JobFailed
	case job.TimedOut:
		return job.JobTimedOut
	case job.Cancelled:
		return job.JobCancelled
	default: // the job will run again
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
