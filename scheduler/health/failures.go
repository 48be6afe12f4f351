package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

// queueAndType identifies the jobs of one type in one queue.
type queueAndType struct{ queue, jobType string }

// checkFailures describes the incidents in the failure statistics. Package failures has the rules.
func (c *Checker) checkFailures(ctx context.Context, n *namespace) error {
	counts := map[queueAndType]record.JobTypeCounts{}
	for _, row := range c.cfg.Machine.JobCountsByQueueAndType(n.storedName) {
		counts[queueAndType{row.Queue, row.Type}] = row
	}

	lastResults := map[queueAndType]job.Time{}
	for _, stats := range failures.InNamespace(c.cfg.Machine, n.storedName) {
		key := queueAndType{stats.Queue, stats.Type}
		lastResults[key] = max(lastResults[key], stats.UpdatedAt)
		jobs := counts[key].CountsByState
		switch {
		case stats.Workflow != "" && c.cfg.Machine.Workflow(model.KeyOf(n.storedName, stats.Workflow)) == nil:
			continue // the workflow was deleted
		case stats.Step != "":
			c.checkStep(ctx, n, stats)
		case stats.Schedule != "":
			c.checkScheduleRetries(ctx, n, stats) // checkSchedules reports final results
		case stats.Workflow != "":
			c.checkRuns(ctx, n, stats)
		default:
			n.checkFailureRate(stats, jobs)
			c.checkDeadLetters(ctx, n, stats, jobs)
			n.checkExpiredJobs(stats, jobs)
		}
	}

	// Record when each busy type had its last result. checkBacklogAge reports the backlog of such a type sooner.
	n.idleSince = map[queueAndType]job.Time{}
	for key, lastResult := range lastResults {
		completed := record.SlidingWindowCounts(counts[key].RecentCompleted)
		wasBusy := completed.LastMinute(lastResult.Add(-20*job.Second)) > 0
		if wasBusy {
			n.idleSince[key] = lastResult
		}
	}
	return ctx.Err()
}

// incident returns a condition, without a cause or a fix, for the first of the episodes that is an incident.
// It also returns that episode, or nil if there is none.
//
// The condition's example comes from that episode too, unless a new kind of error has appeared during
// the incident. The new error is then the example.
func (n *namespace) incident(
	kind string, stats *failures.Stats, episodes ...*failures.Episode,
) (found api.Condition, first *failures.Episode) {
	for _, episode := range episodes {
		if episode == nil || !episode.IsIncident(n.now, n.settings.HealthWindow) {
			continue
		}
		if first == nil {
			first = episode
			found = api.Condition{
				Kind:      kind,
				Severity:  api.SeverityWarning,
				Count:     episode.Failed,
				Since:     episode.Since,
				Namespace: n.name,
				Queue:     stats.Queue,
				Type:      stats.Type,
				Schedule:  stats.Schedule,
				Workflow:  stats.Workflow,
				Step:      stats.Step,
			}
		}
		found.LastFailedAt = max(found.LastFailedAt, episode.LastAt)

		appearedDuringIncident := episode == &stats.NewError && episode.RaisedAt >= first.Since
		if episode != first && !appearedDuringIncident {
			continue // keep the prevailing error
		}
		found.Job = episode.Example.ID
		found.Error = textutil.SingleLine(episode.Example.Error)
		found.ErrorGroup = episode.Example.Group
		if episode == &stats.NewError {
			found.NewErrorAt = episode.Since
		}
	}

	if first != nil {
		isRecent := func(known failures.KnownError) bool {
			return known.LastAt >= first.Since && known.Group != found.ErrorGroup
		}
		found.VariousErrors = found.ErrorGroup != "" && first != &stats.NewError && slices.ContainsFunc(stats.KnownErrors, isRecent)
	}
	if first != nil && n.isOutage(stats, first) {
		found.Severity = MaxSeverity(kind)
	}
	return found, first
}

// isOutage reports whether an incident is large, or has recently become much worse.
func (n *namespace) isOutage(s *failures.Stats, e *failures.Episode) bool {
	worsened := s.WorsenedAt >= e.Since && n.now.Sub(s.WorsenedAt) < n.settings.HealthWindow
	return worsened || (e.Failed >= criticalBacklog && !e.IsMild())
}

