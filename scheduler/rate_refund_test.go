package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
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
