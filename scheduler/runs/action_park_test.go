package runs

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

const slowRequest = `{notify: {url: "http://example.com", body: slow}}`

// threeRequests returns steps that each execute a request step three times concurrently. The child
// workflow must be created with startWithOneSlot.
func threeRequests(request string) map[string]string {
	return map[string]string{
		"parallel": fmt.Sprintf("{parallel: {a: [%[1]s], b: [%[1]s], c: [%[1]s]}}", request),
		"foreach":  "{foreach: [1, 2, 3], limit: 3, steps: [" + request + "]}",
		"child":    "{foreach: [1, 2, 3], limit: 3, steps: [{workflow: child}]}",
	}
}

// transitionDelay delays the transitions of all runs whose ID is at least firstRun. Zero delays none.
type transitionDelay struct{ firstRun atomic.Int64 }

func (d *transitionDelay) configure(c *Config) {
	propose := c.Propose
	c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
		for _, item := range items {
			x, ok := item.Command.(*command.AdvanceRun)
			for ok && ctx.Err() == nil && d.firstRun.Load() != 0 && int64(x.Run) >= d.firstRun.Load() {
				time.Sleep(time.Second)
			}
		}
		return propose(ctx, items...)
	}
}

// startWithOneSlot starts a run on a leader that sends one request at a time. It first creates the
// workflow "child" with the given fields.
func (h *harness) startWithOneSlot(childFields string) (job.ID, *slowServer, *transitionDelay) {
	delay := new(transitionDelay)
	server := h.restartWithSlowServer(1, delay.configure)
	h.setWorkflow("child", childFields)
	id := h.startRun("{}")
	time.Sleep(10 * time.Second)
	return id, server, delay
}

func (h *harness) wantRequests(server *slowServer, want int64) {
	h.t.Helper()
	if n := server.requests.Load(); n != want {
		h.t.Errorf("%d requests were sent, want %d", n, want)
	}
}

func TestQueuedRequestsAreNotSentAfterAnAncestorStops(t *testing.T) {
	for name, tc := range map[string]struct {
		fields  string
		message *model.RunMessage
		// If unprocessed is set, the top-level run's transitions are delayed too.
		unprocessed bool
		want        job.RunState
	}{
		"cancel":             {"steps: [%s]", cancelMessage, false, job.RunCancelled},
		"unprocessed cancel": {"steps: [%s]", cancelMessage, true, job.RunCancelled},
		"terminate":          {"steps: [%s]", terminateMessage, false, job.RunCancelled},
		"terminate finally":  {"steps: [{log: a}], finally: [%s]", terminateMessage, false, job.RunCancelled},
		"run timeout":        {"timeout: 1m, steps: [%s]", nil, false, job.RunTimedOut},
		"timeout in finally": {"steps: [{log: a}], finally: [{timeout: 1m, steps: [%s]}]", nil, false, job.RunFailed},
		"lost race":          {"steps: [{mode: race, parallel: {x: [%s], y: [{delay: 1m}]}}]", nil, false, job.RunCompleted},
	} {
		for shape, step := range threeRequests(slowRequest) {
			t.Run(name+"/"+shape, func(t *testing.T) {
				runTestOnce(t, "{workflow: w, "+fmt.Sprintf(tc.fields, step)+"}", false, func(h *harness) {
					id, server, delay := h.startWithOneSlot("steps: [" + slowRequest + "]")
					if delay.firstRun.Store(int64(id) + 1); tc.unprocessed {
						delay.firstRun.Store(int64(id))
					}
					if tc.message != nil {
						h.MustApply(&command.SendRunMessage{Run: id, Message: *tc.message})
					}
					time.Sleep(time.Minute)
					close(server.reply) // frees the slot before the descendants process the cancellation
					time.Sleep(time.Second)
					delay.firstRun.Store(0)
					h.wantStateSoon(id, tc.want)
					h.wantRequests(server, 1)
					h.wantNoActions()
				})
			})
		}
	}
}

