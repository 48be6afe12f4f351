//go:build long

package featuretest

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/recovery"
)

// incident is a test cluster whose nodes run as separate processes. The cluster holds some
// acknowledged jobs, and there is a backup of those jobs.
type incident struct {
	t             *testing.T
	nodes         []*testNode
	ackedJobTypes map[job.ID]string // the type of each acknowledged job
	overrides     []option          // overrides the flags of every node
	caFile        string            // the certificate of the nodes, if they use TLS
	token         string            // the API token, if the nodes require one
	removeCause   func()            // set by provokeError, if the cause can be removed
}

const incidentBackupPath = "backups/orrery-20200101T000000Z.db.zst"

func newIncident(t *testing.T, nodes int) *incident {
	t.Helper()
	in := &incident{t: t, nodes: newTestCluster(t).addNodes(nodes), ackedJobTypes: map[job.ID]string{}}
	in.start(in.nodes...)
	first := in.nodes[0]
	in.submit(first)
	in.snapshotAllNodes()
	in.submit(first)
	in.must(os.MkdirAll(filepath.Join(first.dataDir, "backups"), 0o700))
	_, err := first.client.Cluster.Backup(timeoutContext(t), filepath.Join(first.dataDir, incidentBackupPath), nil)
	in.must(err)
	return in
}

func (in *incident) must(err error) {
	in.t.Helper()
	if err != nil {
		in.t.Fatal(err)
	}
}

func (in *incident) submit(n *testNode) {
	in.t.Helper()
	kind := "job" + strconv.Itoa(len(in.ackedJobTypes))
	j, err := n.client.Submit(timeoutContext(in.t), api.Submission{Type: kind})
	in.must(err)
	in.ackedJobTypes[j.ID] = kind
}

// snapshotAllNodes makes every node take a snapshot. As a side effect, each node records in its log
// store that it has a database.
func (in *incident) snapshotAllNodes() {
	in.t.Helper()
	in.checkJobs()
	for _, n := range in.nodes {
		_, err := n.client.Cluster.Snapshot(timeoutContext(in.t))
		in.must(err)
	}
}

// checkRecovered verifies that every node has every job and accepts a new job. It
// also verifies that the jobs survive a restart.
func (in *incident) checkRecovered() {
	in.t.Helper()
	in.checkJobs()
	for _, n := range in.nodes {
		in.submit(n)
	}
	in.stop(in.nodes...)
	in.start(in.nodes...)
	in.checkJobs()
}

func (in *incident) checkJobs() {
	in.t.Helper()
	for _, n := range in.nodes {
		for id, kind := range in.ackedJobTypes {
			if j, err := n.client.Jobs.Get(timeoutContext(in.t), id); err != nil || j.Type != kind {
				in.t.Fatalf("job %d on %s: got %+v, %v; want type %s", id, n.httpAddr, j, err, kind)
			}
		}
	}
}

// nodeOptions returns the configuration with which a node is started.
func (in *incident) nodeOptions(n *testNode) []option {
	options := []option{withData(n.dataDir), withHTTP(n.httpAddr)}
	if len(in.nodes) > 1 {
		options = append(options, withCluster(n.clusterAddr), withKeyFile(n.testCluster.keyFile), withJoin(in.nodes...), withBootstrapExpect(len(in.nodes)))
	}
	return append(options, in.overrides...)
}

func (in *incident) spawn(nodes ...*testNode) {
	for _, n := range nodes {
		cfg := client.Config{Addr: "http://" + n.httpAddr}
		if in.caFile != "" {
			cfg = client.Config{Addr: "https://" + n.httpAddr, CAFile: in.caFile}
		}
		cfg.Token = in.token
		c, err := client.New(cfg)
		in.must(err)
		n.client, n.childProcess = c, spawnChild(in.t, in.nodeOptions(n)...)
	}
}

