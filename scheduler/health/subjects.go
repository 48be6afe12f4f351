package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

// SettlingTime is how long a schedule may take to recover by itself, through a retry or its next ticks.
// With an alert's default interval, a failure that outlasts it is sent within five minutes.
const SettlingTime = 3 * job.Minute

// checkScheduleRetries reports a schedule whose job keeps failing, but has attempts left.
func (c *Checker) checkScheduleRetries(ctx context.Context, n *namespace, stats *failures.Stats) {
	if stats.FailingSince == 0 || stats.Latest.Final || n.now.Sub(stats.FailingSince) < SettlingTime {
		return
	}

	schedule, err := c.cfg.Machine.Schedule(model.KeyOf(n.storedName, stats.Schedule))
	if err != nil || schedule.Paused {
		return
	}
	j, err := c.cfg.Machine.Job(ctx, stats.Latest.ID)
	if err != nil || j.State.Terminal() {
		return
	}

	// A long job that was retried at once may be about to succeed. Durable steps start attempts without a failure.
	retriedLate := j.Steps == nil && j.DispatchedAt().Sub(stats.FailingSince) >= SettlingTime
	if !j.Retrying() && !retriedLate {
		return
	}
	found := newScheduleCondition(api.ConditionScheduleFailing, schedule)
	if slices.ContainsFunc(n.conditions, func(other api.Condition) bool { return other.ID == found.ID }) {
		return
	}

	if schedule.Workflow == "" {
		found.Queue = j.Queue
	}
	found.Count = 1
	found.Since = stats.FailingSince
	found.LastFailedAt = max(stats.Meters[failures.FailedAttempts].FailedAt, stats.Meters[failures.LostAttempts].FailedAt)
	found.Job = j.ID
	found.Page = scheduleWorkPage(&found)
	found.Error = textutil.SingleLine(stats.Latest.Error)
	found.Cause = fmt.Sprintf("Schedule %s failed and is still retrying.", schedule.Name)
	setFix(&found, "See the attempts with %s, and fix the cause.", n.command(job.ActionShowJob.On(j.ID)))
	n.add(found)
}

// checkStep reports the failures of a workflow step's generic jobs, unless its schedule reports them.
func (c *Checker) checkStep(ctx context.Context, n *namespace, stats *failures.Stats) {
	report := func(kind, format string, episodes ...*failures.Episode) {
		found, episode := n.incident(kind, stats, episodes...)
		if episode == nil || c.scheduleFailedSince(n, stats.Schedule, episode.Since) {
			return
		}

		jobs := fmt.Sprintf("%s of step %s/%s", textutil.FormatCount(episode.Failed, "job"), stats.Workflow, stats.Step)
		found.Cause = fmt.Sprintf(format, jobs) + endCause(&found)
		setFix(&found, "See an example with %s, and fix the cause.", n.command(job.ActionShowJob.On(found.Job)))
		if kind == api.ConditionDeadLetters {
			setFix(&found, "%s.", c.ownedJobAdvice(ctx, n, found.Job))
		}
		n.add(found)
	}

	if stats.Schedule != "" {
		c.checkScheduleRetries(ctx, n, stats)
	} else {
		report(api.ConditionFailureRate, "Attempts failed for %s",
			&stats.Meters[failures.FailedAttempts].Episode, &stats.Meters[failures.LostAttempts].Episode, &stats.NewError)
	}
	report(api.ConditionDeadLetters, "%s failed permanently", &stats.Meters[failures.DeadLetters].Episode)
	report(api.ConditionJobsExpired, "%s expired without starting", &stats.Meters[failures.ExpiredJobs].Episode)
}

func (c *Checker) scheduleFailedSince(n *namespace, name string, t job.Time) bool {
	s, err := c.cfg.Machine.Schedule(model.KeyOf(n.storedName, name))
	if err != nil {
		return false
	}
	last := s.OutcomesOrZero().LastFailure
	return last != nil && last.FinishedAt >= t
}

// withFailedStep adds the step at which a condition's example run failed to its cause.
func (c *Checker) withFailedStep(ctx context.Context, found api.Condition) api.Condition {
	if found.Run == 0 || model.IsGeneratedWorkflow(found.Workflow) {
		return found
	}
	if r, err := c.cfg.Machine.WorkflowRun(ctx, found.Run); err == nil && r.Error != nil && r.Error.Step != "" {
		found.Cause += fmt.Sprintf(" Run %d failed at step %s/%s.", r.ID, r.Workflow, r.Error.Step)
	}
	return found
}
