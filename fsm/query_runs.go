package fsm

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Workflow returns a workflow, nil when there is none.
func (m *Machine) Workflow(key job.Key) *job.Workflow {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	w, _ := m.state.tables.Workflows.Peek(key)
	return w
}

// Workflows returns all workflows, by namespace and name.
func (m *Machine) Workflows() []*job.Workflow {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	var list []*job.Workflow
	m.state.tables.Workflows.Each(func(_ job.Key, w *job.Workflow) { list = append(list, w) })
	slices.SortFunc(list, func(a, b *job.Workflow) int { return a.Key().Compare(b.Key()) })
	return list
}

// Definition returns one version of a workflow, nil when there is none.
func (m *Machine) Definition(ctx context.Context, workflow job.Key, version int) (*job.WorkflowVersion, error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, nil //nolint:nilnil // there is none
	}
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	v, err := m.state.tables.WorkflowVersions.Get(ctx, job.VersionKey(workflow, version))
	return v, m.readError(err)
}

// DefinitionInMemory is like Definition but never reads from disk. It returns nil if the version
// is not in memory.
func (m *Machine) DefinitionInMemory(workflow job.Key, version int) *job.WorkflowVersion {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	v, _ := m.state.tables.WorkflowVersions.Peek(job.VersionKey(workflow, version))
	return v
}

// WorkflowRun returns the newest version of a run, or an error of kind job.NotFound.
func (m *Machine) WorkflowRun(ctx context.Context, id job.ID) (*job.Run, error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, ErrNoRun(id)
	}
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	r, err := m.state.tables.Runs.Get(ctx, id)
	if err != nil {
		return nil, m.readError(err)
	}
	if r == nil {
		return nil, ErrNoRun(id)
	}
	return r, nil
}

// RunInMemory returns the newest version of a run if that is in memory, else nil.
func (m *Machine) RunInMemory(id job.ID) *job.Run {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	r, _ := m.state.tables.Runs.Peek(id)
	return r
}

// JobInMemory returns the newest version of a job if that is in memory, else nil.
func (m *Machine) JobInMemory(id job.ID) *job.Job {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	j, _ := m.state.tables.Jobs.Peek(id)
	return j
}

// RunItem returns one item of a step, nil when it has not begun.
func (m *Machine) RunItem(ctx context.Context, ref job.StepRef) (*job.RunItem, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	x, err := m.state.tables.RunItems.Get(ctx, ref)
	return x, m.readError(err)
}

// RunFilter says which runs a question is about. Every field that is set must match; within States,
// any of them. The zero filter matches those of the default namespace that are no part of another one.
type RunFilter struct {
	// Namespace is where they are; "" is the default one.
	Namespace string
	Workflow  string
	States    []job.RunState
	// Parent is the run that has begun them.
	Parent job.ID
	Tags   []string // all of them
}

// matches decides by the newest version of a row.
func (f *RunFilter) matches(r *job.Run) bool {
	return r.Namespace == f.Namespace && record.ParentRunID(r) == f.Parent && (f.Workflow == "" || r.Workflow == f.Workflow) &&
		(len(f.States) == 0 || slices.Contains(f.States, r.State)) &&
		!slices.ContainsFunc(f.Tags, func(t string) bool { return !slices.Contains(r.Tags, t) })
}

// The parts of the queries for lists of runs, which walk an index. The others are for the leader.
const (
	sqlRunsOfParent   = "SELECT id FROM runs INDEXED BY runs_parent WHERE parent = ?"
	sqlRunsOfWorkflow = "SELECT id FROM runs INDEXED BY runs_workflow WHERE parent IS NULL AND namespace = ? AND workflow = ?"
	sqlRunsInState    = "SELECT id FROM runs INDEXED BY runs_state WHERE state <> 7 AND state = ?"
	sqlAllRuns        = "SELECT id FROM runs WHERE parent IS NULL"
	sqlRunsOrder      = " AND id < ? ORDER BY id DESC LIMIT ?"
	sqlDueRuns        = "SELECT id, wake FROM runs INDEXED BY runs_wake WHERE wake IS NOT NULL AND wake <= ? AND (wake, id) > (?, ?) ORDER BY wake, id LIMIT ?"
	sqlRunsOfKey      = "SELECT id FROM runs INDEXED BY runs_key WHERE key = ? ORDER BY id LIMIT ?"
	sqlPendingRuns    = "SELECT id FROM runs INDEXED BY runs_state WHERE state <> 7 AND state = 1"
	sqlActingRuns     = "SELECT id FROM runs INDEXED BY runs_acts WHERE acts IS NOT NULL"
	sqlRunsFrom       = "SELECT id, doc FROM runs NOT INDEXED WHERE id > ? ORDER BY id LIMIT ?"
	sqlRunItems       = "SELECT doc FROM run_items WHERE run = ? AND step = ?"
	sqlItemsUp        = " AND item > ? ORDER BY item LIMIT ?"
	sqlItemsDown      = " AND item > 0 AND item < ? ORDER BY item DESC LIMIT ?"
)

