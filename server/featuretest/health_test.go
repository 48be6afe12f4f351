package featuretest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/featuretest"
	"github.com/orrery-io/orrery/server/recovery"
	"github.com/orrery-io/orrery/server/simtest"
)

// healthProbe reads a node's health reports.
type healthProbe struct {
	t   *testing.T
	sim *simtest.Cluster
	*client.Client
}

func (p healthProbe) must(_ any, err error) {
	p.t.Helper()
	mustSucceed(p.t, err)
}

func (p healthProbe) set(name, value string) {
	p.t.Helper()
	changeSetting(p.t, p.Client, name, value)
}

func (p healthProbe) submit(s api.Submission) job.ID {
	p.t.Helper()
	j, err := p.Submit(p.t.Context(), s)
	mustSucceed(p.t, err)
	return j.ID
}

func (p healthProbe) await(what string, ok func(*api.HealthReport) bool) (r *api.HealthReport) {
	p.t.Helper()
	p.sim.Eventually(what, func() error {
		var err error
		r, err = p.Monitoring.Health(p.t.Context(), "")
		return errUnless(err == nil && ok(r), r, err)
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

func startProbedNode(t *testing.T, sim *simtest.Cluster, configure ...func(*server.Config)) healthProbe {
	return healthProbe{t, sim, sim.StartStandalone(configure...).Client}
}

func TestHealthKindsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations/health.md")
	mustSucceed(t, err)
	for _, kind := range health.Kinds() {
		if !strings.Contains(string(page), "\n### "+kind+"\n") {
			t.Errorf("health.md has no section for %s", kind)
		}
	}
}

func TestHealthOfAgentsAndBacklogs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim)
		ctx, release := t.Context(), make(chan struct{})
		startWorker := func() *simtest.Agent {
			return sim.StartAgent(agent.Config{ID: "worker", Slots: 1}, func(a *agent.Agent) {
				agent.Handle(a, "hold", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
					select {
					case <-release:
					case <-ctx.Done():
					}
					return nil, ctx.Err()
				})
			})
		}
		p.must(p.SubmitBatch(ctx, slices.Repeat([]api.Submission{{Type: "hold", Requires: "zone=us"}}, 1000), client.BatchOptions{}))
		const noAgent = "no_agent/default/default/hold"
		p.reported(noAgent, "critical: 1000 jobs of type hold in queue default cannot start because no connected agent handles")
		worker := startWorker()
		p.reported(noAgent, `critical: 1000 jobs of type hold in queue default cannot start because no connected agent matches the selector "zone=us"`)
		p.must(p.Agents.Cordon(ctx, "worker", api.CordonRequest{}))
		p.must(p.Agents.Label(ctx, "worker", map[string]*string{"zone": new("us")}))
		if fix := p.reported(noAgent, "cordoned").Fix; strings.Contains(fix, "worker") {
			t.Errorf("a fix that narrowed roles can read names an agent: %s", fix)
		}
		p.must(p.Agents.Uncordon(ctx, "worker"))
		p.set("health_backlog_age", "1s")
		p.reported("backlog_old/default/default/hold", "the oldest has waited")
		p.cleared(noAgent)

		worker.Crash()
		sim.Eventually("an offline agent", func() error {
			a, err := p.Agents.Get(ctx, "worker")
			return errUnless(err == nil && a.Status != job.AgentReady, a, err)
		})
		if r := p.next(); findCondition(r, noAgent) != nil || findCondition(r, "agents_offline") != nil {
			t.Errorf("the agent was reported during its grace period: %+v", r)
		}
		p.reported(noAgent, "agents are offline. 1 agent went offline unexpectedly: worker")
		p.set("health_window", "1s")
		p.cleared("agents_offline")
		p.reported(noAgent, "no connected agent")
		p.set("health_window", "1h")
		close(release)
		startWorker()
		p.cleared(noAgent, "agents_offline", "backlog_old")
	})
}