// newFinalError returns the episode of the latest new error if its example will not be retried, and otherwise nil.
func newFinalError(s *failures.Stats) *failures.Episode {
	if !s.NewError.Example.Final {
		return nil
	}
	return &s.NewError
}

// newRetryableError returns the episode of the latest new error if its example will be retried, and otherwise nil.
func newRetryableError(s *failures.Stats) *failures.Episode {
	if s.NewError.Example.Final {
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

func (n *namespace) checkFailureRate(stats *failures.Stats, jobs job.StateCounts) {
	found, episode := n.incident(api.ConditionFailureRate, stats,
		&stats.Meters[failures.FailedAttempts].Episode, &stats.Meters[failures.LostAttempts].Episode, newRetryableError(stats))
	if episode == nil {
		return
	}

	found.Cause = fmt.Sprintf("Attempts failed for %s of type %s in queue %s%s",
		textutil.FormatCount(episode.Failed, "job"), stats.Type, stats.Queue, endCause(&found))
	setFix(&found, "See an example with %s, and fix the cause.", n.command(job.ActionShowJob.On(found.Job)))
	if !job.IsGenericType(stats.Type) { // a pause would stop unrelated work
		setFix(&found, "%s To keep jobs from using up their attempts, run %s.",
			fixOf(&found), n.command(job.ActionPauseType.On(stats.Type)))
	}

	onlyDeadLettersRemain := jobs.Unfinished() == 0 && jobs[job.Failed]+jobs[job.TimedOut] > 0
	if episode.Example.Final || onlyDeadLettersRemain {
		found.Reason = api.HealthReasonAttemptsExhausted
	}
	n.add(found)
}

func (c *Checker) checkDeadLetters(ctx context.Context, n *namespace, stats *failures.Stats, jobs job.StateCounts) {
	meter, stored := &stats.Meters[failures.DeadLetters], jobs[job.Failed]+jobs[job.TimedOut]
	found, episode := n.incident(api.ConditionDeadLetters, stats, &meter.Episode, newFinalError(stats))
	if episode == nil {
		n.addUsual(api.ConditionDeadLetters, stats, meter, stored, "failed permanently")
		return
	}
	if stored+jobs.Unfinished() == 0 && n.now.Sub(episode.LastAt) > episode.LastAt.Sub(episode.Since) {
		return // a short burst, whose jobs have all been purged or have completed
	}

	setCount := func(count int64, isLowerBound bool) {
		found.Count = count
		found.CountIsLowerBound = isLowerBound
		found.Cause = fmt.Sprintf("%s of type %s in queue %s failed permanently%s",
			formatJobCount(count, isLowerBound), stats.Type, stats.Queue, endCause(&found))
	}
	setCount(episode.Failed, false)
	if dead := max(meter.Failed, 1); dead < episode.Failed { // a new error also counts the jobs that were retried
		setCount(dead, true)
		found.Cause = fmt.Sprintf("%s of type %s in queue %s had a new kind of error, and at least %d failed permanently.",
			textutil.FormatCount(episode.Failed, "job"), stats.Type, stats.Queue, dead)
	}

	// The statistics count failures. Some of those jobs may have been retried or deleted since.
	switch remaining, isLowerBound := c.countDeadLetters(ctx, n, &found, stored); {
	case remaining <= 0 && !isLowerBound:
		found.Count = 0
		found.Cause += " None of them is still in the dead-letter queue."
	case remaining < found.Count:
		setCount(remaining, isLowerBound)
	}

	// Decide whether the suggested retry should select only the example's error group. It should not if
	// the incident has several errors, because it would miss the others. Generic types are an exception:
	// only the group separates their jobs from those of schedules.
	terms := []string{"type=" + stats.Type}
	filtersByGroup := job.IsGenericType(stats.Type) || episode == &stats.NewError || !found.VariousErrors
	if found.ErrorGroup != "" && filtersByGroup {
		terms = append(terms, "error_group="+found.ErrorGroup)
	}
	found.Page = deadLetterPage(&found, strings.Join(terms, " "))

	list := job.ActionListDeadLetters.Action().With("type", stats.Type).With("queue", stats.Queue)
	setFix(&found, "See the errors with %s. After you fix the cause, run %s. %s.",
		n.command(list), n.command(retryAction(&found, terms...)), c.ownedJobAdvice(ctx, n, found.Job))
	n.add(found)
}

// countDeadLetters returns how many of the stored dead letters of an incident's type and queue have failed since it started.
func (c *Checker) countDeadLetters(ctx context.Context, n *namespace, incident *api.Condition, stored int64) (count int64, isLowerBound bool) {
	const maxScanTime = 50 * time.Millisecond
	filter := model.JobFilter{Namespace: n.storedName, Queues: []string{incident.Queue}, Types: []string{incident.Type}}
	summarize := func(after, before job.Time) *query.DeadLetterSummary {
		filter.FinishedAfter, filter.FinishedBefore = after, before
		summary, _ := c.cfg.Machine.Query().DeadLetterGroups(ctx, filter, maxScanTime)
		return cmp.Or(summary, &query.DeadLetterSummary{TotalIsLowerBound: true}) // an error proves no count
	}

	start, all := incidentStart(incident), summarize(0, 0) // usually from counters
	count, needsScan := stored, all.TotalIsLowerBound
	for _, group := range all.Groups {
		if group.LastFailedAt < start {
			count -= group.Count
		} else if group.FirstFailedAt < start {
			needsScan = true // the counters cannot divide a group by time
		}
	}
	if !needsScan {
		return count, false
	}

	// Either side of the start may be too large to scan.
	if older := summarize(0, start); !older.TotalIsLowerBound {
		return stored - older.Total, false
	}
	newer := summarize(start, 0)
	return newer.Total, newer.TotalIsLowerBound
}

func (n *namespace) checkExpiredJobs(stats *failures.Stats, jobs job.StateCounts) {
	meter := &stats.Meters[failures.ExpiredJobs]
	found, episode := n.incident(api.ConditionJobsExpired, stats, &meter.Episode)
	if episode == nil {
		n.addUsual(api.ConditionJobsExpired, stats, meter, jobs[job.Expired], "expired without starting")
		return
	}

	found.Cause = fmt.Sprintf("%s of type %s in queue %s expired without starting.",
		textutil.FormatCount(episode.Failed, "job"), stats.Type, stats.Queue)
	setFix(&found, "Check with %s that enough agents handle them, or give the jobs more time to start.",
		n.command(job.ActionListAgents.Action()))
	n.add(found)
}

// addUsual reports recent failures that are not an incident. The condition has its own ID, so that it does
// not keep an incident's alert open.
func (n *namespace) addUsual(kind string, stats *failures.Stats, meter *failures.Meter, stored int64, outcome string) {
	if stored == 0 || n.now.Sub(meter.FailedAt) >= n.settings.HealthWindow {
		return
	}

	found := api.Condition{
		ID:       fmt.Sprintf("%s/%s/%s/%s/usual", kind, n.name, stats.Queue, stats.Type),
		Kind:     kind,
		Severity: api.SeverityInfo,
		Queue:    stats.Queue,
		Type:     stats.Type,
		Count:    stored,
		Cause: fmt.Sprintf("%s of type %s in queue %s %s, most recently %s ago.",
			textutil.FormatCount(stored, "job"), stats.Type, stats.Queue, outcome, n.age(meter.FailedAt)),
	}
	setFix(&found, "List them with %s.", n.command(summaryTexts[kind].list.With("type", stats.Type).With("queue", stats.Queue)))
	n.add(found)
}

func (c *Checker) checkRuns(ctx context.Context, n *namespace, stats *failures.Stats) {
	found, episode := n.incident(api.ConditionRunsFailing, stats, &stats.Meters[failures.FailedRuns].Episode, &stats.NewError)
	if episode == nil {
		return
	}

	// The example is a run, and only jobs can be listed by error group.
	found.Run = found.Job
	found.Job = 0
	found.ErrorGroup = ""
	found.Cause = fmt.Sprintf("%s of workflow %s failed%s",
		textutil.FormatCount(episode.Failed, "run"), stats.Workflow, endCause(&found))
	if model.IsGeneratedWorkflow(stats.Workflow) {
		found.Cause = textutil.FormatCount(episode.Failed, "rollout") + " failed."
	}

	recovery := job.Advice{Text: "start new runs"}
	if root := c.rootRun(ctx, found.Run); c.canRetry(ctx, root) {
		recovery = job.Advisef("retry each run, as in %s", n.command(job.ActionRetryRun.On(root)))
	}
	setFix(&found, "See an example with %s. After you fix the cause, %s.", n.command(job.ActionShowRun.On(found.Run)), recovery)
	n.add(c.withFailedStep(ctx, found))
}
