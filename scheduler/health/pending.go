package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/builtinhint"
)

// selectorBudget limits the steps spent on the selectors of one queue and job type.
const selectorBudget = 4_000_000

// maxSelectorRunes limits the selector that a condition quotes.
const maxSelectorRunes = 100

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
	backlogs, backlogCount, err := c.listBacklogs(ctx, n)
	if err != nil {
		return err
	}

	pausedTypes := map[*model.Type]int64{}
	for i := range n.queues {
		queue := &n.queues[i]
		if queue.PendingCount() == 0 {
			continue
		}
		if queue.Paused {
			n.addPause(api.Condition{
				Kind:  api.ConditionQueuePaused,
				Queue: queue.Name,
				Count: queue.PendingCount(),
				Since: queue.PausedAt,
			}, "queue", job.ActionResumeQueue.On(queue.Name))
		}

		for _, b := range backlogs[queue.Name] {
			if t := m.Type(model.KeyOf(n.storedName, b.jobType)); t != nil && t.Paused {
				pausedTypes[t] += b.count
				continue
			}
			if queue.Paused || n.settings.Paused {
				continue
			}
			if err := c.checkBacklog(ctx, n, b, query.SampleSize(backlogCount)); err != nil {
				return err
			}
			if err := ctx.Err(); err != nil {
				return err
			}
		}
	}

	for t, count := range pausedTypes {
		n.addPause(api.Condition{
			Kind:  api.ConditionTypePaused,
			Type:  t.Name,
			Count: count,
			Since: t.PausedAt,
		}, "type", job.ActionResumeType.On(t.Name))
	}
	return nil
}

func (n *namespace) addPause(c api.Condition, noun string, resume job.Action) {
	c.Severity = api.SeverityInfo
	c.Cause = fmt.Sprintf("%s cannot start because %s %s is paused.", formatJobCount(c.Count, c.CountIsLowerBound), noun, resume.Subject)
	setFix(&c, "Run %s.", n.command(resume))
	n.add(c)
}

// checkBacklog examines the first jobs of a backlog. A job that cannot start becomes one of those as
// the jobs before it finish. If they do not finish, the backlog is reported as old.
func (c *Checker) checkBacklog(ctx context.Context, n *namespace, b backlog, sampleSize int) error {
	groups, err := c.cfg.Machine.Query().FirstPendingJobs(ctx, model.KeyOf(n.storedName, b.queue), b.jobType, sampleSize)
	if err != nil || len(groups) == 0 {
		return err
	}

	noAgent := api.Condition{Kind: api.ConditionNoAgent, Severity: api.SeverityWarning, Queue: b.queue, Type: b.jobType}
	var examined int64
	work := budget.New(ctx, selectorBudget)
	for i := range groups {
		group := &groups[i]
		examined += group.Count
		agents, selectorErr := c.supplyFor(n, b.queue, handler{b.jobType, group.PinnedVersion}, group.Selector, group.Resources, work)
		if work.Err() != nil {
			n.skip(api.ConditionNoAgent, api.ConditionBacklogOld)
			return ctx.Err()
		}
		if i == 0 {
			n.checkBacklogAge(b, group, agents)
		}

		reason, fix := explainNoAgent(b.jobType, group, agents, selectorErr)
		justBecameReady := n.now.Sub(group.ReadyAt) < n.settings.HealthGrace/3
		if reason == "" || justBecameReady {
			continue
		}
		noAgent.Count += group.Count
		if noAgent.Resources != group.Resources.String() {
			noAgent.Resources = "" // the count covers jobs with different needs
		}
		if noAgent.Reason != "" {
			continue // the group that has waited longest is the example
		}

		noAgent.Reason = reason
		noAgent.Job = group.Job
		noAgent.Since = group.ReadyAt
		if reason == api.HealthReasonSelectorUnmatched {
			noAgent.Selector = textutil.TruncateRunes(group.Selector, maxSelectorRunes)
		}
		if reason == api.HealthReasonResourcesExceeded {
			noAgent.Resources = group.Resources.String()
		}
		setFix(&noAgent, "%s For details, run %s.", fix, n.command(job.ActionExplainJob.On(group.Job)))
	}
	if noAgent.Reason == "" {
		return nil
	}

	// So far, Count covers only the sample. It extends to the whole backlog if no agent handles the type,
	// or if all pending jobs are alike.
	allStuck := !c.isServed(ctx, n, b.queue, handler{jobType: b.jobType})
	if !allStuck && examined < b.count {
		allStuck, err = c.cfg.Machine.Query().PendingJobsAreAlike(ctx, model.KeyOf(n.storedName, b.queue), b.jobType)
		noAgent.CountIsLowerBound = !allStuck
	}
	if allStuck {
		noAgent.Count = max(noAgent.Count, b.count)
	}

	noAgent.Cause = fmt.Sprintf("%s of type %s in queue %s cannot start%s.",
		formatJobCount(noAgent.Count, noAgent.CountIsLowerBound), b.jobType, b.queue, becauseClause(&noAgent))
	n.add(noAgent)
	return err
}

