package scheduler

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// runSelectionRounds runs selection rounds, as selectionLoop would, until no rounds remain.
func (t *dispatchMatcher) runSelectionRounds() {
	for len(t.placement.poolsAwaitingSelection) > 0 {
		r := t.placement.nextSelectionRound()
		r.evaluate(context.Background(), &t.placement.selectorCache)
		t.placement.finishSelectionRound(r)
	}
}

func requirementWithSelector(requires string) agentRequirement {
	return requirementOf(groupKeyOf(&model.Job{Spec: &model.Spec{Type: "work", Queue: "default", Requires: requires}}))
}

func TestOnlyCheapSelectorsAreEvaluatedUnderTheMutex(t *testing.T) {
	t.Parallel()
	const agents = 2 * inlineSelectorCostLimit
	m := matcherWithAgents(agents)
	for requires, want := range map[string]struct{ inline, later int }{
		"serial=7":               {1, 1},
		"env=prod":               {0, agents},
		`(labels.serial == "7")`: {0, 1},
	} {
		c := m.placement.getOrAddPool(requirementWithSelector(requires))
		inline := c.enabledAgentCount
		if m.runSelectionRounds(); inline != want.inline || c.enabledAgentCount != want.later {
			t.Errorf("%s: %d members under the mutex and %d later, want %+v", requires, inline, c.enabledAgentCount, want)
		}
	}
}

func TestEnablingAnAgentHasOneBudgetForAllPools(t *testing.T) {
	t.Parallel()
	m := matcherWithAgents(1)
	for i := range inlineSelectorCostLimit {
		r := requirementWithSelector(fmt.Sprint("env!=", i))
		m.readyGroups.byRequirement[r] = []*readyGroup{{jobWindow: window.Window{HoldsAllJobs: true}, agentRequirement: r}}
		m.placement.getOrAddPool(r)
	}
	a := m.placement.agents.byKey["agent-0"]
	m.placement.enableAgent(a)
	inline := len(a.poolHeapEntries)
	if m.runSelectionRounds(); inline == inlineSelectorCostLimit || len(a.poolHeapEntries) != inlineSelectorCostLimit {
		t.Errorf("the agent joined %d pools under the mutex and %d in total, want only some under the mutex and all in total", inline, len(a.poolHeapEntries))
	}
}

func TestResultForAnOutdatedAgentIsDiscarded(t *testing.T) {
	t.Parallel()
	m := matcherWithAgents(1)
	c := m.placement.getOrAddPool(requirementWithSelector(`labels.env.startsWith("prod")`))
	m.runSelectionRounds()
	a := m.placement.agents.byKey["agent-0"]
	m.placement.enableAgent(a)
	r := m.placement.nextSelectionRound()
	a.registration.Labels = job.LabelsOf(map[string]string{"env": "dev"})
	m.placement.enableAgent(a)
	r.evaluate(t.Context(), &m.placement.selectorCache)
	m.placement.finishSelectionRound(r)
	if c.enabledAgentCount != 0 {
		t.Errorf("got %d pool members, want none", c.enabledAgentCount)
	}
}

func TestStoredSelectorOverTheLimitAffectsOnlyItsJob(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		poison := h.submitJob(model.Spec{Requires: "[[1]]" + strings.Repeat(".map(a,[a,a,a,a,a,a,a,a])", 12) + ".all(a,a==a)"})
		h.restartTerm()
		if reasons, err := h.scheduler.Explain(h.t.Context(), poison); err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonInvalidSelector {
			t.Errorf("without agents: Explain() = %+v, %v; want one InvalidSelector reason", reasons, err)
		}
		a := h.connectAgent("a", 5)
		if plain := h.submitJob(model.Spec{}); a.acceptOnlyDispatch().Job != plain {
			t.Error("the plain job was not dispatched")
		}
		reasons, err := h.scheduler.Explain(h.t.Context(), poison)
		if err != nil || len(reasons) != 1 || !strings.Contains(reasons[0].Text, "cannot build lists") {
			t.Errorf("Explain() = %+v, %v; want the selector's error", reasons, err)
		}
	})
}

func TestDeferredSelectorFollowsGauges(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 5)
		spec := model.Spec{Requires: "(gauges.gpu < 50)"}
		id := h.submitJob(spec)
		h.wantJobState(id, job.Pending)
		a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 100, HighestDispatchSeq: a.seenSeq, Gauges: map[string]float64{"gpu": 40}}})
		if d := a.acceptOnlyDispatch(); d.Job != id {
			t.Errorf("unexpected dispatch of job %d", d.Job)
		}
		a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 101, AssignedAttempts: a.assignedList, HighestDispatchSeq: a.seenSeq, Gauges: map[string]float64{"gpu": 60}}})
		h.wantJobState(h.submitJob(spec), job.Pending)
	})
}

func TestStickyKeyMovesWhenADeferredSelectorRejectsItsAgent(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		dev := h.connectLabeledAgent("dev", 5, map[string]string{"env": "dev"})
		h.submitJob(model.Spec{Placement: "sticky k"})
		dev.acceptOnlyDispatch()
		prod := h.connectLabeledAgent("prod", 5, map[string]string{"env": "prod"})
		if id := h.submitJob(model.Spec{Placement: "sticky k", Requires: `(labels.env != "x")`}); dev.acceptOnlyDispatch().Job != id {
			t.Error("the sticky key moved away from a matching agent")
		}
		if id := h.submitJob(model.Spec{Placement: "sticky k", Requires: `(labels.env == "prod")`}); prod.acceptOnlyDispatch().Job != id {
			t.Error("the sticky key did not move to the matching agent")
		}
	})
}
