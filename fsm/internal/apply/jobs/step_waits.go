package jobs

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// Sleeps, waits and races end in the order in which they became due, however late the handler runs. They
// normally end when a running attempt polls them. A job can therefore be dispatched early without
// shortening a sleep, and a wait that the handler has abandoned consumes no signal.

// startWait stores a sleep, or a wait for a signal. If the step is already stored, it keeps its original
// deadline, so that a replay does not restart it.
func (a *DurableStepApplier) startWait(c *command.StartWait) *job.Error {
	old, err := a.jobs.RequireAttempt(c.Job, c.Fence)
	if err != nil {
		return err
	}
	if a.PredatesRestore(c.Fence) || a.history.Finished(old, c.Name) != nil {
		return nil
	}

	j := new(*old).EditSteps()
	wait := a.NewWait(c.Name, c.Wait)
	wait.After = ClampAfter(j, c.After)
	if err := CheckStepKind(j, c.Name, wait.Kind()); err != nil {
		return err
	}

	if stored, ok := model.FindWait(j.Steps, c.Name); ok {
		wait = stored
		wait.Signal = c.Wait.Signal
		removeWait(j, c.Name)
	}
	a.RecordBuild(j, c.Build)
	j.Steps.Waits = append(j.Steps.Waits, wait)
	a.jobs.Put(old, j)
	return nil
}

// PredatesRestore reports whether an attempt may have received outcomes that a restore has discarded.
func (a *DurableStepApplier) PredatesRestore(fence job.Fence) bool {
	return uint64(fence) < a.Settings.RestoreIndex
}

// NewWait returns the stored form of a step's sleep or wait.
func (a *DurableStepApplier) NewWait(step string, c command.Wait) job.StepWait {
	w := job.StepWait{Step: step, Signal: c.Signal, StartedAt: a.Now}
	if c.Timeout > 0 || c.Signal == "" {
		// The clock is truncated to milliseconds, so add one to a nonzero timeout. Otherwise, a sleep could end early.
		w.Until = a.LeaderClock.Add(c.Timeout + min(c.Timeout, 1))
	}
	return w
}

func removeWait(j *model.Job, name string) {
	for _, waits := range []*[]job.StepWait{&j.Steps.Waits, &j.Steps.AbandonedWaits} {
		if i := slices.IndexFunc(*waits, func(w job.StepWait) bool { return w.Step == name }); i >= 0 {
			*waits = withoutElement(*waits, i)
		}
	}
}

// endWaits handles an attempt's poll for the steps that it is blocked on. It ends those that are due. If the
// attempt is ready to receive a cancellation, and has seen every outcome, it also delivers a pending cancellation.
func (a *DurableStepApplier) endWaits(c *command.EndWaits) *job.Error {
	old, err := a.jobs.RequireAttempt(c.Job, c.Fence)
	if err != nil || a.PredatesRestore(c.Fence) {
		return err
	}

	j := new(*old).EditSteps()
	a.endDue(j, c.Waits, c.Seen == j.Steps.FinishedCount())
	// Count the finished steps again. If endDue has added an outcome, the handler must see that first.
	if c.Cancel && c.Seen == j.Steps.FinishedCount() && j.CancellationUndelivered() {
		a.deliverCancellation(j, c.Waits)
	}
	a.jobs.Put(old, j)
	return nil
}

// endDue ends those of the named steps that are due. isCaughtUp is set if the handler has seen every outcome so far.
//
// Any outcome may make the handler stop waiting for the other steps, and a signal that such a step consumed would
// be lost. A step may therefore consume a signal only if no unseen outcome precedes it.
func (a *DurableStepApplier) endDue(j *model.Job, names []string, isCaughtUp bool) {
	for i, due := range model.DueWaits(j.Steps, names, a.LeaderClock) {
		mayConsumeSignal := i == 0 && isCaughtUp
		if due.Signal >= 0 && !mayConsumeSignal {
			return
		}
		a.endWait(j, due)
	}
}

// EndEarlierWaits must be called before an event that could end the named child step, such as the end of a child.
// Waits normally end only when they are polled, so some may have become due earlier without having ended. It ends
// those first, so that a late child does not win a race against them.
func (a *DurableStepApplier) EndEarlierWaits(j *model.Job, step string) {
	if j.Steps.Suspended && model.HasWaits(j.Steps) {
		a.endDue(j, model.AwaitedSteps(j.Steps), j.Ledger.CaughtUp)
	}
	if s := j.Steps.ChildStep(step); s != nil && len(s.Waits) > 0 {
		a.endDue(j, []string{step}, true)
	}
}

