package schedules

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/prometheus/client_golang/prometheus"
)

// Config holds the dependencies of a Service.
type Config struct {
	// Machine is this node's state machine.
	Machine *fsm.Machine
	// Admitter validates the jobs that ticks create and prepares them for submission. If it is nil,
	// New creates one.
	Admitter *admission.Admitter
	// Propose submits commands to the Raft log.
	Propose leader.ProposeFunc
	// NewRunSpec validates the input and returns the spec for a new run of a workflow. Any error
	// except a leader.ReadError skips the tick.
	NewRunSpec func(ctx context.Context, namespace, workflow string, input job.JSON) (*model.RunSpec, error)
	// Tracer is nil if tracing is off.
	Tracer *tracing.Tracer
	// Log is the service's logger. If it is nil, nothing is logged.
	Log *slog.Logger
	// Registerer registers the service's metrics. It may be nil.
	Registerer prometheus.Registerer
	// MaxMetricLabels is the maximum number of schedules that have their own metric series. Zero means
	// 100, and a negative value means none.
	MaxMetricLabels int
}

// Service fires schedules while this node is the leader.
type Service struct {
	machine    *fsm.Machine
	admitter   *admission.Admitter
	tracer     *tracing.Tracer
	propose    leader.ProposeFunc
	newRunSpec func(ctx context.Context, namespace, workflow string, input job.JSON) (*model.RunSpec, error)
	log        *slog.Logger
	metrics    *metrics
	// activeTerm is nil while this node is not the leader.
	activeTerm atomic.Pointer[leaderTerm]
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	log := obs.OrDiscard(cfg.Log)
	s := &Service{
		machine:    cfg.Machine,
		propose:    leader.WithRetryExceptDiskFull(cfg.Propose, log),
		newRunSpec: cfg.NewRunSpec,
		tracer:     cfg.Tracer,
		log:        log,
	}
	s.admitter = cmp.Or(cfg.Admitter, admission.New(cfg.Machine))
	s.metrics = newMetrics(s, cfg.Registerer)
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(newOutcomeCollector(s, cfg.MaxMetricLabels))
	}
	return s
}

// leaderTerm holds the service's in-memory state for one leadership term.
type leaderTerm struct {
	*Service
	log   *slog.Logger
	queue scheduleQueue
}

func (s *Service) newTerm(number uint64) *leaderTerm {
	return &leaderTerm{Service: s, log: s.log.With(obs.Term(number)), queue: newScheduleQueue()}
}

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, number uint64) error {
	t := s.newTerm(number)

	// Subscribe to the feed before reading any rows, so that no change is missed in between.
	changes := s.machine.Feed().SubscribeTypes(s.machine.Feed().LastEvent(),
		job.ScheduleSet, job.ScheduleDeleted, job.SchedulePaused, job.ScheduleResumed)
	queued := s.machine.Feed().SubscribeTypes(s.machine.Feed().LastEvent(), job.ScheduleQueued)
	t.loadSchedules()

	s.activeTerm.Store(t)
	defer s.activeTerm.CompareAndSwap(t, nil)
	return leader.Run(ctx, number, []leader.Service{
		{Name: "changes", Lead: func(ctx context.Context, _ uint64) error { return t.followFeed(ctx, changes) }},
		{Name: "backlogs", Lead: func(ctx context.Context, _ uint64) error { return t.cancelUnlistedJobsLoop(ctx, queued) }},
		// Run two loops, so that one can decide ticks while the other waits for its proposal to
		// commit.
		{Name: "ticks", Lead: t.tickLoop},
		{Name: "ticks", Lead: t.tickLoop},
	})
}

// followFeed marks schedules as due when the feed reports a change to them.
func (t *leaderTerm) followFeed(ctx context.Context, changes *feed.Subscription) error {
	for {
		events, err := changes.Next(ctx)
		if err != nil {
			return fmt.Errorf("reading the event feed: %w", err)
		}
		for i := range events {
			t.queue.markChanged(events[i].Subject.Key())
		}
	}
}
