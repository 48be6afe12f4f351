package batches

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/cancelorder"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Config holds the dependencies of a Service.
type Config struct {
	// Machine is this node's state machine.
	Machine *fsm.Machine
	// Propose submits commands to the Raft log.
	Propose leader.ProposeFunc
	// DiskFull reports whether cancellations must wait for disk space. Each one enlarges a row, so a
	// large batch could use up the space that deletions need. It may be nil.
	DiskFull func() bool
	// Log is the service's logger. If it is nil, nothing is logged.
	Log *slog.Logger
	// Registerer registers the service's metrics. It may be nil.
	Registerer prometheus.Registerer
}

// Service cancels the unfinished jobs and nested batches of cancelled batches.
type Service struct {
	machine              *fsm.Machine
	propose              leader.ProposeFunc
	diskFull             func() bool
	log                  *slog.Logger
	cancelledJobsCounter prometheus.Counter
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	log := obs.OrDiscard(cfg.Log)
	return &Service{
		machine:  cfg.Machine,
		propose:  leader.WithRetry(cfg.Propose, log),
		diskFull: cfg.DiskFull,
		log:      log,
		cancelledJobsCounter: metric.Counter(cfg.Registerer, "orrery_batches_cancelled_jobs_total",
			"Jobs that were cancelled, or asked to stop, because their batch was cancelled."),
	}
}

// Lead runs the service for one leadership term, until ctx is done. Each pass resumes every unfinished
// cancellation, including those that failed or that a previous leader started.
func (s *Service) Lead(ctx context.Context, _ uint64) error {
	for ctx.Err() == nil {
		awaitRequest := leader.Watch(ctx, s.machine.Feed(), job.BatchCancelRequested)
		for _, batches := range s.cancellingBatches(ctx) {
			s.cancelJobs(ctx, batches)
		}
		awaitRequest(rescanInterval)
	}
	return nil
}

// rescanInterval is how often the leader scans for batches that are still cancelling.
const rescanInterval = 10 * time.Second

// diskPollInterval is short because the jobs of a cancelled batch can be dispatched as soon as there is space.
const diskPollInterval = 100 * time.Millisecond

// cancelPageSize is the maximum number of rows in one query, and the maximum number of commands in
// one proposal.
const cancelPageSize = 500

// maxBatchRowBytesPerEntry limits the total row size of the nested batches that one proposal
// cancels. Size matters because cancelling a batch rewrites its row.
const maxBatchRowBytesPerEntry = 4 << 20

// cancellingBatches returns the batches that are being cancelled, by namespace. It first cancels their nested
// batches, at every depth, so that the jobs of a whole tree are cancelled together.
//
// The batches accept no new jobs, and their state has been flushed, so a database query finds all of their jobs.
func (s *Service) cancellingBatches(ctx context.Context) map[string][]*model.Batch {
	byNamespace := map[string][]*model.Batch{}
	seen := map[job.ID]bool{}
	for range job.MaxBatchDepth + 1 {
		ids, err := s.machine.Query().CancellingBatchIDs(ctx)
		obs.LogFailure(ctx, s.log, err, "failed to list cancelling batches")

		ids = slices.DeleteFunc(ids, func(id job.ID) bool { return seen[id] })
		if len(ids) == 0 {
			break
		}
		for _, id := range ids {
			seen[id] = true
			batch, err := s.machine.Batch(ctx, id)
			if err == nil && batch.State == job.BatchCancelling {
				byNamespace[batch.Namespace] = append(byNamespace[batch.Namespace], batch)
				err = s.cancelNestedBatches(ctx, batch)
			}
			if job.KindOf(err) != job.NotFound {
				obs.LogFailure(ctx, s.log, err, "failed to cancel batch", obs.BatchID(id))
			}
		}
	}
	return byNamespace
}

