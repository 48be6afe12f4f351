package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// namespaceChecks lists the checks that run for each namespace. If a check returns an error, its kinds
// are unchecked in that namespace. Cheap checks come first.
var namespaceChecks = []struct {
	kinds []string
	run   func(*Checker, context.Context, *namespace) error
}{
	{[]string{api.ConditionAgentsOffline}, (*Checker).checkOfflineAgents},
	{[]string{api.ConditionAgentsOldCA}, (*Checker).checkTrustedCAs},
	{[]string{api.ConditionAgentIDInUse}, (*Checker).checkContestedIDs},
	{
		[]string{api.ConditionScheduleFailing, api.ConditionScheduleMissed, api.ConditionScheduleOverrunning},
		(*Checker).checkSchedules,
	},
	{
		[]string{api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionJobsExpired, api.ConditionRunsFailing},
		(*Checker).checkFailures,
	},
	{[]string{api.ConditionTriggerFailed}, (*Checker).checkTriggers},
	{[]string{api.ConditionCircuitOpen}, (*Checker).checkCircuits},
	{[]string{api.ConditionJobsDeadlocked, api.ConditionLockStalled}, (*Checker).checkLockCycles},
	{[]string{api.ConditionHandlerNotReady}, (*Checker).checkHandlers},
	{[]string{api.ConditionDeclarationsDiffer, api.ConditionDeclarationInvalid}, (*Checker).checkDeclarations},
	{[]string{api.ConditionScheduleIgnoresOption}, (*Checker).checkIgnoredOptions},
	{[]string{api.ConditionDeliveryFailing}, (*Checker).checkDeliveries},
	{
		[]string{api.ConditionNoAgent, api.ConditionBacklogOld, api.ConditionQueuePaused, api.ConditionTypePaused},
		(*Checker).checkPendingJobs,
	},
	{[]string{api.ConditionLimitPaused}, (*Checker).checkPausedLimits},
	{[]string{api.ConditionVersionGone}, (*Checker).checkPinnedJobs},
	{[]string{api.ConditionScheduleHung, api.ConditionScheduleBlocked}, (*Checker).checkOpenWork},
	{[]string{api.ConditionJobsHung}, (*Checker).checkHungJobs},
	{[]string{api.ConditionJobsHeld, api.ConditionJobsAwaitingLease}, (*Checker).checkReleasableJobs},
	{[]string{api.ConditionSagaUndecided, api.ConditionCompensationFailed}, (*Checker).checkOwedRollbacks},
	{[]string{api.ConditionOrderingKeyBlocked}, (*Checker).checkBlockedKeys},
	{[]string{api.ConditionApprovalsPending}, (*Checker).checkApprovals},
	{[]string{api.ConditionDefinitionUnsafe}, (*Checker).checkDefinitions},
}

// These timeouts limit the checks of one namespace, and of all namespaces together.
const (
	namespaceTimeout     = 2 * time.Second
	allNamespacesTimeout = 4 * time.Second
)

// namespace holds the input and the results of one namespace's checks.
type namespace struct {
	findings
	// name is the namespace's name. storedName is the same, except that it is "" for the default namespace.
	name, storedName string
	jobCounts        job.StateCounts
	queues           []record.QueueInfo
	agents           []*model.Agent
	fleet            fleet
	schedules        []*model.Schedule
	workflows        []*model.Workflow
	alerts           []*model.Alert
	// idleSince holds the time of the last result of each queue and type that was busy until then.
	idleSince map[queueAndType]job.Time
	types     []*model.Type
}

// add records a condition of this namespace.
func (n *namespace) add(c api.Condition) {
	c.Namespace = n.name
	n.findings.add(c)
}

func namespaceKinds() (kinds []string) {
	for _, check := range namespaceChecks {
		kinds = append(kinds, check.kinds...)
	}
	return kinds
}

func uncheckedNamespaces() *findings {
	f := &findings{now: job.TimeOf(time.Now())}
	f.skip(namespaceKinds()...)
	return f
}

// checkNamespaces runs the namespace checks. It skips them if this node's state may be outdated.
func (c *Checker) checkNamespaces(ctx context.Context) *findings {
	ctx, cancel := context.WithTimeout(ctx, allNamespacesTimeout)
	defer cancel()
	if !c.currentCluster().caughtUp || c.cfg.Machine.WaitFlushed(ctx) != nil {
		return uncheckedNamespaces()
	}

	combined := &findings{
		now:       c.cfg.Machine.Now(),
		settings:  c.cfg.Machine.Settings().EffectiveSettings(),
		unchecked: map[string][]string{},
	}
	namespaces := c.listNamespaces(combined)
	// Check expensive namespaces last, so that they cannot use up the time of the others.
	slices.SortStableFunc(namespaces, func(a, b *namespace) int {
		return cmp.Compare(c.costByNamespace[a.name], c.costByNamespace[b.name])
	})

	costs := make(map[string]time.Duration, len(namespaces))
	c.releasable = nil
	c.owedRollbacks = nil
	for _, n := range namespaces {
		start := time.Now()
		c.checkNamespace(ctx, n)
		combined.merge(n.name, &n.findings)
		costs[n.name] = time.Since(start)
		if ctx.Err() != nil { // the checks were cut short, so their duration understates the cost
			costs[n.name] = max(costs[n.name], c.costByNamespace[n.name])
		}
	}

	c.costByNamespace = costs
	c.pruneWorkflowVerdicts()
	maps.DeleteFunc(c.openWork, func(name string, _ map[job.ID]openWork) bool {
		return !c.cfg.Machine.HasNamespace(model.StoredNamespace(name))
	})
	return combined
}

