package cli

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newDeadCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:   "dead",
		Short: "Inspect, retry and purge the dead-letter queue",
		Long: `Inspect, retry and purge the dead-letter queue. It contains the jobs that failed or
timed out and will not be retried automatically. These jobs are called dead letters.`,
	}, newDeadLsCmd(a), newDeadRetryCmd(a), newDeadPurgeCmd(a))
}

// defaultDeadLetterLimit is how many individual jobs are listed below the error groups.
const defaultDeadLetterLimit = 10

func newDeadLsCmd(a *app) *cobra.Command {
	var filter client.Filter
	limit := defaultDeadLetterLimit
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List dead letters, grouped by job type and error",
		Example: `  orrery dead ls
  orrery dead ls --type email.send
  orrery job ls --state failed,timed_out --limit 0`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			summary, err := a.client.DeadLetters.Summary(cmd.Context(), client.DeadLetterOptions{Filter: filter, Limit: limit})
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(summary)
			case len(summary.Groups) == 0:
				a.out.StderrPrintf("no dead letters%s\n", emptyListFilterSuffix(cmd))
				return nil
			}
			return a.showDeadLetters(summary, time.Now())
		},
	}

	registerFilterFlags(cmd, &filter)
	cmd.Flags().StringVar(&filter.ErrorGroup, "error-group", "", "filter by error `group`")
	cmd.Flags().IntVar(&limit, "limit", defaultDeadLetterLimit, "maximum number of individual jobs to list, up to 1000")
	return cmd
}

func (a *app) showDeadLetters(summary *api.DeadLetters, now time.Time) error {
	table := a.out.NewTable("NAME", "ERROR", "COUNT", "OLDEST", "NEWEST", "LAST 12H", "GROUP", "MESSAGE")
	table.DroppableHeaders = []string{"LAST 12H"}
	for _, group := range summary.Groups {
		trend := output.Sparkline(group.Trend[max(len(group.Trend)-12, 0):]) // Trend has one count per hour
		table.AddRow(group.Title, group.ErrorKind, group.Count,
			output.FormatAge(group.Oldest, now), output.FormatAge(group.Newest, now), trend, group.ErrorGroup, group.Message)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if summary.OmittedGroupCount > 0 {
		a.out.Printf("%s not shown\n", textutil.FormatCount(summary.OmittedGroupCount, "group"))
	}

	atLeast := ""
	if summary.TotalIsLowerBound {
		atLeast = "at least "
	}
	a.out.Printf("\n%s%s; most recent:\n", atLeast, textutil.FormatCount(summary.Total, "dead letter"))
	table = a.out.NewTable("ID", "NAME", "QUEUE", "ATTEMPT", "AGE", "ERROR")
	for _, j := range summary.Jobs {
		table.AddRow(j.ID, j.Title(), j.Queue, attemptsOfMaxText(j), output.FormatAge(j.FinishedAt, now), failureText(j.Error))
	}
	return table.Flush()
}

// deadLetterFlags holds the flags of the retry and purge commands.
type deadLetterFlags struct {
	filter                      client.Filter
	selectAll, skipConfirmation bool
	dryRun                      bool
	// newPayload and targetQueue apply only to retry.
	newPayload, targetQueue string
	// bulk holds --filter, which uses the query syntax of GET /v1/jobs.
	bulk   bulkFlags
	action job.BulkAction
}

func (f *deadLetterFlags) register(cmd *cobra.Command) {
	registerFilterFlags(cmd, &f.filter)
	cmd.Flags().StringVar(&f.filter.ErrorGroup, "error-group", "", "filter by error `group`, as shown by \"orrery dead ls\"")
	cmd.Flags().BoolVar(&f.selectAll, "all", false, "select all dead letters")
	registerYesFlag(cmd, &f.skipConfirmation)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "count the matching dead letters without changing them")
	cmd.Flags().StringArrayVar(&f.bulk.filterExprs, "filter", nil,
		"select dead letters with a `filter` such as type=email.send&text=timeout, or @NAME for a saved search")
}

