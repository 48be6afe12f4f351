package cli

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/server/recovery"
)

func newClusterRebuildPodCmd(a *app) *cobra.Command {
	var source backupSource
	var peers, ignored []string
	cmd := &cobra.Command{
		Use:   "rebuild-pod POD DIR SOURCE",
		Short: "Rebuild a StatefulSet's cluster if no pod has data",
		Long: `Rebuild a paused cluster from a backup, if POD is the first pod of its StatefulSet, DIR is empty,
and every peer confirms that it has no cluster. The Helm chart runs this command before each node starts.`,
		Hidden: true,
		Args:   cobra.ExactArgs(3),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			pod := args[0]
			dir := filepath.Clean(args[1])
			location := args[2]
			reason, err := a.reasonToSkipRebuild(ctx, pod, dir, peers)
			if err != nil {
				return err
			}
			if reason != "" {
				a.out.Printf("skipped the rebuild, because %s\n", reason)
				return nil
			}

			path, cleanup, err := source.fetch(ctx, a, location)
			if err != nil {
				return err
			}
			defer cleanup()

			cfg := recovery.Config{
				Data:           dir,
				Backup:         path,
				Paused:         true,
				BackupIsLatest: source.isLatest(location),
				Version:        version(),
			}
			return a.rebuildAtomically(ctx, cfg, func(info *backupfile.Info) error {
				return a.checkFirstRebuild(ctx, location, info, ignored)
			})
		}),
	}

	cmd.Flags().StringSliceVar(&peers, "peers", nil, "`URLs` of all pods except the first")
	cmd.Flags().StringSliceVar(&ignored, "ignore-timelines", nil,
		"`timelines` of earlier rebuilds from the same state, whose changes you do not need")
	source.addFlags(cmd)
	return cmd
}

// reasonToSkipRebuild explains why the pod must not rebuild the cluster, or returns "" if it should.
// A rebuild requires that this is the first pod, that dir is empty, and that no peer belongs to a cluster.
// It waits until every peer has answered, because an unreachable peer may have newer data than the backup.
func (a *app) reasonToSkipRebuild(ctx context.Context, pod, dir string, peers []string) (string, error) {
	const needsEmptyVolumes = "; a rebuild needs new volumes for all pods"
	if !strings.HasSuffix(pod, "-0") {
		return "only the first pod rebuilds the cluster", nil
	}

	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if len(entries) > 0 {
		return dir + " is not empty" + needsEmptyVolumes, nil
	}

	cfg, err := a.loadClientConfig()
	if err != nil {
		return "", err
	}
	for {
		views, errs := fetchClusterViews(ctx, cfg, peers)
		for i, view := range views {
			isInCluster := view != nil && (view.ClusterID != "" || len(view.Servers) > 0)
			if isInCluster {
				return peers[i] + " already belongs to a cluster" + needsEmptyVolumes, nil
			}
		}

		err := errors.Join(errs...)
		if err == nil {
			return "", nil
		}
		a.out.StderrPrintf("waiting for the other pods to confirm that they have no data; they must be running and reachable from this pod:\n%v\n", err)
		if !ctxutil.Sleep(ctx, 3*time.Second) {
			return "", context.Cause(ctx)
		}
	}
}

// checkFirstRebuild returns an error if another cluster has already been rebuilt from the state that info
// describes, unless that cluster's timeline is in ignored.
//
// The Helm values that requested the earlier rebuild may still be set when the volumes are lost again.
// Rebuilding from the same state would then silently undo every change since the earlier rebuild.
func (a *app) checkFirstRebuild(ctx context.Context, source string, info *backupfile.Info, ignored []string) error {
	if !isContinuousBackup(source) {
		return nil
	}

	// The source may name one timeline, as LOCATION/CLUSTER_ID. Remove that part, to list the other timelines too.
	location, _, _ := strings.Cut(strings.TrimSuffix(source, "/"), "/"+info.ClusterID)
	store, err := a.openBackupStore(location)
	if err != nil {
		return err
	}
	ranges, err := archive.Ranges(ctx, store, nil)
	if len(ranges) == 0 {
		return err
	}

	for _, period := range slices.Backward(ranges) {
		// A BranchIndex of zero means that the point at which the timeline left its parent is unknown.
		mayBeSameState := period.Parent == info.ClusterID && (period.BranchIndex == info.AppliedIndex || period.BranchIndex == 0)
		if mayBeSameState && !slices.Contains(ignored, period.Timeline) {
			hint := "to keep them, set server.rebuild.from to " + location + "/" + period.Timeline + " and remove server.rebuild.at; " +
				"to leave them out, as after a drill, add the timeline to server.rebuild.ignoreTimelines"
			return exit.Failuref(hint, "timeline %s was already rebuilt from this backup, and has changes until %s", period.Timeline, period.To)
		}
	}
	return nil
}

// rebuildAtomically rebuilds the cluster in a staging directory, and renames it to cfg.Data once it is
// complete. If the pod is killed before that, cfg.Data is still empty, so the next start rebuilds again.
// check can reject the backup before the rebuild runs.
func (a *app) rebuildAtomically(ctx context.Context, cfg recovery.Config, check func(*backupfile.Info) error) error {
	dir := cfg.Data
	staging := dir + ".rebuilding"
	if err := os.RemoveAll(staging); err != nil {
		return err
	}

	a.out.StderrPrintf("creating the database\n")
	cfg.Data = staging
	rebuild, err := recovery.Open(ctx, cfg)
	if err != nil {
		return exit.Failuref("", "%s", err)
	}
	if err := check(rebuild.Backup); err != nil {
		_ = rebuild.Close()
		return err
	}

	a.warnBackupAnomalies(rebuild.Backup.Anomalies.Count)
	a.out.StderrPrintf("%s", dataRecencyText(rebuild))

	result, err := rebuild.Run(ctx)
	if err := errors.Join(err, rebuild.Close()); err != nil {
		return err
	}

	_ = os.Remove(dir) // Rename does not replace an empty directory
	if err := errors.Join(os.Rename(staging, dir), atomicfs.SyncDir(filepath.Dir(dir))); err != nil {
		return err
	}
	a.out.Printf("rebuilt the cluster as %s\n%s\n", result.ClusterID, clusterPausedText)
	return nil
}
