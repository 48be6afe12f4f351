package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// checkSchedules reports the active schedules that fail, miss ticks or overrun, and the ended ones that
// did so recently.
func (c *Checker) checkSchedules(ctx context.Context, n *namespace) error {
	for _, s := range n.schedules {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !s.Paused {
			c.checkSchedule(ctx, n, s)
		}
	}
	return nil
}

func (c *Checker) checkSchedule(ctx context.Context, n *namespace, s *model.Schedule) {
	workflowDeleted := s.Workflow != "" && c.cfg.Machine.Workflow(model.KeyOf(s.Namespace, s.Workflow)) == nil
	add := func(condition api.Condition) {
		if workflowDeleted { // the usual advice to run the schedule would be rejected
			setFix(&condition, "%s", fixOf(new(scheduleWithoutWorkflow(s))))
		}
		condition.Queue = scheduleQueue(c.cfg.Machine, s)
		n.add(condition)
	}

	late, isLate := checkNextTick(c.cfg.Machine, s, n.now)
	if isLate {
		add(late)
	}

	window := n.settings.HealthWindow
	missesTicks := HasMissedTicks(s, n.now, window)
	switch {
	case IsFailing(s, n.now, window):
		add(c.withFailedStep(ctx, scheduleFailing(s)))
	case s.Active() && workflowDeleted:
		add(scheduleWithoutWorkflow(s))
	case keepsBeingCancelled(s) && isReportable(s, s.Outcomes.Recent[0].FinishedAt, n.now, window):
		if !c.wasTurnedAway(ctx, s.Outcomes.Recent[0]) {
			add(scheduleCancelled(s))
		} else if !isLate && !missesTicks { // the conditions would have the same ID
			add(scheduleTurnedAway(s))
		}
	}

	if missesTicks && !isLate { // both conditions would have the same ID
		add(scheduleMissed(s))
	}
	if isOverrunning(s, n.now, window) {
		add(scheduleOverrunning(s, c.cfg.Machine.EffectiveTemplate(s)))
	}
}

// scheduleQueue returns the queue of a schedule's jobs, or "" if it starts a workflow.
func scheduleQueue(m *fsm.Machine, s *model.Schedule) string { return m.EffectiveTemplate(s).Queue }

// isReportable reports whether a problem that s had at occurredAt still counts. An ended schedule
// has no tick that could clear the problem, so it counts only for the given window.
func isReportable(s *model.Schedule, occurredAt, now job.Time, window job.Duration) bool {
	return s.Active() || s.Paused || now.Sub(occurredAt) < window
}

// isOverrunning reports whether s has an overrun. The window applies only if all its work has finished.
func isOverrunning(s *model.Schedule, now job.Time, window job.Duration) bool {
	o := s.OutcomesOrZero()
	stillRunning := s.Open > 0 && o.OpenSince <= o.LastOverrun
	return o.OverrunTicks > 0 && (stillRunning || isReportable(s, o.LastOverrun, now, window))
}

// IsFailing reports whether s has failed since its last success. If s has ended, the failure counts
// only for the given window.
func IsFailing(s *model.Schedule, now job.Time, window job.Duration) bool {
	o := s.OutcomesOrZero()
	return o.ConsecutiveFailures > 0 && o.LastFailure != nil && isReportable(s, o.LastFailure.FinishedAt, now, window)
}

// HasMissedTicks reports whether s has yet to make up for a missed tick. The window applies as in IsFailing.
func HasMissedTicks(s *model.Schedule, now job.Time, window job.Duration) bool {
	return s.OutcomesOrZero().MissedTicks > 0 && isReportable(s, s.LastMissAt, now, window)
}

// minCancellations is the number of consecutive cancelled results at which a schedule is reported.
const minCancellations = 3

// keepsBeingCancelled reports whether the latest results of s were all cancelled, other than by an overrun.
func keepsBeingCancelled(s *model.Schedule) bool {
	o := s.OutcomesOrZero()
	if len(o.Recent) < minCancellations {
		return false
	}

	// If a schedule allows overlap, a lock may drop its later jobs while an earlier one runs. Those results
	// remain the latest after the earlier job has succeeded.
	overrunCancels := s.Overlap == job.OverlapCancelRunning || s.Overlap == job.OverlapAllow
	succeededSince := o.LastSuccess != nil && o.LastSuccess.FinishedAt >= o.Recent[0].FinishedAt
	if overrunCancels && o.OverrunTicks > 0 || succeededSince {
		return false
	}
	return !slices.ContainsFunc(o.Recent[:minCancellations], func(r job.ScheduleResult) bool {
		return r.Succeeded() || r.Failed()
	})
}

