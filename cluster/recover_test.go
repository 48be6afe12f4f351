package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// recoverNode runs Recover on the data directory dir.
func recoverNode(t *testing.T, dir, id string, fault func(string) error) (RecoveryResult, error) {
	t.Helper()
	m, err := fsm.Open(t.Context(), fsm.Config{Dir: filepath.Join(dir, "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}()
	return Recover(t.Context(), Config{ID: id, LogDir: filepath.Join(dir, "raft"), Machine: m, failpoint: fault})
}

func TestRecover(t *testing.T) {
	t.Parallel()
	for _, step := range testenv.NormalOrLong([]string{"", "announced"}, []string{"", "apply", "term", "announced", "marked"}) {
		runSynctestCase(t, "a recovered node starts alone and others join it; interrupted "+step, func(t *testing.T) {
			c := newDBCluster(t, 3, 0, withShortLog)
			var ids []job.ID
			for i := range 5 {
				ids = append(ids, c.submitJob(t, 0, fmt.Sprint(i)))
			}
			c.compactLogs(t)
			for i := range 5 {
				ids = append(ids, c.submitJob(t, 0, fmt.Sprint(5+i)))
			}
			c.verifyReplicasEqual(t)
			old := c.node(0).Status().ClusterID
			c.stop(t, 1)
			lost := c.submitJob(t, 0, `"lost"`)
			lostIndex, _ := c.node(0).machine.AppliedPosition()
			c.stop(t, 0)
			c.stop(t, 2)
			if step != "" {
				killed := errors.New("killed")
				_, err := recoverNode(t, c.dataDirs[1], "n2", func(at string) error {
					if at == step {
						return killed
					}
					return nil
				})
				if !errors.Is(err, killed) {
					t.Fatal(err)
				}
			}
			rec, err := recoverNode(t, c.dataDirs[1], "n2", nil)
			if err != nil {
				t.Fatal(err)
			}
			if rec.PreviousClusterID != old && step != "marked" || rec.ClusterID == old || rec.ClusterID == "" || rec.LastIndex == 0 || rec.LastEntryTime == 0 {
				t.Errorf("%+v", rec)
			}
			if step == "" && len(rec.RemovedServers) != 2 {
				t.Errorf("%+v", rec.RemovedServers)
			}
			c.initialVoters = nil
			c.dataDirs[0], c.dataDirs[2] = t.TempDir(), t.TempDir()
			c.start(t, 1)
			c.node(1).awaitLeadership(t)
			if st := c.node(1).Status(); st.ClusterID != rec.ClusterID || len(st.Servers) != 1 {
				t.Errorf("%+v", st)
			}
			if got := c.node(1).machine.appliedEntryCount.Load(); got != 0 {
				t.Errorf("replayed %d entries, want 0", got)
			}
			ids = append(ids, c.submitJob(t, 1, "10"))
			if index, _ := c.node(1).machine.AppliedPosition(); ids[10] <= lost || index <= lostIndex+1000 {
				t.Errorf("new job %d at index %d is not far enough above lost job %d at index %d", ids[10], index, lost, lostIndex)
			}
			c.addVoter(t, 0)
			c.addVoter(t, 2)
			ids = append(ids, c.submitJob(t, 0, "11"))
			c.verifyReplicasEqual(t)
			for k, id := range ids {
				for i := range c.nodes {
					j, err := c.node(i).machine.Job(t.Context(), id)
					if err != nil || string(j.Payload) != fmt.Sprint(k) {
						t.Fatalf("node %d, job %d: %+v, %v", i, id, j, err)
					}
				}
			}
			// The recovered node restarts like any other member.
			c.stop(t, 1)
			c.submitJob(t, 0, "12")
			c.start(t, 1)
			c.verifyReplicasEqual(t)
		})
	}

	runSynctestCase(t, "a node starts after a recovery that was interrupted before the log was dropped", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, withShortLog)
		before := c.submitJob(t, 0, "1")
		c.verifyReplicasEqual(t)
		for i := range c.nodes {
			c.stop(t, i)
		}
		killed := errors.New("killed")
		_, err := recoverNode(t, c.dataDirs[0], "n1", func(at string) error {
			if at == "marked" {
				return killed
			}
			return nil
		})
		if !errors.Is(err, killed) {
			t.Fatal(err)
		}
		c.start(t, 0)
		c.node(0).awaitLeadership(t)
		if id := c.submitJob(t, 0, "2"); id <= before+1000 {
			t.Errorf("got job ID %d, want more than 1000 above %d", id, before)
		}
	})

	for _, step := range testenv.NormalOrLong([]string{"aside"}, []string{"", "aside", "announced", "marked"}) {
		runSynctestCase(t, "entries before a damaged one are kept; interrupted "+step, func(t *testing.T) {
			c := newDBCluster(t, 3, 0, nil)
			kept := c.submitJob(t, 0, "1")
			c.submitJob(t, 0, "2")
			c.verifyReplicasEqual(t)
			for i := range c.nodes {
				c.stop(t, i)
			}
			// Remove the database, so that the first job exists only in the log.
			dir := c.dataDirs[0]
			if _, err := database.Quarantine(filepath.Join(dir, "db")); err != nil {
				t.Fatal(err)
			}
			editLog(t, filepath.Join(dir, "raft"), func(log *offlineLog) {
				var l raft.Log
				for i := log.LastPosition().Index; i == log.LastPosition().Index || l.Type != raft.LogCommand; i-- {
					if err := errors.Join(log.rawBackend.GetLog(i, &l), log.rawBackend.DeleteRange(i, i)); err != nil {
						t.Fatal(err)
					}
				}
				l.Data = append(l.Data, 0)
				if err := log.rawBackend.StoreLog(&l); err != nil {
					t.Fatal(err)
				}
			})
			killed := errors.New("killed")
			_, err := recoverNode(t, dir, "n1", func(at string) error {
				if at == step {
					return killed
				}
				return nil
			})
			if step == "aside" || step == "announced" {
				if err := singleNodeStartError(t, dir); err == nil || !strings.Contains(err.Error(), "log of this node is missing") {
					t.Errorf("start after the interruption: got %v, want a missing log error", err)
				}
			}
			if errors.Is(err, killed) {
				_, err = recoverNode(t, dir, "n1", nil)
			}
			if err != nil {
				t.Fatal(err)
			}
			if logstore.FileSize(filepath.Join(dir, "raft.aside-1")) == 0 {
				t.Error("the damaged log was not kept")
			}
			c.initialVoters = nil
			c.start(t, 0)
			c.node(0).awaitLeadership(t)
			if j, err := c.node(0).machine.Job(t.Context(), kept); err != nil || string(j.Payload) != "1" {
				t.Errorf("reading the first job returned %+v, %v; want payload 1", j, err)
			}
			c.submitJob(t, 0, "3")
		})
	}

	runSynctestCase(t, "a node without a database or a complete log cannot be recovered", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, withShortLog)
		c.submitJob(t, 0, "1")
		c.compactLogs(t)
		for i := range c.nodes {
			c.stop(t, i)
		}
		if _, err := database.Quarantine(filepath.Join(c.dataDirs[0], "db")); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := recoverNode(t, c.dataDirs[0], "n1", nil); !errors.Is(err, ErrNothingToRecover) {
				t.Errorf("Recover returned %v, want ErrNothingToRecover", err)
			}
			c.start(t, 0) // the node starts waiting for a snapshot
			for c.node(0).raft.Load() == nil {
				synctest.Wait()
			}
			c.stop(t, 0)
		}
		if _, err := recoverNode(t, t.TempDir(), "n9", nil); err == nil {
			t.Error("Recover succeeded on an empty directory")
		}
	})

	runSynctestCase(t, "a cluster member does not start as a standalone node", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitJob(t, 0, "1")
		c.verifyReplicasEqual(t)
		c.stop(t, 0)
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: filepath.Join(c.dataDirs[0], "db")})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		n, err := New(Config{ID: "n1", LogDir: filepath.Join(c.dataDirs[0], "raft"), Machine: m})
		if err == nil {
			n.Close()
			t.Fatal("New succeeded without a transport")
		}
		for _, want := range []string{"n2, n3", "--cluster", "recover"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("error %q does not contain %q", err, want)
			}
		}
	})
}
