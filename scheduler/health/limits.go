package health

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// checkPausedLimits reports each paused limit that has pending jobs.
func (c *Checker) checkPausedLimits(ctx context.Context, n *namespace) error {
	if n.jobCounts[job.Pending] == 0 {
		return nil
	}

	for _, limit := range c.cfg.Machine.Limits() {
		if limit.Namespace != n.storedName || limit.Paused == nil {
			continue
		}
		usages, _, err := c.cfg.KeyUsage(ctx, n.storedName, limit.Key, 1)
		if err != nil {
			return err
		}
		if len(usages) == 0 || usages[0].Key != limit.Key || usages[0].Waiting == 0 {
			continue
		}

		n.addPause(api.Condition{
			Kind:              api.ConditionLimitPaused,
			Limit:             limit.Key,
			Count:             int64(usages[0].Waiting),
			CountIsLowerBound: usages[0].WaitingIsLowerBound,
			Since:             limit.Paused.At,
		}, "limit", job.ActionResumeLimit.On(limit.Key))
	}
	return nil
}
