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
)

// These SQL fragments define the sources that a search reads jobs from (see candidateSource). Each
// source returns rows in ID order. If a filter has several states, types or queues, the search uses
// a separate source for each combination and merges the results.
const (
	sqlFromTable       = " FROM jobs NOT INDEXED WHERE state > 0"
	sqlFromState       = " FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state = "
	sqlFromQueueType   = " FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state = "
	sqlFromSchedule    = " FROM jobs INDEXED BY jobs_schedule WHERE schedule = ?"
	sqlFromBatch       = " FROM jobs INDEXED BY jobs_batch WHERE batch = ?"
	sqlFromCorrelation = " FROM jobs INDEXED BY jobs_correlation WHERE correlation_id = ?"
	sqlFromErrorGroup  = " FROM jobs INDEXED BY jobs_error_group WHERE error_group = ?"

	// These queries enumerate the combinations of queue, type and state that have jobs. Finding
	// each combination takes one index seek.
	sqlNextStateOfQueueType = "SELECT place, state FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place = ? AND state > ? ORDER BY state LIMIT 1"
	sqlNextQueueType        = "SELECT place, state FROM jobs INDEXED BY jobs_place WHERE state NOT IN (3, 4) AND place > ? AND place < ? ORDER BY place, state LIMIT 1"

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

// filterFieldMask is a set of filter fields. It describes which of a filter's conditions an index
// source already enforces.
type filterFieldMask uint8

const (
	coversNamespace filterFieldMask = 1 << iota
	coversQueue
	coversType
	coversState
	coversCorrelationID
	coversQueueTypeState = coversNamespace | coversQueue | coversType | coversState
)

// candidateSource is a source of candidate jobs for a search: an index range, the whole jobs table, or
// the segments.
type candidateSource struct {
	fromWhereSQL string
	args         []any
	// coveredFilterFields are the filter fields that the source already guarantees. Every job that
	// the source returns matches these fields.
	coveredFilterFields filterFieldMask
	// isSegments is true if the source is the segments table. Segments hold only completed jobs.
	isSegments bool
}

// maxMergedIndexRanges is the maximum number of index ranges that a search merges. maxIndexSeeks is
// the maximum number of seeks that the search may use to find those ranges.
const (
	maxMergedIndexRanges = 128
	maxIndexSeeks        = 400
)

// chooseIndexSources returns the sources to search for the filter.
func (js *jobSearch) chooseIndexSources(ctx context.Context) ([]candidateSource, error) {
	f := js.filter
	switch {
	case len(f.Schedules) > 0:
		return js.withSegments(js.scheduleSources()), nil
	case len(f.Batches) > 0:
		return js.withSegments(js.batchSources()), nil
	case f.ErrorGroup != "":
		return []candidateSource{{fromWhereSQL: sqlFromErrorGroup, args: []any{string(model.KeyOf(f.Namespace, f.ErrorGroup))}, coveredFilterFields: coversNamespace}}, nil
	}
	var list []candidateSource
	switch {
	case f.CorrelationID != "":
		list = []candidateSource{{fromWhereSQL: sqlFromCorrelation, args: []any{f.CorrelationID}, coveredFilterFields: coversCorrelationID}}
	case len(f.Queues)+len(f.Types) > 0, f.Namespace != "", !js.singleNamespace, slices.Contains(f.States, job.Pending), slices.Contains(f.States, job.Completed):
		var err error
		if list, err = js.queueTypeSources(ctx); err != nil {
			return nil, err
		}
	default:
		list = js.stateSources()
	}
	return js.withSegments(list), nil
}

// withSegments adds the segments to a list of sources, unless the filter excludes completed jobs.
func (js *jobSearch) withSegments(list []candidateSource) []candidateSource {
	if stateFilterAllows(js.filter.States, job.Completed) {
		list = append(list, candidateSource{isSegments: true})
	}
	return list
}

func stateFilterAllows(list []job.State, s job.State) bool {
	return len(list) == 0 || slices.Contains(list, s)
}

// scheduleSources returns a source for each schedule in the filter.
func (js *jobSearch) scheduleSources() (list []candidateSource) {
	names := record.KeysToStrings(model.KeysOf(js.filter.Namespace, js.filter.Schedules))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		list = append(list, candidateSource{fromWhereSQL: sqlFromSchedule, args: []any{name}, coveredFilterFields: coversNamespace})
	}
	return list
}

// batchSources returns a source for each batch in the filter.
func (js *jobSearch) batchSources() (list []candidateSource) {
	ids := slices.Clone(js.filter.Batches)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		list = append(list, candidateSource{fromWhereSQL: sqlFromBatch, args: []any{int64(id)}})
	}
	return list
}

