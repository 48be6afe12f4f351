package health

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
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
	for _, s := range statuses {
		if !s.NotReady {
			continue
		}
		var pending int64
		for _, row := range counts {
			if job.MatchesType(s.Type, row.Type) {
				pending += row.CountsByState[job.Pending]
			}
		}
		n.addUnreadyHandler(&s, pending)
	}
	return nil
}

// addUnreadyHandler warns only while jobs wait. Without jobs the probe is not repeated, so its result may be outdated.
func (n *namespace) addUnreadyHandler(s *api.HandlerStatus, pending int64) {
	c := api.Condition{
		Kind:     api.ConditionHandlerNotReady,
		Severity: api.SeverityInfo,
		Type:     s.Type,
		Count:    pending,
		Since:    s.Since,
		Error:    singleLine(s.Cause),
		Cause:    fmt.Sprintf("An agent's handler for %s was not ready at its last probe.", s.Type),
		Fix:      "Fix the cause of the error. Dispatch resumes automatically when a probe succeeds.",
	}
	if s.JobsWaiting {
		c.Cause = fmt.Sprintf("Jobs of type %s are waiting, and an agent's handler for them is not ready.", s.Type)
		if s.FailingFor >= n.settings.HealthGrace/3 {
			c.Severity = api.SeverityWarning
		}
	}
	n.add(c)
}
