package jobspans

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
)

const (
	// maxBacklogTime is how long the service may read without reaching the end of the feed. It then
	// skips the remaining events, because each old event costs a database read.
	maxBacklogTime = time.Minute
	// finalReadTime limits the time spent on the last events of a term.
	finalReadTime = 100 * time.Millisecond
	// readInterval keeps the service from waking up for every log entry.
	readInterval = 10 * time.Millisecond
)

// Service records spans while this node is the leader. All fields are required.
type Service struct {
	Machine *fsm.Machine
	Tracer  *tracing.Tracer
	Log     *slog.Logger
}

// Lead records the spans that end after the given event, until ctx is done.
func (s *Service) Lead(ctx context.Context, after job.EventID) {
	feed := s.Machine.Feed()
	for ctxutil.Sleep(ctx, readInterval) {
		_, err := feed.Subscribe(after).Next(ctx) // only waits for an event
		if err == nil {
			after, err = s.catchUp(ctx, after, maxBacklogTime)
		}
		if err != nil && ctx.Err() == nil {
			s.Log.WarnContext(ctx, "tracing skipped some job events; if this repeats, lower the sampling ratio", obs.Err(err))
			after = feed.LastEvent()
			ctxutil.Sleep(ctx, time.Second)
		}
	}
	_, _ = s.catchUp(context.WithoutCancel(ctx), after, finalReadTime)
}

// catchUp processes events up to the end of the feed, and returns the position that it reached.
func (s *Service) catchUp(ctx context.Context, after job.EventID, limit time.Duration) (job.EventID, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	for sub := s.Machine.Feed().Subscribe(after); ctx.Err() == nil; after = sub.Cursor() {
		events, err := sub.Poll(ctx)
		if err != nil || sub.Cursor() == after {
			return after, err
		}
		for i := range events {
			s.record(ctx, &events[i])
		}
	}
	return after, ctx.Err()
}

// requeueEvents are the events that end an attempt but not its job.
var requeueEvents = []job.EventType{job.JobRetrying, job.JobLost, job.JobRevoked, job.JobSnoozed, job.JobRollingBack}

func (s *Service) record(ctx context.Context, e *model.Event) {
	if !e.EndsJob() && !slices.Contains(requeueEvents, e.Type) {
		return
	}

	j := e.Row
	if j == nil {
		j, _ = s.Machine.Job(ctx, e.Job) // a job that cannot be read has no spans
	}
	if j == nil || !s.Tracer.Records(j.Traceparent) {
		return
	}

	if e.Fence != 0 {
		s.Tracer.RecordAttempt(j, e.Fence)
	}
	if e.EndsJob() && !s.endedBefore(ctx, j, e.ID) {
		s.Tracer.RecordJob(j, e)
	}
}

// endedBefore reports whether the job already has its span, because it was retried after
// it had finished.
func (s *Service) endedBefore(ctx context.Context, j *model.Job, id job.EventID) bool {
	if j.LatestAttemptNumber() <= 1 && j.ReadyAt == max(j.CreatedAt, j.RunAt) {
		return false // retrying would have changed ReadyAt
	}

	events, _ := s.Machine.Feed().JobEvents(ctx, j) // at worst, the span is recorded twice
	if len(events) > 0 && events[0].Type == job.JobRetried {
		return true // a dead letter can outlive the event that ended it
	}
	return slices.ContainsFunc(events, func(e model.Event) bool { return e.ID.Less(id) && e.EndsJob() })
}
