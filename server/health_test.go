package server

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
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
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// healthProbe reads a node's health reports.
type healthProbe struct {
	t *testing.T
	*client.Client
}

func (p healthProbe) must(_ any, err error) {
	p.t.Helper()
	mustSucceed(p.t, err)
}

func (p healthProbe) set(name, value string) {
	p.t.Helper()
	p.must(p.PatchSettings(p.t.Context(), client.SettingsChange{Values: map[string]string{name: value}}))
}

func (p healthProbe) submit(s api.Submission) job.ID {
	p.t.Helper()
	j, err := p.Submit(p.t.Context(), s)
	mustSucceed(p.t, err)
	return j.ID
}

func (p healthProbe) await(what string, ok func(*api.HealthReport) bool) (r *api.HealthReport) {
	p.t.Helper()
	(&testCluster{t: p.t}).eventually(what, func() (bool, string) {
		var err error
		r, err = p.HealthReport(p.t.Context(), "")
		return err == nil && ok(r), fmt.Sprintf("%+v, %v", r, err)
	})
	return r
}

// findCondition returns the first condition whose ID has the prefix, or nil.
func findCondition(r *api.HealthReport, prefix string) *api.Condition {
	if i := slices.IndexFunc(r.Conditions, func(c api.Condition) bool { return strings.HasPrefix(c.ID, prefix) }); i >= 0 {
		return &r.Conditions[i]
	}
	return nil
}

// reported waits for a condition whose ID has the prefix, and whose "severity: cause" contains text.
func (p healthProbe) reported(prefix, text string) *api.Condition {
	p.t.Helper()
	return findCondition(p.await(prefix+" with "+text, func(r *api.HealthReport) bool {
		c := findCondition(r, prefix)
		return c != nil && c.Fix != "" && strings.Contains(c.Severity+": "+c.Cause, text)
	}), prefix)
}

func isCleared(r *api.HealthReport, prefix string) bool {
	kind, _, _ := strings.Cut(prefix, "/")
	return findCondition(r, prefix) == nil && !slices.Contains(r.Unchecked, kind)
}

func (p healthProbe) cleared(prefixes ...string) {
	p.t.Helper()
	for _, prefix := range prefixes {
		p.await(prefix+" clears", func(r *api.HealthReport) bool { return isCleared(r, prefix) })
	}
}

// next returns a report that was computed after the call.
func (p healthProbe) next() *api.HealthReport {
	p.t.Helper()
	now := job.TimeOf(time.Now())
	return p.await("a new report", func(r *api.HealthReport) bool { return r.CheckedAt > now })
}

// startProbedNode starts a node with a short grace period.
func startProbedNode(t *testing.T, cfg Config) (*Server, healthProbe) {
	s := startNode(t, cfg)
	c, err := client.New(client.Config{Addr: s.URL(), Token: cfg.Token, CAFile: cfg.TLSCert})
	mustSucceed(t, err)
	p := healthProbe{t, c}
	p.set("health_grace", "1s")
	return s, p
}

func TestHealthKindsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/operations/health.md")
	mustSucceed(t, err)
	for _, kind := range health.Kinds() {
		if !strings.Contains(string(page), "\n### "+kind+"\n") {
			t.Errorf("health.md has no section for %s", kind)
		}
	}
}

func TestHealthOfAgentsAndBacklogs(t *testing.T) {
	t.Parallel()
	s, p := startProbedNode(t, Config{})
	ctx, release := t.Context(), filepath.Join(t.TempDir(), "release")
	for range 20 {
		p.submit(api.Submission{Type: "hold", Payload: holdPayload{release}, Requires: "zone=us"})
	}
	const noAgent = "no_agent/default/default/hold"
	p.reported(noAgent, "20 jobs of type hold in queue default cannot start because no connected agent handles")
	worker := startChild(t, "agent", httpAddrEnv+"="+s.Addr(), agentIDEnv+"=worker")
	p.reported(noAgent, `matches the selector "zone=us"`)
	p.must(p.CordonAgent(ctx, "worker", "", time.Time{}))
	p.must(p.LabelAgent(ctx, "worker", map[string]*string{"zone": new("us")}))
	p.reported(noAgent, "cordoned")
	p.must(p.UncordonAgent(ctx, "worker"))
	p.set("health_backlog_age", "1s")
	p.reported("backlog_old/default/default/hold", "the oldest has waited")
	p.cleared(noAgent)

	p.set("health_grace", "1h")
	worker.Kill()
	(&testCluster{t: t}).eventually("the agent is offline", func() (bool, string) {
		return s.stateMachine.Agents()[0].Status != job.AgentReady, ""
	})
	if r := p.next(); findCondition(r, noAgent) != nil || findCondition(r, "agents_offline") != nil {
		t.Errorf("the agent was reported during its grace period: %+v", r)
	}
	p.set("health_grace", "1s")
	p.reported("agents_offline/default", "1 agent went offline unexpectedly: worker")
	p.set("health_window", "1s")
	p.cleared("agents_offline")
	p.reported(noAgent, "no connected agent")
	p.reported("backlog_old", "the oldest has waited")
	p.set("health_window", "1h")
	writeFile(t, release, "")
	startChild(t, "agent", httpAddrEnv+"="+s.Addr(), agentIDEnv+"=worker")
	p.cleared(noAgent, "agents_offline", "backlog_old")
}

