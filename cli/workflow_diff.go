package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"
)

func newWorkflowDiffCmd(a *app) *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "diff NAME [FROM [TO]]",
		Short: "Compare workflow versions, or preview changes from files",
		Long: `Show the differences between two versions of a workflow. TO defaults to the latest version,
and FROM to the version before it.

With -f, show the changes that "orrery workflow apply" would make.`,
		Example: `  orrery workflow diff deploy-app
  orrery workflow diff deploy-app 2 5
  orrery workflow diff -f workflows/`,
		Args: requireArgCount(0, 3, "a workflow name and up to two versions"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			switch {
			case len(files) > 0 && len(args) == 0:
				request := api.ApplyRequest{DefaultKind: "workflow", DryRun: true}
				_, err := a.applyFiles(ctx, &applyOptions{paths: files, request: request})
				return err
			case len(files) > 0 || len(args) == 0:
				return exit.Usagef("specify either a workflow name or files with -f")
			}
			return a.diffWorkflowVersions(ctx, args[0], args[1:])
		}),
	}

	registerFileFlag(cmd, &files, "definition `file` or directory")
	return cmd
}

// diffWorkflowVersions prints the differences between two versions of a workflow. args holds the
// optional arguments FROM and TO.
func (a *app) diffWorkflowVersions(ctx context.Context, name string, args []string) error {
	var versions [2]int // 0 selects the default
	for i, text := range args {
		version, err := strconv.Atoi(text)
		if err != nil || version < 1 {
			return exit.Usagef("invalid version %q; list the versions with %s", text, a.command("workflow versions %s", name))
		}
		versions[i] = version
	}
	fromVersion, toVersion := versions[0], versions[1]

	next, err := a.client.Workflows.Get(ctx, name, toVersion)
	if err != nil {
		return err
	}
	if fromVersion == 0 {
		fromVersion, err = previousWorkflowVersion(ctx, a.client, next)
		if err != nil {
			return err
		}
	}
	old, err := a.client.Workflows.Get(ctx, name, fromVersion)
	if err != nil {
		return err
	}

	label := func(w *api.Workflow) string { return fmt.Sprintf("%s, version %d", w.Name, w.Version) }
	a.printDiff(label(old), old.Source, label(next), next.Source)
	return nil
}

func (a *app) printDiff(oldLabel, oldText, newLabel, newText string) {
	if text := diff.Diff(oldLabel, []byte(oldText), newLabel, []byte(newText)); len(text) > 0 {
		a.out.Printf("%s", text)
		return
	}
	a.out.StderrPrintf("%s and %s are identical\n", oldLabel, newLabel)
}

// previousWorkflowVersion returns the number of the version before w.Version. If there is no
// earlier version, it returns w.Version.
//
// Version numbers skip ahead after a restore, so the function looks up the number in the node's
// list of versions.
func previousWorkflowVersion(ctx context.Context, c *client.Client, w *api.Workflow) (int, error) {
	versions, err := c.Workflows.Versions(ctx, w.Name)
	if err != nil {
		return 0, err
	}
	for _, v := range versions {
		if v.Version < w.Version {
			return v.Version, nil
		}
	}
	return w.Version, nil
}
