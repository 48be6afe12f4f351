//go:build long

package featuretest

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/server/recovery"
)

const refusesEmptyCluster = "will not start an empty cluster"

// TestSuggestionsAfterRestartWithoutData deletes the data directories of running nodes and restarts
// the nodes with unchanged flags, as a service manager would.
func TestSuggestionsAfterRestartWithoutData(t *testing.T) {
	t.Parallel()
	rebuild := suggestion{"rebuild the cluster from the most recent rescue file of any node .*: " + rebuildStepsPattern, func(in *incident, m []string) {
		for _, n := range in.nodes {
			in.must(os.MkdirAll(n.dataDir, 0o700)) // incident.rebuild expects a directory to move aside
		}
		restoreMostRecentRescueFile(in, m)
	}}
	startEmpty := suggestion{"move each node's rescue files to another directory and restart the nodes", func(in *incident, _ []string) {
		in.stop(in.nodes...)
		for _, n := range in.nodes {
			in.moveRescueFiles(n, in.t.TempDir())
		}
		clear(in.ackedJobTypes)
		in.start(in.nodes...)
	}}
	runSuggestionCases(t, []suggestionCase{
		{"three nodes, rebuilt", 3, provokeRestartWithoutData, refusesEmptyCluster, rebuild},
		{"one node, started empty", 1, provokeRestartWithoutData, refusesEmptyCluster, startEmpty},
		{"three nodes, started empty", 3, provokeRestartWithoutData, refusesEmptyCluster, startEmpty},
		{"one node, first started with --bootstrap-expect 1", 1, func(in *incident) string {
			n := in.nodes[0]
			in.deleteDataWhileRunning(n)
			n.spawn(withBootstrapExpect(1))
			n.waitUntilUnready(refusesEmptyCluster)
			n.stop()
			return in.startExpectingError(n)
		}, refusesEmptyCluster, rebuild},
		{"three nodes, only one with a rescue file", 3, func(in *incident) string {
			in.deleteDataWhileRunning(in.nodes[0])
			for _, n := range in.nodes[1:] {
				n.Kill()
				in.must(os.RemoveAll(n.dataDir))
			}
			in.spawn(in.nodes...)
			in.nodes[0].waitUntilUnready(refusesEmptyCluster)
			for _, n := range in.nodes[1:] {
				n.testCluster.eventually("the bootstrap is blocked", func() (bool, string) {
					_, body := n.probeReadyz()
					return strings.Contains(body, refusesEmptyCluster) || strings.Contains(body, "found the 3 nodes"), body
				})
			}
			_, body := in.nodes[0].probeReadyz()
			return body
		}, refusesEmptyCluster, rebuild},
		{"other nodes intact", 3, func(in *incident) string {
			n := in.nodes[0]
			in.deleteDataWhileRunning(n)
			in.stop(in.nodes...)
			in.spawn(n)
			n.waitUntilUnready(refusesEmptyCluster)
			_, body := n.probeReadyz()
			return body
		}, refusesEmptyCluster, suggestion{"start them and let this node join", func(in *incident, _ []string) {
			in.start(in.nodes[1:]...)
			waitForNodesReady(in.t, in.nodes[0])
		}}},
	})
}

func (in *incident) deleteDataWhileRunning(nodes ...*testNode) {
	in.t.Helper()
	in.checkJobs()
	for _, n := range nodes {
		// Rename first, so that the node cannot create a file while the directory is being deleted.
		in.must(os.Rename(n.dataDir, n.dataDir+".deleted"))
	}
	for _, n := range nodes {
		n.waitForOutput("can no longer keep its data")
		<-n.Exited
		in.must(os.RemoveAll(n.dataDir + ".deleted"))
	}
}

func (in *incident) moveRescueFiles(n *testNode, to string) {
	in.t.Helper()
	in.runCommand("sh", "-c", `mv "$0"/orrery-rescue-* "$1"`, filepath.Dir(n.dataDir), to)
}

// provokeRestartWithoutData returns the startup error of a single node, or a /readyz response.
func provokeRestartWithoutData(in *incident) string {
	first := in.nodes[0]
	in.deleteDataWhileRunning(in.nodes...)
	if len(in.nodes) == 1 {
		message := in.startExpectingError(first)
		if _, err := os.Stat(first.dataDir); err == nil {
			in.t.Error("the failed start created the data directory")
		}
		return message
	}
	in.spawn(in.nodes...)
	for _, n := range in.nodes {
		n.waitUntilUnready(refusesEmptyCluster)
	}
	ctx, cancel := context.WithTimeout(in.t.Context(), 3*time.Second)
	defer cancel()
	if j, err := first.client.Submit(ctx, api.Submission{Type: "none"}); err == nil {
		in.t.Fatalf("an empty cluster issued the job ID %d", j.ID)
	}
	_, body := first.probeReadyz()
	return body
}

