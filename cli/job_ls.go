package cli

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func newJobLsCmd(a *app) *cobra.Command {
	var opts client.ListOptions
	var filters []string
	cmd := &cobra.Command{
		Use:   "ls [@SEARCH...]",
		Short: "List jobs, newest first",
		Example: `  orrery job ls --state pending,running
  orrery job ls --type email.send --since 1h --limit 0
  orrery job ls --meta customer=17 --json | jq -r .id
  orrery job ls @stuck`,
		ValidArgsFunction: a.completeSearches,
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, arg := range args {
				if !strings.HasPrefix(arg, "@") {
					return exit.Usagef("unexpected argument %.40q; the name of a saved search must start with @", arg)
				}
			}

			var err error
			opts.Query, err = a.expandAndJoinFilters(slices.Concat(args, filters))
			if err != nil {
				return err
			}
			if err := rejectFilterOverlap(cmd, opts.Query); err != nil {
				return err
			}
			return a.listJobs(cmd, opts)
		},
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.States(&opts.States), "state", "filter by comma-separated `states`")
	flagtypes.CompleteChoices(cmd, "state", job.States[:]...)
	flags.BoolVar(&opts.Retrying, "retrying", false, "include only jobs that wait for another attempt after a failure")
	registerFilterFlags(cmd, &opts.Filter)
	flags.Var(flagtypes.IDs(&opts.Batches), "batch", "filter by comma-separated batch `ids`")
	flags.StringSliceVar(&opts.Agents, "agent", nil, "filter by comma-separated agent `ids`")
	flags.StringVar(&opts.Text, "text", "", "include only jobs that contain this `text`")
	flags.StringVar(&opts.CorrelationID, "correlation-id", "", "filter by correlation `id`")
	flags.StringVar(&opts.OrderingKey, "ordering-key", "", "filter by ordering `key`")
	flags.StringVar(&opts.PinnedVersion, "pinned-version", "", "include only jobs that are pinned to this handler `version`")
	flags.StringVar(&opts.ErrorGroup, "error-group", "", "filter by dead-letter error `group`, as shown by \"orrery dead ls\"")
	flags.StringArrayVar(&filters, "filter", nil, "filter with a `query` string, such as state=failed&type=email.send; may be repeated")
	a.registerLimitFlag(cmd, &opts.Limit, 20, "jobs")
	return cmd
}

// rejectFilterOverlap returns an error if a flag and the query string set the same filter
// parameter, as in --queue a together with queue=b. The user would expect both conditions to apply,
// but the API would select the jobs that match either value.
func rejectFilterOverlap(cmd *cobra.Command, query string) (err error) {
	values, _ := url.ParseQuery(query) // already validated
	cmd.Flags().Visit(func(f *pflag.Flag) {
		name := strings.ReplaceAll(f.Name, "-", "_")
		if name == "since" {
			name = "created_after"
		}
		if _, duplicate := values[name]; duplicate && err == nil {
			err = exit.Usagef("%s is already set in the filter %.60q; remove --%s or change the filter", name, query, f.Name)
		}
	})
	return err
}

func (a *app) listJobs(cmd *cobra.Command, opts client.ListOptions) error {
	limit := opts.Limit
	opts.Limit = output.LimitPlusOne(limit)
	opts.PageSize = 500
	opts.OnScan = a.out.NewScanProgress("job", "--since, --state, --type or --queue").Add

	if a.out.JSONMode {
		return output.ListFormat[job.JSON]{MaxItems: limit}.Print(a.out, a.client.Jobs.ListJSON(cmd.Context(), opts))
	}
	return output.ListFormat[*job.Job]{
		Header: []string{"ID", "NAME", "QUEUE", "STATE", "PRI", "ATTEMPT", "AGE", "DURATION", "AGENT", "NOTE"},
		RowCells: func(j *job.Job) []any {
			now := time.Now()
			return []any{
				j.ID, j.Title(), j.Queue, j.StateLabel(), j.Priority, attemptsOfMaxText(j),
				output.FormatAge(j.CreatedAt, now), jobDurationText(j, now), j.Agent, jobNoteColumn(j, now),
			}
		},
		EmptyMessage: "no jobs" + emptyListFilterSuffix(cmd),
		MaxItems:     limit,
	}.Print(a.out, a.client.Jobs.List(cmd.Context(), opts))
}

