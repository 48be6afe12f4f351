package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// durableStepApplier owns the durable steps, waits and signals of jobs.
type durableStepApplier struct {
	*entryContext
	jobs   *jobStore
	quotas *quotaApplier
}

func (a *durableStepApplier) commands() []commandHandler {
	return []commandHandler{noResult(a.saveDurableStep), withResult(a.signalJob)}
}

// A sleep or wait ends only when a running attempt asks about it, or when the job is promoted. The
// deadline is stored with the wait. A job can therefore be dispatched early, for example after a
// retry or an edit, without shortening a sleep. A wait that the handler has abandoned consumes no
// signal.

// saveDurableStep stores the outcome of a durable step, or starts or ends a wait. Like
// saveCheckpoint, it emits no event and keeps the job's revision.
func (a *durableStepApplier) saveDurableStep(c *command.SaveStep) *job.Error {
	old, err := a.jobs.requireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	steps := model.CopyDurableSteps(old)
	if steps.Finished(c.Name) != nil {
		return nil // duplicate
	}
	wait, isPending := steps.PendingWait(c.Name)
	if i := slices.IndexFunc(steps.AbandonedWaits, func(w job.StepWait) bool { return w.Step == c.Name }); i >= 0 {
		wait, isPending = steps.AbandonedWaits[i], true
	}
	steps.Waits, steps.AbandonedWaits = withoutWait(steps.Waits, c.Name), withoutWait(steps.AbandonedWaits, c.Name)
	if c.IsWait {
		wait.Step, wait.Signal = c.Name, c.Signal
		if !isPending && (c.Timeout > 0 || c.Signal == "") {
			// The clock is truncated to milliseconds, so add one. Otherwise, a sleep could end early.
			wait.Until = a.leaderClock.Add(c.Timeout + min(c.Timeout, 1))
		}
		// An attempt that started before a restore may already have received the stored signal at an
		// earlier wait. Leave the wait pending, so that the job suspends and replays its waits in order.
		mayRepeatSignal := uint64(c.Fence) < a.settings.RestoreIndex && model.SignalForWait(steps, wait, a.leaderClock) >= 0
		if model.IsWaitOver(steps, wait, a.leaderClock) && !mayRepeatSignal {
			a.endWait(steps, wait)
		} else {
			steps.Waits = append(steps.Waits, wait)
		}
	} else {
		steps.Done = append(steps.Done, job.Step{Name: c.Name, Result: c.Result, Error: c.Error, At: a.now})
	}
	if !isPending || !c.IsWait { // a wait that was accepted must be able to end
		if err := checkDurableStepLimits(steps); err != nil {
			return err
		}
	}
	j := new(*old)
	j.Steps = steps
	a.jobs.put(old, j)
	return nil
}

// withoutWait returns a copy of waits without the named wait. Like a list that was decoded from disk,
// the copy is nil if it is empty.
func withoutWait(waits []job.StepWait, name string) (rest []job.StepWait) {
	for _, w := range waits {
		if w.Step != name {
			rest = append(rest, w)
		}
	}
	return rest
}

// endWait records the outcome of a wait, and consumes its signal if there is one. The caller removes
// the wait from steps.Waits.
func (a *durableStepApplier) endWait(steps *job.Steps, w job.StepWait) {
	done := job.Step{Name: w.Step, At: a.now}
	if i := model.SignalForWait(steps, w, a.leaderClock); i >= 0 {
		done.Result = steps.Signals[i].Payload
		steps.Signals = slices.Concat(steps.Signals[:i], steps.Signals[i+1:]) // nil when empty
	} else if w.Signal != "" {
		done.Error = &job.Failure{Kind: "timeout", Message: "no signal was received"}
	}
	steps.Done = append(steps.Done, done)
}

func checkDurableStepLimits(s *job.Steps) *job.Error {
	switch size := model.DurableStepsSize(s); {
	case model.DurableStepCount(s) > job.MaxSteps:
		return job.Errorf(job.TooLarge, "too_many_steps", "a job can have at most %d steps, including sleeps and waits", job.MaxSteps)
	case size > job.MaxSignalBytes:
		return job.Errorf(job.TooLarge, "steps_too_large", "the job's step results and stored signals would total %d bytes, but the limit is %d", size, job.MaxSignalBytes)
	}
	return nil
}

