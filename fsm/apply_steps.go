package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// durableStepApplier owns the durable steps, waits and signals of jobs. Its methods that take a job
// modify it, so that job must be a new version on which EditSteps was called.
type durableStepApplier struct {
	*entryContext
	jobs    *jobStore
	runs    *runStore
	quotas  *quotaApplier
	history *stepHistory
}

func (a *durableStepApplier) commands() []commandHandler {
	return []commandHandler{
		noResult(a.saveDurableStep), noResult(a.startWait), noResult(a.endWaits), withResult(a.signalJob), noResult(a.allowCleanup),
	}
}

// Stack traces are kept only while they cannot make a job much larger.
const (
	maxStepStackBytes   = 8 << 10
	maxWaitsWithStack   = 8
	maxRowBytesForStack = 1 << 20
)

// saveDurableStep stores the outcome of a durable step, or its next retry. Like saveCheckpoint, it emits no
// event and keeps the job's revision.
func (a *durableStepApplier) saveDurableStep(c *command.SaveStep) *job.Error {
	old, err := a.jobs.requireAttempt(c.Job, c.Fence)
	if err != nil || a.history.finished(old, c.Name) != nil {
		return err
	}
	j := new(*old).EditSteps()
	if c.Error != nil && c.Error.Kind == job.StepCancelledKind && a.interrupt(j, c.Name, c.Error) {
		a.jobs.put(old, j)
		return nil
	}
	if err := checkStepKind(j, c.Name, job.StepFunction); err != nil {
		return err
	}
	if !resultFits(j, c.Result) {
		return errHistoryTooLarge
	}
	w, isRetry := model.FindWait(j.Steps, c.Name)
	if !isRetry {
		w = job.StepWait{Step: c.Name, StartedAt: a.now.Add(-c.RunTime), Retry: &job.StepRetry{Epoch: j.Ledger.Epoch}}
	}
	if c.Error != nil && isRetry && c.Attempt <= w.Retry.Attempts {
		return nil // a duplicate
	}
	w.After = max(w.After, clampAfter(j, c.After))
	removeWait(j, c.Name)
	if c.RetryAt != 0 {
		a.scheduleRetry(j, w, c)
	} else {
		a.history.append(j, a.functionOutcome(j, w, c))
	}
	a.jobs.put(old, j)
	return nil
}

// clampAfter limits what an agent claims to have received to the outcomes that exist.
func clampAfter(j *model.Job, after int) int { return min(max(after, 0), j.Steps.FinishedCount()) }

func (a *durableStepApplier) scheduleRetry(j *model.Job, w job.StepWait, c *command.SaveStep) {
	retry := *w.Retry
	retry.Attempts = max(retry.Attempts+1, c.Attempt)
	cause := copyOrZero(c.Error)
	retry.Error = childFailure(cause.Kind, cause.Message)
	if len(j.Steps.Waits)+len(j.Steps.AbandonedWaits) < maxWaitsWithStack {
		retry.Error.Stack = textutil.ValidUTF8Prefix(cause.Stack, maxStepStackBytes)
	}
	if !c.Snoozed {
		retry.Failures++
		a.jobs.failures.recordStepRetry(j, &retry, c.ErrorPattern)
	}
	w.Until = c.RetryAt
	w.Retry = &retry
	j.Steps.Waits = append(j.Steps.Waits, w)
}

func (a *durableStepApplier) functionOutcome(j *model.Job, w job.StepWait, c *command.SaveStep) job.Step {
	step := a.outcomeOf(w)
	step.Result = c.Result
	step.Digest = c.Digest
	if step.Attempts > 0 {
		step.Attempts++
	}
	if c.Error != nil {
		step.Error = new(*c.Error)
		step.Error.Stack = ""
		if j.Ledger.RowBytes < maxRowBytesForStack {
			step.Error.Stack = textutil.ValidUTF8Prefix(c.Error.Stack, maxStepStackBytes)
		}
	}
	return step
}

// outcomeOf returns the record of a wait or backoff that ends now, without a result or an error.
func (a *durableStepApplier) outcomeOf(w job.StepWait) job.Step {
	retry := copyOrZero(w.Retry)
	return job.Step{
		Name: w.Step, Kind: w.Kind(), Signal: w.Signal, After: w.After, StartedAt: w.StartedAt, At: a.now,
		Attempts: retry.Attempts, Epoch: retry.Epoch,
	}
}

// interrupt fails an unfinished step of any kind. It reports whether j has such a step.
func (a *durableStepApplier) interrupt(j *model.Job, name string, cause *job.Failure) bool {
	cause = &job.Failure{Kind: cause.Kind, Message: cause.Message, Step: cause.Step}
	if s := j.Steps.ChildStep(name); s != nil {
		a.history.failChildStep(j, s, cause)
		return true
	}
	w, ok := model.FindWait(j.Steps, name)
	if ok {
		removeWait(j, name)
		step := a.outcomeOf(w)
		step.Error = cause
		a.history.append(j, step)
	}
	return ok
}

// checkStepKind rejects a step that contradicts an unfinished one, or a new one that would exceed a limit.
func checkStepKind(j *model.Job, name string, kind job.StepKind) *job.Error {
	if w, ok := model.FindWait(j.Steps, name); ok {
		return model.CheckStepKind(name, w.Kind(), kind)
	}
	if s := j.Steps.ChildStep(name); s != nil {
		return model.CheckStepKind(name, s.Kind, kind)
	}
	return checkNewStep(j, kind)
}

// endAttempt updates the steps of j, which has not been stored yet, for the attempt that c has finished.
func (a *durableStepApplier) endAttempt(j *model.Job, c *command.FinishAttempt) {
	if j.Ledger == nil || j.Steps == nil {
		return
	}
	j.EditSteps()
	j.Ledger.Unhandled = c.Unhandled
	switch {
	case j.Ledger.Next != nil && j.State != job.Completed && c.Outcome != job.OutcomeFailed:
		a.continueAsNew(j)
	case len(c.Waits) > 0:
		j.Ledger.MustReach = ""
	case c.Outcome == job.OutcomeFailed && c.Error != nil && c.Error.Step == "":
		if last := a.history.finished(j, j.Ledger.LastStep); last != nil && last.At >= j.DispatchedAt() {
			j.Ledger.MustReach = last.Name
		}
	}
	j.Ledger.Next = nil
}

// describeStepFailure adds the step's stack trace to the error of an attempt that rethrew its failure.
func (a *durableStepApplier) describeStepFailure(j *model.Job, f *job.Failure) *job.Failure {
	if f == nil || f.Step == "" {
		return f
	}
	step := a.history.finished(j, f.Step)
	if step == nil || step.Error == nil || step.Error.Stack == "" {
		return f
	}
	f = new(*f)
	f.Stack = step.Error.Stack + "\n" + f.Stack
	return f
}

// dropWaitsAndSignals removes what the completed job j, which has not been stored yet, can no longer use.
func dropWaitsAndSignals(j *model.Job) {
	s := j.Steps
	if s == nil {
		return
	}
	j.Steps = &job.Steps{Done: s.Done, More: s.More, ChildSteps: s.ChildSteps, Continuations: s.Continuations}
	if model.DurableStepCount(j.Steps)+s.Continuations == 0 {
		j.Steps = nil
	}
}
