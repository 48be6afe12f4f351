package queueapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// addLastMinuteActivity adds the last minute's completions and failures in counts to activity.
func addLastMinuteActivity(activity *api.QueueActivity, counts *record.JobTypeCounts, now job.Time) {
	activity.CompletedLastMinute += record.SlidingWindowCounts(counts.RecentCompleted).LastMinute(now)
	activity.FailedLastMinute += record.SlidingWindowCounts(counts.RecentFailed).LastMinute(now)
}

// maxTypesInResponse limits the number of job types in one response.
const maxTypesInResponse = 100

// StatsResource returns the routes and documentation for job statistics.
func (h *Handler) StatsResource() rest.Resource {
	return rest.Resource{
		Tag: "stats",
		Doc: "Get job counts, wait times and throughput.",
		Routes: []rest.Route{{
			Pattern:     "GET /v1/stats",
			OperationID: "getStats",
			Permission:  access.View,
			Summary:     "Get job statistics",
			Description: "Returns totals for the namespace and for each job type. " +
				"The statistics come from counters, so the cost of the request does not depend on the number of jobs.",
			Params:      []rest.Param{{Name: "text", Doc: "List only the job types that contain this string, ignoring case, with an exact match first. The totals are not affected."}},
			Returns:     "Job counts by state, and the number of jobs that completed or failed in the last minute.",
			CurlExample: `$ORRERY/v1/stats`,
			Handler:     rest.Out(h.getStats),
		}},
	}
}

// stateCountsToMap converts an array indexed by state to a map, omitting zero counts.
func stateCountsToMap(counts job.StateCounts) map[job.State]int64 {
	named := map[job.State]int64{}
	for _, s := range job.States {
		if n := counts[s]; n != 0 {
			named[s] = n
		}
	}
	return named
}

func (h *Handler) getStats(x *rest.Exchange) (*api.Stats, error) {
	text := strings.ToLower(x.Query.NonEmptyString("text", rest.MaxSearchTextBytes))

	var counts job.StateCounts
	var stats api.Stats
	finder := &oldestPendingJobFinder{h: h, lookupsLeft: maxOldestJobLookups}
	for _, info := range h.Machine.QueuesIncludingRemoved() {
		if info.Namespace != x.Namespace {
			continue
		}
		if !info.Removed {
			stats.Queues++
		}
		for state, n := range info.CountsByState {
			counts[state] += n
		}
		stats.OldestWaitingAt = model.EarlierDeadline(stats.OldestWaitingAt, finder.oldestReadyTimeInQueue(x.Context(), &info))
	}
	stats.Counts = stateCountsToMap(counts)

	types := h.Machine.JobCountsByQueueAndType(x.Namespace)
	stats.Uncounted = uncountedJobs(counts, types)

	now := h.Machine.Now()
	for i := range types {
		addLastMinuteActivity(&stats.QueueActivity, &types[i], now)
	}
	stats.Types, stats.OmittedTypeCount = typeStats(x.Context(), text, types, finder, now)
	return &stats, finder.firstErr
}

// uncountedJobs returns how many of the jobs in the queues' counters are missing from the per-type counters.
func uncountedJobs(inQueues job.StateCounts, types []record.JobTypeCounts) (uncounted int64) {
	for _, n := range inQueues {
		uncounted += n
	}
	for i := range types {
		for _, n := range types[i].CountsByState {
			uncounted -= n
		}
	}
	// The per-type counters were read after the per-queue counters, so they may include newer jobs and
	// make the difference negative. Report zero in that case.
	return max(0, uncounted)
}