// candidateIDs returns up to limit ids below another one, newest first, among which are those of the filter.
func (f *RunFilter) candidateIDs(ctx context.Context, s *database.DB, before job.ID, limit int) (ids []job.ID, err error) {
	read := func(query string, args ...any) {
		if err != nil {
			return
		}
		err = s.QueryRows(ctx, query+sqlRunsOrder, append(args, int64(before), limit), func(r database.Row) (bool, error) {
			ids = append(ids, 0)
			return true, r.Scan(&ids[len(ids)-1])
		})
	}
	rare := len(f.States) > 0 && !slices.Contains(f.States, job.RunCompleted)
	switch {
	case f.Parent != 0:
		read(sqlRunsOfParent, int64(f.Parent))
	case rare:
		for _, state := range f.States {
			read(sqlRunsInState, int64(state))
		}
	case f.Workflow != "":
		read(sqlRunsOfWorkflow, f.Namespace, f.Workflow)
	default:
		read(sqlAllRuns)
	}
	slices.SortFunc(ids, func(a, b job.ID) int { return int(b - a) })
	return ids[:min(limit, len(ids))], err
}

// runPageBytes ends a list of runs or items early.
const runPageBytes = 2 << 20

// Runs lists runs, newest first: at most limit that match, fewer when they are large, before the run
// after (0 for the beginning). next is where to go on, 0 at the end. It may be a flush old.
func (m *Machine) Runs(ctx context.Context, f RunFilter, after job.ID, limit int) (list []*job.Run, next job.ID, err error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, 0, nil
	}
	const chunk, most = 200, 10_000 // runs that are looked at for one answer
	if next = after; next <= 0 {
		next = 1<<63 - 1
	}
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	for size, looked := 0, 0; len(list) < limit && size < runPageBytes && looked < most; {
		ids, err := f.candidateIDs(ctx, m.store, next, chunk)
		if err != nil {
			return nil, 0, m.readError(err)
		}
		for _, id := range ids {
			if len(list) >= limit || size >= runPageBytes {
				return list, next, nil
			}
			r, err := m.state.tables.Runs.Get(ctx, id)
			if err != nil {
				return nil, 0, m.readError(err)
			}
			if next = id; r != nil && f.matches(r) {
				list = append(list, r)
				size += record.RunSize(r)
			}
		}
		if looked += len(ids); len(ids) < chunk {
			return list, 0, nil
		}
	}
	return list, next, nil
}

// RunItems lists up to limit items of a step, behind an item, or before it when down is set, of which
// 0 is the beginning. With states only those that are in one of them. It may be a flush old.
// It returns fewer items if they are large. More reports whether another page may follow.
func (m *Machine) RunItems(ctx context.Context, run job.ID, step string, states []job.RunStepState, after int64, down bool, limit int) (list []*job.RunItem, more bool, err error) {
	way := sqlItemsUp
	if down {
		if way = sqlItemsDown; after == 0 {
			after = 1<<63 - 1
		}
	}
	args := []any{int64(run), step}
	which := ""
	for i, s := range states {
		if which += ", ?"; i == 0 {
			which = " AND state IN (?"
		}
		args = append(args, int64(s))
	}
	if which != "" {
		which += ")"
	}
	size := 0
	err = m.queryRows(ctx, sqlRunItems+which+way, append(args, after, limit), func(r database.Row) (bool, error) {
		doc, err := r.ScanDoc()
		if err != nil {
			return false, err
		}
		x, err := record.DecodeDoc[job.RunItem](doc)
		list, size = append(list, x), size+len(doc)
		return size < runPageBytes, err
	})
	if err != nil {
		return nil, false, err
	}
	return list, len(list) == limit || size >= runPageBytes, nil
}

