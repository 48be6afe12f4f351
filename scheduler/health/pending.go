package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/textutil"
)

// selectorBudget limits the steps spent on the selectors of one queue and job type.
const selectorBudget = 4_000_000

// reasonOffline links a backlog to the agents_offline condition that explains it.
const reasonOffline = "their agents are offline"

// backlog is the pending jobs of one type in one queue.
type backlog struct {
	queue, jobType string
	count          int64
}

func (c *Checker) checkPendingJobs(ctx context.Context, n *namespace) error {
	if n.jobCounts[job.Pending] == 0 {
		return nil
	}
	m := c.cfg.Machine
	counts := map[[2]string]int64{}
	for _, row := range m.JobCountsByQueueAndType(n.storedName) {
		counts[[2]string{row.Queue, row.Type}] = row.CountsByState[job.Pending]
	}
	pausedTypes := map[*model.Type]int64{}
	for i := range n.queues {
		q := &n.queues[i]
		if q.PendingCount() == 0 {
			continue
		}
		if q.Paused {
			n.addPause(api.Condition{Kind: api.ConditionQueuePaused, Queue: q.Name, Count: q.PendingCount(), Since: q.PausedAt}, "queue", q.Name)
		}
		for jobType, err := range m.Query().PendingTypes(ctx, q.Key()) {
			if err != nil {
				return err
			}
			b := backlog{q.Name, jobType, max(counts[[2]string{q.Name, jobType}], 1)} // some types have no counters
			if t := m.Type(model.KeyOf(n.storedName, jobType)); t != nil && t.Paused {
				pausedTypes[t] += b.count
			} else if !q.Paused {
				if err := c.checkBacklog(ctx, n, b); err != nil {
					return err
				}
			}
		}
	}
	for t, count := range pausedTypes {
		n.addPause(api.Condition{Kind: api.ConditionTypePaused, Type: t.Name, Count: count, Since: t.PausedAt}, "type", t.Name)
	}
	return nil
}

func (n *namespace) addPause(c api.Condition, noun, name string) {
	c.Severity = api.SeverityInfo
	c.Cause = fmt.Sprintf("%s cannot start because %s %s is paused.", textutil.FormatCount(c.Count, "job"), noun, name)
	c.Fix = "Run " + Command(n.name, noun+" resume", name) + "."
	n.add(c)
}

// checkBacklog examines the first jobs of a backlog. A job that cannot start becomes one of those as
// the jobs before it finish. If they do not finish, the backlog is reported as old.
func (c *Checker) checkBacklog(ctx context.Context, n *namespace, b backlog) error {
	groups, err := c.cfg.Machine.Query().FirstPendingJobs(ctx, model.KeyOf(n.storedName, b.queue), b.jobType)
	if err != nil || len(groups) == 0 {
		return err
	}
	noAgent := api.Condition{Kind: api.ConditionNoAgent, Severity: api.SeverityWarning, Queue: b.queue, Type: b.jobType}
	var reason string
	var examined int64
	work := budget.New(ctx, selectorBudget)
	for i := range groups {
		g := &groups[i]
		examined += g.Count
		var problem, fix string
		if n.now.Sub(g.ReadyAt) >= n.settings.HealthGrace/3 {
			problem, fix = c.explainNoAgent(n, b, g, work)
		}
		if work.Err() != nil {
			n.skip(api.ConditionNoAgent, api.ConditionBacklogOld)
			return ctx.Err()
		}
		if problem != "" {
			if noAgent.Count += g.Count; reason == "" {
				reason, noAgent.Fix, noAgent.Job, noAgent.Since = problem, fix, g.Job, g.ReadyAt
			}
		}
	}
	if reason != "" {
		if !n.isServed(b, "") {
			noAgent.Count, examined = b.count, b.count
		}
		noAgent.Cause = fmt.Sprintf("%s of type %s in queue %s cannot start because %s.", formatJobCount(noAgent.Count, examined < b.count), b.jobType, b.queue, reason)
		n.add(noAgent)
	}
	if oldest, limit := &groups[0], n.settings.HealthBacklogAge; limit != model.SettingOff && n.now.Sub(oldest.ReadyAt) >= limit {
		n.add(api.Condition{
			Kind: api.ConditionBacklogOld, Severity: api.SeverityWarning, Queue: b.queue, Type: b.jobType, Job: oldest.Job, Count: b.count, Since: oldest.ReadyAt.Add(limit),
			Cause: fmt.Sprintf("Queue %s has %s of type %s, and the oldest has waited %s.", b.queue, textutil.FormatCount(b.count, "pending job"), b.jobType, n.age(oldest.ReadyAt)),
			Fix:   "Find out why with " + n.command("job explain %s", oldest.Job) + ", and then add agents or raise the limit that it names.",
		})
	}
	return nil
}

// serves reports whether an agent handles a backlog's queue and type, with a version unless that is "". An
// agent that has only just disconnected still counts, because it may be restarting.
func (n *namespace) serves(a *model.Agent, b backlog, version string) bool {
	return (!a.Status.Offline() || n.now.Sub(a.DisconnectedAt) < n.settings.HealthGrace) && a.ServesVersion(b.queue, b.jobType, version)
}

func (n *namespace) isServed(b backlog, version string) bool {
	return slices.ContainsFunc(n.agents, func(a *model.Agent) bool { return n.serves(a, b, version) })
}

// explainNoAgent returns the reason why no agent can take a group's jobs, and the fix. Both are "" if an
// agent can take them. Ignore the results if the budget is exhausted.
func (c *Checker) explainNoAgent(n *namespace, b backlog, g *query.PendingGroup, work *budget.Budget) (reason, fix string) {
	details := " For details, run " + n.command("job explain %s", g.Job) + "."
	s, err := c.selectors.ParseWithin(g.Selector, work)
	if err != nil {
		return "the selector in requires is invalid", "Change the selector." + details
	}
	served, cordoned := false, false
	for _, a := range n.agents {
		if !n.serves(a, b, g.PinnedVersion) {
			continue
		}
		served = true
		// Waiting for a gauge, such as the load, is normal. If it takes too long, the backlog is old.
		if !s.NeedsGauges() && !s.MatchesWithin(selector.AgentAttributes{Agent: a}, work) {
			continue
		}
		if !a.CordonBlocks(g.PinnedVersion != "") || n.now.Sub(a.Cordoned.At) < n.settings.HealthGrace {
			return "", ""
		}
		cordoned = true
	}
	switch {
	case cordoned: // name no agent, because a narrowed role can read the condition
		return "every suitable agent is cordoned", "Start or uncordon an agent." + details
	case served:
		return fmt.Sprintf("no connected agent matches the selector %.100q", g.Selector), "Start or label a matching agent." + details
	case g.PinnedVersion != "": // reported as version_gone
		return "", ""
	}
	return "no connected agent handles that type and queue", "Start an agent that handles them." + details
}
