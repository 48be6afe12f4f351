package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// runSelectionRounds does the work of selectionLoop until none is left.
func (t *matcher) runSelectionRounds() {
	rounds := make(map[string]*selectionRound)
	for t.placement.startRounds(rounds); len(rounds) > 0; t.placement.startRounds(rounds) {
		for namespace, r := range rounds {
			if r.runSlice(&t.placement.selectorCache) {
				delete(rounds, namespace)
				t.placement.finishRound(r)
			}
		}
	}
}

func requirementWithSelector(requires string) agentRequirement {
	return requirementOf(groupKeyOf(&job.Job{Spec: &job.Spec{Type: "work", Queue: "default", Requires: requires}}))
}

func TestOnlyCheapSelectorsAreEvaluatedUnderTheMutex(t *testing.T) {
	t.Parallel()
	const agents = 2 * inlineSelectorSteps
	x := matcherWithAgents(agents)
	for requires, want := range map[string]struct{ inline, later int }{
		"serial=7":               {1, 1},
		"env=prod":               {0, agents},
		`(labels.serial == "7")`: {0, 1},
	} {
		c := x.placement.getOrAddPool(requirementWithSelector(requires))
		inline := c.agentCount
		if x.runSelectionRounds(); inline != want.inline || c.agentCount != want.later {
			t.Errorf("%s: %d members under the mutex and %d later, want %+v", requires, inline, c.agentCount, want)
		}
	}
}

func TestEnablingAnAgentHasOneBudgetForAllPools(t *testing.T) {
	t.Parallel()
	x := matcherWithAgents(1)
	for i := range inlineSelectorSteps {
		o := requirementWithSelector(fmt.Sprint("env!=", i))
		x.ready.byRequirement[o] = []*readyGroup{{window: window.Window{Complete: true}, requirement: o}}
		x.placement.getOrAddPool(o)
	}
	a := x.placement.agents.byKey["agent-0"]
	x.placement.enableAgent(a)
	inline := len(a.poolEntries)
	if x.runSelectionRounds(); inline == inlineSelectorSteps || len(a.poolEntries) != inlineSelectorSteps {
		t.Errorf("the agent joined %d pools under the mutex and %d in total", inline, len(a.poolEntries))
	}
}

func TestResultForAnOutdatedAgentIsDiscarded(t *testing.T) {
	t.Parallel()
	x := matcherWithAgents(1)
	c := x.placement.getOrAddPool(requirementWithSelector(`labels.env.startsWith("prod")`))
	x.runSelectionRounds()
	a := x.placement.agents.byKey["agent-0"]
	x.placement.enableAgent(a)
	rounds := make(map[string]*selectionRound)
	x.placement.startRounds(rounds)
	a.row.Labels = job.LabelsOf(map[string]string{"env": "dev"})
	x.placement.enableAgent(a)
	for _, r := range rounds {
		r.runSlice(&x.placement.selectorCache)
		x.placement.finishRound(r)
	}
	if len(rounds) != 1 || c.agentCount != 0 {
		t.Errorf("after %d rounds with its old labels, the pool has %d members", len(rounds), c.agentCount)
	}
}

func TestStoredSelectorOverTheLimitAffectsOnlyItsJob(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		poison := b.submit(job.Spec{Requires: "[[1]]" + strings.Repeat(".map(a,[a,a,a,a,a,a,a,a])", 12) + ".all(a,a==a)"})
		b.restartTerm()
		if reasons, err := b.scheduler.Explain(t.Context(), poison); err != nil || len(reasons) != 1 || reasons[0].Kind != InvalidSelector {
			t.Errorf("explanation without agents: %+v, %v", reasons, err)
		}
		a := b.connectAgent("a", 5)
		if plain := b.submit(job.Spec{}); a.acceptOne().Job != plain {
			t.Error("the plain job was not dispatched")
		}
		reasons, err := b.scheduler.Explain(t.Context(), poison)
		if err != nil || len(reasons) != 1 || !strings.Contains(reasons[0].Text, "can't build lists") {
			t.Errorf("explanation: %+v, %v", reasons, err)
		}
	})
}

func TestDeferredSelectorFollowsGauges(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		a := b.connectAgent("a", 5)
		spec := job.Spec{Requires: "(gauges.gpu < 50)"}
		id := b.submit(spec)
		b.wantState(id, job.Pending)
		a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 100, Seen: a.seenSeq, Gauges: map[string]float64{"gpu": 40}}})
		if d := a.acceptOne(); d.Job != id {
			t.Errorf("got job %d", d.Job)
		}
		a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 101, Held: a.held, Seen: a.seenSeq, Gauges: map[string]float64{"gpu": 60}}})
		b.wantState(b.submit(spec), job.Pending)
	})
}

func TestStickyKeyMovesWhenADeferredSelectorRejectsItsAgent(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		dev := b.connectLabeledAgent("dev", 5, map[string]string{"env": "dev"})
		b.submit(job.Spec{Placement: "sticky k"})
		dev.acceptOne()
		prod := b.connectLabeledAgent("prod", 5, map[string]string{"env": "prod"})
		if id := b.submit(job.Spec{Placement: "sticky k", Requires: `(labels.env != "x")`}); dev.acceptOne().Job != id {
			t.Error("a matching agent lost its key")
		}
		if id := b.submit(job.Spec{Placement: "sticky k", Requires: `(labels.env == "prod")`}); prod.acceptOne().Job != id {
			t.Error("the key did not move")
		}
	})
}
