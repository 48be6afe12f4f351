package server

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	_ "modernc.org/sqlite" // lets the test run SQLite's integrity check itself
)

// TestNodeKilled repeatedly kills a node with SIGKILL while jobs are submitted, executed, retried
// and cancelled. Every acknowledged job must exist afterwards and must have finished exactly once.
func TestNodeKilled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*testTimeout)
	defer cancel()
	data, addr := newDataDir(t), processtest.FreeAddr(t)
	// Use a long lease, so that the agent can reconnect after each crash before the lease expires.
	// The agent then keeps its running jobs, and no attempt is lost.
	env := []string{dataDirEnv + "=" + data, httpAddrEnv + "=" + addr, leaseEnv + "=1m"}
	node := startChild(t, "node", env...)

	// A single agent outlives all restarts of the node.
	var executions atomic.Int64
	executed := make(chan struct{}, 1)
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + addr}, ID: "worker", Slots: 16})
	if err != nil {
		t.Fatal(err)
	}
	agent.Handle(a, "work", func(_ context.Context, j *agent.Job[int]) (int, error) {
		executions.Add(1)
		select {
		case executed <- struct{}{}:
		default:
		}
		if j.Args%10 == 0 && j.Attempt == 1 {
			return 0, errors.New("the first attempt of every tenth job fails")
		}
		return j.Args * 2, nil
	})
	agentCtx, stopAgent := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() {
		if err := a.Run(agentCtx); err != nil {
			t.Errorf("agent: %v", err)
		}
	})

	// The submitters keep running through every crash and record the acknowledged jobs.
	var mu sync.Mutex
	acked := map[job.ID]int{}
	acks := make(chan struct{}, 1<<16)
	submitCtx, stopSubmit := context.WithCancel(ctx)
	var submitters sync.WaitGroup
	for w := range 8 {
		c := newClient(t, addr)
		submitters.Go(func() {
			for n := w; submitCtx.Err() == nil; n += 8 {
				j, err := c.Submit(submitCtx, api.Submission{
					Type: "work", Payload: n, IdempotencyKey: fmt.Sprintf("key-%d", n),
					Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 10 * time.Millisecond},
				})
				if err != nil {
					continue // rejected, or the outcome is unknown
				}
				mu.Lock()
				acked[j.ID] = n
				mu.Unlock()
				if n%25 == 24 {
					_, _ = c.Cancel(submitCtx, j.ID, "every twenty-fifth")
				}
				select {
				case acks <- struct{}{}:
				default:
				}
			}
		})
	}
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 1))
	var restarts []time.Duration
	for i := range testenv.NormalOrLong(5, 30) {
		if i%5 == 4 {
			// Wait for the agent to reconnect, so that some crashes happen while jobs are running.
			select {
			case <-executed:
			default:
			}
			select {
			case <-executed:
			case <-ctx.Done():
				t.Fatal("timed out waiting for a job to run")
			}
		}
		for range 1 + random.IntN(200) {
			select {
			case <-acks:
			case <-ctx.Done():
				t.Fatalf("timed out waiting for a submission to be acknowledged; node log:\n%s", node.stderr)
			}
		}
		node.Kill()
		node = startChild(t, "node", env...)
		restarts = append(restarts, node.startupTime)
	}
	stopSubmit()
	submitters.Wait()

	c := newClient(t, addr)
	for id, n := range acked {
		j, err := c.Wait(ctx, id)
		if err != nil {
			t.Fatalf("wait for acknowledged job %d: %v", id, err)
		}
		switch {
		case j.State == job.Cancelled && n%25 == 24:
		case j.State == job.Completed && string(j.Result) == fmt.Sprint(n*2):
		default:
			t.Errorf("job %d (payload %d) is %s with result %s, %+v", id, n, j.State, j.Result, j.Error)
		}
	}
	ends := map[job.ID]int{}
	for e, err := range c.Events(ctx, client.EventOptions{After: new(job.EventID), NoFollow: true}) {
		if err != nil {
			t.Fatal(err)
		}
		if e.EndsJob() {
			ends[e.Job]++
		}
	}
	for id := range acked {
		if ends[id] != 1 {
			t.Errorf("job %d reached a terminal state %d times, want once", id, ends[id])
		}
	}
	stopAgent()
	background.Wait()
	node.stop()
	checkDatabaseIntegrity(t, data)
	slices.Sort(restarts)
	t.Logf("%d jobs acknowledged, %d executions; restart until ready: median %s, worst %s", len(acked), executions.Load(), restarts[len(restarts)/2], restarts[len(restarts)-1])
}

