package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newRunCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "run",
		Aliases: []string{"runs"},
		Short:   "Inspect and control workflow runs",
		Long: `Inspect and control workflow runs. A run is one execution of a workflow. To start one, use
"orrery workflow run NAME".`,
	}, a.newRunSubcommands()...)
}

func newRunLsCmd(a *app) *cobra.Command {
	var opts client.RunListOptions
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List runs, newest first",
		Example: `  orrery run ls --workflow deploy-app --state running,paused`,
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.listRuns(cmd, opts)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&opts.Workflow, "workflow", "", "filter by `workflow` name")
	flags.Var(flagtypes.States(&opts.States), "state", "filter by comma-separated `states`")
	flagtypes.CompleteChoices(cmd, "state", job.RunStates...)
	flags.Var(flagtypes.ID(&opts.Parent), "parent", "filter by parent run `id`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "filter by `tags`; a run must have all of them")
	a.registerLimitFlag(cmd, &opts.Limit, 20, "runs")
	return cmd
}

func (a *app) listRuns(cmd *cobra.Command, opts client.RunListOptions) error {
	limit := opts.Limit
	opts.Limit = output.LimitPlusOne(limit)

	return output.ListFormat[*api.Run]{
		Header: []string{"ID", "WORKFLOW", "VERSION", "STATE", "STEPS", "AGE", "DURATION", "ERROR"},
		RowCells: func(run *api.Run) []any {
			ended := 0
			for i := range run.Steps {
				if run.Steps[i].State.Ended() {
					ended++
				}
			}

			var errorText, elapsed string
			if run.Error != nil {
				errorText = run.Error.Summary()
			}
			if run.FinishedAt != 0 {
				elapsed = output.FormatElapsed(run.FinishedAt.Sub(run.CreatedAt).Duration())
			}

			return []any{
				run.ID, run.Title, run.Version, runStateText(run), fmt.Sprintf("%d/%d", ended, len(run.Steps)),
				output.FormatAge(run.CreatedAt, time.Now()), elapsed, errorText,
			}
		},
		EmptyMessage: "no runs" + emptyListFilterSuffix(cmd),
		MaxItems:     limit,
	}.Print(a.out, a.client.Runs.List(cmd.Context(), opts))
}

func newRunShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show a run's steps and what it is waiting for",
		Example: `  orrery run show 42
  orrery run show 42 --json | jq .output`,
		Args: oneArg("a run ID"),
		RunE: withID("run", func(ctx context.Context, id job.ID) error {
			run, err := a.client.Runs.Get(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(run)
			}

			var reasons []api.Reason
			if !run.State.Ended() {
				reasons, err = a.client.Runs.Explain(ctx, id)
				if err != nil {
					return err
				}
			}
			return a.showRun(run, a.reasonLines(reasons), time.Now())
		}),
	}
}

// runWarningText formats a warning of one of a run's jobs.
func runWarningText(warning job.RunWarning) string {
	others := ""
	if warning.Repeated {
		others = " and others"
	}
	return fmt.Sprintf("step %s (job %d%s): %s", warning.Step, warning.Job, others, warning.Message)
}

// printRunWarnings prints the warnings of a run's jobs to stderr. JSON output already contains them.
func (a *app) printRunWarnings(r *api.Run) {
	if a.out.JSONMode {
		return
	}
	for _, w := range r.Warnings {
		a.out.StderrPrintf("warning: %s\n", output.Sanitize(runWarningText(w)))
	}
}

