//go:build long

package featuretest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestNodeServesTenThousandWatchers(t *testing.T) {
	with2GiB := func(c *childConfig) { c.Memory = 2 << 30 }
	t.Run("agent on the same node", func(t *testing.T) {
		n := newLowMemoryNode(t, with2GiB)
		checkWatcherCapacity(t, n, n)
	})
	t.Run("agent on another node", func(t *testing.T) {
		c := newLowMemoryCluster(t, with2GiB)
		c.leaderNode.setLease(time.Minute)
		checkWatcherCapacity(t, c.follower, c.leaderNode)
		c.leaderNode.checkWithinMemory("the agent's node")
	})
}

func checkWatcherCapacity(t *testing.T, n, agentNode *lowMemoryNode) {
	const watchers, jobs = 10_000, 5000
	finish := startWatchedAgent(t, agentNode.httpAddr, jobs)
	n.submitUntilAccepted(jobs, 128, `{"type":"story"}`)
	streams := make([]*resumingWatch, watchers)
	forEach := func(check func(i int) error) {
		runConcurrently(watchers, 256, func(i int) {
			if t.Failed() {
				return
			}
			if err := check(i - 1); err != nil {
				t.Errorf("watcher %d: %v", i, err)
			}
		})
	}
	forEach(func(i int) (err error) {
		streams[i], err = n.openWatch(n.ackedJobIDs[i%jobs])
		return err
	})
	forEach(func(i int) error { return streams[i].scanForAll(`"running"`, `"percent":50`, `{"data":"first"}`) })

	const idle = 10 * time.Second
	before := n.metricValue("process_cpu_seconds_total")
	time.Sleep(idle)
	t.Logf("idle: %.0f%% of a core, RSS %d MiB, heap %.0f MiB, stacks %.0f MiB", 100*(n.metricValue("process_cpu_seconds_total")-before)/idle.Seconds(),
		n.memoryBytes("VmRSS")>>20, n.metricValue("go_memstats_heap_alloc_bytes")/(1<<20), n.metricValue("go_memstats_stack_inuse_bytes")/(1<<20))
	n.submitUntilAccepted(len(n.ackedJobIDs)+10, 1, submissionJSON("none", job.MaxPayloadBytes))

	finish()
	forEach(func(i int) error {
		return streams[i].scanForAll(`{"data":"last"}`, fmt.Sprintf(`{"state":"completed","result":%d}`, n.ackedJobIDs[i%jobs]))
	})
	n.checkWithinMemory("after all watchers ended")
}

// startWatchedAgent starts an agent whose jobs stop halfway until finish is called.
func startWatchedAgent(t *testing.T, addr string, slots int) (finish func()) {
	halfway, finish := context.WithCancel(t.Context())
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + addr}, Slots: slots, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	agent.Handle(a, "story", func(_ context.Context, j *agent.Job[job.JSON]) (job.ID, error) {
		j.Progress(50, "")
		err := j.Send("first")
		<-halfway.Done()
		return j.ID, errors.Join(err, j.Send("last"))
	})
	var running sync.WaitGroup
	running.Go(func() { a.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return finish
}

// resumingWatch reconnects like a browser's EventSource. A follower ends its streams if it falls a few
// seconds behind the leader, which happens on a slow machine when all jobs finish together.
type resumingWatch struct {
	node        *lowMemoryNode
	token       string
	conn        net.Conn
	lines       *bufio.Scanner
	lastEventID string
	reconnects  int
}

func (n *lowMemoryNode) openWatch(id job.ID) (*resumingWatch, error) {
	token, err := n.client.WatchTokens.Create(n.t.Context(), api.WatchTokenRequest{Job: id, Output: true, Result: true})
	if err != nil {
		return nil, err
	}
	w := &resumingWatch{node: n, token: token.Token}
	return w, w.connect()
}

func (w *resumingWatch) connect() error {
	// HTTP/1.0 has no chunked encoding.
	c, err := w.node.dialAndSend("GET /v1/watch?token=" + w.token + " HTTP/1.0\r\nLast-Event-ID: " + w.lastEventID + "\r\n\r\n")
	if err != nil {
		return err
	}
	if err := c.SetDeadline(time.Now().Add(5 * time.Minute)); err != nil {
		return err
	}
	// Wait for the response. Otherwise, unauthenticated connections pile up on a busy node, which evicts them.
	w.conn, w.lines = c, bufio.NewScanner(c)
	if !w.lines.Scan() || !strings.HasSuffix(w.lines.Text(), "200 OK") {
		return errors.Join(fmt.Errorf("unexpected response %q", w.lines.Text()), w.lines.Err())
	}
	return nil
}

// scanForAll reads until each text has appeared in a line.
func (w *resumingWatch) scanForAll(texts ...string) error {
	for {
		for w.lines.Scan() {
			line := w.lines.Text()
			if id, ok := strings.CutPrefix(line, "id: "); ok {
				w.lastEventID = id
			}
			texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(line, text) })
			if len(texts) == 0 {
				return nil
			}
		}
		if w.lines.Err() != nil || w.reconnects == 3 {
			return errors.Join(fmt.Errorf("the stream ended without %q", texts), w.lines.Err())
		}
		w.conn.Close()
		w.reconnects++
		if err := w.connect(); err != nil {
			return fmt.Errorf("reconnect for %q: %w", texts, err)
		}
	}
}
