//go:build linux

package chaos

import (
	"context"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// clusterWatcher polls the cluster status of every node.
type clusterWatcher struct {
	cluster    *cluster
	violations *violationLog

	mu        sync.Mutex
	maxTerm   uint64
	pollCount int
}

func (w *clusterWatcher) highestTerm() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.maxTerm
}

// pollNode polls one node until ctx is done, and checks that its applied index never decreases
// while the same process is running.
func (w *clusterWatcher) pollNode(ctx context.Context, n *node) {
	var p *process
	var applied uint64
	for ctxutil.Sleep(ctx, 150*time.Millisecond) {
		now := n.process()
		if !now.alive() {
			continue
		}
		if now != p {
			p, applied = now, 0
		}
		st, err := w.cluster.fetchStatus(ctx, n)
		if err != nil || n.process() != p {
			continue
		}
		w.mu.Lock()
		w.pollCount++
		w.maxTerm = max(w.maxTerm, st.Term)
		w.mu.Unlock()
		if st.Applied < applied {
			w.violations.add(6, "the applied index of %s decreased from %d to %d", n.name, applied, st.Applied)
		}
		applied = max(applied, st.Applied)
	}
}

// leaderLogPattern matches the line that a node logs when it becomes the leader.
var leaderLogPattern = regexp.MustCompile(`msg="this node became the leader".*\bterm=(\d+)`)

// checkOneLeaderPerTerm checks in the nodes' logs that no term had two leaders. It returns the
// number of terms that had a leader.
func checkOneLeaderPerTerm(nodes []*node, l *violationLog) (terms int) {
	by := map[string]string{}
	for _, n := range nodes {
		text, err := os.ReadFile(n.logFile)
		if err != nil {
			l.add(6, "%v", err)
			continue
		}
		for _, m := range leaderLogPattern.FindAllStringSubmatch(string(text), -1) {
			if other, ok := by[m[1]]; ok {
				l.add(6, "%s and %s were both the leader in term %s", other, n.name, m[1])
			}
			by[m[1]] = n.name
		}
	}
	if len(by) == 0 {
		l.add(6, "no node logged that it became the leader")
	}
	return len(by)
}

// Faults append these markers to the log of a stopped node.
const (
	corruptedMarker = "=== corrupted a file"
	wipedMarker     = "=== deleted the data directory"
)

const snapshotInstalledMessage = `msg="snapshot installed"`

// checkNoQuarantine checks in the nodes' logs that only corruption made a node quarantine its
// database. Such a node fetches the leader's database, so no other check detects the loss.
func checkNoQuarantine(nodes []*node, l *violationLog) {
	for _, n := range nodes {
		text, err := os.ReadFile(n.logFile)
		if err != nil {
			l.add(6, "%v", err)
		}
		if line := findUnexplainedQuarantine(string(text)); line != "" {
			l.add(6, "%s quarantined a database that no fault had corrupted: %s", n.name, line)
		}
	}
}

// findUnexplainedQuarantine returns the first line of a node's log that reports a quarantine while
// the node's files were intact, or "" if there is none.
//
// A node may detect corruption many restarts later. Its files count as intact again only after a
// wipe, or after a quarantine and then a snapshot installation. An installation alone is not
// enough, because the corruption may be in the Raft log.
func findUnexplainedQuarantine(log string) string {
	var isCorrupted, isResyncing bool
	for line := range strings.Lines(log) {
		switch {
		case strings.Contains(line, corruptedMarker):
			isCorrupted = true
			isResyncing = false
		case strings.Contains(line, wipedMarker), isResyncing && strings.Contains(line, snapshotInstalledMessage):
			isCorrupted = false
			isResyncing = false
		case strings.Contains(line, "deleted a quarantined database"):
			// A node prunes earlier quarantines after it has caught up.
		case strings.Contains(line, "quarantine"):
			if !isCorrupted {
				return strings.TrimSpace(line)
			}
			isResyncing = isResyncing || strings.Contains(line, "database quarantined and replaced")
		}
	}
	return ""
}

// countSnapshotInstalls counts the snapshot installations in the nodes' logs.
func countSnapshotInstalls(nodes []*node) (count int) {
	for _, n := range nodes {
		text, err := os.ReadFile(n.logFile)
		if err == nil {
			count += strings.Count(string(text), snapshotInstalledMessage)
		}
	}
	return count
}

// lastLines returns the last n lines of a file, joined into one line.
func lastLines(file string, n int) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], " ⏎ ")
}
