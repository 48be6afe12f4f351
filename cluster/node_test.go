package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// testNode is a running node with a fake state machine.
type testNode struct {
	*Node
	machine      *machinetest.Machine
	leaderTermCh chan uint64 // receives the term of each OnLeadership call
	stop         func() error
}

func newSubmitItem(payload string) command.Item {
	return command.Item{Command: &command.Submit{Spec: model.Spec{Type: "t", Payload: job.JSON(payload)}}}
}

// newTestLogger returns a logger that writes to the test's output.
func newTestLogger(t testing.TB) *slog.Logger {
	t.Helper()
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// startNode starts a node, which is standalone unless cfg has a Transport.
func startNode(t testing.TB, cfg Config) *testNode {
	t.Helper()
	if cfg.ID == "" {
		cfg.ID = "n1"
	}
	if cfg.LogDir == "" {
		cfg.LogDir = t.TempDir()
	}
	m, ok := cfg.Machine.(*machinetest.Machine)
	if !ok {
		m = machinetest.New(nil)
		cfg.Machine = m
	}
	if cfg.Log == nil {
		cfg.Log = newTestLogger(t)
	}
	node := &testNode{machine: m, leaderTermCh: make(chan uint64, 16)}
	lead := cfg.OnLeadership
	cfg.OnLeadership = func(ctx context.Context, term uint64) error {
		node.leaderTermCh <- term
		if lead != nil {
			return lead(ctx, term)
		}
		<-ctx.Done()
		return nil
	}
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	node.Node = n
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stopped := false
	node.stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-done
	}
	t.Cleanup(func() {
		if err := node.stop(); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return node
}

// awaitLeadership waits until the node becomes the leader, and returns the term.
func (tn *testNode) awaitLeadership(t testing.TB) uint64 {
	t.Helper()
	select {
	case term := <-tn.leaderTermCh:
		return term
	case <-t.Context().Done():
		t.Fatal("the test ended before the node became the leader")
		return 0
	case <-tn.lifecycle.done:
		t.Fatal("the node stopped before it became the leader")
		return 0
	}
}

func (tn *testNode) mustPropose(t testing.TB, items ...command.Item) []command.Result {
	t.Helper()
	results, err := tn.Propose(t.Context(), items...)
	if err != nil {
		t.Fatal(err)
	}
	return results
}

func numberedPayloads(from, to int) []string {
	var p []string
	for i := from; i <= to; i++ {
		p = append(p, strconv.Itoa(i))
	}
	return p
}

func TestNode(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "an empty directory bootstraps a single-node cluster", func(t *testing.T) {
		n := startNode(t, Config{Version: "v1"})
		term := n.awaitLeadership(t)
		if !n.IsLeader() {
			t.Error("IsLeader is false during OnLeadership")
		}
		results := n.mustPropose(t, newSubmitItem("1"), newSubmitItem("2"))
		if len(results) != 2 || results[0].Job != 1 || results[1].Job != 2 {
			t.Errorf("got results %+v, want jobs 1 and 2", results)
		}
		st := n.Status()
		if st.ID != "n1" || st.State != "leader" || st.Leader != "n1" || st.Term != term || len(st.ClusterID) != 26 ||
			st.AppliedIndex != results[0].Index || st.CommitIndex != st.AppliedIndex || st.LastLogIndex != st.AppliedIndex || len(st.Servers) != 1 || !st.Servers[0].Voter {
			t.Errorf("unexpected status: %+v", st)
		}
		if n.machine.SchemaVersion() != schema.NewestSupportedVersion {
			t.Errorf("got schema version %d, want the newest", n.machine.SchemaVersion())
		}
		index, err := n.ReadIndex(t.Context())
		if err != nil || index != results[0].Index {
			t.Errorf("ReadIndex = %d, %v; want %d", index, err, results[0].Index)
		}
	})

	runSynctestCase(t, "a restart replays nothing and keeps everything", func(t *testing.T) {
		dir, disk := t.TempDir(), &machinetest.DurableState{}
		n := startNode(t, Config{LogDir: dir, Machine: machinetest.New(disk)})
		n.awaitLeadership(t)
		id := n.Status().ClusterID
		for i := range 50 {
			n.mustPropose(t, newSubmitItem(strconv.Itoa(i+1)))
		}
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
		n.machine.Flush()
		before, _ := n.machine.AppliedPosition()

		n = startNode(t, Config{LogDir: dir, Machine: machinetest.New(disk)})
		n.awaitLeadership(t)
		if appliedIndexes := n.machine.AppliedIndexes(); len(appliedIndexes) != 0 {
			t.Errorf("replayed %d entries, want 0", len(appliedIndexes))
		}
		if m, ok := n.machine.LatestSnapshotMarker(); !ok || m.Index != before {
			t.Errorf("LatestSnapshotMarker = %+v, %v; want index %d", m, ok, before)
		}
		n.mustPropose(t, newSubmitItem("51"))
		if got, want := fmt.Sprint(n.machine.JobPayloads()), fmt.Sprint(numberedPayloads(1, 51)); got != want {
			t.Errorf("got jobs %s, want %s", got, want)
		}
		if got := n.Status().ClusterID; got != id {
			t.Errorf("got cluster ID %s, want %s", got, id)
		}
	})

	runSynctestCase(t, "a restart replays the entries that the database lacks", func(t *testing.T) {
		dir, disk := t.TempDir(), &machinetest.DurableState{}
		n := startNode(t, Config{LogDir: dir, Machine: machinetest.New(disk)})
		n.awaitLeadership(t)
		n.mustPropose(t, newSubmitItem("1"))
		n.machine.Flush()
		n.mustPropose(t, newSubmitItem("2"))
		n.mustPropose(t, newSubmitItem("3"))
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
		n = startNode(t, Config{LogDir: dir, Machine: machinetest.New(disk)})
		n.awaitLeadership(t)
		if got := fmt.Sprint(n.machine.JobPayloads()); got != "[1 2 3]" {
			t.Errorf("got jobs %s, want [1 2 3]", got)
		}
		if appliedIndexes := n.machine.AppliedIndexes(); len(appliedIndexes) != 2 {
			t.Errorf("replayed %d entries, want 2", len(appliedIndexes))
		}
	})
}
