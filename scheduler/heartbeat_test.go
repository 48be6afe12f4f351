package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestLease(t *testing.T) {
	t.Parallel()
	t.Run("expiry requeues the job exactly once and another agent completes it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			y := h.connectAgent("y", 1)
			x.skipHeartbeats = true
			h.advanceClock(14 * time.Second)
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(2 * time.Second)
			again := y.acceptOnlyDispatch()
			if again.Job != id || again.Fence <= d.Fence || again.Attempt != 2 {
				t.Fatalf("got dispatch %+v, want the attempt that follows %+v", again, d)
			}
			if x.closeErr == nil || x.closeErr.Code != "lease_expired" {
				t.Errorf("session closed with %+v, want lease_expired", x.closeErr)
			}
			y.completeAttempt(again)
			j := h.wantJobState(id, job.Completed)
			if len(j.Attempts) != 2 || j.Lost != 1 || j.Failures != 0 || j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("got %d attempts with %d lost, want 2 with 1 lost: %+v", len(j.Attempts), j.Lost, j.Attempts)
			}
			if row, _ := h.machine.Agent("x"); row.Status != job.AgentLost {
				t.Errorf("agent status is %s, want lost", row.Status)
			}
		})
	})

	t.Run("a late result of a lost attempt is rejected with a reason", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.skipHeartbeats = true
			h.advanceClock(16 * time.Second)
			h.wantJobState(id, job.Pending)
			x.connect()
			if a := x.sendResult(d, "completed", nil); a == nil || a.Accepted || a.Reason == "" {
				t.Errorf("got acknowledgment %+v, want a rejection with a reason", a)
			}
		})
	})

	t.Run("a hello renews the lease", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.acceptOnlyDispatch()
			x.skipHeartbeats = true
			h.advanceClock(14 * time.Second)
			x.connect()
			x.skipHeartbeats = true
			h.advanceClock(14 * time.Second)
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(2 * time.Second)
			h.wantJobState(id, job.Pending)
		})
	})

	t.Run("heartbeats renew the lease", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.acceptOnlyDispatch()
			h.advanceClock(5 * time.Minute)
			h.wantJobState(id, job.Running)
		})
	})

	t.Run("a job can request a longer lease than its agent has", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 2)
			longLease, plain := h.submitJob(model.Spec{Lease: job.Minute}), h.submitJob(model.Spec{})
			for _, d := range x.takeDispatches() {
				x.holdAttempt(d)
				x.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			}
			x.skipHeartbeats = true
			h.advanceClock(16 * time.Second)
			h.wantJobState(longLease, job.Dispatched)
			h.wantJobState(plain, job.Pending)
			h.advanceClock(40 * time.Second)
			h.wantJobState(longLease, job.Dispatched)
			h.advanceClock(10 * time.Second)
			h.wantJobState(longLease, job.Pending)
		})
	})

	t.Run("an agent keeps a job with a long lease across a disconnection", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Lease: 10 * job.Minute})
			d := x.acceptOnlyDispatch()
			x.disconnect()
			h.advanceClock(time.Minute)
			x.connect()
			h.advanceClock(11 * time.Minute)
			x.completeAttempt(d)
			if j := h.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("got %d attempts, want 1", len(j.Attempts))
			}
		})
	})

	t.Run("a job fails after too many lost attempts", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			const maxLost = 5 // the default
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 2})
			for range maxLost {
				x.acceptOnlyDispatch()
				x.skipHeartbeats = true
				h.advanceClock(20 * time.Second)
				h.wantJobState(id, job.Pending)
				x.assignedList = nil
				x.connect()
			}
			x.skipHeartbeats = true
			h.advanceClock(20 * time.Second)
			j := h.wantJobState(id, job.Failed)
			if j.Error.Kind != "lost" || j.Lost != maxLost+1 || j.Failures != 0 {
				t.Errorf("unexpected error %+v after %d lost attempts", j.Error, j.Lost)
			}
		})
	})

	t.Run("a lost attempt fails an at-most-once job", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			x.acceptOnlyDispatch()
			x.skipHeartbeats = true
			h.advanceClock(20 * time.Second)
			if j := h.wantJobState(id, job.Failed); j.Error.Kind != "lost" {
				t.Errorf("got %+v", j.Error)
			}
		})
	})

	t.Run("a job with a cancel request is cancelled when its attempt is lost", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.acceptOnlyDispatch()
			x.disconnect()
			h.mustApply(&command.Cancel{Job: id})
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(20 * time.Second)
			h.wantJobState(id, job.Cancelled)
		})
	})
}

