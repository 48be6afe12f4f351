package scheduler

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/internal/wire"
)

// labelled connects an agent with labels.
func (b *bundle) labelled(id string, slots int, labels map[string]string) *player {
	b.t.Helper()
	p := &player{b: b, id: id, hello: wire.Hello{
		Protocol: wire.Protocol, ID: id, Slots: slots, Queues: []string{"default"}, Labels: labels,
		Capabilities: []job.Capability{{Type: "work"}},
	}}
	b.all = append(b.all, p)
	p.connect()
	return p
}

func TestRequires(t *testing.T) {
	t.Parallel()
	t.Run("a job goes to an agent that fits, whoever comes first", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			early := b.submit(job.Spec{Requires: "env=prod"})
			dev := b.labelled("dev", 5, map[string]string{"env": "dev"})
			other := b.submit(job.Spec{})
			if d := dev.take(); d.Job != other {
				t.Errorf("dev got job %d", d.Job)
			}
			prod := b.labelled("prod", 5, map[string]string{"env": "prod"})
			if d := prod.take(); d.Job != early {
				t.Errorf("prod got job %d", d.Job)
			}
			late := b.submit(job.Spec{Requires: `labels.env == "prod" && id != "x"`})
			if d := prod.take(); d.Job != late {
				t.Errorf("prod got job %d", d.Job)
			}
		})
	})
	t.Run("an agent gets what comes first of all that it may have", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			a := b.agent("a", 1)
			b.submit(job.Spec{})
			d := a.take()
			low := b.submit(job.Spec{Priority: 2, Requires: "id=a"})
			middle := b.submit(job.Spec{Priority: 3})
			high := b.submit(job.Spec{Priority: 5, Requires: "name=a"})
			for _, want := range []job.ID{high, middle, low} {
				b.pass(time.Second) // short jobs would wait at the agent
				a.complete(d)
				if d = a.take(); d.Job != want {
					t.Fatalf("got job %d, want %d", d.Job, want)
				}
			}
		})
	})
	t.Run("labels of the server count at once, and gauges with the next heartbeat", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			a := b.agent("a", 5)
			first := b.submit(job.Spec{Requires: "env=prod"})
			b.is(first, job.Pending)
			b.record(&command.LabelAgents{IDs: []string{"a"}, Set: job.LabelsOf(map[string]string{"env": "prod"})})
			if d := a.take(); d.Job != first {
				t.Errorf("got job %d", d.Job)
			}
			second := b.submit(job.Spec{Requires: "gpu<50"})
			b.is(second, job.Pending)
			a.say(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 100, Held: a.held, Seen: a.seen, Gauges: map[string]float64{"gpu": 40}}})
			if d := a.take(); d.Job != second {
				t.Errorf("got job %d", d.Job)
			}
			a.say(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 101, Held: a.held, Seen: a.seen, Gauges: map[string]float64{"gpu": 60}}})
			b.is(b.submit(job.Spec{Requires: "gpu<50"}), job.Pending)
		})
	})
	t.Run("explain says why nobody fits", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			b.labelled("a", 5, map[string]string{"env": "dev"})
			b.labelled("b", 5, map[string]string{"env": "dev"})
			for requires, want := range map[string]string{
				"env=prod":             `none of the 2 connected agents that could have it is what it requires (env=prod): env is "dev" (a, b)`,
				"evn=dev":              `(evn=dev): no agent has the label "evn"; did you mean "env"?`,
				`labels.env == "prod"`: `is what it requires (labels.env == "prod"): env is "dev" (a, b)`,
			} {
				why, err := b.s.Explain(t.Context(), b.submit(job.Spec{Requires: requires}))
				if err != nil || len(why) != 1 || why[0].Kind != NoAgent || !strings.Contains(why[0].Text, want) {
					t.Errorf("%s: %+v, %v", requires, why, err)
				}
			}
		})
	})
}

