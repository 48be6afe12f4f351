package cli

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newNamespaceCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "namespace",
		Aliases: []string{"namespaces"},
		Short:   "List, make, show and remove namespaces",
		Long: `Jobs, queues, schedules and agents belong to a namespace, and nothing reaches from one
into another. All commands work in the one that --namespace or ORRERY_NAMESPACE names.`,
	})
	cmd.AddCommand(newNamespaceLsCmd(a), newNamespaceCreateCmd(a), newNamespaceShowCmd(a), newNamespaceRetentionCmd(a), newNamespaceRmCmd(a))
	return cmd
}

func newNamespaceLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List namespaces and what is in them",
		Args:    noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			return output.ListFormat[api.Namespace]{
				Header: []string{"NAMESPACE", "WAITING", "ACTIVE", "ENDED", "SCHEDULES", "AGENTS", "DESCRIPTION"},
				RowCells: func(n api.Namespace) []any {
					waiting, active, ended := namespaceJobTotals(&n)
					return []any{n.Name, waiting, active, ended, n.Schedules, n.Agents, n.Description}
				},
			}.Print(a.out, output.SliceSeq(c.Namespaces(ctx)))
		}),
	}
}

// namespaceJobTotals counts the jobs of a namespace.
func namespaceJobTotals(n *api.Namespace) (waiting, active, ended int64) {
	for state, count := range n.Jobs {
		switch {
		case state.Terminal():
			ended += count
		case state.Active():
			active += count
		default:
			waiting += count
		}
	}
	return waiting, active, ended
}

func newNamespaceCreateCmd(a *app) *cobra.Command {
	var description string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Make a namespace, or describe it anew",
		Example: `  orrery namespace create team-a --description "everything of team A"`,
		Args:    requireArgCount(1, 1, "the name of a namespace"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if problem := model.ValidateNamespace(args[0]); problem != "" {
				return exit.Usagef("the name of the namespace %s", problem)
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			n, err := c.SetNamespace(cmd.Context(), args[0], description)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSONLine(n)
			}
			a.out.PrintfUnlessJSON("namespace %s is there; use it with --namespace %s\n", n.Name, n.Name)
			return nil
		},
	}
	cmd.Flags().StringVar(&description, "description", "", "what it is for")
	return cmd
}

func newNamespaceShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a namespace and what is in it",
		Args:  requireArgCount(1, 1, "the name of a namespace"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			n, err := c.Namespace(ctx, args[0])
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSONLine(n)
			}
			a.out.Printf("namespace %s\n", n.Name)
			if n.Description != "" {
				a.out.Printf("  %s\n", n.Description)
			}
			if n.CreatedAt != 0 {
				by := ""
				if n.CreatedBy != "" {
					by = " by " + n.CreatedBy
				}
				a.out.Printf("  made %s ago%s\n", output.FormatAge(n.CreatedAt, time.Now()), by)
			}
			if text := retentionText(n.Retention); text != "" {
				a.out.Printf("  keeps ended jobs for %s\n", text)
			}
			for _, s := range job.States {
				if count := n.Jobs[s]; count != 0 {
					a.out.Printf("  %d %s jobs\n", count, s)
				}
			}
			a.out.Printf("  %d schedules\n  %d types\n  %d connected agents\n", n.Schedules, n.Types, n.Agents)
			return nil
		}),
	}
}

func newNamespaceRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Remove an empty namespace",
		Long: `Remove a namespace that holds no jobs, schedules, workflows, types or connected agents. Jobs that
have ended count until their retention is over.`,
		Args: requireArgCount(1, -1, "the names of namespaces"),
		RunE: a.runEForEachName("namespace %s is gone\n", (*client.Client).DeleteNamespace),
	}
}
