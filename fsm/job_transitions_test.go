package fsm

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// jobInState submits a job and applies the commands that bring it to state s.
func (ha *harness) jobInState(s job.State) *model.Job {
	ha.t.Helper()
	spec := submitCommand(func(x *model.Spec) {
		switch s {
		case job.Scheduled:
			x.RunAt = ha.now.Add(job.Hour)
		case job.Expired:
			x.ExpiresAt = ha.now + 2
		default:
		}
	})
	id := ha.mustApply(spec).Job
	end := func(o job.Outcome) {
		ha.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
		ha.mustApply(&command.FinishAttempt{Job: id, Fence: ha.job(id).Fence, Outcome: o, NextState: s})
	}
	switch s {
	case job.Scheduled, job.Pending:
	case job.Dispatched:
		ha.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
	case job.Running:
		ha.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
		ha.mustApply(&command.StartAttempt{Job: id, Fence: ha.job(id).Fence})
	case job.Completed:
		end(job.OutcomeCompleted)
	case job.Failed:
		end(job.OutcomeFailed)
	case job.TimedOut:
		end(job.OutcomeTimedOut)
	case job.Cancelled:
		ha.mustApply(&command.Cancel{Job: id})
	case job.Expired:
		ha.apply(&command.VerifyState{})
		ha.mustApply(&command.Expire{Job: id})
	}
	j := ha.job(id)
	if j.State != s {
		ha.t.Fatalf("got job state %s, want %s", j.State, s)
	}
	return j
}

// outcomeByAction maps each action that ends an attempt to the attempt's outcome.
var outcomeByAction = map[model.JobAction]job.Outcome{
	model.ActComplete:      job.OutcomeCompleted,
	model.ActFail:          job.OutcomeFailed,
	model.ActTimeOut:       job.OutcomeTimedOut,
	model.ActMarkLost:      job.OutcomeLost,
	model.ActRevoke:        job.OutcomeRevoked,
	model.ActConfirmCancel: job.OutcomeCancelled,
	model.ActSnooze:        job.OutcomeSnoozed,
}

// commandForAction returns the command that performs the given action on j. If the action ends an
// attempt, the command moves the job to the given state.
func commandForAction(h *harness, a model.JobAction, j *model.Job, next job.State) command.Command {
	if o, ok := outcomeByAction[a]; ok {
		return &command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: o, NextState: next, RunAt: h.now}
	}
	switch a {
	case model.ActMakeReady:
		h.now = max(h.now, j.ReadyAt) // advance the clock, because command.MarkPending ignores a job that is not due
		return &command.MarkPending{Jobs: []job.ID{j.ID}}
	case model.ActDispatch:
		return &command.Dispatch{Job: j.ID, Assign: testAssignment()}
	case model.ActStart:
		return &command.StartAttempt{Job: j.ID, Fence: j.Fence}
	case model.ActReport:
		return &command.SetProgress{Job: j.ID, Fence: j.Fence, Progress: job.Progress{Percent: 50}}
	case model.ActCancel:
		return &command.Cancel{Job: j.ID}
	case model.ActExpire:
		return &command.Expire{Job: j.ID}
	case model.ActRetry:
		return &command.Retry{Job: j.ID}
	case model.ActPromote:
		return &command.Promote{Job: j.ID}
	case model.ActDelete:
		return &command.Delete{Jobs: []job.ID{j.ID}}
	case model.ActPause, model.ActResume:
		return &command.PauseJob{Job: j.ID, Paused: a == model.ActPause}
	case model.ActRepin:
		return &command.EditJob{Job: j.ID, Change: job.JobChange{PinnedVersion: job.Unpinned}}
	case model.ActChange:
		return &command.EditJob{Job: j.ID, Change: job.JobChange{Priority: new(9)}}
	default:
		h.t.Fatalf("no command for action %v", a)
		return nil
	}
}

