package query

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/wording"
)

// RunFilter selects workflow runs. Every field that is set must match. The zero filter selects the
// top-level workflow runs of the default namespace.
type RunFilter struct {
	// Namespace is the namespace to search; "" is the default namespace.
	Namespace string
	Workflow  string
	States    []job.RunState
	// Parent selects the child runs of this run. Zero selects top-level runs.
	Parent job.ID
	// AnyParent selects child runs regardless of their parent, and overrides Parent. If you set it,
	// you must also set States, and States must not include job.RunCompleted.
	AnyParent bool
	Tags      []string // a run must have all of these tags
	// The bounds select finished runs, and are half-open. Zero means no bound.
	FinishedAfter, FinishedBefore job.Time
}

// matches reports whether a run satisfies the filter.
func (f *RunFilter) matches(r *model.Run) bool {
	parentMatches := record.ParentRunID(r) == f.Parent
	if f.AnyParent {
		parentMatches = r.Parent != nil
	}
	inScope := parentMatches && r.Namespace == f.Namespace && zeroOrEqual(f.Workflow, r.Workflow)
	inTime := model.InTimeRange(r.FinishedAt, f.FinishedAfter, f.FinishedBefore)
	return inScope && inTime && sliceutil.Allows(f.States, r.State) && containsAll(r.Tags, f.Tags)
}

// These queries read workflow runs and their items. To list workflow runs, append sqlNewestFirst to
// one of the first four queries.
const (
	sqlRunsOfParent          = "SELECT id FROM runs INDEXED BY runs_parent WHERE parent = ?"
	sqlRunsOfWorkflow        = "SELECT id FROM runs INDEXED BY runs_workflow WHERE parent IS NULL AND namespace = ? AND workflow = ?"
	sqlRunsInState           = "SELECT id FROM runs INDEXED BY runs_state WHERE state <> 7 AND state = ?"
	sqlTopLevelRunIDs        = "SELECT id FROM runs WHERE parent IS NULL"
	sqlDueRuns               = "SELECT id, wake FROM runs INDEXED BY runs_wake WHERE wake IS NOT NULL AND wake <= ? AND (wake, id) > (?, ?) ORDER BY wake, id LIMIT ?"
	sqlRunsByConcurrencyKey  = "SELECT id FROM runs INDEXED BY runs_key WHERE key = ? ORDER BY id LIMIT ?"
	sqlPendingRuns           = "SELECT id FROM runs INDEXED BY runs_state WHERE state <> 7 AND state = 1"
	sqlRunsWithLeaderActions = "SELECT id FROM runs INDEXED BY runs_acts WHERE acts IS NOT NULL"
	sqlRunsAfterID           = "SELECT doc FROM runs NOT INDEXED WHERE id > ? ORDER BY id LIMIT ?"
	sqlRunItemsOfStep        = "SELECT doc FROM run_items WHERE run = ? AND step = ?"
	sqlItemsOrder            = " AND item > ? ORDER BY item LIMIT ?"
)

// candidateQueries returns the queries that select the workflow runs that may match the filter.
func (f *RunFilter) candidateQueries() (queries []idQuery) {
	excludesCompleted := !sliceutil.Allows(f.States, job.RunCompleted)
	switch {
	case f.Parent != 0 && !f.AnyParent:
		return []idQuery{{sqlRunsOfParent, []any{f.Parent}}}
	case excludesCompleted:
		for _, state := range f.States {
			queries = append(queries, idQuery{sqlRunsInState, []any{state}})
		}
		return queries
	case f.Workflow != "":
		return []idQuery{{sqlRunsOfWorkflow, []any{f.Namespace, f.Workflow}}}
	}
	return []idQuery{{sql: sqlTopLevelRunIDs}}
}

// maxRunPageBytes is a soft limit on the total size of a page of workflow runs or items. A page can
// exceed it by one row.
const maxRunPageBytes = 2 << 20

// Runs returns a page of matching workflow runs, newest first. The page may be shorter than the
// limit if the rows are large, or if many rows had to be examined. The result may miss changes
// since the last flush.
//
// The parameter "after" is the cursor. Pass 0 for the first page, and for each later page the ID
// that the previous call returned. On the last page, the returned ID is 0.
func (rd *Reader) Runs(
	ctx context.Context, f RunFilter, after job.ID, limit int,
) (runs []*model.Run, next job.ID, err error) {
	return listPage(ctx, rd, after, limit, listSpec[model.Run]{
		namespace:  f.Namespace,
		candidates: f.candidateQueries(),
		get:        rd.run,
		matches:    f.matches,
		size:       record.RunSize,
		maxBytes:   maxRunPageBytes,
	})
}