// wasTurnedAway reports whether a cancelled result never started, and is subject to a limit that can drop it.
// It returns false if the job or run cannot be read.
func (c *Checker) wasTurnedAway(ctx context.Context, result job.ScheduleResult) bool {
	if result.Run != 0 {
		run, err := c.cfg.Machine.WorkflowRun(ctx, result.Run)
		return err == nil && run.StartedAt == 0 && run.ConcurrencyKey != ""
	}

	j, err := c.cfg.Machine.Job(ctx, result.Job)
	if err != nil || len(j.Attempts) > 0 {
		return false
	}
	return slices.ContainsFunc(j.Concurrency, func(l job.Concurrency) bool { return l.WhenFull != job.QueueWhenFull }) ||
		slices.ContainsFunc(j.Rate, func(l job.Rate) bool { return l.WhenFull != job.QueueWhenFull })
}

func scheduleTurnedAway(s *model.Schedule) api.Condition {
	c := newScheduleCondition(api.ConditionScheduleMissed, s)
	c.Since = s.Outcomes.Recent[minCancellations-1].FinishedAt
	c.Cause = fmt.Sprintf("The last %d jobs or runs of schedule %s were cancelled, the latest while it waited for a lock or a limit.",
		minCancellations, s.Name)
	setFix(&c, "List them with %s. If stuck work holds the lock, cancel it.", scheduleCommand(job.ActionShowSchedule, s))
	return c
}

func scheduleWithoutWorkflow(s *model.Schedule) api.Condition {
	c := newScheduleCondition(api.ConditionScheduleFailing, s)
	c.DeletedWorkflow = s.Workflow
	c.Cause = fmt.Sprintf("Schedule %s cannot fire, because workflow %s was deleted.", s.Name, s.Workflow)
	setFix(&c, "Create the workflow again. If the schedule is no longer needed, run %s.",
		scheduleCommand(job.ActionDeleteSchedule, s))
	return c
}

func scheduleCancelled(s *model.Schedule) api.Condition {
	c, last := newScheduleCondition(api.ConditionScheduleFailing, s), s.Outcomes.Recent[0]
	c.Since = s.Outcomes.Recent[minCancellations-1].FinishedAt
	c.Job = last.Job
	c.Run = last.Run
	c.Cause = fmt.Sprintf("The last %d jobs or runs of schedule %s were cancelled.", minCancellations, s.Name)
	setFix(&c, "List them with %s, and check what cancelled them. If the schedule should not run, pause it.",
		scheduleCommand(job.ActionShowSchedule, s))
	return c
}

// IsOverdue reports whether s is active and its next tick should have been recorded by now.
func IsOverdue(m *fsm.Machine, s *model.Schedule, now job.Time) bool {
	if !s.Active() {
		return false
	}
	_, late := checkNextTick(m, s, now)
	return late
}

// failureDetail ends a sentence about the latest failure. It omits the error, which has its own field.
func failureDetail(o *job.ScheduleOutcomes) string {
	switch {
	case o.LastFailure.State == job.Expired.String():
		return ": its job expired before it could run."
	case o.LastFailure.State == job.TimedOut.String() && o.LastError == "":
		return ": it timed out."
	}
	return "."
}

func scheduleFailing(s *model.Schedule) api.Condition {
	c, outcomes := newScheduleCondition(api.ConditionScheduleFailing, s), s.Outcomes
	c.Count = outcomes.ConsecutiveFailures
	c.Since = outcomes.FailingSince
	c.LastFailedAt = outcomes.LastFailure.FinishedAt
	c.Job = outcomes.LastFailure.Job
	c.Run = outcomes.LastFailure.Run
	c.Page = scheduleWorkPage(&c)

	c.Cause = "Schedule " + s.Name + " failed"
	if c.Count > 1 {
		c.Cause += fmt.Sprintf(" %d times in a row", c.Count)
	}
	c.Cause += failureDetail(outcomes)
	c.Error = textutil.SingleLine(outcomes.LastError)

	var orWait string
	if s.Active() {
		orWait = " or wait for the next tick"
	}
	setFix(&c, "See its results with %s. After you fix the cause, run %s%s.",
		scheduleCommand(job.ActionShowSchedule, s), scheduleCommand(job.ActionRunSchedule, s), orWait)
	return c
}

func scheduleMissed(s *model.Schedule) api.Condition {
	c := newScheduleCondition(api.ConditionScheduleMissed, s)
	c.Count = s.Outcomes.MissedTicks
	c.Since = s.Outcomes.MissedSince
	c.Cause = fmt.Sprintf("Schedule %s missed %s, starting at %s, and has not fired since.",
		s.Name, textutil.FormatCount(c.Count, "tick"), c.Since)
	setFix(&c, "Run it now with %s. To fire late ticks automatically, change its catch-up policy.",
		scheduleCommand(job.ActionRunSchedule, s))

	if miss := s.LastMiss; miss != nil && miss.Action == job.TickSkipped {
		c.Cause += " The latest was skipped because " + miss.Reason + "."
		setFix(&c, "If a stuck job holds the unique key, cancel it. Then run %s.", scheduleCommand(job.ActionRunSchedule, s))
	} else if miss != nil && miss.Action == job.TickUnknown {
		c.Cause = unknownTicksText(s, miss) + ", and has not fired since."
		setFix(&c, "Check outside the restored cluster whether the job ran. Run %s only if it did not, or if it is safe to repeat.",
			scheduleCommand(job.ActionRunSchedule, s))
	}
	return c
}

