package retention

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Config holds the dependencies of a Service.
type Config struct {
	Machine *fsm.Machine
	// Propose submits commands to the Raft log.
	Propose leader.ProposeFunc
	// SchedulerFeedIndex returns the log index up to which the scheduler has processed the event
	// feed. Later events are not trimmed.
	SchedulerFeedIndex func() uint64
	// EventWaitIndex returns the log index up to which the event feed has been processed for
	// waiting workflow steps. If EventWaitIndex is nil, the service assumes that no step is waiting
	// for an event.
	EventWaitIndex func() uint64
	// Log is the service's logger. If it is nil, nothing is logged.
	Log *slog.Logger
	// Registerer registers the service's metrics. It may be nil.
	Registerer prometheus.Registerer
}

// Service deletes data whose retention period has expired.
type Service struct {
	machine            *fsm.Machine
	propose            leader.ProposeFunc
	schedulerFeedIndex func() uint64
	eventWaitIndex     func() uint64
	log                *slog.Logger
	deletedJobsCounter prometheus.Counter
	evictionsCounter   prometheus.Counter

	kept query.KeptCache // used only by sweepLoop

	// See SizeStatus.
	usedBytes      atomic.Int64
	sizeLimitUnmet atomic.Bool
	// evictions counts the rows that this node has evicted. lastEviction is a job.Time.
	evictions, lastEviction atomic.Int64
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	log := obs.OrDiscard(cfg.Log)
	if cfg.EventWaitIndex == nil {
		cfg.EventWaitIndex = func() uint64 { return math.MaxUint64 }
	}

	metric.CounterFunc(cfg.Registerer, "orrery_scheduler_audit_evictions_total",
		"Audit entries that the cluster deleted because the audit log was full.",
		func() float64 { return float64(cfg.Machine.AuditEvictions()) })
	return &Service{
		machine:            cfg.Machine,
		propose:            leader.WithRetry(cfg.Propose, log),
		schedulerFeedIndex: cfg.SchedulerFeedIndex,
		eventWaitIndex:     cfg.EventWaitIndex,
		log:                log,
		evictionsCounter: metric.Counter(cfg.Registerer, "orrery_scheduler_size_evictions_total",
			"Finished jobs, runs and batches that were deleted or trimmed because the database reached its size limit."),
		deletedJobsCounter: metric.Counter(cfg.Registerer, "orrery_scheduler_deleted_jobs_total",
			"Finished jobs deleted because their retention period expired."),
	}
}

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, term uint64) error {
	return leader.Run(ctx, term, []leader.Service{
		{Name: "uptime", Lead: s.recordUptimeLoop},
		leader.AfterResume(s.machine, leader.Service{Name: "delete", Lead: s.runDeletionLoops}),
	})
}

func (s *Service) runDeletionLoops(ctx context.Context, term uint64) error {
	return leader.Run(ctx, term, []leader.Service{
		{Name: "sweep", Lead: s.sweepLoop},
		{Name: "size", Lead: s.limitSizeLoop},
		{Name: "trim", Lead: s.trimFeedLoop},
		{Name: "orphans", Lead: s.deleteOrphanRunsLoop},
		{Name: "artifacts", Lead: s.expireArtifactsLoop},
	})
}
