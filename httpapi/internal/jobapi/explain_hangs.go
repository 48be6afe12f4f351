package jobapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/health"
)

// explainHang adds a reason if an active job is hung, or waits behind hung jobs in its agent's queue.
func (h *Handler) explainHang(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job, now job.Time) {
	if j.CancelRequested {
		return
	}

	if hang, hung, _ := h.hangs.Job(ctx, h.Machine, j); hung { // on error, omit the reason
		e.addReason(api.ReasonHung, "the job may be hung: it %s", hang.Describe(now))
		e.suggestJobAction(j, job.ActionCancelJob, "stops the job")
	}

	if agent, err := h.Machine.Agent(j.AgentKey()); err == nil && j.State == job.Dispatched {
		e.explainHolders(viewer, h.hangs.SlotHolders(ctx, h.Machine, []*model.Agent{agent}, j))
	}
}

// ExplainBusyAgents names the hung jobs that keep a pending job's agents busy. Call it before
// ExplainPending, which then does not suggest more agents.
func (h *Handler) ExplainBusyAgents(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job,
	reasons []scheduler.WaitReason,
) {
	if slices.ContainsFunc(reasons, func(r scheduler.WaitReason) bool { return r.Kind == api.ReasonAgentBusy }) {
		e.explainHolders(viewer, h.hangs.SlotHolders(ctx, h.Machine, h.AgentsInNamespace(j.Namespace), j))
	}
}

func (e *Explainer) explainHolders(viewer access.Principal, holders []*model.Job) {
	if len(holders) == 0 {
		return
	}
	isVisible := func(j *model.Job) bool { return mayView(viewer, j) }
	e.addReason(api.ReasonSlotsHung, "the slots are occupied by jobs that are taking much longer than usual: %s",
		health.NameJobs(holders, isVisible))
	e.suggestJobAction(holders[0], job.ActionCancelJob, "stops the oldest hung job and frees its slot")
}
