package runs

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// costlySchema is a schema, and costlyValue a valid value that takes over 10,000 steps to check.
const costlySchema = `{type: string, pattern: "^b|a{1000}"}`

var costlyValue = strings.Repeat("b", 100)

func TestCostlyTriggersLoseOnlyTheirOwnEvents(t *testing.T) {
	runTestOnce(t, "{workflow: w, "+pauseTriggerYAML+"steps: [{log: x}]}", false, func(b *harness) {
		// The condition is charged about 15,000 steps and is never true.
		condition := `"${{ range(70).exists(i, '` + strings.Repeat("a", 2000) + `'.size() == i) }}"`
		b.setWorkflow("costly", "triggers: ["+strings.Repeat("{event: {type: queue.paused, if: "+condition+"}}, ", 19)+"{event: {type: queue.paused}}], steps: [{log: x}]")
		runs := map[string]*atomic.Int64{"w": {}, "costly": {}}
		b.SetRejectHook(func(items []command.Item) error {
			for _, item := range items {
				if c, ok := item.Command.(*command.StartRun); ok {
					runs[c.Spec.Workflow].Add(1)
				}
			}
			return nil
		})
		pause := func(times int) {
			for range times {
				b.MustApply(&command.SetQueue{Queue: "q", Paused: true}, &command.SetQueue{Queue: "q"})
			}
			synctest.Wait()
		}
		const events = 30
		pause(events)
		started, triggerErr := runs["costly"].Load(), b.Machine.Workflow("costly").TriggerError
		if runs["w"].Load() != events || started == 0 || started == events || !strings.Contains(triggerErr, "triggers exceed their work limit") {
			b.t.Errorf("%d and %d runs for %d events; trigger error: %s", runs["w"].Load(), started, events, triggerErr)
		}
		time.Sleep(triggerReservePeriod.Duration())
		if pause(1); runs["costly"].Load() != started+1 {
			b.t.Error("the reserve was not renewed")
		}
	})
}

// trackMaxTransitionMeasure returns a function that reports the maximum of size over all transitions.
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
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(100) }}", limit: 100, job: one, returns: {a: `+costlySchema+`}}]}`, false, func(b *harness) {
		id := b.startRun("{}")
		synctest.Wait()
		b.stopTerm()
		if err := b.Machine.Flush(b.t.Context()); err != nil {
			b.t.Fatal(err)
		}
		jobs, _, err := b.Machine.Query().ListJobsWithoutTimeout(b.t.Context(), pendingJobsFilter, 0, 100)
		if err != nil || len(jobs) != 100 {
			b.t.Fatal(len(jobs), err)
		}
		for _, j := range jobs {
			end := b.dispatchAndBuildFinish(j.ID)
			end.Result = job.JSON(`{"a":"` + costlyValue + `"}`)
			b.MustApply(end)
		}
		largest := b.trackMaxTransitionMeasure(func(c *command.AdvanceRun) int { return c.Transition.ConsumedMessageCount })
		b.startTerm()
		b.executeJobsAndWantOutcome(id, job.RunCompleted, "")
		if n := largest(); n == 0 || n == 100 {
			b.t.Errorf("one transition checked %d outputs", n)
		}
	})
}

func TestCostlyAdmissionIsSpreadOverTransitions(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(100) }}", limit: 100, workflow: other, with: {a: `+costlyValue+`}}]}`, false, func(b *harness) {
		b.setWorkflow("other", "input: {a: "+costlySchema+"}, steps: [{log: x}]")
		largest := b.trackMaxTransitionMeasure(func(c *command.AdvanceRun) int { return len(c.RunsToStart) })
		b.executeJobsAndWantOutcome(b.startRun("{}"), job.RunCompleted, "")
		if n := largest(); n == 0 || n == 100 {
			b.t.Errorf("one transition started %d runs", n)
		}
	})
}
