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
	flags.IntVar(&opts.Limit, "limit", 20, "maximum number of runs to list, or 0 for all")
	return cmd
}

func (a *app) listRuns(cmd *cobra.Command, opts client.RunListOptions) error {
	if err := checkLimit(opts.Limit); err != nil {
		return err
	}
	limit := opts.Limit
	opts.Limit = output.LimitPlusOne(limit)
	return output.ListFormat[*api.Run]{
		Header: []string{"ID", "WORKFLOW", "VERSION", "STATE", "STEPS", "AGE", "DURATION", "ERROR"},
		RowCells: func(r *api.Run) []any {
			ended := 0
			errorText := ""
			elapsed := ""
			for i := range r.Steps {
				if r.Steps[i].State.Ended() {
					ended++
				}
			}
			if r.Error != nil {
				errorText = r.Error.Summary()
			}
			if r.FinishedAt != 0 {
				elapsed = output.FormatElapsed(r.FinishedAt.Sub(r.CreatedAt).Duration())
			}
			return []any{r.ID, r.Title, r.Version, runStateText(r), fmt.Sprintf("%d/%d", ended, len(r.Steps)), output.FormatAge(r.CreatedAt, time.Now()), elapsed, errorText}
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
			r, err := a.client.Runs.Get(ctx, id)
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(r)
			}
			var reasons []api.Reason
			if !r.State.Ended() {
				reasons, err = a.client.Runs.Explain(ctx, id)
				if err != nil {
					return err
				}
			}
			return a.showRun(r, a.reasonLines(reasons), time.Now())
		}),
	}
}

// runWarningText formats a warning of one of a run's jobs.
func runWarningText(w job.RunWarning) string {
	others := ""
	if w.Repeated {
		others = " and others"
	}
	return fmt.Sprintf("step %s (job %d%s): %s", w.Step, w.Job, others, w.Message)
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

func (a *app) showRun(r *api.Run, reasons []string, now time.Time) error {
	cause, reason := "", r.Reason
	if r.Cause.Kind != "" {
		cause = strings.TrimSpace(r.Cause.Kind + " " + r.Cause.Name + " " + r.Cause.ID)
	}
	if r.Error != nil {
		if strings.Contains(r.Error.Message, ": "+reason) { // the error of a cancelled retry repeats the reason
			reason = ""
		}
		reason = strings.TrimPrefix(strings.TrimSuffix(reason, "; ")+"; ", "; ") + runErrorText(r.Error)
	}
	if err := a.out.PrintFields(
		"run", r.ID,
		"workflow", fmt.Sprintf("%s, version %d", r.Title, r.Version),
		"state", runStateText(r),
		"reason", reason,
		"waiting", strings.Join(reasons, "\n"),
		"started by", cause,
		"parent", parentText(r.ParentJob),
		"tick", output.FormatTimestampWithAge(r.Tick, now),
		"concurrency key", r.ConcurrencyKey,
		"created", output.FormatTimestampWithAge(r.CreatedAt, now),
		"created by", r.CreatedBy,
		"runs as", r.RunAs,
		"finished", output.FormatTimestampWithAge(r.FinishedAt, now),
		"deadline", output.FormatTimestampWithAge(r.Deadline, now),
		"paused", output.FormatTimestampWithAge(r.PausedAt, now),
		"tags", strings.Join(r.Tags, ", "),
		"trace ID", describeTrace(r.Traceparent),
	); err != nil {
		return err
	}

	var warnings []string
	for _, w := range r.Warnings {
		warnings = append(warnings, runWarningText(w))
	}
	a.out.PrintSection("steps", strings.TrimSuffix(formatWorkflowGraph(r.Graph, r, now), "\n"))
	a.out.PrintSection("warnings", strings.Join(warnings, "\n"))
	a.out.PrintSection("input", string(r.RunSpec.Input))
	a.out.PrintSection("output", string(r.Output))
	if r.OutputOmitted {
		a.out.PrintSection("output", omittedOutputText)
	}
	return a.out.Err()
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
				RowCells: func(i *job.RunItem) []any {
					errorText := ""
					if i.Error != nil {
						errorText = runErrorMessage(i.Error)
					}
					return []any{i.Item, i.State, output.NumberOrEmpty(int(i.Job)), output.NumberOrEmpty(int(i.Child)), errorText}
				},
			}.Print(a.out, a.client.Runs.Items(cmd.Context(), id, args[1], states...))
		},
	}
	cmd.Flags().Var(flagtypes.States(&states), "state", "filter by comma-separated `states`")
	return cmd
}