// TestRequires_as_a_reference_has_it lets agents and jobs come and go at random, and compares who
// may have what with a look at all of them.
func TestRequires_as_a_reference_has_it(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		r := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // a test repeats itself
		label := func() string { return fmt.Sprint("v", r.IntN(4)) }
		requires := func() string {
			return []string{"", "x=" + label(), "x!=" + label(), "x=" + label() + ",y=" + label(), fmt.Sprint("id=a", r.IntN(12)), "group=" + label(), "y", `labels.x == "` + label() + `" || id == "a1"`}[r.IntN(8)]
		}
		placement := func() string {
			return []string{"", "", "pack", "round_robin", "lowest x", "spread x", "spread y", fmt.Sprint("sticky ", r.IntN(5))}[r.IntN(8)]
		}
		for range 400 {
			switch n := fmt.Sprint("a", r.IntN(12)); r.IntN(4) {
			case 0:
				var p *player
				for _, x := range b.all {
					if x.id == n {
						p = x
					}
				}
				if p == nil {
					b.labelled(n, 1, map[string]string{"x": label(), "y": label()})
				} else {
					p.hello.Labels, p.hello.Group = map[string]string{"x": label()}, label()
					p.connect()
				}
			case 1:
				for _, x := range b.all {
					if x.id == n && x.welcomed {
						for _, d := range x.dispatches() {
							x.complete(d)
						}
					}
				}
			case 2:
				b.record(&command.LabelAgents{IDs: []string{n}, Set: job.LabelsOf(map[string]string{"y": label()})})
			default:
				b.submit(job.Spec{Requires: requires(), Placement: placement(), Priority: 1 + r.IntN(8)})
			}
			b.checkPlaces()
		}
	})
}

// checkPlaces fails the test when a job waits that a free agent may have, or when an agent has
// one that it may not have.
func (b *bundle) checkPlaces() {
	b.t.Helper()
	synctest.Wait()
	t := b.s.term.Load()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, g := range t.groups {
		if _, waits := g.win.head(); !waits {
			continue
		}
		s, err := selector.Parse(g.offer.requires)
		if err != nil {
			b.t.Fatal(err)
		}
		for _, a := range t.agents {
			if a.class != nil && (g.offer.agent == "" || g.offer.agent == a.id) && s.Matches(a.known()) && t.credit(a) > 0 && t.takes(a, g.key.typ) {
				b.t.Fatalf("a job that requires %q waits, and agent %s is free: %+v", s, a.id, a.row.Labels)
			}
		}
	}
	for o, c := range t.pools.all {
		s, _ := selector.Parse(o.requires) // offeredBy covers invalid selectors
		n := 0
		for _, a := range t.agents {
			in := false
			for _, p := range a.pools {
				in = in || p.class == c
			}
			if should := a.class != nil && c.offeredBy(a) && s.Matches(a.known()); in != should {
				b.t.Fatalf("agent %s is in the pool %q: %t", a.id, o.requires, in)
			}
			if in {
				n++
			}
		}
		if n != c.size {
			b.t.Fatalf("pool %q counts %d agents and has %d", o.requires, c.size, n)
		}
	}
}

// BenchmarkRequires is a job for one of many agents that are all different, from the submission
// to the decision.
func BenchmarkRequires(b *testing.B) {
	for _, agents := range []int{100, 10_000} {
		b.Run(fmt.Sprint(agents), func(b *testing.B) {
			t := poolTerm(agents)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				d := demandOf(&job.Job{Spec: &job.Spec{Type: "work", Queue: "default", Requires: fmt.Sprint("serial=", i%agents)}})
				g := t.groupOf(d)
				a := t.choose(g, 0)
				if a == nil || a.id != fmt.Sprint("agent-", i%agents) {
					b.Fatal("the wrong agent")
				}
				t.tidy(g)
			}
		})
	}
}

// poolTerm is a term with agents and nothing else.
func poolTerm(agents int) *term {
	t := newTerm(newScheduler(Config{}, nil), 1)
	t.began = time.Now()
	for i := range agents {
		id := fmt.Sprint("agent-", i)
		a := t.agentOf(job.Key(id))
		a.row.Name, a.row.Queues, a.row.Capabilities = id, []string{"default"}, []job.Capability{{Type: "work"}}
		a.row.Labels = job.LabelsOf(map[string]string{"serial": fmt.Sprint(i), "env": "prod"})
		t.enlist(a)
	}
	return t
}
