package query

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// These SQL fragments define the sources that a search reads jobs from (see candidateSource). Each
// source returns rows in ID order. If a filter has several states, types or queues, the search uses
// a separate source for each combination and merges the results.
const (
	sqlFromTable       = " FROM jobs NOT INDEXED WHERE state > 0"
	sqlFromState       = " FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state = "
	sqlFromQueueType   = " FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state = "
	sqlFromPin         = " FROM jobs INDEXED BY jobs_pinned WHERE place = ? AND pinned_version = ? AND state = "
	sqlFromSchedule    = " FROM jobs INDEXED BY jobs_schedule WHERE schedule = ?"
	sqlFromBatch       = " FROM jobs INDEXED BY jobs_batch WHERE batch = ?"
	sqlFromCorrelation = " FROM jobs INDEXED BY jobs_correlation WHERE correlation_id = ?"
	sqlFromRetrying    = " FROM jobs INDEXED BY jobs_retry WHERE retry = 1"
	sqlFromOwned       = " FROM jobs INDEXED BY jobs_retry WHERE retry = 2"
	sqlFromErrorGroup  = " FROM jobs INDEXED BY jobs_error_group WHERE error_group = ?"

	// These queries enumerate the combinations of queue, type and state that have jobs. Finding
	// each combination takes one index seek.
	sqlNextStateOfQueueType = "SELECT place, state FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state > ? ORDER BY state LIMIT 1"
	sqlNextQueueType        = "SELECT place, state FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place >= ? AND place < ? ORDER BY place, state LIMIT 1"

	// This query converts a creation time to two job IDs, A and B. Jobs with ID <= A were created
	// before that time, and jobs with ID >= B were created at or after it. The query does a binary
	// search, which works because IDs increase with creation time.
	sqlSearchByCreationTime = `WITH RECURSIVE halves (low, high, time) AS (
		SELECT 0, (SELECT coalesce(max(id), 0) + 1 FROM jobs NOT INDEXED), ?
		UNION ALL SELECT iif(` + sqlMidpointCreatedEarlier + `, (low + high) / 2 + 1, low), iif(` + sqlMidpointCreatedEarlier + `, high, (low + high) / 2), time
		FROM halves WHERE low < high)
		SELECT max(low - 1, 0), coalesce((SELECT id FROM jobs NOT INDEXED WHERE id >= low ORDER BY id LIMIT 1), 0x7fffffffffffffff)
		FROM halves WHERE low >= high`
	sqlMidpointCreatedEarlier = "(SELECT created_at < time FROM jobs NOT INDEXED WHERE id >= (low + high) / 2 ORDER BY id LIMIT 1)"
)

// sqlSearchSegmentsByCreationTime is like sqlSearchByCreationTime, but searches segments by their
// earliest creation time.
var sqlSearchSegmentsByCreationTime = strings.NewReplacer("jobs", "segments", "created_at", "created_from").Replace(sqlSearchByCreationTime)

// candidateSource is a source of candidate jobs for a search: an index range, the whole jobs table, or
// the segments.
type candidateSource struct {
	fromWhereSQL string
	args         []any
	// covered clears the filter fields that every job of the source is known to match. It may be nil.
	covered func(*model.JobFilter)
	// inNamespace is true if the source has only jobs of the filter's namespace.
	inNamespace bool
	// isSegments is true if the source is the segments table. Segments hold only completed jobs.
	isSegments bool
}

// If a filter needs more index ranges or seeks than these, the search scans by state instead.
const (
	maxMergedIndexRanges = 128
	maxIndexSeeks        = 400
)

// chooseIndexSources returns the sources to search for the filter. It uses the first index below that
// applies, and adds the segments if completed jobs can match. The cases that return early select only
// jobs that have not completed.
func (js *jobSearch) chooseIndexSources(ctx context.Context) (sources []candidateSource, err error) {
	f := js.filter
	switch {
	case len(f.Schedules) > 0:
		for _, key := range sliceutil.SortedSet(model.KeysOf(f.Namespace, f.Schedules)) {
			sources = append(sources, candidateSource{
				fromWhereSQL: sqlFromSchedule,
				args:         []any{key},
				inNamespace:  true,
			})
		}
	case f.Retrying:
		return []candidateSource{{fromWhereSQL: sqlFromRetrying, covered: func(f *model.JobFilter) { f.Retrying = false }}}, nil
	case f.Owned:
		return []candidateSource{{fromWhereSQL: sqlFromOwned, covered: func(f *model.JobFilter) { f.Owned = false }}}, nil
	case len(f.Batches) > 0:
		for _, id := range sliceutil.SortedSet(f.Batches) {
			sources = append(sources, candidateSource{
				fromWhereSQL: sqlFromBatch,
				args:         []any{id},
				covered:      func(f *model.JobFilter) { f.Batches = nil },
			})
		}
	case f.ErrorGroup != "":
		return []candidateSource{{
			fromWhereSQL: sqlFromErrorGroup,
			args:         []any{model.KeyOf(f.Namespace, f.ErrorGroup)},
			inNamespace:  true,
			covered:      func(f *model.JobFilter) { f.ErrorGroup = "" },
		}}, nil
	case f.CorrelationID != "":
		sources = []candidateSource{{
			fromWhereSQL: sqlFromCorrelation,
			args:         []any{f.CorrelationID},
			covered:      func(f *model.JobFilter) { f.CorrelationID = "" },
		}}
	case js.needsPlaceIndex():
		sources, err = js.queueTypeSources(ctx)
	default:
		sources = js.stateSources()
	}

	if sliceutil.Allows(js.filter.States, job.Completed) && js.filter.PinnedVersion == "" { // completed jobs are not pinned
		sources = append(sources, candidateSource{isSegments: true})
	}
	return sources, err
}

