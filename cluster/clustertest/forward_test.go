package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/command"
)

// newSynctestSubtestRunner returns a function that runs a subtest in a synctest bubble.
func newSynctestSubtestRunner(t *testing.T) func(name string, test func(t *testing.T)) {
	return func(name string, test func(t *testing.T)) {
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}

func TestForward(t *testing.T) {
	t.Parallel()
	run := newSynctestSubtestRunner(t)
	run("a follower reads its own writes", func(t *testing.T) {
		c := Start(t, Config{})
		for i, f := range c.AwaitFollowers() {
			for j := range 10 {
				payload := fmt.Sprint(i*10 + j)
				results, err := f.Propose(t.Context(), NewSubmitItem(payload, ""))
				if err != nil {
					t.Fatal(err)
				}
				if jobs := f.FakeMachine.JobPayloads(); !slices.Contains(jobs, payload) || jobs[results[0].Job-1] != payload {
					t.Fatalf("%s has jobs %v, which lack the acknowledged job %d", f.ID, jobs, results[0].Job)
				}
			}
		}
		c.AwaitConvergence()
	})

	run("a large call is split into several requests", func(t *testing.T) {
		c := Start(t, Config{})
		f := c.AwaitFollowers()[0]
		var items []command.Item
		for i := range 500 {
			items = append(items, NewSubmitItem(fmt.Sprintf("%q", strconv.Itoa(i)+strings.Repeat(" ", 10_000)), ""))
		}
		results, err := f.Propose(t.Context(), items...)
		if err != nil || len(results) != len(items) {
			t.Fatalf("got %d results, %v; want one result per item", len(results), err)
		}
		jobs := f.FakeMachine.JobPayloads()
		for i, r := range results {
			if want := fmt.Sprintf("%q", strconv.Itoa(i)+strings.Repeat(" ", 10_000)); jobs[r.Job-1] != want {
				t.Fatalf("item %d has the wrong payload %.20s", i, jobs[r.Job-1])
			}
		}
		c.AwaitConvergence()
	})

	run("writes and reads do not wait for Raft's commit timer", func(t *testing.T) {
		c := Start(t, Config{})
		c.Net.SetAllLinkFaults(LinkFaults{Delay: time.Millisecond})
		l, start := c.AwaitLeader(), time.Now()
		for _, f := range c.AwaitFollowers() {
			for range 10 {
				c.MustProposeWithRetry(f, NewSubmitItem("1", ""))
				c.MustProposeWithRetry(l, NewSubmitItem("2", ""))
				index, err := f.ReadIndex(t.Context())
				if applied, _ := l.FakeMachine.AppliedPosition(); err != nil || index != applied {
					t.Errorf("ReadIndex = %d, %v; want the leader's applied index %d", index, err, applied)
				}
			}
		}
		// The calls must not wait for Raft's commit timer, which would add up to 100 ms to each
		// call. The test runs in virtual time, so the speed of the machine does not matter.
		if took := time.Since(start); took > 400*time.Millisecond {
			t.Errorf("20 rounds of writes and reads took %s, want at most 400ms", took)
		}
	})

	run("concurrent calls are batched and each gets its own results", func(t *testing.T) {
		c := Start(t, Config{})
		f := c.AwaitFollowers()[0]
		c.Net.SetAllLinkFaults(LinkFaults{Delay: 5 * time.Millisecond})
		var all sync.WaitGroup
		for i := range 500 {
			all.Go(func() {
				items := []command.Item{NewSubmitItem(fmt.Sprintf("%d-a", i), ""), NewSubmitItem(fmt.Sprintf("%d-b", i), "")}
				results, err := f.Propose(t.Context(), items...)
				if err != nil {
					t.Error(err)
					return
				}
				jobs := f.FakeMachine.JobPayloads()
				if len(results) != 2 || jobs[results[0].Job-1] != fmt.Sprintf("%d-a", i) || jobs[results[1].Job-1] != fmt.Sprintf("%d-b", i) {
					t.Errorf("call %d received the wrong results: %+v", i, results)
				}
			})
		}
		all.Wait()
		if n := c.CallCount("cluster.propose"); n > 20 {
			t.Errorf("500 calls used %d requests, want at most 20", n)
		}
	})

	run("a call larger than an entry is committed", func(t *testing.T) {
		c := Start(t, Config{})
		f := c.AwaitFollowers()[0]
		var items []command.Item
		for i := range 5000 {
			items = append(items, NewSubmitItem(strconv.Itoa(i), ""))
		}
		results, err := f.Propose(t.Context(), items...)
		if err != nil || len(results) != 5000 {
			t.Fatal(len(results), err)
		}
		for i, p := range f.FakeMachine.JobPayloads() {
			if p != strconv.Itoa(i) {
				t.Fatalf("the job at position %d has the wrong payload %s", i, p)
			}
		}
	})

	run("invalid and empty calls are handled locally", func(t *testing.T) {
		c := Start(t, Config{})
		f := c.AwaitFollowers()[0]
		if _, err := f.Propose(t.Context(), NewSubmitItem("1", string(make([]byte, command.MaxRequestIDBytes+1)))); job.KindOf(err) != job.Invalid {
			t.Errorf("long request ID: got %v, want a validation error", err)
		}
		if results, err := f.Propose(t.Context()); results != nil || err != nil {
			t.Errorf("Propose without items = %v, %v; want nil, nil", results, err)
		}
	})

	run("a call waits a limited time for a leader", func(t *testing.T) {
		c := Start(t, Config{})
		l := c.AwaitLeader()
		f := c.AwaitFollowers()[0]
		l.Crash()
		start := time.Now()
		if _, err := f.Propose(t.Context(), NewSubmitItem("1", "")); err != nil {
			t.Fatalf("Propose failed after %s: %v", time.Since(start), err)
		}
		for _, n := range c.Nodes {
			if n != f && n.Node != nil {
				n.Crash()
			}
		}
		c.await("the follower lost its leader", func() bool { return f.Leader() == "" })
		start = time.Now()
		if _, err := f.Propose(t.Context(), NewSubmitItem("2", "")); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("Propose without a quorum returned %v, want ErrNotLeader", err)
		}
		if _, err := f.ReadIndex(t.Context()); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("ReadIndex without a quorum returned %v, want ErrNotLeader", err)
		}
		if took := time.Since(start); took < 9*time.Second || took > 11*time.Second { // measured on synctest's virtual clock
			t.Errorf("the two calls took %s, want about 10s", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.Propose(ctx, NewSubmitItem("3", "")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Propose with a deadline returned %v, want DeadlineExceeded", err)
		}
	})

	run("an in-flight call has an unknown outcome if the leader fails", func(t *testing.T) {
		c := Start(t, Config{})
		l := c.AwaitLeader()
		f := c.AwaitFollowers()[0]
		release := l.FakeMachine.BlockApply()
		got := make(chan error, 1)
		go func() {
			_, err := f.Propose(t.Context(), NewSubmitItem("in flight", ""))
			got <- err
		}()
		synctest.Wait()
		c.Net.Isolate(l.ID)
		release()
		if err := <-got; !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Errorf("Propose returned %v, want ErrOutcomeUnknown", err)
		}
		// Wait until the follower knows the new leader. Otherwise, it would forward the next call
		// to the old leader, and that call's outcome would be unknown too.
		c.await("another node became the leader", func() bool { return f.Leader() != "" && f.Leader() != l.ID })
		if _, err := f.Propose(t.Context(), NewSubmitItem("after", "")); err != nil {
			t.Error(err)
		}
		c.Net.Heal()
		c.AwaitConvergence()
	})

	// This helper submits a job with a request ID, and isolates the leader before the leader can
	// respond. It checks that the call succeeds after the failover, and that exactly one job was
	// created.
	once := func(t *testing.T, c *Cluster, on, leader *Node) {
		t.Helper()
		release := leader.FakeMachine.BlockApply()
		got := make(chan error, 1)
		go func() {
			_, err := on.Propose(t.Context(), NewSubmitItem("in flight", "once"))
			got <- err
		}()
		synctest.Wait()
		c.Net.Isolate(leader.ID)
		c.AwaitLeader(leader)
		release()
		synctest.Wait() // let the old leader respond while it is isolated, so that the response is lost
		c.Net.Heal()
		if err := <-got; err != nil {
			t.Error(err)
		}
		c.AwaitConvergence()
		if jobs := on.FakeMachine.JobPayloads(); !slices.Equal(jobs, []string{"in flight"}) {
			t.Errorf("got jobs %v, want exactly one", jobs)
		}
	}
	run("a forwarded call with a request ID is retried if the leader fails", func(t *testing.T) {
		c := Start(t, Config{})
		l := c.AwaitLeader()
		once(t, c, c.AwaitFollowers()[0], l)
	})
	run("a local call with a request ID is retried if the node loses leadership", func(t *testing.T) {
		c := Start(t, Config{})
		l := c.AwaitLeader()
		c.Net.Isolate(l.ID)
		once(t, c, l, l)
	})

	run("the outcome stays unknown if the retry also fails", func(t *testing.T) {
		c := Start(t, Config{})
		l := c.AwaitLeader()
		f := c.AwaitFollowers()[0]
		defer l.FakeMachine.BlockApply()()
		got := make(chan error, 1)
		go func() {
			_, err := f.Propose(t.Context(), NewSubmitItem("in flight", "once"))
			got <- err
		}()
		synctest.Wait()
		for _, n := range c.Nodes {
			if n != f {
				c.Net.Isolate(n.ID)
			}
		}
		if err := <-got; !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Errorf("Propose returned %v, want ErrOutcomeUnknown", err)
		}
		c.Net.Heal()
	})

	run("a hung leader does not block calls after a new one is elected", func(t *testing.T) {
		c := Start(t, Config{})
		l := c.AwaitLeader()
		f := c.AwaitFollowers()[0]
		defer l.FakeMachine.BlockApply()()
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				if _, err := f.Propose(t.Context(), NewSubmitItem(fmt.Sprint(i), "")); err != nil && !errors.Is(err, job.ErrOutcomeUnknown) {
					t.Errorf("Propose returned %v, want nil or ErrOutcomeUnknown", err)
				}
			})
		}
		synctest.Wait()
		// Block only Raft's traffic, so that the forwarded requests keep waiting for a response.
		c.Net.SetRaftBlocked(l.ID, true)
		all.Wait()
		if _, err := f.Propose(t.Context(), NewSubmitItem("after", "")); err != nil {
			t.Error(err)
		}
		c.Net.SetRaftBlocked(l.ID, false)
	})

	run("a leader's commands are committed in its term or not at all", func(t *testing.T) {
		terms := make(chan context.Context, 8)
		c := Start(t, Config{Configure: func(_ int, cfg *cluster.Config) {
			cfg.OnLeadership = func(ctx context.Context, _ uint64) error { terms <- ctx; <-ctx.Done(); return nil }
		}})
		l := c.AwaitLeader()
		ctx := <-terms
		c.MustProposeWithRetry(l, NewSubmitItem("1", ""))
		if _, err := l.ProposeInTerm(ctx, NewSubmitItem("2", "")); err != nil {
			t.Error(err)
		}
		f := c.AwaitFollowers()[0]
		if _, err := f.ProposeInTerm(ctx, NewSubmitItem("3", "")); !errors.Is(err, job.ErrNotLeader) {
			t.Errorf("Propose with a leader's context on a follower returned %v, want ErrNotLeader", err)
		}
		c.Net.Isolate(l.ID)
		c.AwaitLeader(l)
		<-ctx.Done()
		if _, err := l.ProposeInTerm(ctx, NewSubmitItem("4", "")); err == nil {
			t.Error("a deposed leader's command was committed")
		}
		c.Net.Heal()
		c.AwaitConvergence()
	})

	run("every node is notified of leader changes", func(t *testing.T) {
		var mu sync.Mutex
		leaderChanges := map[string][]string{}
		c := Start(t, Config{BeforeRun: func(n *Node) {
			n.OnLeaderChange(func(id string) {
				mu.Lock()
				defer mu.Unlock()
				leaderChanges[n.ID] = append(leaderChanges[n.ID], id)
			})
		}})
		first := c.AwaitLeader()
		c.AwaitFollowers()
		c.Net.Isolate(first.ID)
		second := c.AwaitLeader(first)
		c.Net.Heal()
		c.await("all nodes agreed on the second leader", func() bool {
			for _, n := range c.Nodes {
				if n.Node.Leader() != second.ID {
					return false
				}
			}
			return true
		})
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		for id, list := range leaderChanges {
			if !slices.Contains(list, first.ID) || list[len(list)-1] != second.ID {
				t.Errorf("%s observed leaders %v, want %s and then %s", id, list, first.ID, second.ID)
			}
		}
	})
}
