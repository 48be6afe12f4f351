package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/tally"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// counterCheck compares the job type counters and dead-letter group counters with the stored jobs.
type counterCheck struct {
	unmatchedTypeCounts  map[record.QueueTypeKey]*job.StateCounts
	unmatchedGroupCounts map[model.Key]int64
}

// loadCounters reads the stored counters. Call it before checkJobs, because checkJobs subtracts
// each job from these counters.
func (c *checker) loadCounters(ctx context.Context, v *dbView) error {
	c.counterCheck = counterCheck{
		unmatchedTypeCounts:  make(map[record.QueueTypeKey]*job.StateCounts),
		unmatchedGroupCounts: make(map[model.Key]int64),
	}

	err := v.forEachRow(ctx, "SELECT queue, type, doc FROM type_counts", func(r database.RowScanner) error {
		var key record.QueueTypeKey
		counts, err := database.DecodeRow[record.JobTypeCounts](r, &key.Queue, &key.Type)
		if err != nil {
			return err
		}
		c.unmatchedTypeCounts[key] = (*job.StateCounts)(&counts.CountsByState)
		return nil
	})
	if err != nil {
		return err
	}

	return database.EachNamedDoc(ctx, v, "error_groups", func(key model.Key, group *record.DeadLetterGroup) error {
		c.unmatchedGroupCounts[key] = group.Count
		if group.Key() != key {
			return fmt.Errorf("dead-letter group %.40q does not match its key", key)
		}
		invalid := group.Count < 0 || !allTimesInRange(group.FirstFailedAt, group.LastFailedAt) || group.NewestJob > c.lastID
		c.reportIfProblem("dead-letter group", key, problemIf(invalid, "has a count, timestamp or job ID that is out of range"),
			"retry or purge its jobs with `orrery dead`")
		return nil
	})
}

// subtractJobs subtracts jobs from the counters that include them.
func (c *counterCheck) subtractJobs(state job.State, count tally.Count) {
	if !count.ExcludedFromTypeCounts {
		key := record.QueueTypeKey{Queue: count.QueueKey(), Type: count.Type}
		if c.unmatchedTypeCounts[key] == nil {
			c.unmatchedTypeCounts[key] = new(job.StateCounts)
		}
		c.unmatchedTypeCounts[key][state] -= count.Jobs
	}
	if count.ErrorGroup != "" {
		c.unmatchedGroupCounts[record.ErrorGroupKey(count.QueueKey(), count.ErrorGroup)] -= count.Jobs
	}
}

// reconcileCounters reports incorrect job type counters and dead-letter counters. The checker has
// already subtracted each job from the counters that include it, so every counter should now be
// zero.
func (c *checker) reconcileCounters() {
	byName := func(a, b record.QueueTypeKey) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Type, b.Type))
	}
	for _, key := range slices.SortedFunc(maps.Keys(c.unmatchedTypeCounts), byName) {
		excess := *c.unmatchedTypeCounts[key]
		if excess == (job.StateCounts{}) {
			continue
		}

		c.reportIfProblem("queue", key.Queue, fmt.Sprintf("has wrong job counts for type %.200q", key.Type), restoreRepairAdvice)
		addCorrection(&c.Findings, "type_counts", "queue, type", []any{key.Queue, key.Type}, func(counts *record.JobTypeCounts) bool {
			counts.Namespace, counts.Queue = key.Queue.Split()
			counts.Type = key.Type
			for state, n := range excess {
				counts.CountsByState[state] -= n
			}
			return counts.CountsByState != job.StateCounts{}
		})
	}

	for _, key := range slices.Sorted(maps.Keys(c.unmatchedGroupCounts)) {
		excess := c.unmatchedGroupCounts[key]
		if excess == 0 {
			continue
		}

		c.reportIfProblem("dead-letter group", key, "has a wrong job count", restoreRepairAdvice)
		addCorrection(&c.Findings, "error_groups", "name", []any{key}, func(g *record.DeadLetterGroup) bool {
			if g.ID == "" { // the row is missing
				queue, id, _ := strings.Cut(string(key), " ")
				g.Namespace, g.Queue = model.Key(queue).Split()
				g.ID = id
			}
			g.Count -= excess
			return g.Count > 0
		})
	}
}