func (in *incident) start(nodes ...*testNode) {
	in.t.Helper()
	in.spawn(nodes...)
	waitForNodesReady(in.t, nodes...)
	if len(nodes) > 1 {
		in.awaitVoters(nodes...)
	}
}

// awaitVoters waits until each of the nodes sees itself as a voter.
func (in *incident) awaitVoters(nodes ...*testNode) {
	in.t.Helper()
	for _, n := range nodes {
		n.testCluster.eventually("the node is a voter", func() (bool, string) {
			c, err := n.fetchClusterInfo()
			return err == nil && slices.ContainsFunc(c.Servers, func(s api.Server) bool { return s.ID == c.Node && s.Voter }), n.httpAddr
		})
	}
}

// stop stops the given nodes, skipping any that are not running.
func (in *incident) stop(nodes ...*testNode) {
	in.t.Helper()
	for _, n := range nodes {
		select {
		case <-n.Exited:
		default:
			n.stop()
		}
	}
}

// startExpectingError starts a node with options added to its flags, and returns its startup error.
func (in *incident) startExpectingError(n *testNode, options ...option) string {
	in.t.Helper()
	return runUntilStartupError(in.t, append(in.nodeOptions(n), options...)...)
}

func (in *incident) openRecoveryExpectingError(n *testNode) string {
	in.t.Helper()
	r, err := recovery.Open(in.t.Context(), recovery.Config{Data: n.dataDir})
	if err == nil {
		in.t.Fatalf("the recovery was accepted: %+v (%v)", r, r.Close())
	}
	return err.Error()
}

func (in *incident) moveAside(path string) {
	in.t.Helper()
	in.must(os.Rename(path, path+".old"))
}

func (in *incident) rejoin(n, healthy *testNode) {
	in.t.Helper()
	in.moveAside(n.dataDir)
	n.spawn(withJoin(healthy))
	waitForNodesReady(in.t, n)
	in.awaitVoters(n)
}

// rebuildFromLatestBackup rebuilds the cluster from the backup in the first node's old directory.
func (in *incident) rebuildFromLatestBackup([]string) {
	in.t.Helper()
	in.rebuild(filepath.Join(in.nodes[0].dataDir+".old", incidentBackupPath))
}

// rebuild follows remedy.RebuildSteps. Every node keeps its flags.
func (in *incident) rebuild(backup string) {
	in.t.Helper()
	in.stop(in.nodes...)
	for _, n := range in.nodes {
		in.moveAside(n.dataDir)
	}
	in.must(runRecovery(in.t.Context(), recovery.Config{Data: in.nodes[0].dataDir, Backup: backup}))
	in.start(in.nodes[0])
	in.start(in.nodes[1:]...)
}

// recoverDirNamedInAdvice recovers the data directory whose path appears in the error's advice.
func (in *incident) recoverDirNamedInAdvice(match []string) {
	in.t.Helper()
	if match[1] != in.nodes[0].dataDir {
		in.t.Fatalf("the suggestion names %s, want %s", match[1], in.nodes[0].dataDir)
	}
	in.recoverNode(in.nodes[0])
}

// recoverMostRecent compares the nodes as --dry-run does, and recovers the node with the most
// recent data.
func (in *incident) recoverMostRecent([]string) {
	in.t.Helper()
	in.stop(in.nodes...)
	var best *testNode
	var latest logstore.Position
	for _, n := range in.nodes {
		r, err := recovery.Open(in.t.Context(), recovery.Config{Data: n.dataDir, DryRun: true})
		in.must(err)
		if pos := (logstore.Position{Term: r.LastUsableTerm, Index: r.LastUsableIndex}); latest.Before(pos) {
			best, latest = n, pos
		}
		in.must(r.Close())
	}
	in.recoverNode(best)
}

