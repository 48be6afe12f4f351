package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/internal/spelling"
)

// ReasonKind is what a Reason is about.
type ReasonKind string

// The kinds of reasons.
const (
	// QueuePaused lasts until somebody resumes the queue.
	QueuePaused ReasonKind = "queue_paused"
	// TypePaused lasts until somebody resumes the type.
	TypePaused ReasonKind = "type_paused"
	// KeyPaused lasts until somebody resumes a limit that the job names.
	KeyPaused ReasonKind = "key_paused"
	// Restored lasts for as long as the leases of agents before a restore.
	Restored ReasonKind = "restored"
	// DiskCritical lasts until the cluster has enough disk space to record results.
	DiskCritical ReasonKind = "disk_critical"
	// LimitFull lasts until a job ends that has its part of the limit, RateFull until the next
	// may start.
	LimitFull ReasonKind = "limit_full"
	RateFull  ReasonKind = "rate_full"
	// FairnessWait lasts until the tenants have had their turns that have less.
	FairnessWait ReasonKind = "others_turn"
	// NoAgent lasts until an agent comes that offers the type and serves the queue.
	NoAgent ReasonKind = "no_agent"
	// InvalidSelector is permanent: the job was stored with a selector that this version rejects.
	InvalidSelector ReasonKind = "invalid_selector"
	// AgentDraining, AgentCordoned, AgentHeldBack, AgentRejected and AgentBusy are about one agent that
	// does.
	AgentDraining ReasonKind = "agent_draining"
	AgentCordoned ReasonKind = "agent_cordoned"
	AgentHeldBack ReasonKind = "agent_held_back"
	AgentRejected ReasonKind = "agent_rejected"
	AgentBusy     ReasonKind = "agent_busy"
)

// Reason is one thing that keeps a job from being dispatched.
type Reason struct {
	Kind ReasonKind `json:"kind"`
	// Text is a sentence without its stop.
	Text string `json:"text"`
	// Key is that of the limit which the reason is about; "" for none.
	Key string `json:"key,omitempty"`
	// Agent is the one that the reason is about, where that matters; "" otherwise.
	Agent string `json:"agent,omitempty"`
	// Until is when it ends by itself, as far as that is known; zero when somebody must act.
	Until job.Time `json:"until,omitempty,omitzero"`
}

// IsPersistent reports whether the reason is one that does not pass by itself, as far as is known.
func (r *Reason) IsPersistent() bool {
	switch r.Kind {
	case QueuePaused, TypePaused, KeyPaused:
		return r.Until == 0
	case NoAgent, InvalidSelector:
		return true
	default:
		return false
	}
}

// maxReasons bounds an explanation where many agents are busy.
const maxReasons = 10

// Explain says why a job that is pending is not dispatched: first what the gates answer,
// then why each of the agents that could have it does not get it. There is no reason when
// it is about to be dispatched.
//
// Errors: job.ErrNotLeader on a node that does not lead, job.ErrJobNotFound.
func (s *Scheduler) Explain(ctx context.Context, id job.ID) ([]Reason, error) {
	t := s.currentTerm()
	if t == nil {
		return nil, job.ErrNotLeader
	}
	row, err := s.machine.Job(ctx, id)
	if err == nil && row.State.Active() {
		return t.explainWithheld(id), nil
	}
	if err != nil || row.State != job.Pending {
		return nil, err
	}
	matches, err := t.matchSelector(ctx, row)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.explain(row, matches), nil
}

func (t *term) explain(row *job.Job, matches selectorMatches) []Reason {
	var reasons []Reason
	d := groupKeyOf(row)
	if t.groups[d] == nil && t.budget.mayBeSpilled(d) {
		g := t.getOrAddGroup(d) // only to ask the gates
		reasons = t.explainGates(g)
		if d.claims != "" {
			reasons = append(reasons, Reason{Kind: FairnessWait, Text: "queue " + nameOf(d.queue) + " has more distinct selectors and keys than fit in the leader's memory, so its jobs take turns"})
		}
		if !g.refilling {
			t.removeGroup(g)
		}
	} else if g := t.groups[d]; g != nil {
		reasons = t.explainGates(g)
		for _, m := range g.links {
			if m.lane == nil {
				continue
			}
			if why := t.explainFairness(g, m.lane.owner); len(why) > 0 {
				reasons = append(reasons, why...)
				break
			}
		}
	}
	about, _ := t.explainAgents(row, matches)
	return append(reasons, about...)
}

