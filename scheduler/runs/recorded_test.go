package runs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

const foreachHostWorkflow = `
workflow: w
input: {hosts: {}}
steps:
  - {id: each, foreach: "${{ %s }}", limit: 1, job: visit, with: "${{ item }}"}
`

func TestForeachVisitsEachKeyOnceAcrossLeadersAndRestore(t *testing.T) {
	runTestOnce(t, fmt.Sprintf(foreachHostWorkflow, "input.hosts.filter(h, input.hosts[h])"), true, func(h *harness) {
		id := h.startRun(`{"hosts":{"a":true,"b":true,"c":true,"d":true,"e":true,"f":true}}`)
		visited := []string{"visit " + string(h.executePendingJobs()[0].Payload)}
		synctest.Wait()
		h.stopTerm()
		h.Restore(h.Backup())
		h.startTerm()
		visited = append(visited, h.executeAllJobs()...)
		slices.Sort(visited)
		if got, want := strings.Join(visited, ""), `visit "a"visit "b"visit "c"visit "d"visit "e"visit "f"`; got != want {
			h.t.Errorf("got %s, want %s", got, want)
		}
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestForeachWritesItsItemsOnce(t *testing.T) {
	runTestOnce(t, fmt.Sprintf(foreachHostWorkflow, "input.hosts"), false, func(h *harness) {
		lists := 0
		h.SetRejectHook(func(items []command.Item) error {
			if c, ok := items[0].Command.(*command.AdvanceRun); ok {
				for _, it := range c.Transition.ChangedItems {
					if it.Item == model.ItemListRunItemNumber {
						lists++
					}
				}
			}
			return nil
		})
		h.executeJobsAndWantOutcome(h.startRun(`{"hosts":[1,2,3]}`), job.RunCompleted, "")
		if lists != 1 {
			h.t.Errorf("the list was written %d times, want 1", lists)
		}
	})
}

func TestAgentsStepUsesTheTargetsThatWereCommitted(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{agents: "env=prod", job: visit, with: "${{ item }}"}]}`, false, func(h *harness) {
		synctest.Wait()
		// The selector first matches a list of agents that is large enough to be cached. The hook
		// below fails the proposal that contains this list, and makes the selector match ["a"]
		// instead. The step must then use ["a"], not the cached list.
		agents := []string{strings.Repeat("x", minCachedListBytes)}
		h.MustApply(&command.SetAgent{Agent: agentForAllJobs(agents[0], job.AgentReady)})
		h.service.SelectAgents = func(string, string) (_, _ []string) { return agents, nil }
		h.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.AdvanceRun); ok && agents[0] != "a" {
				agents = []string{"a"}
				return job.ErrOutcomeUnknown
			}
			return nil
		})
		h.startRun("{}")
		time.Sleep(2 * time.Second)
		h.executeJobsAndWant(`[visit "a"]`)
	})
}

func TestCallThatCannotBeEvaluatedAgainIsReported(t *testing.T) {
	d, problems := workflow.Parse([]byte(`{workflow: w, input: {a: {}}, steps: [{id: ask, call: x, with: "${{ input.a }}"}]}`), workflow.ParseOptions{})
	if d == nil {
		t.Fatal(problems)
	}
	r := &model.Run{RunStatus: model.RunStatus{State: job.RunRunning}, Steps: []model.RunStep{{ID: "ask", State: job.StepRunning}}}
	if action := d.RenderAction(r, &runEnv{run: r}, "ask", 0); action == nil || action.Error == nil {
		t.Errorf("action = %+v, want an evaluation error", action)
	}
}