// deadLetterStates matches a comma-separated list that contains only the states of dead letters.
var deadLetterStates = regexp.MustCompile(`^((failed|timed_out),?)+$`)

// runDeadLetterBulkByFilter starts a bulk operation that retries or purges the dead letters
// matching --filter. effect describes the action in messages, such as "retried".
func (a *app) runDeadLetterBulkByFilter(
	ctx context.Context, f *deadLetterFlags, selection client.DeadLetterSelection, effect string,
) error {
	bulk := client.Bulk{Action: f.action, Set: api.JobPatch{Payload: selection.Payload, Queue: selection.Queue}}
	filter, err := a.expandAndJoinFilters(f.bulk.filterExprs)
	if err != nil {
		return err
	}

	// A bulk operation can act on jobs in any state, so restrict the filter to the states of dead letters.
	query, _ := url.ParseQuery(filter) // already validated
	if !query.Has("state") {
		f.bulk.filterExprs = append(f.bulk.filterExprs, "state=failed,timed_out")
	} else if states := strings.Join(query["state"], ","); !deadLetterStates.MatchString(states) {
		return exit.Usagef("--filter has state=%s, but dead letters are failed or timed_out", states).
			WithHint("use " + a.command("job %s --filter", f.action) + " for other jobs")
	}

	f.bulk.skipConfirmation = f.skipConfirmation
	f.bulk.dryRun = f.dryRun
	return a.runBulkOperation(ctx, &f.bulk, bulk, effect)
}

func newDeadRetryCmd(a *app) *cobra.Command {
	f := deadLetterFlags{action: job.BulkRetry}
	cmd := &cobra.Command{
		Use:   "retry [ID...]",
		Short: "Retry dead letters with a fresh set of attempts",
		Long: `Retry dead letters with a fresh set of attempts. Select them by ID, with filter flags, or
with --all. Unless you pass IDs or --yes, the command shows how many match and asks for
confirmation.`,
		Example: `  orrery dead retry 42 43
  orrery dead retry 42 --payload @fixed.json
  orrery dead retry --error-group 5d41402abc4b
  orrery dead retry --type email.send --since 1d
  orrery dead retry --filter 'type=email.send&text=old.example'
  orrery dead retry --all --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.retryOrPurgeDeadLetters(cmd, f, args)
		},
	}

	f.register(cmd)
	registerPayloadFlag(cmd, &f.newPayload)
	cmd.Flags().StringVar(&f.targetQueue, "to-queue", "", "move the jobs to this `queue`")
	return cmd
}

func newDeadPurgeCmd(a *app) *cobra.Command {
	f := deadLetterFlags{action: job.BulkDelete}
	cmd := &cobra.Command{
		Use:   "purge [ID...]",
		Short: "Permanently delete dead letters",
		Long: `Permanently delete dead letters. Select them by ID, with filter flags, or with --all.
Unless you pass IDs or --yes, the command shows how many match and asks for confirmation.`,
		Example: `  orrery dead purge 42
  orrery dead purge --type import --error-kind panic
  orrery dead purge --all --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.retryOrPurgeDeadLetters(cmd, f, args)
		},
	}

	f.register(cmd)
	return cmd
}

