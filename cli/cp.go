package cli

import (
	"github.com/orrery-io/orrery/cli/internal/filecopy"
	"github.com/spf13/cobra"
)

func newCpCmd(a *app) *cobra.Command {
	var opts filecopy.Options
	cmd := &cobra.Command{
		Use:   "cp SOURCE... DESTINATION",
		Short: "Copy files to an agent, or from one",
		Long: `Copy files to an agent, or from one. One side is local, the other is AGENT:PATH, below the
folder that the agent was given ("orrery agent --file DIR").

A copy that was interrupted goes on where it was when the command is run again. A file gets its name
only when all of it is there and its checksum is right. With --recursive folders are copied, and files
that are the same already are left alone; with --delete what the source doesn't have is removed, so
that both are the same.`,
		Example: `  orrery cp app.tar.gz web-1:releases/
  orrery cp web-1:logs/today.txt .
  orrery cp --recursive --delete site web-1:www`,
		Args: requireArgCount(2, -1, "what to copy, and where to"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return filecopy.Copy(cmd.Context(), a.newClient, a.out, opts, args[:len(args)-1], args[len(args)-1])
		},
	}
	cmd.Flags().BoolVarP(&opts.Recursive, "recursive", "r", false, "copy folders with all that is in them")
	cmd.Flags().BoolVar(&opts.DeleteExtraneous, "delete", false, "with --recursive, remove what the source doesn't have")
	return cmd
}
