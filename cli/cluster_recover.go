package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/text/remedy"
	"github.com/orrery-io/orrery/server/recovery"
)

func newClusterRecoverCmd(a *app) *cobra.Command {
	var cfg recovery.Config
	var source backupSource
	var yes bool
	var logs logFlags
	cmd := &cobra.Command{
		Use:   "recover --data DIR [--from-backup SOURCE]",
		Short: "Recover a cluster from one node's data or from a backup",
		Long: `Create a new cluster from the data directory of one stopped node. Use this command when a
majority of the nodes is permanently lost, or when no node can start because its log is
missing or damaged. It also works for a single node and for "orrery dev". On a node that
reports second_cluster, it keeps that node's cluster and lets it accept writes again.

If the lost nodes can come back, start them instead, and nothing is lost. Recovery loses
any changes that this node does not have. It deletes no data: files that it cannot use are
renamed to NAME.aside-N in the data directory.

  1  Stop all remaining nodes. Make sure that the lost ones never start again with
     their old data.
  2  Run this command with --dry-run on each remaining node. Choose the node with
     the highest term, and among those the highest index. In a tie, prefer an
     undamaged node. Copy its data directory.
     Exception: if a node exited with the error "this node has committed changes that
     the current leader lacks", follow the advice in that error, even if it means
     recovering a node with a lower term.
     The command also lists rescue files (orrery-rescue-*), which nodes save when
     they lose their files. Check every machine, and rank these files in the same
     way. If one from this incident is more recent than every node, do not recover.
     Rebuild the cluster from that file, as described below. The command refuses
     to recover a node if it finds a more recent file on the same machine.
  3  Run this command on that node, as the user that runs the node. Then start the
     node as before.
  4  When it is ready and has your data, move the data directories of the other
     nodes aside and start them with --join.
  5  Cancel the work that must not repeat, and run "orrery cluster resume".

If a log entry stops a node, first recover a node that has the entry and did not stop on
it. Only if there is none, add --stop-before with the index from the error. The command
lists and drops that entry and all later ones.

If no node has a usable database, rebuild the cluster from a backup or rescue file. All
changes made after the backup are lost.

  1  Stop all nodes, and move their data directories aside.
  2  Run this command with --from-backup for one node, as the user that runs the node.
  3  Start that node with its usual flags, and wait until it is ready.
  4  Start the other nodes with empty data directories and --join.
  5  Cancel the work that must not repeat, and run "orrery cluster resume".

` + backupSourceHelp,
		Example: `  orrery cluster recover --data /var/lib/orrery --dry-run
  orrery cluster recover --data /var/lib/orrery
  orrery cluster recover --data /var/lib/orrery --from-backup orrery.db`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cfg.StopBefore == 0 && cmd.Flags().Changed("stop-before") {
				return exit.Usagef("--stop-before cannot be zero; use the index from the error that stopped the node")
			}
			if cfg.StopBefore != 0 && cfg.Backup != "" {
				return exit.Usagef("--stop-before applies only to a node's own log; to stop earlier in a continuous backup, use --at TIME")
			}
			needsBackup := cfg.AllowDiverged || source != (backupSource{})
			if needsBackup && cfg.Backup == "" {
				return exit.Usagef("no backup was specified; --at, --decrypt-with and --allow-diverged require --from-backup SOURCE")
			}

			if err := recovery.CheckRebuild(cfg); err != nil {
				return exit.Failuref("", "%s", err)
			}
			// If there is no --from-backup, the source is empty, and fetch returns an empty path.
			path, cleanup, err := source.fetch(cmd.Context(), a, cfg.Backup)
			if err != nil {
				return err
			}
			defer cleanup()

			cfg.BackupIsLatest = source.isLatest(cfg.Backup)
			cfg.Backup = path
			cfg.Log = logs.logger(a.out.Stderr)
			cfg.Version = version()
			return a.recoverCluster(cmd.Context(), cfg, yes)
		},
	}

	cmd.Flags().StringVar(&cfg.Data, "data", "", "data `directory` of the stopped node")
	cmd.Flags().StringVar(&cfg.Backup, "from-backup", "",
		"rebuild the cluster from this `source`: a backup file, a rescue file or a continuous backup; the data directory must be empty, except with --dry-run")
	cmd.Flags().Uint64Var(&cfg.StopBefore, "stop-before", 0, "drop the log entry with this `index` and all later ones, and leave the cluster paused")
	cmd.Flags().BoolVar(&cfg.Paused, "paused", true, `run and expire nothing until "orrery cluster resume"`)
	cmd.Flags().BoolVar(&cfg.AllowDiverged, "allow-diverged", false,
		"with --from-backup, accept the backup even if the node that created it reported diverged replicas at the time")
	registerYesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&cfg.DryRun, "dry-run", false,
		"show how recent the node's data or the backup is and what may be missing, without changing any file")
	_ = cmd.MarkFlagDirname("data")
	source.addFlags(cmd)
	logs.register(cmd, "warn")
	return cmd
}

