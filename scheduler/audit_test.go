package scheduler

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/prometheus/client_golang/prometheus"
)

// corruptTermState puts a mistake into what the leader counts.
func (h *harness) corruptTermState(f func(t *term)) {
	h.allowRepairs = true
	tm := h.scheduler.term.Load()
	tm.withLock(context.Background(), func(*effects) { f(tm) })
}

func (h *harness) wantRepairs(t *testing.T, want string) {
	t.Helper()
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.repairs) != 1 || !strings.Contains(h.repairs[0], want) {
		t.Errorf("found %q, want one with %q", h.repairs, want)
	}
	h.repairs = nil
}

func TestAudit(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		wrong func(a *agent)
		want  string
	}{
		{"a reservation that nobody gave back", func(a *agent) { a.reservedCount++ }, "reserved was 1 and is 0"},
		{"a slot that was never taken again", func(a *agent) { a.finishingCount-- }, "freed was -1 and is 0"},
		{"a handler that does not run", func(a *agent) { a.runningCount = 3 }, "running was 3 and is 0"},
	} {
		t.Run(tt.name+" is found with the next heartbeat, and the agent gets work", func(t *testing.T) {
			reg := prometheus.NewRegistry()
			runTest(t, Config{Registerer: reg}, func(b *harness) {
				x := b.connectAgent("x", 1)
				b.corruptTermState(func(tm *term) {
					tt.wrong(tm.agents.byKey["x"])
					tm.credits.updateAvailability(tm.agents.byKey["x"])
				})
				id := b.submit(job.Spec{})
				x.sendHeartbeat()
				b.wantRepairs(t, tt.want)
				x.complete(x.acceptOne())
				b.wantState(id, job.Completed)
				families, err := reg.Gather()
				if err != nil {
					t.Fatal(err)
				}
				for _, f := range families {
					if f.GetName() == "orrery_scheduler_repairs_total" && f.GetMetric()[0].GetCounter().GetValue() == 1 {
						return
					}
				}
				t.Error("it is not counted")
			})
		})
	}

	t.Run("a slot is not given back while its dispatch is being recorded", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			tm := b.scheduler.term.Load()
			tm.withLock(t.Context(), func(*effects) { tm.credits.reserve(tm.agents.byKey["x"], 1) })
			x.sendHeartbeat()
			tm.withLock(t.Context(), func(*effects) { tm.credits.settleReservation(tm.agents.byKey["x"], tm.feed.index+1) })
			x.sendHeartbeat()
			if l, _ := b.scheduler.AgentLoad("x"); l.Credit != 0 {
				t.Errorf("got %+v", l)
			}
			tm.withLock(t.Context(), func(*effects) { tm.credits.release(tm.agents.byKey["x"]) })
		})
	})

	t.Run("an attempt that only the leader knows is let go", func(t *testing.T) {
		runTest(t, Config{AuditInterval: 10 * time.Second}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			x.complete(x.acceptOne())
			b.advance(11 * time.Second)
			b.corruptTermState(func(tm *term) { tm.attempts.acknowledge(tm.attempts.add(tm.agents.byKey["x"], b.job(id))) })
			b.advance(10 * time.Second)
			if len(b.repairs) != 0 {
				t.Errorf("found %q at once", b.repairs)
			}
			b.advance(10 * time.Second)
			b.wantRepairs(t, "held was 1 and is 0")
		})
	})

	t.Run("all that is recorded is read, however large", func(t *testing.T) {
		runTest(t, Config{AuditInterval: 10 * time.Second}, func(b *harness) {
			x := b.connectAgent("x", 10)
			for range 10 {
				b.submit(job.Spec{Payload: job.JSON(`"` + strings.Repeat("x", 900_000) + `"`)})
				x.acceptOne()
			}
			for range 12 {
				b.advance(2 * time.Second)
				x.sendHeartbeat()
			}
			if l, _ := b.scheduler.AgentLoad("x"); l.Held != 10 {
				t.Errorf("got %+v", l)
			}
		})
	})

	t.Run("an attempt that only the log knows is found", func(t *testing.T) {
		runTest(t, Config{AuditInterval: 10 * time.Second}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submit(job.Spec{})
			x.takeDispatches()
			b.corruptTermState(func(tm *term) { tm.removeAttempt(tm.attempts.byID[id]) })
			b.advance(21 * time.Second)
			b.wantRepairs(t, "held was 0 and is 1")
			b.advance(20 * time.Second)
			x.complete(x.acceptOne())
			b.wantState(id, job.Completed)
		})
	})
}
