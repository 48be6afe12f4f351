package cli

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func identityLabel(name string) string {
	return cmp.Or(name, "a local user (this node requires no token)")
}

func newWhoAmICmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "Show your identity and roles",
		Args:  noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			caller, err := a.client.Auth.WhoAmI(ctx)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSONLine(caller)
			}

			a.out.Printf("%s\n", output.Sanitize(identityLabel(caller.Identity)))
			for _, binding := range caller.Roles {
				a.out.Printf("  %s\n", describeBinding(binding))
			}
			if len(caller.Roles) == 0 {
				a.out.Printf("  no roles\n")
			}
			if t := caller.Token; t != nil && t.ExpiresAt != 0 {
				a.out.Printf("  the token expires %s\n", output.FormatTimeUntil(t.ExpiresAt, time.Now()))
			}
			if a.contextName != "" {
				a.out.Printf("  using context %s\n", a.contextName)
			}
			return nil
		}),
	}
}

func newAuthCmd(a *app) *cobra.Command {
	var query client.PermissionQuery
	canI := &cobra.Command{
		Use:   "can-i PERMISSION",
		Short: "Check whether you have a permission",
		Long: `Check whether you have a permission: view, submit, approve, operate, admin, connect, metrics,
download or upload. The exit code is 0 if you do, and 1 if you do not.`,
		Example: `  orrery auth can-i submit --queue mail --type email.send
  orrery auth can-i admin --cluster`,
		Args: oneArg("a permission"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			query.Permission = args[0]
			result, err := a.client.Auth.CheckPermission(ctx, query)
			if err != nil {
				return err
			}

			if result.Allowed {
				return a.out.PrintResult(result, "yes\n")
			}
			if err := a.out.PrintResult(result, "no\n"); err != nil {
				return err
			}
			return exit.Failuref("", "%s", result.Reason)
		}),
	}

	canI.Flags().StringVar(&query.Queue, "queue", "", "check the permission for this `queue`")
	canI.Flags().StringVar(&query.Type, "type", "", "check the permission for this job `type`")
	canI.Flags().StringVar(&query.Workflow, "workflow", "", "check the permission for this `workflow`")
	canI.Flags().BoolVar(&query.Cluster, "cluster", false, "check the permission for all namespaces and the cluster itself")

	return asCommandGroup(&cobra.Command{Use: "auth", Short: "Check your permissions"}, canI)
}