func TestHeartbeat(t *testing.T) {
	t.Parallel()
	t.Run("an attempt that the agent no longer has is lost", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.advanceClock(3 * time.Second)
			x.releaseAttempt(d.Job)
			x.sendHeartbeat()
			h.advanceClock(2 * time.Second)
			if j := h.getJob(id); j.Attempts[0].Outcome != job.OutcomeLost || len(j.Attempts) != 2 {
				t.Errorf("got %+v", j.Attempts)
			}
		})
	})

	for name, c := range map[string]struct {
		process   string
		newLeader bool
	}{
		"a reconnect is not reported as a restart":      {},
		"a lost attempt reports the agent's restart":    {process: "second"},
		"a new leader also reports the agent's restart": {process: "second", newLeader: true},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				x := h.connectAgent("x", 1)
				id := h.submitJob(model.Spec{MaxAttempts: 1, InitialLease: 5 * job.Minute})
				x.acceptOnlyDispatch()
				h.advanceClock(3 * time.Second)
				x.disconnect()
				if c.newLeader {
					h.restartTerm()
				}
				h.advanceClock(time.Minute)

				x.dropAllAttempts()
				x.seenSeq = 0
				x.hello.Process = c.process
				connectedAt := time.Now().UTC().Format(time.RFC3339)
				x.connect()
				h.advanceClock(10 * time.Second)

				got := h.wantJobState(id, job.Failed).Error.Message
				reportsRestart := strings.Contains(got, "restarted, and its new process connected at "+connectedAt)
				if want := c.process != ""; reportsRestart != want {
					t.Errorf("got %q, want a restart at %s: %t", got, connectedAt, want)
				}
			})
		})
	}

	t.Run("a lost attempt reports the agent's shutdown", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			x.acceptOnlyDispatch()
			x.sendMessages(wire.Message{Drain: &wire.Drain{}})
			h.advanceClock(3 * time.Second)

			x.dropAllAttempts()
			h.advanceClock(10 * time.Second)
			if got := h.wantJobState(id, job.Failed).Error.Message; !strings.Contains(got, "shut down") {
				t.Errorf("got %q, want a shutdown as the cause", got)
			}
		})
	})

	t.Run("an attempt that the agent does not own is dropped", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			y := h.connectAgent("y", 1)
			h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			foreign := wire.AssignedAttempt{Job: d.Job, Fence: d.Fence}
			y.assignedList = []wire.AssignedAttempt{foreign, {Job: 999, Fence: 1}}
			beat := y.sendHeartbeat()
			if beat == nil || len(beat.RevokedAttempts) != 2 || beat.RevokedAttempts[0] != foreign {
				t.Errorf("got %+v", beat)
			}
		})
	})

	t.Run("an unknown session is closed so that the agent reconnects", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			x.sendEnvelope(wire.Envelope{CloseSessionError: &wire.Error{}})
			x.sendHeartbeat()
			if x.closeErr == nil || x.closeErr.Code != "unknown_session" || x.closeErr.Fatal {
				t.Errorf("got %+v", x.closeErr)
			}
		})
	})

	t.Run("a heartbeat that reaches a new leader before the announcement does not close the session", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			h.restartTerm()
			if beat := x.sendHeartbeat(); beat != nil || x.closeErr != nil {
				t.Fatalf("before the announcement: got acknowledgment %+v and close error %+v, want neither", beat, x.closeErr)
			}
			if x.announceSession() == nil || x.sendHeartbeat() == nil {
				t.Error("got no welcome or heartbeat acknowledgment after the announcement")
			}
		})
	})

	t.Run("a long attempt is recorded as running without a start message", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.acceptOnlyDispatch()
			h.advanceClock(12 * time.Second)
			h.wantJobState(id, job.Running)
		})
	})

	t.Run("an attempt queued at the agent is not recorded as running", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.acceptOnlyDispatch()
			x.assignedList[0].NotStarted = true
			h.advanceClock(30 * time.Second)
			h.wantJobState(id, job.Dispatched)
			if l, ok := h.scheduler.AgentLoad("x"); !ok || l.Waiting != 1 || l.Assigned != 1 || l.Credit != 0 || !l.Connected || l.LastHeartbeat == 0 {
				t.Errorf("got %+v", l)
			}
		})
	})
}