// recoverNode recovers a new cluster from n's data. It then follows the instructions that `orrery
// cluster recover` prints: it starts n and makes the other nodes rejoin.
func (in *incident) recoverNode(n *testNode) {
	in.t.Helper()
	r, err := recovery.Open(in.t.Context(), recovery.Config{Data: n.dataDir})
	in.must(err)
	_, statErr := os.Stat(filepath.Join(n.dataDir, datadir.RaftDir))
	done, err := r.Run(in.t.Context())
	in.must(errors.Join(err, r.Close()))
	if r.UnusableLogReason != "" && statErr == nil && len(done.MovedAsidePaths) == 0 {
		in.t.Errorf("the log was unusable (%s), but nothing was moved aside", r.UnusableLogReason)
	}
	for _, path := range done.MovedAsidePaths {
		_, err := os.Stat(path)
		in.must(err)
	}
	in.start(n)
	for _, other := range in.nodes {
		if other != n {
			in.rejoin(other, n)
		}
	}
}

// damageFunc changes the data directory of a stopped node.
type damageFunc func(in *incident, dir string)

// damageAllNodes returns a function that stops every node and damages its data directory. The
// function then tries to start the first node, and returns the startup error.
func damageAllNodes(d damageFunc) func(*incident) string {
	return func(in *incident) string {
		in.stop(in.nodes...)
		for _, n := range in.nodes {
			d(in, n.dataDir)
		}
		return in.startExpectingError(in.nodes[0])
	}
}

// damageFirstNode returns a function that stops the first node and damages its data directory. The
// function then tries to start the node, and returns the startup error.
func damageFirstNode(d damageFunc) func(*incident) string {
	return func(in *incident) string {
		in.stop(in.nodes[0])
		d(in, in.nodes[0].dataDir)
		return in.startExpectingError(in.nodes[0])
	}
}

// damageAllDatabasesAndReadReadyz damages the database of every node, and returns the response of
// /readyz. The damage makes each node discard its state and wait for a leader.
func damageAllDatabasesAndReadReadyz(d damageFunc) func(*incident) string {
	return func(in *incident) (body string) {
		// Submit a job just before killing the nodes. It is then in the Raft logs, but probably not
		// yet in the databases.
		in.submit(in.nodes[0])
		in.checkJobs()
		for _, n := range in.nodes {
			n.Kill()
		}
		for _, n := range in.nodes {
			d(in, n.dataDir)
		}
		in.spawn(in.nodes...)
		for _, n := range in.nodes {
			n.testCluster.eventually("waiting for a database", func() (bool, string) {
				req, err := http.NewRequestWithContext(timeoutContext(in.t), http.MethodGet, "http://"+n.httpAddr+"/readyz", nil)
				in.must(err)
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					return false, err.Error()
				}
				defer resp.Body.Close()
				b, err := io.ReadAll(resp.Body)
				body = string(b)
				return err == nil && strings.Contains(body, "database_lost"), body
			})
		}
		return body
	}
}

// provokeAfterCompaction wraps a function that provokes an incident. The wrapper first restores the
// backup, which compacts the Raft logs.
func provokeAfterCompaction(provoke func(*incident) string) func(*incident) string {
	return func(in *incident) string {
		in.compactLogsByRestore()
		return provoke(in)
	}
}

func (in *incident) compactLogsByRestore() {
	in.t.Helper()
	first := in.nodes[0]
	_, err := first.client.Cluster.Restore(timeoutContext(in.t), filepath.Join(first.dataDir, incidentBackupPath), client.RestoreOptions{Unpaused: true})
	in.must(err)
	for _, n := range in.nodes {
		n.testCluster.eventually("the restored database is installed", func() (bool, string) {
			current, err := os.ReadFile(filepath.Join(n.dataDir, "db/CURRENT"))
			return err == nil && !bytes.HasPrefix(current, []byte("gen-1\n")), string(current)
		})
		_, err := n.client.Cluster.Backup(timeoutContext(in.t), filepath.Join(in.t.TempDir(), "b"), nil) // called only to wait until the node has caught up
		in.must(err)
	}
}

