package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/orrery-io/orrery/api/job"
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
		Args: argRange(1, 1, "the name of a file, or -"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			return a.backup(cmd.Context(), c, args[0])
		},
	}
}

func (a *app) backup(ctx context.Context, c *client.Client, path string) error {
	began := time.Now()
	show := a.newTransferProgress("received")
	if path == "-" {
		if isTerminal(a.out) {
			e := usagef("a backup is no text for a terminal")
			e.hint = "name a file, or send the output into a pipe"
			return e
		}
		info, err := c.BackupTo(ctx, a.out, show.update)
		show.clear()
		if err == nil {
			a.warnAnomalies(info.Anomalies)
		}
		return err
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return usagef("%s is no file that could be replaced", path)
	}
	info, err := c.Backup(ctx, path, show.update)
	show.clear()
	switch {
	case err != nil:
		return err
	case a.json:
		return a.printJSON(map[string]any{"file": path, "bytes": info.Size, "anomalies": info.Anomalies})
	}
	a.printf("%s in %s after %s\n", formatBytes(info.Size), path, formatElapsed(time.Since(began)))
	a.warnAnomalies(info.Anomalies)
	return nil
}

// warnAnomalies reports the anomalies of a backup on standard error, if there are any.
func (a *app) warnAnomalies(n int) {
	if n > 0 {
		a.notef("warning: anomalies in the backup: %d (backups and restores still work)\n"+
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
		Args:    argRange(1, 1, "the name of a file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			return a.restore(cmd.Context(), c, args[0], yes, pause)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.Flags().BoolVar(&pause, "pause-schedules", false, "pause all schedules of the backup")
	return cmd
}

func (a *app) restore(ctx context.Context, c *client.Client, path string, yes, pause bool) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return failuref("", "%s", err)
	case !info.Mode().IsRegular():
		return usagef("%s is no file; a backup that is compressed or comes from a pipe must be written into one first", path)
	case info.Size() == 0:
		return failuref("", "%s is empty", path)
	}
	if !yes {
		cl, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		question := fmt.Sprintf("Everything in cluster %s (%s, applied up to %d) will be replaced with the %s of %s from %s. Go on?",
			orElse(cl.ClusterID, "without a name"), pluralize(len(cl.Servers), "node"), cl.Applied, formatBytes(info.Size()), path, info.ModTime().Format(time.DateTime))
		if err := a.confirm(ctx, question); err != nil {
			return err
		}
	}
	began := time.Now()
	show := a.newTransferProgress("sent")
	cl, err := c.Restore(ctx, path, client.RestoreOptions{PauseSchedules: pause, Progress: show.update})
	show.clear()
	const look = "look at it before you try again: `orrery cluster status` and `orrery job ls`"
	e, ok := errors.AsType[*client.Error](err)
	switch {
	case ok && (e.Code == client.CodeNoResponse || e.Code == job.ErrOutcomeUnknown.Code):
		return failuref(look, "%s; the cluster may be restored, or as it was", e.Message())
	case err != nil && ctx.Err() != nil:
		return &exitError{code: exitInterrupted, text: "interrupted; the cluster may be restored, or as it was", hint: look}
	case err != nil:
		return err
	case a.json:
		return a.printJSON(cl)
	}
	a.printf("cluster %s holds what %s holds, after %s\n", cl.ClusterID, path, formatElapsed(time.Since(began)))
	if pause {
		a.printf("its schedules are paused: `orrery schedule ls` shows them, `orrery schedule resume NAME` lets one go on\n")
	}
	a.warnAnomalies(cl.Anomalies)
	return nil
}

// transferProgress shows how far something has come, on one line that is overwritten. It
// shows nothing when nobody watches, or it is done soon.
type transferProgress struct {
	a          *app
	verb       string
	enabled    bool
	nextUpdate time.Time
	lineWidth  int
}

const (
	progressDelay    = time.Second
	progressInterval = 250 * time.Millisecond
)

func (a *app) newTransferProgress(verb string) *transferProgress {
	return &transferProgress{a: a, verb: verb, enabled: isTerminal(a.err) && !a.json, nextUpdate: time.Now().Add(progressDelay)}
}

// update is a client.Progress.
func (p *transferProgress) update(done, total int64) {
	now := time.Now()
	if !p.enabled || now.Before(p.nextUpdate) {
		return
	}
	p.nextUpdate = now.Add(progressInterval)
	text := formatBytes(done) + " " + p.verb
	if total > 0 {
		text = fmt.Sprintf("%d%%, %s of %s %s", 100*done/total, formatBytes(done), formatBytes(total), p.verb)
		if done == total && p.verb == "sent" {
			text += "; the cluster works on it"
		}
	}
	p.a.notef("\r%-*s", p.lineWidth, text)
	p.lineWidth = len(text)
}

// clear removes the line.
func (p *transferProgress) clear() {
	if p.lineWidth > 0 {
		p.a.notef("\r%-*s\r", p.lineWidth, "")
	}
}
