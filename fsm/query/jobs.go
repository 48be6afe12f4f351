package query

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/wording"
)

// maxJobPageBytes is a soft limit on the total size of a page of jobs. A page can exceed it by one
// job. The limit keeps a request for many large jobs from loading all of them into memory.
const maxJobPageBytes = 1 << 20

// JobPage is one page of a list of jobs, newest first.
type JobPage struct {
	Jobs []*model.Job
	// NextAfterID is the cursor for the next page, or 0 if this is the last page.
	NextAfterID job.ID
	// ScannedJobCount is the number of jobs that were examined individually because no index covers
	// the whole filter.
	ScannedJobCount int64
}

// ListJobs returns a page of matching jobs, newest first. If the jobs are large, the page may be
// shorter than the limit. The parameter "after" is the cursor: pass 0 for the first page, and the
// previous page's NextAfterID for each later page.
//
// If timeout is nonzero, the search stops when the timeout expires. A page may then be empty even
// though more pages follow.
func (rd *Reader) ListJobs(
	ctx context.Context, filter model.JobFilter, after job.ID, limit int, timeout time.Duration,
) (*JobPage, error) {
	limit = max(limit, 1)
	search := &jobSearch{filter: &filter, highID: max(after, 0), maxJobs: limit + 1, maxBytes: maxJobPageBytes}
	if timeout > 0 {
		search.deadline = time.Now().Add(timeout)
	}

	page := &JobPage{}
	err := rd.withSearch(ctx, search, func() error {
		size := 0
		for {
			count := len(page.Jobs)
			full := count == limit || size >= maxJobPageBytes
			if full && timeout > 0 && search.mayScanLong() {
				// Assume that there is a next page, because checking could take a long scan.
				page.NextAfterID = page.Jobs[count-1].ID
				return nil
			}

			j, reached, more, err := search.nextMatch(ctx)
			switch {
			case err != nil || !more:
				return err
			case j == nil: // the deadline has passed
				page.NextAfterID = reached
				return nil
			case full: // j shows that there is a next page
				page.NextAfterID = page.Jobs[count-1].ID
				return nil
			}
			page.Jobs = append(page.Jobs, wording.Job(j))
			size += record.JobSize(j)
		}
	})
	page.ScannedJobCount = search.scannedCount
	if err != nil {
		return nil, err
	}
	return page, nil
}

// ListJobsWithoutTimeout is ListJobs without a time limit.
func (rd *Reader) ListJobsWithoutTimeout(
	ctx context.Context, f model.JobFilter, after job.ID, limit int,
) (jobs []*model.Job, next job.ID, err error) {
	page, err := rd.ListJobs(ctx, f, after, limit, 0)
	if err != nil {
		return nil, 0, err
	}
	return page.Jobs, page.NextAfterID, nil
}

// JobRevision identifies a version of a job.
type JobRevision struct {
	ID  job.ID
	Rev uint64
}

// SelectJobRevisions returns the current revisions of the jobs that match filter, oldest first, up to
// the given limit. It considers only jobs with after < ID <= through. It may miss a job that has
// started to match since the last flush.
//
// The search stops early if the timeout expires. The "reached" result tells how far the search got:
// all jobs up to that ID have been examined.
func (rd *Reader) SelectJobRevisions(
	ctx context.Context, filter model.JobFilter, after, through job.ID, limit int, timeout time.Duration,
) (jobs []JobRevision, reached job.ID, err error) {
	search := &jobSearch{
		filter:              &filter,
		ascending:           true,
		lowID:               after,
		highID:              through + 1,
		maxJobs:             limit,
		maxBytes:            maxJobPageBytes,
		deadline:            time.Now().Add(timeout),
		shouldRetainJobRows: true,
	}

	err = rd.withSearch(ctx, search, func() error {
		for {
			j, position, more, err := search.nextMatch(ctx)
			switch {
			case err != nil:
				return err
			case !more:
				reached = through
				return nil
			case j == nil: // the deadline has passed
				reached = position
				return nil
			}

			reached = j.ID
			// The search read the flushed row. Test the job again, because the cache may have a newer version.
			j = rd.live.Tables.Jobs.CacheIfAbsent(j.ID, j)
			if j != nil && search.matches(j) {
				jobs = append(jobs, JobRevision{j.ID, j.Rev})
			}
			if len(jobs) == limit {
				return nil
			}
		}
	})
	return jobs, reached, err
}

