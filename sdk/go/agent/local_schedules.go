package agent

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/local"
)

// maxLocalLogBytes is the maximum size of the log of one attempt of a local schedule's job.
const maxLocalLogBytes = 64 << 10

// openOutboxDir locks the Config.Outbox directory and loads its results and local schedules.
// Closing the returned value releases the lock.
func (a *Agent) openOutboxDir() (io.Closer, error) {
	dir := a.cfg.Outbox
	if err := atomicfs.ProtectDir(dir); err != nil {
		return nil, err
	}
	lock, err := atomicfs.LockDir(dir, cmp.Or(a.cfg.Namespace, job.DefaultNamespace)+"/"+a.cfg.ID)
	if err != nil {
		return nil, err
	}
	a.outboxLockFileWatcher.SetGroup("lock", atomicfs.LockFilePath(dir))
	err = a.executor.loadSpool(dir)
	if err == nil {
		a.localSchedules, err = local.Open(local.Config{
			Dir: dir, MaxTickBytes: a.cfg.OutboxSize, MaxConcurrentAttempts: a.cfg.Slots, ExecuteAttempt: a.executeLocal, SendToNode: a.executor.sendQueue.queueControl, Log: a.log,
			IsHandlerReady:  func(jobType string) bool { return a.isRemote(jobType) || a.executor.pollReadiness(jobType) }, // a rejection needs no probe
			SupersededCause: &stopCause{sentinel: ErrCancelled, reason: "superseded by the schedule's next tick"},
		})
	}
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	a.executor.localSchedules = a.localSchedules
	return lock, nil
}

// watchOutboxDir returns an error if the Config.Outbox directory is removed or replaced. It returns
// nil when ctx is cancelled.
func (a *Agent) watchOutboxDir(ctx context.Context) error {
	if err := a.outboxLockFileWatcher.Watch(ctx); err != nil {
		return fmt.Errorf("agent: the outbox can no longer store results and local schedules: %w; "+
			"restore the directory if it still exists, then restart the agent", err)
	}
	return nil
}

// forwardToLocalSchedules passes a message to the local schedule runner, if there is one.
func (a *Agent) forwardToLocalSchedules(m *wire.Message) {
	if a.localSchedules != nil {
		a.localSchedules.Receive(m)
	}
}

// awaitTurn keeps a dispatched job from overlapping the ticks of its local schedule. See [local.Runner.AwaitTurn].
func (at *attempt) awaitTurn() (release func(), err error) {
	runner := at.executor.localSchedules
	if runner == nil || at.rawJob.Schedule == "" {
		return func() {}, nil
	}
	return runner.AwaitTurn(at.ctx, at.rawJob.Schedule, at.cancelHandler)
}

// localAttempt is an attempt of a local schedule's job. Its log is buffered and reported with the
// result.
type localAttempt struct {
	*local.Attempt
	ctx       context.Context //nolint:containedctx // Send and Checkpoint must fail when it is cancelled
	logBuffer logBuffer
	warning   pendingWarning
}

// localAttemptContextKey is a context key that is set only for the handler of a local schedule's
// job.
type localAttemptContextKey struct{}

// executeLocal runs the handler for an attempt of a local schedule's job.
func (a *Agent) executeLocal(ctx context.Context, of *local.Attempt) {
	at, spec := &localAttempt{Attempt: of}, of.Spec
	raw := &RawJob{
		Type: spec.Type, Queue: spec.Queue, Attempt: of.Number, MaxAttempts: spec.FinalAttempt(of.Number, of.FailureCount),
		Snoozed: of.SnoozeCount, Priority: spec.Priority,
		Payload: spec.Payload, PayloadBytes: spec.PayloadBytes, LastCheckpoint: of.LastCheckpoint, CreatedAt: of.PlannedAt.Time(), Timeout: spec.Timeout.Duration(),
		Metadata: spec.Metadata.Map(), Tags: spec.Tags, CorrelationID: spec.CorrelationID, Traceparent: spec.Traceparent,
		Schedule: of.ScheduleName, Tick: of.PlannedAt.Time(), sink: at,
	}
	if raw.Timeout > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, raw.Timeout, ErrTimeout)
		defer stop()
	}
	at.ctx = ctx
	runHandler(ctx, func() (any, error) {
		h := job.LookupType(a.executor.handlers, spec.Type)
		if h == nil {
			return nil, Permanent(&Error{Kind: "no_handler", Message: fmt.Sprintf("the agent has no handler for the type %q", spec.Type)})
		}
		if a.isRemote(spec.Type) {
			return nil, Permanent(&Error{Kind: "remote_handler", Message: fmt.Sprintf(
				"a local schedule cannot run the type %q, which has a push endpoint or another remote handler; recreate the schedule without --agent", spec.Type)})
		}
		return h(context.WithValue(ctx, localAttemptContextKey{}, true), raw)
	}, func(r *wire.Result) {
		if r != nil && r.Unknown != nil { // a retry could overlap the work
			r.Outcome = job.OutcomeFailed.String()
			r.Error.Permanent = true
			r.Error.Message = truncateText("a local schedule cannot hold a job whose work may still be running; "+
				"recreate the schedule without --agent: "+r.Error.Message, maxErrorMessageBytes)
		}
		if r != nil && r.ParsedOutcome() == job.OutcomeNotReady { // a local job has no other way to wait
			r.Outcome = job.OutcomeSnoozed.String()
		}
		at.warning.addTo(r)
		of.Finish(r, at.logBuffer.unackedLines())
	})
}

// appendLogLine implements handlerSink. If the log grows beyond maxLocalLogBytes, it drops lines
// from the middle and keeps the oldest and newest lines.
func (at *localAttempt) appendLogLine(l wire.LogLine) {
	b := &at.logBuffer
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastLineSeq++
	l.Seq = b.lastLineSeq
	b.retainedLines = append(b.retainedLines, l)
	b.totalBytes += logLineSize(&l)
	if b.totalBytes > maxLocalLogBytes {
		b.dropMiddleLines(0, len(b.retainedLines), b.totalBytes-maxLocalLogBytes/4*3)
	}
}

// reportProgress implements handlerSink. It does nothing, because no client can watch the progress
// of a local schedule's job. The cluster learns about such a job only after the job has finished.
func (*localAttempt) reportProgress(wire.Progress) {}

// sendChunk implements handlerSink. Like reportProgress, it does nothing.
func (*localAttempt) sendChunk(*wire.Chunk) error { return nil }

// cancellationCause implements handlerSink.
func (at *localAttempt) cancellationCause() error { return context.Cause(at.ctx) }

// IsLocal reports whether the agent created the job itself from a local schedule. For such a job,
// ID and Fence are zero, because the cluster records the job only after it finishes. Use Schedule
// and Tick to identify the job instead.
func (j *RawJob) IsLocal() bool { return j.asLocalAttempt() != nil }

func (j *RawJob) asLocalAttempt() *localAttempt {
	if j == nil {
		return nil
	}
	at, _ := j.sink.(*localAttempt)
	return at
}
