package featuretest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// fakeCluster records the calls that it receives.
type fakeCluster struct {
	mu          sync.Mutex
	callLog     []string
	injectedErr error
	members     []api.Member
	// backupContent is what Backup returns, and restoredContent is what Restore received.
	backupContent   []byte
	restoredContent []byte
	restoreOptions  cluster.RestoreOptions
	restorePath     string
	// onRestore, if not nil, is called by Restore.
	onRestore func(ctx context.Context)
	// backupFunc, if not nil, overrides the behavior of Backup. Otherwise Backup returns
	// backupContent.
	backupFunc func() (*os.File, error)
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{backupContent: []byte("a database"), members: []api.Member{
		{Server: api.Server{ID: "n1", Address: "10.0.0.1:7701", Voter: true}, Leader: true, HTTP: "http://10.0.0.1:7700", Version: "1.2.3", Alive: true, Applied: 7},
		{Server: api.Server{ID: "n2", Address: "10.0.0.2:7701"}, Alive: true, LastContact: time.Now(), Lag: 3, Installing: &api.SnapshotProgress{Bytes: 1, Size: 4}},
	}}
}

func (c *fakeCluster) recordCall(format string, args ...any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.callLog = append(c.callLog, fmt.Sprintf(format, args...))
	return c.injectedErr
}

func (c *fakeCluster) joinedCallLog() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.callLog, ", ")
}

func (c *fakeCluster) Members(context.Context) ([]api.Member, error) {
	return c.members, c.injectedErr
}

func (c *fakeCluster) Join(_ context.Context, addr string) error {
	return c.recordCall("join %s", addr)
}

func (c *fakeCluster) Remove(_ context.Context, id string, force bool) error {
	return c.recordCall("remove %s %t", id, force)
}

func (c *fakeCluster) TransferLeadership(_ context.Context, to string) (string, error) {
	return "n2", c.recordCall("transfer %q", to)
}

func (c *fakeCluster) Drain(_ context.Context, id string, on bool) error {
	return c.recordCall("drain %s %t", id, on)
}

func (c *fakeCluster) Verify(context.Context) (api.Verification, error) {
	return api.Verification{Index: 7, Equal: true, Hashes: map[string]string{"n1": "ab", "n2": "ab"}, Missing: []string{"n3"}}, c.recordCall("verify")
}

func (c *fakeCluster) Snapshot(context.Context) (uint64, error) { return 7, c.recordCall("snapshot") }

func (c *fakeCluster) Backup(_ context.Context, hash io.Writer) (*os.File, int, error) {
	if c.backupFunc != nil {
		f, err := c.backupFunc()
		return f, 0, err
	}
	f, err := os.CreateTemp("", "test-backup") //nolint:usetesting // it is removed below
	if err != nil {
		return nil, 0, err
	}
	_, err = io.MultiWriter(f, hash).Write(c.backupContent)
	_, err2 := f.Seek(0, 0)
	return f, 2, errors.Join(err, err2, os.Remove(f.Name()), c.recordCall("backup"))
}

func (c *fakeCluster) Restore(ctx context.Context, path string, opts cluster.RestoreOptions) (int, error) {
	if c.onRestore != nil {
		c.onRestore(ctx)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	c.restoredContent, c.restorePath, c.restoreOptions = b, path, opts
	return 3, c.recordCall("restore")
}

func newClusterTestAPI(t *testing.T) (*testAPI, *fakeCluster) {
	t.Helper()
	c := newFakeCluster()
	dir := t.TempDir()
	return newTestAPI(t, func(cfg *httpapi.Config) { cfg.Cluster, cfg.TempDir = c, dir }), c
}

func TestClusterRoutesCallCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		for _, tt := range []struct{ path, body, want, response string }{
			{"join", `{"address":"10.0.0.2:7701"}`, "join 10.0.0.2:7701", `"members":[`},
			{"remove", `{"id":"n2"}`, "remove n2 false", `"members":[`},
			{"remove", `{"id":"n2","force":true}`, "remove n2 true", `"members":[`},
			{"transfer", ``, `transfer ""`, `"leader":"n2"`},
			{"transfer", `{"to":"n2"}`, `transfer "n2"`, `"leader":"n2"`},
			{"drain", `{"id":"n2"}`, "drain n2 true", `"members":[`},
			{"drain", `{"id":"n2","enabled":false}`, "drain n2 false", `"members":[`},
			{"verify", ``, "verify", `"equal":true`},
			{"snapshot", ``, "snapshot", `"index":7`},
		} {
			c.callLog = nil
			r := a.post("/v1/cluster/"+tt.path, tt.body).wantStatus(200)
			if c.joinedCallLog() != tt.want || !strings.Contains(string(r.body), tt.response) {
				t.Errorf("%s %s: got cluster calls %q and response %s", tt.path, tt.body, c.joinedCallLog(), r.body)
			}
		}
		var info api.ClusterInfo
		r := a.get("/v1/cluster").wantStatus(200)
		r.decode(&info)
		if len(info.Members) != 2 || info.MembersError != "" || info.Members[1].Installing.Size != 4 || r.header.Get("Orrery-Index") == "" {
			t.Errorf("unexpected cluster info %s with headers %v", r.body, r.header)
		}
	})
}

