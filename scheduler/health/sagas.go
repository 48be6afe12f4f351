package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// checkOwedRollbacks reports the dead letters whose sagas wait for an operator. Unlike a dead_letters condition, these
// last until every such job has been settled.
func (c *Checker) checkOwedRollbacks(ctx context.Context, n *namespace) error {
	if c.owedRollbacks == nil { // one query serves all namespaces of a check
		groups, err := c.cfg.Machine.Query().OwedRollbacks(ctx)
		if err != nil {
			return err
		}
		c.owedRollbacks = &groups
	}

	for _, group := range *c.owedRollbacks {
		namespace, queue := group.Queue.Split()
		if namespace != n.storedName {
			continue
		}

		found := api.Condition{
			Severity: api.SeverityWarning,
			Queue:    queue,
			Type:     group.Type,
			Job:      group.Oldest,
			Count:    group.Count,
		}
		jobs := fmt.Sprintf("%s of type %s in queue %s", textutil.FormatCount(group.Count, "job"), group.Type, queue)
		explain, rollBack := n.command(job.ActionExplainJob.On(group.Oldest)), n.command(job.ActionRollBackJob.On(group.Oldest))
		if group.ErrorKind == job.CompensationFailedKind {
			found.Kind = api.ConditionCompensationFailed
			found.Cause = jobs + " stopped rolling back, because a compensation failed."
			setFix(&found, "See the error with %s. Fix its cause, and resume the rollback with %s.", explain, rollBack)
		} else {
			found.Kind = api.ConditionSagaUndecided
			found.Cause = jobs + " failed inside a saga, and nothing has been undone."
			setFix(&found, "See why with %s. Then continue the saga with %s, or undo it with %s.",
				explain, n.command(job.ActionRetryJob.On(group.Oldest)), rollBack)
		}
		n.add(found)
	}
	return nil
}