func TestHealthReportsOnlyNewDeadLetters(t *testing.T) {
	t.Parallel()
	s, p := startProbedNode(t, Config{})
	ctx := t.Context()
	runAgent(t, p.Client, s.URL(), "worker", func(a *agent.Agent) {
		agent.Handle(a, "mail", func(_ context.Context, j *agent.Job[bool]) (string, error) {
			if j.Args {
				return "sent", nil
			}
			return "", errors.New("bounced")
		})
	})
	failing := api.Submission{Type: "mail", Payload: false, MaxAttempts: 1}
	const id = "dead_letters/default/default/mail"
	first := p.submit(failing)
	for range 119 { // more than the check samples
		p.submit(failing)
	}
	p.reported(id, "warning: 120 jobs")
	p.set("health_window", "1s")
	p.cleared(id)

	// The oldest job fails again, in the same error group as the old dead letters.
	cutoff := job.TimeOf(time.Now())
	for _, fixed := range []bool{false, true} {
		p.must(p.Redrive(ctx, client.DeadLetterSelection{IDs: []job.ID{first}, Payload: fixed}))
		p.must(p.Wait(ctx, first))
		mustSucceed(t, s.stateMachine.WaitFlushed(ctx))
		list, _, err := s.stateMachine.Query().RecentDeadLetters(ctx, "", cutoff)
		if err != nil || (len(list) == 0) != fixed || !fixed && (list[0].Job != first || list[0].Count != 1) {
			t.Errorf("fixed = %t: got %+v, %v", fixed, list, err)
		}
	}
	p.set("health_window", "1h")
	p.reported(id, "warning: 119 jobs")
	p.must(p.Purge(ctx, client.DeadLetterSelection{Filter: &client.Filter{}}))
	p.cleared(id)
}

func TestHealthOfExpiredJobsAndFailedSteps(t *testing.T) {
	t.Parallel()
	s, p := startProbedNode(t, Config{})
	ctx := t.Context()
	runAgent(t, p.Client, s.URL(), "worker", func(a *agent.Agent) {
		agent.Handle(a, "mail", func(context.Context, *agent.Job[any]) (string, error) {
			return "", agent.Permanent(errors.New("bounced"))
		})
	})
	p.submit(api.Submission{Type: "otp", ExpiresIn: time.Second})
	p.must(p.PutWorkflow(ctx, "w", []byte("{workflow: w, steps: [{job: mail}]}"), client.Precondition{}))
	p.must(p.StartRun(ctx, "w", nil, client.RunOptions{}))
	if fix := p.reported("dead_letters", "1 job").Fix; !strings.Contains(fix, "run retry") || !strings.Contains(fix, "dead redrive") || strings.Contains(fix, "purge") {
		t.Errorf("got the fix %q", fix)
	}
	p.reported("jobs_expired/default/default/otp", "warning: 1 job")
	p.must(p.Purge(ctx, client.DeadLetterSelection{Filter: &client.Filter{}}))
	p.cleared("dead_letters")
	p.set("health_window", "1s")
	p.cleared("jobs_expired")
}

func TestHealthOfPausesAndApprovals(t *testing.T) {
	t.Parallel()
	_, p := startProbedNode(t, Config{})
	ctx := t.Context()
	p.submit(api.Submission{Type: "a", Queue: "slow"})
	p.submit(api.Submission{Type: "b"})
	p.submit(api.Submission{Type: "b", Queue: "slow"})
	mustSucceed(t, p.PauseQueue(ctx, "slow", ""))
	p.must(p.PauseType(ctx, "b", "", time.Time{}))
	p.must(p.PutWorkflow(ctx, "w", []byte("{workflow: w, steps: [{id: ask, approval: {}}]}"), client.Precondition{}))
	p.must(p.StartRun(ctx, "w", nil, client.RunOptions{}))
	p.reported("queue_paused/default/slow", "info: 2 jobs")
	p.reported("type_paused/default/b", "info: 2 jobs")
	run := p.reported("approvals_pending/default/w", "info: Workflow w has 1 run").Run
	p.cleared("no_agent")
	mustSucceed(t, p.ResumeQueue(ctx, "slow"))
	p.must(p.ResumeType(ctx, "b"))
	p.must(p.Approve(ctx, run, "ask", api.VoteRequest{}))
	p.cleared("queue_paused", "type_paused", "approvals_pending")
}

