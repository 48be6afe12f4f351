package runs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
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

// nestedTimerShapes returns workflows in which a timer of one minute competes with the given wait.
// In most of them, the two are in different runs. The workflows "waits" and "sleeps" are children.
// The job "in_time" is submitted if the wait completes, and "expired" if the rival delay does.
func nestedTimerShapes(wait string) (shapes, children map[string]string) {
	const inTime, expired = "{job: in_time}", "{job: expired}"
	loop := func(steps string) string { return "{foreach: [1], steps: [" + steps + "]}" }
	race := func(paid, rival string) string {
		return "steps: [{id: race, mode: race, parallel: {paid: [" + paid + ", {set: 1}], expired: [" + rival + "]}}, " +
			`{if: "${{ has(steps.race.output.paid) }}", steps: [` + inTime + "], else: [" + expired + "]}]"
	}
	return map[string]string{
		"same run":              race(wait, "{delay: 1m}"),
		"wait in loop":          race(loop(wait), "{delay: 1m}"),
		"wait in nested loops":  race(loop(loop(wait)), "{delay: 1m}"),
		"wait in child":         race("{workflow: waits}", "{delay: 1m}"),
		"delay in loop":         race(wait, loop("{delay: 1m}")),
		"delay in child":        race(wait, "{workflow: sleeps}"),
		"both nested":           race(loop("{workflow: waits}"), loop("{workflow: sleeps}")),
		"loop timeout":          "steps: [{timeout: 1m, foreach: [1], steps: [" + wait + "], catch: [{steps: [" + expired + "]}]}, " + inTime + "]",
		"retried group timeout": "steps: [{timeout: 1m, retry: {max_attempts: 2, except: [timeout]}, steps: [" + wait + "], catch: [{steps: [" + expired + "]}]}, " + inTime + "]",
		"child timeout":         "steps: [{timeout: 1m, workflow: waits, catch: [{steps: [" + expired + "]}]}, " + inTime + "]",
	}, map[string]string{"waits": "steps: [" + wait + "]", "sleeps": "steps: [{delay: 1m}]"}
}

// runNestedTimerTest runs f for each shape. It then checks which job the run has submitted.
func runNestedTimerTest(t *testing.T, wait, wantJob string, f func(h *harness, id job.ID)) {
	t.Helper()
	shapes, children := nestedTimerShapes(wait)
	for shape, source := range shapes {
		t.Run(shape, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, steps: [{log: replaced}]}", true, func(h *harness) {
				for name, child := range children {
					h.setWorkflow(name, child)
				}
				h.setWorkflow("w", source)
				id := h.startRun("{}")
				time.Sleep(30 * time.Second)
				f(h, id)
				time.Sleep(10 * time.Second)
				if jobs := h.executePendingJobs(); len(jobs) != 1 || jobs[0].Type != wantJob {
					h.t.Errorf("%d jobs were submitted, want only %s; the steps are %+v", len(jobs), wantJob, h.getRun(id).Steps)
				}
			})
		})
	}
}

func TestCommitTimeDecidesAcrossRuns(t *testing.T) {
	for want, emitAfter := range map[string]time.Duration{"in_time": 0, "expired": 31 * time.Second} {
		t.Run(want, func(t *testing.T) {
			runNestedTimerTest(t, waitForPaid, want, func(h *harness, _ job.ID) {
				catchUp := h.stallMatchers()
				time.Sleep(emitAfter)
				h.emitEvent("order.paid", "1")
				time.Sleep(33*time.Second - emitAfter) // past the deadline, but within maxHoldTime
				catchUp()
			})
		})
	}
}

