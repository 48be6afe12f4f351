package cli

import (
	"cmp"
	"context"
	"encoding/hex"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/auth/token"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newTokenCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{Use: "token", Aliases: []string{"tokens"}, Short: "Create, list and revoke tokens"}, newTokenCreateCmd(a), newTokenLsCmd(a), newTokenRevokeCmd(a))
}

func newTokenCreateCmd(a *app) *cobra.Command {
	var description string
	var expiresIn time.Duration
	cmd := &cobra.Command{
		Use:   "create IDENTITY",
		Short: "Create a token for an identity",
		Long: `Create a token for an identity, and write it to standard output. The cluster stores only a hash, so
you cannot read the token again. To create the identity, use "orrery identity grant".`,
		Example: `  orrery token create shop --expires-in 90d > shop.token`,
		Args:    oneArg("an identity name"),
	}
	cmd.RunE = withArgs(func(ctx context.Context, args []string) error {
		if cmd.Flags().Changed("expires-in") && expiresIn < time.Second {
			return exit.Usagef("--expires-in must be at least 1s; omit it for a token that does not expire")
		}
		created, err := a.client.CreateToken(ctx, api.TokenRequest{Identity: args[0], Description: description, ExpiresIn: job.DurationOf(expiresIn)})
		if err != nil {
			return err
		}
		if !a.out.JSONMode {
			a.out.StderrPrintf("created token %s for %s; store it now, because it is not shown again\n", created.ID, created.Identity)
		}
		return a.out.PrintResult(created, "%s\n", created.Secret)
	})
	cmd.Flags().StringVar(&description, "description", "", "what the token is used for")
	cmd.Flags().Var(flagtypes.Duration(&expiresIn), "expires-in", "how long the token is valid (default: no expiry)")
	return cmd
}

func newTokenLsCmd(a *app) *cobra.Command {
	var identity string
	cmd := &cobra.Command{
		Use: "ls", Short: "List your tokens, or all tokens if you are a cluster administrator", Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return output.ListFormat[*job.Token]{
				Header: []string{"ID", "IDENTITY", "KIND", "AGE", "EXPIRES", "CREATED BY", "DESCRIPTION"},
				RowCells: func(t *job.Token) []any {
					now := time.Now()
					return []any{t.ID, t.Identity, t.Kind, output.FormatAge(t.CreatedAt, now), cmp.Or(output.FormatAge(t.ExpiresAt, now), "never"), t.CreatedBy, t.Description}
				},
			}.Print(a.out, a.client.Tokens(ctx, identity))
		}),
	}
	cmd.Flags().StringVar(&identity, "identity", "", "list only the tokens of the identity with this `name`")
	return cmd
}

func newTokenRevokeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke ID...",
		Short: "Revoke tokens",
		Long: `Revoke tokens by ID. To revoke a leaked token, you can also pass the token itself. Within a second,
every connected node rejects the token and closes its streams and agent connections.`,
		Args: oneOrMore("token IDs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for i, arg := range args {
				if token.HasKind(arg, token.KindJoin) {
					return exit.Usagef("that is a join token; revoke it with `orrery agents join-token revoke`")
				}
				if token.IsIssued(arg) {
					args[i], _ = token.Hash(arg)
				} else if _, err := hex.DecodeString(arg); err != nil {
					return exit.Usagef("argument %d is neither a token ID nor a token that the cluster issued", i+1).
						WithHint("to revoke a token from a token file, remove it from that file on every node")
				}
			}
			return a.runEForEachName("token %s revoked\n", (*client.Client).RevokeToken)(cmd, args)
		},
	}
}
