package cli

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJoinTokenCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:   "join-token",
		Short: "Manage the tokens with which agents enroll",
		Long: `Manage join tokens. An agent that starts with a join token enrolls, and then uses its
own key. See /docs/operations/agent-enrollment.`,
	}, newJoinTokenCreateCmd(a), newJoinTokenLsCmd(a), newJoinTokenRevokeCmd(a))
}

func newJoinTokenLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List unexpired join tokens", (*client.JoinTokensService).List, output.ListFormat[*job.JoinToken]{
		Header: []string{"ID", "USES", "EXPIRES", "GRANT", "CREATED BY", "DESCRIPTION"},
		RowCells: func(t *job.JoinToken) []any {
			uses := fmt.Sprintf("%d/%d", t.Uses, t.MaxUses)
			return []any{t.ID, uses, t.ExpiresAt.String(), grantText(&t.Grant), t.CreatedBy, t.Description}
		},
		EmptyMessage: "no join tokens; create one with",
		EmptyCommand: "agent join-token create",
	})
}

func newJoinTokenRevokeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke ID...",
		Short: "Revoke join tokens",
		Long:  "Revoke join tokens, given their IDs or the tokens themselves. Enrolled agents stay enrolled.",
		Args:  oneOrMore("join token IDs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for i, arg := range args {
				if !token.IsIssued(arg) {
					continue // already an ID
				}
				if !token.HasKind(arg, token.KindJoin) {
					return exit.Usagef("argument %d is not a join token; revoke it with `orrery token revoke`", i+1)
				}
				args[i], _ = token.Hash(arg) // the first result is the token's ID
			}
			return runEForEachName(a, "join token %s revoked\n", (*client.JoinTokensService).Revoke)(cmd, args)
		},
	}
}

func newJoinTokenCreateCmd(a *app) *cobra.Command {
	var req api.JoinTokenRequest
	var labels map[string]string
	expiresIn := time.Hour
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a join token",
		Long: `Create a join token and print it. The command that starts an agent with the token goes to
standard error. You cannot read the token again.`,
		Example: `  orrery agent join-token create --label env=prod
  orrery agent join-token create --queues build --uses 1000 --expires-in 30d`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			if req.MaxUses < 1 || expiresIn < time.Second {
				return exit.Usagef("--uses must be at least 1, and --expires-in at least 1s; a join token cannot be unlimited")
			}

			req.Grant.Labels = job.LabelsOf(labels)
			req.ExpiresIn = job.Duration(expiresIn.Milliseconds())
			created, err := a.client.JoinTokens.Create(ctx, req)
			if err != nil {
				return err
			}

			if a.out.JSONMode {
				return a.out.PrintJSONLine(created)
			}
			a.out.Printf("%s\n", created.Secret)
			a.printJoinCommand(created)
			return nil
		}),
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.KeyValues(&labels), "label", "label of the agents as `key=value`; may be repeated")
	flags.StringSliceVar(&req.Grant.IDs, "ids", nil, "comma-separated `IDs` that the agents may use, such as web-* (default: any unused ID)")
	flags.StringVar(&req.Grant.Group, "group", "", "`group` of the agents")
	flags.StringSliceVar(&req.Grant.Queues, "queues", nil, "comma-separated `queues` that the agents may use (default: any)")
	flags.StringSliceVar(&req.Grant.Types, "types", nil, "comma-separated job `types` that the agents may handle (default: any)")
	flags.IntVar(&req.MaxUses, "uses", 1, "`number` of agents that can enroll")
	flags.Var(flagtypes.Duration(&expiresIn), "expires-in", "`duration` until the join token expires")
	flags.BoolVar(&req.RequireApproval, "require-approval", false, "keep each agent waiting until an administrator approves it")
	flags.StringVar(&req.Description, "description", "", "what the join token is used for")
	return cmd
}

