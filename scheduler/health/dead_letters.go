package health

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// These limit the work of countDeadLetters.
const (
	maxCheckedChildren = 100
	deadLetterScanTime = 20 * time.Millisecond
)

// countDeadLetters returns an upper bound on the number of an incident's jobs that are in the dead-letter queue.
// It leaves out the children that a retry has replaced, and returns their number too. stored is the number of
// dead letters of the incident's type and queue.
func (c *Checker) countDeadLetters(ctx context.Context, n *namespace, incident *api.Condition, stored int64) (remaining, replaced int64) {
	query := c.cfg.Machine.Query()
	filter := model.JobFilter{
		Namespace: n.storedName,
		States:    []job.State{job.Failed, job.TimedOut},
		Queues:    []string{incident.Queue},
		Types:     []string{incident.Type},
	}
	summary, err := query.DeadLetterGroups(ctx, filter, deadLetterScanTime)
	if err != nil || summary.ScannedJobCount > 0 { // a scan misses the jobs that are not flushed yet
		return stored, 0
	}

	start := incidentStart(incident)
	remaining = stored
	for _, group := range summary.Groups {
		if group.LastFailedAt < start {
			remaining -= group.Count
		}
	}
	if summary.Owned == 0 {
		return max(remaining, 0), 0
	}

	filter.FinishedAfter = start
	if page, err := query.ListJobs(ctx, filter, 0, maxCheckedChildren, deadLetterScanTime); err == nil {
		for _, j := range page.Jobs {
			if query.IsReplaced(ctx, j) {
				replaced++
			}
		}
	}
	return max(remaining-replaced, 0), replaced
}