func TestClusterRoutesRejectBadInput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		for _, tt := range []struct{ path, body, code, pointer string }{
			{"join", `{"address":"here"}`, "invalid_value", "/address"},
			{"join", `{"address":":7701"}`, "invalid_value", "/address"},
			{"join", `{"adress":"a:1"}`, "unknown_field", "/adress"},
			{"join", `{}`, "invalid_value", "/address"},
			{"remove", `{}`, "missing_field", "/id"},
			{"remove", `{"id":"a b"}`, "invalid_value", "/id"},
			{"remove", `{"id":7}`, "wrong_type", "/id"},
			{"remove", `{"id":"a","force":"yes"}`, "wrong_type", "/force"},
			{"drain", `{"id":""}`, "invalid_value", "/id"},
			{"drain", `{"enabled":false}`, "missing_field", "/id"},
			{"transfer", `{"to":""}`, "invalid_value", "/to"},
			{"verify", `{"all":true}`, "unknown_field", "/all"},
		} {
			p := a.post("/v1/cluster/"+tt.path, tt.body).wantProblem(400, tt.code)
			if len(p.Errors) != 1 || p.Errors[0].Pointer != tt.pointer {
				t.Errorf("%s %s: %+v", tt.path, tt.body, p)
			}
		}
		if c.joinedCallLog() != "" {
			t.Errorf("unexpected cluster calls: %s", c.joinedCallLog())
		}
		a.post("/v1/cluster/remove", "").wantProblem(415, "unsupported_media_type")
	})
}

func TestClusterRoutesReportErrors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		c.injectedErr = job.Errorf(job.Conflict, "last_voter", "this is the only voter")
		for _, path := range []string{"join", "remove", "transfer", "drain", "verify", "snapshot"} {
			body := map[string]string{"join": `{"address":"a:1"}`, "remove": `{"id":"n2"}`, "drain": `{"id":"n2"}`}[path]
			a.post("/v1/cluster/"+path, body).wantProblem(409, "last_voter")
		}
		a.post("/v1/cluster/backup", "").wantProblem(409, "last_voter")
		a.post("/v1/cluster/restore?confirm=true", "x", "Content-Type", rest.MediaBinary).wantProblem(409, "last_voter")

		// GET /v1/cluster still succeeds, and reports the injected error in MembersError.
		var info api.ClusterInfo
		a.get("/v1/cluster").wantStatus(200).decode(&info)
		if info.MembersError != "this is the only voter" || info.Members != nil || len(info.Servers) != 1 {
			t.Errorf("%+v", info)
		}
		c.injectedErr = fmt.Errorf("%w: an election", job.ErrOutcomeUnknown)
		if p := a.post("/v1/cluster/restore?confirm=true", "x", "Content-Type", rest.MediaBinary).wantProblem(504, "outcome_unknown"); !strings.Contains(p.Hint, "it is safe to restore the same file again") {
			t.Error(p.Hint)
		}
		c.injectedErr = errors.New("a secret")
		a.post("/v1/cluster/verify", "").wantProblem(500, "internal")
		r := a.get("/v1/cluster").wantStatus(200)
		if strings.Contains(string(r.body), "secret") {
			t.Errorf("%s", r.body)
		}
	})
}