func TestHealthIsolatesNamespacesAndRoles(t *testing.T) {
	t.Parallel()
	s, admin := startProbedNode(t, Config{Token: tokenA, DiskReserve: -1})
	as := func(name string, role job.RoleBinding) healthProbe {
		c, err := client.New(client.Config{Addr: s.URL(), Token: createToken(t, admin.Client, name, role).Secret, Namespace: role.Namespace})
		mustSucceed(t, err)
		return healthProbe{t, c}
	}
	admin.must(admin.SetNamespace(t.Context(), "noisy", ""))
	noisy := as("noisy", job.RoleBinding{Role: "submitter", Namespace: "noisy"})
	admin.submit(api.Submission{Type: "mail"})
	admin.submit(api.Submission{Type: "payroll"})
	for i := range 60 {
		noisy.submit(api.Submission{Type: fmt.Sprint("t", i)})
	}
	noisy.await("a truncated report", func(r *api.HealthReport) bool { return len(r.Conditions) == 50 && !r.Checked("no_agent", "noisy") })
	admin.await("a complete default namespace", func(r *api.HealthReport) bool { return len(r.Conditions) >= 52 && r.Checked("no_agent", "default") })
	as("last", job.RoleBinding{Role: "viewer", Namespace: "noisy", Types: []string{"t9"}}).
		await("a condition beyond the limit", func(r *api.HealthReport) bool { return len(r.Conditions) == 1 && r.Checked("no_agent", "noisy") })
	mail := as("mail", job.RoleBinding{Role: "viewer", Namespace: "default", Types: []string{"mail"}})
	mail.await("only the role's type", func(r *api.HealthReport) bool {
		return len(r.Conditions) == 1 && r.Conditions[0].Type == "mail" && len(r.Unchecked)+len(r.UncheckedIn) == 0
	})
	as("other", job.RoleBinding{Role: "viewer", Namespace: "default", Queues: []string{"other"}}).
		await("ok", func(r *api.HealthReport) bool { return r.Status == api.HealthOK })
	if r, err := mail.HealthReport(t.Context(), "noisy"); err == nil {
		t.Errorf("got the report of a forbidden namespace: %+v", r)
	}
}

func TestHealthOfSizeLimit(t *testing.T) {
	t.Parallel()
	_, p := startProbedNode(t, Config{})
	p.set("retention_size", "1MiB")
	for seed := range uint64(2) {
		p.submit(api.Submission{Type: "none", Payload: job.JSON(workload.New(seed).JSON(900_000))})
	}
	p.reported("size_limit_exceeded", "cannot be met")
	p.set("retention_size", "1GiB")
	p.cleared("size_limit_exceeded")
}

// TestHealthOfAnotherNode checks the facts that one node must fetch from another.
func TestHealthOfAnotherNode(t *testing.T) {
	t.Parallel()
	key, data, certs := newKeyFile(t), t.TempDir(), t.TempDir()
	first, p := startProbedNode(t, Config{Cluster: "127.0.0.1:0", ClusterKeyFile: key, BootstrapExpect: 1})
	cfg := Config{Data: data, Cluster: "127.0.0.1:0", ClusterKeyFile: key, Join: []string{first.ClusterAddr()}, BackupEvery: time.Second}
	cfg.TLSCert, cfg.TLSKey = writeCertificate(t, certs, 1, 7*24*time.Hour)
	var applying sync.Mutex
	cfg.simulationOverrides.NewNode = func(c cluster.Config) seam.Node {
		c.Machine = stallingMachine{c.Machine.(*fsm.Machine), &applying}
		n, err := cluster.New(c)
		mustSucceed(t, err)
		return n
	}
	other := newNode(t, cfg)
	obstacle := filepath.Join(data, "backups")
	mustSucceed(t, os.RemoveAll(obstacle))
	writeFile(t, obstacle, "")
	runNode(t, other)

	p.reported("certificate_expiring/"+other.ID(), "warning: The TLS certificate")
	p.set("health_certificate_notice", "60d")
	p.reported("certificate_expiring/"+other.ID(), "critical")
	p.reported("backup_stale/"+other.ID(), "The last attempt failed")
	writeCertificate(t, certs, 2, 90*24*time.Hour)
	other.Reload(t.Context())
	mustSucceed(t, os.Remove(obstacle))
	p.cleared("certificate_expiring", "backup_stale")

	func() {
		applying.Lock()
		defer applying.Unlock()
		p.submit(api.Submission{Type: "none"})
		laggingSince := job.TimeOf(time.Now())
		p.reported("node_lagging/"+other.ID(), "warning")
		// Each node runs its checks on its own timer, so the other node's report can predate the lag.
		var r api.HealthReport
		(&testCluster{t: t}).eventually("a new report on the lagging node", func() (bool, string) {
			r = other.healthChecker.Check(t.Context())
			return r.CheckedAt > laggingSince, fmt.Sprintf("%+v", r)
		})
		if r.Status == api.HealthOK {
			t.Errorf("the lagging node reports %+v", r)
		}
	}()
	p.cleared("node_lagging")
}