// retryOrPurgeDeadLetters implements the retry and purge commands.
//
// The user selects dead letters either with job IDs in args or with flags. With flags, the command
// shows the number of matches and asks for confirmation first. The --yes flag skips the
// confirmation.
func (a *app) retryOrPurgeDeadLetters(cmd *cobra.Command, f deadLetterFlags, args []string) error {
	apply := a.client.DeadLetters.Purge
	pastTense := "permanently deleted"
	if f.action == job.BulkRetry {
		apply = a.client.DeadLetters.Retry
		pastTense = "retried"
	}

	ids, err := parseIDs("job", args)
	if err != nil {
		return err
	}

	hasFilterFlag := false
	for _, name := range []string{"queue", "type", "schedule", "tag", "meta", "error-kind", "error-group", "since"} {
		hasFilterFlag = hasFilterFlag || cmd.Flags().Changed(name)
	}

	selection := client.DeadLetterSelection{IDs: ids, Queue: f.targetQueue}
	selection.Payload, err = a.readPayload(cmd, f.newPayload)
	if err != nil {
		return err
	}
	// effect describes the action before it happens, and so also mentions a new payload.
	effect := pastTense
	if selection.Payload != nil {
		effect += ", and all of their payloads replaced with the new payload"
	}

	if len(f.bulk.filterExprs) > 0 {
		if len(ids) > 0 || hasFilterFlag || f.selectAll {
			return exit.Usagef("--filter cannot be combined with job IDs, --all or other filter flags")
		}
		return a.runDeadLetterBulkByFilter(cmd.Context(), &f, selection, effect)
	}

	switch {
	case len(ids) > 0 && (hasFilterFlag || f.selectAll), hasFilterFlag && f.selectAll:
		return exit.Usagef("specify only one of job IDs, filter flags or --all")
	case len(ids) == 0 && !hasFilterFlag && !f.selectAll:
		return exit.Usagef("no dead letters selected; specify job IDs, a filter flag such as --type, or --all").
			WithHint("run " + a.command("dead ls") + " to list the dead letters")
	case len(ids) == 0:
		selection.Filter = &f.filter
	}

	needsConfirmation := selection.Filter != nil && !f.skipConfirmation
	if f.dryRun || needsConfirmation {
		dryRun := selection
		dryRun.DryRun = true
		preview, err := apply(cmd.Context(), dryRun)
		if err != nil {
			return err
		}
		if confirmed, err := a.previewDeadLetters(cmd.Context(), preview, effect, f.dryRun); !confirmed {
			return err
		}
	}

	result, err := apply(cmd.Context(), selection)
	if err != nil {
		return err
	}
	if result.Operation != nil {
		return a.followOperation(cmd.Context(), result.Operation, pastTense)
	}
	return a.reportDeadLetterResult(cmd.Context(), f.action, ids, result, pastTense)
}

// previewDeadLetters shows the result of a dry run, and asks whether to apply the action. It does not ask,
// and reports false, if the user wanted only the preview or if no dead letters match.
func (a *app) previewDeadLetters(
	ctx context.Context, preview api.DeadLetterResult, effect string, previewOnly bool,
) (confirmed bool, err error) {
	a.noteOwnedJobs(preview.Owned)
	a.noteRetriedSagas(preview.UndecidedSagas, preview.CancelledSagas)
	if len(preview.NeedStep) > 0 {
		a.out.StderrPrintf("%v\n", a.needStepError(preview.NeedStep))
	}
	if len(preview.DependencyDeleted) > 0 {
		a.out.StderrPrintf("%v\n", a.dependencyDeletedError(preview.DependencyDeleted))
	}

	matched := textutil.FormatCount(preview.Matched, "dead letter")
	switch {
	case previewOnly && a.out.JSONMode:
		return false, a.out.PrintJSON(preview)
	case previewOnly || preview.Matched == 0:
		a.out.Printf("%s would be %s\n", matched, effect)
		return false, nil
	}

	err = a.requireConfirmation(ctx, fmt.Sprintf("%s will be %s. Continue?", matched, effect))
	return err == nil, err
}

