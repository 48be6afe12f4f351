package runs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/workflow"
)

// stepJobTraceparent returns the traceparent of a step's job. The job belongs to the run's trace,
// unless the step sets the field itself.
func (t *leaderTerm) stepJobTraceparent(r *model.Run, step string, spec *model.Spec) string {
	if spec.Traceparent != "" {
		return t.Tracer.Sample(spec.Traceparent, spec.Type)
	}
	return t.Tracer.StepTraceparent(r, step)
}

// triggeredRunTraceparent returns the traceparent of a run that an event starts. The run continues the
// trace of the job or run that caused the event, if there is one.
func (t *leaderTerm) triggeredRunTraceparent(origin *eventOrigin, workflowName string) string {
	parent := ""
	if origin.job != nil {
		parent = t.Tracer.JobTraceparent(origin.job)
	} else if origin.run != nil {
		parent = t.Tracer.RunTraceparent(origin.run)
	}
	return t.Tracer.Sample(traceparent.Sanitize(parent), workflowName)
}

// sendTracedNotification calls sendNotification in a span. The span omits the URL, which is often a secret.
func (t *leaderTerm) sendTracedNotification(ctx context.Context, a *leaderAction, n *workflow.NotifyRequest) (job.JSON, *job.RunError) {
	parent, endSpan := t.Tracer.StartRequest(n.Traceparent, "notify", a.namespace)
	n.Traceparent = parent
	output, failed := t.sendNotification(ctx, a, n)
	if failed != nil {
		endSpan(failed.Kind)
	} else {
		endSpan("")
	}
	return output, failed
}

// reopenMessage returns the message with which a step of r reopens its finished child run.
func (t *leaderTerm) reopenMessage(r *model.Run, step string, kind model.RunMessageKind) model.RunMessage {
	m := model.RunMessage{Kind: kind}
	if kind == model.RunRetry && t.Tracer.Records(r.Traceparent) {
		m.Traceparent = t.Tracer.StepTraceparent(r, step)
	}
	return m
}
