package fsm

import (
	"context"

	"github.com/orrery-io/orrery/fsm/database"
)

// queryRows reads a query for one of the machine's questions. f must not ask the
// machine anything.
func (m *Machine) queryRows(ctx context.Context, query string, args []any, f func(database.Row) (bool, error)) error {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	if err := m.store.QueryRows(ctx, query, args, f); err != nil {
		return m.readError(err)
	}
	return nil
}