// reportDeadLetterResult prints the result of a retry or purge. ids holds the jobs that the user named, and
// is empty if a filter selected the jobs. It is an error if one of the named jobs was not changed.
func (a *app) reportDeadLetterResult(
	ctx context.Context, action job.BulkAction, ids []job.ID, result api.DeadLetterResult, pastTense string,
) error {
	changed := textutil.FormatCount(result.Changed, "dead letter")
	if err := a.out.PrintResult(result, "%s %s%s\n", changed, pastTense, awaitingTurnSuffix(result.AwaitingTurn)); err != nil {
		return err
	}

	// The jobs in NeedStep were skipped too, but they get their own error below.
	skipped := result.Matched - result.Changed - int64(len(result.NeedStep))
	if len(ids) == 0 && action == job.BulkRetry && skipped > 0 {
		a.out.StderrPrintf("%d skipped: %s\n", skipped, a.retrySkipReasons())
	}
	if len(result.NeedStep) > 0 {
		return a.needStepError(result.NeedStep)
	}
	if len(result.DependencyDeleted) > 0 {
		return a.dependencyDeletedError(result.DependencyDeleted)
	}

	if len(ids) == 0 && result.Changed == 0 && skipped > 0 {
		return exit.Failuref("", "no matching job was %s", pastTense)
	}

	missed := int64(len(ids)) - result.Changed
	if missed <= 0 {
		return nil
	}

	// The result does not say why a job was missed. Look for a specific reason, and if there is none,
	// conclude that the job was not a dead letter.
	explain := a.explainUnpurgedJob
	if action == job.BulkRetry {
		explain = a.explainOwnedJob
	}
	if err := explain(ctx, ids); err != nil {
		return err
	}

	subject := fmt.Sprintf("%d of the %d jobs were", missed, len(ids))
	if len(ids) == 1 {
		subject = fmt.Sprintf("job %d was", ids[0])
	} else if missed == 1 {
		subject = fmt.Sprintf("1 of the %d jobs was", len(ids))
	}
	return exit.Failuref("run "+a.command("dead ls")+" to list the dead letters", "%s not in the dead-letter queue", subject)
}

// noteOwnedJobs explains why n matching jobs will not be retried.
func (a *app) noteOwnedJobs(n int64) {
	if n > 0 {
		a.out.StderrPrintf("skipping %s that can be retried only through a run or root job; see %s\n",
			textutil.FormatCount(n, "job"), a.command("job ls --filter owned=true"))
	}
}

// retrySkipReasons lists the usual reasons why a retry changes fewer jobs than its filter matches.
func (a *app) retrySkipReasons() string {
	return "a child of a failed parent runs again only with that parent, another child that is no longer awaited only with " +
		a.command("job retry ID") + ", and the job of a workflow step only with " + a.command("run retry") + "; duplicates of unique jobs and cancelled sagas are also skipped"
}

// explainOwnedJob returns an error for the first of the jobs that has a parent or executed a workflow
// step, or is a cancelled saga. A retry skips such jobs. It returns nil if it finds none.
func (a *app) explainOwnedJob(ctx context.Context, ids []job.ID) error {
	for _, id := range ids {
		j, err := a.client.Jobs.Get(ctx, id)
		if err != nil || !j.State.Terminal() {
			continue
		}

		switch {
		case j.HasCancelledSaga():
			hint := "undo its steps with " + a.command("job rollback %d", id) + ", or continue it anyway with " + a.command("job retry %d", id)
			return exit.Failuref(hint, "job %d was skipped because it was cancelled during its saga", id)
		case j.Parent != nil:
			return exit.Failuref(a.command("job explain %d", id)+" shows how to retry it",
				"job %d was skipped because its parent, job %d, no longer waits for it", id, j.Parent.Job)
		case j.RunStep != nil:
			hint := "retry the step with " + a.command("run retry %d", j.RunStep.Run) + "; if that run was terminated, start a new run instead"
			return exit.Failuref(hint, "job %d cannot be retried because it executed a step of run %d", id, j.RunStep.Run)
		}
	}
	return nil
}

// explainUnpurgedJob returns an error for the first of the jobs that is still a dead letter. A purge
// skips a dead letter only if it owes a rollback or has dependents. It returns nil if it finds none.
func (a *app) explainUnpurgedJob(ctx context.Context, ids []job.ID) error {
	for _, id := range ids {
		j, err := a.client.Jobs.Get(ctx, id)
		if err == nil && j.OwesRollback() {
			return exit.Failuref("first undo its steps with "+a.command("job rollback %d", id),
				"cannot delete job %d because it has an unfinished saga", id)
		}
		if err == nil && j.State.DeadLetter() {
			return exit.Failuref("retry the job, or cancel its dependents; "+a.command("job ls --state scheduled")+" lists waiting jobs",
				"cannot delete job %d because dependent jobs are waiting for it to be retried", id)
		}
	}
	return nil
}
