package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
)

// RequestStats says what is remembered of requests.
func (m *Machine) RequestStats() requestlog.Stats {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	return m.state.requests.Stats(m.state.lastTime)
}

// RecordedResult returns the result of a part of a request that was recorded before, as far as
// this node has applied; false when it is not remembered. The error is that the id
// belongs to another request, or that the database can't be read.
func (m *Machine) RecordedResult(r *command.Request, part uint32) (command.Result, bool, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	result, ok, err := m.state.requests.Result(r, part, m.state.lastTime)
	if err != nil {
		err = m.readError(err)
	}
	return result, ok, err
}

// HasIdempotencyKey reports whether a job has an idempotency key, as far as this node has applied.
func (m *Machine) HasIdempotencyKey(ctx context.Context, key job.Key) (bool, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	row, err := m.state.tables.Keys.Get(ctx, key)
	if err != nil {
		return false, m.readError(err)
	}
	return row != nil, nil
}