// checkDatabaseIntegrity runs SQLite's integrity check on the database of a stopped node.
func checkDatabaseIntegrity(t *testing.T, data string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(data, "db", "gen-*", "state.db"))
	if err != nil || len(files) != 1 {
		t.Fatalf("want one database, found %v, %v", files, err)
	}
	db, err := sql.Open("sqlite", "file:"+files[0]+"?mode=ro")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var result string
	if err := db.QueryRowContext(t.Context(), "PRAGMA integrity_check").Scan(&result); err != nil || result != "ok" {
		t.Fatalf("integrity_check: %s, %v", result, err)
	}
}

// TestAgentKilled kills an agent in the middle of a job. Another agent must complete the job.
func TestAgentKilled(t *testing.T) {
	t.Parallel()
	ctx := timeoutContext(t)
	addr := processtest.FreeAddr(t)
	startChild(t, "node", dataDirEnv+"="+newDataDir(t), httpAddrEnv+"="+addr)
	c := newClient(t, addr)
	file := filepath.Join(t.TempDir(), "go-on")

	first := startChild(t, "agent", httpAddrEnv+"="+addr, agentIDEnv+"=first")
	j, err := c.Submit(ctx, api.Submission{Type: "hold", Payload: holdPayload{file}})
	if err != nil {
		t.Fatal(err)
	}
	waitForEvent(ctx, t, c, j.ID, job.JobStarted)
	first.Kill()
	startChild(t, "agent", httpAddrEnv+"="+addr, agentIDEnv+"=second")
	waitForEvent(ctx, t, c, j.ID, job.JobLost)
	writeFile(t, file, "")
	if j, err = c.Wait(ctx, j.ID); err != nil {
		t.Fatal(err)
	}
	if j.State != job.Completed || string(j.Result) != `"second"` || j.Lost != 1 || j.Failures != 0 || len(j.Attempts) != 2 {
		t.Fatalf("got %s with %s, %d lost, %d failures, attempts %+v; want it completed by the second agent after one lost attempt", j.State, j.Result, j.Lost, j.Failures, j.Attempts)
	}
}

// TestAgentPaused stops an agent with SIGSTOP for longer than its lease. When the agent resumes,
// its late result must be rejected and must not change the job.
func TestAgentPaused(t *testing.T) {
	t.Parallel()
	ctx := timeoutContext(t)
	addr := processtest.FreeAddr(t)
	startChild(t, "node", dataDirEnv+"="+newDataDir(t), httpAddrEnv+"="+addr)
	c := newClient(t, addr)
	file := filepath.Join(t.TempDir(), "go-on")

	paused := startChild(t, "agent", httpAddrEnv+"="+addr, agentIDEnv+"=paused")
	j, err := c.Submit(ctx, api.Submission{Type: "hold", Payload: holdPayload{file}})
	if err != nil {
		t.Fatal(err)
	}
	waitForEvent(ctx, t, c, j.ID, job.JobStarted)
	paused.signal(sigstop)
	startChild(t, "agent", httpAddrEnv+"="+addr, agentIDEnv+"=healthy")
	waitForEvent(ctx, t, c, j.ID, job.JobLost)
	writeFile(t, file, "")
	ended, err := c.Wait(ctx, j.ID)
	if err != nil {
		t.Fatal(err)
	}
	if ended.State != job.Completed || string(ended.Result) != `"healthy"` {
		t.Fatalf("got %s with %s; want it completed by the healthy agent", ended.State, ended.Result)
	}
	paused.signal(sigcont)
	// Wait until the resumed agent is ready again, and then check that it has not changed the job.
	if err := waitForAgent(ctx, c, "paused"); err != nil {
		t.Fatal(err)
	}
	again, err := c.Get(ctx, j.ID)
	if err != nil {
		t.Fatal(err)
	}
	if again.Rev != ended.Rev || string(again.Result) != `"healthy"` || again.Attempts[0].Outcome != job.OutcomeLost {
		t.Fatalf("the late report of the paused agent changed the job: %+v, then %+v", ended, again)
	}
	paused.stop()
}

// waitForEvent waits until the job has an event of the given type.
func waitForEvent(ctx context.Context, t *testing.T, c *client.Client, id job.ID, want job.EventType) {
	t.Helper()
	for e, err := range c.Events(ctx, client.EventOptions{After: new(job.EventID), Jobs: []job.ID{id}}) {
		if err != nil {
			t.Fatalf("wait for %s of job %d: %v", want, id, err)
		}
		if e.Type == want {
			return
		}
	}
	t.Fatalf("the events of job %d ended without %s", id, want)
}