func TestLoserInAnotherRunStartsNoStep(t *testing.T) {
	const forbidden = "{id: forbidden, job: one}"
	loop := func(steps string) string { return "{foreach: [1], steps: [" + steps + "]}" }
	race := func(a, b string) string { return "{mode: race, parallel: {a: [" + a + "], b: [" + b + "]}}" }
	for name, tc := range map[string]struct {
		step      string
		emitAfter time.Duration
	}{
		"delay after event":        {race(loop(waitForPaid), loop(loop("{delay: 1m}, "+forbidden))), 50 * time.Second},
		"event after delay":        {race(loop(loop(waitForPaid+", "+forbidden)), loop("{delay: 1m}")), 61 * time.Second},
		"event after loop timeout": {"{timeout: 1m, foreach: [1], steps: [" + loop(waitForPaid+", "+forbidden) + "]}", 61 * time.Second},
		"delay after delay":        {"{mode: race, parallel: {a: [" + waitForPaid + "], b: [{delay: 61s}, " + forbidden + "], c: [" + loop("{delay: 1m}") + "]}}", 62 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, steps: ["+tc.step+"]}", func(h *harness) {
				id := h.startRun("{}")
				synctest.Wait()
				catchUp := h.stallMatchers()
				time.Sleep(tc.emitAfter)
				h.emitEvent("order.paid", "1")
				time.Sleep(63*time.Second - tc.emitAfter)
				catchUp()
				time.Sleep(10 * time.Second)
				if state, started := h.getRun(id).State, h.findRunWithStep(id, "forbidden") != nil; !state.Ended() || started {
					h.t.Errorf("the run is %s, and the loser's next step started = %t; want ended and false", state, started)
				}
			})
		})
	}
}

func TestTimerWaitsForIterationToStart(t *testing.T) {
	runTestOnce(t, "{workflow: w, timeout: 1m, steps: [{foreach: [1], steps: ["+waitForPaid+"]}]}", false, func(h *harness) {
		h.stopTerm()
		id := h.startRun("{}")
		first, err := (&leaderTerm{Service: h.service}).loadRunAndPlanTransition(h.t.Context(), newShard(), id, disk.OK, nil)
		if err != nil {
			h.t.Fatal(err)
		}
		h.MustApply(first.command)
		h.emitEvent("order.paid", "1")
		time.Sleep(2 * time.Minute)
		h.delayCommits(time.Second)
		h.startTerm()
		time.Sleep(time.Minute)
		h.wantCompleted(id)
	})
}

func TestCancelledParentHoldsNoCleanupTimer(t *testing.T) {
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
		t.Run(m.Kind.String(), func(t *testing.T) {
			runNestedTimerTest(t, wait, "in_time", func(h *harness, id job.ID) {
				to := h.findRunWithStep(id, "w")
				for m.Kind == model.RunSignal && to.LoopStep != "" {
					to = h.getRun(to.Parent.Run)
				}
				h.stopTerm()
				h.MustApply(&command.SendRunMessage{Run: to.ID, Message: m})
				time.Sleep(time.Minute)
				h.startTerm()
			})
		})
	}
}

func TestWaitInLoopReceivesSignalBeforeItsTimeout(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{foreach: [1, 2, 3, 4], limit: 4, steps: [{wait: {signal: go, timeout: 1m}}]}]}", func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		for range 4 {
			h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: "go"}})
		}
		time.Sleep(2 * time.Minute)
		h.startTerm()
		time.Sleep(5 * time.Second)
		h.wantCompleted(id)
	})
}

