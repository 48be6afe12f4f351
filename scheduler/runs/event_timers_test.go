package runs

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const waitForPaid = "{wait: {event: {type: order.paid}}}"

// stallMatchers stops event matching, and returns a function that resumes it.
func (h *harness) stallMatchers() func() {
	slot := h.service.activeTerm.Load().eventWaits.matchSemaphore
	slot <- struct{}{}
	return func() { <-slot }
}

// delayCommits makes each proposal of the next leader take d.
func (h *harness) delayCommits(d time.Duration) {
	h.configure = func(c *Config) {
		c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			ctxutil.Sleep(ctx, d)
			return h.Propose(ctx, items...)
		}
	}
}

func TestCommitTimeDecidesBetweenEventAndTimer(t *testing.T) {
	const paid = "[" + waitForPaid + ", {set: in_time}]"
	race := func(rivals string) string { return "{mode: race, parallel: {paid: " + paid + ", " + rivals + "}}" }
	const delay = "expired: [{delay: 1m}, {set: expired}]"
	shapes := map[string]string{
		"delay":         "steps: [" + race(delay) + "]",
		"two waits":     "steps: [" + race(delay+", other: [{wait: {event: {type: order.lost}}}]") + "]",
		"rival timeout": "steps: [" + race("expired: [{steps: [{wait: {signal: go, timeout: 1m}}]}]") + "]",
		"race in loop":  "steps: [{foreach: [1], steps: [" + race(delay) + "]}]",
		"group timeout": "steps: [{timeout: 1m, steps: " + paid + "}]",
		"run timeout":   "timeout: 1m, steps: " + paid,
	}
	lags := map[string]func(h *harness) func(){
		"busy matcher":  (*harness).stallMatchers,
		"leader change": func(h *harness) func() { h.stopTerm(); return h.startTerm },
	}
	for shape, source := range shapes {
		for name, lag := range lags {
			t.Run(shape+"/"+name, func(t *testing.T) {
				runTestInBothModes(t, "{workflow: w, "+source+"}", func(h *harness) {
					late := h.startRun("{}")
					time.Sleep(40 * time.Second)
					inTime := h.startRun("{}")
					synctest.Wait()
					catchUp := lag(h)
					time.Sleep(40 * time.Second)
					h.emitEvent("order.paid", "1")
					time.Sleep(time.Minute)
					catchUp()
					synctest.Wait()
					for id, want := range map[job.ID]bool{inTime: true, late: false} {
						if r := h.getRun(id); !r.State.Ended() || strings.Contains(string(r.Output), "in_time") != want {
							h.t.Errorf("run %d is %s with output %s; want it ended, and event wins = %t", id, r.State, r.Output, want)
						}
					}
				})
			})
		}
	}
}

func TestCancelledParentDelaysNoCleanupTimer(t *testing.T) {
	const cleanup = "[{foreach: [1], steps: [{delay: 1s}, {wait: {event: {type: order.paid}, timeout: 1s, on_timeout: continue}}]}, {delay: 1s}]"
	runTestOnce(t, "{workflow: w, steps: [{timeout: 1m, workflow: child}]}", true, func(h *harness) {
		h.setWorkflow("undo", "steps: "+cleanup)
		h.setWorkflow("child", "on_failure: compensate, finally: "+cleanup+
			", steps: [{job: one, compensate: {workflow: undo}}, {foreach: [1], steps: [{delay: 1h, finally: "+cleanup+"}]}]")
		id := h.startRun("{}")
		h.executePendingJobs()
		time.Sleep(2 * time.Minute)
		h.wantWaitOutcome(id, job.RunFailed, "exceeded its timeout")
	})
}

// findRunWithStep returns the run in which a step has started, or nil. It searches the given run
// and its descendants, but only the first item of each loop.
func (h *harness) findRunWithStep(id job.ID, step string) *model.Run {
	r := h.getRun(id)
	for i := range r.Steps {
		st := &r.Steps[i]
		child := st.Run
		if st.Loop != nil {
			child = h.getRunItem(id, st.ID, 1).Child
		}
		if st.ID == step {
			return r
		}
		if child != 0 {
			if found := h.findRunWithStep(child, step); found != nil {
				return found
			}
		}
	}
	return nil
}

func TestTimerDoesNotOvertakeSignalOrVote(t *testing.T) {
	for wait, m := range map[string]model.RunMessage{
		"{id: w, wait: go}":     {Kind: model.RunSignal, Name: "go"},
		"{id: w, approval: ok}": {Kind: model.RunVote, Step: "w", Approve: true},
	} {
		sendAfter := func(d time.Duration) func(*harness, job.ID) {
			return func(h *harness, id job.ID) {
				h.stopTerm()
				time.Sleep(d)
				h.MustApply(&command.SendRunMessage{Run: id, Message: m})
				time.Sleep(time.Minute)
				h.startTerm()
			}
		}
		wantFirstBranchToWin(t, wait, "{delay: 1m}", sendAfter(0))
		wantFirstBranchToWin(t, "{delay: 1m}", wait, sendAfter(time.Minute))
	}
}

