package fsm

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"slices"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

// largeRow is from when on a row is worth asking how large it is, in bytes.
const largeRow = 64 << 10

// manyCallbackBytes is the total size of callbacks above which they count toward a job's weight.
const manyCallbackBytes = 8 << 20

// Weigh estimates the bytes that a change to a job loads into memory. It returns 0 for a job that
// does not exist, and for every job as long as all rows are small.
func (m *Machine) Weigh(id job.ID) int {
	m.gate.RLock()
	defer m.gate.RUnlock()
	return m.weighWithDependencies(id) + m.weighBatches(id)
}

// weighWithDependencies returns the size of a job and of the jobs that it waits for, which are
// rewritten when it stops waiting. It does not load a large job to find them.
func (m *Machine) weighWithDependencies(id job.ID) int {
	if m.state.jobs.Stats.LargestRow() <= largeRow {
		return 0
	}
	n := m.rowSize(id)
	j, _ := m.state.jobs.Peek(id)
	if j == nil && n <= largeRow {
		j, _ = m.state.jobs.Get(context.Background(), id) // apply reports a read error
	}
	if j != nil {
		for _, other := range j.WaitingFor {
			n += m.rowSize(other)
		}
	}
	return n
}

// weighBatches returns a job's share of the batches that may end with it, and of their callbacks.
func (m *Machine) weighBatches(id job.ID) (n int) {
	if m.state.batches.callbackBytes.Load() <= manyCallbackBytes {
		return 0
	}
	j, _ := m.state.jobs.Peek(id)
	if j == nil {
		return 0
	}
	for batch, share := j.Batch, int64(1); batch != 0; {
		b, err := m.state.batches.Get(context.Background(), batch)
		if err != nil || b == nil {
			break
		}
		share = min(share*max(b.Unfinished(), 1), math.MaxInt32)
		n += 2 * batchWeight(b) / int(share)
		batch = b.Parent
	}
	return n
}

func (m *Machine) rowSize(id job.ID) int {
	if n, ok := m.state.jobs.SizeOf(id); ok {
		return n
	}
	var n int
	err := m.store.get.size.QueryRowContext(context.Background(), int64(id)).Scan(&n)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return 0 // whoever reads the row meets the same
	}
	return n
}

// Touches returns roughly how much of the rows that are there a command has brought
// into memory when it is applied, in bytes. What one entry of the log touches stays
// there until it is flushed, and so it must be bounded.
func (m *Machine) Touches(namespace string, c command.Command) int {
	switch c := c.(type) {
	case *command.Dispatch:
		return m.Weigh(c.Job)
	case *command.Start:
		return m.Weigh(c.Job)
	case *command.Progress:
		return m.Weigh(c.Job)
	case *command.SaveCheckpoint:
		return m.Weigh(c.Job)
	case *command.SaveStep:
		return m.Weigh(c.Job)
	case *command.SignalJob:
		return m.Weigh(c.Job)
	case *command.Finish:
		return m.Weigh(c.Job)
	case *command.Cancel:
		return m.Weigh(c.Job)
	case *command.Expire:
		return m.Weigh(c.Job)
	case *command.Retry:
		return m.Weigh(c.Job)
	case *command.Promote:
		return m.Weigh(c.Job)
	case *command.PauseJob:
		return m.Weigh(c.Job)
	case *command.Release:
		return m.Weigh(c.Job)
	case *command.Ready:
		return m.weighAll(c.Jobs)
	case *command.Redrive:
		return m.weighAll(c.Jobs)
	case *command.Submit:
		return dependencyBytes*dependencies(&c.Spec) + m.RelatedBytes(namespace, c)
	case *command.SubmitAll, *command.CreateBatch:
		return m.RelatedBytes(namespace, c)
	case *command.SetJob:
		return m.Weigh(c.Job)
	case *command.AdvanceRun:
		return m.weighRun(c.Run)
	case *command.StepOperation:
		return m.weighAll(c.Jobs)
	}
	return 0
}

// MaxRelatedBytes is the largest RelatedBytes that the API accepts. A command cannot be split
// across log entries, so all of those jobs are in memory at the same time.
const MaxRelatedBytes = 32 << 20

// RelatedBytes returns the total size of the existing jobs that a submission rewrites: its
// dependencies, and the jobs that it replaces or is collected into. It returns 0 for other commands.
func (m *Machine) RelatedBytes(namespace string, c command.Command) (sum int) {
	var ids []job.ID
	switch c := c.(type) {
	case *command.Submit:
		ids = m.appendRelated(ids, namespace, c)
	case *command.SubmitAll:
		for i := range c.Jobs {
			ids = m.appendRelated(ids, namespace, &c.Jobs[i])
		}
	case *command.CreateBatch:
		for i := range c.Jobs {
			ids = m.appendRelated(ids, namespace, &c.Jobs[i])
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		m.gate.RLock()
		sum += m.rowSize(id)
		m.gate.RUnlock()
	}
	return sum
}

func (m *Machine) appendRelated(ids []job.ID, namespace string, c *command.Submit) []job.ID {
	s := &c.Spec
	ids = append(ids, ahead(s, 0, c.Done)...)
	if !s.Meets() || s.Unique != nil && s.Unique.OnConflict != job.ConflictReplace {
		return ids
	}
	m.gate.RLock()
	defer m.gate.RUnlock()
	if row, err := m.state.keys.Get(context.Background(), job.KeyOf(namespace, claimOf(s))); err == nil && row != nil {
		ids = append(ids, row.Job)
	}
	return ids
}

// dependencyBytes is what a dependency counts for: it is less, but each takes as long as a
// submission, and so what one entry may touch bounds how many it has.
const dependencyBytes = 32 << 10

func dependencies(s *job.Spec) int {
	if s.DependsOn == nil {
		return 0
	}
	return len(s.DependsOn.Jobs)
}

func (m *Machine) weighAll(ids []job.ID) (sum int) {
	for _, id := range ids {
		sum += m.Weigh(id)
	}
	return sum
}

// weighRun returns the size of a run that is in memory. Every transition copies and rewrites the whole row.
func (m *Machine) weighRun(id job.ID) int {
	m.gate.RLock()
	defer m.gate.RUnlock()
	n, _ := m.state.runs.SizeOf(id)
	return n
}
