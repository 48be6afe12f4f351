package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestPausedLimitKeyBlocksDispatch(t *testing.T) {
	t.Parallel()
	for name, spec := range map[string]model.Spec{
		"concurrency": concurrencyLimitedSpec("tenant:a", 5),
		"rate":        {Rate: []job.Rate{{Key: "tenant:a", N: 1000, Per: job.Second}}},
		"tenant":      {FairnessKey: "tenant:a"},
	} {
		for _, key := range []string{"tenant:a", "tenant:*"} {
			t.Run(name+" by "+key, func(t *testing.T) {
				runWithHarness(t, Config{}, func(h *harness) {
					a := h.connectAgent("x", 9)
					h.wantJobState(h.submitJob(spec), job.Dispatched)
					h.propose(t.Context(), command.Item{Actor: "ci", Command: &command.PauseLimit{Key: key, Paused: true, Reason: "moving"}})
					h.advanceClock(time.Second)
					id := h.submitJob(spec)
					h.wantJobState(h.submitJob(concurrencyLimitedSpec("other", 5)), job.Dispatched) // other keys are not blocked
					h.wantJobState(id, job.Pending)
					row, _ := h.machine.Limit(model.Key(key))
					want := "limit " + key + " has been paused since " + row.Paused.At.String() + " by ci: moving"
					reasons, err := h.scheduler.Explain(h.t.Context(), id)
					if err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonKeyPaused || reasons[0].Text != want {
						t.Errorf("Explain() = %+v, %v; want %s", reasons, err, want)
					}
					h.restartTerm() // the pause survives a leader change
					a.announceSession()
					h.advanceClock(time.Second)
					h.wantJobState(id, job.Pending)
					h.mustApply(&command.PauseLimit{Key: key})
					h.wantJobState(id, job.Dispatched)
				})
			})
		}
	}
}

// TestPauseBetweenDecisionAndCommit commits a pause while a dispatch is being proposed. The job
// must stay pending until the pause ends.
func TestPauseBetweenDecisionAndCommit(t *testing.T) {
	t.Parallel()
	for name, pause := range map[string]func(on bool) command.Command{
		"queue": func(on bool) command.Command { return &command.PauseQueue{Queue: "default", Paused: on} },
		"type":  func(on bool) command.Command { return &command.PauseJobType{Name: "work", Paused: on} },
		"limit": func(on bool) command.Command { return &command.PauseLimit{Key: "a", Paused: on} },
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				id := h.submitJob(concurrencyLimitedSpec("a", 5))
				overtaken := false
				h.setProposeHook(func(items []command.Item) error {
					if _, ok := items[0].Command.(*command.Dispatch); !ok || overtaken {
						return nil
					}
					overtaken = true
					h.logMu.Unlock()
					defer h.logMu.Lock()
					_, err := h.propose(t.Context(), command.Item{Command: pause(true)})
					return err
				})
				h.connectAgent("x", 1)
				h.advanceClock(time.Second)
				if h.wantJobState(id, job.Pending); !overtaken {
					t.Fatal("no dispatch was proposed")
				}
				h.mustApply(pause(false))
				h.wantJobState(id, job.Dispatched)
			})
		})
	}
}
