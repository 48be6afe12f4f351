package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newSecretCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "secret",
		Aliases: []string{"secrets"},
		Short:   "Store credentials for jobs and workflows",
		Long: `Store credentials for jobs and workflows. A job requests a secret with --secret NAME, and
only the agent that executes the job receives the value. No command prints a value.`,
	}, newSecretSetCmd(a), newSecretLsCmd(a),
		&cobra.Command{
			Use:   "rm NAME...",
			Short: "Delete secrets",
			Long:  "Delete secrets. Later attempts of the jobs that request them fail.",
			Args:  oneOrMore("secret names"),
			RunE:  runEForEachName(a, "secret %s deleted\n", (*client.SecretsService).Delete),
		},
		newSecretKeygenCmd(a), newSecretRotateCmd(a))
}

func newSecretSetCmd(a *app) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create a secret or replace its value",
		Long: `Create a secret or replace its value. The value is read from standard input or a file, so
that it stays out of your shell history and the process list. The final newline of a
one-line value is removed.`,
		Example: `  orrery secret set DB_PASSWORD < password.txt
  orrery secret set DEPLOY_KEY --file id_ed25519`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || job.ValidateSecretName(args[0]) != "" { // do not quote the arguments, which may include the value
				return exit.Usagef("specify one name of letters, digits and underscores, and pass the value on standard input or with --file")
			}
			return nil
		},
		RunE: withArgs(func(ctx context.Context, args []string) error {
			value, err := a.readSecretValue(cmp.Or(file, "-"))
			if err != nil {
				return err
			}
			if problem := job.ValidateSecretValue(value); problem != "" {
				return exit.Usagef("the value %s", problem)
			}

			_, err = a.client.Secrets.Put(ctx, args[0], value)
			return a.confirmUnless(err, "secret %s set\n", args[0])
		}),
	}

	cmd.Flags().StringVar(&file, "file", "", "`file` that contains the value (default: standard input)")
	return cmd
}

// readSecretValue reads a value from a file, or from standard input if path is "-". It removes the line
// breaks after a one-line value, but returns a multi-line value, such as a private key, unchanged.
func (a *app) readSecretValue(path string) (string, error) {
	text, err := a.readText(path, 2*job.MaxSecretBytes) // leave the exact limit to the caller, which explains it
	if line, rest, found := strings.Cut(string(text), "\n"); found && strings.TrimSpace(rest) == "" {
		return strings.TrimSuffix(line, "\r"), err
	}
	return string(text), err
}

func newSecretLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List secrets without their values", fromSlice((*client.SecretsService).List), output.ListFormat[*job.Secret]{
		Header: []string{"SECRET", "KEY", "AGE", "SET BY"},
		RowCells: func(s *job.Secret) []any {
			return []any{s.Name, s.KeyID, output.FormatAge(s.UpdatedAt, time.Now()), s.UpdatedBy}
		},
	})
}

func newSecretKeygenCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "keygen",
		Short: "Print a new key for encrypting secrets",
		Long: `Print a new key for encrypting secrets. Put it in the file that you pass to every node with
--secrets-key-file. Backups do not contain the key, so keep a copy in a safe place.`,
		Example: `  (umask 077; orrery secret keygen > secrets.key)`,
		Args:    noArgs,
		RunE: func(*cobra.Command, []string) error {
			if a.out.JSONMode {
				return a.out.PrintJSONLine(map[string]string{"key": secret.GenerateKey()})
			}
			a.out.Printf("%s\n", secret.GenerateKey())
			return nil
		},
	}
}

func newSecretRotateCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "rotate",
		Short: "Re-encrypt all secrets with the first key in the key file",
		Long: `Re-encrypt the secrets of all namespaces with the first key in the node's key file. Every
node must already have that key. The values do not change.`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			result, err := a.client.Secrets.Rotate(ctx)
			if err != nil {
				return err
			}

			if a.out.JSONMode {
				err = a.out.PrintJSONLine(result)
			}
			a.out.PrintfUnlessJSON("re-encrypted %s with key %s\n", textutil.FormatCount(result.Reencrypted, "secret"), result.KeyID)
			if len(result.Remaining) > 0 {
				return fmt.Errorf("these secrets still use another key: %s; add that key to the key file and try again, or set them again",
					strings.Join(result.Remaining, ", "))
			}
			return err
		}),
	}
}
