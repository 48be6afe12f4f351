package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newBackupCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the whole cluster into one file",
		Long: `Write everything that the cluster holds into one file, while it works. The file
appears when it is complete and its checksum is right; an older one of that name is
replaced then. "-" writes to standard output.

Nodes make backups by themselves too, into backups/ below their data folder; keep
some on another machine.`,
		Example: `  orrery backup /backups/orrery-$(date +%F).db
  orrery backup - | gzip > orrery.db.gz`,
		Args: requireArgCount(1, 1, "the name of a file, or -"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return a.downloadBackup(ctx, c, args[0])
		}),
	}
}

func (a *app) downloadBackup(ctx context.Context, c *client.Client, path string) error {
	start := time.Now()
	show := a.out.NewTransferProgress("received")
	if path == "-" {
		if output.IsTerminal(a.out.Stdout) {
			return exit.Usagef("a backup is no text for a terminal").
				WithHint("name a file, or send the output into a pipe")
		}
		info, err := c.BackupTo(ctx, a.out.Stdout, show.Update)
		show.Clear()
		if err == nil {
			a.warnBackupAnomalies(info.Anomalies)
		}
		return err
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return exit.Usagef("%s is no file that could be replaced", path)
	}
	info, err := c.Backup(ctx, path, show.Update)
	show.Clear()
	switch {
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(map[string]any{"file": path, "bytes": info.Size, "anomalies": info.Anomalies})
	}
	a.out.Printf("%s in %s after %s\n", textutil.FormatBytes(info.Size), path, output.FormatElapsed(time.Since(start)))
	a.warnBackupAnomalies(info.Anomalies)
	return nil
}

// warnBackupAnomalies reports the anomalies of a backup on standard error, if there are any.
func (a *app) warnBackupAnomalies(n int) {
	if n > 0 {
		a.out.StderrPrintf("warning: anomalies in the backup: %d (backups and restores still work)\n"+
			"run `orrery cluster verify` to list those that the cluster has now, with a repair for each\n", n)
	}
}

func newRestoreCmd(a *app) *cobra.Command {
	var yes, pause bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace everything in the cluster with a backup",
		Long: `Replace everything that the cluster holds with what a backup holds, on all nodes.
The file is checked before anything is replaced. What was recorded since the backup
was made is gone afterwards: jobs that were submitted then are unknown, jobs that
ended then run again, and schedules fire again for what they had planned since, as
their catch-up policies say. --pause-schedules pauses them all instead; resume each
when you know what it may do.

A new cluster is restored in the same way: start it empty, then restore into it.`,
		Example: `  orrery backup before.db && orrery restore orrery-2027-01-31.db`,
		Args:    requireArgCount(1, 1, "the name of a file"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return a.restoreBackup(ctx, c, args[0], yes, pause)
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.Flags().BoolVar(&pause, "pause-schedules", false, "pause all schedules of the backup")
	return cmd
}

func (a *app) restoreBackup(ctx context.Context, c *client.Client, path string, yes, pause bool) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return exit.Failuref("", "%s", err)
	case !info.Mode().IsRegular():
		return exit.Usagef("%s is no file; a backup that is compressed or comes from a pipe must be written into one first", path)
	case info.Size() == 0:
		return exit.Failuref("", "%s is empty", path)
	}
	if !yes {
		cl, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		question := fmt.Sprintf("Everything in cluster %s (%s, applied up to %d) will be replaced with the %s of %s from %s. Go on?",
			cmp.Or(cl.ClusterID, "without a name"), textutil.Plural(len(cl.Servers), "node"), cl.Applied, textutil.FormatBytes(info.Size()), path, info.ModTime().Format(time.DateTime))
		if err := a.confirm(ctx, question); err != nil {
			return err
		}
	}
	start := time.Now()
	show := a.out.NewTransferProgress("sent")
	cl, err := c.Restore(ctx, path, client.RestoreOptions{PauseSchedules: pause, Progress: show.Update})
	show.Clear()
	const hint = "look at it before you try again: `orrery cluster status` and `orrery job ls`"
	e, ok := errors.AsType[*client.Error](err)
	switch {
	case ok && (e.Code == client.CodeNoResponse || e.Code == job.ErrOutcomeUnknown.Code):
		return exit.Failuref(hint, "%s; the cluster may be restored, or as it was", e.Message())
	case err != nil && ctx.Err() != nil:
		return &exit.Error{Code: exit.Interrupted, Message: "interrupted; the cluster may be restored, or as it was", Hint: hint}
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(cl)
	}
	a.out.Printf("cluster %s holds what %s holds, after %s\n", cl.ClusterID, path, output.FormatElapsed(time.Since(start)))
	if pause {
		a.out.Printf("its schedules are paused: `orrery schedule ls` shows them, `orrery schedule resume NAME` lets one go on\n")
	}
	a.warnBackupAnomalies(cl.Anomalies)
	return nil
}