// queueTypeSources returns a source for each matching combination of queue, type and state. If
// there are too many combinations, it falls back to stateSources.
//
// These sources use the jobs_place index, which omits dispatched and running jobs. There are few
// such jobs, so the search reads them by state and tests each against the filter.
func (js *jobSearch) queueTypeSources(ctx context.Context) (list []candidateSource, err error) {
	rest := job.StatesOf(job.States...)
	if len(js.filter.States) > 0 {
		rest = job.StatesOf(js.filter.States...)
	}
	for _, s := range []job.State{job.Dispatched, job.Running} {
		if rest.Has(s) {
			list = append(list, js.stateSource(s))
			rest &^= job.StatesOf(s)
		}
	}
	if rest == 0 {
		return list, nil
	}
	ranges, ok, err := js.listQueueTypeStates(ctx)
	if err != nil || !ok {
		return js.stateSources(), err
	}
	for _, state := range ranges {
		list = append(list, candidateSource{fromWhereSQL: sqlFromQueueType + strconv.Itoa(int(state.state)), args: []any{record.QueueTypeColumn(state.queue, state.typ)}, coveredFilterFields: coversQueueTypeState})
	}
	return list, nil
}

// stateSources returns one source for each state in the filter. If the state indexes do not cover
// all of those states, it instead returns a single source that scans the whole table.
func (js *jobSearch) stateSources() (list []candidateSource) {
	states := job.StatesOf(js.filter.States...)
	if states == 0 || states.Has(job.Completed) || states.Has(job.Pending) {
		return []candidateSource{{fromWhereSQL: sqlFromTable}}
	}
	for _, s := range states.List() {
		list = append(list, js.stateSource(s))
	}
	return list
}

func (js *jobSearch) stateSource(s job.State) candidateSource {
	return candidateSource{fromWhereSQL: sqlFromState + strconv.Itoa(int(s)), coveredFilterFields: coversState}
}

// queueTypeState identifies a range of the jobs_place index.
type queueTypeState struct {
	queue model.Key
	typ   string
	state job.State
}

// listQueueTypeStates lists the combinations of queue, type and state that have jobs and match the
// filter. ok is false if there are too many to scan separately.
func (js *jobSearch) listQueueTypeStates(ctx context.Context) (list []queueTypeState, ok bool, err error) {
	scanner := queueTypeScanner{search: js, ctx: ctx, seeksLeft: maxIndexSeeks}
	f := js.filter
	if len(f.Queues) > 0 {
		queues := model.KeysOf(f.Namespace, f.Queues)
		slices.Sort(queues)
		for _, q := range slices.Compact(queues) {
			scanner.walkQueue(q)
		}
		return scanner.matchingRanges, scanner.withinBudget(), scanner.err
	}
	// Walk the index to find the namespace's queues. The default namespace needs extra care: its
	// queue keys have no prefix, so they are interleaved with the keys of other namespaces. When
	// the walk reaches a key of another namespace, jump past all of that namespace's keys.
	at, prefix := model.Key(""), ""
	if f.Namespace != "" {
		prefix = string(model.KeyOf(f.Namespace, ""))
		at = model.Key(prefix)
	}
	for scanner.withinBudget() {
		s, found := scanner.seek(sqlNextQueueType, string(at), maxQueueTypeColumn)
		namespace, _ := s.queue.Split()
		switch {
		case !found || prefix != "" && !strings.HasPrefix(string(s.queue), prefix):
			return scanner.matchingRanges, scanner.withinBudget(), scanner.err
		case namespace != f.Namespace:
			at = model.Key(namespace + "\x7f")
			continue
		}
		scanner.walkQueue(s.queue)
		at = model.Key(record.QueueUpperBound(s.queue))
	}
	return nil, false, scanner.err
}

// queueTypeScanner finds the ranges of the jobs_place index that match a search. Each range holds
// the jobs with one queue, type and state. The scanner gives up after a limited number of index
// seeks.
type queueTypeScanner struct {
	search         *jobSearch
	ctx            context.Context //nolint:containedctx // lives for one call of listQueueTypeStates
	seeksLeft      int
	matchingRanges []queueTypeState
	err            error
}

func (s *queueTypeScanner) withinBudget() bool {
	return s.err == nil && s.seeksLeft > 0 && len(s.matchingRanges) <= maxMergedIndexRanges
}

func (s *queueTypeScanner) seek(query string, args ...any) (state queueTypeState, found bool) {
	if !s.withinBudget() {
		return state, false
	}
	s.seeksLeft--
	s.err = database.QueryRows(s.ctx, s.search.readTx, query, args, func(r database.RowScanner) (bool, error) {
		found = true
		var at string
		err := r.Scan(&at, &state.state)
		state.queue, state.typ = record.SplitQueueTypeColumn(at)
		return false, err
	})
	return state, found && s.err == nil
}

