package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func (f *fakeAgent) rejectAsLate(d *wire.Dispatch) {
	f.releaseAttempt(d.Job)
	f.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
}

func TestRejectedAttemptIsRefunded(t *testing.T) {
	t.Parallel()
	for _, leaderChange := range []string{"none", "before rejection", "after rejection"} {
		t.Run(leaderChange, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.connectAgent("a", 10)
				a.sendHeartbeat()
				changeLeader := func(when string) {
					if when == leaderChange {
						h.restartTerm()
						a.announceSession()
						a.sendHeartbeat()
					}
				}
				spec := model.Spec{Rate: []job.Rate{{Key: "k", N: 1, Per: job.Hour, WhenFull: job.DropWhenFull}}}
				id := h.submitJob(spec)
				d := a.acceptOnlyDispatch()
				a.assignedList[0].NotStarted = true
				h.advanceClock(1500 * time.Millisecond)
				changeLeader("before rejection")
				a.rejectAsLate(d)
				changeLeader("after rejection")
				h.advanceClock(1500 * time.Millisecond)
				if j := h.getJob(id); j.State != job.Dispatched || len(j.Attempts) != 2 {
					t.Fatalf("job is %s after %d attempts, want a second dispatch", j.State, len(j.Attempts))
				}
				h.wantJobState(h.submitJob(spec), job.Cancelled) // the second dispatch was charged
			})
		})
	}
}

func TestNoRefundAfterALaterStart(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 10)
		a.sendHeartbeat()
		spec := model.Spec{Rate: []job.Rate{{Key: "k", N: 1, Per: 3 * job.Second}}}
		id := h.submitJob(spec)
		d := a.acceptOnlyDispatch()
		h.advanceClock(3100 * time.Millisecond)
		h.submitJob(spec)
		a.acceptOnlyDispatch()
		a.rejectAsLate(d)
		h.advanceClock(2 * time.Second)
		h.wantJobState(id, job.Pending)
	})
}

// The event feed can report a dispatch, and the agent can reject it, before the dispatch's proposal returns.
func TestRefundBeforeTheProposalReturns(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 10)
		a.sendHeartbeat()

		var finishProposal func()
		prepareAndStall := func(items []command.Item) func([]command.Result, error) {
			finish := h.scheduler.PrepareEntry(items)
			return func(results []command.Result, err error) { finishProposal = func() { finish(results, err) } }
		}
		spec := specWithTestDefaults(model.Spec{Rate: []job.Rate{{Key: "k", N: 1, Per: job.Hour}}})
		h.logMu.Lock()
		results, err := h.logSequencer.Apply(h.t, h.machine, prepareAndStall, []command.Item{{Command: &command.Submit{Spec: spec}}})
		h.logMu.Unlock()
		if err != nil || !results[0].Dispatched {
			h.t.Fatalf("got %+v, %v; want a job that is dispatched in the same entry", results, err)
		}
		synctest.Wait()

		a.rejectAsLate(a.acceptOnlyDispatch())
		finishProposal()
		h.advanceClock(2 * minRejectBackoff)
		if j := h.getJob(results[0].Job); j.State != job.Dispatched || len(j.Attempts) != 2 {
			h.t.Errorf("job is %s after %d attempts, want a second dispatch", j.State, len(j.Attempts))
		}
	})
}