// Every iteration finds its event immediately, so the loop always has work that precedes the timer.
func TestNewIterationsDoNotHoldTimer(t *testing.T) {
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

func TestLateEventsInOversizedInbox(t *testing.T) {
	testenv.SkipIfShort(t)
	const waits = 24
	branches := "slow: [{delay: 5s}, {delay: 1h}], unchecked: [" + waitForPaid + "]"
	for i := range waits {
		branches += fmt.Sprintf(", b%d: [{id: w%[1]d, wait: {event: {type: order.lost}}}]", i)
	}
	runTestOnce(t, "{workflow: w, steps: [{id: race, mode: race, parallel: {"+branches+"}}]}", false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		catchUp := h.stallMatchers()
		time.Sleep(8 * time.Second)
		before := h.getRun(id).TransitionCount
		h.SetRejectHook(func([]command.Item) error { // ends an endless series of transitions
			if h.getRun(id).TransitionCount > before+waits {
				return errors.New("too many transitions")
			}
			return nil
		})
		var events []command.Command
		for i := range waits { // the oldest event is for the last branch
			event := fmt.Sprintf(`{"id":"%s","time":"%s","data":"%s"}`, job.EventID{Index: 1000, N: uint32(i)}, h.service.wallNow(), strings.Repeat("x", maxInboxBytesPerTransition/(waits-4)))
			events = append(events, &command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunEvent, Step: fmt.Sprint("w", waits-1-i), Payload: job.JSON(event)}})
		}
		h.MustApply(events...)
		synctest.Wait()
		if r := h.getRun(id); r.State.Ended() || r.TransitionCount > before+waits {
			h.t.Errorf("the run is %s after %d transitions, want it to wait for its timer", r.State, r.TransitionCount-before)
		}
		h.SetRejectHook(nil)
		catchUp()
		h.wantCompleted(id)
		if got := h.getRun(id).Step(fmt.Sprint("w", waits-1)).State; got != job.StepCompleted {
			h.t.Errorf("the wait with the oldest event is %s, want completed", got)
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

func TestHeldTimerDelaysNoOtherTimer(t *testing.T) {
	const source = `{workflow: w, steps: [{parallel: {other: [{id: unrelated, delay: 7s}],
		race: [{mode: race, parallel: {paid: [` + waitForPaid + `], expired: [{id: rival, delay: 5s}]}}]}}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		before := h.getRun(id).TransitionCount
		catchUp := h.stallMatchers()
		time.Sleep(8 * time.Second)
		r := h.getRun(id)
		if rival, unrelated := r.Step("rival").State, r.Step("unrelated").State; rival != job.StepWaiting || unrelated != job.StepCompleted {
			h.t.Errorf("the rival delay is %s and the unrelated one is %s, want waiting and completed", rival, unrelated)
		}
		if got := r.TransitionCount - before; got != 1 {
			h.t.Errorf("the run made %d transitions while its timer was held, want 1", got)
		}
		catchUp()
		h.wantCompleted(id)
	})
}

func TestPostponedEventBlocksNoOtherMessage(t *testing.T) {
	const source = `{workflow: w, steps: [{parallel: {other: [{id: unrelated, wait: go}],
		race: [{mode: race, parallel: {paid: [{id: paid, wait: {event: {type: order.paid}}}], slow: [{delay: 5s}, {delay: 1h}],
			unchecked: [{wait: {event: {type: order.lost}}}]}}]}}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		catchUp := h.stallMatchers()
		time.Sleep(8 * time.Second)
		event := job.JSON(`{"time":"` + h.service.wallNow().String() + `"}`)
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunEvent, Step: "paid", Payload: event}})
		synctest.Wait()
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: "go"}})
		synctest.Wait()
		r := h.getRun(id)
		if paid, unrelated := r.Step("paid").State, r.Step("unrelated").State; paid != job.StepWaiting || unrelated != job.StepCompleted {
			h.t.Errorf("the event wait is %s and the signal wait is %s, want waiting and completed", paid, unrelated)
		}
		catchUp()
		h.wantCompleted(id)
	})
}

// An "until" time that passes during a pause must not beat the work that the pause held back.
func TestUntilThatPassesDuringPause(t *testing.T) {
	until := func(d string) string { return `{until: "${{ run.started_at + duration('` + d + `') }}"}` }
	withUntil := strings.NewReplacer("{delay: 1m}", until("1m"))
	for name, winner := range map[string]string{"event": waitForPaid + ", {set: 0}", "earlier until": until("50s")} {
		shapes, children := nestedTimerShapes(winner)
		for shape, source := range shapes {
			if !strings.Contains(source, "race") { // a timeout stops during a pause
				continue
			}
			t.Run(name+"/"+shape, func(t *testing.T) {
				runTestOnce(t, "{workflow: w, steps: [{log: replaced}]}", true, func(h *harness) {
					for name, child := range children {
						h.setWorkflow(name, withUntil.Replace(child))
					}
					h.setWorkflow("w", withUntil.Replace(source))
					id := h.startRun("{}")
					time.Sleep(30 * time.Second)
					h.sendRunMessage(id, model.RunPause, "")
					time.Sleep(time.Second)
					h.emitEvent("order.paid", "1")
					time.Sleep(time.Minute)
					h.sendRunMessage(id, model.RunResume, "")
					time.Sleep(10 * time.Second)
					if jobs := h.executePendingJobs(); len(jobs) != 1 || jobs[0].Type != "in_time" {
						h.t.Errorf("%d jobs were submitted, want only in_time; the steps are %+v", len(jobs), h.getRun(id).Steps)
					}
				})
			})
		}
	}
}

func TestOverdueTimersFireInOrder(t *testing.T) {
	runNestedTimerTest(t, "{delay: 50s}", "in_time", func(h *harness, _ job.ID) {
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
