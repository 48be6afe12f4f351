package cli

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newNamespaceCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "namespace",
		Aliases: []string{"namespaces"},
		Short:   "Create and manage namespaces",
		Long: `Create and manage namespaces. A namespace isolates its jobs, queues, schedules and agents
from those of other namespaces.

Other commands operate in the namespace set by --namespace or ORRERY_NAMESPACE.`,
	}, newNamespaceLsCmd(a), newNamespaceCreateCmd(a), newNamespaceShowCmd(a), newNamespaceRetentionCmd(a), newNamespaceQuotaCmd(a),
		newNamespaceRmCmd(a))
}

const deletedWithNamespace = "roles, join tokens, enrollments, twins, limits, quotas, finished runs and history"

func newNamespaceRmCmd(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "rm NAME...",
		Short: "Delete empty namespaces",
		Long: `Delete namespaces that contain no jobs, schedules, workflows, job types, artifacts or
connected agents. Finished jobs also prevent deletion until their retention period ends.
The command asks for confirmation, because it also deletes the namespace's secrets, and its
` + deletedWithNamespace + ".",
		Args: oneOrMore("namespace names"),
		RunE: runEForEachName(a, "namespace %s deleted\n", func(namespaces *client.NamespacesService, ctx context.Context, name string) error {
			namespace, err := namespaces.Get(ctx, name)
			if err == nil && !yes {
				err = a.requireConfirmation(ctx, "deleting namespace "+name+" also deletes its "+
					textutil.FormatCount(namespace.Secrets, "secret")+", and its "+deletedWithNamespace+". Continue?")
			}
			if err != nil {
				return err
			}
			return namespaces.Delete(ctx, name)
		}),
	}
	registerYesFlag(cmd, &yes)
	return cmd
}

func newNamespaceLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List namespaces with their resource counts", fromSlice((*client.NamespacesService).List),
		output.ListFormat[api.Namespace]{
			Header: []string{"NAMESPACE", "SCHEDULED", "PENDING", "ACTIVE", "FINISHED", "SCHEDULES", "AGENTS", "DESCRIPTION"},
			RowCells: func(namespace api.Namespace) []any {
				var finished int64
				for state, count := range namespace.Jobs {
					if state.Terminal() {
						finished += count
					}
				}

				active := namespace.Jobs[job.Dispatched] + namespace.Jobs[job.Running]
				return []any{
					namespace.Name, namespace.Jobs[job.Scheduled], namespace.Jobs[job.Pending],
					active, finished, namespace.Schedules, namespace.Agents, namespace.Description,
				}
			},
		})
}

func newNamespaceCreateCmd(a *app) *cobra.Command {
	var description string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a namespace or update its description",
		Example: `  orrery namespace create team-a --description "Jobs of team A"`,
		Args:    oneArg("a namespace name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			if problem := model.ValidateNamespace(args[0]); problem != "" {
				return exit.Usagef("the namespace name %s", problem)
			}

			namespace, err := a.client.Namespaces.Put(ctx, args[0], description)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSONLine(namespace)
			}
			a.out.PrintfUnlessJSON("namespace %s is ready; use it with --namespace %s\n", namespace.Name, namespace.Name)
			return nil
		}),
	}

	cmd.Flags().StringVar(&description, "description", "", "description of the namespace")
	return cmd
}

func newNamespaceShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a namespace and its resource counts",
		Args:  oneArg("a namespace name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			namespace, err := a.client.Namespaces.Get(ctx, args[0])
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSONLine(namespace)
			}

			a.out.Printf("namespace %s\n", namespace.Name)
			if namespace.Description != "" {
				a.out.Printf("  %s\n", namespace.Description)
			}
			if namespace.CreatedAt != 0 {
				creator := ""
				if namespace.CreatedBy != "" {
					creator = " by " + namespace.CreatedBy
				}
				a.out.Printf("  created %s ago%s\n", output.FormatAge(namespace.CreatedAt, time.Now()), creator)
			}
			if text := retentionText(namespace.Retention); text != "" {
				a.out.Printf("  retention: %s\n", text)
			}

			for _, state := range job.States {
				if count := namespace.Jobs[state]; count != 0 {
					a.out.Printf("  %s\n", textutil.FormatCount(count, jobStatePhrase(state)+" job"))
				}
			}
			a.out.Printf("  %s\n  %s\n  %s\n",
				textutil.FormatCount(namespace.Schedules, "schedule"),
				textutil.FormatCount(namespace.Types, "type"),
				textutil.FormatCount(namespace.Agents, "connected agent"))
			return nil
		}),
	}
}
