package tracing

import (
	"cmp"
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
)

// generation is zero until a finished run is retried or rolled back, and changes each time that
// happens. A span can be recorded only once, so each generation has its own span IDs.
func generation(r *model.Run) int64 {
	// A retry gets the next even number, and a rollback after it gets the odd number in between.
	n := 2 * int64(r.Retries)
	if r.CompensationRequested {
		n++
	}
	return n
}

func runSpan(c traceparent.Context, r *model.Run, generation int64) traceparent.Context {
	return derive(c, "run", int64(r.ID), generation)
}

func stepSpan(c traceparent.Context, r *model.Run, s *model.RunStep) traceparent.Context {
	return derive(c, "step "+s.ID, int64(r.ID), generation(r), int64(s.AttemptID))
}

// RunTraceparent returns the traceparent for work that the run caused.
func (t *Tracer) RunTraceparent(r *model.Run) string {
	if c, ok := t.sampled(r.Traceparent); ok {
		return runSpan(c, r, generation(r)).String()
	}
	return r.Traceparent
}

// StepTraceparent returns the traceparent for the jobs, child runs and requests of a step's current
// attempt. The run must have its ID.
func (t *Tracer) StepTraceparent(r *model.Run, step string) string {
	if c, ok := t.sampled(r.Traceparent); ok {
		if s := r.Step(step); s != nil {
			return stepSpan(c, r, s).String()
		}
	}
	return t.RunTraceparent(r)
}

// RecordTransition records the spans that a committed transition has ended. A run stores only the
// latest attempt of each step, so the spans cannot be built later from the event feed.
func (t *Tracer) RecordTransition(before, after *model.Run, now job.Time) {
	trace, ok := t.sampled(after.Traceparent)
	if !ok {
		return
	}

	wasOpen := !before.State.Ended() && before.QueuedRetry == nil
	reopened := generation(before) != generation(after)

	// First record the attempts that were open before the transition and have vanished in it.
	findNew := after.StepFinder(len(before.Steps))
	for i := range before.Steps {
		old := &before.Steps[i]
		if !wasOpen || old.AttemptID == 0 || old.State.Ended() {
			continue
		}
		if step := findNew(old.ID); step == nil || step.AttemptID != old.AttemptID || reopened {
			t.recordStep(trace, before, old, now) // a retry or repetition has replaced the attempt
		}
	}

	// Then record the attempts that have ended in this transition. If the run has ended, so have all of its steps.
	findOld := before.StepFinder(len(after.Steps))
	for i := range after.Steps {
		step := &after.Steps[i]
		neverStarted := step.State == job.StepSkipped && step.AttemptID == 0
		hasEnded := step.State.Ended() || after.State.Ended()
		if neverStarted || !hasEnded {
			continue
		}
		old := findOld(step.ID)
		isNewAttempt := old == nil || old.AttemptID != step.AttemptID
		if isNewAttempt || wasOpen && !old.State.Ended() {
			t.recordStep(trace, after, step, now)
		}
	}

	// The run's own span covers only its first generation. A reopening implies that the run ended, even if both
	// happened in this transition.
	ended := after.State.Ended() || reopened
	if ended && wasOpen && generation(before) == 0 {
		t.recordRun(trace, after, now)
	}
	if reopened && generation(after) != 0 {
		t.recordReopening(trace, before, after, now)
	}
}

// recordReopening records a retry or rollback as a span without a duration.
func (t *Tracer) recordReopening(trace traceparent.Context, before, after *model.Run, now job.Time) {
	verb, reopenedAt := "retry ", cmp.Or(after.RetriedAt, now)
	if after.CompensationRequested {
		verb, reopenedAt = "rollback ", now
	}
	t.export(after.Namespace, &Span{
		Name:    verb + cmp.Or(after.LoopStep, after.Workflow),
		Context: runSpan(trace, after, generation(after)),
		Parent:  reopenedBy(trace, before),
		Start:   reopenedAt.Time(),
		End:     reopenedAt.Time(),
		Attrs:   runAttrs(after),
	})
}

// reopenedBy returns the parent of a retry or rollback span: the step that retried r, or else r itself.
func reopenedBy(c traceparent.Context, r *model.Run) traceparent.Context {
	for i := range r.Inbox {
		if step := traceparent.Parse(r.Inbox[i].Traceparent); step.IsValid() {
			return step
		}
	}
	return runSpan(c, r, 0)
}

func (t *Tracer) recordStep(trace traceparent.Context, r *model.Run, step *model.RunStep, now job.Time) {
	start := max(cmp.Or(step.StartedAt, now), r.RetriedAt) // a retried loop keeps its StartedAt
	span := &Span{
		Name:    "step " + step.ID,
		Context: stepSpan(trace, r, step),
		Parent:  runSpan(trace, r, generation(r)),
		Start:   start.Time(),
		End:     now.Time(),
		Attrs:   runAttrs(r, slog.String("orrery.step.id", step.ID), slog.Int("orrery.step.attempt", step.StartCount)),
	}

	if step.State.Ended() {
		span.End = cmp.Or(step.FinishedAt, now).Time()
		span.Attrs = append(span.Attrs, outcomeAttr(step.State.String()))
	}
	if step.Error != nil && step.State != job.StepCancelled {
		span.ErrorKind = step.Error.Kind
	}
	t.export(r.Namespace, span)
}

func (t *Tracer) recordRun(trace traceparent.Context, r *model.Run, now job.Time) {
	span := &Span{
		Name:    "run " + r.Workflow,
		Context: runSpan(trace, r, 0),
		Parent:  trace,
		Start:   r.CreatedAt.Time(),
		End:     cmp.Or(r.FinishedAt, now).Time(),
		Attrs:   runAttrs(r, outcomeAttr(r.State.String()), slog.String("orrery.schedule.name", r.Schedule)),
	}

	if r.LoopStep != "" {
		span.Name = "iteration " + r.LoopStep
	}
	if r.Parent != nil {
		span.Attrs = append(span.Attrs, slog.Int64("orrery.step.item", r.Parent.Item))
	}
	span.Attrs = append(span.Attrs, parentAttrs(r.ParentJob)...)
	if r.Error != nil && r.State != job.RunCancelled {
		span.ErrorKind = r.Error.Kind
	}

	t.export(r.Namespace, span)
}

func runAttrs(r *model.Run, attrs ...slog.Attr) []slog.Attr {
	return append(attrs,
		slog.Int64("orrery.run.id", int64(r.ID)),
		slog.String("orrery.workflow.name", r.Workflow),
		slog.Int("orrery.workflow.version", r.Version),
	)
}
