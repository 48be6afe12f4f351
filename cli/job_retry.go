package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newJobRetryCmd(a *app) *cobra.Command {
	var req api.JobRetryRequest
	var cmd *cobra.Command
	confirmed := func() bool {
		yes, _ := cmd.Flags().GetBool("yes")
		return yes
	}
	cmd = &cobra.Command{
		Use:   "retry [ID...]",
		Short: "Retry unsuccessful jobs, or skip a retry delay",
		Long: `Retry jobs that failed, timed out, expired or were cancelled. A job that is waiting between
two attempts skips the rest of its backoff delay.

Completed durable steps run again only with --from, which lists them and asks for
confirmation. "orrery job explain" shows which kind of retry a job needs.` + bulkFilterHelp + ` If the filter has no
state parameter, only failed and timed-out jobs are retried.`,
		Example: `  orrery job retry 42
  orrery job retry 42 --from charge
  orrery job retry --filter "type=email.send&error_kind=smtp" --per-second 50`,
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			if err := a.confirmRetryAlone(ctx, id, confirmed()); err != nil {
				return nil, err
			}
			if req.UseRecorded {
				return a.client.Jobs.RetryWith(ctx, id, req)
			}
			return a.client.Jobs.Retry(ctx, id)
		}),
	}
	a.allowFilter(cmd, &client.Bulk{Action: job.BulkRetry}, "retried")

	flags := cmd.Flags()
	flags.StringVar(&req.From, "from", "", "run this durable `step` and the steps after it again")
	flags.StringVar(&req.Only, "only", "", "run this failed `step` again, and keep its completed children and the later steps")
	flags.BoolVar(&req.UseRecorded, "use-recorded", false, "resume a job that has diverged: keep its recorded steps and their input, and run its new steps")
	flags.Lookup("dry-run").Usage = "with --filter, --from or --only, show what would be retried without changing it"

	// Wrap the command that allowFilter has built, so that --from and --only bypass its handling of job IDs and --filter.
	retryJobs := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		choosesStep := req.From != "" || req.Only != ""
		isBulk := slices.ContainsFunc([]string{"filter", "background", "per-second"}, flags.Changed)
		switch {
		case req.UseRecorded && choosesStep, req.From != "" && req.Only != "":
			return exit.Usagef("specify at most one of --from, --only and --use-recorded")
		case isBulk && (choosesStep || req.UseRecorded):
			return exit.Usagef("--from, --only and --use-recorded apply to single jobs, not to a bulk operation with --filter")
		case flags.Changed("from"), flags.Changed("only"):
			return a.retryFromStep(cmd, args, req)
		}
		return retryJobs(cmd, args)
	}
	return cmd
}

// confirmRetryAlone asks before the retry of a child whose parent would not see the new outcome.
func (a *app) confirmRetryAlone(ctx context.Context, id job.ID, confirmed bool) error {
	plan, err := a.client.Jobs.PlanRetry(ctx, id, api.JobRetryRequest{})
	if err != nil || plan.FormerParent == 0 || len(plan.Jobs) > 1 {
		return nil //nolint:nilerr // the retry itself reports any problem
	}

	if confirmed {
		a.out.StderrPrintf("%s\n", retryAloneText(plan))
		return nil
	}
	return a.requireConfirmation(ctx, retryAloneText(plan)+" Continue?")
}

func retryAloneText(plan *api.RetryPlan) string {
	if plan.FormerParent == 0 {
		return ""
	}
	top := slices.MinFunc(plan.Jobs, func(a, b api.RetriedJob) int { return cmp.Compare(a.ID, b.ID) }) // children are newer
	return fmt.Sprintf("Job %d will run alone: its parent, job %d, no longer waits for it, and keeps the recorded failure.",
		top.ID, plan.FormerParent)
}