func (c *Checker) checkNamespace(ctx context.Context, n *namespace) {
	ctx, cancel := context.WithTimeout(ctx, namespaceTimeout)
	defer cancel()
	for _, check := range namespaceChecks {
		if ctx.Err() != nil || check.run(c, ctx, n) != nil {
			n.skip(check.kinds...)
		}
	}
	n.escalate()
}

func (c *Checker) listNamespaces(combined *findings) (namespaces []*namespace) {
	m := c.cfg.Machine
	hasWaitingJobs := func(q *record.QueueInfo) bool { return q.CountsByState[job.Scheduled]+q.PendingCount() > 0 }
	queues := groupBy(m.QueuesWhere(hasWaitingJobs), func(q record.QueueInfo) string { return q.Namespace })
	agents := groupBy(m.Agents(), func(a *model.Agent) string { return a.Namespace })
	schedules := groupBy(m.Schedules(), func(s *model.Schedule) string { return s.Namespace })
	workflows := groupBy(m.Workflows(), func(w *model.Workflow) string { return w.Namespace })
	types := groupBy(m.Types(), func(t *model.Type) string { return t.Namespace })
	alerts := groupBy(m.Alerts(), func(a *model.Alert) string { return a.Namespace })

	for _, info := range m.Namespaces() {
		stored := model.StoredNamespace(info.Name)
		namespaces = append(namespaces, &namespace{
			findings:   findings{now: combined.now, settings: combined.settings},
			name:       info.Name,
			storedName: stored,
			jobCounts:  info.Jobs,
			queues:     queues[stored],
			agents:     agents[stored],
			schedules:  schedules[stored],
			workflows:  workflows[stored],
			alerts:     alerts[stored],
			types:      types[stored],
		})
	}
	return namespaces
}

func groupBy[T any](items []T, key func(T) string) map[string][]T {
	groups := map[string][]T{}
	for _, item := range items {
		groups[key(item)] = append(groups[key(item)], item)
	}
	return groups
}

func (c *Checker) checkOfflineAgents(_ context.Context, n *namespace) error {
	var ids []string
	replaced := n.replacedAgents()
	since := n.now
	for _, a := range n.agents {
		if n.wentOffline(a) && !replaced[a] {
			ids = append(ids, a.ID)
			since = min(since, a.DisconnectedAt)
		}
	}
	if len(ids) == 0 {
		return nil
	}

	slices.Sort(ids)
	const maxShown = 5
	shown := sliceutil.First(ids, maxShown)
	names, completeIDs := strings.Join(shown, ", "), ids
	if more := len(ids) - len(shown); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
		completeIDs = nil
	}

	remove := n.command(job.ActionDeleteAgent.On(ids[0]))
	if len(ids) > 1 { // an action has only one subject
		remove = job.Advice{Text: Command(n.name, "agent rm", shown...)}
	}

	found := api.Condition{
		Kind:          api.ConditionAgentsOffline,
		Severity:      api.SeverityWarning,
		Count:         int64(len(ids)),
		Since:         since,
		OfflineAgents: completeIDs,
		Cause:         fmt.Sprintf("%s went offline unexpectedly: %s.", textutil.FormatCount(len(ids), "agent"), names),
	}
	setFix(&found, "Restart the agents with the same --id. If they have new IDs or are no longer needed, delete them and their labels with %s.",
		remove)
	n.add(found)
	return nil
}