// signalJob stores a signal. If the job is suspended and waits for that signal, the job becomes due.
func (a *durableStepApplier) signalJob(c *command.SignalJob, r *command.Result) *job.Error {
	old, err := a.jobs.requireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}
	if old.State.Terminal() {
		return job.Errorf(job.Conflict, "wrong_state", "job %d has finished (state: %s) and cannot receive signals", old.ID, old.State)
	}
	j := new(*old)
	j.Steps = model.CopyDurableSteps(old)
	if unclaimedSignalCount(j.Steps, c.Name) > job.MaxSignals {
		return job.Errorf(job.TooLarge, "too_many_signals", "job %d already has %d signals that it is not waiting for, which is the limit", old.ID, job.MaxSignals)
	}
	j.Steps.Signals = append(j.Steps.Signals, job.Signal{Name: c.Name, Payload: c.Payload, At: a.now, By: a.actor})
	if err := checkDurableStepLimits(j.Steps); err != nil {
		return err
	}
	if exceeded := a.quotas.checkSignalStorage(j.Namespace, c.Payload); exceeded != nil {
		return exceeded
	}
	isAwaited := slices.ContainsFunc(j.Steps.Waits, func(w job.StepWait) bool { return w.Signal == c.Name })
	isAsleep := j.State == job.Scheduled && (j.ReadyAt == 0 || j.ReadyAt > a.leaderClock)
	if isAwaited && j.Steps.Suspended && isAsleep {
		j.ReadyAt = a.leaderClock
	}
	a.jobs.store(old, j)
	a.events.emitJob(job.JobSignaled, j).Detail = c.Name
	r.Job = j.ID
	return nil
}

// unclaimedSignalCount returns how many signals no pending wait would consume, if a signal with the
// given name were added to s.
func unclaimedSignalCount(s *job.Steps, added string) int {
	counts, n := map[string]int{added: 1}, 1+len(s.Signals)
	for i := range s.Signals {
		counts[s.Signals[i].Name]++
	}
	for _, w := range s.Waits {
		if counts[w.Signal] > 0 {
			counts[w.Signal]--
			n--
		}
	}
	return n
}

// suspendJob makes j, which has not been stored yet, wait until the first of the named waits can end.
// The job's other waits become abandoned.
func (a *durableStepApplier) suspendJob(j *model.Job, names []string) {
	steps, isNamed := model.CopyDurableSteps(j), make(map[string]bool, len(names))
	for _, name := range names {
		isNamed[name] = true
	}
	waits, canEnd := steps.Waits, false
	j.Steps, j.ReadyAt, steps.Waits = steps, 0, nil
	for _, w := range waits {
		if !isNamed[w.Step] {
			steps.AbandonedWaits = append(steps.AbandonedWaits, w)
			continue
		}
		steps.Waits, canEnd = append(steps.Waits, w), canEnd || model.IsWaitOver(steps, w, a.leaderClock)
		if w.Until != 0 && (j.ReadyAt == 0 || w.Until < j.ReadyAt) {
			j.ReadyAt = w.Until
		}
	}
	steps.Suspended = len(steps.Waits) > 0
	if canEnd || len(steps.Waits) < len(isNamed) { // a wait may have ended while the handler was returning
		j.ReadyAt = a.leaderClock
	}
}

// endSuspension records that j, which has not been stored yet, is no longer suspended.
func endSuspension(j *model.Job) {
	if j.Steps.IsSuspended() {
		j.Steps = model.CopyDurableSteps(j)
		j.Steps.Suspended = false
	}
}

// endWaitsEarly ends all sleeps and waits of a suspended job, which has not been stored yet.
func (a *durableStepApplier) endWaitsEarly(j *model.Job) {
	if !j.Steps.IsSuspended() {
		return
	}
	endSuspension(j)
	for _, w := range j.Steps.Waits {
		a.endWait(j.Steps, w)
	}
	j.Steps.Waits = nil
}
