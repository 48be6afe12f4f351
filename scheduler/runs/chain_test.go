package runs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// allRuns returns all runs once the service is idle.
func (h *harness) allRuns() []*model.Run {
	h.t.Helper()
	synctest.Wait()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	list, err := h.Machine.Query().AllRuns(h.t.Context(), 0, 10_000)
	if err != nil {
		h.t.Fatal(err)
	}
	return list
}

// wantChainStoppedAtLimit checks that the expected number of workflow runs exist, that they have
// all finished, and that an error mentions the given limit.
func (h *harness) wantChainStoppedAtLimit(runs int, limit string) {
	h.t.Helper()
	list := h.allRuns()
	if len(list) != runs {
		h.t.Errorf("%d runs, want %d", len(list), runs)
	}
	var triggerErrs []string
	for _, w := range h.Machine.Workflows() {
		triggerErrs = append(triggerErrs, w.TriggerError)
	}
	reported := strings.Contains(fmt.Sprint(triggerErrs), limit)
	for _, r := range list {
		if !r.State.Ended() || r.ChainTotals != nil && r.ChainTotals.OpenRuns != 0 {
			h.t.Fatalf("run %d is %s with chain totals %+v, want a finished run and no open runs in its chain", r.ID, r.State, r.ChainTotals)
		}
		reported = reported || r.Error != nil && r.Error.Kind == job.CodeChainLimit && strings.Contains(r.Error.Message, limit)
	}
	if !reported || h.service.activeTerm.Load().lastChainLimitMessage.Load() == nil {
		h.t.Errorf("no chain limit error containing %q was reported", limit)
	}
}

func TestChainDepthIsBounded(t *testing.T) {
	for _, tt := range []struct{ name, w, other string }{
		{"detached self-start", "steps: [{workflow: w, wait: false}]", "steps: [{log: x}]"},
		{"triggers on each other's runs", "triggers: [{event: {type: run.ended}}], steps: [{log: x}]", "triggers: [{event: {type: run.ended}}], steps: [{log: x}]"},
		{"triggers on each other's jobs", "triggers: [{event: {type: job.completed}}], steps: [{job: one}]", "triggers: [{event: {type: job.completed}}], steps: [{job: two}]"},
		{"emit and own trigger", "triggers: [{event: {type: a.ping}}], steps: [{emit: {type: a.ping}}]", "steps: [{log: x}]"},
		{"triggers on each other's custom events", "triggers: [{event: {type: a.pong}}], steps: [{emit: {type: a.ping}}]", "triggers: [{event: {type: a.ping}}], steps: [{emit: {type: a.pong}}]"},
		{"step and trigger", "triggers: [{event: {type: run.ended}}], steps: [{workflow: other, wait: false}]", "steps: [{log: x}]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, "+tt.w+"}", true, func(h *harness) {
				h.setWorkflow("other", tt.other)
				synctest.Wait()
				h.startRun("{}")
				h.executeAllJobs()
				h.wantChainStoppedAtLimit(1+job.MaxChainDepth, "in sequence; check for a cycle of steps and triggers; if the repetition is intended, use repeat or foreach")
			})
		})
	}
}

func TestChainRecursionIsBounded(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, steps := range map[string]string{
		"detached": "[{workflow: w, wait: false}, {workflow: w, wait: false, needs: []}]",
		"nested":   "[{workflow: w}, {workflow: w, needs: []}]",
		"foreach":  "[{workflow: w, foreach: [1, 2, 3]}]",
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, steps: "+steps+"}", false, func(h *harness) {
				h.startRun("{}")
				h.wantChainStoppedAtLimit(1+job.MaxChainRecursion, "recursive runs")
			})
		})
	}
}

// The chain_limit error tells users to replace a chain of runs with a "repeat" or "foreach" loop,
// so those loops must not be subject to the chain limits.
func TestLoopsExceedChainLimits(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, step := range map[string]string{
		"repeat":  fmt.Sprintf(`{steps: [{job: page, with: "${{ index }}"}], repeat: {until: "${{ output >= %d }}", delay: 1s}}`, job.MaxChainDepth+1),
		"foreach": fmt.Sprintf(`{steps: [{log: x}], foreach: "${{ range(%d) }}"}`, job.MaxChainRecursion+1),
	} {
		t.Run(name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, steps: ["+step+", {job: one}]}", false, func(h *harness) {
				h.startRun("{}")
				var done []string
				for range 2 * job.MaxChainDepth {
					done = append(done, h.executeAllJobs()...)
					time.Sleep(time.Second)
				}
				if len(done) == 0 || done[len(done)-1] != "one " {
					h.t.Errorf("the loop did not finish: %v", done)
				}
			})
		})
	}
}

func TestChainLimitSurvivesRestoreAndRetention(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestOnce(t, "{workflow: w, steps: [{delay: 1s}, {workflow: w, wait: false}, {workflow: w, wait: false}]}", false, func(h *harness) {
		root := h.startRun("{}")
		time.Sleep(3500 * time.Millisecond)
		if r := h.MustApply(&command.DeleteRuns{Runs: []job.ID{root}})[0]; r.AffectedCount != 0 || !h.getRun(root).State.Ended() {
			h.t.Errorf("deleted %d runs, want the finished root kept while its chain is active", r.AffectedCount)
		}
		h.stopTerm()
		h.Restore(h.Backup())
		h.startTerm()
		time.Sleep(time.Minute)
		h.wantChainStoppedAtLimit(1+job.MaxChainRecursion, "recursive runs")
		if r := h.MustApply(&command.DeleteRuns{Runs: []job.ID{root}})[0]; r.AffectedCount != 1 {
			h.t.Error("the root of a finished chain was not deleted")
		}
	})
}

func TestWideRunIsNotRecursive(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(1001) }}", limit: 1000, workflow: other}]}`, false, func(h *harness) {
		h.setWorkflow("other", "steps: [{log: x}]")
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestSlowSelfRestartIsNotBounded(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestOnce(t, "{workflow: w, steps: [{delay: 1m}, {workflow: w, wait: false}]}", false, func(h *harness) {
		h.startRun("{}")
		const generations = job.MaxChainDepth + 5
		time.Sleep(generations*time.Minute + time.Second)
		if runs := h.Machine.Workflow("w").Runs; runs[job.RunCompleted] != generations || runs.Open() != 1 {
			h.t.Errorf("runs = %v", runs)
		}
	})
}

func TestTriggerErrorsDoNotFormACycle(t *testing.T) {
	const onFault = "triggers: [{event: {type: workflow.trigger_failed}}], "
	runTestOnce(t, "{workflow: w, triggers: [{event: {type: [queue.paused, run.ended]}, input: {unknown: 1}}], input: {a: {}}, steps: [{log: x}]}", false, func(h *harness) {
		h.setWorkflow("alert", onFault+"steps: [{job: page}]")
		h.setWorkflow("broken1", onFault+"input: {a: {}}, steps: [{log: x}]")
		h.setWorkflow("broken2", onFault+"input: {a: {}}, steps: [{log: x}]")
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.executeJobsAndWant("[page ]")
		if h.Machine.Workflow("broken1").TriggerError == "" {
			h.t.Error("the error of the second trigger was not recorded")
		}
	})
}
