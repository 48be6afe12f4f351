package runs

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// costlyValue is valid under costlySchema, but validating it takes over 10,000 budget steps.
const costlySchema = `{type: string, pattern: "^b|a{1000}"}`

var costlyValue = strings.Repeat("b", 100)

// trackMaxTransitionMeasure measures every transition with the given function, and returns a
// function that reports the largest result.
func (h *harness) trackMaxTransitionMeasure(size func(*command.AdvanceRun) int) func() int64 {
	var largest atomic.Int64
	h.SetRejectHook(func(items []command.Item) error {
		for _, item := range items {
			if c, ok := item.Command.(*command.AdvanceRun); ok && c.Run == 1 {
				largest.Store(max(largest.Load(), int64(size(c))))
			}
		}
		return nil
	})
	return largest.Load
}

func TestCostlyOutputChecksAreSpreadOverTransitions(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(100) }}", limit: 100, job: one, returns: {a: `+costlySchema+`}}]}`, false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		if err := h.Machine.Flush(h.t.Context()); err != nil {
			h.t.Fatal(err)
		}
		jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(h.t.Context(), pendingJobsFilter, 0, 100)
		if err != nil || len(jobs) != 100 {
			h.t.Fatal(len(jobs), err)
		}
		for _, j := range jobs {
			end := h.dispatchAndBuildFinish(j.ID)
			end.Result = job.JSON(`{"a":"` + costlyValue + `"}`)
			h.MustApply(end)
		}
		largest := h.trackMaxTransitionMeasure(func(c *command.AdvanceRun) int { return c.Transition.ConsumedMessageCount })
		h.startTerm()
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		if n := largest(); n == 0 || n == 100 {
			h.t.Errorf("the largest transition checked %d outputs, want between 1 and 99", n)
		}
	})
}

func TestCostlyAdmissionIsSpreadOverTransitions(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(100) }}", limit: 100, workflow: other, with: {a: `+costlyValue+`}}]}`, false, func(h *harness) {
		h.setWorkflow("other", "input: {a: "+costlySchema+"}, steps: [{log: x}]")
		largest := h.trackMaxTransitionMeasure(func(c *command.AdvanceRun) int { return len(c.RunsToStart) })
		h.executeJobsAndWantOutcome(h.startRun("{}"), job.RunCompleted, "")
		if n := largest(); n == 0 || n == 100 {
			h.t.Errorf("the largest transition started %d runs, want between 1 and 99", n)
		}
	})
}