// provokeOutdatedDatabase replaces the first node's database with an earlier copy.
func provokeOutdatedDatabase(compact bool) func(*incident) string {
	return func(in *incident) string {
		n, old := in.nodes[0], in.t.TempDir()
		in.stop(n)
		in.must(os.CopyFS(old, os.DirFS(filepath.Join(n.dataDir, "db"))))
		in.start(n)
		if compact {
			in.compactLogsByRestore()
		} else {
			in.submit(n)
			in.snapshotAllNodes()
		}
		return damageAllNodes(func(in *incident, dir string) {
			removeFiles("db")(in, dir)
			in.must(os.CopyFS(filepath.Join(dir, "db"), os.DirFS(old)))
		})(in)
	}
}

// provokeJoinWithStoppedVoter adds a fourth node while the third is down, and returns the new node's /readyz response.
func provokeJoinWithStoppedVoter(in *incident) string {
	in.stop(in.nodes[2])
	n := in.nodes[0].testCluster.addNodes(1)[0]
	n.spawn(withJoin(in.nodes...))
	in.nodes = append(in.nodes, n)
	n.waitUntilUnready("is not responding")
	_, body := n.probeReadyz()
	return body
}

func provokeMissingClusterFlag(in *incident) string {
	in.stop(in.nodes...)
	return runUntilStartupError(in.t, withData(in.nodes[0].dataDir), withHTTP(in.nodes[0].httpAddr))
}

func removeFiles(names ...string) damageFunc {
	return func(in *incident, dir string) {
		for _, name := range names {
			in.must(os.RemoveAll(filepath.Join(dir, name)))
		}
	}
}

func truncateFile(name string) damageFunc {
	return func(in *incident, dir string) { in.must(os.Truncate(filepath.Join(dir, name), 8192)) }
}

func overwriteWithGarbage(names ...string) damageFunc {
	return func(in *incident, dir string) {
		for _, name := range names {
			writeFile(in.t, filepath.Join(dir, name), strings.Repeat("garbage ", 1024))
		}
	}
}

func replaceDatabaseWithBackup(in *incident, dir string) {
	b, err := os.ReadFile(filepath.Join(dir, incidentBackupPath))
	in.must(err)
	writeFile(in.t, filepath.Join(dir, "db/gen-1/state.db"), string(b))
}

// changeClusterID changes the cluster ID in node.json so that it differs from the database's.
func changeClusterID(in *incident, dir string) {
	d, err := datadir.Open(dir, "test")
	in.must(err)
	id := d.ClusterID()
	in.must(d.Close())
	damageByReplacingText(datadir.IdentityFile, `"cluster": "`+id+`"`, `"cluster": "ANOTHER"`)(in, dir)
}

func damageRaftLog(edit func(logstore.Backend) error) damageFunc {
	return func(in *incident, dir string) {
		log, err := logstore.Open(filepath.Join(dir, "raft"))
		in.must(err)
		in.must(errors.Join(edit(log), log.Close()))
	}
}

var (
	truncateRaftLog     = damageRaftLog(func(log logstore.Backend) error { return log.DeleteRange(3, 1<<40) })
	changeRaftLogNodeID = damageRaftLog(func(log logstore.Backend) error { return log.Set(logstore.KeyNodeID, []byte("n-other")) })
	// appendDamagedEntry adds an entry that does not match its checksum.
	appendDamagedEntry = damageRaftLog(func(log logstore.Backend) error {
		var l raft.Log
		last, err := log.LastIndex()
		if err := errors.Join(err, log.GetLog(last, &l)); err != nil {
			return err
		}
		return log.StoreLog(&raft.Log{Index: last + 1, Term: l.Term, Type: raft.LogCommand, Data: []byte("damaged"), Extensions: logstore.CommandChecksum(nil)})
	})
	// markDatabaseDiscarded marks the database as unusable, as a node does after it reads a damaged
	// row.
	markDatabaseDiscarded = damageRaftLog(func(log logstore.Backend) error { return log.SetUint64(logstore.KeyDiscardDatabase, 1) })
)