// actionsWithoutCommand lists the actions that have no command of their own. They happen to a job
// only as a side effect of a command on another job. TestUnique and TestDependsOn cover them.
var actionsWithoutCommand = []model.JobAction{model.ActReplace, model.ActAbandon}

// TestJobStateTransitions tries every combination of state, action and target state, and compares
// the state machine's behavior with the transition table in package model.
func TestJobStateTransitions(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	walked := 0
	for _, s := range job.States {
		for _, a := range model.JobActions {
			if slices.Contains(actionsWithoutCommand, a) {
				continue
			}
			nexts := []job.State{0}
			if _, ok := outcomeByAction[a]; ok {
				nexts = job.States
			}
			for _, next := range nexts {
				walked++
				name := fmt.Sprintf("%s is %s", s, a)
				if next != 0 {
					name += " to " + next.String()
				}
				t.Run(name, func(t *testing.T) {
					h.t = t
					h.checkTransition(s, a, next)
				})
			}
		}
	}
	h.t = t
	if want := len(job.States) * (len(model.JobActions) - len(actionsWithoutCommand) - len(outcomeByAction) + len(outcomeByAction)*len(job.States)); walked != want {
		t.Errorf("tested %d combinations, want %d", walked, want)
	}
}

func (ha *harness) checkTransition(s job.State, a model.JobAction, next job.State) {
	ha.t.Helper()
	j := ha.jobInState(s)
	if a == model.ActExpire && s.Waiting() {
		j = ha.jobPastStartDeadline(s)
	}
	if a == model.ActResume && s == job.Scheduled {
		ha.mustApply(&command.PauseJob{Job: j.ID, Paused: true})
		j = ha.job(j.ID)
	}
	r := ha.apply(commandForAction(ha, a, j, next))[0]
	allowed := model.ActionAllowed(s, a)
	if next != 0 {
		allowed = model.TransitionAllowed(s, a, next)
	}
	after, err := ha.machine.Job(ha.t.Context(), j.ID)
	if !allowed {
		if errors.Is(err, job.ErrJobNotFound) || after.State != s || after.Rev != j.Rev {
			ha.t.Errorf("a disallowed action changed the job: %+v, %v", after, err)
		}
		many := a == model.ActMakeReady || a == model.ActDelete || a == model.ActResume && s == job.Pending
		switch {
		case many && r.AffectedCount != 0:
			ha.t.Errorf("got AffectedCount %d, want 0", r.AffectedCount)
		case !many && r.Err == nil:
			ha.t.Error("the disallowed action was not rejected")
		case !many && r.Err.Kind != job.Conflict:
			ha.t.Errorf("got error %v, want a conflict", r.Err)
		}
		return
	}
	if r.Err != nil {
		ha.t.Fatalf("the allowed action was rejected: %v", r.Err)
	}
	if a == model.ActDelete {
		if !errors.Is(err, job.ErrJobNotFound) {
			ha.t.Errorf("after deletion: got error %v, want ErrJobNotFound", err)
		}
		return
	}
	if after.Rev != j.Rev+1 && a != model.ActRepin { // the job has no pin to remove
		ha.t.Errorf("got revision %d, want one more than %d", after.Rev, j.Rev)
	}
	if !model.TransitionAllowed(s, a, after.State) || next != 0 && after.State != next {
		ha.t.Errorf("the job ended in the wrong state %s", after.State)
	}
	if after.State.Terminal() != (after.FinishedAt != 0) {
		ha.t.Errorf("state %s is inconsistent with finished_at %q", after.State, after.FinishedAt)
	}
}

// jobPastStartDeadline returns a job whose start deadline has passed. The job is in state s, which
// must be a waiting state.
func (ha *harness) jobPastStartDeadline(s job.State) *model.Job {
	id := ha.mustApply(submitCommand(func(spec *model.Spec) {
		spec.ExpiresAt = ha.now + 2
		if s == job.Scheduled {
			spec.RunAt = ha.now.Add(job.Hour)
		}
	})).Job
	ha.now += 10
	return ha.job(id)
}