// walkQueue collects the matching index ranges of a queue.
func (s *queueTypeScanner) walkQueue(queue model.Key) {
	f := s.search.filter
	if len(f.Types) > 0 {
		types := slices.Clone(f.Types)
		slices.Sort(types)
		for _, t := range slices.Compact(types) {
			s.walkStates(queueTypeState{queue: queue, typ: t})
		}
		return
	}
	state, found := s.seek(sqlNextQueueType, record.QueueTypeColumn(queue, ""), record.QueueUpperBound(queue))
	for found {
		s.addIfStateMatches(state)
		s.walkStates(state)
		state, found = s.seek(sqlNextQueueType, record.QueueTypeColumn(queue, state.typ), record.QueueUpperBound(queue))
	}
}

// walkStates collects the matching index ranges for the queue and type in its argument. It examines
// only the job states that sort after the argument's state.
func (s *queueTypeScanner) walkStates(state queueTypeState) {
	state, found := s.seek(sqlNextStateOfQueueType, record.QueueTypeColumn(state.queue, state.typ), int64(state.state))
	for found {
		s.addIfStateMatches(state)
		state, found = s.seek(sqlNextStateOfQueueType, record.QueueTypeColumn(state.queue, state.typ), int64(state.state))
	}
}

func (s *queueTypeScanner) addIfStateMatches(state queueTypeState) {
	if stateFilterAllows(s.search.filter.States, state.state) {
		s.matchingRanges = append(s.matchingRanges, state)
	}
}

// widenCreationBounds sets createdAfter and createdBefore so that neither splits the repeated time.
func (js *jobSearch) widenCreationBounds(repeated model.TimeRange) {
	js.createdAfter, js.createdBefore = js.filter.CreatedAfter, js.filter.CreatedBefore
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
	around := func(t job.Time) (before, next job.ID) {
		if t != 0 && err == nil {
			err = js.readTx.QueryRowContext(ctx, query, int64(t)).Scan(&before, &next)
			return before, next
		}
		return low, high
	}
	before, _ := around(js.createdAfter)
	_, next := around(js.createdBefore)
	return max(low, before), min(high, next), err
}

// remainingConditionsSQL returns SQL conditions for the filter fields that the source's index does
// not already enforce. A range of job IDs enforces the creation time, unless it was widened.
func (js *jobSearch) remainingConditionsSQL(s *candidateSource) (text string, args []any) {
	f := js.filter
	var b strings.Builder
	cond := func(on bool, text string, values ...any) {
		if on {
			b.WriteString(" AND " + text)
			args = append(args, values...)
		}
	}
	cond(js.createdAfter != f.CreatedAfter, "created_at >= ?", int64(f.CreatedAfter))
	cond(js.createdBefore != f.CreatedBefore, "created_at < ?", int64(f.CreatedBefore))
	in := func(column string, values []string) {
		if len(values) > 0 {
			cond(true, column+" IN ("+strings.Repeat("?, ", len(values)-1)+"?)", toAnySlice(values)...)
		}
	}
	if s.coveredFilterFields&coversNamespace == 0 {
		cond(f.Namespace == "" && !js.singleNamespace, "instr(place, '~') = 0") // only keys outside the default namespace contain "~"; see model.Key
		cond(f.Namespace != "", "place >= ? || '~' AND place < ? || x'7f'", f.Namespace, f.Namespace)
	}
	if s.coveredFilterFields&coversQueue == 0 {
		in("substr(place, 1, instr(place, ' ') - 1)", record.KeysToStrings(model.KeysOf(f.Namespace, f.Queues)))
	}
	if s.coveredFilterFields&coversType == 0 {
		in("type", f.Types)
	}
	cond(s.coveredFilterFields&coversState == 0 && len(f.States) > 0, stateInSQL(f.States))
	if len(f.Batches) > 0 && len(f.Schedules) > 0 { // with both filters, the search uses the schedule index, so it must check the batch separately
		ids := make([]string, len(f.Batches))
		for i, id := range f.Batches {
			ids[i] = id.String()
		}
		cond(true, "batch IN ("+strings.Join(ids, ", ")+")")
	}
	in("agent", record.KeysToStrings(model.KeysOf(f.Namespace, f.Agents)))
	in("error_kind", f.ErrorKinds)
	for _, t := range f.Tags {
		cond(true, "instr(tags, ?) > 0", "|"+t+"|")
	}
	cond(f.CorrelationID != "" && s.coveredFilterFields&coversCorrelationID == 0, "correlation_id = ?", f.CorrelationID)
	cond(f.FinishedAfter != 0, "finished_at >= ?", int64(f.FinishedAfter))
	cond(f.FinishedBefore != 0, "finished_at < ?", int64(f.FinishedBefore))
	return b.String(), args
}

func toAnySlice(list []string) []any {
	out := make([]any, len(list))
	for i, s := range list {
		out[i] = s
	}
	return out
}

// stateInSQL returns a condition on the state column. States are integers, so it is safe to inline
// them in the SQL.
func stateInSQL(states []job.State) string {
	text := make([]string, len(states))
	for i, s := range states {
		text[i] = strconv.Itoa(int(s))
	}
	return "state IN (" + strings.Join(text, ", ") + ")"
}
