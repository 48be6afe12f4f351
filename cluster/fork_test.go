package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func copyDirectory(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	mustSucceed(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// stopWithoutHandover stops the nodes as a crash would: without a leadership transfer, so that no
// new term starts.
func (c *dbCluster) stopWithoutHandover(t *testing.T, nodes ...int) {
	t.Helper()
	for _, i := range nodes {
		c.setRaftIsolated(i, true)
	}
	for _, i := range nodes {
		c.stop(t, i)
	}
}

// assertStopsWithLostCommits checks that node i stops by itself with logstore.ErrLostCommits.
func (c *dbCluster) assertStopsWithLostCommits(t *testing.T, i int) {
	t.Helper()
	n := c.node(i)
	n.expectRunError = true
	select {
	case <-n.done:
	case <-time.After(time.Minute):
		t.Fatalf("node %d is still running", i)
	}
	if err := n.stop(); !errors.Is(err, logstore.ErrLostCommits) {
		t.Fatalf("node %d stopped with %v", i, err)
	}
}

// TestForkedLog creates a fork in which one term has two leaders. First, nodes 0 and 1 acknowledge
// some jobs while node 2 is down. Node 0's data is then rolled back to before those jobs. Finally,
// nodes 0 and 2, which know nothing of the jobs, elect another leader for the same term.
func TestForkedLog(t *testing.T) {
	t.Parallel()
	type fork struct {
		name                string
		lostJobs, otherJobs int
		unapplied           bool // node 1 has the lost jobs in its log, but not in its database
		laterTerm           bool // nodes 0 and 2 hold one more election
		compacted           bool // nodes 0 and 2 compact their logs and must send a snapshot
		intactLeads         bool // node 1 becomes the leader, with node 2 as its follower
		restored            bool // node 0 is rolled back to just after a restore
	}
	forks := []fork{
		{name: "shorter log", lostJobs: 8, otherJobs: 12},
		{name: "idle leader", lostJobs: 8},
		{name: "unapplied entries", lostJobs: 8, otherJobs: 12, unapplied: true},
		{name: "snapshot in a later term", lostJobs: 8, otherJobs: 3, laterTerm: true, compacted: true},
		{name: "intact node leads", lostJobs: 12, otherJobs: 3, intactLeads: true},
		{name: "after a restore", lostJobs: 3, otherJobs: 12, restored: true},
	}
	if testenv.IsLongRun() {
		forks = append(forks, []fork{
			{name: "same length", lostJobs: 8, otherJobs: 8},
			{name: "longer log", lostJobs: 12, otherJobs: 3},
			{name: "later term", lostJobs: 8, otherJobs: 12, laterTerm: true},
			{name: "snapshot", lostJobs: 8, otherJobs: 12, compacted: true},
			{name: "idle leader after a restore", lostJobs: 3, restored: true},
			{name: "snapshot after a restore", lostJobs: 3, otherJobs: 12, restored: true, compacted: true},
		}...)
	}
	for _, tt := range forks {
		runSynctestCase(t, tt.name, func(t *testing.T) {
			c := newDBCluster(t, 3, 0, func(i int, cfg *Config) {
				if tt.compacted {
					withShortLog(i, cfg)
				}
			})
			c.submitJob(t, c.awaitLeaderIndex(t), "0")
			c.verifyReplicasEqual(t)
			if tt.restored {
				leader, path := c.node(c.awaitLeaderIndex(t)), filepath.Join(t.TempDir(), "backup")
				_, err := leader.Backup(t.Context(), path)
				mustSucceed(t, err)
				_, err = leader.Restore(t.Context(), path, RestoreOptions{})
				mustSucceed(t, err)
				time.Sleep(5 * time.Second)
			}
			c.stopWithoutHandover(t, 0, 1, 2)
			oldDir := copyDirectory(t, c.dataDirs[0])
			c.start(t, 1) // a restart advances the snapshot marker
			time.Sleep(time.Second)
			c.stopWithoutHandover(t, 1)
			oldDatabase := copyDirectory(t, filepath.Join(c.dataDirs[1], "db"))

			// This helper writes one side of the fork. It starts node 0 and one other node, and
			// submits jobs.
			runSide := func(other, jobs int, payload string) (term uint64, last job.ID) {
				c.start(t, 0)
				c.start(t, other)
				leader := c.awaitLeaderIndex(t)
				if tt.restored && other == 2 { // add an entry, so that the first command has a different index on each side of the fork
					mustSucceed(t, c.node(leader).raft.Load().Barrier(0).Error())
				}
				for range jobs {
					last = c.submitJob(t, leader, payload)
				}
				time.Sleep(time.Second)
				return c.node(leader).Status().Term, last
			}
			lostTerm, lostJob := runSide(1, tt.lostJobs, `"lost"`)
			crashedDir := t.TempDir()
			mustSucceed(t, os.CopyFS(filepath.Join(crashedDir, "raft"), os.DirFS(filepath.Join(c.dataDirs[1], "raft"))))
			mustSucceed(t, os.Rename(oldDatabase, filepath.Join(crashedDir, "db")))
			c.stopWithoutHandover(t, 0, 1)
			if tt.unapplied {
				c.dataDirs[1] = crashedDir
			}
			c.dataDirs[0] = oldDir
			if term, _ := runSide(2, tt.otherJobs, `"other"`); term != lostTerm {
				t.Fatalf("the two sides of the fork have terms %d and %d, want the same term", lostTerm, term)
			}
			if tt.laterTerm {
				c.stopWithoutHandover(t, 0, 2)
				runSide(2, 12, `"later"`)
			}
			if tt.compacted {
				c.compactLogs(t)
			}
			if tt.intactLeads {
				c.stopWithoutHandover(t, 0, 2)
				c.start(t, 1)
				c.start(t, 2)
				c.assertStopsWithLostCommits(t, 2)
				c.stop(t, 1)
			} else {
				for range 2 { // start the node twice: it must stop both times, and must not resynchronize on the second start
					c.start(t, 1)
					c.assertStopsWithLostCommits(t, 1)
				}
				c.submitJob(t, c.awaitLeaderIndex(t, 1), `"after"`)
				c.stopWithoutHandover(t, 0, 2)
			}

			c.start(t, 1)
			if last := c.node(1).logStore.LastPosition(); !tt.intactLeads && last.Term != lostTerm {
				t.Errorf("the log ends at %+v, want term %d", last, lostTerm)
			}
			if tt.unapplied {
				return
			}
			j, err := c.node(1).machine.Job(t.Context(), lostJob)
			if err != nil || string(j.Payload) != `"lost"` {
				t.Fatalf("reading the acknowledged job returned %+v, %v; want its original payload", j, err)
			}
		})
	}
}

// TestForkWithOnlyMembershipChanges creates a fork in which node 1 has a membership change, and the
// other nodes have a job at the same index and term. Node 1 must resynchronize and receive the job.
func TestForkWithOnlyMembershipChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitJob(t, c.awaitLeaderIndex(t), "0")
		c.verifyReplicasEqual(t)
		c.stopWithoutHandover(t, 0, 1, 2)
		oldDir := copyDirectory(t, c.dataDirs[0])
		c.start(t, 0)
		c.start(t, 1)
		change := c.node(c.awaitLeaderIndex(t)).raft.Load().AddNonvoter("n9", "n9", 0, 0)
		mustSucceed(t, change.Error())
		masking := c.node(1).logStore.LastPosition()
		c.stopWithoutHandover(t, 0, 1)

		c.dataDirs[0] = oldDir
		c.start(t, 0)
		c.start(t, 2)
		masked := c.submitJob(t, c.awaitLeaderIndex(t), `"masked"`)
		if got := c.node(2).logStore.LastPosition(); got != masking {
			t.Fatalf("the job is at %+v and the membership change at %+v, want the same position", got, masking)
		}
		c.start(t, 1)
		time.Sleep(15 * time.Second) // wait out Raft's replication backoff
		c.assertStopsThenResyncs(t, 1)
		_, err := c.node(1).machine.Job(t.Context(), masked)
		mustSucceed(t, err)
	})
}

