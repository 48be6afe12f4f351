package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newRunCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "run",
		Aliases: []string{"runs"},
		Short:   "Follow and steer runs of workflows",
		Long:    "A run is one execution of a workflow; `orrery workflow run NAME` begins one.",
	})
	cmd.AddCommand(newRunLsCmd(a), newRunShowCmd(a), newRunWatchCmd(a), newRunExplainCmd(a), newRunItemsCmd(a))
	cmd.AddCommand(a.newRunActionCmds()...)
	return cmd
}

func newRunLsCmd(a *app) *cobra.Command {
	opts := client.RunListOptions{Linearizable: true}
	cmd := &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List runs, newest first",
		Example: `  orrery run ls --workflow deploy-app --state running,paused`,
		Args:    noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.listRuns(cmd, opts)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&opts.Workflow, "workflow", "", "only those of this `workflow`")
	flags.Var(flagtypes.States(&opts.States), "state", "only in these `states`")
	_ = cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions(stateNames(job.RunStates), cobra.ShellCompDirectiveNoFileComp))
	flags.Var(flagtypes.ID(&opts.Parent), "parent", "only those that this run has begun, by its `id`")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "only with all of these `tags`")
	flags.IntVar(&opts.Limit, "limit", 20, "how many at most; 0 shows all")
	return cmd
}

func (a *app) listRuns(cmd *cobra.Command, opts client.RunListOptions) error {
	c, err := a.checkLimitAndNewClient(opts.Limit)
	if err != nil {
		return err
	}
	limit, now := opts.Limit, time.Now()
	opts.Limit = output.LimitPlusOne(limit)
	return output.ListFormat[*api.Run]{
		Header: []string{"ID", "WORKFLOW", "VERSION", "STATE", "STEPS", "AGE", "TOOK", "ERROR"},
		RowCells: func(r *api.Run) []any {
			ended, errorText, elapsed := 0, "", ""
			for i := range r.Steps {
				if r.Steps[i].State.Ended() {
					ended++
				}
			}
			if r.Error != nil {
				errorText = r.Error.Message
			}
			if r.EndedAt != 0 {
				elapsed = output.FormatElapsed(r.EndedAt.Sub(r.CreatedAt).Duration())
			}
			return []any{r.ID, r.Workflow, r.Version, r.State, fmt.Sprintf("%d/%d", ended, len(r.Steps)), output.FormatAge(r.CreatedAt, now), elapsed, errorText}
		},
		EmptyMessage: "no runs" + emptyListFilterSuffix(cmd),
		MaxItems:     limit,
	}.Print(a.out, c.Runs(cmd.Context(), opts))
}

func newRunShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "Show a run with its steps, and why it has not ended",
		Args:  requireArgCount(1, 1, "the id of a run"),
		RunE: a.withID("run", func(ctx context.Context, c *client.Client, id job.ID) error {
			r, err := c.Run(ctx, id)
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(r)
			}
			var reasons []string
			if !r.State.Ended() {
				if reasons, err = c.ExplainRun(ctx, id); err != nil {
					return err
				}
			}
			return a.showRun(r, reasons, time.Now())
		}),
	}
}

func (a *app) showRun(r *api.Run, reasons []string, now time.Time) error {
	cause, reason := "", r.Reason
	if r.Cause.Kind != "" {
		cause = strings.TrimSpace(r.Cause.Kind + " " + r.Cause.Name + " " + r.Cause.ID)
	}
	if r.Error != nil {
		reason = strings.TrimPrefix(strings.TrimSuffix(reason, "; ")+"; ", "; ") + runErrorText(r.Error)
	}
	if err := a.out.PrintFields(
		"run", r.ID,
		"workflow", fmt.Sprintf("%s, version %d", r.Workflow, r.Version),
		"state", r.State,
		"why", reason,
		"waits", strings.Join(reasons, "\n"),
		"begun by", cause,
		"key", r.Key,
		"created", output.FormatTimestampWithAge(r.CreatedAt, now),
		"ended", output.FormatTimestampWithAge(r.EndedAt, now),
		"times out", output.FormatTimestampWithAge(r.Deadline, now),
		"paused", output.FormatTimestampWithAge(r.PausedAt, now),
		"tags", strings.Join(r.Tags, ", "),
	); err != nil {
		return err
	}
	a.out.PrintSection("steps", strings.TrimSuffix(formatWorkflowGraph(r.Graph, r, now), "\n"))
	a.out.PrintSection("input", string(r.RunSpec.Input))
	a.out.PrintSection("output", string(r.Output))
	return a.out.Err()
}

