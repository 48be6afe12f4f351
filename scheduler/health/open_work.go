package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxExaminedSchedules limits the schedules of a namespace whose jobs one check reads. The others keep
// their previous results until they are examined again.
const maxExaminedSchedules = 2000

// StartGrace returns how late a schedule's job may start. By default, that is long enough for a reboot, and
// short enough for an alert to arrive within five minutes.
func StartGrace(s *model.Settings) job.Duration { return 3*job.Minute + s.HealthGrace }

// MayBeStuck reports whether s has had unfinished work for long enough to be hung or blocked.
func MayBeStuck(s *model.Schedule, settings *model.Settings, now job.Time) bool {
	return s.Open > 0 && now.Sub(s.OutcomesOrZero().OpenSince) >= min(StartGrace(settings), hangSlack)
}

// openWork is the result of examining a schedule's unfinished jobs or runs.
type openWork struct {
	// round numbers the check that examined them. It is zero if none has.
	round      uint64
	conditions []api.Condition
}

// checkOpenWork reports the schedules whose jobs or runs are hung or cannot start.
func (c *Checker) checkOpenWork(ctx context.Context, n *namespace) error {
	var candidates []*model.Schedule
	results := map[job.ID]openWork{}
	for _, s := range n.schedules {
		if MayBeStuck(s, n.settings, n.now) {
			candidates = append(candidates, s)
			results[s.ID] = c.openWork[n.name][s.ID]
		}
	}
	c.openWork[n.name] = results

	c.round++
	slices.SortFunc(candidates, func(a, b *model.Schedule) int { // least recently examined first
		return cmp.Compare(results[a.ID].round, results[b.ID].round)
	})
	var firstErr error
	for _, s := range sliceutil.First(candidates, maxExaminedSchedules) {
		if ctx.Err() != nil {
			break
		}
		conditions, err := c.examineOpenWork(ctx, n, s)
		firstErr = cmp.Or(firstErr, err)
		if err == nil {
			results[s.ID] = openWork{c.round, conditions}
		}
	}

	for _, result := range results {
		if result.round == 0 {
			n.skip(api.ConditionScheduleHung, api.ConditionScheduleBlocked)
		}
		for _, found := range result.conditions {
			n.add(found)
		}
	}
	n.dropExplainedOverruns()
	return firstErr
}

// ExplainsOverrun reports whether a kind of condition replaces its schedule's schedule_overrunning.
func ExplainsOverrun(kind string) bool {
	return kind == api.ConditionScheduleHung || kind == api.ConditionScheduleBlocked
}

func (n *namespace) dropExplainedOverruns() {
	explained := map[string]bool{}
	for i := range n.conditions {
		if c := &n.conditions[i]; ExplainsOverrun(c.Kind) {
			explained[c.Schedule] = true
		}
	}
	n.conditions = slices.DeleteFunc(n.conditions, func(c api.Condition) bool {
		return c.Kind == api.ConditionScheduleOverrunning && explained[c.Schedule]
	})
}

// examineOpenWork returns a condition for the oldest hung job or run of s, and one for the oldest that cannot start.
func (c *Checker) examineOpenWork(ctx context.Context, n *namespace, s *model.Schedule) (conditions []api.Condition, _ error) {
	examine := c.examineJob
	if s.Workflow != "" {
		examine = c.examineRun
	}
	for _, id := range s.OpenJobs {
		found, err := examine(ctx, n, s, id)
		switch {
		case err != nil && job.KindOf(err) != job.NotFound:
			return nil, err
		case found.Kind == api.ConditionScheduleBlocked && s.Paused:
			return conditions, nil
		case found.Kind == api.ConditionScheduleBlocked:
			return append(conditions, found), nil // the later ones wait behind it
		case found.Kind == api.ConditionScheduleHung && conditions == nil:
			conditions = append(conditions, found)
		}
	}
	return conditions, nil
}

func (c *Checker) newWorkCondition(kind string, s *model.Schedule, since job.Time) api.Condition {
	found := newScheduleCondition(kind, s)
	found.Queue = scheduleQueue(c.cfg.Machine, s)
	found.Page = "" // it depends on the job or run
	found.Since = since
	found.Count = 1
	if kind == api.ConditionScheduleBlocked {
		found.Count = s.Open
	}
	return found
}

// examineJob returns the zero condition if the job is neither hung nor blocked.
func (c *Checker) examineJob(ctx context.Context, n *namespace, s *model.Schedule, id job.ID) (api.Condition, error) {
	j, err := c.cfg.Machine.Job(ctx, id)
	if err != nil {
		return api.Condition{}, err
	}
	if n.isLateToStart(j) {
		return c.scheduleBlocked(ctx, n, s, j), nil
	}

	hang, hung, err := c.hangs.Job(ctx, c.cfg.Machine, j)
	if !hung {
		return api.Condition{}, err
	}

	found := c.newWorkCondition(api.ConditionScheduleHung, s, hang.StartedAt)
	found.Job = id
	found.Cause = fmt.Sprintf("Schedule %s may be hung: job %d on agent %s %s.", s.Name, id, j.Agent, hang.Describe(n.now))
	n.adviseOnHungJob(&found)
	return found, nil
}

