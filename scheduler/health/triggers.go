package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
)

// checkTriggers reports, for one health window, each workflow whose trigger could not start a run.
func (*Checker) checkTriggers(_ context.Context, n *namespace) error {
	for _, w := range n.workflows {
		if w.TriggerErrorAt == 0 || n.now.Sub(w.TriggerErrorAt) >= n.settings.HealthWindow {
			continue
		}
		n.add(api.Condition{
			Kind:         api.ConditionTriggerFailed,
			Severity:     api.SeverityWarning,
			Workflow:     w.Name,
			LastFailedAt: w.TriggerErrorAt,
			Cause: fmt.Sprintf("Workflow %s could not handle an event, most recently %s ago: %s",
				w.Name, n.age(w.TriggerErrorAt), withPeriod(w.TriggerError)),
			Fix: "Fix the cause. Then retry the runs that failed for a quota, and start runs for the other events yourself.",
		})
	}
	return nil
}