func (a *app) showRun(run *api.Run, reasons []string, now time.Time) error {
	cause := ""
	if run.Cause.Kind != "" {
		cause = strings.TrimSpace(run.Cause.Kind + " " + run.Cause.Name + " " + run.Cause.ID)
	}

	err := a.out.PrintFields(
		"run", run.ID,
		"workflow", fmt.Sprintf("%s, version %d", run.Title, run.Version),
		"state", runStateText(run),
		"reason", runReasonText(run),
		"waiting", strings.Join(reasons, "\n"),
		"started by", cause,
		"parent", parentText(run.ParentJob),
		"tick", output.FormatTimestampWithAge(run.Tick, now),
		"concurrency key", run.ConcurrencyKey,
		"created", output.FormatTimestampWithAge(run.CreatedAt, now),
		"created by", run.CreatedBy,
		"runs as", run.RunAs,
		"finished", output.FormatTimestampWithAge(run.FinishedAt, now),
		"deadline", output.FormatTimestampWithAge(run.Deadline, now),
		"paused", output.FormatTimestampWithAge(run.PausedAt, now),
		"tags", strings.Join(run.Tags, ", "),
		"trace ID", describeTrace(run.Traceparent),
	)
	if err != nil {
		return err
	}

	warnings := sliceutil.Map(run.Warnings, runWarningText)
	a.out.PrintSection("steps", strings.TrimSuffix(formatWorkflowGraph(run.Graph, run, now), "\n"))
	a.out.PrintSection("warnings", strings.Join(warnings, "\n"))
	a.out.PrintSection("event", string(run.Event))
	a.out.PrintSection("input", string(run.RunSpec.Input))
	a.out.PrintSection("output", string(run.Output))
	if run.OutputOmitted {
		a.out.PrintSection("output", omittedOutputText)
	}
	return a.out.Err()
}

// runReasonText joins the reason that was recorded on a run and the run's error. It omits the reason if
// the error repeats it, as the error of a cancelled retry does.
func runReasonText(run *api.Run) string {
	if run.Error == nil {
		return run.Reason
	}

	reason := run.Reason
	if strings.Contains(run.Error.Message, ": "+reason) {
		reason = ""
	}
	text := strings.TrimSuffix(reason, "; ") + "; " + runErrorText(run.Error)
	return strings.TrimPrefix(text, "; ")
}

const omittedOutputText = "the output was discarded because it is too large, or because a job's result was discarded"

// runStateText formats a run's state. A paused run does not always have the state "paused". For
// example, a run that was paused while pending is formatted as "pending (paused)".
func runStateText(r *api.Run) string {
	if r.PausedAt != 0 && r.State != job.RunPaused {
		return r.State.String() + " (paused)"
	}
	if r.AwaitingApproval && r.State == job.RunRunning {
		return "awaiting approval"
	}
	return r.State.String()
}

// runErrorMessage returns an error's message, with its exit code and HTTP status.
func runErrorMessage(e *job.RunError) string {
	return e.Summary() + errorCodesText(e.Summary(), e.ExitCode, e.HTTPStatus)
}

// runErrorText formats a run's error, prefixed with the step and item that failed.
func runErrorText(e *job.RunError) string {
	switch {
	case e.Step == "":
		return runErrorMessage(e)
	case e.Item > 0 && e.Agent == "": // the message of a rollout's error already names the agent
		return fmt.Sprintf("item %d of step %s: %s", e.Item, e.Step, runErrorMessage(e))
	}
	return fmt.Sprintf("step %s: %s", e.Step, runErrorMessage(e))
}

func newRunItemsCmd(a *app) *cobra.Command {
	var states []job.RunStepState
	cmd := &cobra.Command{
		Use:     "items ID STEP",
		Short:   "List the items of a loop step",
		Example: `  orrery run items 42 install --state failed`,
		Args:    requireArgCount(2, 2, "a run ID and a step ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseID("run", args[0])
			if err != nil {
				return err
			}

			return output.ListFormat[*job.RunItem]{
				Header: []string{"ITEM", "STATE", "JOB", "RUN", "ERROR"},
				RowCells: func(item *job.RunItem) []any {
					errorText := ""
					if item.Error != nil {
						errorText = runErrorMessage(item.Error)
					}
					jobID, runID := output.NumberOrEmpty(item.Job), output.NumberOrEmpty(item.Child)
					return []any{item.Item, item.State, jobID, runID, errorText}
				},
			}.Print(a.out, a.client.Runs.Items(cmd.Context(), id, args[1], states...))
		},
	}

	cmd.Flags().Var(flagtypes.States(&states), "state", "filter by comma-separated `states`")
	return cmd
}

// waitRun waits for a run to finish and reports its outcome.
func (a *app) waitRun(ctx context.Context, id job.ID) error {
	run, err := a.client.Runs.Wait(ctx, id)
	if err != nil {
		return wrapf(err, "wait for run %d", id)
	}

	if a.out.JSONMode {
		if err := a.out.PrintJSON(run); err != nil {
			return err
		}
	}

	if run.State == job.RunFailed {
		// unsuccessfulRunHint looks for the failed step in the graph, which Wait does not return. The hint
		// is still valid without the graph, so an error is ignored.
		if full, err := a.client.Runs.Get(ctx, run.ID); err == nil {
			run.Graph = full.Graph
		}
	}
	return a.reportRunOutcome(run)
}

