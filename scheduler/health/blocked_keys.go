package health

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/wording"
)

const (
	// minBlockingFailures is the number of failed attempts at which the first job of an ordering key is reported.
	minBlockingFailures = 3
	// maxRetryingScan limits the retrying jobs that checkBlockedKeys reads in a namespace.
	maxRetryingScan = 2000
	maxErrorRunes   = 200
)

// checkBlockedKeys reports the ordering keys whose first job keeps failing while other jobs wait behind it.
func (c *Checker) checkBlockedKeys(ctx context.Context, n *namespace) error {
	if !slices.ContainsFunc(n.queues, func(q record.QueueInfo) bool { return q.AwaitingOrder > 0 }) {
		delete(c.keyBlockers, n.name)
		return nil
	}
	blockers, err := c.findKeyBlockers(ctx, n)
	if err != nil {
		return err
	}

	groups := map[queueAndType][]*model.Job{}
	for _, j := range blockers {
		group := queueAndType{j.Queue, j.Type}
		groups[group] = append(groups[group], j)
	}
	for _, group := range groups {
		n.add(n.blockedKeys(group))
	}
	return nil
}

// findKeyBlockers returns the jobs for which blocksKey is true, oldest first. A job is not retrying during an attempt,
// so those of the previous check are read too.
func (c *Checker) findKeyBlockers(ctx context.Context, n *namespace) (blockers []*model.Job, _ error) {
	filter := model.JobFilter{Namespace: n.storedName, Retrying: true}
	candidates, _, err := c.cfg.Machine.Query().ListJobsWithoutTimeout(ctx, filter, 0, maxRetryingScan)
	if err != nil {
		return nil, err
	}

	byID := map[job.ID]*model.Job{}
	for _, j := range candidates {
		byID[j.ID] = j
	}
	for _, id := range c.keyBlockers[n.name] {
		if byID[id] != nil {
			continue
		}
		j, err := c.cfg.Machine.Job(ctx, id)
		if err == nil {
			byID[id] = wording.Job(j)
		} else if job.KindOf(err) != job.NotFound {
			return nil, err
		}
	}

	maps.DeleteFunc(byID, func(_ job.ID, j *model.Job) bool { return !blocksKey(j) })
	ids := slices.Sorted(maps.Keys(byID))
	c.keyBlockers[n.name] = ids
	for _, id := range ids {
		blockers = append(blockers, byID[id])
	}
	return blockers, nil
}

func blocksKey(j *model.Job) bool {
	failures, _ := latestFailures(j)
	isTrying := j.Retrying() || j.State.Active()
	return isTrying && j.JobAhead == 0 && j.JobBehind != 0 && failures >= minBlockingFailures
}

// latestFailures returns the failed attempts and the last error of j, or of its step that has failed most often.
func latestFailures(j *model.Job) (failures int, last *job.Failure) {
	failures = j.Failures
	last = j.Error
	if j.Steps == nil {
		return failures, last
	}

	for _, w := range j.Steps.Waits {
		if w.Retry != nil && w.Retry.Failures > failures {
			failures = w.Retry.Failures
			last = w.Retry.Error
		}
	}
	return failures, last
}

// blockedKeys returns the condition for the blocking jobs of one queue and type. It describes the first.
func (n *namespace) blockedKeys(blockers []*model.Job) api.Condition {
	j := blockers[0]
	failures, last := latestFailures(j)
	found := api.Condition{
		Kind:     api.ConditionOrderingKeyBlocked,
		Severity: api.SeverityWarning,
		Queue:    j.Queue,
		Type:     j.Type,
		Job:      j.ID,
		Count:    int64(len(blockers)),
		Cause:    fmt.Sprintf("Jobs with the ordering key %s wait behind job %d of type %s, which has failed %d times.", j.OrderingKey, j.ID, j.Type, failures),
	}
	if len(blockers) > 1 {
		found.Cause += fmt.Sprintf(" Jobs of that type block %s in all.", textutil.FormatCount(len(blockers), "key"))
	}
	if last != nil {
		found.Error = textutil.TruncateRunes(textutil.SingleLine(last.Summary()), maxErrorRunes)
	}
	setFix(&found, "See its error with %s, and fix the cause. To let the next job start first, run %s.",
		n.command(job.ActionExplainJob.On(j.ID)), n.command(job.ActionCancelJob.On(j.ID)))
	return found
}
