package fsm

import (
	"context"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
)

// largeRowBytes is from when on a row is worth asking how large it is, in bytes.
const largeRowBytes = 64 << 10

// callbackCostThreshold is the total size of callbacks above which they count toward a job's weight.
const callbackCostThreshold = 8 << 20

// EntryCost estimates the bytes that the commands of one log entry load into memory. The zero value
// is the weight of no commands.
type EntryCost struct {
	// Own counts the rows that the commands address.
	Own int
	// Related counts the jobs that are rewritten as a side effect, such as dependencies. Each
	// counts once: commands that share them must share an entry, or every entry rewrites them.
	Related int

	counted      map[job.ID]struct{}
	dependencies int // of single submissions
}

// markCounted reports whether w has not counted the related job yet, and marks it as counted.
func (w *EntryCost) markCounted(id job.ID) bool {
	if _, ok := w.counted[id]; ok {
		return false
	}
	if w.counted == nil {
		w.counted = map[job.ID]struct{}{}
	}
	w.counted[id] = struct{}{}
	return true
}

// JobCost estimates the bytes that a change to a job loads into memory. It returns 0 for a job that
// does not exist, and for every job as long as all rows are small.
func (m *Machine) JobCost(id job.ID) int {
	var w EntryCost
	m.AddJobCost(&w, id)
	return w.Own + w.Related
}

// AddJobCost adds changes to jobs to w. That includes the jobs that they wait for, which are
// rewritten when they stop waiting. It does not load a large job to find those.
func (m *Machine) AddJobCost(w *EntryCost, ids ...job.ID) {
	for _, id := range ids {
		m.addOneJobCost(w, id)
	}
}

func (m *Machine) addOneJobCost(w *EntryCost, id job.ID) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	w.Own += m.batchCostShare(id)
	if m.state.tables.Jobs.Stats.LargestRow() <= largeRowBytes {
		return
	}
	n := m.state.tables.Jobs.RowSize(id)
	w.Own += n
	j, _ := m.state.tables.Jobs.Peek(id)
	if j == nil && n <= largeRowBytes {
		j, _ = m.state.tables.Jobs.Get(context.Background(), id) // apply reports a read error
	}
	if j != nil {
		for _, other := range j.WaitingFor {
			if w.markCounted(other) {
				w.Related += m.state.tables.Jobs.RowSize(other)
			}
		}
	}
}

// batchCostShare returns a job's share of the batches that may end with it, and of their callbacks.
func (m *Machine) batchCostShare(id job.ID) (n int) {
	if m.state.tables.Batches.CallbackBytes.Load() <= callbackCostThreshold {
		return 0
	}
	j, _ := m.state.tables.Jobs.Peek(id)
	if j == nil {
		return 0
	}
	for batch, share := j.Batch, int64(1); batch != 0; {
		b, err := m.state.tables.Batches.Get(context.Background(), batch)
		if err != nil || b == nil {
			break
		}
		share = min(share*max(b.Unfinished(), 1), math.MaxInt32)
		n += 2 * record.BatchSize(b) / int(share)
		batch = b.Parent
	}
	return n
}

// FitEntry returns how many leading items fit into one log entry, at least one, and roughly how many
// bytes of rows they load or copy (see Expansion). Those rows stay in memory until the entry is flushed.
//
// Every entry rewrites its related jobs, so splitting items that share them multiplies the work.
// Those jobs may therefore total MaxRelatedBytes whatever the limit, as in an atomic batch.
func (m *Machine) FitEntry(items []command.Item, limit int) (n, bytes int) {
	var w EntryCost
	for ; n < len(items); n++ {
		related := w.Related
		m.addCommandCost(&w, items[n].Namespace, items[n].Command)
		w.Own += m.ExpandedBytes(&items[n])
		work := w.Own + max(0, w.dependencies*dependencyBytes-splitCost*w.Related)
		if n > 0 && (work > limit || w.Related > max(MaxRelatedBytes, related)) {
			break
		}
		bytes = w.Own + w.Related + w.dependencies*dependencyBytes
	}
	return n, bytes
}

// splitCost is how much each byte of related jobs extends an entry's allowance for dependencies.
// With this value, splitting a request by its number of dependencies rewrites at most another
// MaxRelatedBytes.
const splitCost = job.MaxBatch*dependencyBytes/MaxRelatedBytes + 1

