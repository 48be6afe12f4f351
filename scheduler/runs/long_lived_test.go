package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// deleteAllowedRuns deletes every run that can be deleted, and returns how many there were.
func (h *harness) deleteAllowedRuns() int {
	var ids []job.ID
	for _, r := range h.allRuns() {
		ids = append(ids, r.ID)
	}
	return int(h.MustApply(&command.DeleteRuns{Runs: ids})[0].AffectedCount)
}

func TestSupersededIterationsCanBeDeleted(t *testing.T) {
	for policy, kept := range map[string]int{"stop": 1, "compensate": 2} {
		t.Run(policy, func(t *testing.T) {
			source := `{workflow: w, on_failure: ` + policy + `, steps: [{repeat: {max: unlimited},
				steps: [{id: n, set: "${{ index }}"}, {if: "${{ index == 1 }}", job: one, compensate: {job: undo}}]}],
				finally: [{job: last, with: "${{ steps.n.output }}"}]}`
			runTestOnce(t, source, false, func(h *harness) {
				id := h.startRun("{}")
				time.Sleep(time.Second)
				h.executeAllJobs()
				time.Sleep(8500 * time.Millisecond)
				if deleted, counted := h.deleteAllowedRuns(), h.getRun(id).ChainTotals.Runs; deleted != 10-kept || counted != int64(kept) {
					h.t.Errorf("deleted %d of 10 iterations and the chain counts %d, want %d kept and counted", deleted, counted, kept)
				}
				h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
				if done := h.executeAllJobs(); len(done) != kept || done[kept-1] != "last 9" {
					h.t.Errorf("executed %q, want %d jobs that end with the latest iteration's output", done, kept)
				}
			})
		})
	}
}

func TestSignalSkipsDeletedIteration(t *testing.T) {
	// The six foreach iterations keep waiting for the signal, so they stay in the signal's queue.
	// Pruning stops after passing two such entries. It therefore does not immediately remove the
	// stale entry of the repetition that the test deletes.
	const source = `{workflow: w, steps: [
		{id: early, foreach: "${{ range(6) }}", steps: [{wait: go}]},
		{needs: [], repeat: {until: "${{ output != null }}", delay: 0s},
		 steps: [{delay: 1s}, {wait: {signal: go, timeout: 10s, on_timeout: continue}}]}]}`
	runTestOnce(t, source, false, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(15 * time.Second)
		if n := h.deleteAllowedRuns(); n != 1 {
			h.t.Fatalf("deleted %d runs, want the first repetition", n)
		}
		for range 7 {
			h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal, Name: "go", Payload: job.JSON("1")}})
			synctest.Wait()
		}
		if r := h.getRun(id); r.State != job.RunCompleted {
			h.t.Errorf("the run is %s with the error %+v, want completed", r.State, r.Error)
		}
		if row, err := h.Machine.RunItem(h.t.Context(), job.StepRef{Run: id, Step: "?go"}); row != nil || err != nil {
			h.t.Errorf("the empty queue still has the row %+v; error: %v", row, err)
		}
	})
}

func TestEventConditionReadsLatestIteration(t *testing.T) {
	const source = `{workflow: w, steps: [
		{repeat: {until: "${{ index == 1 }}", delay: 0s}, steps: [{id: n, set: "${{ index }}"}]},
		{emit: {type: a.ping, data: 0}}, {emit: {type: a.ping, data: 1}},
		{needs: [steps_1], wait: {event: {type: a.ping, if: "${{ event.data == steps.n.output }}"}}}],
		output: "${{ steps.wait_4.output.data }}"}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		if r := h.getRun(id); string(r.Output) != "1" {
			h.t.Errorf("the run is %s with the output %s and the error %+v, want the output 1", r.State, r.Output, r.Error)
		}
	})
}
