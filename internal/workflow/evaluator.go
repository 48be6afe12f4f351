package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// These constants limit the jobs and child runs that one transition starts, to keep the
// transition's log entry small. If work remains, the next transition follows immediately.
const (
	maxStartBytesPerTransition = 256 << 10
	// MaxStartsPerTransition is the maximum number of jobs and child runs that Advance starts in
	// one transition.
	MaxStartsPerTransition = 1000
)

// evaluator holds the state of a transition while Advance computes it.
type evaluator struct {
	*runView
	transition *Transition
	now        job.Time
	// stepChanges is indexed like stepStates. changedSteps lists the changed steps in the order in
	// which they were first changed.
	stepChanges  []stepChange
	changedSteps []*step

	// startsEnabled is false while the evaluator handles messages or settles the run, and while the
	// run is paused.
	startsEnabled bool
	// startsLeft is how many more jobs and child runs this transition may start. startBytesLeft is
	// the remaining allowance for their total size. needsNextTransition is set if work remains that
	// can be done immediately.
	startBytesLeft, startsLeft int
	needsNextTransition        bool
	signals                    signalState
}

// stepChange describes what the current transition has done to a step.
type stepChange struct {
	// copied is set once the stored state has been copied, so that the copy may be modified.
	copied bool
	// startedWork is set if the transition starts a job or child run for the step. The ID of that
	// job or run is not known until the transition has been committed.
	startedWork bool
}

func newEvaluator(d *Definition, r *model.Run, env Env, now job.Time, maxStarts int) *evaluator {
	ev := &evaluator{
		runView:        newRunView(d, r, env),
		now:            now,
		stepChanges:    make([]stepChange, len(d.steps)),
		startBytesLeft: maxStartBytesPerTransition,
		startsLeft:     maxStarts,
		transition: &Transition{
			RunTransition: model.RunTransition{ConsumedMessageCount: len(r.Inbox), Status: r.RunStatus},
		},
	}

	if ev.transitionBudget == nil {
		ev.transitionBudget = budget.WithLimit(maxTransitionCost)
		ev.largeWork = new(largeWorkPermit)
	}
	ev.status = &ev.transition.Status
	ev.pending = &pendingItems{transition: &ev.transition.RunTransition}
	return ev
}

// finishTransition adds the changed steps and the leader's actions to the transition, and returns
// it.
func (ev *evaluator) finishTransition() *Transition {
	t := ev.transition
	ev.truncateStepMessages()

	t.ChangedSteps = make([]model.RunStep, 0, len(ev.changedSteps))
	for _, s := range ev.changedSteps {
		if st := ev.stepState(s); st != nil {
			t.ChangedSteps = append(t.ChangedSteps, *st)
		} else {
			t.ChangedSteps = append(t.ChangedSteps, model.RunStep{ID: s.id}) // a row with only an ID clears the step
		}
	}

	// The event filters in the actions keep using this view after the transition. Detach the transition's budget
	// and permit, so that the filters do not draw on them.
	ev.transitionBudget = nil
	ev.largeWork = nil
	t.Actions = ev.leaderActions()
	t.Status.NeedsLeader = len(t.Actions) > 0
	return t
}

// mutableStep returns the state of a step for modification, and marks the step as changed. The
// first call copies the stored state.
func (ev *evaluator) mutableStep(s *step) *model.RunStep {
	old := ev.stepState(s)
	change := &ev.stepChanges[s.indexInDefinition]
	if change.copied && old != nil {
		return old
	}

	st := &model.RunStep{ID: s.id}
	if old != nil {
		*st = *old
		if old.Loop != nil {
			st.Loop = new(*old.Loop)
			if old.Loop.Rollout != nil {
				st.Loop.Rollout = new(*old.Loop.Rollout)
			}
		}
	}

	ev.stepStates[s.indexInDefinition] = st
	if !change.copied {
		change.copied = true
		ev.changedSteps = append(ev.changedSteps, s)
	}
	return st
}

// clearStep removes the state of a step, as if the step had never started.
func (ev *evaluator) clearStep(s *step) {
	if st := ev.stepState(s); st != nil {
		if st.StartCount > 0 && s.asksForApproval() {
			ev.status.ApprovalReset = true
		}
		ev.mutableStep(s) // called only to mark the step as changed
		ev.stepStates[s.indexInDefinition] = nil
	}
}

