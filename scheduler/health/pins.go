package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// checkPinnedJobs reports the waiting jobs whose pinned version no agent has. It includes suspended jobs,
// which may not become pending until long after the version was removed.
func (c *Checker) checkPinnedJobs(ctx context.Context, n *namespace) error {
	for i := range n.queues {
		q := &n.queues[i]
		if q.CountsByState[job.Scheduled]+q.CountsByState[job.Pending] == 0 {
			continue
		}

		pins, err := c.cfg.Machine.Query().Pins(ctx, q.Key())
		if err != nil {
			return err
		}
		for _, pin := range pins {
			if err := c.checkPin(ctx, n, q.Name, pin); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Checker) checkPin(ctx context.Context, n *namespace, queue string, pin query.Pin) error {
	if c.isServed(ctx, n, queue, handler{pin.Type, pin.Version}) {
		return nil
	}
	ids, more, err := c.cfg.Machine.Query().WaitingPinnedJobs(ctx, model.KeyOf(n.storedName, queue), pin)
	if err != nil || len(ids) == 0 {
		return err
	}

	count := int64(len(ids))
	found := api.Condition{
		Kind:              api.ConditionVersionGone,
		Severity:          api.SeverityWarning,
		Queue:             queue,
		Type:              pin.Type,
		PinnedVersion:     pin.Version,
		Job:               ids[0],
		Count:             count,
		CountIsLowerBound: more,
		Reason:            api.HealthReasonVersionGone,
	}
	found.Cause = fmt.Sprintf("%s of type %s in queue %s cannot continue%s.",
		formatJobCount(count, more), pin.Type, queue, becauseClause(&found))

	filter := &model.JobFilter{Queues: []string{queue}, Types: []string{pin.Type}, PinnedVersion: pin.Version}
	setFix(&found, "Start an agent with that version. If another version has compatible steps, move the jobs with %s.",
		Command(n.name, fmt.Sprintf("job set --filter '%s' --pinned-version VERSION", filter)))
	n.add(found)
	return nil
}