// TestRoutesBeforeJoiningCluster checks a node that has not joined a cluster yet. The node has no
// data, so every route that needs a cluster must return an error instead of empty results. Routes
// such as /healthz and /v1/cluster must still be served.
func TestRoutesBeforeJoiningCluster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		empty, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer empty.Close()
		a := newTestAPI(t, func(c *httpapi.Config) {
			c.Machine, c.BootstrapStatus = empty, func() string { return "waiting for 2 more nodes" }
		})
		a.node.status = cluster.Status{ID: "n1", State: "starting"}
		servedPaths := []string{"/healthz", "/readyz", "/metrics", "/openapi.json", "/docs", "/v1/cluster", "/v1/cluster/join", "/v1/agents/connect", "/v1/auth/whoami", "/v1/ca", "/v1/health"}
		for i := range a.Internals().Routes {
			rt := &a.Internals().Routes[i]
			if slices.Contains(servedPaths, rt.Path) {
				if rt.OperationID != "readiness" && !rt.ServedWithoutCluster {
					t.Errorf("%s is not served without a cluster", rt.Pattern)
				}
				continue
			}
			if rt.Path == "/v1/watch" {
				a.get(rt.Path).wantStatus(200) // an EventSource retries only after a 200
				continue
			}
			path := strings.NewReplacer("{id}", "1", "{name}", "x").Replace(rt.Path)
			p := a.sendRequest(rt.Method, path, "{}").wantProblem(503, "no_cluster")
			if !strings.Contains(p.Detail, "waiting for 2 more nodes") || p.Hint == "" {
				t.Errorf("%s: %+v", rt.Pattern, p)
			}
		}
		for _, path := range []string{"/healthz", "/v1/cluster", "/openapi.json"} {
			a.get(path).wantStatus(200)
		}
		a.node.status.AwaitingLostDatabase = true
		a.get("/v1/jobs").wantProblem(503, "database_lost")
		a.node.status.SnapshotProgress = &api.SnapshotProgress{Bytes: 1, Size: 2}
		a.get("/v1/jobs").wantProblem(503, "receiving_database")
	})
}

func TestReadiness(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		draining := false
		a := newTestAPI(t, func(c *httpapi.Config) {
			c.Draining = func() bool { return draining }
			c.BootstrapStatus = func() string { return "waiting for 2 more nodes" }
		})
		a.get("/readyz").wantStatus(200)
		healthy := a.node.status

		a.node.status.SnapshotProgress = &api.SnapshotProgress{Bytes: 500_000_000, Size: 2_000_000_000}
		if p := a.get("/readyz").wantProblem(503, "receiving_database"); !strings.Contains(p.Detail, "500 MB of 2.0 GB (25 %)") {
			t.Error(p.Detail)
		}
		a.node.status = cluster.Status{ID: "n1", State: "starting"}
		if p := a.get("/readyz").wantProblem(503, "no_cluster"); !strings.Contains(p.Detail, "waiting for 2 more nodes") {
			t.Error(p.Detail)
		}
		var info api.ClusterInfo
		if a.get("/v1/cluster").wantStatus(200).decode(&info); info.WaitingReason == "" {
			t.Errorf("%+v", info)
		}
		a.node.status.AwaitingLostDatabase = true
		a.get("/readyz").wantProblem(503, "database_lost")
		var lost api.ClusterInfo
		if a.get("/v1/cluster").wantStatus(200).decode(&lost); !lost.AwaitingSnapshot || lost.WaitingReason != "" {
			t.Errorf("%+v", lost)
		}
		a.node.status = healthy
		a.node.status.Leader = ""
		a.get("/readyz").wantProblem(503, "no_leader")
		a.node.status = healthy

		a.node.status.StallCause = "applying a log entry is taking too long"
		a.get("/readyz").wantProblem(503, "write_path_stuck")
		a.node.status = healthy
		draining = true
		a.get("/readyz").wantProblem(503, "draining")
		draining = false

		// Simulate a follower that does not catch up in time, and then one that cannot reach the
		// leader.
		a.node.onReadIndex = func(ctx context.Context) error { return context.DeadlineExceeded }
		r := a.get("/readyz")
		r.wantProblem(503, "node_lagging")
		if r.header.Get("Retry-After") != "1" {
			t.Errorf("%v", r.header)
		}
		a.node.onReadIndex = func(ctx context.Context) error {
			return job.Errorf(job.Unavailable, "node_unreachable", "n2 is unreachable")
		}
		a.get("/readyz").wantProblem(503, "node_unreachable")
	})
}

func TestOverloadedSetsRetryAfter(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.node.failProposals(job.Errorf(job.Overloaded, "overloaded", "a follower is far behind"))
		r := a.post("/v1/jobs", `{"type":"echo"}`)
		r.wantProblem(429, "overloaded")
		if r.header.Get("Retry-After") != "1" {
			t.Errorf("%v", r.header)
		}
	})
}

