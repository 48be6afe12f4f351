package tracing

import (
	"cmp"
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
)

func jobSpan(c traceparent.Context, j *model.Job) traceparent.Context {
	return derive(c, "job", int64(j.ID))
}

func attemptSpan(c traceparent.Context, j *model.Job, fence job.Fence) traceparent.Context {
	return derive(c, "attempt", int64(j.ID), int64(fence))
}

// JobTraceparent returns the traceparent for work that the job caused.
func (t *Tracer) JobTraceparent(j *model.Job) string {
	if c, ok := t.sampled(j.Traceparent); ok {
		return jobSpan(c, j).String()
	}
	return j.Traceparent
}

// AttemptTraceparent returns the traceparent for the handler of the job's current attempt.
func (t *Tracer) AttemptTraceparent(j *model.Job) string {
	if c, ok := t.sampled(j.Traceparent); ok {
		return attemptSpan(c, j, j.Fence).String()
	}
	return t.passOn(j.Traceparent)
}

// ChildTraceparent returns the traceparent for a child that the job's current attempt creates.
func (t *Tracer) ChildTraceparent(j *model.Job) string {
	if t.Records(j.Traceparent) {
		return t.AttemptTraceparent(j)
	}
	return j.Traceparent
}

// RecordAttempt records an attempt that has ended, and the wait that preceded it. If the handler is not
// known to have started, the attempt has no duration and no wait.
func (t *Tracer) RecordAttempt(j *model.Job, fence job.Fence) {
	trace, ok := t.sampled(j.Traceparent)
	i := j.AttemptIndex(fence)
	if !ok || i < 0 {
		return
	}

	attempt := &j.Attempts[i]
	if attempt.StartedAt != 0 {
		t.export(j.Namespace, &Span{
			Name:    "queue " + j.Queue,
			Context: derive(trace, "queue", int64(j.ID), int64(fence)),
			Parent:  jobSpan(trace, j),
			Start:   attempt.StartedAt.Add(-attempt.Wait).Time(),
			End:     attempt.StartedAt.Time(),
			Attrs:   jobAttrs(j, slog.Int("orrery.job.attempt", attempt.Number)),
		})
	}

	span := &Span{
		Name:    "attempt " + j.Type,
		Context: attemptSpan(trace, j, fence),
		Parent:  jobSpan(trace, j),
		Start:   cmp.Or(attempt.StartedAt, attempt.FinishedAt).Time(),
		End:     attempt.FinishedAt.Time(),
		Attrs: jobAttrs(j,
			slog.Int("orrery.job.attempt", attempt.Number),
			slog.String("orrery.agent.id", attempt.Agent),
			outcomeAttr(attempt.Outcome.String()),
		),
	}
	if attempt.Outcome == job.OutcomeFailed || attempt.Outcome == job.OutcomeTimedOut || attempt.Outcome == job.OutcomeLost {
		span.ErrorKind = cmp.Or(failureKind(attempt.Error), attempt.Outcome.String())
	}
	t.export(j.Namespace, span)
}

// RecordJob records the span of a job, given the event that first ended the job.
func (t *Tracer) RecordJob(j *model.Job, ended *model.Event) {
	trace, ok := t.sampled(j.Traceparent)
	if !ok {
		return
	}

	span := &Span{
		Name:    "job " + j.Type,
		Context: jobSpan(trace, j),
		Parent:  trace,
		Start:   j.CreatedAt.Time(),
		End:     ended.Time.Time(),
		Attrs: jobAttrs(j,
			outcomeAttr(ended.State.String()),
			slog.String("orrery.schedule.name", j.Schedule),
			slog.Int64("orrery.batch.id", int64(cmp.Or(j.CallbackOf, j.Batch))),
		),
	}

	if j.RunStep != nil {
		span.Attrs = append(span.Attrs, slog.Int64("orrery.run.id", int64(j.RunStep.Run)), slog.Int64("orrery.step.item", j.RunStep.Item))
	}
	span.Attrs = append(span.Attrs, parentAttrs(j.Parent)...)
	if ended.State != job.Completed && ended.State != job.Cancelled {
		span.ErrorKind = cmp.Or(failureKind(j.Error), ended.State.String())
	}

	t.export(j.Namespace, span)
}

func jobAttrs(j *model.Job, attrs ...slog.Attr) []slog.Attr {
	return append(attrs,
		slog.String("messaging.system", "orrery"),
		slog.String("messaging.message.id", j.ID.String()),
		slog.String("messaging.destination.name", j.Queue),
		slog.String("orrery.job.type", j.Type),
	)
}

// parentAttrs identifies the durable step that created a job or run, if there is one.
func parentAttrs(p *job.Parent) []slog.Attr {
	if p == nil {
		return nil
	}
	return []slog.Attr{slog.Int64("orrery.parent.id", int64(p.Job)), slog.String("orrery.parent.step", p.Step)}
}

func outcomeAttr(outcome string) slog.Attr { return slog.String("orrery.outcome", outcome) }

func failureKind(f *job.Failure) string {
	if f == nil {
		return ""
	}
	return f.Kind
}
