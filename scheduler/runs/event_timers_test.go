package runs

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
)

const waitForPaid = "{wait: {event: {type: order.paid}}}"

// stallMatchers stops event matching, and returns a function that resumes it.
func (h *harness) stallMatchers() func() {
	slot := h.service.activeTerm.Load().eventWaits.matchSemaphore
	slot <- struct{}{}
	return func() { <-slot }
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
				h.configure = func(c *Config) {
					c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
						ctxutil.Sleep(ctx, 5*time.Second)
						return h.Propose(ctx, items...)
					}
				}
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
		race: [{mode: race, parallel: {paid: [{id: paid, wait: {event: {type: order.paid}}}], slow: [{delay: 5s}, {delay: 1h}]}}]}}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		catchUp := h.stallMatchers()
		time.Sleep(8 * time.Second)
		event := job.JSON(`{"time":"` + h.service.wallNow().String() + `"}`)
		h.MustApply(&command.TellRun{Run: id, Message: model.RunMessage{Kind: model.RunEvent, Step: "paid", Payload: event}})
		synctest.Wait()
		h.MustApply(&command.TellRun{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: "go"}})
		synctest.Wait()
		r := h.getRun(id)
		if paid, unrelated := r.Step("paid").State, r.Step("unrelated").State; paid != job.StepWaiting || unrelated != job.StepCompleted {
			h.t.Errorf("the event wait is %s and the signal wait is %s, want waiting and completed", paid, unrelated)
		}
		catchUp()
		h.wantCompleted(id)
	})
}
