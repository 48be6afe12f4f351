package cli

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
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
			s, err := a.client.Schedules.Get(ctx, args[0])
			if err != nil {
				return err
			}
			s.OpenJobs, err = l.startedJobs(ctx, s)
			if err != nil {
				return err
			}
			return l.print(ctx, s)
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

// startedJobs returns the schedule's unfinished jobs or runs that have started, so that those that wait for
// an agent or for their turn do not hide the latest output. If none has started, --follow gets the oldest.
func (l *scheduleLogs) startedJobs(ctx context.Context, s *api.Schedule) (ids []job.ID, _ error) {
	for _, id := range s.OpenJobs {
		started, err := l.hasStarted(ctx, s, id)
		if err != nil && !isDeleted(err) {
			return nil, err
		}
		if started {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 && (l.opts.Follow || len(s.OutcomesOrZero().Recent) == 0) {
		return s.OpenJobs[:min(1, len(s.OpenJobs))], nil
	}
	return ids, nil
}

func (l *scheduleLogs) hasStarted(ctx context.Context, s *api.Schedule, id job.ID) (bool, error) {
	if s.Workflow != "" {
		r, err := l.client.Runs.Get(ctx, id)
		return err == nil && r.StartedAt != 0, err
	}
	j, err := l.client.Jobs.Get(ctx, id)
	return err == nil && j.LatestAttemptNumber() > 0, err
}

// candidates returns the jobs or runs to choose from, newest first. Unfinished ones have no state.
func (l *scheduleLogs) candidates(s *api.Schedule) (list []job.ScheduleResult) {
	o := s.OutcomesOrZero()
	if l.failed {
		list = slices.DeleteFunc(o.Recent, func(r job.ScheduleResult) bool { return !r.Failed() })
		if len(list) == 0 && o.LastFailure != nil {
			list = append(list, *o.LastFailure)
		}
		return list
	}
	for _, id := range s.OpenJobs {
		if s.Workflow != "" {
			list = append(list, job.ScheduleResult{Run: id})
		} else {
			list = append(list, job.ScheduleResult{Job: id})
		}
	}
	for _, r := range o.Recent {
		if id := max(r.Job, r.Run); id != 0 && !slices.Contains(s.OpenJobs, id) {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(x, y job.ScheduleResult) int { return cmp.Compare(max(y.Job, y.Run), max(x.Job, x.Run)) })
	return list
}

func (l *scheduleLogs) print(ctx context.Context, s *api.Schedule) error {
	list, noun := l.candidates(s), scheduledWorkNoun(s.Workflow)
	if l.failed {
		noun = "failure"
	}
	if len(list) == 0 {
		l.out.StderrPrintf("schedule %s has no %ss yet; run %s for details\n", s.Name, noun, l.command("schedule show %s", s.Name))
		return nil
	}
	if l.previous >= len(list) {
		return exit.Failuref("find older jobs with "+l.command("job ls --schedule %s", s.Name), "schedule %s has only %s", s.Name, textutil.FormatCount(len(list), "recent "+noun))
	}
	r := list[l.previous]
	status := "has not finished"
	if r.State != "" {
		status = r.State + " at " + output.FormatTimestampWithAge(r.FinishedAt, time.Now())
	}
	if o := s.OutcomesOrZero(); o.LastFailure != nil && r == *o.LastFailure && o.LastError != "" && (!l.opts.Follow || r.State == job.ResultRejected) {
		status += ": " + output.Sanitize(o.LastError)
	}
	switch {
	case r.Job != 0:
		l.out.StderrPrintf("job %d %s\n", r.Job, status)
		return l.showJobLog(ctx, r.Job, l.opts, l.raw)
	case r.Run == 0:
		l.out.StderrPrintf("there is no log, because the tick was %s\n", status)
		return nil
	}
	l.out.StderrPrintf("run %d %s\n", r.Run, status)
	return l.showRunLog(ctx, r.Run, l.opts, l.raw)
}

func isDeleted(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Status == http.StatusNotFound || e.Status == http.StatusGone)
}
