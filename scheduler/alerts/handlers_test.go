package alerts

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *harness) reportHandler(kind string) {
	h.setConditions(api.Condition{
		ID: kind, Kind: kind, Severity: api.SeverityWarning, Namespace: job.DefaultNamespace,
		Type: "email.*", Since: job.TimeOf(time.Now()), Cause: "x",
	})
}

func (h *harness) submit(jobType string) job.ID {
	return h.MustApply(&command.Submit{Spec: model.Spec{Type: jobType, Queue: "default"}})[0].Job
}

func TestHandlerRestartIsAnnouncedOnlyOnRequest(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		h.reportHandler(api.ConditionHandlerNotReady)
		h.want(time.Minute)
		h.setConditions()
		h.want(10 * time.Minute)
		h.set(model.AlertSpec{Conditions: []string{api.ConditionHandlerNotReady}})
		h.reportHandler(api.ConditionHandlerNotReady)
		h.want(time.Minute, "Warning: ")
	})
}

func TestUnreadyHandlerFiresUntilOneOfItsJobsSucceeds(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		first := h.submit("email.send")
		h.submit("email.send")
		h.reportHandler(api.ConditionHandlerNotReady)
		h.want(10*time.Minute, "Warning: ")
		h.failover()
		h.setConditions() // the new leader has no reports from agents
		h.finish(h.submit("other"), "")
		h.want(10 * time.Minute)
		h.finish(first, "")
		h.want(5*time.Minute, "Resolved: ")
	})
}

func TestMissingHandlerReportIsNotARecovery(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		h.finish(h.submit("email.send"), "") // predates the problem
		h.submit("other")
		h.want(time.Second)
		h.reportHandler(api.ConditionHandlerNotReady)
		h.want(10*time.Minute, "Warning: ")
		h.setConditions()
		h.want(5*time.Minute, "No longer reported (no agent reports the problem, but no job has succeeded)")
	})
}
