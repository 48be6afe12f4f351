package featuretest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// jobInState submits a job and applies the commands that bring it to state s.
func jobInState(ha *machinetest.Harness, s job.State) *model.Job {
	ha.T.Helper()
	spec := machinetest.SubmitCommand(func(x *model.Spec) {
		switch s {
		case job.Scheduled:
			x.RunAt = ha.Now.Add(job.Hour)
		case job.Expired:
			x.ExpiresAt = ha.Now + 2
		default:
		}
	})
	id := ha.MustApply(spec).Job
	end := func(o job.Outcome) {
		ha.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()})
		ha.MustApply(&command.FinishAttempt{Job: id, Fence: ha.Job(id).Fence, Outcome: o, NextState: s})
	}
	switch s {
	case job.Scheduled, job.Pending:
	case job.Dispatched:
		ha.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()})
	case job.Running:
		ha.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()})
		ha.MustApply(&command.StartAttempt{Job: id, Fence: ha.Job(id).Fence})
	case job.Completed:
		end(job.OutcomeCompleted)
	case job.Failed:
		end(job.OutcomeFailed)
	case job.TimedOut:
		end(job.OutcomeTimedOut)
	case job.Cancelled:
		ha.MustApply(&command.Cancel{Job: id})
	case job.Expired:
		ha.Apply(&command.VerifyState{})
		ha.MustApply(&command.Expire{Job: id})
	}
	j := ha.Job(id)
	if j.State != s {
		ha.T.Fatalf("got job state %s, want %s", j.State, s)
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
func commandForAction(h *machinetest.Harness, a model.JobAction, j *model.Job, next job.State) command.Command {
	if o, ok := outcomeByAction[a]; ok {
		return &command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: o, NextState: next, RunAt: h.Now}
	}
	switch a {
	case model.ActMakeReady:
		h.Now = max(h.Now, j.ReadyAt) // advance the clock, because command.MarkPending ignores a job that is not due
		return &command.MarkPending{Jobs: []job.ID{j.ID}}
	case model.ActDispatch:
		return &command.Dispatch{Job: j.ID, Assign: machinetest.Assignment()}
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
		h.T.Fatalf("no command for action %v", a)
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
	h := machinetest.New(t, fsm.Config{})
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
					h.T = t
					checkTransition(h, s, a, next)
				})
			}
		}
	}
	h.T = t
	if want := len(job.States) * (len(model.JobActions) - len(actionsWithoutCommand) - len(outcomeByAction) + len(outcomeByAction)*len(job.States)); walked != want {
		t.Errorf("tested %d combinations, want %d", walked, want)
	}
}

func checkTransition(ha *machinetest.Harness, s job.State, a model.JobAction, next job.State) {
	ha.T.Helper()
	j := jobInState(ha, s)
	if a == model.ActExpire && s.Waiting() {
		j = jobPastStartDeadline(ha, s)
	}
	if a == model.ActResume && s == job.Scheduled {
		ha.MustApply(&command.PauseJob{Job: j.ID, Paused: true})
		j = ha.Job(j.ID)
	}
	r := ha.Apply(commandForAction(ha, a, j, next))[0]
	allowed := model.ActionAllowed(s, a)
	if next != 0 {
		allowed = model.TransitionAllowed(s, a, next)
	}
	after, err := ha.Machine.Job(ha.T.Context(), j.ID)
	if !allowed {
		if errors.Is(err, job.ErrJobNotFound) || after.State != s || after.Rev != j.Rev {
			ha.T.Errorf("a disallowed action changed the job: %+v, %v", after, err)
		}
		many := a == model.ActMakeReady || a == model.ActDelete || a == model.ActResume && s == job.Pending
		switch {
		case many && r.AffectedCount != 0:
			ha.T.Errorf("got AffectedCount %d, want 0", r.AffectedCount)
		case !many && r.Err == nil:
			ha.T.Error("the disallowed action was not rejected")
		case !many && r.Err.Kind != job.Conflict:
			ha.T.Errorf("got error %v, want a conflict", r.Err)
		}
		return
	}
	if r.Err != nil {
		ha.T.Fatalf("the allowed action was rejected: %v", r.Err)
	}
	if a == model.ActDelete {
		if !errors.Is(err, job.ErrJobNotFound) {
			ha.T.Errorf("after deletion: got error %v, want ErrJobNotFound", err)
		}
		return
	}
	if after.Rev != j.Rev+1 && a != model.ActRepin { // the job has no pin to remove
		ha.T.Errorf("got revision %d, want one more than %d", after.Rev, j.Rev)
	}
	if !model.TransitionAllowed(s, a, after.State) || next != 0 && after.State != next {
		ha.T.Errorf("the job ended in the wrong state %s", after.State)
	}
	if after.State.Terminal() != (after.FinishedAt != 0) {
		ha.T.Errorf("state %s is inconsistent with finished_at %q", after.State, after.FinishedAt)
	}
}

// jobPastStartDeadline returns a job whose start deadline has passed. The job is in state s, which
// must be a waiting state.
func jobPastStartDeadline(ha *machinetest.Harness, s job.State) *model.Job {
	id := ha.MustApply(machinetest.SubmitCommand(func(spec *model.Spec) {
		spec.ExpiresAt = ha.Now + 2
		if s == job.Scheduled {
			spec.RunAt = ha.Now.Add(job.Hour)
		}
	})).Job
	ha.Now += 10
	return ha.Job(id)
}