func unknownTicksText(s *model.Schedule, t *model.Tick) string {
	if t.Count > 1 {
		return fmt.Sprintf("Schedule %s has no record of whether %d ticks ran, starting at %s", s.Name, t.Count, t.Planned)
	}
	return fmt.Sprintf("Schedule %s has no record of whether its tick at %s ran", s.Name, t.Planned)
}

func scheduleAhead(s *model.Schedule) api.Condition {
	c := newScheduleCondition(api.ConditionScheduleMissed, s)
	c.Cause = fmt.Sprintf("Schedule %s will not fire until after %s, because a clock has already shown that time.",
		s.Name, s.TickCursor)
	c.Fix = "Correct the clock. To fire sooner, delete and recreate the schedule; ticks that fired early will then fire again."
	return c
}

func scheduleOverrunning(s *model.Schedule, effective *model.Template) api.Condition {
	c, outcomes := newScheduleCondition(api.ConditionScheduleOverrunning, s), s.Outcomes
	c.Count = outcomes.OverrunTicks
	c.Since = outcomes.OverrunSince
	c.Cause = fmt.Sprintf("Schedule %s had %s while an earlier job or run was unfinished.",
		s.Name, textutil.FormatCount(c.Count, "tick"))
	setFix(&c, "See its durations with %s. Cancel stuck work, speed it up, or make the schedule less frequent.",
		scheduleCommand(job.ActionShowSchedule, s))

	switch {
	case effective.Unique != nil: // a manual run is rejected while the unfinished job holds the key
		setFix(&c, "%s The warning clears when a later job finishes in time.", fixOf(&c))
	case s.Overlap != job.OverlapAllow:
		setFix(&c, "%s The warning clears when a later job or run finishes in time. To start one, run %s.",
			fixOf(&c), scheduleCommand(job.ActionRunSchedule, s))
	case keepsFinishing(outcomes):
		c.Severity = api.SeverityInfo // the schedule loses no ticks, and the overlap may be intended
	}
	return c
}

// keepsFinishing reports whether an overrunning schedule's jobs are still finishing, rather than stuck.
// It measures the time from the latest result to the latest tick.
// The limit is 1.5 times the average tick interval, plus the time that the result took.
func keepsFinishing(o *job.ScheduleOutcomes) bool {
	if len(o.Recent) == 0 || o.Recent[0].State == job.Cancelled.String() { // a dropped job is a lost tick
		return false
	}

	last := o.Recent[0]
	interval := o.LastOverrun.Sub(o.OpenSince) / job.Duration(o.OverrunTicks)
	limit := interval + interval/2 + last.FinishedAt.Sub(last.PlannedAt)
	return o.LastOverrun.Sub(last.FinishedAt) < limit
}

// checkNextTick returns a condition if the next tick of s should have been recorded by now, or was
// recorded too early.
func checkNextTick(m *fsm.Machine, s *model.Schedule, now job.Time) (api.Condition, bool) {
	if s.TickCursor.Sub(now) > job.TickGracePeriod {
		return scheduleAhead(s), true
	}

	isLate := func(planned job.Time) bool { return planned != 0 && now.Sub(planned) > s.Jitter+job.TickGracePeriod }
	if !isLate(s.Next) || m.Settings().Paused {
		return api.Condition{}, false
	}

	// The stored next tick may be from before the schedule was resumed. Such a tick is not expected to
	// fire, so check the first one after the resumption instead.
	next := s.Next
	if rule, err := due.CompileRule(s.Public()); err == nil && next <= s.LastResumedAt {
		next = due.NextTick(rule, s.LastResumedAt)
	}
	if !isLate(next) {
		return api.Condition{}, false
	}

	c := newScheduleCondition(api.ConditionScheduleMissed, s)
	c.Since = next
	c.Cause = fmt.Sprintf("The tick of schedule %s for %s has not fired.", s.Name, next)
	setFix(&c, "Check the leader's disk space and load, and look for warnings in %s.",
		scheduleCommand(job.ActionShowSchedule, s))
	return c, true
}

// newScheduleCondition returns a warning about s without a queue, a cause or a fix.
func newScheduleCondition(kind string, s *model.Schedule) api.Condition {
	namespace := model.NamespaceName(s.Namespace)
	c := api.Condition{
		ID:        kind + "/" + namespace + "/" + s.Name,
		Kind:      kind,
		Severity:  api.SeverityWarning,
		Namespace: namespace,
		Schedule:  s.Name,
		Workflow:  s.Workflow,
	}
	if s.Workflow == "" {
		c.Type = s.Template.Type
	}
	c.Page = Page(&c)
	return c
}

// scheduleCommand words an action on s for a fix.
func scheduleCommand(kind job.ActionKind, s *model.Schedule) job.Advice {
	return kind.On(s.Name).In(s.Namespace).AsCommand()
}