// checkTrustedCAs finds the agents that a rotation of the cluster key locks out. It ignores agents
// that shut down cleanly, because a restarted worker often has a new ID.
func (c *Checker) checkTrustedCAs(_ context.Context, n *namespace) error {
	if c.cfg.ClusterCAIDs == nil {
		return nil
	}

	var ids []string
	current := c.cfg.ClusterCAIDs()[0]
	for _, a := range n.agents {
		if a.Status != job.AgentLeft && len(a.TrustedCAs) > 0 && !slices.Contains(a.TrustedCAs, current) {
			ids = append(ids, a.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}

	slices.Sort(ids)
	found := api.Condition{
		Kind:     api.ConditionAgentsOldCA,
		Severity: api.SeverityWarning,
		Count:    int64(len(ids)),
		Cause: fmt.Sprintf("The cluster's CA has changed, and %s cannot reconnect without the old cluster key: %s.",
			textutil.FormatCount(len(ids), "agent"), textutil.ListNames(ids)),
	}
	setFix(&found, "Restart each agent with a new join token, CA file or pin. Until then, keep the old key on the second line of every node's cluster key file. "+
		"Delete agents that no longer exist with %s.", n.command(job.ActionDeleteAgent.Action()))
	n.add(found)
	return nil
}

// checkContestedIDs reports the processes that the leader rejects because their agent IDs are in use.
func (c *Checker) checkContestedIDs(_ context.Context, n *namespace) error {
	leader := c.currentCluster().leaderStatus
	if leader == nil {
		return errors.New("the leader's status is unknown")
	}

	var ids []string
	since := n.now
	for key, contestedAt := range leader.ContestedAgentIDs {
		if name, id := key.Split(); name == n.storedName {
			ids = append(ids, id)
			since = min(since, contestedAt)
		}
	}

	if len(ids) > 0 {
		slices.Sort(ids)
		n.add(api.Condition{
			Kind:     api.ConditionAgentIDInUse,
			Severity: api.SeverityWarning,
			Count:    int64(len(ids)),
			Since:    since,
			Cause: fmt.Sprintf("A second process is waiting for an agent ID that is in use, and receives no jobs: %s.",
				textutil.ListNames(ids)),
			Fix: "If two processes are running, stop one, or give each its own ID. In a rolling deployment, omit the ID so that each process generates one.",
		})
	}
	return nil
}

// ownedJobAdvice explains how to retry the dead letters that a retry skips. They can share a type and
// queue with ordinary jobs.
func (c *Checker) ownedJobAdvice(ctx context.Context, n *namespace, example job.ID) job.Advice {
	advice := job.Advisef("For jobs of workflow steps, retry each affected run in %s",
		n.command(job.ActionListRuns.Action().With("state", "failed,timed_out")))
	j, err := c.cfg.Machine.Job(ctx, example)
	if err != nil {
		return advice
	}

	switch {
	case j.Parent != nil:
		advice = job.Advice{Text: "For child jobs, retry each root job that failed"}
		if root, err := c.cfg.Machine.Job(ctx, j.Parent.Root); err == nil && root.State.DeadLetter() {
			return job.Advisef("%s, as in %s", advice, n.command(job.ActionRetryJob.On(root.ID)))
		}
	case j.RunStep != nil:
		if root := c.rootRun(ctx, j.RunStep.Run); c.canRetry(ctx, root) {
			return job.Advisef("%s, as in %s", advice, n.command(job.ActionRetryRun.On(root)))
		}
		return job.Advisef("For jobs of workflow steps, check each affected run, as in %s",
			n.command(job.ActionShowRun.On(j.RunStep.Run)))
	}
	return advice
}

// canRetry reports whether a plain retry of a run could succeed. It is rejected if the run is unfinished,
// was rolled back or was terminated, for example.
func (c *Checker) canRetry(ctx context.Context, id job.ID) bool {
	r, err := c.cfg.Machine.WorkflowRun(ctx, id)
	if err != nil {
		return false
	}
	if r.Error != nil && r.Error.Kind == job.ResultDiscardedCode { // the step that produced the output would not be repeated
		return false
	}
	_, err = c.cfg.Definitions.RouteMessage(ctx, r, &model.RunMessage{Kind: model.RunRetry})
	return err == nil
}

// rootRun returns the top-level run that contains a run.
func (c *Checker) rootRun(ctx context.Context, id job.ID) job.ID {
	for {
		r, err := c.cfg.Machine.WorkflowRun(ctx, id)
		if err != nil || r.Parent == nil {
			return id
		}
		id = r.Parent.Run
	}
}

// formatJobCount formats a number of jobs for the start of a sentence.
func formatJobCount(n int64, isLowerBound bool) string {
	if isLowerBound {
		return "At least " + textutil.FormatCount(n, "job")
	}
	return textutil.FormatCount(n, "job")
}

func isMissing(a *model.Agent) bool { return a.Unreachable() && a.Cordoned == nil }

// replacedAgents pairs missing agents with newer ones that have the same queues, as after a deployment.
// It returns the missing agents that have a replacement. Each agent replaces at most one other.
func (n *namespace) replacedAgents() map[*model.Agent]bool {
	const overlap = 5 * job.Minute // how much earlier a replacement may start
	replaced := map[*model.Agent]bool{}
	for _, pool := range groupBy(n.agents, func(a *model.Agent) string { return strings.Join(a.Queues, " ") }) {
		missing := sliceutil.Filter(pool, isMissing)
		slices.SortStableFunc(missing, func(a, b *model.Agent) int { return cmp.Compare(b.DisconnectedAt, a.DisconnectedAt) })
		slices.SortFunc(pool, func(a, b *model.Agent) int { return cmp.Compare(b.FirstSeenAt, a.FirstSeenAt) })

		for _, a := range missing {
			// A replacement appears after the missing agent disconnected, or shortly before. In the second
			// case it must be clearly newer, or agents that started together would replace each other.
			overlapStart := max(a.DisconnectedAt.Add(-overlap), a.FirstSeenAt.Add(overlap))
			if newest := pool[0]; newest.FirstSeenAt > min(a.DisconnectedAt, overlapStart) {
				replaced[a] = true
				pool = pool[1:]
			}
		}
	}
	return replaced
}