// endWait records the outcome of a sleep, wait or race, unless another branch has already ended it.
func (a *DurableStepApplier) endWait(j *model.Job, due model.DueWait) {
	if race := j.Steps.ChildStep(due.Step); race != nil {
		// In a race, the signals and timers are numbered after the children.
		step := a.history.Win(j, race, 0, race.Children.Count+due.Branch)
		step.Signal = race.Waits[due.Branch].Signal
		step.Result = consumeSignal(j, due.Signal)
		a.history.Finalize(j, step)
		return
	}

	wait, ok := model.FindWait(j.Steps, due.Step)
	if !ok {
		return
	}
	removeWait(j, wait.Step)
	step := a.outcomeOf(wait)
	step.Result = consumeSignal(j, due.Signal)
	if wait.Signal != "" && due.Signal < 0 {
		step.Error = &job.Failure{Kind: "timeout", Message: fact.NoSignal.Text()}
	}
	a.history.Append(j, step)
}

// consumeSignal removes the signal with the given index and returns its payload. The index -1 means none.
func consumeSignal(j *model.Job, i int) job.JSON {
	if i < 0 {
		return nil
	}
	payload := j.Steps.Signals[i].Payload
	j.Steps.Signals = withoutElement(j.Steps.Signals, i)
	return payload
}

// signalJob stores a signal. If the job is suspended and waits for that signal, the job becomes due.
func (a *DurableStepApplier) signalJob(c *command.SignalJob, r *command.Result) *job.Error {
	old, err := a.jobs.RequireAtRev(c.Job, c.ExpectedRev)
	if err != nil {
		return err
	}
	if old.State.Terminal() {
		return fact.SignalToFinishedJob.Reject(old.ID, old.State)
	}

	j := new(*old)
	j.Steps = model.CopyDurableSteps(old)
	if unclaimedSignalCount(j.Steps, c.Name) > job.MaxSignals {
		return fact.TooManySignals.Reject(old.ID, job.MaxSignals)
	}
	j.Steps.Signals = append(j.Steps.Signals, job.Signal{Name: c.Name, Payload: c.Payload, At: a.Now, By: a.Actor})
	if size := model.DurableStepsSize(&job.Steps{Signals: j.Steps.Signals}); size > job.MaxSignalBytes {
		return fact.SignalsTooLarge.Reject(size, job.MaxSignalBytes)
	}
	if exceeded := a.quotas.CheckSignalStorage(j.Namespace, c.Payload); exceeded != nil {
		return exceeded
	}

	isAwaited := slices.ContainsFunc(openWaits(j.Steps), func(w job.StepWait) bool { return w.Signal == c.Name })
	isAsleep := j.State == job.Scheduled && (j.ReadyAt == 0 || j.ReadyAt > a.LeaderClock)
	if isAwaited && j.Steps.Suspended && isAsleep {
		j.ReadyAt = a.LeaderClock
	}

	a.jobs.Store(old, j)
	a.Events.EmitJob(job.JobSignaled, j).Detail = c.Name
	r.Job = j.ID
	return nil
}

// unclaimedSignalCount returns how many signals no pending wait would consume, if a signal with the
// given name were added.
func unclaimedSignalCount(steps *job.Steps, added string) int {
	counts := map[string]int{added: 1}
	unclaimed := 1 + len(steps.Signals)
	for i := range steps.Signals {
		counts[steps.Signals[i].Name]++
	}

	for _, w := range openWaits(steps) {
		if counts[w.Signal] > 0 {
			counts[w.Signal]--
			unclaimed--
		}
	}
	return unclaimed
}

// openWaits returns the pending waits, including the branches of races.
func openWaits(s *job.Steps) []job.StepWait {
	waits := slices.Clip(s.Waits)
	for _, race := range model.AwaitedChildSteps(s) {
		waits = append(waits, race.Waits...)
	}
	return waits
}

// SuspendJob makes j, which has not been stored yet, wait until the first of the named steps can
// continue. The job's other waits become abandoned.
func (a *DurableStepApplier) SuspendJob(j *model.Job, names []string, isShielded bool) {
	steps := j.EditSteps().Steps
	j.ReadyAt = 0
	// CaughtUp lets requestCleanup deliver a cancellation while the job is suspended. If the steps are shielded, only
	// the handler can choose when to receive one.
	j.Ledger.CaughtUp = !isShielded

	isNamed := make(map[string]bool, len(names))
	for _, name := range names {
		isNamed[name] = true
		wakeAt, isPending := a.wakeTime(j, name)
		j.ReadyAt = model.EarlierDeadline(j.ReadyAt, wakeAt)
		j.Ledger.CaughtUp = j.Ledger.CaughtUp && isPending
	}
	mustReceiveCancellation := j.CancellationUndelivered() && !isShielded
	if mustReceiveCancellation || len(model.DueWaits(steps, names, a.LeaderClock)) > 0 {
		j.ReadyAt = a.LeaderClock
	}

	waits := slices.Concat(steps.AbandonedWaits, steps.Waits)
	steps.Waits = nil
	steps.AbandonedWaits = nil
	for _, w := range waits {
		if isNamed[w.Step] {
			steps.Waits = append(steps.Waits, w)
		} else {
			steps.AbandonedWaits = append(steps.AbandonedWaits, w)
		}
	}

	steps.Suspended = len(steps.Waits) > 0
	for i := range steps.ChildSteps {
		childStep := &steps.ChildSteps[i]
		childStep.Awaited = isNamed[childStep.Name]
		steps.Suspended = steps.Suspended || childStep.Awaited
	}
}

