package scheduler

import (
	"maps"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// checkCounters fails the test if the idle leader has leaked or miscounted a slot, a unit or an attempt.
// The harness calls it before a term's state is discarded.
func (h *harness) checkCounters() {
	synctest.Wait()
	t := h.scheduler.loadedTerm()
	if t == nil || len(h.logMu) > 0 { // a dispatch that is being committed has a tentative charge
		return
	}
	stored, held := h.storedAttempts(), map[job.ID]job.Fence{}
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, att := range t.attempts.byJobID {
		held[id] = att.fence
	}
	if !maps.Equal(held, stored) {
		h.t.Errorf("the leader has the attempts %v, but the store has %v", held, stored)
	}
	h.checkAgentCounters(t)
	h.checkLimitCounters(t)
}

func (h *harness) storedAttempts() map[job.ID]job.Fence {
	fences := map[job.ID]job.Fence{}
	err := h.machine.Flush(h.t.Context())
	if err == nil {
		err = newMachineAdapter(h.machine).EachActiveJob(h.t.Context(), func(row *model.Job) error {
			if row.HeldOutcome == nil { // a held job has no attempt on the leader
				fences[row.ID] = row.Fence
			}
			return nil
		})
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return fences
}

func (h *harness) wantCount(owner model.Key, counter string, got, want int) {
	if got != want {
		h.t.Errorf("%s: %s is %d, want %d", owner, counter, got, want)
	}
}

func (h *harness) checkAgentCounters(t *leaderTerm) {
	attempts, inflightKiB := 0, 0
	for key, a := range t.agents.byKey {
		finishing, started, unreported, unackedKiB := 0, 0, 0, 0
		for _, att := range a.attempts {
			if att.slotFreed {
				finishing++
			}
			if att.startedAt != 0 {
				started++
			}
			if att.heartbeatsUntilReported > 0 && !att.slotFreed {
				unreported++
			}
			unackedKiB += att.unackedKiB
		}
		h.wantCount(key, "tentativeDispatches", a.tentativeDispatches, 0)
		h.wantCount(key, "finishingAttempts", a.finishingAttempts, finishing)
		h.wantCount(key, "startedAttempts", a.startedAttempts, started)
		h.wantCount(key, "unreportedAttempts", a.unreportedAttempts, unreported)
		h.wantCount(key, "unackedKiB", a.unackedKiB, unackedKiB)
		h.checkShareCounters(a)
		h.checkUnitCounters(a)
		attempts, inflightKiB = attempts+len(a.attempts), inflightKiB+unackedKiB
	}
	h.wantCount("all agents", "the number of attempts", attempts, len(t.attempts.byJobID))
	h.wantCount("all agents", "inflightKiB", t.credits.inflightKiB, inflightKiB)
}

func (h *harness) checkUnitCounters(a *agent) {
	var want agentUnits
	for _, att := range a.attempts {
		if att.units != nil && !att.slotFreed {
			want.used = addUnits(want.used, att.constraints.resources, 1)
		}
	}
	if !maps.Equal(a.units.used.Map(), want.used.Map()) {
		h.t.Errorf("%s: the used units are %v, want %v", a.key, a.units.used, want.used)
	}
}

func (h *harness) checkShareCounters(a *agent) {
	if a.shares == nil {
		return
	}

	inflight, untimed := map[model.Key]int{}, map[model.Key]int{}
	for _, att := range a.attempts {
		if att.slotFreed {
			continue
		}
		inflight[att.queue]++
		if att.isUntimed() {
			untimed[att.queue]++
		}
	}
	for queue, s := range a.shares.byQueue {
		h.wantCount(queue, "inflight", s.inflight, inflight[queue])
		h.wantCount(queue, "untimed", s.untimed, untimed[queue])
		h.wantCount(queue, "tentative", s.tentative, 0)
	}
}

func (h *harness) checkLimitCounters(t *leaderTerm) {
	units := map[model.Key]int{}
	for _, att := range t.attempts.byJobID {
		if att.constraints != nil {
			for _, c := range att.constraints.semaphoreClaims {
				units[c.key] += c.unitsPerJob
			}
		}
	}
	for key, s := range t.limiters.semaphores {
		h.wantCount(key, "runningUnits", s.runningUnits, units[key])
		h.wantCount(key, "tentativeUnits", s.tentativeUnits, 0)
	}
	for key, l := range t.limiters.rateLimiters {
		h.wantCount(key, "tentativeDispatches", l.tentativeDispatches, 0)
	}
}