// Every iteration finds its event immediately, so the loop always has work that precedes the timer.
func TestNewIterationsDoNotDelayTimer(t *testing.T) {
	runTestOnce(t, `{workflow: w, timeout: 1m, steps: [{id: items, foreach: "${{ range(1000) }}", limit: 2, steps: [`+waitForPaid+`]}]}`, false, func(h *harness) {
		h.stopTerm()
		h.delayCommits(time.Second)
		h.startTerm()
		id := h.startRun("{}")
		time.Sleep(55 * time.Second)
		h.emitEvent("order.paid", "1")
		time.Sleep(time.Minute)
		if r := h.getRun(id); r.State != job.RunTimedOut {
			h.t.Errorf("the run is %s after %d items, want timed out", r.State, r.Step("items").Loop.Completed)
		}
	})
}

// A wait's deadline is computed before its transition is committed, but an event of the same
// transition gets the time of the commit.
func TestSlowCommitDoesNotHideEmittedEventFromWait(t *testing.T) {
	const paid = `[{emit: {type: order.paid}}, {id: paid, wait: {event: {type: order.paid}, timeout: 2s}}]`
	race := func(delay string) string {
		return "{mode: race, parallel: {paid: " + paid + ", expired: [{delay: " + delay + "}]}}"
	}
	for name, tc := range map[string]struct {
		step string
		want job.RunStepState
	}{
		"own timeout":   {"{steps: " + paid + "}", job.StepCompleted},
		"later rival":   {race("3s"), job.StepCompleted},
		"earlier rival": {race("1s"), job.StepCancelled},
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, steps: [{delay: 1s}, "+tc.step+"]}", func(h *harness) {
				h.stopTerm()
				h.delayCommits(5 * time.Second)
				h.startTerm()
				id := h.startRun("{}")
				time.Sleep(2 * time.Minute)
				h.wantCompleted(id)
				if got := h.getRun(id).Step("paid").State; got != tc.want {
					h.t.Errorf("the wait is %s, want %s", got, tc.want)
				}
			})
		})
	}
}

func TestLateEventReachesWaitThatSurvivesTimer(t *testing.T) {
	const source = "{workflow: w, steps: [{mode: race, parallel: {paid: [" + waitForPaid + "], slow: [{delay: 1m}, {delay: 1h}]}}]}"
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		time.Sleep(2 * time.Minute)
		h.emitEvent("order.paid", "1")
		h.startTerm()
		h.wantCompleted(id)
	})
}

// An "until" time that passes during a pause must not beat the work that the pause held back.
func TestUntilThatPassesDuringPause(t *testing.T) {
	until := func(d string) string { return `{until: "${{ run.started_at + duration('` + d + `') }}"}` }
	for _, winner := range []string{waitForPaid + ", {set: 0}", until("50s")} {
		wantFirstBranchToWin(t, winner, until("1m"), func(h *harness, id job.ID) {
			h.sendRunMessage(id, model.RunPause, "")
			time.Sleep(time.Second)
			h.emitEvent("order.paid", "1")
			time.Sleep(time.Minute)
			h.sendRunMessage(id, model.RunResume, "")
		})
	}
}

func TestOverdueTimersFireInOrder(t *testing.T) {
	wantFirstBranchToWin(t, "{delay: 50s}", "{delay: 1m}", func(h *harness, _ job.ID) {
		h.stopTerm()
		time.Sleep(time.Minute)
		h.startTerm()
	})
}

func TestEarlierStepTimerFiresBeforeRunTimeout(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, timeout: 1m, steps: [{delay: 50s}, {set: 1}]}", func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		time.Sleep(2 * time.Minute)
		h.startTerm()
		h.wantStateSoon(id, job.RunCompleted)
	})
}

// wantFirstBranchToWin starts a race between two lists of steps, and calls f after 30 seconds.
func wantFirstBranchToWin(t *testing.T, first, rival string, f func(h *harness, id job.ID)) {
	t.Helper()
	runTestInBothModes(t, "{workflow: w, steps: [{mode: race, parallel: {rival: ["+rival+"], first: ["+first+", {set: 1}]}}]}", func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(30 * time.Second)
		f(h, id)
		time.Sleep(10 * time.Second)
		if r := h.getRun(id); string(r.Output) != `{"first":1}` {
			h.t.Errorf("%s did not win; the steps are %+v", first, r.Steps)
		}
	})
}
