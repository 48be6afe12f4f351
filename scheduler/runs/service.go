package runs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sys/syncmap"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Config configures a Service. Machine, Propose and Definitions are required.
type Config struct {
	// Machine is this node's state machine.
	Machine *fsm.Machine
	// Propose submits commands to the Raft log.
	Propose leader.ProposeFunc
	// Definitions provides the parsed definitions of the workflows in Machine.
	Definitions *DefinitionCache
	// Admitter validates the jobs that steps create and prepares them for submission. If it is nil,
	// New creates one.
	Admitter *admission.Admitter
	// SelectAgents implements workflow.Env.MatchingAgentIDs for a namespace. If it is nil, no agent
	// matches.
	SelectAgents func(namespace, selector string) (ids, undecided []string)
	// ActiveJobsOn returns the dispatched and running jobs of some agents. If it is nil, there are none.
	ActiveJobsOn func(ctx context.Context, agents []model.Key) ([]job.ID, error)
	// CallAgent executes a call step. If it is nil, all call steps fail.
	CallAgent func(ctx context.Context, namespace string, c *workflow.Call) (job.JSON, *job.RunError)
	// SendNotification sends the HTTP request of a notify step. If it is nil, all notify steps
	// fail.
	SendNotification func(ctx context.Context, n *workflow.NotifyRequest) (job.JSON, *job.RunError)
	// SecretKeys decrypts the secrets of notify steps. It may be nil.
	SecretKeys *secret.Keyring
	// DiskLevel returns the disk space level of the cluster. If it is nil, the level is always
	// disk.OK.
	DiskLevel func() disk.SpaceLevel
	// These fields limit the sizes of two caches. Each limit defaults to 32 MiB.
	//
	//   - ConditionCacheBytes is for the conditions of waiting steps.
	//   - LoopListCacheBytes is for the item lists of loops.
	ConditionCacheBytes, LoopListCacheBytes int
	// MaxCalls and MaxNotifyRequests are the numbers of slots for call steps and notify steps. A step holds its
	// slots until its result is committed; see BytesPerCall. Further steps wait. Each defaults to 16,384.
	MaxCalls, MaxNotifyRequests int
	// Tracer is nil if tracing is off.
	Tracer *tracing.Tracer
	// Log is the service's logger. If it is nil, nothing is logged.
	Log *slog.Logger
	// Registerer registers the service's metrics. It may be nil.
	Registerer prometheus.Registerer
}

const defaultCacheBytes = 32 << 20

// Service advances workflow runs while this node is the leader.
type Service struct {
	Config
	metrics *metrics
	// wallNow returns the current wall-clock time, which can jump in either direction.
	wallNow func() job.Time
	// activeTerm is nil while this node is not the leader.
	activeTerm atomic.Pointer[leaderTerm]
	// handovers counts the calls of Quiesce that have not been resumed.
	handovers atomic.Int32
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	cfg.Log = obs.OrDiscard(cfg.Log)
	cfg.Admitter = cmp.Or(cfg.Admitter, admission.New(cfg.Machine))
	cfg.ConditionCacheBytes = cmp.Or(cfg.ConditionCacheBytes, defaultCacheBytes)
	cfg.LoopListCacheBytes = cmp.Or(cfg.LoopListCacheBytes, defaultCacheBytes)
	cfg.MaxCalls = cmp.Or(cfg.MaxCalls, defaultActionSlots)
	cfg.MaxNotifyRequests = cmp.Or(cfg.MaxNotifyRequests, defaultActionSlots)
	if cfg.DiskLevel == nil {
		cfg.DiskLevel = func() disk.SpaceLevel { return disk.OK }
	}
	cfg.Propose = leader.WithRetry(cfg.Propose, cfg.Log)
	return &Service{Config: cfg, metrics: newMetrics(cfg.Registerer), wallNow: cfg.Machine.Now}
}

// leaderTerm holds the service's in-memory state for one leadership term.
type leaderTerm struct {
	*Service
	log                 *slog.Logger
	shards              [numShards]*runQueue
	wakeups             *wakeupQueue
	concurrencyRechecks *concurrencyRecheckQueue
	actions             *leaderActionSet
	eventWaits          *eventWaitRegistry
	stops               pendingStops
	// loopLists holds the item lists of a run's loops between transitions.
	loopLists memory.Cache[job.ID, workflow.LoopCache]
	// parkedRuns maps the ID of each run that waits for disk space to the disk.SpaceLevel at which it was parked.
	parkedRuns syncmap.Map
	// targetWatches has a *targetWatch key for each rollout that is running and not paused.
	targetWatches syncmap.Map
	// lastChainLimitMessage is the last message that reportChainLimit logged.
	lastChainLimitMessage atomic.Pointer[string]
	// quotaLogMinute is the Unix minute in which a run that waits for a quota was last logged.
	quotaLogMinute atomic.Int64
}

