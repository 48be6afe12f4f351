package cli

import (
	"cmp"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

// newManCmd returns the hidden command that generates the man pages for a release.
func newManCmd() *cobra.Command {
	return &cobra.Command{
		Use:               "man DIR",
		Short:             "Write a man page for each command to a directory",
		Hidden:            true,
		Args:              oneArg("a directory"),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			convertHelpToMarkdown(cmd.Root())
			return doc.GenManTree(cmd.Root(), &doc.GenManHeader{Source: "Orrery", Manual: "Orrery Manual"}, args[0])
		},
	}
}

// convertHelpToMarkdown rewrites the plain-text help of cmd and its subcommands as Markdown, which
// is the format that the man page generator expects.
func convertHelpToMarkdown(cmd *cobra.Command) {
	cmd.DisableAutoGenTag = true
	cmd.Long = "```\n" + cmp.Or(cmd.Long, cmd.Short) + "\n```"

	escaper := strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "<", `\<`)
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { f.Usage = escaper.Replace(f.Usage) })

	for _, sub := range cmd.Commands() {
		convertHelpToMarkdown(sub)
	}
}