func TestHealthReportsOnlyNewDeadLetters(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim)
		ctx := t.Context()
		sim.StartAgent(agent.Config{Slots: 20}, func(a *agent.Agent) {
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
		for range 119 {
			p.submit(failing)
		}
		p.reported(id, "critical: 120 jobs")
		p.set("health_window", "1s")
		p.cleared(id)

		p.must(p.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: []job.ID{first}, Payload: true}))
		p.must(p.Wait(ctx, first))
		p.set("health_window", "1h")
		p.reported(id, "critical: 119 jobs") // the incident continues, without the retried job
		p.must(p.DeadLetters.Purge(ctx, client.DeadLetterSelection{Filter: &client.Filter{}}))
		p.cleared(id)
	})
}

func TestHealthOfExpiredJobsAndFailedSteps(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim)
		ctx := t.Context()
		sim.StartAgent(agent.Config{Slots: 20}, func(a *agent.Agent) {
			agent.Handle(a, "mail", func(context.Context, *agent.Job[any]) (string, error) {
				return "", agent.Permanent(errors.New("bounced"))
			})
		})
		p.submit(api.Submission{Type: "otp", ExpiresIn: time.Second})
		p.must(p.Workflows.Put(ctx, "w", []byte("{workflow: w, steps: [{job: mail}]}"), client.Precondition{}))
		p.must(p.Runs.Start(ctx, "w", nil, client.RunOptions{}))
		if fix := p.reported("dead_letters", "1 job").Fix; !strings.Contains(fix, "run retry") || !strings.Contains(fix, "dead retry") || strings.Contains(fix, "purge") {
			t.Errorf("got the fix %q", fix)
		}
		p.reported("jobs_expired/default/default/otp", "warning: 1 job")
		p.must(p.DeadLetters.Purge(ctx, client.DeadLetterSelection{Filter: &client.Filter{}}))
		p.cleared("dead_letters")
		p.set("health_window", "1s")
		p.cleared("jobs_expired")
	})
}

func TestHealthOfPausesAndApprovals(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim)
		ctx := t.Context()
		p.submit(api.Submission{Type: "a", Queue: "slow"})
		p.submit(api.Submission{Type: "b"})
		p.submit(api.Submission{Type: "b", Queue: "slow"})
		mustSucceed(t, p.Queues.Pause(ctx, "slow", ""))
		p.must(p.Types.Pause(ctx, "b", "", time.Time{}))
		p.must(p.Workflows.Put(ctx, "w", []byte("{workflow: w, steps: [{id: ask, approval: {}}]}"), client.Precondition{}))
		p.must(p.Runs.Start(ctx, "w", nil, client.RunOptions{}))
		p.reported("queue_paused/default/slow", "info: 2 jobs")
		p.reported("type_paused/default/b", "info: 2 jobs")
		run := p.reported("approvals_pending/default/w", "info: Workflow w has 1 run").Run
		p.cleared("no_agent")
		mustSucceed(t, p.Queues.Resume(ctx, "slow"))
		p.must(p.Types.Resume(ctx, "b"))
		p.must(p.Runs.Approve(ctx, run, "ask", api.VoteRequest{}))
		p.cleared("queue_paused", "type_paused", "approvals_pending")
	})
}

