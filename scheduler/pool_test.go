package scheduler

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// connectLabeledAgent connects an agent with labels.
func (h *harness) connectLabeledAgent(id string, slots int, labels map[string]string) *fakeAgent {
	h.t.Helper()
	a := &fakeAgent{harness: h, id: id, hello: wire.Hello{
		ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: slots, Queues: []string{"default"}, Labels: labels,
		Capabilities: []job.Capability{{Type: "work"}},
	}}
	h.agents = append(h.agents, a)
	a.connect()
	return a
}

func TestAgentSelectors(t *testing.T) {
	t.Parallel()
	t.Run("a job goes to a matching agent whether the job or the agent arrives first", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			early := h.submitJob(model.Spec{Requires: "env=prod"})
			dev := h.connectLabeledAgent("dev", 5, map[string]string{"env": "dev"})
			other := h.submitJob(model.Spec{})
			if d := dev.acceptOnlyDispatch(); d.Job != other {
				t.Errorf("agent dev got unexpected job %d", d.Job)
			}
			prod := h.connectLabeledAgent("prod", 5, map[string]string{"env": "prod"})
			if d := prod.acceptOnlyDispatch(); d.Job != early {
				t.Errorf("agent prod got unexpected job %d", d.Job)
			}
			late := h.submitJob(model.Spec{Requires: `labels.env == "prod" && id != "x"`})
			if d := prod.acceptOnlyDispatch(); d.Job != late {
				t.Errorf("agent prod got unexpected job %d", d.Job)
			}
		})
	})
	t.Run("priority applies across jobs with different selectors", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			low := h.submitJob(model.Spec{Priority: 2, Requires: "id=a"})
			middle := h.submitJob(model.Spec{Priority: 3})
			high := h.submitJob(model.Spec{Priority: 5, Requires: "name=a"})
			for _, want := range []job.ID{high, middle, low} {
				h.advanceClock(time.Second) // slow down each job, so that the leader does not dispatch the next job in advance
				a.completeAttempt(d)
				if d = a.acceptOnlyDispatch(); d.Job != want {
					t.Fatalf("got job %d, want %d", d.Job, want)
				}
			}
		})
	})
	t.Run("server labels apply immediately and gauges apply on the next heartbeat", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			first := h.submitJob(model.Spec{Requires: "env=prod"})
			h.wantJobState(first, job.Pending)
			h.mustApply(&command.LabelAgents{IDs: []string{"a"}, Set: job.LabelsOf(map[string]string{"env": "prod"})})
			if d := a.acceptOnlyDispatch(); d.Job != first {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
			second := h.submitJob(model.Spec{Requires: "gauges.gpu<50"})
			h.wantJobState(second, job.Pending)
			a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 100, AssignedAttempts: a.assignedList, HighestDispatchSeq: a.seenSeq, Gauges: map[string]float64{"gpu": 40}}})
			if d := a.acceptOnlyDispatch(); d.Job != second {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
			a.sendMessages(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 101, AssignedAttempts: a.assignedList, HighestDispatchSeq: a.seenSeq, Gauges: map[string]float64{"gpu": 60}}})
			h.wantJobState(h.submitJob(model.Spec{Requires: "gauges.gpu<50"}), job.Pending)
		})
	})
	t.Run("Explain reports why no agent matches", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectLabeledAgent("a", 5, map[string]string{"env": "dev"})
			h.connectLabeledAgent("b", 5, map[string]string{"env": "dev"})
			for requires, want := range map[string]string{
				"env=prod":             `the job's selector (env=prod) matches no connected agent that could run it (2 agents checked): env is "dev" (a, b)`,
				"evn=dev":              `(2 agents checked): no agent has the label "evn"; did you mean "env"?`,
				`labels.env == "prod"`: `(labels.env == "prod") matches no connected agent that could run it (2 agents checked): env is "dev" (a, b)`,
			} {
				reasons, err := h.scheduler.Explain(h.t.Context(), h.submitJob(model.Spec{Requires: requires}))
				if err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonNoAgent || !strings.Contains(reasons[0].Text, want) {
					t.Errorf("%s: unexpected Explain() = %+v, %v", requires, reasons, err)
				}
			}
		})
	})
}