func TestCleanupRequestsAreSentAfterACancellation(t *testing.T) {
	loop := threeRequests(slowRequest)["foreach"]
	for name, fields := range map[string]string{
		"finally":         "steps: [{delay: 1h}], finally: [" + threeRequests(slowRequest)["parallel"] + "]",
		"loop in finally": "steps: [{delay: 1h}], finally: [" + loop + "]",
		"finally of step": "steps: [{foreach: [1], steps: [{delay: 1h, finally: [{steps: [" + loop + "]}]}]}]",
		"compensation":    "on_failure: compensate, steps: [{job: one, compensate: {workflow: undo}}, {delay: 1h}]",
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, steps: [{workflow: child}]}", false, func(h *harness) {
				h.setWorkflow("undo", "steps: ["+loop+"]")
				id, server, _ := h.startWithOneSlot(fields)
				h.executeAllJobs()
				close(server.reply)
				h.sendRunMessage(id, model.RunCancel, "")
				h.wantStateSoon(id, job.RunCancelled)
				h.wantRequests(server, 3)
			})
		})
	}
}

func TestUnsentRequestsAreNotCompensated(t *testing.T) {
	const request = `{call: t, with: slow, compensate: {job: undo, with: 1, always: true}}`
	for shape, step := range threeRequests(request) {
		t.Run(shape, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, on_failure: compensate, steps: ["+step+"]}", func(h *harness) {
				first, server, _ := h.startWithOneSlot("steps: [" + request + "]")
				second := h.startRun("{}")
				h.wantStateSoon(second, job.RunRunning)
				h.sendRunMessage(second, model.RunCancel, "")
				h.wantStateSoon(second, job.RunCancelled) // without waiting for a slot

				h.sendRunMessage(first, model.RunCancel, "")
				h.wantStateSoon(first, job.RunStopping) // one request is in flight
				close(server.reply)
				h.wantStateSoon(first, job.RunCompensating)
				h.executeJobsAndWant("[undo 1]")
				h.wantStateSoon(first, job.RunCancelled)
				h.wantRequests(server, 1)
				h.wantNoActions()
			})
		})
	}
}

func TestPauseParksQueuedRequests(t *testing.T) {
	// Each value is added to the ID of the paused run to get transitionDelay.firstRun.
	for name, offset := range map[string]int64{"unprocessed": 0, "not forwarded": 1, "forwarded": 1000} {
		for shape, step := range threeRequests(slowRequest) {
			t.Run(name+"/"+shape, func(t *testing.T) {
				runTestOnce(t, "{workflow: w, steps: ["+step+"]}", false, func(h *harness) {
					id, server, delay := h.startWithOneSlot("steps: [" + slowRequest + "]")
					delay.firstRun.Store(int64(id) + offset)
					h.sendRunMessage(id, model.RunPause, "")
					time.Sleep(time.Minute)
					close(server.reply)
					time.Sleep(time.Minute)
					h.wantRequests(server, 1)

					h.sendRunMessage(id, model.RunResume, "")
					delay.firstRun.Store(0)
					h.wantStateSoon(id, job.RunCompleted)
					h.wantRequests(server, 3)
					h.wantNoActions()
				})
			})
		}
	}
}

func TestParkedRequestsLeaveTheirSlotsAndCanBeCancelled(t *testing.T) {
	const request = `{call: t, with: slow, compensate: {job: undo}}`
	runTestInBothModes(t, "{workflow: w, steps: ["+threeRequests(request)["child"]+"]}", func(h *harness) {
		id, server, _ := h.startWithOneSlot("steps: [" + request + "]")
		h.sendRunMessage(id, model.RunPause, "")
		h.wantStateSoon(id, job.RunPaused)
		close(server.reply)
		h.wantStateSoon(h.startRun("{}"), job.RunCompleted)
		h.sendRunMessage(id, model.RunCancel, "")
		h.wantStateSoon(id, job.RunCancelled)
		h.wantRequests(server, 1+3)
		h.wantNoActions()
	})
}
