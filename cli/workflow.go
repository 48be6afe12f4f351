package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/yamldoc"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

func newWorkflowCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "workflow",
		Aliases: []string{"workflows", "wf"},
		Short:   "Set, check and run workflows",
		Long: `A workflow is a definition of steps, in YAML or JSON: jobs that are done one after the other,
side by side, or for many items, with conditions, approvals and ways back. A run is one
execution of it, see "orrery run".`,
	})
	cmd.AddCommand(
		newWorkflowApplyCmd(a), newWorkflowLsCmd(a), newWorkflowShowCmd(a), newWorkflowValidateCmd(a), newWorkflowGraphCmd(a), newWorkflowRunCmd(a), newWorkflowTestCmd(a), newWorkflowVersionsCmd(a), newWorkflowDiffCmd(a), newWorkflowRmCmd(a),
	)
	return cmd
}

// workflowFile is a definition that a command names.
type workflowFile struct {
	path, workflowName string
	source             []byte
}

// readWorkflows reads files, and those with definitions in folders; - is stdin.
func (a *app) readWorkflows(paths []string) (list []workflowFile, err error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if path != "-" && err == nil && info.IsDir() {
			matches, err := filepath.Glob(filepath.Join(path, "*.y*ml"))
			matches = slices.DeleteFunc(matches, func(name string) bool { return strings.HasSuffix(name, workflowTestSuffix) })
			if err != nil || len(matches) == 0 {
				return nil, exit.Usagef("the folder %s has no .yaml files", path)
			}
			more, err := a.readWorkflows(matches)
			if err != nil {
				return nil, err
			}
			list = append(list, more...)
			continue
		}
		from := "@" + path
		if path == "-" {
			from = path
		}
		source, err := a.readLiteralFileOrStdin(from, job.MaxDefinitionBytes)
		if err != nil {
			return nil, err
		}
		f := workflowFile{path: path, source: source}
		if f.workflowName = declaredWorkflowName(source); f.workflowName == "" && path != "-" {
			f.workflowName = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
		}
		list = append(list, f)
	}
	return list, nil
}

// declaredWorkflowName returns the name in a definition, or "" if there is none. The server reports errors.
func declaredWorkflowName(source []byte) string {
	docs, _ := yamldoc.Read(source, yamldoc.DefaultLimits())
	if len(docs) == 0 || docs[0].Content[0].Kind != yaml.MappingNode {
		return ""
	}
	for pair := range slices.Chunk(docs[0].Content[0].Content, 2) {
		if pair[0].Value == "workflow" {
			return cmp.Or(pair[1].Alias, pair[1]).Value
		}
	}
	return ""
}

// validateWorkflowFile says what is wrong with a definition.
func (a *app) validateWorkflowFile(ctx context.Context, c *client.Client, f *workflowFile) (*api.WorkflowCheck, error) {
	check, err := c.CheckWorkflow(ctx, f.source)
	if err != nil || check.Valid {
		return check, err
	}
	var b strings.Builder
	for _, p := range check.Problems {
		fmt.Fprintf(&b, "%s:%d:%d: %s\n", f.path, p.Line, p.Column, p.Message)
	}
	a.out.StderrPrintf("%s", b.String())
	return check, exit.Failuref("", "%s has %s", f.path, textutil.Plural(len(check.Problems), "problem"))
}

