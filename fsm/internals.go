package fsm

import (
	"github.com/orrery-io/orrery/fsm/internal/apply"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// Internals exposes parts of a Machine to the tests under fsm/. Production code must not use it.
type Internals struct{ m *Machine }

// Internals returns the machine's internals, for tests.
func (m *Machine) Internals() Internals { return Internals{m} }

// Live returns the database and the tables.
func (i Internals) Live() *tables.LiveState { return &i.m.liveStore }

// Applier returns the applier that Apply uses.
func (i Internals) Applier() *apply.Applier { return i.m.state.applier }

// NewApplier returns another applier for the same state.
func (i Internals) NewApplier() *apply.Applier { return i.m.state.newApplier() }

// JobCacheLookups returns the number of job lookups served from memory and from SQLite.
func (i Internals) JobCacheLookups() (hits, misses int64) { return i.m.jobCacheLookups() }

// FinalFlush flushes as Run does before it returns.
func (i Internals) FinalFlush() error {
	return i.m.flushNow(flushOptions{fsync: true, evenIfUnchanged: true})
}

// WaitForFlushInProgress returns when the current flush, if any, has ended.
func (i Internals) WaitForFlushInProgress() {
	i.m.flusher.mu.Lock()
	defer i.m.flusher.mu.Unlock()
}
