package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// saveDurableStep stores the result of a durable step. Like saveCheckpoint, it emits no event and
// keeps the job's revision.
func (a *entryApplier) saveDurableStep(c *command.SaveStep) error {
	old, err := a.requireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	steps := model.CopyDurableSteps(old)
	if steps.HasFinished(c.Name) {
		return nil // duplicate
	}
	steps.Done = append(steps.Done, job.Step{Name: c.Name, Result: c.Result, At: a.now})
	if err := checkDurableStepLimits(steps); err != nil {
		return err
	}
	j := new(*old)
	j.Steps = steps
	a.tables.Jobs.Put(j.ID, j)
	return nil
}

func checkDurableStepLimits(s *job.Steps) error {
	if len(s.Done) <= job.MaxSteps && len(s.Signals) <= job.MaxSignals && model.DurableStepsSize(s) <= job.MaxStepsSize {
		return nil
	}
	return reject(job.Errorf(job.TooLarge, "too_many_steps", "a job can have at most %d steps and %d pending signals, with a total size of %d KiB", job.MaxSteps, job.MaxSignals, job.MaxStepsSize>>10))
}

// signalJob delivers a signal to a job. If the job is waiting for that signal, the waiting step
// completes and the job becomes due. Otherwise the signal is stored for later.
func (a *entryApplier) signalJob(c *command.SignalJob, r *command.Result) error {
	old, err := a.requireJobAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}
	if old.State.Terminal() {
		return reject(job.Errorf(job.Conflict, "wrong_state", "job %d has finished (state: %s) and cannot receive signals", old.ID, old.State))
	}
	j := new(*old)
	j.Steps = model.CopyDurableSteps(old)
	j.Steps.Signals = append(j.Steps.Signals, job.Signal{Name: c.Name, Payload: c.Payload, At: a.now, By: a.actor})
	if err := checkDurableStepLimits(j.Steps); err != nil {
		return err
	}
	if old.State == job.Scheduled {
		a.consumeSignal(j)
	}
	a.storeJob(old, j)
	a.events.emitJob(job.JobSignaled, j).Detail = c.Name
	r.Job = j.ID
	return nil
}

// consumeSignal completes the step that j is waiting on, if that step waits for a signal that has
// already arrived. It modifies j and j.Steps in place, so the caller must pass copies that have not
// been stored yet.
func (a *entryApplier) consumeSignal(j *model.Job) {
	if !j.Steps.Waiting() || j.Steps.Wait.Signal == "" {
		return
	}
	i := slices.IndexFunc(j.Steps.Signals, func(s job.Signal) bool { return s.Name == j.Steps.Wait.Signal })
	if i < 0 {
		return
	}
	j.Steps.Done = append(j.Steps.Done, job.Step{Name: j.Steps.Wait.Step, Result: j.Steps.Signals[i].Payload, At: a.now})
	j.Steps.Signals = slices.Concat(j.Steps.Signals[:i], j.Steps.Signals[i+1:]) // nil when empty, to match a row decoded from disk
	j.Steps.Wait = nil
	j.ReadyAt = a.now
}

// startStepWait suspends a job between attempts until a step's timer expires or its signal arrives.
func (a *entryApplier) startStepWait(j *model.Job, w *job.StepWait) {
	j.Steps = model.CopyDurableSteps(j)
	j.Steps.Wait = w
	j.ReadyAt = w.Until
	a.consumeSignal(j) // the signal may have arrived before the wait began
}

// endStepWait marks the durable step that j is waiting on, if any, as done. It is called when j is
// dispatched. At that point the wait is over, because the step's timer has expired or the job was
// promoted.
func (a *entryApplier) endStepWait(j *model.Job) {
	if !j.Steps.Waiting() {
		return
	}
	j.Steps = model.CopyDurableSteps(j)
	j.Steps.Done = append(j.Steps.Done, job.Step{Name: j.Steps.Wait.Step, At: a.now})
	j.Steps.Wait = nil
}