func TestHasForked(t *testing.T) {
	t.Parallel()
	type history = fsm.TermHistory
	span := func(term, first, last uint64) fsm.TermSpan {
		return fsm.TermSpan{Term: term, First: first, Last: last, Origin: first}
	}
	partial := func(term, first, last uint64) fsm.TermSpan { return fsm.TermSpan{Term: term, First: first, Last: last} }
	base, restored := span(2, 3, 9), partial(2, 900, 899)
	for _, tt := range []struct {
		name          string
		local, leader history
		applied       fsm.TermSpan
		want          bool
	}{
		{"lagging", history{span(2, 3, 5)}, history{base, span(5, 12, 20)}, span(2, 3, 5), false},
		{"uncommitted commands", history{span(2, 3, 11), span(3, 14, 15)}, history{base, span(5, 12, 20)}, base, false},
		{"leader has just restored a backup", history{base, span(5, 12, 20)}, history{partial(5, 900, 899)}, span(5, 12, 20), false},
		{"leader restored a backup in this term", history{base, span(5, 12, 20)}, history{partial(5, 900, 901)}, span(5, 12, 20), false},
		{"follower's restore failed", history{partial(2, 900, 900)}, history{base, span(5, 12, 20)}, restored, false},
		{"follower's restore failed in the leader's term", history{partial(5, 900, 899)}, history{base, span(5, 12, 20)}, partial(5, 900, 899), false},
		{"leader has no history", history{base}, nil, base, false},
		{"leader lacks all commands since a restore", history{partial(2, 900, 902)}, history{restored}, partial(2, 900, 902), true},
		{"first term after a restore starts at another index", history{restored, span(5, 902, 903)}, history{restored, span(5, 903, 910)}, span(5, 902, 903), true},
		{"older than the leader's history", history{base}, history{span(4, 12, 20)}, base, false},
		{"leader lacks the end of a term", history{span(2, 3, 10)}, history{base, span(5, 12, 20)}, span(2, 3, 10), true},
		{"leader lacks a term", history{base, span(3, 12, 13)}, history{base, span(5, 12, 20)}, span(3, 12, 13), true},
		{"leader lacks a command of its own term", history{base, span(5, 12, 12)}, history{base}, base, true},
		{"term starts at another index", history{base, span(4, 12, 13)}, history{base, span(4, 13, 20)}, base, true},
		{"term starts with another command", history{base, {Term: 4, First: 12, Last: 13, Origin: 1}}, history{base, span(4, 12, 20)}, base, true},
	} {
		if got := termHistoriesConflict(tt.local, tt.applied, tt.leader, 5); got != tt.want {
			t.Errorf("%s: termHistoriesConflict = %t, want %t", tt.name, got, tt.want)
		}
	}
}
