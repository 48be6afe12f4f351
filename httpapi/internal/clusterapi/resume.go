package clusterapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// maxOverdueRows limits each query for overdue jobs or runs.
const maxOverdueRows = 1000

func (h *Handler) resumeCluster(x *rest.Exchange) (*api.ClusterInfo, error) {
	force := x.Query.Boolean("force", false)
	dryRun := x.Query.Boolean("dry_run", false)
	catchUp := x.Query.Boolean("catch_up", false)
	if err := x.Query.Err(); err != nil {
		return nil, err
	}

	// Catch up, so that the overdue work is current. If there is no leader, the proposal below fails,
	// and a dry run uses this node's own data.
	h.TryCatchUp(x.Context())
	var overdue *api.OverdueWork
	if settings := h.Machine.Settings(); settings.Paused {
		overdue = h.overdueWork(x.Context(), settings, force)
		if !dryRun && !catchUp {
			if err := checkNoTickMayRepeat(overdue.Schedules, settings.RestoredAt); err != nil {
				return nil, err
			}
		}
	}

	if !dryRun {
		if _, err := h.Propose(x, &command.ResumeCluster{EndDelay: force}); err != nil {
			return nil, err
		}
	}

	info, err := h.getCluster(x)
	if err != nil {
		return nil, err
	}
	info.Overdue = overdue
	return info, nil
}

