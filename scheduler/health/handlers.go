package health

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// checkHandlers reports the results of the agents' probes. It names no agent, because a narrowed role
// can read the conditions.
func (c *Checker) checkHandlers(_ context.Context, n *namespace) error {
	leader := c.currentCluster().leaderStatus
	if leader == nil {
		return errors.New("the leader's status is unknown")
	}
	statuses := leader.Handlers[n.storedName]
	if len(statuses) == 0 {
		return nil
	}

	counts := c.cfg.Machine.JobCountsByQueueAndType(n.storedName)
	for _, status := range statuses {
		if !status.NotReady {
			continue
		}
		var pending int64
		for _, row := range counts {
			if job.MatchesType(status.Type, row.Type) {
				pending += row.CountsByState[job.Pending]
			}
		}
		n.addUnreadyHandler(&status, pending)
	}
	return nil
}

// addUnreadyHandler warns only while jobs wait. Without jobs the probe is not repeated, so its result may be outdated.
func (n *namespace) addUnreadyHandler(status *api.HandlerStatus, pending int64) {
	found := api.Condition{
		Kind:     api.ConditionHandlerNotReady,
		Severity: api.SeverityInfo,
		Type:     status.Type,
		Count:    pending,
		Since:    status.Since,
		Error:    textutil.SingleLine(status.Cause),
		Cause:    fmt.Sprintf("An agent's handler for %s was not ready at its last probe.", status.Type),
		Fix:      "Fix the cause of the error. Dispatch resumes automatically when a probe succeeds.",
	}

	if status.JobsWaiting {
		found.Cause = fmt.Sprintf("Jobs of type %s are waiting, and an agent's handler for them is not ready.", status.Type)
		if status.FailingFor >= n.settings.HealthGrace/3 {
			found.Severity = api.SeverityWarning
		}
	}
	n.add(found)
}
