package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *harness) emitEvent(typ, data string) {
	h.t.Helper()
	h.MustApply(&command.EmitEvent{Event: model.CustomEvent{Type: typ, Data: job.JSON(data)}})
}

func TestCustomEventTriggersWorkflow(t *testing.T) {
	const source = `{workflow: w, triggers: [{event: {type: order.paid, if: "event.data.total > 0"}, input: "${{ event.data }}"}], steps: [{job: one, with: "${{ input.total }}"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		h.emitEvent("order.paid", `{"total":0}`)
		h.emitEvent("order.lost", `{"total":1}`)
		h.stopTerm()
		h.emitEvent("order.paid", `{"total":2}`)
		h.startTerm()
		h.executeJobsAndWant("[one 2]")
	})
}

func TestEmitStepEmitsOnceAndWakesWaitingSteps(t *testing.T) {
	const source = `{workflow: w, steps: [{emit: {type: order.placed}}, {wait: {event: {type: order.placed}}},
		{foreach: [1, 2], steps: [{emit: {type: order.item, data: "${{ item }}"}}]},
		{wait: {event: {type: order.item, if: "event.data == 2 && event.run == run.id"}}},
		{id: paid, wait: {event: {type: order.paid}}}, {job: one, with: "${{ steps.paid.output.data }}"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		h.emitEvent("order.paid", "7")
		h.startTerm()
		h.executeJobsAndWant("[one 7]")
		h.wantCompleted(id)
		events, err := h.Machine.Feed().SubscribeTypes(job.EventID{}, "order.placed", "order.item").Next(h.t.Context())
		if err != nil || len(events) != 3 {
			h.t.Fatalf("got events %+v and error %v, want three events", events, err)
		}
		for _, e := range events {
			if e.Run != id {
				h.t.Errorf("event %s names run %d, want %d", e.Type, e.Run, id)
			}
		}
	})
}

func TestRepeatedWaitReceivesEventsAfterItsDeadline(t *testing.T) {
	const source = `{workflow: w, steps: [{repeat: {max: unlimited, delay: 0s}, steps: [
		{id: next, wait: {event: {type: a.ping}, timeout: 1m, on_timeout: continue}},
		{if: "steps.next.output != null", job: one, with: "${{ steps.next.output.data }}"}]}]}`
	runTestInBothModes(t, source, func(h *harness) {
		h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		time.Sleep(2 * time.Minute)
		h.emitEvent("a.ping", "1")
		h.emitEvent("a.ping", "2")
		h.startTerm()
		time.Sleep(time.Second)
		h.executeJobsAndWant("[one 1 one 2]")
	})
}

func TestRestoreKeepsUnprocessedCustomEvents(t *testing.T) {
	const source = `{workflow: w, triggers: [{event: {type: order.paid}, input: "${{ event.data }}"}],
		steps: [{id: sent, wait: {event: {type: order.sent}}}, {job: one, with: "${{ [input.n, steps.sent.output.data] }}"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		h.emitEvent("order.paid", `{"n":1}`)
		synctest.Wait()
		h.stopTerm()
		h.emitEvent("order.sent", `"a"`)
		h.emitEvent("order.paid", `{"n":2}`)
		backup := h.Backup()
		h.emitEvent("order.paid", `{"n":3}`) // lost in the restore
		h.Restore(backup)
		h.startTerm()
		h.executeJobsAndWant(`[one [1,"a"]]`)
		h.emitEvent("order.sent", `"b"`)
		h.executeJobsAndWant(`[one [2,"b"]]`)
	})
}
