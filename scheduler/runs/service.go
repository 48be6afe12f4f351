package runs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/internal/tracing"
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
	// These fields limit the sizes of three caches. Each limit defaults to 32 MiB.
	//
	//   - MaxTriggerBytes is for the parsed definitions of workflows with event triggers.
	//   - ConditionCacheBytes is for the conditions of waiting steps.
	//   - LoopListCacheBytes is for the item lists of loops.
	MaxTriggerBytes, ConditionCacheBytes, LoopListCacheBytes int
	// MaxActionPayloadBytes limits the total size of the payloads in flight. It applies separately
	// to call steps, notify steps and the agent lists of steps that run on many agents. Further
	// steps wait. The default is 32 MiB.
	MaxActionPayloadBytes int
	// MaxConcurrentActions limits the number of steps in flight, separately for the same three
	// kinds. Further steps wait. The default is 16,384.
	MaxConcurrentActions int
	// MaxCalls and MaxNotifyRequests are additional limits on the number of call steps and notify
	// steps in flight. A step is in flight until its result is committed, so these limits also
	// bound the memory of replies. Each defaults to MaxConcurrentActions.
	MaxCalls, MaxNotifyRequests int
	// IsMemoryFull reports whether the node is low on memory. While it returns true, only a few
	// steps are sent per second. If it is nil, memory is never full.
	IsMemoryFull func() bool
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
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Admitter = cmp.Or(cfg.Admitter, admission.New(cfg.Machine))
	cfg.MaxTriggerBytes = cmp.Or(cfg.MaxTriggerBytes, defaultCacheBytes)
	cfg.ConditionCacheBytes = cmp.Or(cfg.ConditionCacheBytes, defaultCacheBytes)
	cfg.LoopListCacheBytes = cmp.Or(cfg.LoopListCacheBytes, defaultCacheBytes)
	cfg.MaxConcurrentActions = cmp.Or(cfg.MaxConcurrentActions, 1<<14)
	cfg.MaxCalls = cmp.Or(cfg.MaxCalls, cfg.MaxConcurrentActions)
	cfg.MaxNotifyRequests = cmp.Or(cfg.MaxNotifyRequests, cfg.MaxConcurrentActions)
	cfg.MaxActionPayloadBytes = cmp.Or(cfg.MaxActionPayloadBytes, 32<<20)
	if cfg.IsMemoryFull == nil {
		cfg.IsMemoryFull = func() bool { return false }
	}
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
	shards              [numShards]*runShard
	wakeups             *wakeupQueue
	concurrencyRechecks *concurrencyRecheckQueue
	actions             *leaderActionSet
	eventWaits          *eventWaitRegistry
	loopListCache       loopListCache
	lineages            lineageCache
	stops               pendingStops
	// targetWatches has a *targetWatch key for each rollout that is running and not paused.
	targetWatches sync.Map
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
	t := &leaderTerm{Service: s, log: s.Log.With(obs.Term(number)), wakeups: newWakeupQueue(), concurrencyRechecks: newConcurrencyRecheckQueue(), actions: newActionSet(&s.Config, &s.handovers), eventWaits: newWaitRegistry(s.Machine.Feed().LastEvent())}
	// Subscribe to the feed before reading any rows, so that no change is missed in between.
	sub := s.Machine.Feed().SubscribeTypes(s.Machine.Feed().LastEvent(), job.RunSubmitted, job.RunNotified, job.RunEnded)
	for i := range t.shards {
		t.shards[i] = newShard()
	}
	if err := t.takeOverInheritedActions(ctx); err != nil {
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
		services = append(services,
			leader.Service{Name: "transitions", Lead: func(ctx context.Context, _ uint64) error { return t.shardLoop(ctx, t.shards[i]) }},
			leader.Service{Name: "background", Lead: func(ctx context.Context, _ uint64) error { return t.backgroundLoop(ctx, t.shards[i]) }})
	}
	s.activeTerm.Store(t)
	defer s.activeTerm.CompareAndSwap(t, nil)
	return leader.Run(ctx, number, services)
}

// followFeed reacts to the events of workflow runs:
//
//   - When a run is submitted or receives a message, followFeed enqueues the run.
//   - When a run receives a cancellation or pause, followFeed adds the run to pendingStops.
//   - When a run is submitted or finishes, followFeed schedules a recheck of its concurrency key.
func (t *leaderTerm) followFeed(ctx context.Context, sub *feed.Subscription) error {
	for {
		events, err := sub.Next(ctx)
		if err != nil {
			return fmt.Errorf("reading the event feed: %w", err)
		}
		for i := range events {
			if events[i].Type == job.RunNotified && (events[i].Detail == model.RunCancel.String() || events[i].Detail == model.RunPause.String()) {
				t.stops.add(events[i].Subject.ID)
			}
			if events[i].Type != job.RunEnded {
				t.enqueueRunInNamespace(events[i].Subject.Namespace, events[i].Subject.ID)
			} else {
				t.loopListCache.take(events[i].Subject.ID) // removes the finished run's loop item lists from the cache
			}
			if events[i].Type != job.RunNotified {
				t.recheckConcurrencyKey(ctx, events[i].Subject.ID)
			}
		}
	}
}

// enqueueRunInNamespace adds a run to its shard's queue, so that its next transition is computed.
func (t *leaderTerm) enqueueRunInNamespace(namespace string, id job.ID) {
	t.shardOf(id).enqueue(namespace, id)
}

func (t *leaderTerm) shardOf(id job.ID) *runShard {
	return t.shards[uint64(id)%numShards] //nolint:gosec // ids are positive
}
