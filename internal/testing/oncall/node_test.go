package oncall

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/alerts"
	"github.com/orrery-io/orrery/scheduler/detector"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/scheduler/retention"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/scheduler/schedules"
)

// node is a healthy standalone node with the real state machine, health checker, and detector, alert,
// run and schedule services. It implements health.Cluster.
type node struct {
	*fsmtest.FakeRaftLog
	t           *testing.T
	epoch       time.Time
	definitions *runs.DefinitionCache
	stops       []func() // of the running services
	// check runs a health check for the alert service, and may delay it.
	check func(context.Context, *health.Checker) api.HealthReport

	mu   sync.Mutex
	sent []*message
}

type message struct {
	*alerts.Message
	at time.Duration
}

func (n *node) now() time.Duration { return time.Since(n.epoch) }

func (n *node) Leader() string { return "n1" }

func (n *node) ReadIndex(context.Context) (uint64, error) {
	index, _ := n.Machine.AppliedPosition()
	return index, nil
}

func (n *node) Members(context.Context) ([]api.Member, error) {
	return []api.Member{{Server: api.Server{ID: "n1", Voter: true}, Leader: true, Alive: true}}, nil
}

func (n *node) start() {
	m := n.Machine
	n.definitions = runs.NewDefinitionCache(m, workflow.ParseOptions{}, 1<<20)
	checker := health.New(health.Config{
		NodeID: "n1", Machine: m, Cluster: n, Definitions: n.definitions,
		CheckChannel: func(*model.Channel) error { return nil },
		LocalStatus: func() health.NodeStatus {
			return health.NodeStatus{CreatedAt: job.TimeOf(n.epoch), DiskFreeBytes: 1 << 40, BackupInterval: job.Hour, LastBackup: m.Now()}
		},
	})
	workflows := runs.New(runs.Config{Machine: m, Propose: n.Propose, Definitions: n.definitions})
	n.SetPrepareHook(workflows.PrepareEntry)
	n.stops = []func(){
		n.StartLeaderService(func(ctx context.Context, _ uint64) error { return checker.Run(ctx) }),
		n.StartLeaderService(workflows.Lead),
		n.StartLeaderService(detector.New(detector.Config{Machine: m, Propose: n.Propose}).Lead),
		n.StartLeaderService(schedules.New(schedules.Config{
			Machine: m, Propose: n.Propose,
			NewRunSpec: func(ctx context.Context, namespace, name string, input job.JSON) (*model.RunSpec, error) {
				return n.definitions.NewRunSpec(ctx, namespace, name, 0, input)
			},
		}).Lead),
		n.StartLeaderService(alerts.New(alerts.Config{
			Machine: m, Propose: n.Propose, NodeStatuses: checker.NodeStatuses, Send: n.send,
			CheckHealth: func(ctx context.Context) api.HealthReport { return n.check(ctx, checker) },
		}).Lead),
	}
}

// startRetention deletes old jobs and events until stop is called or the leader changes.
func (n *node) startRetention() (stop func()) {
	stop = n.StartLeaderService(retention.New(retention.Config{
		Machine: n.Machine, Propose: n.Propose, SchedulerFeedIndex: func() uint64 { return n.Machine.Feed().LastEvent().Index },
	}).Lead)
	n.stops = append(n.stops, stop)
	return stop
}

func (n *node) stop() {
	for _, stop := range slices.Backward(n.stops) {
		stop()
	}
}

// failover replaces all services, so that only the replicated state remains.
func (n *node) failover() {
	n.stop()
	n.start()
}

// paceChecks slows the alert service to one check a minute, because checks would otherwise take most
// of the test's time. The service keeps its own pace during deployments and when an incident begins.
func (n *node) paceChecks(ctx context.Context, checker *health.Checker) api.HealthReport {
	now := n.now()
	isRecent := func(start time.Duration) bool { return start <= now && now <= start+maxReportDelay }
	beginning := slices.ContainsFunc(incidents, func(in incident) bool { return isRecent(in.start) })
	if !*everyCheck && !beginning && !isRecent(now.Truncate(day)+deploymentTime) {
		ctxutil.Sleep(ctx, time.Minute-now%time.Minute+time.Second)
	}
	return checker.Check(ctx)
}

// setDefaultAlert does the same as `orrery alert set health --channel ops`.
func (n *node) setDefaultAlert() {
	n.MustApply(&command.SetChannel{Name: "ops"}, &command.SetAlert{Name: "health", Spec: model.AlertSpec{
		Channel: "ops", MinSeverity: api.SeverityWarning, GroupWait: job.DefaultAlertGroupWait, Interval: job.DefaultAlertInterval,
	}})
}

func (n *node) send(_ context.Context, _ *model.Alert, m *alerts.Message) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent = append(n.sent, &message{m, n.now()})
	return nil
}

func (n *node) messages() []*message {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.sent)
}

func (n *node) must(err error) {
	if err != nil {
		n.t.Helper()
		n.t.Fatal(err)
	}
}
