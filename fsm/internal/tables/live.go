package tables

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// LiveState points to the database and the tables that are in use. The state machine owns it and
// shares it with readers.
//
// Acquire locks in this order: the machine's flush lock, SwapMu, ApplyMu.
type LiveState struct {
	// SwapMu is write-locked while a snapshot replaces DB and Tables, or while a migration changes
	// the schema. Readers take the read lock, and must not take it recursively.
	SwapMu sync.RWMutex
	DB     *database.DB
	Tables *Set

	// ApplyMu is held while a log entry is applied. Hold it to see the state between two entries.
	ApplyMu sync.Mutex

	// CurrentSchemaVersion is the version of DB's schema. Reading it needs no lock.
	CurrentSchemaVersion atomic.Int64

	// MachineErr returns the error that stopped the state machine, or nil while it runs.
	MachineErr func() error
	// OnReadError is called with the error of every failed read.
	OnReadError func(error)
}

// SchemaVersion returns the current schema version. It needs no lock.
func (l *LiveState) SchemaVersion() int { return int(l.CurrentSchemaVersion.Load()) }

// HandleReadError returns the error to report for a failed read. If the state machine has been
// closed, it returns job.ErrClosed. Otherwise, it calls OnReadError and returns err.
func (l *LiveState) HandleReadError(err error) error {
	if errors.Is(l.MachineErr(), job.ErrClosed) {
		return job.ErrClosed
	}
	if err != nil {
		l.OnReadError(err)
	}
	return err
}

// QueryRows calls f for each row of a query until f returns false. It holds SwapMu, so f must not
// call the state machine.
func (l *LiveState) QueryRows(ctx context.Context, query string, args []any, f func(database.RowScanner) (bool, error)) error {
	l.SwapMu.RLock()
	defer l.SwapMu.RUnlock()
	if err := l.DB.QueryRows(ctx, query, args, f); err != nil {
		return l.HandleReadError(err)
	}
	return nil
}

// Job returns the latest version of a job, or job.ErrJobNotFound.
func (l *LiveState) Job(ctx context.Context, id job.ID) (*model.Job, error) {
	l.SwapMu.RLock()
	defer l.SwapMu.RUnlock()
	j, err := l.Tables.Jobs.Get(ctx, id)
	if err != nil {
		return nil, l.HandleReadError(err)
	}
	if j == nil {
		return nil, job.ErrJobNotFound
	}
	return j, nil
}
