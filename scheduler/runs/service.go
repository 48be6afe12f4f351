package runs

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/prometheus/client_golang/prometheus"
)

// Config says with whom a Service speaks. Machine, Propose and Definitions are needed.
type Config struct {
	// Machine is this node's state machine.
	Machine *fsm.Machine
	// Propose hands decisions to the log.
	Propose leader.ProposeFunc
	// Definitions are those of Machine.
	Definitions *Definitions
	// Admitter admits the jobs of steps. Nil creates one for Machine.
	Admitter *admission.Admitter
	// SelectAgents returns the ids of the connected agents that a selector names, in a stable order. Nil
	// names none.
	SelectAgents func(namespace, selector string) []string
	// CallAgent has an agent answer a call. Nil refuses all.
	CallAgent func(ctx context.Context, namespace string, c *workflow.Call) (job.JSON, *job.RunError)
	// SendNotification sends a request. Nil refuses all.
	SendNotification func(ctx context.Context, n *workflow.NotifyRequest) (job.JSON, *job.RunError)
	// DiskLevel returns the disk level of the cluster. Nil means always disk.OK.
	DiskLevel func() disk.Level
	// MaxTriggerBytes limits the parsed definitions that are held for their event triggers, ConditionCacheBytes
	// the cache for the conditions of waiting steps, and LoopListCacheBytes the cache for the lists of loops.
	// The default of each is 32 MiB.
	MaxTriggerBytes, ConditionCacheBytes, LoopListCacheBytes int
	// ActionPayloadPool limits the payloads of call and notify steps in flight. Nil means no limit.
	ActionPayloadPool *memory.Pool
	// MaxConcurrentActions limits the number of those steps, 16,384 by default. Further steps wait.
	MaxConcurrentActions int
	// Log is where to say what happens; nil is nowhere.
	Log *slog.Logger
	// Registerer is where the metrics go; nil is nowhere.
	Registerer prometheus.Registerer
}

const defaultCacheBytes = 32 << 20

// Service has runs go on.
type Service struct {
	Config
	metrics *metrics
	// wallClock is the wall clock, which may be set at any moment.
	wallClock func() time.Time
	// activeTerm is nil on a node that does not lead.
	activeTerm atomic.Pointer[leaderTerm]
}

// New returns a Service. It starts nothing.
func New(cfg Config) *Service {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Admitter = cmp.Or(cfg.Admitter, admission.New(cfg.Machine))
	cfg.MaxTriggerBytes = cmp.Or(cfg.MaxTriggerBytes, defaultCacheBytes)
	cfg.ConditionCacheBytes = cmp.Or(cfg.ConditionCacheBytes, defaultCacheBytes)
	cfg.LoopListCacheBytes = cmp.Or(cfg.LoopListCacheBytes, defaultCacheBytes)
	cfg.MaxConcurrentActions = cmp.Or(cfg.MaxConcurrentActions, 1<<14)
	if cfg.DiskLevel == nil {
		cfg.DiskLevel = func() disk.Level { return disk.OK }
	}
	cfg.Propose = leader.WithRetry(cfg.Propose, cfg.Log)
	return &Service{Config: cfg, metrics: newMetrics(cfg.Registerer), wallClock: wallclock.Now}
}

// leaderTerm is what the service knows in one term of leadership.
type leaderTerm struct {
	*Service
	log                 *slog.Logger
	shards              [numShards]*runShard
	wakeups             *wakeupQueue
	concurrencyRechecks *concurrencyRecheckQueue
	actions             *leaderActionSet
	eventWaits          *eventWaitRegistry
	loopListCache       loopListCache
	// lastNonBulkTransitionAt is the job.Time of the last turn for which steps with many items make way.
	lastNonBulkTransitionAt atomic.Int64
	// lastChainLimitMessage is the last message that reportChainLimit logged.
	lastChainLimitMessage atomic.Pointer[string]
}

// numShards is how many goroutines look at runs: while one waits for its entry to be recorded, others
// decide.
const numShards = 4

// Lead has runs go on for one term, until ctx ends.
func (s *Service) Lead(ctx context.Context, number uint64) error {
	t := &leaderTerm{Service: s, log: s.Log.With(obs.Term(number)), wakeups: newWakeupQueue(), concurrencyRechecks: newConcurrencyRecheckQueue(), actions: newActionSet(), eventWaits: newWaitRegistry(s.Machine.Feed().LastEvent())}
	// First the place in the feed, so that nothing falls between it and the rows.
	sub := s.Machine.Feed().SubscribeTypes(s.Machine.Feed().LastEvent(), job.RunSubmitted, job.RunNotified, job.RunEnded)
	for i := range t.shards {
		t.shards[i] = newShard()
	}
	if err := t.takeOverInheritedActions(ctx); err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // it leads no more
		}
		return err
	}
	services := []leader.Service{
		{Name: "told", Lead: func(ctx context.Context, _ uint64) error { return t.followFeed(ctx, sub) }},
		{Name: "due", Lead: t.loadWakeupsLoop},
		{Name: "timer", Lead: t.wakeupLoop},
		{Name: "keys", Lead: t.admitWaitingRunsLoop},
		{Name: "acts", Lead: t.actionLoop},
		{Name: "events", Lead: t.waitFeedLoop},
		{Name: "waits", Lead: t.runMatchers},
		{Name: "triggers", Lead: t.triggerLoop},
		{Name: "parked", Lead: t.resumeParkedLoop},
	}
	for i := range t.shards {
		services = append(services, leader.Service{Name: "turns", Lead: func(ctx context.Context, _ uint64) error { return t.shardLoop(ctx, t.shards[i]) }})
	}
	s.activeTerm.Store(t)
	defer s.activeTerm.CompareAndSwap(t, nil)
	return leader.Run(ctx, number, services)
}

// followFeed has runs looked at that were told something.
func (t *leaderTerm) followFeed(ctx context.Context, sub *feed.Subscription) error {
	for {
		events, err := sub.Next(ctx)
		if err != nil {
			return fmt.Errorf("feed: %w", err)
		}
		for i := range events {
			if events[i].Type != job.RunEnded {
				t.enqueueRunInNamespace(events[i].Subject.Namespace, events[i].Subject.ID)
			} else {
				t.loopListCache.take(events[i].Subject.ID) // releases them
			}
			if events[i].Type != job.RunNotified {
				t.recheckConcurrencyKey(ctx, events[i].Subject.ID)
			}
		}
	}
}

// enqueueRun has a run looked at soon.
func (t *leaderTerm) enqueueRun(id job.ID) {
	namespace := ""
	if r := t.Machine.RunInMemory(id); r != nil {
		namespace = r.Namespace
	}
	t.enqueueRunInNamespace(namespace, id)
}

// enqueueRunInNamespace is like enqueueRun for a caller that knows the run's namespace.
func (t *leaderTerm) enqueueRunInNamespace(namespace string, id job.ID) {
	t.shardOf(id).enqueue(namespace, id)
}

func (t *leaderTerm) shardOf(id job.ID) *runShard {
	return t.shards[uint64(id)%numShards] //nolint:gosec // ids are positive
}

// wallNow is the wall clock in the words of the log.
func (s *Service) wallNow() job.Time { return job.TimeOf(s.wallClock()) }