func (m *Machine) addCommandCost(w *EntryCost, namespace string, c command.Command) {
	switch c := c.(type) {
	case *command.Dispatch:
		m.addOneJobCost(w, c.Job)
	case *command.Start:
		m.addOneJobCost(w, c.Job)
	case *command.Progress:
		m.addOneJobCost(w, c.Job)
	case *command.SaveCheckpoint:
		m.addOneJobCost(w, c.Job)
	case *command.SaveStep:
		m.addOneJobCost(w, c.Job)
	case *command.SignalJob:
		m.addOneJobCost(w, c.Job)
	case *command.Finish:
		m.addOneJobCost(w, c.Job)
	case *command.Cancel:
		m.addOneJobCost(w, c.Job)
	case *command.Expire:
		m.addOneJobCost(w, c.Job)
	case *command.Retry:
		m.addOneJobCost(w, c.Job)
	case *command.Promote:
		m.addOneJobCost(w, c.Job)
	case *command.PauseJob:
		m.addOneJobCost(w, c.Job)
	case *command.Release:
		m.addOneJobCost(w, c.Job)
	case *command.Ready:
		m.AddJobCost(w, c.Jobs...)
	case *command.Redrive:
		m.AddJobCost(w, c.Jobs...)
	case *command.Submit:
		w.dependencies += dependencyCount(&c.Spec)
		m.addRelatedCost(w, namespace, c)
	case *command.SubmitAll:
		for i := range c.Jobs {
			m.addRelatedCost(w, namespace, &c.Jobs[i])
		}
	case *command.CreateBatch:
		for i := range c.Jobs {
			m.addRelatedCost(w, namespace, &c.Jobs[i])
		}
	case *command.SetJob:
		m.addOneJobCost(w, c.Job)
	case *command.AdvanceRun:
		w.Own += m.runCost(c.Run)
	case *command.TellRun:
		w.Own += m.runCost(c.Run)
	case *command.StepOperation:
		m.AddJobCost(w, c.Jobs...)
	}
}

// MaxRelatedBytes is the largest RelatedBytes that the API accepts in one request. It lets the jobs
// of a request share a log entry, which bounds both memory use and how much is rewritten.
const MaxRelatedBytes = 32 << 20

// RelatedBytes returns the total size of the existing jobs that the submissions among items rewrite:
// their dependencies, and the jobs that they replace or are collected into. Each job counts once.
func (m *Machine) RelatedBytes(items ...command.Item) int {
	var w EntryCost
	for i := range items {
		switch c := items[i].Command; c.(type) {
		case *command.Submit, *command.SubmitAll, *command.CreateBatch:
			m.addCommandCost(&w, items[i].Namespace, c)
		}
	}
	return w.Related
}

// addRelatedCost adds the existing jobs that a submission rewrites to w.
func (m *Machine) addRelatedCost(w *EntryCost, namespace string, c *command.Submit) {
	s := &c.Spec
	joins := s.Deduplicates() && (s.Unique == nil || s.Unique.OnConflict == job.ConflictReplace)
	if !joins && s.DependsOn == nil {
		return
	}
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	ids := record.Prerequisites(s, 0, c.CompletedDeps)
	if joins {
		if row, err := m.state.tables.Keys.Get(context.Background(), job.KeyOf(namespace, record.DedupKey(s))); err == nil && row != nil {
			ids = append(ids, row.Job)
		}
	}
	for _, id := range ids {
		if w.markCounted(id) {
			w.Related += m.state.tables.Jobs.RowSize(id)
		}
	}
}

// dependencyBytes is what a dependency counts for: it is less, but each takes as long as a
// submission, and so what one entry may touch bounds how many it has.
const dependencyBytes = 32 << 10

func dependencyCount(s *job.Spec) int {
	if s.DependsOn == nil {
		return 0
	}
	return len(s.DependsOn.Jobs)
}

// runCost returns the size of a run that is in memory. Every transition copies and rewrites the whole row.
func (m *Machine) runCost(id job.ID) int {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	n, _ := m.state.tables.Runs.SizeOf(id)
	return n
}