// cancelJobs cancels the unfinished jobs of batches in one namespace. It takes last the jobs whose end could
// start another. It does not cancel the callback jobs of nested batches, because callbacks perform cleanup.
func (s *Service) cancelJobs(ctx context.Context, batches []*model.Batch) {
	var plan cancelorder.Plan
	batchOf := map[job.ID]*model.Batch{}
	for _, batch := range batches {
		err := s.cancelOrDeferJobs(ctx, batch, func(j *model.Job) {
			plan.Add(j.Public())
			batchOf[j.ID] = batch
		})
		obs.LogFailure(ctx, s.log, err, "failed to cancel batch", obs.BatchID(batch.ID))
	}

	// The commands of a proposal are applied in order, so waves can share one.
	for targets := range slices.Chunk(slices.Concat(plan.Waves()...), cancelPageSize) {
		items := sliceutil.Map(targets, func(t cancelorder.Target) command.Item { return cancelItem(batchOf[t.ID], t.ID) })
		cancelled, err := s.proposeAndCountApplied(ctx, items)
		s.cancelledJobsCounter.Add(float64(cancelled))
		if err != nil {
			obs.LogFailure(ctx, s.log, err, "failed to cancel batch", obs.BatchID(batchOf[targets[0].ID].ID))
			return
		}
	}
}

func cancelItem(batch *model.Batch, id job.ID) command.Item {
	cancel := &command.Cancel{Job: id, Reason: model.TruncateReason(batch.CancelReason)}
	return command.Item{Namespace: batch.Namespace, Command: cancel}
}

// cancelOrDeferJobs cancels the unfinished jobs of a batch whose end starts no other job, and passes the rest to deferJob.
func (s *Service) cancelOrDeferJobs(ctx context.Context, batch *model.Batch, deferJob func(*model.Job)) error {
	filter := model.JobFilter{
		Namespace: batch.Namespace,
		Batches:   []job.ID{batch.ID},
		States:    []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running},
	}
	for after := job.ID(0); ; {
		jobs, next, err := s.machine.Query().ListJobsWithoutTimeout(ctx, filter, after, cancelPageSize)
		if err != nil {
			return err
		}

		var items []command.Item
		for _, j := range jobs {
			switch {
			case j.CallbackOf != 0 || j.Stopping():
			case cancelorder.MayRelease(j):
				deferJob(j)
			default:
				items = append(items, cancelItem(batch, j.ID))
			}
		}

		cancelled, err := s.proposeAndCountApplied(ctx, items)
		s.cancelledJobsCounter.Add(float64(cancelled))
		if err != nil || next == 0 {
			return err
		}
		after = next
	}
}

// cancelNestedBatches cancels the open and running children of a batch.
func (s *Service) cancelNestedBatches(ctx context.Context, parent *model.Batch) error {
	filter := query.BatchFilter{
		Namespace: parent.Namespace,
		Parent:    parent.ID,
		States:    []job.BatchState{job.BatchOpen, job.BatchRunning},
	}
	for after := job.ID(0); ; {
		children, next, err := s.machine.Query().Batches(ctx, filter, after, cancelPageSize)
		if err != nil {
			return err
		}

		var items []command.Item
		size := 0
		for i, child := range children {
			cancel := &command.CancelBatch{Batch: child.ID, Reason: model.TruncateReason(parent.CancelReason)}
			items = append(items, command.Item{Namespace: parent.Namespace, Command: cancel})
			size += child.Msgsize()
			if size > maxBatchRowBytesPerEntry || i == len(children)-1 {
				if _, err := s.proposeAndCountApplied(ctx, items); err != nil {
					return err
				}
				items, size = nil, 0
			}
		}

		if next == 0 {
			return nil
		}
		after = next
	}
}

// proposeAndCountApplied proposes items and returns the number that were applied. A rejected
// command does not count as an error. A rejection means that the job or batch no longer needs to be
// cancelled.
func (s *Service) proposeAndCountApplied(ctx context.Context, items []command.Item) (applied int, err error) {
	if len(items) == 0 {
		return 0, nil
	}

	for s.diskFull != nil && s.diskFull() {
		if !ctxutil.Sleep(ctx, diskPollInterval) {
			return 0, ctx.Err()
		}
	}

	results, err := s.propose(ctx, items...)
	for i := range results {
		if results[i].Err == nil {
			applied++
		}
	}
	return applied, err
}