// nextSequence increments the run's sequence counter and returns the new value.
func (ev *evaluator) nextSequence() int {
	ev.status.LastSequence++
	return ev.status.LastSequence
}

// scopeFor returns the scope for the fields of s that are not evaluated per item or repetition,
// such as "if". s is nil for the workflow's "output".
func (ev *evaluator) scopeFor(s *step) *evalScope {
	return &evalScope{runView: ev.runView, step: s, now: ev.now}
}

// mayStart reports whether a step, attempt or item may start now.
func (ev *evaluator) mayStart() bool { return !ev.signalsUnsettled() && ev.hasStartCapacity() }

// hasStartCapacity reports whether the transition may start more work. If only a limit of the
// transition prevents it, hasStartCapacity requests another transition. There are three limits:
//   - The number of jobs and child runs started.
//   - The size of the data added to the transition.
//   - The work spent on evaluation.
func (ev *evaluator) hasStartCapacity() bool {
	if !ev.startsEnabled {
		return false
	}
	if ev.startBytesLeft > 0 && ev.startsLeft > 0 && !ev.mustYield() {
		return true
	}
	ev.needsNextTransition = true
	return false
}

// mustYield reports whether the transition has done so much work that it must leave further work to
// the next transition.
func (ev *evaluator) mustYield() bool {
	return ev.transitionBudget.Used() >= yieldAfterCost || ev.transitionBudget.Err() != nil
}

// chargeStart marks step s as having started a job or child run. It counts that work, whose payload
// has the given size in bytes, toward the transition's limits.
func (ev *evaluator) chargeStart(s *step, size int) {
	ev.chargeEffect(size)
	ev.stepChanges[s.indexInDefinition].startedWork = true
}

// chargeEffect counts a job, child run or event, and its size in bytes, toward the transition's limits.
func (ev *evaluator) chargeEffect(size int) {
	const overheadBytes = 256
	ev.startBytesLeft -= size + overheadBytes
	ev.startsLeft--
}

// emit adds a custom event to the transition.
func (ev *evaluator) emit(e model.CustomEvent) {
	ev.chargeEffect(e.Msgsize())
	ev.transition.Events = append(ev.transition.Events, e)
}

// submitJob adds a job for a step, or for the scope's loop item, to the transition.
func (ev *evaluator) submitJob(s *step, sc *evalScope, tmpl *model.Template, computed bool) {
	ev.chargeStart(s, len(tmpl.Payload))

	stepJob := StepJob{
		Step:             s.id,
		Item:             sc.itemNumber,
		Template:         tmpl,
		Computed:         computed,
		UnreachableAfter: ev.unreachableAfter(s),
	}
	// Mark a job that rolls back a rollout's target, so that it can reach the agent even if that is cordoned.
	isCompensating := s.compensatedStep != nil || ev.run.InCompensation
	if tmpl.Requires != "" && isCompensating {
		if target := sc.agent(); target != nil {
			stepJob.RestoresAgent = target.ID
		}
	}
	ev.transition.JobsToSubmit = append(ev.transition.JobsToSubmit, stepJob)
}

// startChild adds a child run for a step, or for the scope's loop item, to the transition.
func (ev *evaluator) startChild(s *step, sc *evalScope, child ChildRun) {
	size := len(child.Input)
	if child.Agent != nil {
		size += child.Agent.Msgsize()
	}
	ev.chargeStart(s, size)

	child.Step = s.id
	child.Item = sc.itemNumber
	child.Fanout = ev.childFanout(s)
	child.UnreachableAfter = ev.unreachableAfter(s)
	ev.transition.RunsToStart = append(ev.transition.RunsToStart, child)
}

// reopenChild asks a finished child run either to resume or to roll back its steps. The child later
// reports its new result to the given step and item.
func (ev *evaluator) reopenChild(s *step, item int64, child job.ID, kind model.RunMessageKind) {
	ev.chargeStart(s, 0)
	ev.transition.RunsToReopen = append(ev.transition.RunsToReopen, ReopenedRun{
		Step:        s.id,
		Item:        item,
		Run:         child,
		MessageKind: kind,
	})
}

// send adds a message for another run to the transition.
func (ev *evaluator) send(to job.ID, m model.RunMessage) {
	ev.startBytesLeft -= len(m.Payload)
	ev.transition.Messages = append(ev.transition.Messages, AddressedMessage{to, m})
}