func TestHealthIsolatesNamespacesAndRoles(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		admin := startProbedNode(t, sim, withToken, func(cfg *server.Config) { cfg.DiskReserve = -1 })
		as := func(name string, role job.RoleBinding) healthProbe {
			c := sim.NewClient(client.Config{Token: createToken(t, admin.Client, name, role).Secret, Namespace: role.Namespace})
			return healthProbe{t, sim, c}
		}
		admin.must(admin.Namespaces.Put(t.Context(), "noisy", ""))
		noisy := as("noisy", job.RoleBinding{Role: "submitter", Namespace: "noisy"})
		admin.submit(api.Submission{Type: "mail"})
		admin.submit(api.Submission{Type: "payroll"})
		for i := range 60 {
			noisy.submit(api.Submission{Type: fmt.Sprint("t", i)})
		}
		noisy.await("a merged report", func(r *api.HealthReport) bool { return len(r.Conditions) == 1 && r.Conditions[0].Merged == 60 })
		admin.await("a summary for each namespace", func(r *api.HealthReport) bool { return len(r.Conditions) == 2 && r.Conditions[1].Merged == 2 })
		as("last", job.RoleBinding{Role: "viewer", Namespace: "noisy", Types: []string{"t9"}}).
			await("one member of the summary", func(r *api.HealthReport) bool { return len(r.Conditions) == 1 && r.Conditions[0].Type == "t9" })
		mail := as("mail", job.RoleBinding{Role: "viewer", Namespace: "default", Types: []string{"mail"}})
		mail.await("only the role's type", func(r *api.HealthReport) bool {
			return len(r.Conditions) == 1 && r.Conditions[0].Type == "mail" && len(r.Unchecked)+len(r.UncheckedIn) == 0
		})
		as("other", job.RoleBinding{Role: "viewer", Namespace: "default", Queues: []string{"other"}}).
			await("ok", func(r *api.HealthReport) bool { return r.Status == api.HealthOK })
		if r, err := mail.Monitoring.Health(t.Context(), "noisy"); err == nil {
			t.Errorf("got the report of a forbidden namespace: %+v", r)
		}
	})
}

func TestHealthOfSizeLimit(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim)
		p.set("retention_size", "1MiB")
		for seed := range uint64(2) {
			p.submit(api.Submission{Type: "none", Payload: job.JSON(workload.New(seed).JSON(900_000))})
		}
		p.reported("size_limit_exceeded", "cannot be met")
		p.set("retention_size", "1GiB")
		p.cleared("size_limit_exceeded")
	})
}

// TestHealthOfAnotherNode checks the facts that one node must fetch from another.
func TestHealthOfAnotherNode(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		first, certs := sim.Start(1)[0], t.TempDir()
		p := healthProbe{t, sim, first.Client}
		p.set("health_grace", "1s")
		other := sim.AddNode(func(cfg *server.Config) {
			cfg.Join, cfg.BackupEvery = []string{first.ClusterAddr()}, 3*time.Second
			cfg.TLSCert, cfg.TLSKey = featuretest.WriteCertificate(t, certs, 1, 7*24*time.Hour)
		})
		var stalled atomic.Bool
		defer stalled.Store(false)
		overrideRaftConfig(other, func(cfg *cluster.Config) { cfg.Machine = stallingMachine{cfg.Machine.(*fsm.Machine), &stalled} })
		other.Start()
		settle()
		obstacle := filepath.Join(other.Config.Data, "backups")
		mustSucceed(t, os.RemoveAll(obstacle))
		writeFile(t, obstacle, "")

		p.reported("certificate_expiring/"+other.ID(), "warning: The TLS certificate")
		p.set("health_certificate_notice", "60d")
		p.reported("certificate_expiring/"+other.ID(), "critical")
		p.reported("backup_stale/"+other.ID(), "The last attempt failed")
		featuretest.WriteCertificate(t, certs, 2, 90*24*time.Hour)
		other.Reload(t.Context())
		mustSucceed(t, os.Remove(obstacle))
		p.cleared("certificate_expiring", "backup_stale")

		stalled.Store(true)
		p.submit(api.Submission{Type: "none"})
		p.reported("node_lagging/"+other.ID(), "warning")
		if r := (healthProbe{t, sim, other.Client}).next(); r.Status == api.HealthOK {
			t.Errorf("the lagging node reports %+v", r)
		}
		stalled.Store(false)
		p.cleared("node_lagging")
	})
}

// stallingMachine applies no entries while stalled is true.
type stallingMachine struct {
	*fsm.Machine
	stalled *atomic.Bool
}

func (m stallingMachine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	for m.stalled.Load() {
		time.Sleep(time.Second)
	}
	return m.Machine.Apply(entries)
}

