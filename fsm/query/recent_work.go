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
	s, _ := readLocked(rd, func() (*model.Schedule, error) { return rd.live.Tables.Schedules.Row(r.Schedule), nil })
	return s != nil && slices.ContainsFunc(s.OutcomesOrZero().Recent, func(x job.ScheduleResult) bool { return max(x.Job, x.Run) == r.ID })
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
	r, err := rd.run(ctx, j.RunStep.Run)
	if r == nil {
		return RecentResult{}, err
	}
	return rd.RecentResultOfRun(ctx, r)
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

func (s *Sweep) noteKept(kind expiry.Kind, e expiry.Entry, by ...RecentResult) {
	c := s.Kept
	if c == nil || len(by) == 0 {
		return
	}
	if s.Now >= c.expiresAt {
		*c = KeptCache{results: map[keptEntry][]RecentResult{}, expiresAt: s.Now.Add(keptCacheLifetime)}
	}
	if c.size+len(by) <= maxKeptResults {
		c.results[keptEntry{kind, e}] = by
		c.size += len(by)
	}
}

// isStillKept reports whether the results that kept an entry in an earlier sweep are all still recent.
func (rd *Reader) isStillKept(s *Sweep, kind expiry.Kind, e expiry.Entry) bool {
	c, key := s.Kept, keptEntry{kind, e}
	if c == nil || s.Now >= c.expiresAt {
		return false
	}
	by := c.results[key]
	if slices.ContainsFunc(by, func(r RecentResult) bool { return !rd.IsRecent(r) }) {
		c.size -= len(by)
		delete(c.results, key)
		return false
	}
	return len(by) > 0
}