// retryFromStep shows what a retry from a step runs again, asks for confirmation and retries the job.
func (a *app) retryFromStep(cmd *cobra.Command, args []string, req api.JobRetryRequest) error {
	ids, err := parseIDs("job", args)
	if err != nil {
		return err
	}
	if len(ids) != 1 {
		return exit.Usagef("--from and --only take exactly one job ID")
	}

	ctx, id := cmd.Context(), ids[0]
	dryRun, _ := cmd.Flags().GetBool("dry-run")
	confirmed, _ := cmd.Flags().GetBool("yes")
	step := req.From + req.Only // at most one of them is set

	plan, err := a.client.Jobs.PlanRetry(ctx, id, req)
	if err != nil {
		return err
	}
	if !a.out.JSONMode {
		if err := a.showRetryPlan(plan); err != nil {
			return err
		}
	}
	if dryRun && a.out.JSONMode {
		return a.out.PrintJSON(plan)
	}
	if dryRun {
		return nil
	}

	if !confirmed {
		if err := a.requireConfirmation(ctx, fmt.Sprintf("Job %d will run again from step %q. Continue?", id, step)); err != nil {
			return err
		}
	}

	// Require the revision that the plan was made for, so that the retry resets only the steps that the plan listed.
	j, err := a.client.Jobs.RetryWith(ctx, id, req, client.AtRevision(plan.Revision))
	if err != nil {
		return err
	}
	return a.out.PrintResult(j, "job %d will run again from step %q\n", id, step)
}

func (a *app) showRetryPlan(plan *api.RetryPlan) error {
	table := a.out.NewTable("JOB", "TYPE", "STEP TO RESET", "KIND", "LAST OUTCOME")
	var signals, warnings []string
	if plan.FormerParent != 0 {
		warnings = append(warnings, retryAloneText(plan))
	}
	for _, j := range plan.Jobs {
		for _, step := range j.Steps {
			outcome := step.State
			if step.KeepsChildren {
				outcome += "; its children keep their completed work"
			}
			if step.RepeatedChildren > 0 {
				outcome += fmt.Sprintf("; completed children that run again: %d", step.RepeatedChildren)
			}
			if step.RestartedChildren > 0 {
				outcome += fmt.Sprintf("; other children that start over: %d", step.RestartedChildren)
			}
			table.AddRow(j.ID, j.Type, step.Name, step.Kind, outcome)
		}

		if len(j.Reactions) > 0 {
			warnings = append(warnings, fmt.Sprintf("After the failure, job %d ran: %s.\n"+
				"If that reversed earlier work, as a refund does, this retry does not restore it.\n"+
				"In that case, pass the first reversed step to --from instead.", j.ID, strings.Join(j.Reactions, ", ")))
		}
		for _, name := range j.DroppedSignals {
			signals = append(signals, fmt.Sprintf("%s (job %d)", name, j.ID))
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}

	a.out.Printf("\nThese steps run again if the handler reaches them. All other steps keep their outcomes.\n")
	a.out.PrintSection("warning", strings.Join(warnings, "\n"))
	a.out.PrintSection("signals to drop", strings.Join(signals, "\n"))
	return nil
}

// needStepError reports the dead letters that a retry has skipped because they need --from or await a failed run.
func (a *app) needStepError(ids []job.ID) error {
	names := sortedIDTexts(ids)
	hint := a.command("job explain %s", names[0]) + " shows how"
	return exit.Failuref(hint, "these jobs must be retried one at a time: %s", strings.Join(names, ", "))
}

// dependencyDeletedError lists the dead letters that a bulk retry skipped because they lack a dependency.
func (a *app) dependencyDeletedError(ids []job.ID) error {
	names := sortedIDTexts(ids)
	return exit.Failuref(a.command("job retry %s", names[0])+" runs a job without that dependency",
		"these jobs are skipped, because a job that they depend on was deleted: %s", strings.Join(names, ", "))
}

func sortedIDTexts(ids []job.ID) []string {
	return sliceutil.Map(slices.Sorted(slices.Values(ids)), job.ID.String)
}
