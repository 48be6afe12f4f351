package operations

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Config holds the dependencies of a Service.
type Config struct {
	Machine *fsm.Machine
	// Admitter validates the changes that operations make to jobs. If it is nil, New creates one.
	Admitter *admission.Admitter
	// Propose submits commands to the Raft log.
	Propose leader.ProposeFunc
	// DiskLow reports whether the cluster is low on disk space. It may be nil.
	DiskLow func() bool
	// Log is the service's logger. If it is nil, nothing is logged.
	Log *slog.Logger
	// Registerer registers the service's metrics. It may be nil.
	Registerer prometheus.Registerer
}

// Service executes bulk operations.
type Service struct {
	machine            *fsm.Machine
	admitter           *admission.Admitter
	propose            leader.ProposeFunc
	diskLow            func() bool
	log                *slog.Logger
	jobOutcomesCounter *prometheus.CounterVec
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	log := obs.OrDiscard(cfg.Log)
	s := &Service{
		machine:  cfg.Machine,
		admitter: cmp.Or(cfg.Admitter, admission.New(cfg.Machine)),
		propose:  leader.WithRetryExceptDiskFull(cfg.Propose, log),
		diskLow:  cfg.DiskLow,
		log:      log,
	}

	s.jobOutcomesCounter = metric.CounterVec(cfg.Registerer, "orrery_scheduler_operation_jobs_total",
		"Jobs processed by bulk operations, by outcome: done, skipped or failed.", []string{"outcome"})
	metric.GaugeFunc(cfg.Registerer, "orrery_scheduler_operations",
		"Running bulk operations, according to this node's state.",
		func() float64 { return float64(len(s.runningOperations())) })
	return s
}

const (
	// finishedOperationTTL is how long a finished operation is kept, unless newer ones evict it.
	finishedOperationTTL = 7 * job.Day
	// pruneInterval is how often expired operations are deleted while none is running.
	pruneInterval = time.Minute
)

// Lead runs the service for one leadership term, until ctx is done. It steps through the running
// operations in round-robin order.
func (s *Service) Lead(ctx context.Context, _ uint64) error {
	var workers map[model.Key]*operationWorker
	for ctx.Err() == nil {
		awaitStart := leader.Watch(ctx, s.machine.Feed(), job.OperationStarted, job.SettingsChanged)
		settings := s.machine.Settings()
		if !settings.Paused {
			s.prune(ctx)
		}

		running, wait := make(map[model.Key]*operationWorker), pruneInterval
		for _, op := range s.runningOperations() {
			if settings.Paused && op.CreatedAt < settings.RestoredAt {
				continue // it may be the mistake that the restore undid
			}
			worker := cmp.Or(workers[op.Key()], &operationWorker{service: s, operationKey: op.Key()})
			running[op.Key()] = worker
			wait = min(wait, worker.runStepIfDue(ctx))
		}
		workers = running

		awaitStart(wait)
	}
	return nil
}

// runningOperations returns the running operations, oldest first.
func (s *Service) runningOperations() (running []*model.Operation) {
	for _, o := range slices.Backward(s.machine.Operations()) {
		if o.State == job.OperationRunning {
			running = append(running, o)
		}
	}
	return running
}

func operationLogAttr(key model.Key) slog.Attr { return slog.String("operation", string(key)) }

// prune deletes finished operations that have expired.
func (s *Service) prune(ctx context.Context) {
	cutoff := s.machine.Now().Add(-finishedOperationTTL)
	var keys []string
	for _, o := range s.machine.Operations() {
		if o.State != job.OperationRunning && o.FinishedAt <= cutoff {
			keys = append(keys, string(o.Key()))
		}
	}
	if len(keys) == 0 {
		return
	}

	_, err := s.propose(ctx, command.Item{Command: &command.PruneOperations{Keys: keys}})
	obs.LogFailure(ctx, s.log, err, "failed to prune finished operations")
}