// runErrorText says which step failed, and why.
func runErrorText(e *job.RunError) string {
	switch {
	case e.Step == "":
		return e.Message
	case e.Item > 0:
		return fmt.Sprintf("item %d of step %s: %s", e.Item, e.Step, e.Message)
	}
	return fmt.Sprintf("step %s: %s", e.Step, e.Message)
}

func newRunItemsCmd(a *app) *cobra.Command {
	var states []job.RunStepState
	cmd := &cobra.Command{
		Use:     "items ID STEP",
		Short:   "List the items of a step that does something for many",
		Example: `  orrery run items 42 install --state failed`,
		Args:    requireArgCount(2, 2, "the id of a run, and a step"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, c, err := a.parseIDAndNewClient("run", args[0])
			if err != nil {
				return err
			}
			return output.ListFormat[*job.RunItem]{
				Header: []string{"ITEM", "STATE", "JOB", "RUN", "ERROR"},
				RowCells: func(i *job.RunItem) []any {
					errorText := ""
					if i.Error != nil {
						errorText = i.Error.Message
					}
					return []any{i.Item, i.State, output.NumberOrEmpty(int(i.Job)), output.NumberOrEmpty(int(i.Child)), errorText}
				},
			}.Print(a.out, c.RunItems(cmd.Context(), id, args[1], states...))
		},
	}
	cmd.Flags().Var(flagtypes.States(&states), "state", "only in these `states`")
	return cmd
}

// waitRun waits for the end of a run, and says how it ended.
func (a *app) waitRun(ctx context.Context, c *client.Client, id job.ID) error {
	r, err := c.WaitRun(ctx, id)
	if err != nil {
		return err
	}
	if a.out.JSONMode {
		if err := a.out.PrintJSON(r); err != nil {
			return err
		}
	}
	return a.reportRunOutcome(r)
}

// reportRunOutcome says how a run has ended; the error is for a bad end.
func (a *app) reportRunOutcome(r *api.Run) error {
	if r.State == job.RunCompleted {
		if !a.out.JSONMode {
			a.out.StderrPrintf("run %d completed after %s\n", r.ID, output.FormatElapsed(r.EndedAt.Sub(r.CreatedAt).Duration()))
			if len(r.Output) > 0 && string(r.Output) != "null" {
				a.out.Printf("%s\n", r.Output)
			}
		}
		return a.out.Err()
	}
	e := &exit.Error{Code: exit.JobFailed, Message: fmt.Sprintf("run %d %s", r.ID, strings.ReplaceAll(r.State.String(), "_", " "))}
	if r.Error != nil {
		e.Message += ": " + runErrorText(r.Error)
	}
	e.Hint = fmt.Sprintf("`orrery run retry %d` goes on where it failed", r.ID)
	return e
}

func newRunExplainCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "explain ID",
		Short:   "Say why a run has not ended, and what can be done",
		Example: `  orrery run explain 42`,
		Args:    requireArgCount(1, 1, "the id of a run"),
		RunE: a.withID("run", func(ctx context.Context, c *client.Client, id job.ID) error {
			reasons, err := c.ExplainRun(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(reasons)
			}
			a.out.Printf("%s\n", a.rewriteHintForCLI(strings.Join(reasons, "\n")))
			return a.out.Err()
		}),
	}
}
