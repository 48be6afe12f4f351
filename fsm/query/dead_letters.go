package query

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/wording"
)

// DeadLetterGroup describes the dead letters of one type that failed in the same way.
type DeadLetterGroup struct {
	// ID is the value to use in model.JobFilter.ErrorGroup to select this group. It is empty for dead
	// letters that have no stored error group ID. The query combines such dead letters by job type
	// and error kind.
	ID        string
	Type      string
	Title     string
	ErrorKind string
	// NewestMessage is the error message of the newest job.
	NewestMessage string
	Count         int64
	// Owned counts the jobs for which model.Job.Owned is true.
	Owned int64
	// FirstFailedAt and LastFailedAt are the times of the group's first and last failure. If the
	// group has an ID, these times may come from jobs that have since left the dead-letter queue.
	FirstFailedAt, LastFailedAt job.Time
	// NewestJob is the job that failed most recently.
	NewestJob job.ID
	// Trend starts with the hour of LastFailedAt.
	Trend record.ErrorTrend
}

// DeadLetterSummary lists groups of dead letters, largest first.
type DeadLetterSummary struct {
	Groups       []DeadLetterGroup
	Total, Owned int64
	// TotalIsLowerBound is true if the scan timed out before counting all dead letters.
	TotalIsLowerBound bool
	// ScannedJobCount is the number of jobs that were read one by one. It is 0 if the summary was
	// computed from counters.
	ScannedJobCount int64
}

// DeadLetterGroups returns the dead letters that match filter, grouped by how they failed.
//
// If the filter tests only the queue, type, error kind or error group, the result usually comes from
// counters. Otherwise, DeadLetterGroups scans the jobs. The scan stops when the timeout expires. A
// timeout of zero means no limit.
func (rd *Reader) DeadLetterGroups(
	ctx context.Context, filter model.JobFilter, timeout time.Duration,
) (*DeadLetterSummary, error) {
	requested := filter.States
	filter.States = nil
	for _, state := range []job.State{job.Failed, job.TimedOut} {
		if sliceutil.Allows(requested, state) {
			filter.States = append(filter.States, state)
		}
	}

	grouper := &deadLetterGrouper{groupsByKey: make(map[deadLetterKey]*DeadLetterGroup)}
	if len(filter.States) == 0 {
		return &grouper.DeadLetterSummary, nil
	}

	// The counters combine both dead-letter states, so they cannot answer a filter for only one.
	usedCounters := len(filter.States) > 1 && rd.tryGroupFromCounters(&filter, grouper)
	if !usedCounters {
		if err := rd.groupDeadLettersByScan(ctx, &filter, grouper, timeout); err != nil {
			return nil, err
		}
	}

	for _, group := range grouper.groupsByKey {
		grouper.Groups = append(grouper.Groups, *group)
	}
	slices.SortFunc(grouper.Groups, func(a, b DeadLetterGroup) int {
		return cmp.Or(
			cmp.Compare(b.Count, a.Count),
			cmp.Compare(a.Type, b.Type),
			cmp.Compare(a.Title, b.Title),
			cmp.Compare(a.ErrorKind, b.ErrorKind),
			cmp.Compare(a.ID, b.ID),
		)
	})
	return &grouper.DeadLetterSummary, nil
}

// deadLetterKey identifies a group of dead letters.
type deadLetterKey struct{ id, typ, title, kind string }

type deadLetterGrouper struct {
	DeadLetterSummary
	groupsByKey map[deadLetterKey]*DeadLetterGroup
}

// add adds a group to the summary, merging it with any existing group that has the same key.
func (g *deadLetterGrouper) add(group DeadLetterGroup) {
	g.Total += group.Count
	g.Owned += group.Owned

	key := deadLetterKey{group.ID, group.Type, group.Title, group.ErrorKind}
	old := g.groupsByKey[key]
	if old == nil {
		g.groupsByKey[key] = &group
		return
	}

	old.Count += group.Count
	old.Owned += group.Owned
	last := max(old.LastFailedAt, group.LastFailedAt)
	old.Trend = record.ShiftTrend(old.Trend[:], old.LastFailedAt, last)
	for i, n := range record.ShiftTrend(group.Trend[:], group.LastFailedAt, last) {
		old.Trend[i] += n
	}

	old.FirstFailedAt = min(old.FirstFailedAt, group.FirstFailedAt)
	isNewer := cmp.Or(cmp.Compare(group.LastFailedAt, old.LastFailedAt), cmp.Compare(group.NewestJob, old.NewestJob)) > 0
	if isNewer {
		old.LastFailedAt = group.LastFailedAt
		old.NewestJob = group.NewestJob
		old.NewestMessage = group.NewestMessage
	}
}

