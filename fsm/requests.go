package fsm

import (
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
)

// RequestStats says what is remembered of requests.
func (m *Machine) RequestStats() requestlog.Stats {
	m.live.ApplyMu.Lock()
	defer m.live.ApplyMu.Unlock()
	return m.state.requests.Stats(m.state.lastTime)
}

// RecordedResult returns the result of a part of a request that was recorded before, as far as
// this node has applied; false when it is not remembered. The error is that the id
// belongs to another request, or that the database can't be read.
func (m *Machine) RecordedResult(r *command.Request, part uint32) (command.Result, bool, error) {
	m.live.SwapMu.RLock()
	defer m.live.SwapMu.RUnlock()
	m.live.ApplyMu.Lock()
	defer m.live.ApplyMu.Unlock()
	result, ok, err := m.state.requests.Result(r, part, m.state.lastTime)
	if err != nil {
		err = m.live.ReadError(err)
	}
	return result, ok, err
}
