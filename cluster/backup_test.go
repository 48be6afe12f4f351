package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// backUpBetweenSubmissions submits jobs, takes a backup and submits more jobs. It returns the
// backup's path and the IDs of both sets of jobs.
func backUpBetweenSubmissions(t *testing.T, c *dbCluster) (path string, before, after []job.ID) {
	t.Helper()
	for i := range 8 {
		before = append(before, c.submitJob(t, 0, fmt.Sprint(i)))
	}
	n := c.node(c.awaitLeaderIndex(t))
	if _, err := n.Propose(t.Context(), command.Item{Command: &command.Dispatch{Job: before[0], Assign: command.Assignment{Agent: "a", Session: "s", Node: "n1"}}}); err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "backup.db")
	if info, err := n.Backup(t.Context(), path); err != nil || info.SizeBytes == 0 {
		t.Fatal(info, err)
	}
	for i := range 2 {
		after = append(after, c.submitJob(t, 0, fmt.Sprint(100+i)))
	}
	return path, before, after
}

// assertRestored checks that every running node has the jobs in before and none of the jobs in
// after.
func (c *dbCluster) assertRestored(t *testing.T, before, after []job.ID) {
	t.Helper()
	c.verifyReplicasEqual(t)
	for i := range c.nodes {
		n := c.node(i)
		if n == nil {
			continue
		}
		for k, id := range before {
			j, err := n.machine.Job(t.Context(), id)
			if err != nil || string(j.Payload) != fmt.Sprint(k) {
				t.Fatalf("node %d, job %d: %+v, %v", i, id, j, err)
			}
		}
		for _, id := range after {
			if _, err := n.machine.Job(t.Context(), id); !errors.Is(err, job.ErrJobNotFound) {
				t.Fatalf("node %d still has job %d: %v", i, id, err)
			}
		}
	}
}

