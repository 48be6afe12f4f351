package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// durableStepApplier owns the durable steps, waits and signals of jobs.
type durableStepApplier struct {
	*entryContext
	jobs    *jobStore
	quotas  *quotaApplier
	history *stepHistory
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
	step := job.Step{Name: c.Name, Kind: job.StepFunction, Result: c.Result, Error: c.Error, StartedAt: a.now.Add(-c.RunTime), At: a.now}
	if c.IsWait {
		step.Kind = job.StepWait{Signal: c.Signal}.Kind()
	}
	if done := a.history.finished(old, c.Name); done != nil { // a duplicate, or an error that came too late to cancel a wait
		if c.Error != nil || done.Error != nil && done.Kind == job.StepFunction {
			return nil
		}
		return model.CheckStepKind(c.Name, done.Kind, step.Kind)
	}
	j := new(*old).EditSteps()
	wait, isPending := findWait(j.Steps, c.Name)
	if isPending && c.Error != nil { // the error cancels the wait
		step.Kind, step.Signal, step.StartedAt = wait.Kind(), wait.Signal, wait.StartedAt
	}
	if err := checkSavedStep(j, &step); err != nil {
		return err
	}
	a.history.finalizeHandled(j, c.Handled)
	j.Steps.Waits, j.Steps.AbandonedWaits = withoutWait(j.Steps.Waits, c.Name), withoutWait(j.Steps.AbandonedWaits, c.Name)
	if c.IsWait {
		a.pollWait(j, c, wait)
	} else {
		a.history.append(j, step)
	}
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
// the wait from j.Steps.Waits.
func (a *durableStepApplier) endWait(j *model.Job, w job.StepWait) {
	done := job.Step{Name: w.Step, Kind: w.Kind(), Signal: w.Signal, StartedAt: w.StartedAt, At: a.now}
	if i := model.SignalForWait(j.Steps, w, a.leaderClock); i >= 0 {
		done.Result, j.Steps.Signals = j.Steps.Signals[i].Payload, withoutElement(j.Steps.Signals, i)
	} else if w.Signal != "" {
		done.Error = &job.Failure{Kind: "timeout", Message: "no signal was received"}
	}
	a.history.append(j, done)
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
	if size := model.DurableStepsSize(&job.Steps{Signals: j.Steps.Signals}); size > job.MaxSignalBytes {
		return job.Errorf(job.TooLarge, "signals_too_large", "the job's stored signals would total %d bytes, but the limit is %d", size, job.MaxSignalBytes)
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

// suspendJob makes j, which has not been stored yet, wait until the first of the named steps can
// continue. The job's other waits become abandoned.
func (a *durableStepApplier) suspendJob(j *model.Job, names []string) {
	steps := j.EditSteps().Steps
	j.ReadyAt = 0
	isNamed := make(map[string]bool, len(names))
	for _, name := range names {
		isNamed[name] = true
		j.ReadyAt = model.EarlierDeadline(j.ReadyAt, a.wakeTime(j, name))
	}
	waits := steps.Waits
	steps.Waits = nil
	for _, w := range waits {
		if isNamed[w.Step] {
			steps.Waits, steps.Suspended = append(steps.Waits, w), true
		} else {
			steps.AbandonedWaits = append(steps.AbandonedWaits, w)
		}
	}
	for i := range steps.ChildSteps {
		s := &steps.ChildSteps[i]
		s.Awaited = isNamed[s.Name]
		steps.Suspended = steps.Suspended || s.Awaited
	}
}

// endSuspension records that j, which has not been stored yet, is no longer suspended.
func endSuspension(j *model.Job) {
	if j.Steps.IsSuspended() {
		j.Steps = model.CopyDurableSteps(j)
		j.Steps.Suspended = false
	}
}

// endWaitsEarly ends all sleeps and waits of a suspended job, which has not been stored yet. Its child
// steps keep waiting.
func (a *durableStepApplier) endWaitsEarly(j *model.Job) {
	if !j.Steps.IsSuspended() {
		return
	}
	j.EditSteps().Steps.Suspended = false
	for _, w := range j.Steps.Waits {
		a.endWait(j, w)
	}
	j.Steps.Waits = nil
}

// checkSavedStep rejects a step that contradicts an unfinished one, or that would exceed a limit.
func checkSavedStep(j *model.Job, step *job.Step) *job.Error {
	if w, ok := findWait(j.Steps, step.Name); ok {
		return model.CheckStepKind(step.Name, w.Kind(), step.Kind)
	}
	if s := j.Steps.ChildStep(step.Name); s != nil {
		return model.CheckStepKind(step.Name, s.Kind, step.Kind)
	}
	if !resultFits(j, step.Result) {
		return errHistoryTooLarge
	}
	return checkNewStep(j, step.Kind)
}

// pollWait ends a wait if it is over, and otherwise makes it pending. For a new wait, w is the zero value.
func (a *durableStepApplier) pollWait(j *model.Job, c *command.SaveStep, w job.StepWait) {
	if w.Step == "" && (c.Timeout > 0 || c.Signal == "") {
		// The clock is truncated to milliseconds, so add one. Otherwise, a sleep could end early.
		w.Until = a.leaderClock.Add(c.Timeout + min(c.Timeout, 1))
	}
	w.Step, w.Signal, w.StartedAt = c.Name, c.Signal, cmp.Or(w.StartedAt, a.now)
	// An attempt that started before a restore may already have received the stored signal at an
	// earlier wait. Leave the wait pending, so that the job suspends and replays its waits in order.
	mayRepeatSignal := uint64(c.Fence) < a.settings.RestoreIndex && model.SignalForWait(j.Steps, w, a.leaderClock) >= 0
	if model.IsWaitOver(j.Steps, w, a.leaderClock) && !mayRepeatSignal {
		a.endWait(j, w)
	} else {
		j.Steps.Waits = append(j.Steps.Waits, w)
	}
}

// findWait returns the pending or abandoned wait with the given name.
func findWait(s *job.Steps, name string) (job.StepWait, bool) {
	if i := slices.IndexFunc(s.AbandonedWaits, func(w job.StepWait) bool { return w.Step == name }); i >= 0 {
		return s.AbandonedWaits[i], true
	}
	return s.PendingWait(name)
}

// blockedStepDelay is how long a job is suspended if a quota or overload keeps it from creating children.
const blockedStepDelay = 2 * job.Second

// wakeTime returns when the named step can continue, or zero if only a signal or a child can wake it.
func (a *durableStepApplier) wakeTime(j *model.Job, name string) job.Time {
	if w, ok := j.Steps.PendingWait(name); ok && !model.IsWaitOver(j.Steps, w, a.leaderClock) {
		return w.Until
	}
	_, isWait := findWait(j.Steps, name)
	switch s := j.Steps.ChildStep(name); {
	case isWait, uint64(j.Fence) < a.settings.RestoreIndex:
		return a.leaderClock
	case s == nil && a.history.finished(j, name) != nil, s != nil && s.State != job.ChildStepWaiting:
		return a.leaderClock // it ended while the handler was returning
	case s == nil || s.Children.Created < max(s.Children.Count, 1):
		return a.leaderClock.Add(blockedStepDelay)
	}
	return 0
}

// dropWaitsAndSignals removes what the completed job j, which has not been stored yet, can no longer use.
func dropWaitsAndSignals(j *model.Job) {
	if s := j.Steps; s != nil {
		if j.Steps = (&job.Steps{Done: s.Done, More: s.More, ChildSteps: s.ChildSteps}); model.DurableStepCount(j.Steps) == 0 {
			j.Steps = nil
		}
	}
}