// awaitsOnlySignalsAndTimers reports whether each named step is a sleep, a wait, or a race with a signal or timer.
func awaitsOnlySignalsAndTimers(steps *job.Steps, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		if race := steps.ChildStep(name); race != nil {
			return len(race.Waits) == 0
		}
		wait, ok := model.FindWait(steps, name)
		return !ok || wait.Retry != nil
	})
}

// blockedStepDelay is how long a job is suspended if a quota or overload keeps it from creating children.
const blockedStepDelay = 2 * job.Second

// wakeTime returns when the named step can continue, or zero if only an event can wake it. It also reports
// whether the step is stored and unfinished.
func (a *DurableStepApplier) wakeTime(j *model.Job, name string) (_ job.Time, isPending bool) {
	wait, isWait := model.FindWait(j.Steps, name)
	childStep := j.Steps.ChildStep(name)
	switch {
	case a.PredatesRestore(j.Fence):
		return a.LeaderClock, false
	case isWait:
		return wait.Until, true
	case childStep == nil && a.history.Finished(j, name) != nil,
		childStep != nil && childStep.State != job.ChildStepWaiting:
		return a.LeaderClock, false // it ended while the handler was returning
	case childStep == nil || childStep.Reopened || childStep.Children.Created < childStep.Children.Count:
		return a.LeaderClock.Add(blockedStepDelay), childStep != nil // the handler still has children to send
	}
	return 0, true // the step waits for its children
}

// endSuspension records that j, which has not been stored yet, is no longer suspended.
func endSuspension(j *model.Job) {
	if j.Steps.IsSuspended() {
		j.Steps = model.CopyDurableSteps(j)
		j.Steps.Suspended = false
	}
}

// endWaitsEarly ends the sleeps, waits and backoffs of a suspended job, which has not been stored yet, and
// lets timers win their races. Its other child steps keep waiting.
func (a *DurableStepApplier) endWaitsEarly(j *model.Job) {
	if !j.Steps.IsSuspended() {
		return
	}

	a.skipBackoffs(j)
	if a.SchemaVersion >= gate.EarlyTimeouts {
		a.expireWaits(j)
		return
	}
	a.endDue(j, model.AwaitedSteps(j.Steps), j.Ledger.CaughtUp)

	for _, race := range model.AwaitedChildSteps(j.Steps) {
		deadline := model.ChildStepDeadline(race)
		i := slices.IndexFunc(race.Waits, func(w job.StepWait) bool { return w.Until == deadline })
		if deadline != 0 && i >= 0 {
			a.endWait(j, model.DueWait{Step: race.Name, Branch: i, Signal: -1})
		}
	}

	for _, w := range j.Steps.Waits {
		if w.Retry == nil {
			a.endWait(j, model.DueWait{Step: w.Step, Signal: model.SignalForWait(j.Steps, w, a.LeaderClock)})
		}
	}
	j.Steps.Suspended = false
}

// expireWaits moves the deadlines of a suspended job to the present. The waits stay open until the handler polls
// them, so that its agent can check that it returns to them.
func (a *DurableStepApplier) expireWaits(j *model.Job) {
	for i := range j.Steps.Waits { // skipBackoffs has copied them
		wait := &j.Steps.Waits[i]
		wait.Until = model.EarlierDeadline(wait.Until, a.LeaderClock)
	}

	for i := range j.Steps.ChildSteps {
		race := &j.Steps.ChildSteps[i]
		deadline := model.ChildStepDeadline(race)
		first := slices.IndexFunc(race.Waits, func(w job.StepWait) bool { return w.Until == deadline })
		if race.Awaited && deadline != 0 && first >= 0 {
			race.Waits = slices.Clone(race.Waits)
			race.Waits[first].Until = min(deadline, a.LeaderClock)
		}
	}
	j.Steps.Suspended = false
}

// skipBackoffs lets the failed steps of j, which has not been stored yet, run again immediately.
func (a *DurableStepApplier) skipBackoffs(j *model.Job) {
	if j.Steps == nil {
		return
	}

	steps := j.EditSteps().Steps
	steps.Waits = slices.Clone(steps.Waits)
	for i := range steps.Waits {
		if w := &steps.Waits[i]; w.Retry != nil {
			w.Until = a.LeaderClock
		}
	}
}