// tryGroupFromCounters fills g from the stored counters, without reading any jobs. It returns false
// if the filter uses a field that the counters do not track. It also returns false if some dead
// letters do not belong to an error group.
func (rd *Reader) tryGroupFromCounters(f *model.JobFilter, g *deadLetterGrouper) bool {
	remaining := *f
	remaining.States = nil
	remaining.Queues = nil
	remaining.Types = nil
	remaining.ErrorKinds = nil
	remaining.ErrorGroup = ""
	if remaining.String() != "" {
		return false
	}

	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	rd.live.ApplyMu.Lock() // read both sets of counters at the same log entry
	defer rd.live.ApplyMu.Unlock()

	ungrouped := rd.countDeadLetters(f.Namespace)
	rd.live.Tables.ErrorGroups.Each(func(_ model.Key, group *record.DeadLetterGroup) {
		if group.Count == 0 || group.Namespace != f.Namespace {
			return
		}
		ungrouped -= group.Count

		isSelected := sliceutil.Allows(f.Queues, group.Queue) && sliceutil.Allows(f.Types, group.Type) &&
			sliceutil.Allows(f.ErrorKinds, group.ErrorKind) && zeroOrEqual(f.ErrorGroup, group.ID)
		if isSelected {
			g.add(DeadLetterGroup{
				ID:            group.ID,
				Type:          group.Type,
				Title:         group.Title,
				ErrorKind:     group.ErrorKind,
				NewestMessage: wording.Text(group.NewestMessage),
				Count:         group.Count,
				FirstFailedAt: group.FirstFailedAt,
				LastFailedAt:  group.LastFailedAt,
				NewestJob:     group.NewestJob,
				Owned:         group.Owned,
				Trend:         record.ShiftTrend(group.Trend, group.LastFailedAt, group.LastFailedAt),
			})
		}
	})

	if ungrouped != 0 {
		*g = deadLetterGrouper{groupsByKey: make(map[deadLetterKey]*DeadLetterGroup)} // discard the incomplete result
	}
	return ungrouped == 0
}

// groupDeadLettersByScan fills g by reading each matching dead letter.
func (rd *Reader) groupDeadLettersByScan(
	ctx context.Context, f *model.JobFilter, g *deadLetterGrouper, timeout time.Duration,
) error {
	search := &jobSearch{filter: f, maxJobs: 1000, maxBytes: maxJobPageBytes}
	if timeout > 0 {
		search.deadline = time.Now().Add(timeout)
	}

	return rd.withSearch(ctx, search, func() error {
		for {
			j, _, more, err := search.nextMatch(ctx)
			if err != nil || !more {
				return err
			}
			if j != nil {
				g.ScannedJobCount++
				g.add(deadLetterGroupOf(j))
			}
			if j == nil || search.pastDeadline() {
				g.TotalIsLowerBound = true
				return nil
			}
		}
	})
}

// deadLetterGroupOf returns a group that contains only j.
func deadLetterGroupOf(j *model.Job) DeadLetterGroup {
	group := DeadLetterGroup{
		ID:            j.ErrorGroup,
		Type:          j.Type,
		Title:         j.Title(),
		Count:         1,
		FirstFailedAt: j.FinishedAt,
		LastFailedAt:  j.FinishedAt,
		NewestJob:     j.ID,
		Trend:         record.ErrorTrend{1},
	}
	if j.Error != nil {
		group.ErrorKind = j.Error.Kind
		group.NewestMessage = wording.Text(record.TruncateEventDetail(j.Error.Message))
	}
	if j.Owned() {
		group.Owned = 1
	}
	return group
}
