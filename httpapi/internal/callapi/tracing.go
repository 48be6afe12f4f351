package callapi

import (
	"log/slog"

	"github.com/orrery-io/orrery/api"
)

// traceCall starts a call's span and makes it the parent of the handlers' spans. The returned
// function ends the span, given the results of executeCall.
func (h *Handler) traceCall(c *activeCall) func(*api.CallEnd, error) {
	call, tracer := &c.callMessage, h.Tracer
	if tracer == nil || len(c.targetAgents) == 0 {
		return func(*api.CallEnd, error) {}
	}

	parent, endSpan := tracer.StartRequest(call.Traceparent, "call "+call.Type, c.targetAgents[0].Namespace)
	call.Traceparent = parent
	return func(end *api.CallEnd, err error) {
		attrs := []slog.Attr{slog.String("orrery.job.type", call.Type), slog.Int("orrery.call.agents", end.CalledAgentCount)}
		if len(end.Targets) == 1 {
			attrs = append(attrs, slog.String("orrery.agent.id", end.Targets[0].Agent))
		}
		endSpan(callErrorKind(end, err), attrs...)
	}
}

// callErrorKind returns "" if the call succeeded.
func callErrorKind(end *api.CallEnd, err error) string {
	switch {
	case err != nil:
		return "interrupted"
	case end.TimedOut():
		return end.Reason
	}

	for _, t := range end.Targets {
		failed := t.Status == api.TargetFailed || t.Status == api.TargetUnreachable
		replyLost := t.Status == api.TargetUnknown && end.Reason == "all_replied"
		if failed || replyLost {
			return string(t.Status)
		}
	}
	return ""
}