// waitRun waits for a run to finish and reports its outcome.
func (a *app) waitRun(ctx context.Context, id job.ID) error {
	r, err := a.client.Runs.Wait(ctx, id)
	if err != nil {
		return wrapf(err, "wait for run %d", id)
	}
	if a.out.JSONMode {
		if err := a.out.PrintJSON(r); err != nil {
			return err
		}
	}
	if r.State == job.RunFailed {
		if full, err := a.client.Runs.Get(ctx, r.ID); err == nil { // the graph only improves the hint
			r.Graph = full.Graph
		}
	}
	return a.reportRunOutcome(r)
}

// reportRunOutcome prints the output of a workflow run that completed successfully. If the run is
// in any other state, it returns an error with the exit code exit.JobFailed.
func (a *app) reportRunOutcome(r *api.Run) error {
	a.printRunWarnings(r)
	if r.State == job.RunCompleted {
		if !a.out.JSONMode {
			a.out.StderrPrintf("run %d completed after %s\n", r.ID, output.FormatElapsed(r.FinishedAt.Sub(r.CreatedAt).Duration()))
			if len(r.Output) > 0 && string(r.Output) != "null" {
				a.out.Printf("%s\n", r.Output)
			} else if r.OutputOmitted {
				return exit.Failuref("", "%s", omittedOutputText)
			}
		}
		return a.out.Err()
	}
	e := &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("run %d %s", r.ID, strings.ReplaceAll(r.State.String(), "_", " "))}
	if r.Error != nil {
		e.Message += ": " + runErrorText(r.Error)
	}
	if r.LoopStep != "" {
		return e.WithHint("this run is an iteration of a loop; see the parent run with " + a.command("run show %d", r.Parent.Run))
	}
	if r.Parent != nil {
		return e.WithHint("this run is a child run; see its parent with " + a.command("run show %d", r.Parent.Run))
	}
	if r.ParentJob != nil && (isTerminated(r) || isRolledBack(r)) {
		return e.WithHint(a.childRetryHint(r.ParentJob))
	}
	if r.ParentJob != nil {
		return e.WithHint(fmt.Sprintf("run %s; if the root job has failed, then run %s", a.command("run retry %d", r.ID), a.command("job retry %d", r.ParentJob.Root)))
	}
	if isTerminated(r) {
		return e.WithHint("a terminated run cannot be retried; start a new run")
	}
	if isRolledBack(r) {
		return e.WithHint("its steps were rolled back, so it cannot be retried; fix the cause, and then start a new run")
	}
	if r.Error != nil && slices.ContainsFunc(r.Graph, func(s api.WorkflowStep) bool { return s.ID == r.Error.Step && s.Kind == "fail" }) {
		return e.WithHint("a plain retry would return to the fail step; repeat an earlier step or a whole race with " + a.command("run retry %d --from STEP", r.ID))
	}
	if r.Error != nil && r.Error.Kind == job.ResultDiscardedCode {
		return e.WithHint("fix the step whose output was discarded, and then repeat that step with " + a.command("run retry %d --from STEP", r.ID))
	}
	e.Hint = "resume it from the point of failure with " + a.command("run retry %d", r.ID)
	return e
}

// isTerminated reports whether r itself was terminated, as opposed to one of its child runs.
func isTerminated(r *api.Run) bool {
	return r.Error != nil && r.Error.Kind == model.TerminatedErrorKind && r.Error.Step == ""
}

// isRolledBack reports whether the workflow run r was rolled back. That is the case if at least one
// step was compensated and no compensation failed. The cluster does not allow such a run to be
// retried (see workflow.Definition.CheckRetry).
func isRolledBack(r *api.Run) bool {
	compensated := false
	for _, s := range r.Steps {
		if !strings.HasPrefix(s.ID, job.CompensationPrefix) {
			continue
		}
		if s.State.Unsuccessful() {
			return false
		}
		if s.State == job.StepCompleted || s.Loop != nil && s.Loop.Completed > 0 {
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