// printJoinCommand prints the command that starts an agent with a new join token.
func (a *app) printJoinCommand(created *api.CreatedJoinToken) {
	addrs := a.nodeAddrs()
	id := `"$(hostname)"`
	// If the token allows only one ID or pattern, suggest an ID that fits it, such as web-"$(hostname)" for web-*.
	if ids := created.Grant.IDs; len(ids) == 1 {
		id = strings.Replace(ids[0], "*", id, 1)
	}

	line := fmt.Sprintf(`ORRERY_TOKEN=%s orrery agent start --addr %s --id %s --key-file agent.key`, created.Secret, strings.Join(addrs, ","), id)
	isPattern := func(queue string) bool { return strings.HasSuffix(queue, "*") }
	if queues := slices.DeleteFunc(slices.Clone(created.Grant.Queues), isPattern); len(queues) > 0 {
		line += " --queues " + strings.Join(queues, ",")
	}
	if a.isInsecure() {
		line += " --insecure"
	}

	a.out.StderrPrintf("join token %s can enroll %s until %s; on the new machine, run:\n\n  %s\n\n",
		created.ID, textutil.FormatCount(created.MaxUses, "agent"), created.ExpiresAt, line)
	if u, err := url.Parse(addrs[0]); err == nil && trust.IsLoopback(u.Hostname()) {
		a.out.StderrPrintf("replace %s with an address that the new machine can reach\n", u.Hostname())
	}
}

func grantText(grant *job.AgentGrant) string {
	parts := sliceutil.Map(grant.Labels, labelText)

	add := func(name string, values ...string) {
		if text := strings.Join(values, ","); text != "" {
			parts = append(parts, name+":"+text)
		}
	}
	add("ids", grant.IDs...)
	add("group", grant.Group)
	add("queues", grant.Queues...)
	add("types", grant.Types...)
	return strings.Join(parts, " ")
}

func newEnrollmentCmd(a *app) *cobra.Command {
	agentIDArgs := oneOrMore("agent IDs")
	return asCommandGroup(&cobra.Command{
		Use:     "enrollment",
		Aliases: []string{"enrollments"},
		Short:   "Approve and revoke enrolled agents",
	}, newEnrollmentLsCmd(a), newEnrollmentApproveCmd(a), &cobra.Command{
		Use:   "revoke ID...",
		Short: "Disconnect agents and revoke their keys",
		Long: `Disconnect agents and revoke their keys, or reject pending agents. A machine that still has
a usable join token can enroll under another ID, so also revoke that token.`,
		Args: agentIDArgs,
		RunE: runEForEachName(a, "agent %s revoked\n", (*client.EnrollmentsService).Revoke),
	}, &cobra.Command{
		Use:   "rm ID...",
		Short: "Delete revoked enrollments, so that their IDs can enroll again",
		Args:  agentIDArgs,
		RunE:  runEForEachName(a, "enrollment of agent %s deleted\n", (*client.EnrollmentsService).Delete),
	})
}

func newEnrollmentApproveCmd(a *app) *cobra.Command {
	var keyID string
	cmd := &cobra.Command{
		Use:   "approve ID...",
		Short: "Approve pending agents",
		Long:  `Approve pending agents. To approve only the machine that you expect, pass the key in its log with --key.`,
		Args:  oneOrMore("agent IDs"),
	}
	cmd.RunE = runEForEachName(a, "agent %s approved\n", func(s *client.EnrollmentsService, ctx context.Context, id string) error {
		if cmd.Flags().Changed("key") {
			return s.ApproveKey(ctx, id, keyID)
		}
		return s.Approve(ctx, id)
	})
	cmd.Flags().StringVar(&keyID, "key", "", "fail unless the agent is enrolled with the key that has this `id`")
	return cmd
}

func newEnrollmentLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List enrollments", (*client.EnrollmentsService).List, output.ListFormat[*job.Enrollment]{
		Header: []string{"AGENT", "STATE", "KEY", "ADDRESS", "JOIN TOKEN", "GRANT", "AGE"},
		RowCells: func(e *job.Enrollment) []any {
			return []any{e.Agent, e.State, e.KeyID, e.Address, e.JoinToken, grantText(&e.Grant), output.FormatAge(e.CreatedAt, time.Now())}
		},
		EmptyMessage: "no agents have enrolled; start with",
		EmptyCommand: "agent join-token create",
	})
}