// reportRunOutcome prints the output of a workflow run that completed successfully. If the run is
// in any other state, it returns an error with the exit code exit.JobFailed.
func (a *app) reportRunOutcome(run *api.Run) error {
	a.printRunWarnings(run)
	if run.State != job.RunCompleted {
		message := fmt.Sprintf("run %d %s", run.ID, strings.ReplaceAll(run.State.String(), "_", " "))
		if run.Error != nil {
			message += ": " + runErrorText(run.Error)
		}
		return &exit.Error{Code: exit.JobFailed, Message: message, Hint: a.unsuccessfulRunHint(run)}
	}
	if run.OutputOmitted {
		return exit.Failuref("", "run %d completed, but %s", run.ID, omittedOutputText)
	}
	if a.out.JSONMode {
		return a.out.Err()
	}

	a.out.StderrPrintf("run %d completed after %s\n", run.ID, output.FormatElapsed(run.FinishedAt.Sub(run.CreatedAt).Duration()))
	if len(run.Output) > 0 && string(run.Output) != "null" {
		a.out.Printf("%s\n", run.Output)
	}
	return a.out.Err()
}

// unsuccessfulRunHint suggests what to do about a run that did not complete.
func (a *app) unsuccessfulRunHint(run *api.Run) string {
	retry, retryFrom := a.command("run retry %d", run.ID), a.command("run retry %d --from STEP", run.ID)
	isFailStep := func(s api.WorkflowStep) bool { return s.ID == run.Error.Step && s.Kind == "fail" }

	switch {
	case run.LoopStep != "":
		return "this run is an iteration of a loop; see the parent run with " + a.command("run show %d", run.Parent.Run)
	case run.Parent != nil:
		return "this run is a child run; see its parent with " + a.command("run show %d", run.Parent.Run)
	case run.ParentJob != nil && (isTerminated(run) || isRolledBack(run)):
		return a.childRetryHint(run.ParentJob)
	case run.ParentJob != nil:
		return fmt.Sprintf("run %s; if the root job has failed, then run %s", retry, a.command("job retry %d", run.ParentJob.Root))
	case isTerminated(run):
		return "a terminated run cannot be retried; start a new run"
	case run.Error != nil && run.Error.Kind == model.InvalidEventErrorKind && len(run.Event) > 0:
		return "it has no valid input, so it cannot be retried; start a new run, or emit a corrected event"
	case isRolledBack(run):
		return "its steps were rolled back, so it cannot be retried; fix the cause, and then start a new run"
	case run.Error != nil && slices.ContainsFunc(run.Graph, isFailStep):
		return "a plain retry would return to the fail step; repeat an earlier step or a whole race with " + retryFrom
	case run.Error != nil && run.Error.Kind == job.ResultDiscardedCode:
		return "fix the step whose output was discarded, and then repeat that step with " + retryFrom
	}
	return "resume it from the point of failure with " + retry
}

// isTerminated reports whether r itself was terminated, as opposed to one of its child runs.
func isTerminated(r *api.Run) bool {
	return r.Error != nil && r.Error.Kind == model.TerminatedErrorKind && r.Error.Step == ""
}

// isRolledBack reports whether a workflow run was rolled back. That is the case if at least one
// step was compensated and no compensation failed. The cluster does not allow such a run to be
// retried (see workflow.Definition.CheckRetry).
func isRolledBack(run *api.Run) bool {
	compensated := false
	for _, step := range run.Steps {
		if !strings.HasPrefix(step.ID, job.CompensationPrefix) {
			continue
		}
		if step.State.Unsuccessful() {
			return false
		}
		hasCompletedItems := step.Loop != nil && step.Loop.Completed > 0
		if step.State == job.StepCompleted || hasCompletedItems {
			compensated = true
		}
	}
	return compensated
}

func newRunExplainCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "explain ID",
		Short:   "Explain why a run has not finished and suggest fixes",
		Example: `  orrery run explain 42`,
		Args:    oneArg("a run ID"),
		RunE: withID("run", func(ctx context.Context, id job.ID) error {
			reasons, err := a.client.Runs.Explain(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(reasons)
			}
			a.out.Printf("%s\n", strings.Join(a.reasonLines(reasons), "\n"))
			return a.out.Err()
		}),
	}
}