// RunItems returns a page of a step's items in ascending order. The page starts after the given
// item number, which is 0 for the first page. If any states are given, only items in those states
// are listed. The boolean result reports whether another page may follow. The page may miss changes
// since the last flush.
func (rd *Reader) RunItems(
	ctx context.Context, run job.ID, step string, states []job.RunStepState, after int64, limit int,
) (items []*model.RunItem, more bool, err error) {
	where := conditions{sqlRunItemsOfStep, []any{run, step}}
	addIn(&where, "state", states)

	size := 0
	err = rd.live.QueryRows(ctx, where.sql+sqlItemsOrder, append(where.args, after, limit), func(r database.RowScanner) (bool, error) {
		doc, err := r.ScanDoc()
		if err != nil {
			return false, err
		}
		item, err := record.DecodeDoc[model.RunItem](doc)
		items = append(items, item)
		size += len(doc)
		return size < maxRunPageBytes, err
	})
	if err != nil {
		return nil, false, err
	}
	return items, len(items) == limit || size >= maxRunPageBytes, nil
}

// DueRun identifies a workflow run and the time at which the leader must advance that run.
type DueRun struct {
	ID     job.ID
	WakeAt job.Time // the value 1 means that the run is due immediately
}

// DueRuns returns a page of the workflow runs that are due at or before the given time, in all
// namespaces. The page is ordered by wake time and ID. To get the next page, pass the last DueRun
// of this page. The result may miss changes since the last flush.
func (rd *Reader) DueRuns(ctx context.Context, until job.Time, after DueRun, limit int) ([]DueRun, error) {
	scan := func(r database.RowScanner, run *DueRun) error { return r.Scan(&run.ID, &run.WakeAt) }
	return collect(ctx, rd, scan, sqlDueRuns, until, after.WakeAt, after.ID, limit)
}

// RunsByConcurrencyKey returns summaries of the active runs of a workflow that have the given
// concurrency key, oldest first. It returns no more than "limit" summaries. The result may miss
// changes since the last flush.
func (rd *Reader) RunsByConcurrencyKey(ctx context.Context, workflow model.Key, key string, limit int) ([]*model.Run, error) {
	return rd.queryRunSummaries(ctx, sqlRunsByConcurrencyKey, record.EncodeRunConcurrencyKey(workflow, key), limit)
}

// RunsAwaitingConcurrencyKey returns summaries of the workflow runs that are waiting for their
// concurrency key, in all namespaces. It flushes the state to SQLite first, so that the result is
// current.
func (rd *Reader) RunsAwaitingConcurrencyKey(ctx context.Context) ([]*model.Run, error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	return rd.queryRunSummaries(ctx, sqlPendingRuns)
}

// RunIDsWithLeaderActions returns the IDs of the workflow runs, in all namespaces, that have a step
// for the leader itself to execute. It flushes first, so that the result is current. It does not
// return the full rows, because they may not all fit in memory.
func (rd *Reader) RunIDsWithLeaderActions(ctx context.Context) (ids []job.ID, err error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	return rd.ids(ctx, sqlRunsWithLeaderActions)
}

// OldestRunID returns a lower bound for the IDs of all runs, or zero if the database has no runs.
func (rd *Reader) OldestRunID(ctx context.Context) (job.ID, error) {
	ids, err := rd.ids(ctx, "SELECT id FROM runs ORDER BY id LIMIT 1")
	return cmp.Or(ids...), err
}

// queryRunSummaries executes a query that selects workflow run IDs. For each ID, it loads the run's
// current row and keeps only a summary (see runSummary), because the full rows together might not
// fit in memory.
func (rd *Reader) queryRunSummaries(ctx context.Context, query string, args ...any) (summaries []*model.Run, err error) {
	ids, err := rd.ids(ctx, query, args...)
	if err != nil {
		return nil, err
	}

	for _, id := range ids {
		run, err := rd.run(ctx, id)
		if err != nil {
			return nil, err
		}
		if run != nil {
			summaries = append(summaries, runSummary(run))
		}
	}
	return summaries, nil
}

// runSummary returns a small copy of a workflow run, with only its identifying fields, its state
// and a reduced inbox. In that inbox, each message has only its Kind set, and RunStepEnded messages
// are left out.
func runSummary(r *model.Run) *model.Run {
	summary := &model.Run{
		ID:        r.ID,
		Namespace: r.Namespace,
		RunStatus: model.RunStatus{State: r.State, Phase: r.Phase, CompensationRequested: r.CompensationRequested},
		RunSpec: model.RunSpec{
			Workflow:       r.Workflow,
			Version:        r.Version,
			LoopStep:       r.LoopStep,
			Parent:         r.Parent,
			Agent:          r.Agent,
			ConcurrencyKey: r.ConcurrencyKey,
		},
		AwaitsTurn:    r.AwaitsTurn,
		WaitedForTurn: r.WaitedForTurn,
	}
	for i := range r.Inbox {
		if kind := r.Inbox[i].Kind; kind != model.RunStepEnded {
			summary.Inbox = append(summary.Inbox, model.RunMessage{Kind: kind})
		}
	}
	return summary
}

// AllRuns lists the flushed runs of all namespaces in ID order, starting after the given ID. It is
// meant for tests, and does not limit the size of the result.
func (rd *Reader) AllRuns(ctx context.Context, after job.ID, limit int) ([]*model.Run, error) {
	runs, err := collect(ctx, rd, database.Document[model.Run], sqlRunsAfterID, after, limit)
	return wording.InPlace(runs, wording.Run), err
}