// recoverCluster creates a new cluster from the backup file cfg.Backup or, if that is empty, from the node's
// own data. It first describes how recent the data is, and asks for confirmation unless yes is set.
// It refuses to continue if a rescue file on this machine may hold more recent data.
func (a *app) recoverCluster(ctx context.Context, cfg recovery.Config, yes bool) (err error) {
	rec, err := recovery.Open(ctx, cfg)
	if err != nil {
		return explainRecoveryOpenError(cfg, err)
	}
	defer func() { err = errors.Join(err, rec.Close()) }()

	if rec.Backup != nil {
		a.warnBackupAnomalies(rec.Backup.Anomalies.Count)
	}
	if rec.Backup != nil && cfg.BackupIsLatest && !cfg.Paused {
		a.out.StderrPrintf("warning: the ticks since %s will be recorded as unknown and will not run; to let them catch up, omit --paused=false\n",
			rec.Backup.CreatedAt)
	}

	rescueFiles := rec.RescueFiles(ctx)
	if cfg.DryRun {
		return a.printRecoveryPreview(rec, rescueFiles)
	}

	rescueErr := rec.CheckRescueFiles(ctx)
	if rec.Backup != nil && rescueErr == nil {
		rescueFiles = nil // none is more recent than the backup, so the advice does not apply
	}
	a.out.StderrPrintf("%s%s", dataRecencyText(rec), rescueFilesText(rescueFiles))
	if rescueErr != nil {
		return exit.Failuref("", "%s", rescueErr)
	}

	if !yes {
		if err := a.confirmRecovery(ctx, rec); err != nil {
			if cancelErr := rec.Cancel(); cancelErr != nil {
				return exit.Failuref("move the data directory aside",
					"the rebuild was aborted, but its temporary files could not be removed: %s", cancelErr)
			}
			return err
		}
	}

	result, err := rec.Run(ctx)
	if err != nil {
		return exit.Failuref(recoveryRetryHint(cfg, rec, err), "%s", err)
	}
	return a.printRecoveryResult(cfg, rec, result)
}

// explainRecoveryOpenError adds a hint to an error of recovery.Open, if there is one to give.
func explainRecoveryOpenError(cfg recovery.Config, err error) error {
	if e, ok := errors.AsType[*job.Error](err); ok && e.Hint != "" {
		return exit.Failuref(e.Hint, "%s", e.Message)
	}
	if rescueFiles := recovery.FindRescueFiles(cfg.Data); len(rescueFiles) > 0 && cfg.Backup == "" {
		return exit.Failuref(strings.TrimSpace(rescueFilesText(rescueFiles)), "%s", err)
	}
	return exit.Failuref("", "%s", err)
}

// recoveryRetryHint says how to continue after a recovery has failed with err.
func recoveryRetryHint(cfg recovery.Config, rec *recovery.Recovery, err error) string {
	// If a log entry stopped the recovery, suggest dropping it. That is impossible for an index beyond the
	// node's log, because such an entry was appended by the recovery itself.
	if index, ok := fsm.FatalEntry(err); ok && index <= rec.LastUsableIndex {
		return "no data was lost; " + remedy.FatalEntryAdvice(cfg.Data, index)
	}
	if rec.Backup != nil {
		return "the backup is unchanged; move the data directory aside and run the command again"
	}
	return "no data was lost; it is safe to run the command again"
}