// explainGates returns what the gates answer about a group.
func (t *term) explainGates(g *readyGroup) (reasons []Reason) {
	for _, x := range t.gates {
		if r := x.check(g); r != nil {
			reasons = append(reasons, r.explain())
		}
	}
	return reasons
}

// explainAgents says for each of the agents that could have a job why it does not get it; or
// which one is free for it, the least loaded first.
func (t *term) explainAgents(row *job.Job, matches selectorMatches) (about []Reason, free *agent) {
	if matches.invalid != nil {
		return []Reason{{Kind: InvalidSelector, Text: "its selector is no longer valid, so no agent can run it: requires " + matches.invalid.Error()}}, nil
	}
	var able []*agent
	for _, a := range t.agents {
		if a.connected && a.row.Namespace == row.Namespace && handlesJob(&a.row, row.Spec) {
			able = append(able, a)
		}
	}
	holder := t.stickyHolder(row)
	if len(able) > 0 && row.Requires != "" {
		if fits, evaluated := matches.matched[holder]; evaluated && !fits {
			holder = ""
		}
		able = slices.DeleteFunc(able, func(a *agent) bool { return !matches.matched[a.id] })
		if len(able) == 0 && holder == "" && matches.mismatch != "" {
			return []Reason{{Kind: NoAgent, Text: matches.mismatch}}, nil
		}
	}
	if len(able) == 0 && holder == "" {
		text := ExplainUnhandled(t.s.machine.Agents(), row.Namespace, row.Spec)
		if text == "" {
			text = "no agent is connected"
		}
		return []Reason{{Kind: NoAgent, Text: text}}, nil
	}
	slices.SortFunc(able, func(a, b *agent) int {
		// Those that drain last: they matter when there is no other.
		return cmp.Or(cmp.Compare(a.row.Status, b.row.Status), strings.Compare(a.id, b.id))
	})
	var ready []*agent
	for _, a := range able {
		if holder != "" && a.id != holder {
			continue
		}
		r, ok := t.explainAgent(a, row)
		switch {
		case ok:
			ready = append(ready, a)
		case len(about) < maxReasons:
			if holder != "" {
				r.Text += ", and the job waits for it: it has " + describeStickyKey(row.Placement)
			}
			about = append(about, r)
		}
	}
	if len(ready) > 0 {
		return nil, t.preferredAgent(row, ready)
	}
	if holder != "" && len(about) == 0 {
		about = append(about, Reason{Kind: AgentBusy, Agent: holder, Text: fmt.Sprintf("agent %s is away for a moment, and the job waits for it: it has %s", holder, describeStickyKey(row.Placement))})
	}
	return about, nil
}

// explainAgent says why an agent does not get a job that it could have; ok means that it does.
func (t *term) explainAgent(a *agent, row *job.Job) (r Reason, ok bool) {
	now := t.now()
	switch av := t.avoided[row.ID]; {
	case a.row.Order != nil:
		return Reason{Kind: AgentDraining, Text: fmt.Sprintf("agent %s takes nothing new before its %s", a.id, a.row.Order.Action)}, false
	case a.row.Cordoned != nil:
		return Reason{Kind: AgentCordoned, Agent: a.id, Text: "agent " + a.id + " is cordoned" + pauseText(a.row.Cordoned), Until: a.row.Cordoned.Until}, false
	case a.row.Status == job.AgentDraining:
		return Reason{Kind: AgentDraining, Text: fmt.Sprintf("agent %s takes nothing new: it is draining", a.id)}, false
	case av != nil && av.until[a.id] > now:
		again := job.DurationOf(av.until[a.id] - now).Duration().Round(time.Second)
		return Reason{Kind: AgentRejected, Text: fmt.Sprintf("agent %s did not take it%s; it may be offered to it again in %s", a.id, withReason(lastFailureOn(row, a.id)), max(again, time.Second))}, false
	case t.credit(a) > 0 && t.acceptsType(a, row.Type):
		return Reason{}, true
	case t.heldBackStatus(a) != nil:
		return Reason{Kind: AgentHeldBack, Text: fmt.Sprintf("agent %s is held back, because it did not take what it was given", a.id)}, false
	}
	return Reason{Kind: AgentBusy, Text: fmt.Sprintf("agent %s is busy: it has %d jobs and %d slots", a.id, a.inflight(), a.row.Slots)}, false
}

