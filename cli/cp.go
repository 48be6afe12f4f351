package cli

import (
	"github.com/orrery-io/orrery/cli/internal/filecopy"
	"github.com/spf13/cobra"
)

func newCpCmd(a *app) *cobra.Command {
	var opts filecopy.Options
	cmd := &cobra.Command{
		Use:   "cp SOURCE... DESTINATION",
		Short: "Copy files to or from an agent",
		Long: `Copy files to or from an agent. Either the source or the destination is a local path, and
the other is AGENT:PATH. PATH is relative to the agent's shared directory, which you set
with "orrery agent start --file DIR".

If a copy is interrupted, run the command again to resume it. A file appears under its
final name only after it is complete and its checksum is verified.

--recursive copies directories and skips files that are already identical. Add --delete to
also remove files that are not in the source, so that the destination mirrors it. Copying the
directory "site" to "www" creates www/FILE, and copying it to "www/" creates www/site/FILE.
A single source that ends in a slash, such as "site/", stands for the directory's contents.

A copy has the permissions of its source. If it replaces a file, it keeps that file's owner
and execute bits, and gives other users no new read or write access. If a directory contains
symbolic links or special files, the command copies everything else, and then fails.`,
		Example: `  orrery cp app.tar.gz web-1:releases/
  orrery cp web-1:logs/today.txt .
  orrery cp --recursive --delete site web-1:www`,
		Args: requireArgCount(2, -1, "one or more sources and a destination"),
		RunE: func(cmd *cobra.Command, args []string) error {
			sources, destination := args[:len(args)-1], args[len(args)-1]
			return filecopy.Copy(cmd.Context(), a.client, a.out, opts, sources, destination)
		},
	}

	cmd.Flags().BoolVarP(&opts.Recursive, "recursive", "r", false, "copy directories recursively")
	cmd.Flags().BoolVar(&opts.DeleteExtraneous, "delete", false, "with --recursive, delete destination files that are not in the source")
	cmd.Flags().StringVar(&opts.Offline, "offline", "", "`action` if the agent is offline or draining: fail, skip, or wait up to 24h (default fail)")
	return cmd
}