// checkBacklogAge reports a backlog whose oldest job has waited for health_backlog_age. A fifth of that
// time is enough if the type was busy and has then stopped producing results.
func (n *namespace) checkBacklogAge(b backlog, oldest *query.PendingGroup, agents supply) {
	limit := n.settings.HealthBacklogAge
	if limit == model.SettingOff {
		return
	}

	stallLimit := limit / 5
	idleSince := n.idleSince[queueAndType{b.queue, b.jobType}]
	busyTypeStalled := n.now.Sub(idleSince) >= stallLimit && oldest.ReadyAt.Sub(idleSince) < limit
	if busyTypeStalled {
		limit = stallLimit
	}
	if n.now.Sub(oldest.ReadyAt) < limit {
		return
	}

	found := api.Condition{
		Kind:     api.ConditionBacklogOld,
		Severity: api.SeverityWarning,
		Queue:    b.queue,
		Type:     b.jobType,
		Job:      oldest.Job,
		Count:    b.count,
		Since:    oldest.ReadyAt.Add(limit),
	}
	if agents.offline >= max(agents.usable, 1) {
		found.Reason = api.HealthReasonAgentsOffline
	}
	found.Cause = fmt.Sprintf("Queue %s has %s of type %s, and the oldest has waited %s%s.",
		b.queue, textutil.FormatCount(b.count, "pending job"), b.jobType, n.age(oldest.ReadyAt), becauseClause(&found))
	setFix(&found, "Find out why with %s, and then add agents or raise the limit that it names.",
		n.command(job.ActionExplainJob.On(oldest.Job)))
	n.add(found)
}

// explainNoAgent returns the reason why no agent can take a group's jobs, and the fix. Both are "" if an
// agent can take them. They name no agent, because a narrowed role can read them.
func explainNoAgent(jobType string, group *query.PendingGroup, agents supply, selectorErr error) (reason, fix string) {
	switch {
	case selectorErr != nil:
		return api.HealthReasonSelectorInvalid, "Change the selector."
	case agents.usable > 0, agents.connected() == 0 && group.PinnedVersion != "": // the latter is version_gone
		return "", ""
	case agents.offline > 0:
		return api.HealthReasonAgentsOffline, "Restart the agents, or start others."
	case agents.cordoned > 0:
		return api.HealthReasonAgentsCordoned, "Start or uncordon an agent."
	case agents.tooSmall > 0:
		return api.HealthReasonResourcesExceeded, "Start an agent that has enough, or cancel the jobs and submit them with fewer."
	case agents.mismatched > 0:
		return api.HealthReasonSelectorUnmatched, "Start or label a matching agent."
	}
	if hint := builtinhint.For(jobType); hint != "" {
		return api.HealthReasonNoHandler, "To enable this built-in type, " + hint + "."
	}
	return api.HealthReasonNoHandler, "Start an agent that handles them."
}

// listBacklogs returns the backlogs of a namespace by queue, and their number.
func (c *Checker) listBacklogs(ctx context.Context, n *namespace) (byQueue map[string][]backlog, count int, err error) {
	byQueue = map[string][]backlog{}
	counted, known := map[string]int64{}, map[queueAndType]bool{}
	hasPendingJobs := func(row *record.JobTypeCounts) bool {
		return row.Namespace == n.storedName && row.CountsByState[job.Pending] > 0
	}
	for _, row := range c.cfg.Machine.JobCountsWhere(hasPendingJobs) {
		pending := row.CountsByState[job.Pending]
		byQueue[row.Queue] = append(byQueue[row.Queue], backlog{row.Queue, row.Type, pending})
		known[queueAndType{row.Queue, row.Type}] = true
		counted[row.Queue] += pending
	}

	count = len(known)
	for i := range n.queues {
		q := &n.queues[i]
		if counted[q.Name] == q.PendingCount() {
			continue
		}
		for jobType, err := range c.cfg.Machine.Query().PendingTypes(ctx, q.Key()) { // some types have no counters
			if err != nil {
				return nil, 0, err
			}
			if !known[queueAndType{q.Name, jobType}] {
				byQueue[q.Name] = append(byQueue[q.Name], backlog{queue: q.Name, jobType: jobType, count: 1})
				count++
			}
		}
	}
	return byQueue, count, nil
}
