package scheduler

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/prometheus/client_golang/prometheus"
)

// corruptTermState runs f under the term's lock, so that it can introduce an accounting error.
func (h *harness) corruptTermState(f func(t *leaderTerm)) {
	h.allowAuditRepairs = true
	tm := h.scheduler.activeTerm.Load()
	tm.withLockThenRunEffects(context.Background(), func(*deferredEffects) { f(tm) })
}

func (h *harness) wantOneAuditRepair(t *testing.T, want string) {
	t.Helper()
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.auditRepairs) != 1 || !strings.Contains(h.auditRepairs[0], want) {
		t.Errorf("got repairs %q, want one containing %q", h.auditRepairs, want)
	}
	h.auditRepairs = nil
}

func TestAuditRepairsAgentAccounting(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		wrong func(a *agent)
		want  string
	}{
		{"a leaked reservation", func(a *agent) { a.reservedDispatches++ }, "reserved count from 1 to 0"},
		{"a wrong count of finishing attempts", func(a *agent) { a.finishingAttempts-- }, "freed count from -1 to 0"},
		{"a wrong count of started attempts", func(a *agent) { a.startedAttempts = 3 }, "running count from 3 to 0"},
	} {
		t.Run(tt.name+" is repaired on the next heartbeat", func(t *testing.T) {
			reg := prometheus.NewRegistry()
			runWithHarness(t, Config{Registerer: reg}, func(h *harness) {
				x := h.connectAgent("x", 1)
				h.corruptTermState(func(tm *leaderTerm) {
					tt.wrong(tm.agents.byKey["x"])
					tm.credits.updateAvailability(tm.agents.byKey["x"])
				})
				id := h.submitJob(model.Spec{})
				x.sendHeartbeat()
				h.wantOneAuditRepair(t, tt.want)
				x.completeAttempt(x.acceptOnlyDispatch())
				h.wantJobState(id, job.Completed)
				families, err := reg.Gather()
				if err != nil {
					t.Fatal(err)
				}
				for _, f := range families {
					if f.GetName() == "orrery_scheduler_repairs_total" && f.GetMetric()[0].GetCounter().GetValue() == 1 {
						return
					}
				}
				t.Error("orrery_scheduler_repairs_total is not 1")
			})
		})
	}

	t.Run("a slot stays reserved while its dispatch is being committed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			tm := h.scheduler.activeTerm.Load()
			tm.withLockThenRunEffects(t.Context(), func(*deferredEffects) { tm.credits.reserveCredit(tm.agents.byKey["x"], "work", 1) })
			x.sendHeartbeat()
			tm.withLockThenRunEffects(t.Context(), func(*deferredEffects) { tm.credits.settleReservation(tm.agents.byKey["x"], tm.feedCursor.logIndex+1) })
			x.sendHeartbeat()
			if l, _ := h.scheduler.AgentLoad("x"); l.Credit != 0 {
				t.Errorf("got %+v", l)
			}
			tm.withLockThenRunEffects(t.Context(), func(*deferredEffects) { tm.credits.releaseCredit(tm.agents.byKey["x"]) })
		})
	})

	t.Run("an attempt that exists only in memory is removed", func(t *testing.T) {
		runWithHarness(t, Config{AuditInterval: 10 * time.Second}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.completeAttempt(x.acceptOnlyDispatch())
			h.advanceClock(11 * time.Second)
			h.corruptTermState(func(tm *leaderTerm) {
				tm.attempts.markDispatchAcked(tm.attempts.add(tm.agents.byKey["x"], h.getJob(id)))
			})
			h.advanceClock(10 * time.Second)
			if len(h.auditRepairs) != 0 {
				t.Errorf("got repairs %q after the first audit, want none", h.auditRepairs)
			}
			h.advanceClock(10 * time.Second)
			h.wantOneAuditRepair(t, "held count from 1 to 0")
		})
	})

	t.Run("jobs with large payloads are all audited", func(t *testing.T) {
		testenv.SkipIfShort(t)
		runWithHarness(t, Config{AuditInterval: 10 * time.Second}, func(h *harness) {
			x := h.connectAgent("x", 10)
			for range 10 {
				h.submitJob(model.Spec{Payload: job.JSON(`"` + strings.Repeat("x", 900_000) + `"`)})
				x.acceptOnlyDispatch()
			}
			for range 12 {
				h.advanceClock(2 * time.Second)
				x.sendHeartbeat()
			}
			if l, _ := h.scheduler.AgentLoad("x"); l.Held != 10 {
				t.Errorf("got %+v", l)
			}
		})
	})

	t.Run("an attempt that exists only in the store is restored", func(t *testing.T) {
		runWithHarness(t, Config{AuditInterval: 10 * time.Second}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			x.takeDispatches()
			h.corruptTermState(func(tm *leaderTerm) { tm.removeAttempt(tm.attempts.byJobID[id]) })
			h.advanceClock(21 * time.Second)
			h.wantOneAuditRepair(t, "held count from 0 to 1")
			h.advanceClock(20 * time.Second)
			x.completeAttempt(x.acceptOnlyDispatch())
			h.wantJobState(id, job.Completed)
		})
	})
}