// DueRun is a run that has to be looked at, and when.
type DueRun struct {
	ID job.ID
	At job.Time // 1 is at once
}

// DueRuns lists up to limit runs of all namespaces that have to be looked at by a time, behind
// another one. It may be a flush old.
func (m *Machine) DueRuns(ctx context.Context, until job.Time, after DueRun, limit int) (list []DueRun, err error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, nil
	}
	err = m.queryRows(ctx, sqlDueRuns, []any{int64(until), int64(after.At), int64(after.ID), limit}, func(r database.Row) (bool, error) {
		list = append(list, DueRun{})
		x := &list[len(list)-1]
		return true, r.Scan(&x.ID, &x.At)
	})
	return list, err
}

// RunsOfKey returns summaries of the oldest open runs of a workflow that share a key, up to limit. It may be a flush old.
func (m *Machine) RunsOfKey(ctx context.Context, workflow job.Key, key string, limit int) ([]*job.Run, error) {
	return m.runSummaries(ctx, sqlRunsOfKey, record.RunConcurrencyKey(workflow, key), limit)
}

// PendingRuns returns summaries of the runs of all namespaces that wait for their key, after a flush.
func (m *Machine) PendingRuns(ctx context.Context) ([]*job.Run, error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, nil
	}
	if err := m.Flush(ctx); err != nil {
		return nil, err
	}
	return m.runSummaries(ctx, sqlPendingRuns)
}

// RunsWithLeaderActions flushes, and returns the IDs of the runs in all namespaces for which the leader does
// something itself. Their rows may not fit in memory together.
func (m *Machine) RunsWithLeaderActions(ctx context.Context) (ids []job.ID, err error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, nil
	}
	if err := m.Flush(ctx); err != nil {
		return nil, err
	}
	err = m.queryRows(ctx, sqlActingRuns, nil, func(r database.Row) (bool, error) {
		ids = append(ids, 0)
		return true, r.Scan(&ids[len(ids)-1])
	})
	return ids, err
}

// runSummaries returns summaries of the newest versions of the runs that a query names. Their full rows
// may not fit in memory together.
func (m *Machine) runSummaries(ctx context.Context, query string, args ...any) (list []*job.Run, err error) {
	var ids []job.ID
	err = m.queryRows(ctx, query, args, func(r database.Row) (bool, error) {
		ids = append(ids, 0)
		return true, r.Scan(&ids[len(ids)-1])
	})
	for _, id := range ids {
		r, e := m.WorkflowRun(ctx, id)
		switch {
		case e == nil:
			list = append(list, runSummary(r))
		case job.KindOf(e) != job.NotFound:
			return nil, e
		}
	}
	return list, err
}

// runSummary returns the identity, position and state of a run, and the kinds of its inbox messages.
func runSummary(r *job.Run) *job.Run {
	s := &job.Run{
		ID: r.ID, Namespace: r.Namespace, RunStatus: job.RunStatus{State: r.State},
		RunSpec: job.RunSpec{Workflow: r.Workflow, Version: r.Version, LoopStep: r.LoopStep, Parent: r.Parent, Key: r.Key},
	}
	for i := range r.Inbox {
		if word := r.Inbox[i].Kind; word != job.RunStepEnded {
			s.Inbox = append(s.Inbox, job.RunMessage{Kind: word})
		}
	}
	return s
}

// MaxSweepBytes ends the results of AllRuns and AllBatches early, once the Msgsize of their rows
// adds up to it.
const MaxSweepBytes = 8 << 20

// AllRuns lists up to limit runs of all namespaces in ID order, starting after the given ID. It
// returns fewer if they reach MaxSweepBytes. It may miss changes since the last flush.
func (m *Machine) AllRuns(ctx context.Context, after job.ID, limit int) (list []*job.Run, err error) {
	if m.SchemaVersion() < schema.Runs {
		return nil, nil
	}
	size := 0
	err = m.queryRows(ctx, sqlRunsFrom, []any{int64(after), limit}, func(r database.Row) (bool, error) {
		var id int64
		doc, err := r.ScanDoc(&id)
		if err != nil {
			return false, err
		}
		x, err := record.DecodeDoc[job.Run](doc)
		if err != nil {
			return false, err
		}
		list, size = append(list, x), size+x.Msgsize()
		return size < MaxSweepBytes, nil
	})
	return list, err
}