func (a *app) printRecoveryPreview(rec *recovery.Recovery, rescueFiles []recovery.RescueFile) error {
	preview := map[string]any{
		"node":          rec.Node,
		"cluster_id":    rec.Cluster,
		"term":          rec.LastUsableTerm,
		"index":         rec.LastUsableIndex,
		"recorded_at":   rec.LastCommandTime,
		"other_members": rec.OtherServers,
		"log_problem":   rec.UnusableLogReason,
		"warnings":      rec.Warnings,
		"dropped":       rec.Dropped,
		"rescue_files":  append([]recovery.RescueFile{}, rescueFiles...), // encoded as [] instead of null if there are none
	}
	return a.out.PrintResult(preview, "%s%s", dataRecencyText(rec), rescueFilesText(rescueFiles))
}

func (a *app) printRecoveryResult(cfg recovery.Config, rec *recovery.Recovery, result cluster.RecoveryResult) error {
	if a.out.JSONMode {
		return a.out.PrintJSON(map[string]any{
			"node":              rec.Node,
			"cluster_id":        result.ClusterID,
			"former_cluster_id": result.PreviousClusterID,
			"index":             result.LastIndex,
			"recorded_at":       result.LastEntryTime,
			"removed_members":   result.RemovedServers,
			"moved_aside":       result.MovedAsidePaths,
			"dropped":           rec.Dropped,
		})
	}

	a.out.Printf("node %s is the only member of the new cluster %s and has data up to index %d (last change: %s)\n",
		rec.Node, result.ClusterID, result.LastIndex, localTimeText(result.LastEntryTime))
	for _, path := range result.MovedAsidePaths {
		a.out.Printf("moved aside: %s\n", path)
	}
	a.out.Printf("start the node with the same command as before\n")
	if len(result.RemovedServers) > 0 {
		a.out.Printf("when it is ready and has your data, move the data directories of the other nodes aside and start them with --join\n")
	}
	if rec.Backup != nil {
		a.out.Printf("when it is ready and has your data, start any other nodes with empty data directories and --join\n")
	}

	if cfg.StopBefore != 0 {
		a.out.Printf("nothing was repaired, so the same change can stop the node again; before you add nodes, run `orrery cluster verify`, and restore a backup if it finds damage\n")
	}
	isPaused := cfg.Paused || cfg.StopBefore != 0 || (rec.Backup != nil && rec.BackupSettings.Paused)
	if isPaused {
		a.out.Printf("%s\n", clusterPausedText)
	} else {
		a.out.Printf("no job starts for the next %s%s", result.DispatchDelay, dispatchDelayedText)
	}
	return nil
}

// confirmRecovery asks the user whether to continue.
func (a *app) confirmRecovery(ctx context.Context, rec *recovery.Recovery) error {
	if rec.Backup == nil {
		return a.requireConfirmation(ctx, "Recover the cluster from this node?")
	}
	return a.requireConfirmation(ctx, "Rebuild the cluster from this backup?")
}

