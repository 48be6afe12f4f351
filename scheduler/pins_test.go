package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// upgrade reconnects the agent with a handler that pins its jobs to the version.
func (f *fakeAgent) upgrade(version string) *fakeAgent {
	f.hello.Capabilities = []job.Capability{{Type: "work", Version: version, Pin: true}}
	f.connect()
	return f
}

// suspendNewJob submits a job that goes to the agent and sleeps for a second.
func (f *fakeAgent) suspendNewJob(spec model.Spec) job.ID {
	id := f.harness.submitJob(spec)
	f.suspendFor(f.acceptOnlyDispatch(), job.Second)
	return id
}

func (h *harness) wantPin(id job.ID, state job.State, version string) {
	h.t.Helper()
	if got := h.wantJobState(id, state).PinnedVersion; got != version {
		h.t.Errorf("job %d is pinned to %q, want %q", id, got, version)
	}
}

func repin(id job.ID, version string) command.Command {
	return &command.EditJob{Job: id, Change: job.JobChange{PinnedVersion: version}}
}

var pinnedOnlyCordon = &command.CordonAgents{IDs: []string{"a"}, Cordoned: true, PinnedOnly: true}

func TestPinnedJobWaitsForItsVersion(t *testing.T) {
	t.Parallel()
	for _, spec := range []model.Spec{{}, {Requires: "id=*"}, {Placement: "sticky k"}, {FairnessKey: "k"}} {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5).upgrade("1")
			id := a.suspendNewJob(spec)
			a.upgrade("2")
			h.advanceClock(2 * time.Second)
			h.restartTerm()
			a.announceSession()
			if reasons, _ := h.scheduler.Explain(h.t.Context(), id); len(reasons) != 1 || reasons[0].Kind != api.ReasonVersionGone {
				h.t.Errorf("Explain() = %+v, want one VersionGone reason", reasons)
			}
			b := h.connectAgent("b", 1).upgrade("1")
			b.completeAttempt(b.acceptOnlyDispatch())
			h.wantPin(id, job.Completed, "")
		})
	}
}

func TestPinning(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(h *harness, a *fakeAgent){
		"a job without progress loses its pin": func(h *harness, a *fakeAgent) {
			id := h.submitJob(model.Spec{})
			h.wantPin(id, job.Dispatched, "1")
			a.sendSnoozeResult(a.acceptOnlyDispatch(), job.Minute)
			h.wantPin(id, job.Scheduled, "")
		},
		"a retry that discards all progress removes the pin": func(h *harness, a *fakeAgent) {
			id := a.suspendNewJob(model.Spec{})
			h.mustApply(&command.Cancel{Job: id}, pinnedOnlyCordon, &command.Retry{Job: id, From: "nap"})
			h.wantPin(id, job.Pending, "")
			a.upgrade("2")
			h.wantPin(id, job.Dispatched, "2")
		},
		"a retry that keeps progress keeps the pin": func(h *harness, a *fakeAgent) {
			id := a.suspendNewJob(model.Spec{})
			a.upgrade("2")
			h.mustApply(&command.Cancel{Job: id}, &command.Retry{Job: id})
			h.wantPin(id, job.Pending, "1")
		},
		"a pinned-only cordon lasts until an upgrade": func(h *harness, a *fakeAgent) {
			old := a.suspendNewJob(model.Spec{})
			h.mustApply(pinnedOnlyCordon)
			fresh := h.submitJob(model.Spec{})
			a.connect()
			h.advanceClock(2 * time.Second)
			a.completeAttempt(a.acceptOnlyDispatch())
			h.wantJobState(old, job.Completed)
			h.wantJobState(fresh, job.Pending)
			a.upgrade("2")
			h.wantPin(fresh, job.Dispatched, "2")
		},
		"a full cordon takes precedence": func(h *harness, a *fakeAgent) {
			id := a.suspendNewJob(model.Spec{})
			h.mustApply(pinnedOnlyCordon)
			h.mustApply(&command.CordonAgents{IDs: []string{"a"}, Cordoned: true}, pinnedOnlyCordon)
			h.advanceClock(2 * time.Second)
			h.wantJobState(id, job.Pending)
		},
		"an edit moves a pending job": func(h *harness, a *fakeAgent) {
			id := a.suspendNewJob(model.Spec{})
			a.upgrade("2")
			h.advanceClock(2 * time.Second)
			h.mustApply(repin(id, "3"))
			outdated := &command.Dispatch{Job: id, ExpectedPin: "1", Assign: command.Assignment{Agent: "a"}}
			if r, err := h.propose(h.t.Context(), command.Item{Command: outdated}); err != nil || r[0].Err == nil {
				h.t.Fatalf("a dispatch for the previous pin returned %+v, %v; want a rejection", r, err)
			}
			h.mustApply(repin(id, job.Unpinned))
			h.wantPin(id, job.Dispatched, "2")
			if groups := h.scheduler.activeTerm.Load().readyGroups.groupsByPin; groups["1"]+groups["3"] > 0 {
				h.t.Errorf("the groups of previous pins remain: %v", groups)
			}
		},
		"a dispatch that was decided before an upgrade is not sent": func(h *harness, a *fakeAgent) {
			for _, previous := range []string{"", "0"} {
				id := h.submitJob(model.Spec{RunAt: h.machine.Now().Add(job.Hour)})
				h.mustApply(&command.Promote{Job: id}, &command.Dispatch{Job: id, Assign: command.Assignment{Agent: "a", PinVersion: previous}})
				h.wantPin(id, job.Dispatched, "1")
				a.completeAttempt(a.acceptOnlyDispatch())
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) { test(h, h.connectAgent("a", 5).upgrade("1")) })
		})
	}
}

// At cluster version 1, a retry leaves the pin on a job without progress, and every dispatch of the job is rejected.
func TestJobWithLeftoverPinStartsAtVersion2(t *testing.T) {
	t.Parallel()
	runAtVersion1(t, func(h *harness) {
		a := h.connectAgent("a", 5).upgrade("1")
		id := a.suspendNewJob(model.Spec{})
		h.mustApply(&command.Cancel{Job: id}, &command.Retry{Job: id, From: "nap"})
		a.upgrade("2")
		h.advanceClock(rejectedJobRecheckDelay)
		h.wantPin(id, job.Pending, "1")

		h.mustApply(&command.Migrate{ToVersion: 2})
		h.advanceClock(rejectedJobRecheckDelay)
		h.wantPin(id, job.Dispatched, "2")
		a.completeAttempt(a.acceptOnlyDispatch())
	})
}