// attemptsOfMaxText formats the latest attempt number and max_attempts, such as "2/5". The attempt
// number can exceed max_attempts, because only failed attempts count toward the maximum.
func attemptsOfMaxText(j *job.Job) string {
	return fmt.Sprintf("%d/%d", j.AttemptCount(), j.MaxAttempts)
}

// jobDurationText formats the duration of the latest attempt. Durable steps spread a job's work over
// attempts and the waits between them, so such a job shows its elapsed time.
func jobDurationText(j *job.Job, now time.Time) string {
	if len(j.Attempts) == 0 {
		return ""
	}
	if j.UsesSteps() {
		return jobElapsedText(j, now)
	}
	return attemptDurationText(j.Attempts[len(j.Attempts)-1], now)
}

// jobNoteColumn returns the most relevant detail about a job's current state, such as its progress
// or its error.
func jobNoteColumn(j *job.Job, now time.Time) string {
	switch {
	case isHeld(j):
		return "held" + untilSuffix(j.HeldUntil) + `; see "job release"`
	case j.AgentLost:
		return `agent lost, waiting for its lease; see "job release"`
	case j.Paused != nil:
		return "paused " + pauseText(j.Paused.At, j.Paused.By, j.Paused.Until, j.Paused.Reason, now)
	case isCleaningUp(j):
		return "cleanup times out " + output.FormatAge(j.Steps.CleanupDeadline(), now)
	case cleanupTimedOut(j):
		return j.Error.Summary()

	case j.JobAhead != 0:
		return orderText(j)
	case j.AwaitsTurn:
		return turnText(j)
	case j.IsRollingBack():
		return undoingText(j)
	case j.IsSuspended():
		return suspensionText(j.Steps, now)
	case j.State == job.Scheduled && j.ReadyAt == 0: // the job waits for its dependencies, not for a time
		return dependencyText(j)
	case j.State == job.Scheduled && j.ReadyAt < job.TimeOf(now): // overdue, for example because the cluster is paused
		return "due " + output.FormatAge(j.ReadyAt, now) + " ago"
	case j.State == job.Scheduled && j.Error != nil:
		return fmt.Sprintf("retries %s; %s", output.FormatAge(j.ReadyAt, now), j.Error.Summary())
	case j.State == job.Scheduled:
		return "runs " + output.FormatAge(j.ReadyAt, now)

	case j.Trimmed:
		return "trimmed"
	case j.State == job.Cancelled:
		return j.CancelReason
	case j.CancelRequested && j.State.Active():
		return "cancellation requested"
	case j.State.Active() && j.Progress != nil:
		return jobProgressText(*j.Progress)
	case j.State != job.Completed && !j.State.Active() && j.Error != nil:
		return j.Error.Summary()
	case j.State == job.Completed && j.Warning != "":
		return "warning: " + j.Warning
	case j.Lost > 0:
		return textutil.FormatCount(j.Lost, "attempt") + " lost"
	}
	return ""
}

func turnText(j *job.Job) string { return "waiting for earlier jobs of schedule " + j.Schedule }

// dependencyText describes the jobs that j is waiting for.
func dependencyText(j *job.Job) string {
	if len(j.WaitingFor) == 1 {
		return fmt.Sprintf("waiting for job %d", j.WaitingFor[0])
	}
	return fmt.Sprintf("waiting for %d jobs", len(j.WaitingFor))
}

func jobProgressText(progress job.Progress) string {
	text := ""
	switch {
	case progress.Steps > 0:
		text = fmt.Sprintf("step %d of %d", progress.Step, progress.Steps)
	case progress.Percent > 0:
		text = fmt.Sprintf("%.0f%%", progress.Percent)
	}
	if progress.Message != "" && text != "" {
		text += ": "
	}
	return text + progress.Message
}