// typeStats adds up the counters of each job type across queues. It lists up to maxTypesInResponse
// job types that contain the lowercase text, starting with an exact match and the types that have the most
// unfinished jobs.
func typeStats(
	ctx context.Context, text string, types []record.JobTypeCounts, finder *oldestPendingJobFinder, now job.Time,
) (listed []api.TypeStats, omitted int) {
	totals := totalsByType(types, text)
	slices.SortStableFunc(totals, func(a, b typeTotal) int { return cmp.Compare(b.unfinished, a.unfinished) })
	isExactMatch := func(t typeTotal) bool { return strings.EqualFold(t.jobType, text) }
	if i := slices.IndexFunc(totals, isExactMatch); i > 0 {
		totals[0], totals[i] = totals[i], totals[0]
	}

	listed = []api.TypeStats{}
	for _, total := range sliceutil.First(totals, maxTypesInResponse) {
		stats := api.TypeStats{Type: total.jobType, Counts: stateCountsToMap(total.counts)}
		for _, counts := range total.perQueue {
			addLastMinuteActivity(&stats.QueueActivity, counts, now)
			stats.OldestWaitingAt = model.EarlierDeadline(stats.OldestWaitingAt, finder.oldestReadyTimeOfType(ctx, counts))
		}
		listed = append(listed, stats)
	}
	return listed, len(totals) - len(listed)
}

// typeTotal holds the counters of one job type across queues.
type typeTotal struct {
	jobType    string
	perQueue   []*record.JobTypeCounts
	counts     job.StateCounts
	unfinished int64
}

// totalsByType sorts types by name, and adds up those whose name contains the lowercase text.
func totalsByType(types []record.JobTypeCounts, text string) (totals []typeTotal) {
	slices.SortStableFunc(types, func(a, b record.JobTypeCounts) int { return cmp.Compare(a.Type, b.Type) })
	for i := range types {
		counts := &types[i]
		if !strings.Contains(strings.ToLower(counts.Type), text) {
			continue
		}
		if i == 0 || types[i-1].Type != counts.Type {
			totals = append(totals, typeTotal{jobType: counts.Type})
		}

		total := &totals[len(totals)-1]
		total.perQueue = append(total.perQueue, counts)
		for state, n := range counts.CountsByState {
			total.counts[state] += n
			if !job.State(state).Terminal() {
				total.unfinished += n
			}
		}
	}
	return totals
}

// maxOldestJobLookups limits how many times one request may look up an oldest pending job. A
// request makes one lookup for each queue, and one for each job type within a queue.
const maxOldestJobLookups = 200

// oldestPendingJobFinder finds out when the oldest pending job of a queue or job type became ready
// to run. It performs at most lookupsLeft lookups, and stops after the first error. Further lookups
// return 0.
type oldestPendingJobFinder struct {
	h           *Handler
	lookupsLeft int
	firstErr    error
}

// lookupWithinBudget calls lookup, unless there are no pending jobs to find or the finder has stopped.
func (f *oldestPendingJobFinder) lookupWithinBudget(ctx context.Context, pending int64, lookup func() (job.Time, error)) job.Time {
	if f.firstErr != nil || f.lookupsLeft == 0 || pending == 0 {
		return 0
	}

	f.lookupsLeft--
	f.firstErr = f.h.Machine.TryFlush(ctx)
	readyAt, err := lookup()
	if err != nil && !errors.Is(err, context.Canceled) {
		f.firstErr = err
	}
	return readyAt
}

// maxSeeksPerLookup is the maximum number of database index seeks that one lookup may use to find
// the oldest job of a queue or job type.
const maxSeeksPerLookup = 100

func (f *oldestPendingJobFinder) oldestReadyTimeInQueue(ctx context.Context, queue *record.QueueInfo) job.Time {
	return f.lookupWithinBudget(ctx, queue.PendingCount(), func() (job.Time, error) {
		return f.h.Machine.Query().OldestReadyTime(ctx, queue.Key(), maxSeeksPerLookup)
	})
}

func (f *oldestPendingJobFinder) oldestReadyTimeOfType(ctx context.Context, c *record.JobTypeCounts) job.Time {
	return f.lookupWithinBudget(ctx, c.CountsByState[job.Pending], func() (job.Time, error) {
		return f.h.Machine.Query().OldestReadyTimeOfType(ctx, model.KeyOf(c.Namespace, c.Queue), c.Type, maxSeeksPerLookup)
	})
}
