package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// runRounds does the work of selectionLoop until none is left.
func (t *term) runRounds() {
	rounds := make(map[string]*round)
	for t.startRounds(rounds); len(rounds) > 0; t.startRounds(rounds) {
		for namespace, r := range rounds {
			if r.work(&t.pools.cache) {
				delete(rounds, namespace)
				t.finishRound(r)
			}
		}
	}
}

func offerRequiring(requires string) offer {
	return offerOf(demandOf(&job.Job{Spec: &job.Spec{Type: "work", Queue: "default", Requires: requires}}))
}

func TestOnlyCheapSelectorsAreEvaluatedUnderTheMutex(t *testing.T) {
	t.Parallel()
	const agents = 2 * inlineSteps
	x := poolTerm(agents)
	for requires, want := range map[string]struct{ inline, later int }{
		"serial=7":               {1, 1},
		"env=prod":               {0, agents},
		`(labels.serial == "7")`: {0, 1},
	} {
		c := x.poolOf(offerRequiring(requires))
		inline := c.size
		if x.runRounds(); inline != want.inline || c.size != want.later {
			t.Errorf("%s: %d members under the mutex and %d later, want %+v", requires, inline, c.size, want)
		}
	}
}

func TestEnlistingAnAgentHasOneBudgetForAllPools(t *testing.T) {
	t.Parallel()
	x := poolTerm(1)
	for i := range inlineSteps {
		o := offerRequiring(fmt.Sprint("env!=", i))
		x.offers[o] = []*group{{win: window{complete: true}, offer: o}}
		x.poolOf(o)
	}
	a := x.agents["agent-0"]
	x.enlist(a)
	inline := len(a.pools)
	if x.runRounds(); inline == inlineSteps || len(a.pools) != inlineSteps {
		t.Errorf("the agent joined %d pools under the mutex and %d in total", inline, len(a.pools))
	}
}

func TestResultForAnOutdatedAgentIsDiscarded(t *testing.T) {
	t.Parallel()
	x := poolTerm(1)
	c := x.poolOf(offerRequiring(`labels.env.startsWith("prod")`))
	x.runRounds()
	a := x.agents["agent-0"]
	x.enlist(a)
	rounds := make(map[string]*round)
	x.startRounds(rounds)
	a.row.Labels = job.LabelsOf(map[string]string{"env": "dev"})
	x.enlist(a)
	for _, r := range rounds {
		r.work(&x.pools.cache)
		x.finishRound(r)
	}
	if len(rounds) != 1 || c.size != 0 {
		t.Errorf("after %d rounds with its old labels, the pool has %d members", len(rounds), c.size)
	}
}

func TestStoredSelectorOverTheLimitAffectsOnlyItsJob(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		poison := b.submit(job.Spec{Requires: "[[1]]" + strings.Repeat(".map(a,[a,a,a,a,a,a,a,a])", 12) + ".all(a,a==a)"})
		b.leadAgain()
		if why, err := b.s.Explain(t.Context(), poison); err != nil || len(why) != 1 || why[0].Kind != InvalidSelector {
			t.Errorf("explanation without agents: %+v, %v", why, err)
		}
		a := b.agent("a", 5)
		if plain := b.submit(job.Spec{}); a.take().Job != plain {
			t.Error("the plain job was not dispatched")
		}
		why, err := b.s.Explain(t.Context(), poison)
		if err != nil || len(why) != 1 || !strings.Contains(why[0].Text, "can't build lists") {
			t.Errorf("explanation: %+v, %v", why, err)
		}
	})
}

func TestDeferredSelectorFollowsGauges(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		a := b.agent("a", 5)
		spec := job.Spec{Requires: "(gauges.gpu < 50)"}
		id := b.submit(spec)
		b.is(id, job.Pending)
		a.say(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 100, Seen: a.seen, Gauges: map[string]float64{"gpu": 40}}})
		if d := a.take(); d.Job != id {
			t.Errorf("got job %d", d.Job)
		}
		a.say(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 101, Held: a.held, Seen: a.seen, Gauges: map[string]float64{"gpu": 60}}})
		b.is(b.submit(spec), job.Pending)
	})
}

func TestStickyKeyMovesWhenADeferredSelectorRejectsItsAgent(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		dev := b.labelled("dev", 5, map[string]string{"env": "dev"})
		b.submit(job.Spec{Placement: "sticky k"})
		dev.take()
		prod := b.labelled("prod", 5, map[string]string{"env": "prod"})
		if id := b.submit(job.Spec{Placement: "sticky k", Requires: `(labels.env != "x")`}); dev.take().Job != id {
			t.Error("a matching agent lost its key")
		}
		if id := b.submit(job.Spec{Placement: "sticky k", Requires: `(labels.env == "prod")`}); prod.take().Job != id {
			t.Error("the key did not move")
		}
	})
}