// needsPlaceIndex reports whether the filter selects by place, which is a job's namespace, queue and type,
// or has a state that the state index omits.
func (js *jobSearch) needsPlaceIndex() bool {
	f := js.filter
	selectsPlace := len(f.Queues)+len(f.Types) > 0 || f.PinnedVersion != "" || f.Namespace != "" || !js.singleNamespace
	return selectsPlace || slices.Contains(f.States, job.Pending) || slices.Contains(f.States, job.Completed)
}

// queueTypeSources returns a source for each matching combination of queue, type and state. If
// there are too many combinations, it falls back to stateSources.
//
// These sources use the jobs_place index, which omits dispatched and running jobs. There are few
// such jobs, so the search reads them by state and tests each against the filter.
func (js *jobSearch) queueTypeSources(ctx context.Context) (sources []candidateSource, err error) {
	f := js.filter
	for _, state := range []job.State{job.Dispatched, job.Running} {
		if sliceutil.Allows(f.States, state) {
			sources = append(sources, stateSource(state))
		}
	}
	if len(sources) > 0 && len(sources) == len(f.States) {
		return sources, nil // the filter selects no other state
	}

	var place string
	var state job.State
	seeks := 0
	// seek moves place and state to the next index entry, and reports whether there is one.
	seek := func(query string, bound any) bool {
		seeks++
		if err != nil || seeks > maxIndexSeeks {
			return false
		}
		found := false
		err = database.QueryRows(ctx, js.readTx, query, []any{place, bound}, func(r database.RowScanner) (bool, error) {
			found = true
			return false, r.Scan(&place, &state)
		})
		return found
	}

	// Walk the places that have jobs, skipping those that the filter excludes. For each selected place, walk
	// its states.
	place = js.nextPlace("")
	for seek(sqlNextQueueType, maxQueueTypeColumn) {
		isSelected := js.nextPlace(place) == place
		for more := isSelected; more; more = seek(sqlNextStateOfQueueType, state) {
			if sliceutil.Allows(f.States, state) {
				sources = append(sources, placeSource(place, state, f.PinnedVersion))
			}
		}
		// Move just past this place. A space sorts before every character of a name, so no place is skipped.
		place = js.nextPlace(place + " ")
	}

	if seeks > maxIndexSeeks || len(sources) > maxMergedIndexRanges {
		return js.stateSources(), err
	}
	return sources, err
}

// stateSources returns one source for each state in the filter. If the state indexes do not cover
// all of those states, it instead returns a single source that scans the whole table.
func (js *jobSearch) stateSources() (sources []candidateSource) {
	states := job.StatesOf(js.filter.States...)
	if states == 0 || states.Has(job.Completed) || states.Has(job.Pending) {
		return []candidateSource{{fromWhereSQL: sqlFromTable}}
	}
	for _, s := range states.List() {
		sources = append(sources, stateSource(s))
	}
	return sources
}

// widenCreationBounds sets createdAfter and createdBefore. If the clock was set back, creation times within
// the repeated range do not increase with IDs, so a binary search for them would fail. A bound inside
// that range is moved outward, and remainingConditionsSQL then tests the exact bound on each row.
func (js *jobSearch) widenCreationBounds(repeated model.TimeRange) {
	js.createdAfter = js.filter.CreatedAfter
	js.createdBefore = js.filter.CreatedBefore
	if repeated.Contains(js.createdAfter) {
		js.createdAfter = repeated.From
	}
	if repeated.Contains(js.createdBefore) {
		js.createdBefore = repeated.Through + 1
	}
}

