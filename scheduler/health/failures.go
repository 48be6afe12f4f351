package health

import (
	"context"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

// checkFailures describes the incidents in the failure statistics. Package failures has the rules.
func (c *Checker) checkFailures(ctx context.Context, n *namespace) error {
	counts := map[[2]string]record.JobTypeCounts{}
	n.idleSince = map[[2]string]job.Time{}
	for _, row := range c.cfg.Machine.JobCountsByQueueAndType(n.storedName) {
		counts[[2]string{row.Queue, row.Type}] = row
	}
	lastResults := map[[2]string]job.Time{}
	for _, s := range failures.InNamespace(c.cfg.Machine, n.storedName) {
		key := [2]string{s.Queue, s.Type}
		lastResults[key] = max(lastResults[key], s.UpdatedAt)
		switch jobs := counts[key].CountsByState; {
		case s.Workflow != "" && c.cfg.Machine.Workflow(model.KeyOf(n.storedName, s.Workflow)) == nil:
		case s.Step != "":
			c.checkStep(ctx, n, s)
		case s.Schedule != "":
			c.checkScheduleRetries(ctx, n, s) // checkSchedules reports final results
		case s.Workflow != "":
			c.checkRuns(ctx, n, s)
		default:
			n.checkFailureRate(s, jobs)
			c.checkDeadLetters(ctx, n, s, jobs)
			n.checkExpiredJobs(s, jobs)
		}
	}
	for key, at := range lastResults {
		if done := record.SlidingWindowCounts(counts[key].RecentCompleted); done.LastMinute(at.Add(-20*job.Second)) > 0 {
			n.idleSince[key] = at
		}
	}
	return ctx.Err()
}

// incident returns a condition, without a cause or a fix, for the first of the episodes that is an incident.
// It also returns that episode, or nil if there is none.
func (n *namespace) incident(kind string, s *failures.Stats, episodes ...*failures.Episode) (c api.Condition, first *failures.Episode) {
	for _, e := range episodes {
		if e == nil || !e.IsIncident(n.now, n.settings.HealthWindow) {
			continue
		}
		if first == nil {
			first = e
			c = api.Condition{
				Kind:      kind,
				Severity:  api.SeverityWarning,
				Count:     e.Failed,
				Since:     e.Since,
				Namespace: n.name,
				Queue:     s.Queue,
				Type:      s.Type,
				Schedule:  s.Schedule,
				Workflow:  s.Workflow,
				Step:      s.Step,
			}
		}
		c.LastFailedAt = max(c.LastFailedAt, e.LastAt)

		appearedDuringIncident := e == &s.NewError && e.RaisedAt >= first.Since
		if e != first && !appearedDuringIncident {
			continue // keep the prevailing error
		}
		c.Job = e.Example.ID
		c.Error = singleLine(e.Example.Error)
		c.ErrorGroup = e.Example.Group
		if e == &s.NewError {
			c.NewErrorAt = e.Since
		}
	}
	if first != nil && n.isOutage(s, first) {
		c.Severity = MaxSeverity(kind)
	}
	return c, first
}

// isOutage reports whether an incident is large, or has recently become much worse.
func (n *namespace) isOutage(s *failures.Stats, e *failures.Episode) bool {
	worsened := s.WorsenedAt >= e.Since && n.now.Sub(s.WorsenedAt) < n.settings.HealthWindow
	return worsened || e.Failed >= criticalBacklog && !e.IsMild()
}

// newError returns the episode of the latest new error if its example's Final field equals final, and otherwise nil.
func newError(s *failures.Stats, final bool) *failures.Episode {
	if s.NewError.Example.Final != final {
		return nil
	}
	return &s.NewError
}

// endCause finishes the first sentence of a cause.
func endCause(c *api.Condition) string {
	if c.NewErrorAt != 0 {
		return ", with a new kind of error."
	}
	return "."
}

func countUnfinished(jobs [10]int64) int64 {
	return jobs[job.Scheduled] + jobs[job.Pending] + jobs[job.Dispatched] + jobs[job.Running]
}

func (n *namespace) checkFailureRate(s *failures.Stats, jobs [10]int64) {
	c, e := n.incident(api.ConditionFailureRate, s, &s.Meters[failures.FailedAttempts].Episode, &s.Meters[failures.LostAttempts].Episode, newError(s, false))
	if e == nil {
		return
	}
	c.Cause = fmt.Sprintf("Attempts failed for %s of type %s in queue %s%s", textutil.FormatCount(e.Failed, "job"), s.Type, s.Queue, endCause(&c))
	setFix(&c, "See an example with %s, and fix the cause.", n.command(job.ActionShowJob.On(c.Job)))
	if !job.IsGenericType(s.Type) { // a pause would stop unrelated work
		setFix(&c, "%s To keep jobs from using up their attempts, run %s.", fixOf(&c), n.command(job.ActionPauseType.On(s.Type)))
	}
	if e.Example.Final || countUnfinished(jobs) == 0 && jobs[job.Failed]+jobs[job.TimedOut] > 0 {
		c.Reason = api.HealthReasonAttemptsExhausted
	}
	n.add(c)
}

func (c *Checker) checkDeadLetters(ctx context.Context, n *namespace, s *failures.Stats, jobs [10]int64) {
	meter, stored := &s.Meters[failures.DeadLetters], jobs[job.Failed]+jobs[job.TimedOut]
	found, e := n.incident(api.ConditionDeadLetters, s, &meter.Episode, newError(s, true))
	if e == nil {
		n.addUsual(api.ConditionDeadLetters, s, meter, stored, "failed permanently")
		return
	}
	if stored+countUnfinished(jobs) == 0 && n.now.Sub(e.LastAt) > e.LastAt.Sub(e.Since) {
		return // a short burst, whose jobs have all been purged or have completed
	}
	found.Cause = fmt.Sprintf("%s of type %s in queue %s failed permanently%s", textutil.FormatCount(e.Failed, "job"), s.Type, s.Queue, endCause(&found))
	if dead := max(meter.Failed, 1); dead < e.Failed { // a new error also counts the jobs that were retried
		found.Count = dead
		found.CountIsLowerBound = true
		found.Cause = fmt.Sprintf("%s of type %s in queue %s had a new kind of error, and at least %d failed permanently.", textutil.FormatCount(e.Failed, "job"), s.Type, s.Queue, dead)
	}
	// An outage can have several errors. But only the group separates generic jobs from those of schedules.
	terms := []string{"type=" + s.Type}
	if found.ErrorGroup != "" && (job.IsGenericType(s.Type) || e == &s.NewError || s.CountErrorsSince(e.Since) <= 1) {
		terms = append(terms, "error_group="+found.ErrorGroup)
	}
	found.Page = deadLetterPage(&found, strings.Join(terms, " "))
	list := job.ActionListDeadLetters.Action().With("type", s.Type).With("queue", s.Queue)
	setFix(&found, "See the errors with %s. After you fix the cause, run %s. %s.",
		n.command(list), n.command(retryAction(&found, terms...)), c.ownedJobAdvice(ctx, n, found.Job))
	n.add(found)
}

func (n *namespace) checkExpiredJobs(s *failures.Stats, jobs [10]int64) {
	meter := &s.Meters[failures.ExpiredJobs]
	c, e := n.incident(api.ConditionJobsExpired, s, &meter.Episode)
	if e == nil {
		n.addUsual(api.ConditionJobsExpired, s, meter, jobs[job.Expired], "expired without starting")
		return
	}
	c.Cause = fmt.Sprintf("%s of type %s in queue %s expired without starting.", textutil.FormatCount(e.Failed, "job"), s.Type, s.Queue)
	setFix(&c, "Check with %s that enough agents handle them, or give the jobs more time to start.", n.command(job.ActionListAgents.Action()))
	n.add(c)
}

// addUsual reports recent failures that are not an incident. The condition has its own ID, so that it does
// not keep an incident's alert open.
func (n *namespace) addUsual(kind string, s *failures.Stats, m *failures.Meter, stored int64, outcome string) {
	if stored == 0 || n.now.Sub(m.FailedAt) >= n.settings.HealthWindow {
		return
	}
	c := api.Condition{
		ID:       fmt.Sprintf("%s/%s/%s/%s/usual", kind, n.name, s.Queue, s.Type),
		Kind:     kind,
		Severity: api.SeverityInfo,
		Queue:    s.Queue,
		Type:     s.Type,
		Count:    stored,
		Cause:    fmt.Sprintf("%s of type %s in queue %s %s, most recently %s ago.", textutil.FormatCount(stored, "job"), s.Type, s.Queue, outcome, n.age(m.FailedAt)),
	}
	setFix(&c, "List them with %s.", n.command(summaryTexts[kind].list.With("type", s.Type).With("queue", s.Queue)))
	n.add(c)
}

func (c *Checker) checkRuns(ctx context.Context, n *namespace, s *failures.Stats) {
	found, e := n.incident(api.ConditionRunsFailing, s, &s.Meters[failures.FailedRuns].Episode, &s.NewError)
	if e == nil {
		return
	}
	// The example is a run, and only jobs can be listed by error group.
	found.Run = found.Job
	found.Job = 0
	found.ErrorGroup = ""
	found.Cause = fmt.Sprintf("%s of workflow %s failed%s", textutil.FormatCount(e.Failed, "run"), s.Workflow, endCause(&found))
	if model.IsGeneratedWorkflow(s.Workflow) {
		found.Cause = textutil.FormatCount(e.Failed, "rollout") + " failed."
	}
	recovery := job.Advice{Text: "start new runs"}
	if root := c.rootRun(ctx, found.Run); c.canRetry(ctx, root) {
		recovery = job.Advisef("retry each run, as in %s", n.command(job.ActionRetryRun.On(root)))
	}
	setFix(&found, "See an example with %s. After you fix the cause, %s.", n.command(job.ActionShowRun.On(found.Run)), recovery)
	n.add(c.withFailedStep(ctx, found))
}