// checkNoTickMayRepeat returns an error if a tick from before the rebuild would catch up. Only the operator
// can distinguish an outage from a continuous backup that stalled while the cluster kept running.
func checkNoTickMayRepeat(schedules []api.OverdueSchedule, restoredAt job.Time) error {
	const maxListed = 10
	var names []string
	for _, s := range schedules {
		for _, tick := range s.Ticks {
			if tick.Action == job.TickUnknown { // the later ticks fell due after the rebuild began
				break
			}
			if tick.Action == job.TickCaughtUp && tick.Planned <= restoredAt {
				names = append(names, fmt.Sprintf("%s/%s from %s", model.NamespaceName(s.Namespace), s.Name, tick.Planned))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}

	if more := len(names) - maxListed; more > 0 {
		names = append(names[:maxListed], fmt.Sprintf("and %d more, which a dry run lists", more))
	}
	return job.Errorf(job.Conflict, "ticks_may_repeat",
		"if the old cluster kept running after its backup ended, these schedules will run ticks a second time: %s",
		strings.Join(names, ", ")).
		WithHint("set catch_up=true to run the ticks, or first pause their schedules to skip them")
}

// overdueWork lists the ticks and deadlines that will be due when the cluster resumes. Unless endDelay
// is set, it includes the deadlines that pass while dispatch is still delayed after the restore.
func (h *Handler) overdueWork(ctx context.Context, settings *model.SettingsRow, endDelay bool) *api.OverdueWork {
	now := h.Machine.Now()
	work := &api.OverdueWork{}
	for _, s := range h.Machine.Schedules() {
		if ticks := overdueTicks(s, now); len(ticks) > 0 {
			work.Schedules = append(work.Schedules, api.OverdueSchedule{
				Namespace: s.Namespace,
				Name:      s.Name,
				Ticks:     ticks,
			})
		}
	}

	firstDispatch := now
	if !endDelay {
		firstDispatch = max(now, settings.RestoreDelayEnd(now))
	}
	err := errors.Join(
		h.Machine.Flush(ctx),
		h.addJobDeadlines(ctx, work, firstDispatch),
		h.addRunDeadlines(ctx, work, firstDispatch),
	)
	// Report the list as incomplete instead of failing, because an unreadable row must not keep the
	// cluster paused.
	if err != nil {
		work.MoreDeadlines = true
	}
	return work
}

// overdueTicks predicts the outcomes of the due ticks of schedule. One entry covers all ticks that catch up.
func overdueTicks(schedule *model.Schedule, now job.Time) (ticks []job.Tick) {
	public := schedule.Public()
	rule, err := due.CompileRule(public)
	if err != nil || len(schedule.PausesAt(now)) > 0 {
		return nil
	}

	// A tick that was queued in the backup may have run in the old cluster after the backup ended.
	if schedule.Queued != 0 && schedule.Queued <= schedule.UnknownThrough {
		ticks = append(ticks, job.Tick{
			Planned: schedule.Queued,
			Count:   1,
			Action:  job.TickUnknown,
			Reason:  wording.Text(fact.TickMayHaveRun.Text()),
		})
	}

	caughtUp := job.Tick{Action: job.TickCaughtUp}
	progress := due.Progress{
		Cursor:         schedule.TickCursor,
		ResumedAt:      max(schedule.LastResumedAt, schedule.PausedUntil),
		UnknownThrough: schedule.UnknownThrough,
	}

	for {
		next := due.DecideTicks(public, rule, progress, now)
		if len(next) == 0 {
			break
		}
		for _, tick := range next {
			progress.Cursor = max(tick.Planned, tick.Through)
			if !tick.Action.Fires() {
				ticks = append(ticks, tick)
				continue
			}

			if caughtUp.Count == 0 {
				caughtUp.Planned = tick.Planned
			} else {
				caughtUp.Through = tick.Planned
			}
			caughtUp.Count++
		}
	}

	if caughtUp.Count == 0 {
		return ticks
	}
	mayOverlap := caughtUp.Count > 1 || schedule.Open > 0
	if mayOverlap && schedule.Overlap != job.OverlapAllow {
		caughtUp.Reason = "the overlap policy is " + schedule.Overlap.String() + ", so ticks may be dropped; check the schedule's history"
	}
	return append(ticks, caughtUp)
}

func (h *Handler) addJobDeadlines(ctx context.Context, work *api.OverdueWork, until job.Time) error {
	expiring, _, expiringErr := h.Machine.Query().JobIDsDueForCheck(ctx, until, maxOverdueRows)
	waking, _, wakingErr := h.Machine.Query().DueJobIDs(ctx, until, maxOverdueRows)
	if max(len(expiring), len(waking)) == maxOverdueRows {
		work.MoreDeadlines = true
	}

	ids := slices.Concat(expiring, waking)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		j, err := h.Machine.Job(ctx, id)
		if err != nil {
			return err
		}

		add := deadlineAdder(work, api.OverdueDeadline{Namespace: j.Namespace, Job: id}, until)
		add(record.StartDeadline(j), "the job expires")
		add(j.StepDeadline(), "a child step or the cleanup reaches its deadline")
		if !j.Steps.IsSuspended() {
			continue
		}
		for _, w := range j.Steps.Waits {
			if w.Signal != "" {
				add(w.Until, "the wait for signal "+w.Signal+" times out")
			}
		}
	}
	return errors.Join(expiringErr, wakingErr)
}

func (h *Handler) addRunDeadlines(ctx context.Context, work *api.OverdueWork, until job.Time) error {
	waking, err := h.Machine.Query().DueRuns(ctx, until, query.DueRun{}, maxOverdueRows)
	if len(waking) == maxOverdueRows {
		work.MoreDeadlines = true
	}

	for _, w := range waking {
		run, err := h.Machine.WorkflowRun(ctx, w.ID)
		if err != nil {
			return err
		}
		if run.State == job.RunPaused || run.State.Ended() {
			continue
		}

		add := deadlineAdder(work, api.OverdueDeadline{Namespace: run.Namespace, Run: run.ID}, until)
		add(run.Deadline, "the run times out")
		for i := range run.Steps {
			step := &run.Steps[i]
			if step.State == job.StepRunning {
				add(step.Until, "step "+step.ID+" times out")
			} else if step.State == job.StepWaiting {
				add(step.Until, "step "+step.ID+" stops waiting")
			}
		}
	}
	return err
}

// deadlineAdder returns a function that adds a copy of deadline with the given time, unless that is zero or after until.
func deadlineAdder(work *api.OverdueWork, deadline api.OverdueDeadline, until job.Time) func(at job.Time, effect string) {
	return func(at job.Time, effect string) {
		if at != 0 && at <= until {
			deadline.At = at
			deadline.Effect = effect
			work.Deadlines = append(work.Deadlines, deadline)
		}
	}
}