func TestRestore(t *testing.T) {
	t.Parallel()
	for _, through := range testenv.NormalOrLong([]string{"follower"}, []string{"leader", "follower"}) {
		runSynctestCase(t, "into the running cluster through the "+through, func(t *testing.T) {
			c := newDBCluster(t, 3, 1, withShortLog)
			path, before, after := backUpBetweenSubmissions(t, c)
			l := c.awaitLeaderIndex(t)
			offline := (l + 1) % 3
			if through == "follower" {
				c.stop(t, offline) // this node misses the restore
			}
			at := c.node(l)
			if through == "follower" {
				at = c.node((l + 2) % 3)
			}
			id := c.node(l).Status().ClusterID
			for len(c.node(l).becameLeader) > 0 {
				<-c.node(l).becameLeader
			}
			if _, err := at.Restore(t.Context(), path, RestoreOptions{}); err != nil {
				t.Fatal(err)
			}
			c.node(l).awaitLeadership(t) // the leader's services restart after the restore
			next := c.submitJob(t, l, "1000")
			if last := after[len(after)-1]; next <= last {
				t.Errorf("the last job before the restore has ID %d, but a new job got ID %d", last, next)
			}
			if c.node(offline) == nil {
				c.start(t, offline)
			}
			c.assertRestored(t, before, after)
			if got := at.Status().ClusterID; got != id {
				t.Errorf("got cluster ID %q, want %q", got, id)
			}
			c.addVoter(t, 3) // the new node receives a snapshot
			c.assertRestored(t, before, after)
			// The restored state survives a restart of all nodes.
			for i := range c.nodes {
				c.stop(t, i)
			}
			for i := range c.nodes {
				c.start(t, i)
			}
			c.submitJob(t, 0, "1001")
			c.assertRestored(t, before, after)
			for i := range c.nodes {
				if st := c.node(i).Status(); st.FirstLogIndex > st.SnapshotIndex+1 {
					t.Errorf("node %d has a gap between its snapshot and its log: %+v", i, st)
				}
			}
		})
	}

	runSynctestCase(t, "twice in a row", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, withShortLog)
		path, before, after := backUpBetweenSubmissions(t, c)
		for i := range 2 {
			l := c.awaitLeaderIndex(t)
			// Restore must not wait for the previous restore's snapshot to expire before it sends
			// the new snapshot to the followers. The old snapshot expires after
			// SnapshotLogRetention, so allow only half of that time.
			ctx, cancel := context.WithTimeout(t.Context(), c.node(l).cfg.SnapshotLogRetention/2)
			if _, err := c.node(l).Restore(ctx, path, RestoreOptions{}); err != nil {
				t.Fatalf("restore %d: %v", i, err)
			}
			cancel()
			after = append(after, c.submitJob(t, l, fmt.Sprint(2000+i)))
		}
		c.verifyReplicasEqual(t)
		if _, err := c.node(0).machine.Job(t.Context(), after[len(after)-2]); !errors.Is(err, job.ErrJobNotFound) {
			t.Errorf("reading a job from before the second restore: got %v, want ErrJobNotFound", err)
		}
		c.assertRestored(t, before, after[:len(after)-1])
	})

	runSynctestCase(t, "into a new, empty cluster", func(t *testing.T) {
		old := newDBCluster(t, 1, 0, nil)
		path, before, _ := backUpBetweenSubmissions(t, old)
		c := newDBCluster(t, 3, 1, withShortLog)
		l := c.awaitLeaderIndex(t)
		if _, err := c.node(l).Restore(t.Context(), path, RestoreOptions{MayMoveFile: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(path); err == nil {
			t.Error("the backup was copied instead of moved")
		}
		if c.node(l).Status().ClusterID == old.node(0).Status().ClusterID {
			t.Error("the new cluster took over the cluster ID of the backup")
		}
		c.assertRestored(t, before, nil)
		j, err := c.node(l).machine.Job(t.Context(), before[0])
		if err != nil {
			t.Fatal(err)
		}
		// The job's next fencing token must be higher than the one in the backup.
		fence := j.Fence
		if _, err := c.node(l).Propose(t.Context(),
			command.Item{Command: &command.FinishAttempt{Job: j.ID, Fence: fence, Outcome: job.OutcomeLost, NextState: job.Pending}},
			command.Item{Command: &command.Dispatch{Job: j.ID, Assign: command.Assignment{Agent: "b", Session: "s", Node: "n1"}}}); err != nil {
			t.Fatal(err)
		}
		if j, err = c.node(l).machine.Job(t.Context(), j.ID); err != nil || j.Fence <= fence {
			t.Errorf("the fencing token changed from %d to %d, want an increase (error: %v)", fence, j.Fence, err)
		}
		c.addVoter(t, 3)
		c.assertRestored(t, before, nil)
	})

	runSynctestCase(t, "on a standalone node", func(t *testing.T) {
		dir := t.TempDir()
		n := startDBNode(t, dir, nil)
		c := &dbCluster{nodes: []*dbNode{n}}
		n.awaitLeadership(t)
		path, before, after := backUpBetweenSubmissions(t, c)
		if _, err := n.Restore(t.Context(), path, RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		n.awaitLeadership(t)
		c.submitJob(t, 0, `"x"`)
		c.assertRestored(t, before, after)
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
		n = startDBNode(t, dir, nil)
		c.nodes[0] = n
		n.awaitLeadership(t)
		c.assertRestored(t, before, after)
		if got := n.machine.appliedEntryCount.Load(); got != 1 { // only the VerifyState command from verifyReplicasEqual is expected
			t.Errorf("replayed %d entries, want 0", got-1)
		}
	})

	runSynctestCase(t, "while the node is shutting down", func(t *testing.T) {
		dir := t.TempDir()
		var n *dbNode
		n = startDBNode(t, dir, func(cfg *Config) {
			cfg.failpoint = func(step string) error {
				if step == "announced" {
					go n.stop()
					<-n.runCtx().Done()
				}
				return nil
			}
		})
		c := &dbCluster{nodes: []*dbNode{n}}
		n.awaitLeadership(t)
		path, before, after := backUpBetweenSubmissions(t, c)
		_, _ = n.Restore(t.Context(), path, RestoreOptions{}) // the outcome may be unknown
		// A concurrent call to stop waits for a mutex, which would keep the clock from advancing.
		<-n.done
		if err := n.stop(); err != nil {
			t.Error(err)
		}
		n = startDBNode(t, dir, nil)
		c.nodes[0] = n
		n.awaitLeadership(t)
		c.assertRestored(t, before, after)
	})

	runSynctestCase(t, "an invalid file changes nothing", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		path, before, after := backUpBetweenSubmissions(t, c)
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		bad := filepath.Join(t.TempDir(), "bad")
		for _, b := range [][]byte{nil, []byte("hello hello hello hello"), content[:len(content)/2]} {
			if err := os.WriteFile(bad, b, 0o600); err != nil {
				t.Fatal(err)
			}
			for i := range c.nodes {
				if _, err := c.node(i).Restore(t.Context(), bad, RestoreOptions{}); job.KindOf(err) != job.Invalid {
					t.Errorf("node %d: got %v, want a validation error", i, err)
				}
			}
		}
		for _, id := range append(before, after...) {
			if _, err := c.node(0).machine.Job(t.Context(), id); err != nil {
				t.Error(err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.node(0).Restore(ctx, path, RestoreOptions{}); err == nil {
			t.Error("Restore succeeded with a cancelled context")
		}
		c.verifyReplicasEqual(t)
	})

	for _, by := range []string{"the log", "a snapshot"} {
		runSynctestCase(t, "an unreplicated restore is discarded when the new leader sends "+by, func(t *testing.T) {
			var c *dbCluster
			c = newDBCluster(t, 3, 0, func(i int, cfg *Config) {
				if by == "the log" { // restore just past the end of the log, so that the other nodes' logs can grow to the snapshot's index
					cfg.nextCounterBase = func(known uint64, _ time.Time) (uint64, error) { return known + 1, nil }
				}
				cfg.failpoint = func(step string) error {
					if step == "restore" {
						c.setRaftIsolated(i, true) // the leader does not notice yet that it is isolated, so it continues the restore
					}
					return nil
				}
			})
			path, before, after := backUpBetweenSubmissions(t, c)
			l := c.awaitLeaderIndex(t)
			if _, err := c.node(l).Restore(t.Context(), path, RestoreOptions{}); !errors.Is(err, job.ErrOutcomeUnknown) {
				t.Fatalf("Restore returned %v, want ErrOutcomeUnknown", err)
			}
			if _, err := c.node(l).machine.Job(t.Context(), after[0]); err == nil {
				t.Fatal("the isolated leader did not restore the backup")
			}
			next := c.awaitLeaderIndex(t, l)
			var more job.ID
			if by == "the log" {
				more = c.submitJob(t, next, `"more"`)
			}
			c.setRaftIsolated(l, false)
			if by == "a snapshot" { // in this case, the other nodes' logs have not yet reached the index of the restored backup
				more = c.submitJob(t, next, `"more"`)
			}
			old := c.node(l)
			old.expectRunError = true
			<-old.done
			if err := old.stop(); !errors.Is(err, ErrRestartToResync) {
				t.Errorf("Run returned %v, want ErrRestartToResync", err)
			}
			c.start(t, l)
			c.verifyReplicasEqual(t)
			for _, id := range append(append(before, after...), more) {
				if _, err := c.node(l).machine.Job(t.Context(), id); err != nil {
					t.Errorf("job %d: %v", id, err)
				}
			}
			for !c.node(l).tryLiftVoteFloor() {
				time.Sleep(time.Second)
			}
		})
	}

	runSynctestCase(t, "an unreplicated restore of a backup with a longer log is discarded", func(t *testing.T) {
		old := newDBCluster(t, 1, 0, nil)
		path, _, _ := backUpBetweenSubmissions(t, old)
		var c *dbCluster
		c = newDBCluster(t, 3, 0, func(i int, cfg *Config) {
			cfg.failpoint = func(step string) error {
				if step == "restore" {
					c.setRaftIsolated(i, true)
				}
				return nil
			}
		})
		l := c.awaitLeaderIndex(t)
		if _, err := c.node(l).Restore(t.Context(), path, RestoreOptions{}); !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Fatalf("Restore returned %v, want ErrOutcomeUnknown", err)
		}
		next := c.awaitLeaderIndex(t, l)
		c.setRaftIsolated(l, false)
		gone := c.node(l)
		gone.expectRunError = true
		<-gone.done
		if err := gone.stop(); err == nil {
			t.Error("Run returned nil, want an error")
		}
		c.start(t, l)
		c.submitJob(t, next, `"more"`)
		c.verifyReplicasEqual(t)
	})

	for _, by := range []string{"the log", "a snapshot"} {
		runSynctestCase(t, "an unreplicated restore is discarded when the new leader has passed its index and sends "+by, func(t *testing.T) {
			old := newDBCluster(t, 1, 0, nil)
			path, _, _ := backUpBetweenSubmissions(t, old)
			var c *dbCluster
			c = newDBCluster(t, 3, 0, func(i int, cfg *Config) {
				withShortLog(i, cfg)
				cfg.MaxAppendEntries = 2 // keep requests small, so that the test needs more than one AppendEntries request to reach the snapshot index
				// Give the restored snapshot an index just past the end of the log. The test needs
				// the other nodes' logs to grow past this index.
				cfg.nextCounterBase = func(known uint64, _ time.Time) (uint64, error) { return known + 1, nil }
				cut := false
				cfg.failpoint = func(step string) error {
					if step == "restore" {
						c.setRaftIsolated(i, true)
						cut = true
					}
					if step == "noted" && cut {
						time.Sleep(5 * time.Second) // stall here, so that the node loses leadership before it appends an entry after the snapshot
					}
					return nil
				}
			})
			l := c.awaitLeaderIndex(t)
			if _, err := c.node(l).Restore(t.Context(), path, RestoreOptions{}); !errors.Is(err, job.ErrOutcomeUnknown) {
				t.Fatalf("Restore returned %v, want ErrOutcomeUnknown", err)
			}
			next := c.awaitLeaderIndex(t, l)
			marker := c.node(l).snapshotStore.MarkerIndex()
			for i := 0; c.node(next).raft.Load().LastIndex() <= marker; i++ {
				c.submitJob(t, next, fmt.Sprint(i))
				if i == 2 && by == "a snapshot" {
					if index, err := c.node(next).Snapshot(t.Context()); err != nil || index >= marker {
						t.Fatal(index, err)
					}
				}
			}
			gone := c.node(l)
			gone.expectRunError = true
			c.setRaftIsolated(l, false)
			select {
			case <-gone.done:
			case <-time.After(2 * time.Minute):
				t.Fatal("the former leader did not stop to resynchronize within 2 minutes")
			}
			if err := gone.stop(); !errors.Is(err, ErrRestartToResync) {
				t.Errorf("Run returned %v, want ErrRestartToResync", err)
			}
			c.start(t, l)
			c.verifyReplicasEqual(t)
		})
	}
}