// dataRecencyText describes how recent the node's data is and what may be missing.
func dataRecencyText(rec *recovery.Recovery) string {
	if rec.Backup != nil {
		return fmt.Sprintf("The backup of cluster %s is valid. It was created at %s and has data up to term %d, index %d.\n",
			rec.Cluster, localTimeText(rec.Backup.CreatedAt), rec.LastUsableTerm, rec.LastUsableIndex) +
			"All later changes will be lost: jobs may be missing, and finished jobs and schedule ticks may run again.\n" +
			"Credentials that were revoked since then will work again, and secrets will have their old values.\n" +
			"Check that this is the right cluster: with another cluster's backup, clients can receive the results of other jobs.\n" +
			"The cluster's former nodes must never start again with their old data.\n"
	}

	var b strings.Builder
	fmt.Fprintf(&b, "Node %s of cluster %s has data up to term %d, index %d.\n",
		rec.Node, rec.Cluster, rec.LastUsableTerm, rec.LastUsableIndex)
	if rec.LastCommandTime != 0 {
		fmt.Fprintf(&b, "The last change in its database was recorded at %s.\n", localTimeText(rec.LastCommandTime))
	}
	if rec.UnusableLogReason != "" {
		fmt.Fprintf(&b, "The log cannot be used: %s.\n", rec.UnusableLogReason)
		fmt.Fprintf(&b, "Changes after index %d may be missing, even if they were acknowledged. "+
			"If the node was stopped cleanly, its database contains all applied changes. "+
			"If it crashed, the last few seconds of changes were only in the log.\n", rec.LastUsableIndex)
	}

	b.WriteString(droppedEntriesText(rec.Dropped))
	for _, warning := range rec.Warnings {
		b.WriteString(warning + "\n")
	}

	if len(rec.OtherServers) == 0 {
		b.WriteString("It is the only member of its cluster.\n")
		return b.String()
	}

	fmt.Fprintf(&b, "It will become the only member of a new cluster, without %s.\n", joinServerIDsAndAddrs(rec.OtherServers))
	b.WriteString("Changes that only those nodes have will be lost, even if they were acknowledged: " +
		"jobs may be missing, and finished jobs may run again.\n")
	b.WriteString("Compare the nodes with --dry-run and recover the one with the highest term, then the highest index. In a tie, prefer an undamaged node.\n")
	b.WriteString("Check every machine for rescue files (orrery-rescue-*), which may be more recent than any node.\n")
	b.WriteString("Exception: if a node exited because it has committed changes that the leader lacks, follow the advice in that node's error message, even if it means recovering a node with a lower term.\n")
	b.WriteString("The other nodes must never start again with their old data.\n")
	return b.String()
}

// droppedEntriesText lists the changes that --stop-before drops. It returns "" if there are none.
func droppedEntriesText(dropped cluster.DroppedEntries) string {
	if dropped.Entries == 0 {
		return ""
	}

	var b strings.Builder
	b.WriteString("The log will be moved aside, and these changes will be dropped, even if they were acknowledged:\n")
	for _, c := range dropped.FirstCommands {
		fmt.Fprintf(&b, "  %s\n", c)
	}
	if more := dropped.Commands - len(dropped.FirstCommands); more > 0 {
		fmt.Fprintf(&b, "  and %d more\n", more)
	}
	b.WriteString("Dropping changes can bring back revoked credentials and old secret values. Revoke or update them again before you let clients connect.\n")
	return b.String()
}

// rescueFilesText lists the rescue files and explains when to use one. It returns "" if there are none.
func rescueFilesText(files []recovery.RescueFile) string {
	if len(files) == 0 {
		return ""
	}

	var b strings.Builder
	b.WriteString("Rescue files on this machine:\n")
	for _, f := range files {
		fmt.Fprintf(&b, "  cluster %s, term %d, index %d, saved %s: %s\n",
			f.ClusterID, f.Term, f.Index, f.SavedAt.Format(time.DateTime), f.Describe())
	}
	b.WriteString("Ignore files from earlier incidents, from unrelated clusters and from a cluster that started empty after the loss. A recovery or rebuild changes the cluster ID.\n")
	b.WriteString("To exclude a file, move it anywhere except next to the data directory or into the temporary directory.\n")
	b.WriteString("Within a cluster, the most recent copy has the highest term, then the highest index.\n")
	b.WriteString("If a rescue file is more recent than every node and backup, rebuild the cluster from that file: " + remedy.RebuildSteps + ".\n")
	return b.String()
}

func joinServerIDsAndAddrs(servers []api.Server) string {
	names := make([]string, len(servers))
	for i, s := range servers {
		names[i] = s.ID
		if address := membership.AddressUnlessPlaceholder(s); address != "" {
			names[i] += " (" + address + ")"
		}
	}
	return strings.Join(names, " and ")
}

func localTimeText(t job.Time) string {
	if t == 0 {
		return "none"
	}
	return t.Time().Local().Format("2006-01-02 15:04:05")
}
