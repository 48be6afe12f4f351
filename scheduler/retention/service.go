package retention

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Machine is the part of the state machine that a Service uses. *fsm.Machine implements it.
type Machine interface {
	Job(ctx context.Context, id job.ID) (*model.Job, error)
	Batch(ctx context.Context, id job.ID) (*model.Batch, error)
	DiskUsage(ctx context.Context) (disk.DatabaseUsage, error)
	HistoryBytes() int64
	ArtifactBytes() int64
	AuditEvictions() int64
	WorkflowRun(ctx context.Context, id job.ID) (*model.Run, error)
	Flush(ctx context.Context) error
	Agents() []*model.Agent
	AbandonedEnrollments(before job.Time) []string
	Settings() *model.SettingsRow
	Types() []*model.Type
	Queues() []record.QueueInfo
	Namespaces() []fsm.NamespaceInfo
	FeedTrimIndex(waitsSeen uint64) (through uint64, ok bool)
	HasPrunableStickyKeys(at job.Time) bool
	UptimeRecordDue(now job.Time, term uint64) bool
	Query() *query.Reader
	Feed() *feed.Feed
	ResidentMemoryFull() bool
	Now() job.Time
}

// Config holds the dependencies of a Service.
type Config struct {
	Machine Machine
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
	machine            Machine
	propose            leader.ProposeFunc
	schedulerFeedIndex func() uint64
	eventWaitIndex     func() uint64
	log                *slog.Logger
	deletedJobsCounter prometheus.Counter
	evictionsCounter   prometheus.Counter

	// See SizeStatus.
	usedBytes      atomic.Int64
	sizeLimitUnmet atomic.Bool
	// evictions counts the rows that this node has evicted. lastEviction is a job.Time.
	evictions, lastEviction atomic.Int64
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	log := cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.EventWaitIndex == nil {
		cfg.EventWaitIndex = func() uint64 { return math.MaxUint64 }
	}
	promauto.With(cfg.Registerer).NewCounterFunc(prometheus.CounterOpts{
		Name: "orrery_scheduler_audit_evictions_total", Help: "Audit entries that the cluster deleted because the audit log was full.",
	}, func() float64 { return float64(cfg.Machine.AuditEvictions()) })
	return &Service{
		machine: cfg.Machine, propose: leader.WithRetry(cfg.Propose, log), schedulerFeedIndex: cfg.SchedulerFeedIndex, eventWaitIndex: cfg.EventWaitIndex, log: log,
		evictionsCounter: promauto.With(cfg.Registerer).NewCounter(prometheus.CounterOpts{
			Name: "orrery_scheduler_size_evictions_total", Help: "Finished jobs, runs and batches that were deleted or trimmed because the database reached its size limit.",
		}),
		deletedJobsCounter: promauto.With(cfg.Registerer).NewCounter(prometheus.CounterOpts{
			Name: "orrery_scheduler_deleted_jobs_total", Help: "Finished jobs deleted because their retention period expired.",
		}),
	}
}

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, term uint64) error {
	return leader.Run(ctx, term, []leader.Service{
		{Name: "sweep", Lead: s.sweepLoop},
		{Name: "size", Lead: s.limitSizeLoop},
		{Name: "trim", Lead: s.trimFeedLoop},
		{Name: "uptime", Lead: s.recordUptimeLoop},
		{Name: "orphans", Lead: s.deleteOrphanRunsLoop},
		{Name: "artifacts", Lead: s.expireArtifactsLoop},
	})
}
