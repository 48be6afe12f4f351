//go:build long

package featuretest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/recovery"
)

// TestSuggestionsForRecovery makes a recovery fail in various ways, and then follows the advice in
// each error message.
func TestSuggestionsForRecovery(t *testing.T) {
	t.Parallel()
	asOwner := suggestion{"run `orrery cluster recover --data (\\S+)` as that user, for example with `sudo -u (\\S+)`", recoverAsNamedUser}
	const staleNode = "is more recent than this node"
	runSuggestionCases(t, []suggestionCase{
		{"as root", 1, provokeRecoveryAsRoot(removeFiles("raft")), "belong to the user", asOwner},
		{"as root, node.json missing", 1, provokeRecoveryAsRoot(removeFiles("node.json")), "belong to the user", asOwner},
		{
			"newer rescue file, another node recovered", 3, provokeRecoveryBehindRescueFile, staleNode,
			suggestion{`recover a node that is at least as recent`, (*incident).recoverMostRecent},
		},
		{
			"newer rescue file, restored", 3, provokeRecoveryBehindRescueFile, staleNode,
			suggestion{"rebuild the cluster from the most recent rescue file: " + rebuildStepsPattern, restoreMostRecentRescueFile},
		},
		{"IDs exhausted", 1, func(in *incident) string {
			in.stop(in.nodes...)
			in.queryStoppedDatabase(in.nodes[0].dataDir, "UPDATE meta SET last_id = (1 << 48) - 1")
			return fmt.Sprint(recoverDir(in.t.Context(), in.nodes[0].dataDir))
		}, "too few IDs", suggestion{"rebuild the cluster from an earlier backup with `orrery cluster recover --from-backup`", (*incident).rebuildFromLatestBackup}},
		{"rebuild interrupted before the installation", 1, provokeInterruptedRebuild(false), "did not finish", suggestion{
			"run `orrery cluster recover --data (\\S+) --from-backup FILE` again", func(in *incident, m []string) {
				in.must(runRecovery(in.t.Context(), recovery.Config{Data: m[1], Backup: filepath.Join(m[1]+".old", incidentBackupPath)}))
				in.start(in.nodes...)
			},
		}},
		{"rebuild interrupted after the installation", 1, provokeInterruptedRebuild(true), "no node.json", suggestRecoverAnyNode},
		{"rebuild from a backup that is older than a rescue file", 1, func(in *incident) string {
			in.submit(in.nodes[0])
			provokeMovedLogDir(in)
			dir := in.nodes[0].dataDir
			in.must(os.Rename(dir, dir+".lost"))
			return fmt.Sprint(runRecovery(in.t.Context(), recovery.Config{Data: dir, Backup: filepath.Join(dir+".lost", incidentBackupPath)}))
		}, "is more recent than the backup", suggestion{`pass the most recent rescue file to --from-backup`, restoreMostRecentRescueFile}},
	})
}

func recoverDir(ctx context.Context, dir string) error {
	return runRecovery(ctx, recovery.Config{Data: dir})
}

func runRecovery(ctx context.Context, cfg recovery.Config) error {
	r, err := recovery.Open(ctx, cfg)
	if err != nil {
		return err
	}
	_, err = r.Run(ctx)
	return errors.Join(err, r.Close())
}

// provokeInterruptedRebuild leaves the files that a crash would leave just before or just after a
// rebuild installs the database, and returns the node's startup error.
func provokeInterruptedRebuild(installed bool) func(*incident) string {
	return damageAllNodes(func(in *incident, dir string) {
		in.moveAside(dir)
		r, err := recovery.Open(in.t.Context(), recovery.Config{Data: dir + ".crashed", Backup: filepath.Join(dir+".old", incidentBackupPath)})
		in.must(err)
		in.runCommand("cp", "-a", dir+".crashed", dir)
		in.must(r.Close())
		if installed {
			in.must(os.Rename(filepath.Join(dir, datadir.RebuildDir), filepath.Join(dir, datadir.DatabaseDir)))
		}
	})
}

// recoveryRole recovers a data directory, or rebuilds it if its argument names a backup.
var recoveryRole = defineRole("recovery", func(ctx context.Context, cfg childConfig) error {
	return runRecovery(ctx, recovery.Config{Data: cfg.Data, Backup: cfg.Args[0]})
})

// provokeRecoveryAsRoot tries to recover a damaged data directory that belongs to another user. The
// dry run must succeed and the real recovery must fail. Neither may change the directory.
func provokeRecoveryAsRoot(d damageFunc) func(*incident) string {
	return func(in *incident) string {
		dir := in.nodes[0].dataDir
		in.stop(in.nodes...)
		d(in, dir)
		makeRootOwned(".")(in, dir)
		in.removeCause()
		checkUnchanged := WatchTree(in.t, dir)
		r, err := recovery.Open(in.t.Context(), recovery.Config{Data: dir, DryRun: true})
		in.must(err)
		in.must(r.Close())
		message := in.openRecoveryExpectingError(in.nodes[0])
		checkUnchanged()
		return message
	}
}

// recoverAsNamedUser recovers the directory in match[1] as the user in match[2], which has the
// format of sudo's -u option. It then starts the node.
func recoverAsNamedUser(in *incident, match []string) {
	in.recoverAsUser(match[2], match[1], "")
}

// recoverAsUser recovers dir as sudoUser, or rebuilds it if backup is set. It then starts the node.
func (in *incident) recoverAsUser(sudoUser, dir, backup string) {
	uid := strings.Trim(sudoUser, "'#")
	if u, err := user.Lookup(sudoUser); err == nil {
		uid = u.Uid
	}
	id, err := strconv.Atoi(uid)
	in.must(err)
	child := spawnChild(in.t, withRole(recoveryRole, backup), withData(dir), withUID(id))
	if !child.WaitExit(testTimeout) || child.ExitErr != nil {
		in.t.Fatalf("the recovery failed:\n%s", child.stderr)
	}
	in.start(in.nodes[0])
}

// provokeRecoveryBehindRescueFile runs a recovery on a node whose data is older than a rescue file,
// and returns the resulting error text. The first node, which is recovered, lacks an acknowledged
// job. The second node has saved a rescue file that contains the job. The third node is intact.
func provokeRecoveryBehindRescueFile(in *incident) string {
	lagging, rescued, intact := in.nodes[0], in.nodes[1], in.nodes[2]
	in.stop(lagging)
	in.submit(rescued)
	in.moveAside(filepath.Join(rescued.dataDir, "raft"))
	rescued.waitForOutput("can no longer keep its data")
	<-rescued.Exited
	in.stop(intact)
	in.runCommand("sh", "-c", `cp "$0"/orrery-rescue-*/*.db "$1"`, filepath.Dir(rescued.dataDir), filepath.Dir(lagging.dataDir))
	return fmt.Sprint(recoverDir(in.t.Context(), lagging.dataDir))
}