// stallingMachine applies no entries while its mutex is locked.
type stallingMachine struct {
	*fsm.Machine
	mu *sync.Mutex
}

func (m stallingMachine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.Machine.Apply(entries)
}

func TestHealthWarnsBeforeTheDiskIsFull(t *testing.T) {
	t.Parallel()
	mount := t.TempDir()
	if err := mountSmallDisk(timeoutContext(t), t, mount, "128m"); err != nil {
		t.Skipf("cannot mount a small file system: %v", err)
	}
	_, p := startProbedNode(t, Config{Data: filepath.Join(mount, "data")})
	p.await("ok", func(r *api.HealthReport) bool { return r.Status == api.HealthOK })
	leave := func(name string, bytes int64) {
		free, err := disk.FreeBytes(mount)
		mustSucceed(t, err)
		mustSucceed(t, os.WriteFile(filepath.Join(mount, name), make([]byte, free-bytes), 0o600))
	}
	leave("a", 56<<20)
	p.reported("disk_low", "warning")
	p.submit(api.Submission{Type: "accepted"})
	leave("b", 28<<20)
	p.reported("disk_low", "critical")
	mustSucceed(t, errors.Join(os.Remove(filepath.Join(mount, "a")), os.Remove(filepath.Join(mount, "b"))))
	p.cleared("disk_low")
}

func TestHealthWhileNodesFail(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	p, down := healthProbe{t, nodes[0].client}, "node_down/"+nodes[2].fetchNodeID()
	p.set("health_grace", "1h")
	p.cleared("quorum_lost", "node_down")
	nodes[2].Kill()
	r := p.await("the grace period", func(r *api.HealthReport) bool { return slices.Contains(r.Unchecked, "node_down") })
	if r.Status == api.HealthOK || findCondition(r, down) != nil {
		t.Errorf("got %+v during the grace period", r)
	}
	p.set("health_grace", "1s")
	p.reported(down, "is not responding")
	healthProbe{t, nodes[1].client}.reported(down, "is not responding")

	nodes[1].Kill()
	p.reported("quorum_lost", "It can reach 1 of 3 nodes")
	nodes[0].stop()
	nodes[0].spawn()
	p.await("quorum_lost after a restart", func(r *api.HealthReport) bool {
		if isCleared(r, down) || isCleared(r, "quorum_lost") || isCleared(r, "no_agent") {
			t.Fatalf("a restarted node without a quorum reports %+v", r)
		}
		return r.Status == api.SeverityCritical
	})
	nodes[1].spawn()
	nodes[2].spawn()
	p.cleared("quorum_lost", "node_down", "no_agent")
}

func TestHealthOfDivergedNodes(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(2)
	p := healthProbe{t, nodes[0].client}
	editAndVerify := func(value int) {
		nodes[1].stop()
		db, err := sql.Open("sqlite", filepath.Join(nodes[1].dataDir, stateDatabasePath))
		mustSucceed(t, err)
		_, err = db.ExecContext(t.Context(), "UPDATE meta SET feed_trimmed = ?", value)
		mustSucceed(t, errors.Join(err, db.Close()))
		nodes[1].spawn()
		c.waitForAgreement(2, nodes...)
		p.must(p.Verify(t.Context()))
	}
	editAndVerify(1)
	p.reported("node_diverged", "critical")
	editAndVerify(0)
	p.cleared("node_diverged")
}

func TestHealthOfSecondCluster(t *testing.T) {
	t.Parallel()
	wiped, originals := startWipedBootstrapNode(newTestCluster(t))
	p := healthProbe{t, wiped.client}
	p.set("health_grace", "1s")
	originals[0].spawn()
	p.reported("node_degraded", "has started a new cluster")
	originals[0].Kill()
	wiped.stop()
	recoverDataDir(t, wiped.dataDir)
	wiped.spawn(bootstrapExpectEnvFor(1))
	p.cleared("node_degraded")
}