// TestSuggestionsForRebuild follows the advice for mistakes during a rebuild from a backup.
func TestSuggestionsForRebuild(t *testing.T) {
	t.Parallel()
	const laterCluster = "which was recovered or rebuilt from cluster"
	useRescueFile := suggestion{"rebuild the cluster from the most recent rescue file: " + rebuildStepsPattern, restoreMostRecentRescueFile}
	const recoverFirst = "if the cluster that you keep has lost its majority or reports second_cluster, first stop it and run `orrery cluster recover` on its most recent node"
	runSuggestionCases(t, []suggestionCase{
		{"rescue file of a later cluster", 1, provokeRebuildBehindLaterCluster(""), laterCluster, useRescueFile},
		{"rescue file of a later cluster, other data directory", 1, provokeRebuildBehindLaterCluster("-other"), laterCluster, useRescueFile},
		{"rescue file of an empty cluster", 1, provokeRebuildBehindEmptyCluster, "has no known relation", suggestion{
			"move that rescue file to another directory and run the command again",
			func(in *incident, _ []string) {
				n := in.nodes[0]
				in.moveRescueFiles(n, in.t.TempDir())
				in.must(runRecovery(in.t.Context(), recovery.Config{Data: n.dataDir, Backup: filepath.Join(n.dataDir+".lost", incidentBackupPath)}))
				in.start(n)
			},
		}},
		{"old node returns, rebuilt cluster kept", 3, provokeOldNodeAfterRebuild, "belongs to another cluster", suggestion{
			"stop the nodes of the unwanted cluster, move their data directories aside and start them with --join and without --bootstrap-expect",
			func(in *incident, _ []string) {
				in.stop(in.nodes[2])
				in.rejoin(in.nodes[2], in.nodes[0])
				in.rejoin(in.nodes[1], in.nodes[0])
			},
		}},
		{"old node returns, old cluster kept", 3, provokeOldNodeAfterRebuild, "belongs to another cluster", suggestion{recoverFirst, func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.recoverNode(in.nodes[2])
		}}},
		{"second cluster kept, old nodes join it", 3, func(in *incident) string {
			provokeSecondCluster(in)
			in.nodes[0].waitForConflict("belongs to another cluster")
			in.must(os.RemoveAll(in.nodes[0].dataDir + ".old"))
			return conflictsText(in, in.nodes[0])
		}, "belongs to another cluster", suggestion{recoverFirst, func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.recoverNode(in.nodes[0])
		}}},
		{"second cluster abandoned", 3, func(in *incident) string {
			acked := maps.Clone(in.ackedJobTypes)
			defer func() { in.ackedJobTypes = acked }()
			return provokeSecondCluster(in)
		}, "this node has started a new cluster", suggestion{
			`make sure that a majority of its members are running, .* move its data directory aside and start it with --join \S+ and without --bootstrap-expect`,
			func(in *incident, _ []string) {
				waitForNodesReady(in.t, in.nodes[1:]...)
				in.stop(in.nodes[0])
				in.must(os.RemoveAll(in.nodes[0].dataDir + ".old"))
				in.rejoin(in.nodes[0], in.nodes[1])
			},
		}},
	})
}

// provokeRebuildBehindLaterCluster recovers a node, which changes its cluster ID, and makes it save
// a rescue file. It returns the error from a rebuild that uses a backup from before the recovery.
// The suffix is appended to the path of the directory to rebuild.
func provokeRebuildBehindLaterCluster(suffix string) func(*incident) string {
	return func(in *incident) string {
		n, backup := in.nodes[0], filepath.Join(in.t.TempDir(), "backup.db")
		in.must(os.Rename(filepath.Join(n.dataDir, incidentBackupPath), backup))
		in.stop(n)
		in.recoverNode(n)
		in.submit(n)
		in.deleteDataWhileRunning(n)
		n.dataDir += suffix
		return fmt.Sprint(runRecovery(in.t.Context(), recovery.Config{Data: n.dataDir, Backup: backup}))
	}
}

// provokeRebuildBehindEmptyCluster replaces a cluster with an empty one, which then saves a rescue
// file. It returns the error from a rebuild that uses the first cluster's backup.
func provokeRebuildBehindEmptyCluster(in *incident) string {
	n, acked := in.nodes[0], in.ackedJobTypes
	defer func() { in.ackedJobTypes = acked }()
	in.stop(n)
	in.must(os.Rename(n.dataDir, n.dataDir+".lost"))
	in.ackedJobTypes = maps.Clone(acked)
	clear(in.ackedJobTypes)
	in.start(n)
	in.deleteDataWhileRunning(n)
	return fmt.Sprint(runRecovery(in.t.Context(), recovery.Config{Data: n.dataDir, Backup: filepath.Join(n.dataDir+".lost", incidentBackupPath)}))
}

// provokeOldNodeAfterRebuild rebuilds the first node and then starts the third with its old data.
// The rebuilt node must stay ready. The function returns the conflicts that it reports.
func provokeOldNodeAfterRebuild(in *incident) string {
	rebuilt := in.nodes[0]
	in.checkJobs()
	in.stop(in.nodes...)
	in.must(os.Rename(rebuilt.dataDir, rebuilt.dataDir+".lost"))
	in.must(runRecovery(in.t.Context(), recovery.Config{Data: rebuilt.dataDir, Backup: filepath.Join(rebuilt.dataDir+".lost", incidentBackupPath)}))
	in.start(rebuilt)
	in.spawn(in.nodes[2])
	rebuilt.waitForConflict("belongs to another cluster")
	if ready, body := rebuilt.probeReadyz(); !ready {
		in.t.Fatalf("the old node stopped the rebuilt cluster: %s", body)
	}
	return conflictsText(in, rebuilt)
}

func conflictsText(in *incident, n *testNode) string {
	in.t.Helper()
	c, err := n.fetchClusterInfo()
	in.must(err)
	var conflicts []string
	for _, m := range c.Members {
		conflicts = append(conflicts, m.Conflicts...)
	}
	return strings.Join(conflicts, "\n")
}
