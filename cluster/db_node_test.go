package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// countingMachine counts the entries that are applied and the copies that are made of the database.
type countingMachine struct {
	*fsm.Machine
	appliedEntryCount atomic.Int64
	snapshotCopies    atomic.Int64
}

func (c *countingMachine) CopyDatabaseTo(ctx context.Context, path string) (int64, error) {
	c.snapshotCopies.Add(1)
	return c.Machine.CopyDatabaseTo(ctx, path)
}

func (c *countingMachine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	c.appliedEntryCount.Add(int64(len(entries)))
	return c.Machine.Apply(entries)
}

// dbNode is a node with a real state machine.
type dbNode struct {
	*Node
	machine        *countingMachine
	becameLeader   chan struct{}
	done           chan struct{} // closed when Node.Run has returned
	stop           func() error
	expectRunError bool // Run is expected to return an error
}

// startDBNode runs a node on a real state machine in dir.
func startDBNode(t testing.TB, dir string, change func(*Config)) *dbNode {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	n := &dbNode{becameLeader: make(chan struct{}, 64), done: make(chan struct{})}
	cfg := Config{
		ID: "n1", LogDir: filepath.Join(dir, "raft"), Version: "test", Log: log,
		OnLeadership: func(ctx context.Context, _ uint64) error { n.becameLeader <- struct{}{}; <-ctx.Done(); return nil },
	}
	if change != nil {
		change(&cfg)
	}
	m, err := OpenOrQuarantineMachine(t.Context(), fsm.Config{Dir: filepath.Join(dir, "db"), Log: log}, cfg.LogDir, cfg.ID, cfg.Transport == nil)
	if err != nil {
		t.Fatal(err)
	}
	n.machine = &countingMachine{Machine: m}
	cfg.Machine = n.machine
	if n.Node, err = New(cfg); err != nil {
		t.Fatal(errors.Join(err, m.Close()))
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	flush, endFlush := context.WithCancel(context.WithoutCancel(t.Context()))
	var flushed sync.WaitGroup
	var nodeErr, machineErr error
	flushed.Go(func() { machineErr = m.Run(flush) })
	go func() { defer close(n.done); nodeErr = n.Run(ctx) }()
	n.stop = sync.OnceValue(func() error {
		cancel()
		<-n.done
		endFlush()
		flushed.Wait()
		return errors.Join(nodeErr, machineErr, m.Close())
	})
	t.Cleanup(func() {
		if err := n.stop(); err != nil && !n.expectRunError {
			t.Error(err)
		}
	})
	return n
}

func (n *dbNode) awaitLeadership(t testing.TB) {
	t.Helper()
	select {
	case <-n.becameLeader:
	case <-n.done:
		t.Fatal(n.stop())
	}
}

// testSpec returns a valid job spec with the given payload.
func testSpec(payload string) model.Spec {
	return model.Spec{Type: "noop", Queue: "default", Payload: job.JSON(payload), Priority: 4, MaxAttempts: 5}
}

func validSubmitItem(payload string) command.Item {
	return command.Item{Command: &command.Submit{Spec: testSpec(payload)}}
}

func TestRestartWithRealDatabase(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		node := startDBNode(t, dir, nil)
		node.awaitLeadership(t)
		results, err := node.Propose(t.Context(), validSubmitItem("1"), validSubmitItem("2"))
		if err != nil {
			t.Fatal(err)
		}
		if err := node.stop(); err != nil {
			t.Fatal(err)
		}
		node = startDBNode(t, dir, nil)
		node.awaitLeadership(t)
		if n := node.machine.appliedEntryCount.Load(); n != 0 {
			t.Errorf("replayed %d entries, want 0", n)
		}
		for i, r := range results {
			j, err := node.machine.Job(t.Context(), r.Job)
			if err != nil || string(j.Payload) != fmt.Sprint(i+1) {
				t.Errorf("job %d: %+v, %v", r.Job, j, err)
			}
		}
		if index, err := node.ReadIndex(t.Context()); err != nil || index < results[1].Index {
			t.Errorf("ReadIndex = %d, %v", index, err)
		}
	})
}

const childDataDirEnv = "ORRERY_TEST_CLUSTER_DIR"

// TestKilledProcessChild is the child process that TestKilledProcessKeepsAcknowledgedJobs kills. It
// submits jobs and prints the ID and payload of each acknowledged job.
func TestKilledProcessChild(t *testing.T) {
	dir := os.Getenv(childDataDirEnv)
	if dir == "" {
		t.Skip("runs as a child of TestKilledProcessKeepsAcknowledgedJobs only")
	}
	n := startDBNode(t, dir, func(cfg *Config) { cfg.SnapshotThresholdBytes, cfg.LogWriteTimeout = 32<<10, time.Hour })
	n.awaitLeadership(t)
	var out sync.Mutex
	var wg sync.WaitGroup
	for c := range 8 {
		wg.Go(func() {
			for i := 0; !n.lifecycle.isClosed(); i++ {
				payload := fmt.Sprintf(`"%d-%d-%d"`, os.Getpid(), c, i)
				results, err := n.Propose(t.Context(), validSubmitItem(payload))
				if err != nil { // the node rejects new jobs while it is overloaded
					time.Sleep(time.Millisecond)
					continue
				}
				out.Lock()
				fmt.Printf("ack %d %s\n", results[0].Job, payload)
				out.Unlock()
			}
		})
	}
	wg.Wait()
}

func TestKilledProcessKeepsAcknowledgedJobs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	acked := map[job.ID]string{}
	for round := range testenv.NormalOrLong(2, 4) {
		runAndKillChild(t, dir, acked, 200*(round+1))
		synctest.Test(t, func(t *testing.T) {
			n := startDBNode(t, dir, nil)
			n.awaitLeadership(t)
			for id, payload := range acked {
				j, err := n.machine.Job(t.Context(), id)
				if err != nil || string(j.Payload) != payload {
					t.Fatalf("round %d: job %d was acknowledged with payload %s, but reading it returned %+v, %v", round, id, payload, j, err)
				}
			}
		})
	}
}

// runAndKillChild runs TestKilledProcessChild in dir and kills it after n jobs have been
// acknowledged.
func runAndKillChild(t *testing.T, dir string, acked map[job.ID]string, n int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestKilledProcessChild$")
	cmd.Env = append(os.Environ(), childDataDirEnv+"="+dir)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	got, other := 0, ""
	for lines.Scan() {
		var id job.ID
		var payload string
		if _, err := fmt.Sscanf(lines.Text(), "ack %d %s", &id, &payload); err != nil {
			other += lines.Text() + "\n"
			continue
		}
		acked[id] = payload
		if got++; got == n {
			if err := cmd.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
	}
	_ = cmd.Wait() // returns an error because the child was killed
	if got < n {
		t.Fatalf("the child exited after %d of %d jobs: %s%s", got, n, other, stderr.String())
	}
}