// idBoundsByCreation converts the filter's CreatedAfter and CreatedBefore times to a range of job
// IDs. The range excludes both low and high. The query argument must be sqlSearchByCreationTime or
// sqlSearchSegmentsByCreationTime.
func (js *jobSearch) idBoundsByCreation(ctx context.Context, query string) (low, high job.ID, err error) {
	low, high = js.lowID, js.highID
	var before, next job.ID
	if js.createdAfter != 0 {
		if err := js.readTx.QueryRowContext(ctx, query, js.createdAfter).Scan(&before, &next); err != nil {
			return 0, 0, err
		}
		low = max(low, before)
	}
	if js.createdBefore != 0 {
		err = js.readTx.QueryRowContext(ctx, query, js.createdBefore).Scan(&before, &next)
		high = min(high, next)
	}
	return low, high, err
}

// remainingConditionsSQL returns SQL conditions for the filter fields that the source's index does
// not already enforce. A range of job IDs enforces the creation time, unless it was widened.
func (js *jobSearch) remainingConditionsSQL(source *candidateSource) (text string, args []any) {
	f := *js.filter
	if source.covered != nil {
		source.covered(&f)
	}

	where := new(conditions)
	where.addIf(js.createdAfter != f.CreatedAfter, "created_at >= ?", f.CreatedAfter)
	where.addIf(js.createdBefore != f.CreatedBefore, "created_at < ?", f.CreatedBefore)
	if !source.inNamespace {
		// Only keys outside the default namespace contain "~"; see model.Key.
		where.addIf(f.Namespace == "" && !js.singleNamespace, "instr(place, '~') = 0")
		where.addIf(f.Namespace != "", "place >= ? || '~' AND place < ? || x'7f'", f.Namespace, f.Namespace)
	}

	addIn(where, "substr(place, 1, instr(place, ' ') - 1)", model.KeysOf(f.Namespace, f.Queues))
	addIn(where, "type", f.Types)
	addIn(where, "state", f.States)
	addIn(where, "batch", f.Batches)
	addIn(where, "agent", model.KeysOf(f.Namespace, f.Agents))
	addIn(where, "error_kind", f.ErrorKinds)
	for _, tag := range f.Tags {
		where.addIf(true, "instr(tags, ?) > 0", "|"+tag+"|")
	}

	where.addIf(f.Retrying, "retry = 1")
	where.addIf(f.Owned, "retry = 2")
	where.addIf(f.ErrorGroup != "", "error_group = ?", model.KeyOf(f.Namespace, f.ErrorGroup))
	where.addIf(f.CorrelationID != "", "correlation_id = ?", f.CorrelationID)
	where.addIf(f.PinnedVersion != "", "pinned_version = ?", f.PinnedVersion)
	where.addIf(f.FinishedAfter != 0, "finished_at >= ?", f.FinishedAfter)
	where.addIf(f.FinishedBefore != 0, "finished_at < ?", f.FinishedBefore)
	return where.sql, where.args
}

// nextPlace returns a value of the column "place" unchanged if it matches the filter. Otherwise it
// returns a greater value, and no value between the two matches.
func (js *jobSearch) nextPlace(place string) string {
	f := js.filter
	queue, typ := record.SplitQueueTypeColumn(place)
	namespace, name := queue.Split()
	switch {
	case len(f.Queues) > 0 && (namespace != f.Namespace || !slices.Contains(f.Queues, name)):
		return string(nextOrEnd(model.KeysOf(f.Namespace, f.Queues), queue))
	case namespace != f.Namespace && f.Namespace == "":
		return namespace + maxQueueTypeColumn // the default namespace's keys lie between those of the others
	case namespace != f.Namespace:
		return string(nextOrEnd([]model.Key{model.KeyOf(f.Namespace, "")}, queue))
	case !sliceutil.Allows(f.Types, typ):
		return record.QueueTypeColumn(queue, nextOrEnd(f.Types, typ))
	}
	return place
}

// nextOrEnd returns the least name that is greater than after, or a string that follows all names.
func nextOrEnd[T ~string](names []T, after T) T {
	next := T(maxQueueTypeColumn)
	for _, name := range names {
		if name > after {
			next = min(next, name)
		}
	}
	return next
}

// placeSource returns the source for one queue, type and state, and for one pinned version unless that is "".
func placeSource(place string, s job.State, pinnedVersion string) candidateSource {
	from, args := sqlFromQueueType, []any{place}
	if pinnedVersion != "" {
		from = sqlFromPin
		args = append(args, pinnedVersion)
	}
	return candidateSource{
		fromWhereSQL: from + strconv.Itoa(int(s)),
		args:         args,
		inNamespace:  true,
		covered: func(f *model.JobFilter) {
			f.Queues = nil
			f.Types = nil
			f.States = nil
			f.PinnedVersion = ""
		},
	}
}

func stateSource(s job.State) candidateSource {
	return candidateSource{fromWhereSQL: sqlFromState + strconv.Itoa(int(s)), covered: func(f *model.JobFilter) { f.States = nil }}
}
