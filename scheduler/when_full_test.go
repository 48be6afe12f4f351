package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRequeuedJobNeverDisplacesANewerOne(t *testing.T) {
	t.Parallel()
	// Each case ends the first attempt of the old job, and later makes the job pending again.
	cases := []struct {
		name    string
		outcome job.Outcome
		next    job.State
		requeue func(job.ID) command.Command
	}{
		{"backoff", job.OutcomeFailed, job.Scheduled, nil},
		{"snooze", job.OutcomeSnoozed, job.Scheduled, nil},
		{"manual retry", job.OutcomeFailed, job.Failed, func(id job.ID) command.Command { return &command.Retry{Job: id} }},
		{"retry dead letters", job.OutcomeFailed, job.Failed, func(id job.ID) command.Command { return &command.RetryDeadLetters{Jobs: []job.ID{id}} }},
	}
	for _, policy := range []job.WhenFull{job.CancelOldest, job.KeepNewest} {
		for _, tt := range cases {
			t.Run(policy.String()+"/"+tt.name, func(t *testing.T) {
				runWithHarness(t, Config{}, func(h *harness) {
					spec := concurrencyLimitedSpec("k", 1)
					spec.Concurrency[0].WhenFull = policy
					a := h.connectAgent("a", 10)
					old := h.submitJob(spec)
					end := &command.FinishAttempt{Job: old, Fence: a.acceptOnlyDispatch().Fence, Outcome: tt.outcome, NextState: tt.next}
					if tt.next == job.Scheduled {
						end.RunAt = job.TimeOf(time.Now().Add(time.Second))
					}
					a.releaseAttempt(old)
					h.mustApply(end)

					newer := h.submitJob(spec)
					a.acceptOnlyDispatch()
					if tt.requeue != nil {
						h.mustApply(tt.requeue(old))
					}
					h.advanceClock(2 * time.Second)
					if j := h.getJob(newer); !j.State.Active() || j.CancelRequested {
						h.t.Errorf("newer job has state %s and cancel requested = %t, want it active and not cancelled", j.State, j.CancelRequested)
					}
					if policy == job.KeepNewest { // this policy never cancels a job that has already run
						h.wantJobState(old, job.Pending)
					} else {
						h.wantJobState(old, job.Cancelled)
					}
				})
			})
		}
	}
}

func TestWhenFullAppliesToJobsThatAreNotInMemory(t *testing.T) {
	t.Parallel()
	for _, policy := range []job.WhenFull{job.DropWhenFull, job.KeepNewest, job.CancelOldest} {
		for _, cause := range []string{"spilled queue", "leader change"} {
			t.Run(policy.String()+"/"+cause, func(t *testing.T) {
				runWithHarness(t, Config{MaxGroupBytes: smallMaxGroupBytes}, func(h *harness) {
					spec := concurrencyLimitedSpec("k", 1)
					spec.Concurrency[0].WhenFull = policy
					a := h.connectAgent("a", 10)
					first := concurrencyLimitedSpec("k", 1) // has no when_full policy, so it gets a separate group
					running := h.submitJob(first)
					a.acceptOnlyDispatch()
					if cause == "spilled queue" {
						for i := range 100 {
							h.submitJob(model.Spec{Requires: fmt.Sprint("env=", i)})
						}
					} else {
						h.mustApply(&command.PauseQueue{Queue: job.DefaultQueue, Paused: true})
					}
					older, newer := h.submitJob(spec), h.submitJob(spec)
					if cause == "leader change" {
						h.restartTerm()
						a.announceSession()
						h.mustApply(&command.PauseQueue{Queue: job.DefaultQueue})
					}
					h.advanceClock(time.Second)
					h.wantJobState(older, job.Cancelled)
					if policy == job.DropWhenFull {
						h.wantJobState(newer, job.Cancelled)
					}
					if got := h.getJob(running).CancelRequested; got != (policy == job.CancelOldest) {
						h.t.Errorf("running job has cancel requested = %t, want the opposite", got)
					}
				})
			})
		}
	}
}

func TestDropDoesNotCancelARetry(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 10)
		a.sendHeartbeat()
		spec := model.Spec{Rate: []job.Rate{{Key: "k", N: 1, Per: 5 * job.Second, WhenFull: job.DropWhenFull}}}
		id := h.submitJob(spec)
		fence := a.acceptOnlyDispatch().Fence
		a.releaseAttempt(id)
		h.mustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeFailed, NextState: job.Pending})
		h.wantJobState(h.submitJob(spec), job.Cancelled)
		h.advanceClock(4 * time.Second)
		h.wantJobState(id, job.Pending)
		h.advanceClock(2 * time.Second)
		h.wantJobState(id, job.Dispatched)
	})
}
