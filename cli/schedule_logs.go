package cli

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/cli/internal/pipeline"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// scheduleLogs prints the log of one job or run of a schedule.
type scheduleLogs struct {
	*app
	opts        client.LogOptions
	raw, failed bool
	previous    int
}

func newScheduleLogsCmd(a *app) *cobra.Command {
	l := scheduleLogs{app: a}
	cmd := &cobra.Command{
		Use:   "logs NAME",
		Short: "Show the output of a schedule's latest job or run",
		Long: `Show the log of a schedule's latest job. For a workflow, show the log of each step of the
latest run. With --follow, stream the log until the job or run finishes. The exit code is
then 3 unless it completed.`,
		Example: `  orrery schedule logs nightly --follow
  orrery schedule logs nightly --failed --tail 20
  orrery schedule logs nightly --previous 1`,
		Args: oneArg("a schedule name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			if l.previous < 0 || l.opts.Tail < 0 {
				return exit.Usagef("--previous and --tail cannot be negative")
			}

			schedule, err := a.client.Schedules.Get(ctx, args[0])
			if err != nil {
				return err
			}
			// From here on, OpenJobs holds only the jobs or runs whose logs may be shown.
			schedule.OpenJobs, err = l.startedJobs(ctx, schedule)
			if err != nil {
				return err
			}
			return l.print(ctx, schedule)
		}),
	}

	flags := cmd.Flags()
	flags.BoolVarP(&l.opts.Follow, "follow", "f", false, "stream the log until the job or run finishes")
	flags.BoolVar(&l.failed, "failed", false, "show the latest failure")
	flags.IntVar(&l.previous, "previous", 0, "`number` of jobs, runs or failures to go back")
	flags.IntVar(&l.opts.Tail, "tail", 0, "`number` of lines to show from the end of each log")
	flags.BoolVar(&l.raw, "raw", false, "print the text unchanged, without timestamps or levels; fail if lines were dropped")
	return cmd
}

// startedJobs returns the schedule's unfinished jobs or runs that have started. Those that are still
// waiting for an agent or for their turn have no log, and would hide the latest output.
//
// If none has started, startedJobs returns the oldest one in two cases: with --follow, which waits for it,
// and if the schedule has no results to show instead.
func (l *scheduleLogs) startedJobs(ctx context.Context, schedule *api.Schedule) (ids []job.ID, _ error) {
	hasStarted := func(id job.ID) (bool, error) { return l.hasStarted(ctx, schedule, id) }
	err := pipeline.Each(schedule.OpenJobs, hasStarted, func(id job.ID, started bool, err error) error {
		if started {
			ids = append(ids, id)
		}
		if isDeleted(err) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	if len(ids) == 0 && (l.opts.Follow || len(schedule.OutcomesOrZero().Recent) == 0) {
		return sliceutil.First(schedule.OpenJobs, 1), nil
	}
	return ids, nil
}

func (l *scheduleLogs) hasStarted(ctx context.Context, schedule *api.Schedule, id job.ID) (bool, error) {
	if schedule.Workflow != "" {
		r, err := l.client.Runs.Get(ctx, id)
		return err == nil && r.StartedAt != 0, err
	}
	j, err := l.client.Jobs.Get(ctx, id)
	return err == nil && j.LatestAttemptNumber() > 0, err
}

// candidates returns the jobs or runs that --previous chooses from, newest first. With --failed, these are
// the recent failures, or else the last older one. Otherwise, they are the recent results and the
// unfinished jobs or runs, which are represented by results with an empty State.
func (l *scheduleLogs) candidates(schedule *api.Schedule) (results []job.ScheduleResult) {
	outcomes := schedule.OutcomesOrZero()
	if l.failed {
		results = slices.DeleteFunc(outcomes.Recent, func(r job.ScheduleResult) bool { return !r.Failed() })
		if len(results) == 0 && outcomes.LastFailure != nil {
			results = append(results, *outcomes.LastFailure)
		}
		return results
	}

	for _, id := range schedule.OpenJobs {
		if schedule.Workflow != "" {
			results = append(results, job.ScheduleResult{Run: id})
		} else {
			results = append(results, job.ScheduleResult{Job: id})
		}
	}
	for _, r := range outcomes.Recent {
		if id := jobOrRunID(r); id != 0 && !slices.Contains(schedule.OpenJobs, id) {
			results = append(results, r)
		}
	}

	slices.SortFunc(results, func(x, y job.ScheduleResult) int { return cmp.Compare(jobOrRunID(y), jobOrRunID(x)) })
	return results
}

// jobOrRunID returns the ID of a result's job or run, or 0 if the tick created neither.
func jobOrRunID(r job.ScheduleResult) job.ID { return max(r.Job, r.Run) }

// print prints a status line for the job or run that the flags select, followed by its log.
func (l *scheduleLogs) print(ctx context.Context, schedule *api.Schedule) error {
	results, noun := l.candidates(schedule), scheduledWorkNoun(schedule.Workflow)
	if l.failed {
		noun = "failure"
	}
	if len(results) == 0 {
		l.out.StderrPrintf("schedule %s has no %ss yet; run %s for details\n",
			schedule.Name, noun, l.command("schedule show %s", schedule.Name))
		return nil
	}
	if l.previous >= len(results) {
		return exit.Failuref("find older jobs with "+l.command("job ls --schedule %s", schedule.Name),
			"schedule %s has only %s", schedule.Name, textutil.FormatCount(len(results), "recent "+noun))
	}

	result := results[l.previous]
	status := "has not finished"
	if result.State != "" {
		status = result.State + " at " + output.FormatTimestampWithAge(result.FinishedAt, time.Now())
	}

	outcomes := schedule.OutcomesOrZero()
	isLastFailure := outcomes.LastFailure != nil && result == *outcomes.LastFailure
	// A followed log ends with the error, so the status need not repeat it. A rejected tick has no log.
	reportsErrorLater := l.opts.Follow && result.State != job.ResultRejected
	if isLastFailure && outcomes.LastError != "" && !reportsErrorLater {
		status += ": " + output.Sanitize(outcomes.LastError)
	}

	switch {
	case result.Job != 0:
		l.out.StderrPrintf("job %d %s\n", result.Job, status)
		return l.showJobLog(ctx, result.Job, l.opts, l.raw)
	case result.Run == 0:
		l.out.StderrPrintf("there is no log, because the tick was %s\n", status)
		return nil
	}
	l.out.StderrPrintf("run %d %s\n", result.Run, status)
	return l.showRunLog(ctx, result.Run, l.opts, l.raw)
}

func isDeleted(err error) bool {
	return hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusGone)
}