// TestRequiresMatchesReferenceModel changes agents and jobs at random, and compares the pools with
// the result of evaluating every selector against every agent.
func TestRequiresMatchesReferenceModel(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		r := rand.New(rand.NewPCG(1, 2))
		label := func() string { return fmt.Sprint("v", r.IntN(4)) }
		requires := func() string {
			return []string{"", "x=" + label(), "x!=" + label(), "x=" + label() + ",y=" + label(), fmt.Sprint("id=a", r.IntN(12)), "group=" + label(), "y", `labels.x == "` + label() + `" || id == "a1"`}[r.IntN(8)]
		}
		placement := func() string {
			return []string{"", "", "pack", "round_robin", "lowest x", "spread x", "spread y", fmt.Sprint("sticky ", r.IntN(5))}[r.IntN(8)]
		}
		for range testenv.ShortOrNormal(100, 400) {
			switch n := fmt.Sprint("a", r.IntN(12)); r.IntN(4) {
			case 0:
				var p *fakeAgent
				for _, x := range h.agents {
					if x.id == n {
						p = x
					}
				}
				if p == nil {
					h.connectLabeledAgent(n, 1, map[string]string{"x": label(), "y": label()})
				} else {
					p.hello.Labels, p.hello.Group = map[string]string{"x": label()}, label()
					p.connect()
				}
			case 1:
				for _, x := range h.agents {
					if x.id == n && x.welcomed {
						for _, d := range x.takeDispatches() {
							x.completeAttempt(d)
						}
					}
				}
			case 2:
				h.mustApply(&command.LabelAgents{IDs: []string{n}, Set: job.LabelsOf(map[string]string{"y": label()})})
			default:
				h.submitJob(model.Spec{Requires: requires(), Placement: placement(), Priority: 1 + r.IntN(8)})
			}
			h.checkSelectorInvariants()
		}
	})
}

// checkSelectorInvariants fails the test if a job is pending although a matching agent is free, or
// if a pool has the wrong members.
func (h *harness) checkSelectorInvariants() {
	h.t.Helper()
	synctest.Wait()
	t := h.scheduler.activeTerm.Load()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, g := range t.readyGroups.groups {
		if _, waits := g.jobWindow.Head(); !waits {
			continue
		}
		s, err := selector.Parse(g.agentRequirement.selectorText)
		if err != nil {
			h.t.Fatal(err)
		}
		for _, a := range t.agents.byKey {
			if a.class != nil && (g.agentRequirement.onlyAgentID == "" || g.agentRequirement.onlyAgentID == a.id) && s.Matches(a.selectorInput()) && t.credits.availableCredit(a) > 0 && a.hasFreeSlot() {
				h.t.Fatalf("a job that requires %q is pending although agent %s is free and matches: %+v", s, a.id, a.registration.Labels)
			}
		}
	}
	for r, c := range t.placement.pools {
		s, _ := selector.Parse(r.selectorText) // the error can be ignored, because isPoolCandidate returns false for an invalid selector
		n := 0
		for _, a := range t.agents.byKey {
			in := false
			for _, e := range a.poolHeapEntries {
				in = in || e.class == c
			}
			if should := a.class != nil && c.isPoolCandidate(a) && s.Matches(a.selectorInput()); in != should {
				h.t.Fatalf("membership of agent %s in pool %q is %t, want the opposite", a.id, r.selectorText, in)
			}
			if in {
				n++
			}
		}
		if n != c.enabledAgentCount {
			h.t.Fatalf("pool %q has enabledAgentCount %d, want %d", r.selectorText, c.enabledAgentCount, n)
		}
	}
}

// BenchmarkAgentSelector measures choosing the agent for a job whose selector matches one of many
// agents.
func BenchmarkAgentSelector(b *testing.B) {
	for _, agents := range []int{100, 10_000} {
		b.Run(fmt.Sprint(agents), func(b *testing.B) {
			m := matcherWithAgents(agents)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				k := groupKeyOf(&model.Job{Spec: &model.Spec{Type: "work", Queue: "default", Requires: fmt.Sprint("serial=", i%agents)}})
				g := m.readyGroups.getOrAddGroup(k)
				a := m.chooseAgent(g, 0, false)
				if a == nil || a.id != fmt.Sprint("agent-", i%agents) {
					b.Fatal("chose the wrong agent")
				}
				m.readyGroups.removeIfUnused(g)
			}
		})
	}
}

// matcherWithAgents returns a matcher with labeled agents and no jobs.
func matcherWithAgents(agents int) *dispatchMatcher {
	m := newTestMatcher()
	for i := range agents {
		id := fmt.Sprint("agent-", i)
		a := newTestAgent(m, model.Key(id))
		a.registration.Name, a.registration.Queues, a.registration.Capabilities = id, []string{"default"}, []job.Capability{{Type: "work"}}
		a.registration.Labels = job.LabelsOf(map[string]string{"serial": fmt.Sprint(i), "env": "prod"})
		m.placement.enableAgent(a)
	}
	return m
}