// examineRun is like examineJob. A run is also blocked if the job of one of its steps is.
func (c *Checker) examineRun(ctx context.Context, n *namespace, s *model.Schedule, id job.ID) (found api.Condition, _ error) {
	m := c.cfg.Machine
	run, err := m.WorkflowRun(ctx, id)
	if err != nil || run.State == job.RunPaused || run.AwaitsTurn {
		return found, err
	}

	_, jobs, err := openWorkOfRun(ctx, m, run)
	if err != nil {
		return found, err
	}
	var late []*model.Job
	for _, jobID := range jobs {
		j, err := m.Job(ctx, jobID)
		if err != nil {
			return found, err
		}
		if n.isLateToStart(j) {
			late = append(late, j)
		}
	}

	explain := n.command(job.ActionExplainRun.On(id))
	hang, hung := FindHungRun(ctx, m, c.cfg.Definitions, run)
	waitingSince := max(run.CreatedAt, run.RetriedAt)
	awaitsConcurrencySlot := run.State == job.RunPending && run.ConcurrencyKey != ""
	switch {
	// If only some jobs are late, they may be waiting for slots that the run's other jobs hold.
	case len(late) > 0 && len(late) == len(jobs):
		found = c.scheduleBlocked(ctx, n, s, late[0])
	case awaitsConcurrencySlot && n.now.Sub(waitingSince) >= StartGrace(n.settings):
		found = c.newWorkCondition(api.ConditionScheduleBlocked, s, waitingSince)
		found.Cause = fmt.Sprintf("Schedule %s is late: run %d has waited %s to start.", s.Name, id, n.age(found.Since))
		setFix(&found, "Find out why with %s.", explain)
	case hung:
		found = c.newWorkCondition(api.ConditionScheduleHung, s, hang.StartedAt)
		found.Cause = fmt.Sprintf("Schedule %s may be hung: run %d of workflow %s %s.",
			s.Name, id, displayName(run.Workflow), hang.Describe(n.now))
		setFix(&found, "See what it is waiting for with %s. If it is stuck, cancel it. To stop such runs automatically, give the step a timeout.",
			explain)
	}
	found.Run = id
	return found, nil
}

// isLateToStart reports whether j has waited longer than StartGrace. A job that was dispatched at least a
// lease ago counts as waiting, because it may be in its agent's queue.
func (n *namespace) isLateToStart(j *model.Job) bool {
	isPending := j.State == job.Pending && j.Paused == nil
	isQueuedOnAgent := j.State == job.Dispatched && n.now.Sub(j.DispatchedAt()) >= n.settings.Lease
	return (isPending || isQueuedOnAgent) && n.now.Sub(j.WaitingSince()) >= StartGrace(n.settings)
}

func (c *Checker) scheduleBlocked(ctx context.Context, n *namespace, s *model.Schedule, j *model.Job) api.Condition {
	found := c.newWorkCondition(api.ConditionScheduleBlocked, s, j.WaitingSince())
	found.Job = j.ID
	explained := c.blamePause(n, &found, j) || c.blameAgents(ctx, n, &found, j) || c.blameHungJobs(ctx, n, &found, j)
	if !explained {
		setFix(&found, "Find out which agents or limits are busy with %s.", n.command(job.ActionExplainJob.On(j.ID)))
		if n.settings.HealthBacklogAge == model.SettingOff { // long waits are normal
			found.Severity = api.SeverityInfo
		}
	}

	work := "job " + j.ID.String()
	if j.RunStep != nil {
		work = fmt.Sprintf("step %s of run %d", j.RunStep.Step, j.RunStep.Run)
	}
	found.Cause = fmt.Sprintf("Schedule %s is late: %s has waited %s to start%s.",
		s.Name, work, n.age(found.Since), becauseClause(&found))
	return found
}

// blamePause sets a condition's reason and fix if a pause keeps j from starting, and reports whether one does.
// A pause with an end time is planned maintenance, but one without may have been forgotten. A paused cluster
// has a condition of its own.
func (c *Checker) blamePause(n *namespace, found *api.Condition, j *model.Job) bool {
	var resume job.Action
	var planned bool
	queue, err := c.cfg.Machine.Queue(j.QueueKey())
	jobType := c.cfg.Machine.Type(model.KeyOf(j.Namespace, j.Type))
	switch {
	case n.settings.Paused:
		resume, planned = job.ActionResumeCluster.Action(), true
	case err == nil && queue.Paused:
		resume, planned = job.ActionResumeQueue.On(j.Queue), queue.PausedUntil != 0
	case jobType != nil && jobType.Paused:
		resume, planned = job.ActionResumeType.On(j.Type), jobType.PausedUntil != 0
	default:
		return false
	}

	found.Reason = api.HealthReasonPaused
	if planned {
		found.Severity = api.SeverityInfo
	}
	setFix(found, "To end the pause, run %s.", n.command(resume))
	return true
}

// blameAgents sets a condition's reason and fix if no agent can take j, and reports whether that is the case.
func (c *Checker) blameAgents(ctx context.Context, n *namespace, found *api.Condition, j *model.Job) bool {
	work := budget.New(ctx, selectorBudget)
	agents, selectorErr := c.supplyFor(n, j.Queue, handler{j.Type, j.PinnedVersion}, j.Requires, j.Resources.Positive(), work)
	reason, fix := explainNoAgent(j.Type, &query.PendingGroup{PinnedVersion: j.PinnedVersion}, agents, selectorErr)
	if reason == "" || work.Err() != nil {
		return false
	}

	found.Reason = reason
	if reason == api.HealthReasonSelectorUnmatched {
		found.Selector = textutil.TruncateRunes(j.Requires, maxSelectorRunes)
	}
	if reason == api.HealthReasonResourcesExceeded {
		found.Resources = j.Resources.Positive().String()
	}
	if reason == api.HealthReasonAgentsCordoned && agents.returning > 0 {
		found.Severity = api.SeverityInfo
	}
	setFix(found, "%s For details, run %s.", fix, n.command(job.ActionExplainJob.On(j.ID)))
	return true
}