// CountJobsWithin counts the matching jobs, from counters if possible. A scan stops when the timeout
// expires, and the count is then incomplete. A timeout of zero means no limit.
func (rd *Reader) CountJobsWithin(
	ctx context.Context, filter model.JobFilter, timeout time.Duration,
) (total int64, isComplete bool, err error) {
	if total, ok := rd.countFromCounters(filter); ok {
		return total, true, nil
	}

	search := &jobSearch{filter: &filter, maxJobs: math.MaxInt, maxBytes: 4 * maxJobPageBytes}
	if timeout > 0 {
		search.deadline = time.Now().Add(timeout)
	}

	err = rd.withSearch(ctx, search, func() error {
		for _, cursor := range search.cursors {
			for !cursor.exhausted || len(cursor.unscannedSegmentJobs) > 0 {
				if search.pastDeadline() {
					return nil
				}
				count, err := search.countNextChunk(ctx, cursor)
				if err != nil {
					return err
				}
				total += count
			}
		}
		isComplete = true
		return nil
	})
	return total, isComplete, err
}

// countNextChunk moves the cursor past the next chunk of jobs. It returns the number of jobs in
// that chunk that match the filter. It decodes the jobs only if they are in segments or the filter needs
// their documents. Otherwise SQLite counts them.
func (js *jobSearch) countNextChunk(ctx context.Context, cursor *sourceCursor) (count int64, err error) {
	if cursor.segmentScan != nil || js.needsDocument() {
		err = js.readNextChunk(ctx, cursor, nil)
		if err == nil {
			err = js.scanPacked(cursor)
		}
		count = int64(len(cursor.bufferedMatches))
		cursor.bufferedMatches = nil
		return count, err
	}

	count, last, err := js.countIndexRange(ctx, cursor, cursor.readThroughID, cursor.endID, rowsPerChunk)
	isLastChunk := count < rowsPerChunk
	if isLastChunk {
		last = cursor.endID
	}

	// So far, count includes the rows that fail the conditions that the index does not cover.
	if err == nil && cursor.residualWhereSQL != "" {
		query := "SELECT count(*)" + cursor.fromWhereSQL + cursor.residualWhereSQL + js.idRangeSQL()
		args := slices.Concat(cursor.args, cursor.residualWhereArgs, []any{cursor.readThroughID, last})
		err = js.readTx.QueryRowContext(ctx, query, args...).Scan(&count)
	}

	cursor.readThroughID = last
	cursor.exhausted = isLastChunk
	return count, err
}

func (rd *Reader) countFromQueueCounters(f *model.JobFilter) (n int64) {
	for _, q := range rd.live.Tables.Queues.InNamespace(f.Namespace) {
		if sliceutil.Allows(f.Queues, q.Name) {
			n += sumStateCounts(&q.CountsByState, f.States)
		}
	}
	return n
}

// sumStateCounts returns the sum of the counts for the given states, or for all states if the list is
// empty.
func sumStateCounts(counts *[10]int64, states []job.State) (n int64) {
	for _, s := range job.States {
		if sliceutil.Allows(states, s) {
			n += counts[s]
		}
	}
	return n
}

// countFromCounters counts the matching jobs without a scan. ok is false if the filter uses fields
// that the counters do not track, or if some jobs are not counted by type.
func (rd *Reader) countFromCounters(f model.JobFilter) (total int64, ok bool) {
	rest := f
	rest.States = nil
	rest.Queues = nil
	rest.Types = nil
	if rest.String() != "" {
		return 0, false
	}

	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	if len(f.Types) == 0 {
		return rd.countFromQueueCounters(&f), true
	}

	rd.live.ApplyMu.Lock() // read both sets of counters at the same log entry
	defer rd.live.ApplyMu.Unlock()
	uncounted := rd.countFromQueueCounters(&f)
	for _, typeCounts := range rd.live.Tables.TypeCounts.InNamespace(f.Namespace) {
		if sliceutil.Allows(f.Queues, typeCounts.Queue) {
			count := sumStateCounts(&typeCounts.CountsByState, f.States)
			uncounted -= count
			if slices.Contains(f.Types, typeCounts.Type) {
				total += count
			}
		}
	}
	return total, uncounted == 0
}

// countDeadLetters returns the number of dead letters in a namespace. Like countFromQueueCounters, it requires SwapMu.
func (rd *Reader) countDeadLetters(namespace string) int64 {
	return rd.countFromQueueCounters(&model.JobFilter{Namespace: namespace, States: []job.State{job.Failed, job.TimedOut}})
}