// numShards is the number of goroutines that advance runs. While one shard waits for its proposal
// to commit, the others can compute transitions.
const numShards = 4

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, number uint64) error {
	t := &leaderTerm{
		Service:             s,
		log:                 s.Log.With(obs.Term(number)),
		wakeups:             newWakeupQueue(),
		concurrencyRechecks: newConcurrencyRecheckQueue(),
		actions:             newActionSet(&s.Config),
		eventWaits:          newWaitRegistry(s.Machine),
	}
	t.loopLists = memory.NewCache[job.ID, workflow.LoopCache](s.LoopListCacheBytes)

	// Subscribe to the feed before reading any rows, so that no change is missed in between.
	sub := s.Machine.Feed().SubscribeTypes(s.Machine.Feed().LastEvent(), job.RunSubmitted, job.RunNotified, job.RunEnded)
	for i := range t.shards {
		t.shards[i] = newRunQueue()
	}

	if err := t.takeOverRuns(ctx); err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		return err
	}

	services := []leader.Service{
		{Name: "feed", Lead: func(ctx context.Context, _ uint64) error { return t.followFeed(ctx, sub) }},
		{Name: "due", Lead: t.loadWakeupsLoop},
		{Name: "timer", Lead: t.wakeupLoop},
		{Name: "keys", Lead: t.admitWaitingRunsLoop},
		{Name: "actions", Lead: t.actionLoop},
		{Name: "events", Lead: t.waitFeedLoop},
		{Name: "waits", Lead: t.runMatchers},
		{Name: "triggers", Lead: t.triggerLoop},
		{Name: "parked", Lead: t.resumeParkedLoop},
	}
	for i := range t.shards {
		services = append(services, leader.Service{
			Name: "transitions",
			Lead: func(ctx context.Context, _ uint64) error { return t.shardLoop(ctx, t.shards[i]) },
		})
	}

	s.activeTerm.Store(t)
	defer s.activeTerm.CompareAndSwap(t, nil)
	return leader.Run(ctx, number, services)
}

// followFeed reacts to the events of workflow runs:
//
//   - When a run is submitted or receives a message, followFeed enqueues the run.
//   - When a run receives a cancellation or pause, followFeed adds the run to pendingStops.
//   - When a run is submitted, gets its turn or finishes, followFeed schedules a recheck of its concurrency key.
func (t *leaderTerm) followFeed(ctx context.Context, sub *feed.Subscription) error {
	for {
		events, err := sub.Next(ctx)
		if err != nil {
			return fmt.Errorf("reading the event feed: %w", err)
		}
		for i := range events {
			event := &events[i]
			runID := event.Subject.ID

			requestsStop := event.Detail == model.RunCancel.String() || event.Detail == model.RunPause.String()
			if event.Type == job.RunNotified && requestsStop {
				t.stops.add(runID)
			}
			if event.Type == job.RunEnded {
				t.loopLists.Delete(runID)
			} else {
				t.enqueue(runID)
			}
			if event.Type != job.RunNotified || event.Detail == model.RunTurnDetail {
				t.recheckConcurrencyKey(ctx, runID)
			}
		}
	}
}

// enqueue adds a run to its shard's queue, so that its next transition is computed.
func (t *leaderTerm) enqueue(id job.ID) {
	t.shardOf(id).enqueue(id)
}

func (t *leaderTerm) shardOf(id job.ID) *runQueue {
	return t.shards[uint64(id)%numShards]
}

// await waits for a signal. It returns false if ctx has ended.
func await(ctx context.Context, signal <-chan struct{}) bool {
	chanutil.Wait(ctx, signal)
	return ctx.Err() == nil
}

// loadRun returns a run and its definition.
func (t *leaderTerm) loadRun(ctx context.Context, id job.ID) (*model.Run, *workflow.Definition, error) {
	r, err := t.Machine.WorkflowRun(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	d, err := t.Definitions.ForRun(ctx, r)
	return r, d, err
}

// messageTo returns the command that adds m to the inbox of a run.
func messageTo(namespace string, run job.ID, m model.RunMessage) command.Item {
	return command.Item{Namespace: namespace, Command: &command.SendRunMessage{Run: run, Message: m}}
}
