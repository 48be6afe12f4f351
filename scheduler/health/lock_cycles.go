package health

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// checkLockCycles reports the jobs that wait for each other's concurrency limits, and the locks that have stalled.
func (c *Checker) checkLockCycles(ctx context.Context, n *namespace) error {
	leader := c.currentCluster().leaderStatus
	if leader == nil {
		return errors.New("the leader's status is unknown")
	}

	// One condition covers the namespace. It names the next cycle once the first has ended.
	found := api.Condition{Kind: api.ConditionJobsDeadlocked, Severity: api.SeverityWarning}
	for _, cycle := range leader.LockCycles {
		if name, _ := cycle[0].Key.Split(); name != n.storedName {
			continue
		}
		if found.Count == 0 {
			found.Job = cycle.Newest()
			found.Cause = "Jobs are deadlocked: " + cycle.String() + "."
		}
		found.Count += int64(len(cycle))
	}

	err := c.checkIdleLocks(ctx, n, leader, &found)
	if found.Count > 0 {
		setFix(&found, "Cancel one of them, as with %s, and retry it afterward. To avoid a cycle, give the parent every key that its children need.",
			n.command(job.ActionCancelJob.On(found.Job)))
		n.add(found)
	}
	return err
}