// waitForAgent waits until the agent is connected and ready.
func waitForAgent(ctx context.Context, c *client.Client, id string) error {
	for e, err := range c.Events(ctx, client.EventOptions{After: new(job.EventID)}) {
		if err != nil {
			return err
		}
		if e.Subject.Name != id || e.Type != job.AgentConnected && e.Type != job.AgentChanged {
			continue
		}
		if a, err := c.Agent(ctx, id); err == nil && a.Status == job.AgentReady {
			return nil
		}
	}
	return errors.New("the event stream ended")
}

// TestFullDisk fills a node's disk. The node must exit with a clear error, and must still have all
// acknowledged jobs when it restarts with free space.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount a small file system")
	}
	ctx := timeoutContext(t)
	disk := t.TempDir()
	if err := mountSmallDisk(ctx, t, disk, "48m"); err != nil {
		t.Skipf("cannot mount a small file system: %v", err)
	}
	addr := processtest.FreeAddr(t)
	env := []string{dataDirEnv + "=" + filepath.Join(disk, "data"), httpAddrEnv + "=" + addr, noDiskReserveEnv + "=1"}
	node := startChild(t, "node", env...)
	c := newClient(t, addr)
	var acked []job.ID
	payload := make([]byte, 256<<10)
	for range 1000 {
		shortCtx, cancel := context.WithTimeout(ctx, 20*time.Second)
		j, err := c.Submit(shortCtx, api.Submission{Type: "big", PayloadBytes: payload})
		cancel()
		if err != nil {
			break
		}
		acked = append(acked, j.ID)
	}
	select {
	case <-node.Exited:
	case <-ctx.Done():
		t.Fatalf("the node did not exit on a full disk after %d jobs; node log:\n%s", len(acked), node.stderr)
	}
	if node.ExitErr == nil || !containsAll(node.stderr.String(), "full", "space") {
		t.Fatalf("the node exited with %v, want an error about the full disk:\n%s", node.ExitErr, node.stderr)
	}
	if testenv.IsLongRun() {
		acked = append(acked, checkStartupOnFullDisk(ctx, t, disk, addr, env, payload)...)
	}
	if err := growMount(ctx, disk, "512m"); err != nil {
		t.Fatal(err)
	}
	node = startChild(t, "node", env...)
	for _, id := range acked {
		if _, err := c.Get(ctx, id); err != nil {
			t.Fatalf("get acknowledged job %d: %v", id, err)
		}
	}
	node.stop()
	checkDatabaseIntegrity(t, filepath.Join(disk, "data"))
	t.Logf("all %d jobs of 256 KiB that were acknowledged before the disk filled up have survived", len(acked))
}

// checkStartupOnFullDisk starts a new node and an existing node on a full disk, and checks that
// each reports the full disk. The existing node may accept some jobs before it runs out of space
// again. checkStartupOnFullDisk returns the IDs of those jobs.
func checkStartupOnFullDisk(ctx context.Context, t *testing.T, disk, addr string, env []string, payload []byte) (acked []job.ID) {
	t.Helper()
	c := newClient(t, addr)
	filler := filepath.Join(disk, "filler")
	if err := os.WriteFile(filler, make([]byte, 64<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
	empty := []string{dataDirEnv + "=" + filepath.Join(disk, "new"), httpAddrEnv + "=" + addr}
	if output := runUntilStartupError(ctx, t, empty...); !containsAll(output, "full", "space") {
		t.Errorf("a new node did not report the full disk:\n%s", output)
	}
	// The existing node may manage to start on the full disk, because its files can contain unused
	// space. Keep submitting jobs, so that a file has to grow and the node reports the full disk.
	writing, stopWriting := context.WithCancel(ctx)
	var writer sync.WaitGroup
	writer.Go(func() {
		for writing.Err() == nil {
			j, err := c.Submit(writing, api.Submission{Type: "big", PayloadBytes: payload})
			if err == nil {
				acked = append(acked, j.ID)
			}
		}
	})
	output := runUntilStartupError(ctx, t, env...)
	stopWriting()
	writer.Wait()
	if !containsAll(output, "full", "space") {
		t.Errorf("an existing node did not report the full disk:\n%s", output)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	return acked
}
