package operations

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Machine is the part of the state machine that a Service uses. *fsm.Machine implements it.
type Machine interface {
	admission.JobTypeStore
	Flush(ctx context.Context) error
	Operations() []*model.Operation
	Operation(key model.Key) (*model.Operation, error)
	Job(ctx context.Context, id job.ID) (*model.Job, error)
	Query() *query.Reader
	Feed() *feed.Feed
	JobsFittingInCommand(ids []job.ID, growth, limit int) int
	Now() job.Time
}

// Config holds the dependencies of a Service.
type Config struct {
	Machine Machine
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
	machine            Machine
	admitter           *admission.Admitter
	propose            leader.ProposeFunc
	diskLow            func() bool
	log                *slog.Logger
	jobOutcomesCounter *prometheus.CounterVec
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	log := cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	f := promauto.With(cfg.Registerer)
	s := &Service{machine: cfg.Machine, admitter: cmp.Or(cfg.Admitter, admission.New(cfg.Machine)), propose: leader.WithRetryExceptDiskFull(cfg.Propose, log), diskLow: cfg.DiskLow, log: log}
	s.jobOutcomesCounter = f.NewCounterVec(prometheus.CounterOpts{
		Name: "orrery_scheduler_operation_jobs_total", Help: "Jobs processed by bulk operations, by outcome: done, skipped or failed.",
	}, []string{"outcome"})
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "orrery_scheduler_operations", Help: "Running bulk operations, according to this node's state.",
	}, func() float64 { return float64(len(s.runningOperations())) })
	return s
}

const (
	// finishedOperationTTL is how long a finished operation is kept, unless newer ones evict it.
	finishedOperationTTL = 7 * job.Day
	// pruneInterval is how often expired operations are deleted.
	pruneInterval = time.Minute
)

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, term uint64) error {
	return leader.Run(ctx, term, []leader.Service{{Name: "work", Lead: s.runOperationsLoop}, {Name: "prune", Lead: s.pruneLoop}})
}

// runningOperations returns the running operations, oldest first.
func (s *Service) runningOperations() (list []*model.Operation) {
	for _, o := range slices.Backward(s.machine.Operations()) {
		if o.State == job.OperationRunning {
			list = append(list, o)
		}
	}
	return list
}

// runOperationsLoop steps through the running operations in round-robin order. When none is
// running, it blocks until one starts.
func (s *Service) runOperationsLoop(ctx context.Context, _ uint64) error {
	workers := make(map[model.Key]*operationWorker)
	started := s.machine.Feed().SubscribeTypes(s.machine.Feed().LastEvent(), job.OperationStarted)
	for ctx.Err() == nil {
		list := s.runningOperations()
		if len(list) == 0 {
			clear(workers)
			if _, err := started.Next(ctx); err != nil && ctx.Err() == nil {
				// Some events were trimmed from the feed before this loop read them. Subscribe
				// again. The missed events do not matter, because the next iteration reads the
				// running operations from the state machine.
				s.log.WarnContext(ctx, "failed to read operation events; resubscribing", obs.Err(err))
				started = s.machine.Feed().SubscribeTypes(s.machine.Feed().LastEvent(), job.OperationStarted)
			}
			continue
		}
		for key := range workers {
			if o, err := s.machine.Operation(key); err != nil || o.State != job.OperationRunning {
				delete(workers, key)
			}
		}
		wait := maxStepDelay
		for _, o := range list {
			w := workers[o.Key()]
			if w == nil {
				w = &operationWorker{service: s, operationKey: o.Key()}
				workers[w.operationKey] = w
			}
			wait = min(wait, w.runStepIfDue(ctx))
		}
		ctxutil.Sleep(ctx, wait)
	}
	return nil
}

// pruneLoop periodically deletes finished operations that have expired.
func (s *Service) pruneLoop(ctx context.Context, _ uint64) error {
	for ctxutil.Sleep(ctx, pruneInterval) {
		before := s.machine.Now().Add(-finishedOperationTTL)
		var keys []string
		for _, o := range s.machine.Operations() {
			if o.State != job.OperationRunning && o.FinishedAt <= before {
				keys = append(keys, string(o.Key()))
			}
		}
		if len(keys) == 0 {
			continue
		}
		if _, err := s.propose(ctx, command.Item{Command: &command.PruneOperations{Keys: keys}}); err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "failed to prune finished operations", obs.Err(err))
		}
	}
	return nil
}

// errOperationEnded means that an operation has finished or was deleted.
var errOperationEnded = errors.New("operation is no longer running")

func operationLogAttr(key model.Key) slog.Attr { return slog.String("operation", string(key)) }
