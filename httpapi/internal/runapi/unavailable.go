package runapi

import (
	"context"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// maxCheckedRetrySteps limits the steps that unavailableActions checks, because each check visits the
// whole run. The documentation of api.Run.Unavailable repeats it.
const maxCheckedRetrySteps = 100

// unavailableActions returns the value of api.Run.Unavailable.
func (h *Handler) unavailableActions(ctx context.Context, def *workflow.Definition, run *model.Run) (actions []string) {
	add := func(action string, unavailable bool) {
		if unavailable {
			actions = append(actions, action)
		}
	}
	rejects := func(kind model.RunMessageKind) bool {
		// An action that only needs force stays available, so that its error can explain how to proceed.
		_, err := h.Definitions.RouteMessage(ctx, run, &model.RunMessage{Kind: kind, Force: true})
		return err != nil
	}

	finishedRoot := run.Parent == nil && run.ClientView().State.Ended()
	add("resume", run.PausedAt == 0 || run.PausedByParent)
	add("rollback", rejects(model.RunCompensate))
	add("delete", !finishedRoot || hasOpenTriggeredRuns(run))
	if !finishedRoot || rejects(model.RunRetry) {
		return append(actions, "retry")
	}

	for i := range min(len(run.Steps), maxCheckedRetrySteps) {
		id := run.Steps[i].ID
		add("retry_from:"+id, def.CheckRetry(run, &model.RunMessage{Step: id}) != nil)
	}
	return actions
}
