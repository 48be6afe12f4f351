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
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newTokenCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "token",
		Aliases: []string{"tokens"},
		Short:   "Create, list and revoke tokens",
	}, newTokenCreateCmd(a), newTokenWatchCmd(a), newTokenLsCmd(a), newTokenRevokeCmd(a))
}

func newTokenCreateCmd(a *app) *cobra.Command {
	var description string
	var expiresIn time.Duration
	cmd := &cobra.Command{
		Use:   "create IDENTITY",
		Short: "Create a token for an identity",
		Long: `Create a token for an identity, and write it to standard output. The cluster stores only a hash, so
you cannot read the token again. To create the identity, use "orrery identity grant".`,
		Example: `  (umask 077; orrery token create shop --expires-in 90d > shop.token)`,
		Args:    oneArg("an identity name"),
	}

	cmd.RunE = withArgs(func(ctx context.Context, args []string) error {
		if cmd.Flags().Changed("expires-in") && expiresIn < time.Second {
			return exit.Usagef("--expires-in must be at least 1s; omit it for a token that does not expire")
		}

		created, err := a.client.Tokens.Create(ctx, api.TokenRequest{
			Identity:    args[0],
			Description: description,
			ExpiresIn:   job.DurationOf(expiresIn),
		})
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

func newTokenWatchCmd(a *app) *cobra.Command {
	var req api.WatchTokenRequest
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Create a token that lets a web page follow one job or run",
		Long: `Create a watch token, and write it to standard output. Its holder can follow the state and progress
of one job or run at GET /v1/watch, from any origin.`,
		Example: `  orrery token watch --job 42 --output --result`,
		Args:    noArgs,
	}

	cmd.RunE = withArgs(func(ctx context.Context, _ []string) error {
		if (req.Job == 0) == (req.Run == 0) {
			return exit.Usagef("specify either --job or --run")
		}

		req.TTL = job.DurationOf(ttl)
		created, err := a.client.WatchTokens.Create(ctx, req)
		if err != nil {
			return err
		}

		if !a.out.JSONMode {
			a.out.StderrPrintf("created watch token %s\n", created.ID)
		}
		return a.out.PrintResult(created, "%s\n", created.Token)
	})

	cmd.Flags().Var(flagtypes.ID(&req.Job), "job", "`ID` of the job to watch")
	cmd.Flags().Var(flagtypes.ID(&req.Run), "run", "`ID` of the run to watch")
	cmd.Flags().Var(flagtypes.Duration(&ttl), "ttl", "how long the token is valid, up to 24h (default: 1h)")
	cmd.Flags().BoolVar(&req.Output, "output", false, "also reveal the job's output, from its start")
	cmd.Flags().BoolVar(&req.Result, "result", false, "also reveal the result")
	return cmd
}

func newTokenLsCmd(a *app) *cobra.Command {
	var identity string
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List your tokens, or all tokens if you are a cluster administrator",
		Args:  noArgs,
		Long: `List your tokens, or all tokens if you are a cluster administrator. LAST USED covers every node, and
can be up to an hour behind. An open stream or agent connection counts as use.`,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return output.ListFormat[*job.Token]{
				Header: []string{"ID", "IDENTITY", "KIND", "AGE", "LAST USED", "EXPIRES", "CREATED BY", "DESCRIPTION"},
				RowCells: func(t *job.Token) []any {
					now := time.Now()
					age := func(at job.Time) string { return cmp.Or(output.FormatAge(at, now), "never") }
					return []any{
						t.ID, t.Identity, t.Kind, age(t.CreatedAt), age(t.LastUsedAt), age(t.ExpiresAt),
						t.CreatedBy, t.Description,
					}
				},
			}.Print(a.out, a.client.Tokens.List(ctx, identity))
		}),
	}

	cmd.Flags().StringVar(&identity, "identity", "", "list only the tokens of the identity with this `name`")
	return cmd
}

func newTokenRevokeCmd(a *app) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:   "revoke ID...",
		Short: "Revoke tokens",
		Long: `Revoke tokens by ID. To revoke a leaked token, you can also pass the token itself. Within a second,
every connected node rejects the token and closes its streams and agent connections. Its sessions
and watch tokens end too. The API tokens and join tokens that it created stay valid.`,
		Args: oneOrMore("token IDs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for i, arg := range args {
				if token.HasKind(arg, token.KindJoin) {
					return exit.Usagef("that is a join token; revoke it with %s", a.command("agent join-token revoke"))
				}
				isWrongKind := token.IsIssued(arg) && token.HasKind(arg, token.KindWatch) != watch
				if isWrongKind {
					return exit.Usagef("argument %d is the wrong kind of token; use --watch for watch tokens, and only for them", i+1)
				}

				// The user may pass the token itself. Replace it with its ID, so that the secret is neither sent nor printed.
				if token.IsIssued(arg) {
					args[i], _ = token.Hash(arg)
				} else if _, err := hex.DecodeString(arg); err != nil {
					return exit.Usagef("argument %d is neither a token ID nor a token that the cluster issued", i+1).
						WithHint("to revoke a token from a token file, remove it from that file on every node")
				}
			}

			if watch {
				return runEForEachName(a, "watch token %s revoked\n", (*client.WatchTokensService).Revoke)(cmd, args)
			}
			return runEForEachName(a, "token %s revoked\n", (*client.TokensService).Revoke)(cmd, args)
		},
	}

	cmd.Flags().BoolVar(&watch, "watch", false, "revoke watch tokens of the current namespace")
	return cmd
}