// lastFailureOn returns how the job's last attempt at an agent failed.
func lastFailureOn(row *job.Job, agent string) string {
	for _, x := range slices.Backward(row.Attempts) {
		if x.Agent == agent && x.Error != nil {
			return x.Error.Message
		}
	}
	return ""
}

// explainQueuePause says by whom a queue is paused, and since when.
func (t *term) explainQueuePause(queue job.Key) Reason {
	_, name := queue.Split()
	text := "queue " + name + " is paused"
	if q, err := t.s.machine.Queue(queue); err == nil && q.Paused {
		text += " since " + q.PausedAt.String()
		if q.PausedBy != "" {
			text += " by " + q.PausedBy
		}
		text += untilText(q.PausedUntil) + withReason(q.Reason)
		return Reason{Kind: QueuePaused, Text: text, Until: q.PausedUntil}
	}
	return Reason{Kind: QueuePaused, Text: text}
}

// pauseText says since when, by whom, until when and why something is held up.
func pauseText(p *job.Pause) string {
	text := " since " + p.At.String()
	if p.By != "" {
		text += " by " + p.By
	}
	return text + untilText(p.Until) + withReason(p.Reason)
}

func withReason(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

// handlesJob reports whether an agent offers a job's type and serves its queue.
func handlesJob(a *job.Agent, s *job.Spec) bool {
	return slices.Contains(a.Queues, s.Queue) && slices.ContainsFunc(a.Capabilities, func(c job.Capability) bool { return c.Type == s.Type })
}

// ExplainUnhandled says that none of agents would take a job in a namespace, and what may be meant
// by its type; "" when one would, and when none is connected.
func ExplainUnhandled(agents []*job.Agent, namespace string, s *job.Spec) string {
	var types []string
	handled, connected := false, 0
	for _, a := range agents {
		if a.Namespace != namespace || a.Status != job.AgentReady && a.Status != job.AgentDraining {
			continue
		}
		if handlesJob(a, s) {
			return ""
		}
		connected++
		for _, c := range a.Capabilities {
			handled = handled || c.Type == s.Type
			types = append(types, c.Type)
		}
	}
	switch {
	case connected == 0:
		return ""
	case handled:
		return fmt.Sprintf("no connected agent that handles %s takes jobs of queue %s", s.Type, s.Queue)
	}
	return fmt.Sprintf("no connected agent handles jobs of type %s%s", s.Type, spelling.DidYouMean(s.Type, types))
}

// selectorMatches is the result of a job's selector for the agents that offer its type and queue.
type selectorMatches struct {
	matched map[string]bool // by agent ID
	// mismatch is the explanation if there are such agents and none matches.
	mismatch string
	// invalid is set if the selector does not compile.
	invalid error
}

// matchSelector evaluates a job's selector. It holds the mutex only to copy the agents.
func (t *term) matchSelector(ctx context.Context, row *job.Job) (selectorMatches, error) {
	if row.Requires == "" {
		return selectorMatches{}, nil
	}
	s, invalid := t.pools.cache.Parse(row.Requires)
	if invalid != nil {
		return selectorMatches{invalid: invalid}, nil //nolint:nilerr // it is the explanation
	}
	var able []selector.Agent
	t.mu.Lock()
	for _, a := range t.agents {
		if a.connected && a.row.Namespace == row.Namespace && handlesJob(&a.row, row.Spec) {
			able = append(able, selector.Agent{Agent: new(a.row), Gauges: a.gauges})
		}
	}
	t.mu.Unlock()
	selected, err := s.Select(ctx, able)
	if err != nil {
		return selectorMatches{}, err
	}
	m := selectorMatches{matched: make(map[string]bool, len(able))}
	for _, a := range able {
		m.matched[a.ID] = false
	}
	for _, a := range selected {
		m.matched[a.ID] = true
	}
	if len(selected) == 0 && len(able) > 0 {
		m.mismatch = ExplainSelectorMismatch(s, able)
	}
	return m, nil
}

// ExplainSelectorMismatch says that a selector takes none of the agents that are able to execute a job, and why.
func ExplainSelectorMismatch(s *selector.Selector, able []selector.Agent) string {
	text := fmt.Sprintf("none of the %d connected agents that could have it is what it requires (%s)", len(able), s)
	if why := s.DescribeUnknownNames(able); why != "" {
		return text + ": " + why
	}
	return text + withReason(s.DescribeMismatches(able))
}
