package cli

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newWorkflowCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "workflow",
		Aliases: []string{"workflows", "wf"},
		Short:   "Define, validate, test and run workflows",
		Long: `Define, validate, test and run workflows.

A workflow is a versioned YAML or JSON definition of steps. Steps can run in sequence, in
parallel or once per item, and support conditions, approvals and compensation (rollback).
A run is one execution of a workflow; see "orrery run".`,
	},
		newWorkflowInitCmd(a), newKindApplyCmd(a, "workflow"), newWorkflowLsCmd(a), newWorkflowShowCmd(a),
		newWorkflowValidateCmd(a), newWorkflowGraphCmd(a), newWorkflowRunCmd(a), newWorkflowTestCmd(a),
		newWorkflowVersionsCmd(a), newWorkflowDiffCmd(a),
		newWorkflowRmCmd(a))
}

func newWorkflowRmCmd(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "rm NAME...",
		Short: "Delete workflows and all of their versions",
		Long:  "Delete workflows and all of their versions. If a schedule starts one, the command asks for confirmation.",
		Args:  oneOrMore("workflow names"),
		RunE: runEForEachName(a, "workflow %s deleted\n", func(c *client.Client, ctx context.Context, name string) error {
			var schedules []string
			for schedule, err := range c.Schedules.List(ctx, client.ScheduleOptions{Text: name}) {
				if err == nil && schedule.Workflow == name { // a role for one workflow may not list schedules
					schedules = append(schedules, schedule.Name)
				}
			}
			if len(schedules) > 0 && !yes {
				question := fmt.Sprintf("these schedules start workflow %s and will fail: %s. Continue?", name, strings.Join(schedules, ", "))
				if err := a.requireConfirmation(ctx, question); err != nil {
					return err
				}
			}
			return c.Workflows.Delete(ctx, name, client.Precondition{})
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// workflowFile is a workflow definition that was read from a file or stdin.
type workflowFile struct {
	path   string
	source []byte
}

// readWorkflows reads the workflow definitions at paths. It selects the same files as apply does.
func (a *app) readWorkflows(paths []string) (workflows []workflowFile, err error) {
	for _, path := range paths {
		files, err := a.readResourceFiles(path, nil)
		if err != nil {
			return nil, err
		}
		if len(files) == 0 {
			return nil, exit.Usagef("directory %s contains no workflow definitions (.yaml, .yml or .json files)", path)
		}
		for _, f := range files {
			workflows = append(workflows, workflowFile{path: f.Path, source: []byte(f.Content)})
		}
	}
	return workflows, nil
}

// resourceFilePattern matches a top-level "kind" field or the start of a second YAML document.
var resourceFilePattern = regexp.MustCompile(`(?m)^kind:|\n---$`)

// validateWorkflowFile validates a definition on the node. If it is invalid, validateWorkflowFile
// prints the problems and returns an error.
func (a *app) validateWorkflowFile(ctx context.Context, file *workflowFile) (*api.WorkflowValidation, error) {
	validation, err := a.client.Workflows.Validate(ctx, file.source)
	if err != nil || validation.Valid {
		return validation, err
	}

	var b strings.Builder
	for _, p := range validation.Problems {
		fmt.Fprintf(&b, "%s:%d:%d: %s\n", file.path, p.Line, p.Column, p.Message)
	}
	a.out.StderrPrintf("%s", b.String())

	hint := ""
	if resourceFilePattern.Match(file.source) {
		hint = "this looks like a resource file; validate it with `orrery diff -f PATH`"
	}
	return validation, exit.Failuref(hint, "%s has %s", file.path, textutil.FormatCount(len(validation.Problems), "problem"))
}

func newWorkflowValidateCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "validate FILE...",
		Short: "Validate workflow definitions without applying them",
		Long: `Validate workflow definitions without applying them. The command needs a running node.

Each file must hold one workflow definition. To validate resource files, which have a "kind"
field or several documents, use "orrery diff -f PATH".`,
		Example: `  orrery workflow validate deploy.yaml
  orrery workflow validate workflows/`,
		Args: oneOrMore("definition files, or - for stdin"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			files, err := a.readWorkflows(args)
			if err != nil {
				return err
			}

			for i := range files {
				validation, err := a.validateWorkflowFile(ctx, &files[i])
				if validation != nil && a.out.JSONMode {
					if err := a.out.PrintJSONLine(validation); err != nil {
						return err
					}
				}
				if err != nil {
					return err
				}
				a.out.PrintfUnlessJSON("%s is valid (%s)\n", files[i].path, textutil.FormatCount(len(validation.Steps), "step"))
			}
			return nil
		}),
	}
}

func newWorkflowLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List workflows", (*client.WorkflowsService).List, output.ListFormat[*api.Workflow]{
		Header: []string{"NAME", "VERSION", "UNFINISHED", "COMPLETED", "FAILED", "UPDATED", "DESCRIPTION"},
		RowCells: func(w *api.Workflow) []any {
			failed := w.Runs[job.RunFailed] + w.Runs[job.RunTimedOut]
			return []any{
				w.Name, w.Version, w.Runs.Open(), w.Runs[job.RunCompleted], failed,
				output.FormatAge(w.UpdatedAt, time.Now()), w.Description,
			}
		},
		EmptyMessage: "no workflows that you can view; create one with",
		EmptyCommand: "workflow apply -f FILE",
	})
}

func registerWorkflowVersionFlag(cmd *cobra.Command) *int {
	return cmd.Flags().Int("version", 0, "workflow `version` to use (default: the latest)")
}

func newWorkflowShowCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the definition of a workflow",
		Example: `  orrery workflow show deploy-app
  orrery workflow show deploy-app --version 2`,
		Args: oneArg("a workflow name"),
	}

	version := registerWorkflowVersionFlag(cmd)
	cmd.RunE = withArgs(func(ctx context.Context, args []string) error {
		workflow, err := a.client.Workflows.Get(ctx, args[0], *version)
		if err != nil {
			return err
		}
		if a.out.JSONMode {
			return a.out.PrintJSON(workflow)
		}
		a.out.Printf("%s", strings.TrimSuffix(workflow.Source, "\n")+"\n")
		return a.out.Err()
	})
	return cmd
}

func newWorkflowGraphCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "graph NAME|FILE",
		Short: "Draw the steps of a workflow",
		Example: `  orrery workflow graph deploy-app
  orrery workflow graph deploy.yaml`,
		Args: oneArg("a workflow name or a definition file"),
	}

	version := registerWorkflowVersionFlag(cmd)
	cmd.RunE = withArgs(func(ctx context.Context, args []string) error {
		steps, err := a.loadWorkflowSteps(ctx, args[0], *version)
		if err != nil {
			return err
		}

		if a.out.JSONMode {
			return a.out.PrintJSON(steps)
		}
		a.out.Printf("%s", formatWorkflowGraph(steps, nil, time.Now()))
		return a.out.Err()
	})
	return cmd
}

// loadWorkflowSteps returns the steps of the definition in a file or on stdin ("-"). If no such file
// exists, source is the name of a stored workflow.
func (a *app) loadWorkflowSteps(ctx context.Context, source string, version int) ([]api.WorkflowStep, error) {
	if _, err := os.Stat(source); err != nil && source != "-" {
		workflow, err := a.client.Workflows.Get(ctx, source, version)
		if err != nil {
			return nil, err
		}
		return workflow.Steps, nil
	}

	files, err := a.readWorkflows([]string{source})
	if err != nil {
		return nil, err
	}
	validation, err := a.validateWorkflowFile(ctx, &files[0])
	if err != nil {
		return nil, err
	}
	return validation.Steps, nil
}

func newWorkflowVersionsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "versions NAME",
		Short: "List the versions of a workflow",
		Args:  oneArg("a workflow name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			versions, err := a.client.Workflows.Versions(ctx, args[0])
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(versions)
			}

			now := time.Now()
			table := a.out.NewTable("VERSION", "CREATED", "BY")
			for _, v := range versions {
				table.AddRow(v.Version, output.FormatAge(v.CreatedAt, now), v.CreatedBy)
			}
			return table.Flush()
		}),
	}
}

func newWorkflowRunCmd(a *app) *cobra.Command {
	var opts client.RunOptions
	var input string
	var values map[string]string
	var report submitFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Start a workflow run",
		Example: `  orrery workflow run deploy-app --set version=1.4.2 --watch
  orrery workflow run report --input '{"month":"2026-11"}' --wait`,
		Args: oneArg("a workflow name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			runInput, err := a.buildRunInput(ctx, args[0], input, values)
			if err != nil {
				return err
			}
			if dryRun {
				return a.showRunPlan(ctx, args[0], runInput, opts.Version)
			}

			run, err := a.client.Runs.Start(ctx, args[0], runInput, opts)
			if err != nil {
				return err
			}
			return a.reportStartedRun(ctx, run, report)
		}),
	}

	flags := cmd.Flags()
	flags.StringVar(&input, "input", "", "input as `JSON`, @FILE to read a file, or - for stdin")
	flags.Var(flagtypes.KeyValues(&values), "set", "set one input field as `name=value`; may be repeated")
	flags.IntVar(&opts.Version, "version", 0, "workflow `version` to run; you can run an older version only if the latest definition sets allow_old_versions (default: the latest)")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "comma-separated `tags` for the run")
	flags.StringVar(&opts.IdempotencyKey, "idempotency-key", "", "idempotency `key`; repeating the command with this key returns the original run")
	flags.BoolVar(&dryRun, "dry-run", false, "show which steps would run without starting the run")
	flags.BoolVar(&report.waitForEnd, "wait", false, "wait for the run to finish, and exit with code 3 unless it completes")
	flags.BoolVar(&report.followLog, "watch", false, "like --wait, but also show the run's progress")
	flags.BoolVarP(&report.printOnlyID, "quiet", "q", false, "print only the run ID")
	return cmd
}

// reportStartedRun prints a run that was just started. With --wait, it waits for the run to finish
// instead. With --follow, it also shows the run's progress while it waits.
func (a *app) reportStartedRun(ctx context.Context, run *api.Run, f submitFlags) error {
	switch {
	case f.followLog:
		return a.watchRun(ctx, run.ID)
	case f.waitForEnd:
		return a.waitRun(ctx, run.ID)
	case a.out.JSONMode:
		return a.out.PrintJSON(run)
	case f.printOnlyID:
		a.out.Printf("%d\n", run.ID)
		return nil
	case run.IdempotencyKey != "": // an earlier command may have started the run, so do not print "started"
		a.out.Printf("run %d of %s: %s; follow it with %s\n",
			run.ID, run.Workflow, runStateText(run), a.command("run watch %d", run.ID))
		return nil
	}
	a.out.Printf("started run %d of %s; follow it with %s\n", run.ID, run.Workflow, a.command("run watch %d", run.ID))
	return nil
}

// showRunPlan predicts what each step of the named workflow would do if it were run with the given
// input, and prints the predictions.
func (a *app) showRunPlan(ctx context.Context, name string, input any, version int) error {
	steps, err := a.client.Runs.Plan(ctx, name, input, version)
	if err != nil {
		return err
	}
	if a.out.JSONMode {
		return output.PrintJSONLines(a.out, steps)
	}

	for _, step := range steps {
		items := ""
		if step.Items > 0 {
			items = "for " + textutil.FormatCount(step.Items, "item")
		}
		a.out.Printf("%-6s %-24s %s\n", step.Action, step.ID, step.Reason+items)
		a.printPlannedTargets("         ", step.Targets)
	}
	return nil
}