// TestReadsOnFollower reads from a follower that lags behind the leader. The follower must find a
// job that was just committed through another node, and it must support linearizable reads.
func TestReadsOnFollower(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		late := job.ID(0)
		a.node.onReadIndex = func(context.Context) error {
			if late == 0 {
				late = a.submitJob() // simulate lag: the job first appears when the follower asks the leader for a read index
			}
			return nil
		}
		id := a.submitJob() + 1
		if j := a.get(fmt.Sprintf("/v1/jobs/%d", id)).wantStatus(200).job(); j.ID != id || late != id {
			t.Errorf("got job %d, want %d", j.ID, late)
		}
		a.get("/v1/jobs/99").wantProblem(404, "job_not_found")
		a.get("/v1/jobs/99/logs").wantProblem(404, "job_not_found")
		a.get("/v1/jobs/99/events").wantProblem(404, "job_not_found")

		// Without a leader, the node cannot confirm that a job does not exist.
		a.node.failProposals(job.ErrNotLeader)
		a.get("/v1/jobs/99").wantProblem(503, "no_leader")
		a.get(fmt.Sprintf("/v1/jobs/%d", id)).wantStatus(200)
		a.post("/v1/dead-letters/purge", `{"filter":{}}`).wantProblem(503, "no_leader")
		a.node.failProposals(nil)

		for _, target := range []string{
			"/v1/jobs", fmt.Sprintf("/v1/jobs/%d", id), fmt.Sprintf("/v1/jobs/%d/logs", id), fmt.Sprintf("/v1/jobs/%d/events", id),
			"/v1/queues", "/v1/queues/default", "/v1/dead-letters", "/v1/agents", "/v1/events",
		} {
			before := a.node.readIndexCalls
			r := a.get(target + "?consistency=linearizable").wantStatus(200)
			if a.node.readIndexCalls != before+1 || r.header.Get("Orrery-Index") == "" {
				t.Errorf("%s: got %d ReadIndex calls and headers %v, want 1 call and Orrery-Index", target, a.node.readIndexCalls-before, r.header)
			}
			if a.get(target+"?min_index=1").wantStatus(200).header.Get("Orrery-Index") == "" {
				t.Errorf("%s: the Orrery-Index header is missing", target)
			}
			a.get(target+"?consistency=fast").wantProblem(400, "invalid_value")
		}
	})
}

func checkDirEmpty(t *testing.T, dir string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(names) > 0 {
		t.Errorf("got leftover files %v, %v; want none", names, err)
	}
}

func TestUpgradeProgress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, c := newClusterTestAPI(t)
		v := a.machine.SchemaVersion()
		rises := fmt.Sprintf(" The cluster version rises from %d to %d", v, v+1)
		up := func(version string, maxCluster int) api.Member {
			return api.Member{Version: version, MaxClusterVersion: maxCluster, Alive: true}
		}
		old, patch, next := up("v0.1.9", v), up("v0.1.10", v), up("v0.2.0", v+1)
		leader := next
		leader.ClusterVersionRisesAt = now().Add(job.Hour)
		for name, tt := range map[string]struct {
			members []api.Member
			want    string // the summary, up to "an hour after"
		}{
			"one build":           {[]api.Member{old, old}, ""},
			"one build, one down": {[]api.Member{old, {}}, ""},
			"no leader":           {[]api.Member{{Version: "v0.2.0", MaxClusterVersion: v + 1, Stale: true}}, ""},
			"patch release":       {[]api.Member{old, patch}, "Upgrade to v0.1.10: 1 of 2 nodes upgraded. Waiting for a (v0.1.9)."},
			"last node down":      {[]api.Member{next, {}}, "Upgrade to v0.2.0: 1 of 2 nodes upgraded. Waiting for b (down)." + rises},
			"about to finish":     {[]api.Member{next, next}, "Upgrade to v0.2.0: 2 of 2 nodes upgraded." + rises},
			"scheduled":           {[]api.Member{next, leader}, "Upgrade to v0.2.0: 2 of 2 nodes upgraded." + rises + " at " + leader.ClusterVersionRisesAt.String() + ". Until then, you can roll back."},
			"same name":           {[]api.Member{old, up("v0.1.9", v+1)}, "Upgrade to v0.1.9: 1 of 2 nodes upgraded. Waiting for a (v0.1.9)." + rises},
		} {
			for i := range tt.members {
				tt.members[i].ID = string(rune('a' + i))
			}
			c.members = tt.members
			var info api.ClusterInfo
			a.get("/v1/cluster").wantStatus(200).decode(&info)
			got := ""
			if u := info.Upgrade; u != nil {
				got, _, _ = strings.Cut(u.Summary, " an hour after")
			}
			if got != tt.want {
				t.Errorf("%s: got %q, want %q", name, got, tt.want)
			}
		}
	})
}
