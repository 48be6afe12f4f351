package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// findReleasableJobs queries once for all namespaces of a check.
func (c *Checker) findReleasableJobs(ctx context.Context) ([]query.ReleasableJobs, error) {
	if c.releasable != nil {
		return *c.releasable, nil
	}

	m := c.cfg.Machine
	groups, err := m.Query().ReleasableJobs(ctx, m.Now(), func(key model.Key) bool {
		agent, _ := m.Agent(key) // nil if the agent was deleted
		return agent.IsGone()
	})
	if err == nil {
		c.releasable = &groups
	}
	return groups, err
}

// checkReleasableJobs reports the jobs that only wait for a hold or a lease to end. Both end without
// an operator, so the conditions are informational.
func (c *Checker) checkReleasableJobs(ctx context.Context, n *namespace) error {
	groups, err := c.findReleasableJobs(ctx)
	for _, group := range groups {
		namespace, queue := group.Queue.Split()
		if namespace != n.storedName {
			continue
		}

		found := api.Condition{
			Severity: api.SeverityInfo,
			Queue:    queue,
			Type:     group.Type,
			Job:      group.Oldest,
			Count:    group.Count,
		}
		jobs := fmt.Sprintf("%s of type %s in queue %s", textutil.FormatCount(group.Count, "job"), group.Type, queue)
		if group.Held {
			found.Kind = api.ConditionJobsHeld
			found.Cause = jobs + " must wait for a hold to end, because the last attempt may still be running."
		} else {
			found.Kind = api.ConditionJobsAwaitingLease
			found.Cause = jobs + " must wait for the lease of a lost agent to expire."
		}
		setFix(&found, "See how long with %s. If you know that the work has stopped, run %s.",
			n.command(job.ActionExplainJob.On(group.Oldest)), n.command(job.ActionReleaseJob.On(group.Oldest)))
		n.add(found)
	}
	return err
}
