package query

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/internal/model"
)

// RecentResult names a job or top-level run that is among the recent results of its schedule. Such work
// outlives its retention period. The zero value names nothing.
type RecentResult struct {
	Schedule model.Key
	ID       job.ID
}

// IsRecent reports whether r's schedule still exists and lists r.
func (rd *Reader) IsRecent(r RecentResult) bool {
	schedule, _ := readLocked(rd, func() (*model.Schedule, error) { return rd.live.Tables.Schedules.Row(r.Schedule), nil })
	isResult := func(x job.ScheduleResult) bool { return max(x.Job, x.Run) == r.ID } // one of the two IDs is zero
	return schedule != nil && slices.ContainsFunc(schedule.OutcomesOrZero().Recent, isResult)
}

func (rd *Reader) ifRecent(r RecentResult) RecentResult {
	if rd.IsRecent(r) {
		return r
	}
	return RecentResult{}
}

// RecentResultOfJob returns the recent result that keeps j, which is j itself or the run of its step. It
// returns zero if there is none, or if j sets its own retention period.
func (rd *Reader) RecentResultOfJob(ctx context.Context, j *model.Job) (RecentResult, error) {
	switch {
	case j.Schedule == "" || j.Retention != 0 || j.Trimmed:
		return RecentResult{}, nil
	case j.RunStep == nil:
		return rd.ifRecent(RecentResult{j.ScheduleKey(), j.ID}), nil
	}

	run, err := rd.run(ctx, j.RunStep.Run)
	if run == nil {
		return RecentResult{}, err
	}
	return rd.RecentResultOfRun(ctx, run)
}

// RecentResultOfRun is like RecentResultOfJob, for a run and its top-level ancestor.
func (rd *Reader) RecentResultOfRun(ctx context.Context, r *model.Run) (RecentResult, error) {
	if r.Schedule == "" {
		return RecentResult{}, nil
	}
	root, err := r.Root(func(id job.ID) (*model.Run, error) { return rd.run(ctx, id) })
	if err != nil || root.OwnRetention() != 0 {
		return RecentResult{}, err
	}
	return rd.ifRecent(RecentResult{model.KeyOf(root.Namespace, root.Schedule), root.ID}), nil
}

const (
	// maxKeptResults limits a KeptCache to about 16 MiB. Further rows are read in every sweep.
	maxKeptResults = 1 << 16
	// keptCacheLifetime limits how long a row that changed without changing its index entry is overlooked.
	keptCacheLifetime = 6 * job.Hour
)

// KeptCache holds the expired index entries that recent results keep, so that later sweeps need not read
// their rows. The zero value is empty. It is not safe for concurrent use.
type KeptCache struct {
	results   map[keptEntry][]RecentResult
	size      int
	expiresAt job.Time
}

type keptEntry struct {
	kind  expiry.Kind
	entry expiry.Entry
}

// noteKept remembers the recent results that keep an expired entry.
func (s *Sweep) noteKept(kind expiry.Kind, entry expiry.Entry, keepers ...RecentResult) {
	cache := s.Kept
	if cache == nil || len(keepers) == 0 {
		return
	}

	if s.Now >= cache.expiresAt {
		*cache = KeptCache{results: map[keptEntry][]RecentResult{}, expiresAt: s.Now.Add(keptCacheLifetime)}
	}
	if cache.size+len(keepers) <= maxKeptResults {
		cache.results[keptEntry{kind, entry}] = keepers
		cache.size += len(keepers)
	}
}

// isStillKept reports whether the results that kept an entry in an earlier sweep are all still recent.
func (rd *Reader) isStillKept(sweep *Sweep, kind expiry.Kind, entry expiry.Entry) bool {
	cache, key := sweep.Kept, keptEntry{kind, entry}
	if cache == nil || sweep.Now >= cache.expiresAt {
		return false
	}

	keepers := cache.results[key]
	if slices.ContainsFunc(keepers, func(r RecentResult) bool { return !rd.IsRecent(r) }) {
		cache.size -= len(keepers)
		delete(cache.results, key)
		return false
	}
	return len(keepers) > 0
}
