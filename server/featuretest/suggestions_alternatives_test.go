//go:build long

package featuretest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// TestSuggestionsForUnusableInput follows the advice for a data directory that cannot
// be created, and for a diverged backup.
func TestSuggestionsForUnusableInput(t *testing.T) {
	t.Parallel()
	runSuggestionCases(t, []suggestionCase{
		{"cannot be created, another directory chosen", 3, provokeUncreatableDataDirOfNewNode, "cannot be created", suggestion{
			`for a new node, you can instead choose another directory with --data DIR`, func(in *incident, _ []string) {
				n, home := in.nodes[0], in.t.TempDir()
				in.runCommand("chown", "65534", home)
				n.dataDir = filepath.Join(home, "data")
				in.start(n)
				in.awaitVoters(n)
			},
		}},
		{"diverged backup, another one used", 1, func(in *incident) string {
			in.loseDataDir()
			return in.rebuildExpectingError(in.createDivergedBackup())
		}, "may contain incorrect data", suggestRebuildAgain(`use another backup if you have one`)},
	})
}

// TestSuggestionsToIgnoreRescueFile moves a rescue file away in order to continue from older data.
// The cluster must keep every job in that older data.
func TestSuggestionsToIgnoreRescueFile(t *testing.T) {
	t.Parallel()
	const (
		laterCluster   = "which was recovered or rebuilt from cluster"
		continueAnyway = "to continue anyway, first move the rescue file to another directory"
	)
	recoverAnyway := func(in *incident, _ []string) {
		in.moveRescueFiles(in.nodes[0], in.t.TempDir())
		in.recoverNode(in.nodes[0])
	}
	runSuggestionCases(t, []suggestionCase{
		{"later cluster, rebuilt anyway", 1, func(in *incident) string {
			in.loseLaterCluster()
			in.removeCause = func() { in.moveRescueFiles(in.nodes[0], in.t.TempDir()) }
			return in.rebuildExpectingError(in.lostBackup())
		}, laterCluster, suggestUndoAndRebuild(continueAnyway)},
		{"later cluster, recovered anyway", 1, func(in *incident) string {
			dir := in.nodes[0].dataDir
			in.loseLaterCluster()
			in.must(os.Rename(dir+".lost", dir))
			return fmt.Sprint(recoverDir(in.t.Context(), dir))
		}, laterCluster, suggestion{continueAnyway, recoverAnyway}},
		{"newer rescue file, recovered anyway", 3, func(in *incident) string {
			acked := maps.Clone(in.ackedJobTypes)
			defer func() { in.ackedJobTypes = acked }()
			return provokeRecoveryBehindRescueFile(in)
		}, "is more recent than this node", suggestion{`to recover this node anyway, first move the file to another directory`, recoverAnyway}},
	})
}

// TestSuggestionsAfterLargerLoss follows the advice for a cluster in which only a minority of the
// nodes have their data, and for a cluster that loses its data for the second time.
func TestSuggestionsAfterLargerLoss(t *testing.T) {
	t.Parallel()
	const lostFiles = "can no longer keep its data"
	useEarlierCluster := suggestion{
		`If this cluster started empty after an earlier loss, .* move them to another directory, and use the earlier cluster's rescue file or backup instead`, rebuildEarlierCluster,
	}
	runSuggestionCases(t, []suggestionCase{
		{"minority recovered", 3, func(in *incident) string {
			wiped := in.nodes[:2]
			in.deleteDataWhileRunning(wiped...)
			in.stop(in.nodes...)
			in.spawn(wiped...)
			for _, n := range wiped {
				n.waitUntilUnready(refusesEmptyCluster)
			}
			_, body := wiped[0].probeReadyz()
			return body
		}, refusesEmptyCluster, suggestion{"if they are a minority, see `orrery cluster recover --help`", func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.recoverNode(in.nodes[2])
		}}},
		{"minority older than a rescue file", 3, func(in *incident) string {
			in.stop(in.nodes[2])
			in.submit(in.nodes[0])
			for id := range in.ackedJobTypes {
				in.nodes[0].waitForJob(id)
			}
			in.stop(in.nodes[1])
			removeFiles("raft", "db")(in, in.nodes[1].dataDir)
			return provokeMovedLogDir(in)
		}, lostFiles, suggestion{
			"unless a rescue file is more recent.* If a rescue file is the most recent copy, .* rebuild the cluster from the most recent rescue file: " + rebuildStepsPattern,
			restoreMostRecentRescueFile,
		}},
		{"started empty, earlier backup used", 1, func(in *incident) string {
			in.loseDataDir()
			in.start(in.nodes...)
			return provokeMovedLogDir(in)
		}, lostFiles, useEarlierCluster},
		{"started empty, earlier rescue file used", 3, func(in *incident) string {
			in.deleteDataWhileRunning(in.nodes...)
			in.must(os.MkdirAll(filepath.Dir(in.lostBackup()), 0o700))
			in.must(os.Rename(in.onlyRescueFile(), in.lostBackup()))
			for _, n := range in.nodes {
				in.moveRescueFiles(n, in.t.TempDir())
			}
			in.start(in.nodes...)
			return provokeMovedLogDir(in)
		}, lostFiles, useEarlierCluster},
	})
}

// provokeUncreatableDataDirOfNewNode runs the cluster as another user, and replaces the first node
// with a new one whose data directory that user cannot create.
func provokeUncreatableDataDirOfNewNode(in *incident) string {
	in.stop(in.nodes...)
	for _, n := range in.nodes {
		makeRootOwned(".")(in, n.dataDir)
		in.removeCause()
	}
	key := in.nodes[0].testCluster.keyFile
	in.runCommand("chown", "65534", key)
	in.runCommand("chmod", "755", filepath.Dir(key))
	in.start(in.nodes[1:]...)
	in.loseDataDir()
	return in.startExpectingError(in.nodes[0])
}

// createDivergedBackup returns the path of a backup that was created during a divergence alarm.
// Call it after loseDataDir.
func (in *incident) createDivergedBackup() string {
	in.t.Helper()
	backup := filepath.Join(in.t.TempDir(), "diverged.db")
	m, err := fsm.Open(in.t.Context(), fsm.Config{Dir: filepath.Join(in.nodes[0].dataDir+".lost", datadir.DatabaseDir)})
	in.must(err)
	m.SetDivergenceAlarm(true)
	in.must(errors.Join(m.BackupFromWriter(in.t.Context(), backup, time.Now(), "test"), m.Close()))
	return backup
}

// loseLaterCluster recovers the first node, which changes its cluster ID, and makes it save a
// rescue file. The data directory from before the recovery remains where loseDataDir puts it.
func (in *incident) loseLaterCluster() {
	in.t.Helper()
	n := in.nodes[0]
	in.loseDataDir()
	in.runCommand("cp", "-a", n.dataDir+".lost", n.dataDir)
	in.recoverNode(n)
	in.deleteDataWhileRunning(n)
}

// rebuildEarlierCluster moves away the rescue files of the cluster that started empty, and rebuilds
// the earlier cluster from lostBackup.
func rebuildEarlierCluster(in *incident, _ []string) {
	in.stop(in.nodes...)
	for _, n := range in.nodes {
		in.moveAside(n.dataDir)
	}
	in.moveRescueFiles(in.nodes[0], in.t.TempDir())
	in.rebuildFirstNode(in.lostBackup())
	in.start(in.nodes[1:]...)
}