// startWithFillableDisk starts n as a standalone node, and returns a function that sets its disk level.
func startWithFillableDisk(t *testing.T, n *simtest.Node) func(disk.SpaceLevel) {
	var level atomic.Int32
	overrideRaftConfig(n, func(cfg *cluster.Config) {
		cfg.DiskLevel = func() disk.SpaceLevel { return disk.SpaceLevel(level.Load()) }
	})
	n.Config.Cluster = ""
	n.Start()
	return func(l disk.SpaceLevel) { level.Store(int32(l)) }
}

func TestHealthWarnsBeforeTheDiskIsFull(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.AddNode()
		n.Config.DiskReserve = succeeds(disk.FreeBytes(t.TempDir()))(t) / 10 * 9
		fillDisk := startWithFillableDisk(t, n)
		p := healthProbe{t, sim, n.Client}
		p.reported("disk_low", "warning")
		p.submit(api.Submission{Type: "accepted"})
		fillDisk(disk.Low)
		p.reported("disk_low", "critical")
		n.Stop()
		fillDisk(disk.OK)
		n.Config.DiskReserve = -1
		n.Start()
		p.await("ok", func(r *api.HealthReport) bool { return r.Status == api.HealthOK })
	})
}

func TestHealthWhileNodesFail(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(3)
		p, down := healthProbe{t, sim, nodes[0].Client}, "node_down/"+nodes[2].ID()
		p.cleared("quorum_lost", "node_down")
		nodes[2].Crash()
		r := p.await("the grace period", func(r *api.HealthReport) bool { return slices.Contains(r.Unchecked, "node_down") })
		if r.Status == api.HealthOK || findCondition(r, down) != nil {
			t.Errorf("got %+v during the grace period", r)
		}
		p.set("health_grace", "1s")
		p.reported(down, "is not responding")
		healthProbe{t, sim, nodes[1].Client}.reported(down, "is not responding")

		nodes[1].Crash()
		p.reported("quorum_lost", "It can reach 1 of 3 nodes")
		nodes[0].Stop()
		mustSucceed(t, nodes[0].Launch())
		p.await("quorum_lost after a restart", func(r *api.HealthReport) bool {
			if isCleared(r, down) || isCleared(r, "quorum_lost") || isCleared(r, "no_agent") {
				t.Fatalf("a restarted node without a quorum reports %+v", r)
			}
			return r.Status == api.SeverityCritical
		})
		mustSucceed(t, nodes[1].Launch())
		mustSucceed(t, nodes[2].Launch())
		p.cleared("quorum_lost", "node_down", "no_agent")
	})
}

func TestHealthOfDivergedNodes(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(2)
		p := healthProbe{t, sim, nodes[0].Client}
		editAndVerify := func(value int) {
			nodes[1].Stop()
			db, err := sql.Open("sqlite", filepath.Join(nodes[1].Config.Data, "db/gen-1/state.db"))
			mustSucceed(t, err)
			_, err = db.ExecContext(t.Context(), "UPDATE meta SET feed_trimmed = ?", value)
			mustSucceed(t, errors.Join(err, db.Close()))
			nodes[1].Start()
			sim.AwaitVoters(nodes...)
			p.must(p.Cluster.Verify(t.Context()))
		}
		editAndVerify(1)
		p.reported("node_diverged", "critical")
		editAndVerify(0)
		p.cleared("node_diverged")
	})
}

func TestHealthOfSecondCluster(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(3)
		for _, n := range nodes {
			n.Crash()
		}
		wiped := nodes[0]
		mustSucceed(t, os.RemoveAll(wiped.Config.Data))
		wiped.Config.Join, wiped.Config.BootstrapExpect = nil, 1
		wiped.Start()
		p := healthProbe{t, sim, wiped.Client}
		p.set("health_grace", "1s")
		mustSucceed(t, nodes[1].Launch())
		p.reported("node_degraded", "has started a new cluster")
		nodes[1].Crash()
		wiped.Stop()
		r := succeeds(recovery.Open(t.Context(), recovery.Config{Data: wiped.Config.Data}))(t)
		succeeds(r.Run(t.Context()))(t)
		mustSucceed(t, r.Close())
		wiped.Start()
		p.cleared("node_degraded")
	})
}
