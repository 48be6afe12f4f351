//go:build linux

package chaos

import (
	"context"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
)

// clusterWatcher asks all nodes again and again how they see the cluster.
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

// pollNode watches one node until ctx ends.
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
			w.violations.add(6, "%s had applied %d and then %d", n.name, applied, st.Applied)
		}
		applied = max(applied, st.Applied)
	}
}

// leaderLogPattern is the line that a node logs at the start of a term.
var leaderLogPattern = regexp.MustCompile(`msg="this node leads".*\bterm=(\d+)`)

// checkOneLeaderPerTerm reads from the nodes' logs who has led in which term.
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
				l.add(6, "%s and %s both led in term %s", other, n.name, m[1])
			}
			by[m[1]] = n.name
		}
	}
	if len(by) == 0 {
		l.add(6, "no node says in its log that it leads")
	}
	return len(by)
}

// countSnapshotInstalls counts how often a node was given the database of another, as their logs say.
func countSnapshotInstalls(nodes []*node) (count int) {
	for _, n := range nodes {
		text, err := os.ReadFile(n.logFile)
		if err == nil {
			count += strings.Count(string(text), `msg="snapshot installed"`)
		}
	}
	return count
}

// lastLines returns the end of a log.
func lastLines(file string, n int) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], " ⏎ ")
}