func newWorkflowApplyCmd(a *app) *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Set the workflows of files",
		Long: `Set the workflows of files, or of all .yaml files in a folder. Each definition becomes the next
version of its workflow; one that is there as the file has it is left alone. When one of them is
wrong, none is set.`,
		Example: `  orrery workflow apply -f deploy.yaml
  orrery workflow apply -f workflows/`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(files) == 0 {
				return exit.Usagef("which file? Give -f FILE, a folder, or -f - for stdin")
			}
			list, err := a.readWorkflows(files)
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			for i := range list {
				if list[i].workflowName == "" {
					return exit.Usagef("the definition has no name: begin it with \"workflow: NAME\"")
				}
				if _, err := a.validateWorkflowFile(cmd.Context(), c, &list[i]); err != nil {
					return err
				}
			}
			for _, f := range list {
				before, _ := c.Workflow(cmd.Context(), f.workflowName, 0)
				w, err := c.PutWorkflow(cmd.Context(), f.workflowName, f.source, client.Precondition{})
				switch {
				case err != nil:
					return fmt.Errorf("workflow %s: %w", f.workflowName, err)
				case a.out.JSONMode:
					if err := a.out.PrintJSONLine(w); err != nil {
						return err
					}
				case before != nil && before.Version == w.Version:
					a.out.Printf("workflow %s is as it was, version %d\n", w.Name, w.Version)
				default:
					a.out.Printf("workflow %s is set, version %d; `orrery workflow run %s` runs it\n", w.Name, w.Version, w.Name)
				}
			}
			return nil
		},
	}
	registerFileFlag(cmd, &files, "a `file` or folder")
	return cmd
}

func newWorkflowValidateCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "validate FILE...",
		Short: "Say what is wrong with definitions, without setting them",
		Args:  requireArgCount(1, -1, "files with definitions, or - for stdin"),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := a.readWorkflows(args)
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			for i := range list {
				check, err := a.validateWorkflowFile(cmd.Context(), c, &list[i])
				if check != nil && a.out.JSONMode {
					if err := a.out.PrintJSONLine(check); err != nil {
						return err
					}
				}
				if err != nil {
					return err
				}
				a.out.PrintfUnlessJSON("%s is good: %s\n", list[i].path, textutil.Plural(len(check.Steps), "step"))
			}
			return nil
		},
	}
}

func newWorkflowLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List workflows",
		Args:    noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			now := time.Now()
			return output.ListFormat[*api.Workflow]{
				Header: []string{"NAME", "VERSION", "OPEN", "COMPLETED", "FAILED", "CHANGED", "DESCRIPTION"},
				RowCells: func(w *api.Workflow) []any {
					return []any{w.Name, w.Version, w.Runs.Open(), w.Runs[job.RunCompleted], w.Runs[job.RunFailed] + w.Runs[job.RunTimedOut], output.FormatAge(w.UpdatedAt, now), w.Description}
				},
				EmptyMessage: "no workflows; `orrery workflow apply -f FILE` sets one",
			}.Print(a.out, c.Workflows(ctx))
		}),
	}
}

// registerWorkflowVersionFlag has a command take the version of a definition.
func registerWorkflowVersionFlag(cmd *cobra.Command) *int {
	return cmd.Flags().Int("version", 0, "an older `version` of the definition (default the newest)")
}

func newWorkflowShowCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the definition of a workflow",
		Args:  requireArgCount(1, 1, "the name of a workflow"),
	}
	version := registerWorkflowVersionFlag(cmd)
	cmd.RunE = a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		w, err := c.Workflow(ctx, args[0], *version)
		switch {
		case err != nil:
			return err
		case a.out.JSONMode:
			return a.out.PrintJSON(w)
		}
		a.out.Printf("%s", strings.TrimSuffix(w.Source, "\n")+"\n")
		return a.out.Err()
	})
	return cmd
}

func newWorkflowGraphCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "graph NAME|FILE",
		Short: "Draw the steps of a workflow",
		Args:  requireArgCount(1, 1, "the name of a workflow, or a file with a definition"),
	}
	version := registerWorkflowVersionFlag(cmd)
	cmd.RunE = a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		var steps []api.WorkflowStep
		if _, err := os.Stat(args[0]); err == nil || args[0] == "-" {
			list, err := a.readWorkflows(args)
			if err != nil {
				return err
			}
			check, err := a.validateWorkflowFile(ctx, c, &list[0])
			if err != nil {
				return err
			}
			steps = check.Steps
		} else {
			w, err := c.Workflow(ctx, args[0], *version)
			if err != nil {
				return err
			}
			steps = w.Steps
		}
		if a.out.JSONMode {
			return a.out.PrintJSON(steps)
		}
		a.out.Printf("%s", formatWorkflowGraph(steps, nil, time.Now()))
		return a.out.Err()
	})
	return cmd
}

func newWorkflowVersionsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "versions NAME",
		Short: "List the definitions that a workflow has had",
		Args:  requireArgCount(1, 1, "the name of a workflow"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			list, err := c.WorkflowVersions(ctx, args[0])
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(list)
			}
			now := time.Now()
			t := a.out.NewTable("VERSION", "SET", "BY")
			for _, v := range list {
				t.AddRow(v.Version, output.FormatAge(v.CreatedAt, now), v.CreatedBy)
			}
			return t.Flush()
		}),
	}
}

func newWorkflowRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Remove workflows with all their versions",
		Args:    requireArgCount(1, -1, "names of workflows"),
		RunE: a.runEForEachName("workflow %s is removed\n", func(c *client.Client, ctx context.Context, name string) error {
			return c.DeleteWorkflow(ctx, name, client.Precondition{})
		}),
	}
}

func newWorkflowRunCmd(a *app) *cobra.Command {
	var opts client.RunOptions
	var input string
	var values map[string]string
	var wait, watch, quiet, dryRun bool
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Begin a run of a workflow",
		Example: `  orrery workflow run deploy-app --set version=1.4.2 --watch
  orrery workflow run report --input '{"month":"2026-11"}' --wait`,
		Args: requireArgCount(1, 1, "the name of a workflow"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			runInput, err := a.buildRunInput(ctx, c, args[0], input, values)
			if err != nil {
				return err
			}
			if dryRun {
				return a.showRunPlan(ctx, c, args[0], runInput, opts.Version)
			}
			r, err := c.StartRun(ctx, args[0], runInput, opts)
			if err != nil {
				return err
			}
			switch {
			case watch:
				return a.watchRun(ctx, c, r.ID)
			case wait:
				return a.waitRun(ctx, c, r.ID)
			case a.out.JSONMode:
				return a.out.PrintJSON(r)
			case quiet:
				a.out.Printf("%d\n", r.ID)
				return nil
			}
			a.out.Printf("run %d of %s has begun; `orrery run watch %d` follows it\n", r.ID, r.Workflow, r.ID)
			return nil
		}),
	}
	flags := cmd.Flags()
	flags.StringVar(&input, "input", "", "the input as `JSON`, @FILE, or - for stdin")
	flags.Var(flagtypes.KeyValues(&values), "set", "one value of the input, `name=value`; may be repeated")
	flags.IntVar(&opts.Version, "version", 0, "an older `version` of the definition (default the newest)")
	flags.StringSliceVar(&opts.Tags, "tag", nil, "`tags` to find it by")
	flags.StringVar(&opts.Key, "key", "", "idempotency `key`: a second run with it is the first one")
	flags.BoolVar(&dryRun, "dry-run", false, "only say which steps it would do")
	flags.BoolVar(&wait, "wait", false, "wait for its end; exit code 3 when that is a bad one")
	flags.BoolVar(&watch, "watch", false, "follow it in the terminal until it ends")
	flags.BoolVarP(&quiet, "quiet", "q", false, "print only its id")
	return cmd
}

// showRunPlan shows which steps a run would do.
func (a *app) showRunPlan(ctx context.Context, c *client.Client, name string, input any, version int) error {
	steps, err := c.PlanRun(ctx, name, input, version)
	if err != nil {
		return err
	}
	if a.out.JSONMode {
		return output.PrintJSONLines(a.out, steps)
	}
	for _, s := range steps {
		items := ""
		if s.Items > 0 {
			items = fmt.Sprintf("for %s", textutil.Plural(s.Items, "item"))
		}
		a.out.Printf("%-6s %-24s %s\n", s.Prediction, s.ID, s.Reason+items)
	}
	return nil
}
