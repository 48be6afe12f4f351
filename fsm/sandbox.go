package fsm

import (
	"context"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// Sandbox is a disposable in-memory copy of the declarative resources, such as job types and
// schedules. Applying commands to it predicts their results without changing the cluster. It is not
// safe for concurrent use.
type Sandbox struct {
	// Machine reads the copy. It has no database of its own, so do not run or close it.
	Machine *Machine
}

// NewSandbox copies the declarative resources. It does not block Apply, so the copy may include only
// some of the changes that are made during the call.
func (m *Machine) NewSandbox() *Sandbox {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	const cacheBytes = 1 << 20
	set := m.liveStore.Tables.CopyConfiguration(tables.Config{
		MaxCachedJobs:    1024,
		MaxJobCacheBytes: cacheBytes,
		MaxLogCacheBytes: cacheBytes,
		MaxKeyIndexBytes: cacheBytes,
	})

	copied := &Machine{cfg: m.cfg, log: m.log, queryReader: m.queryReader, stoppedCh: m.stoppedCh}
	copied.liveStore.Tables = set
	copied.liveStore.MachineErr = m.fatalError
	copied.liveStore.OnReadError = func(err error) { _ = m.RecordIfDamage(err) }
	copied.flusher.flushedIndex.Store(math.MaxUint64) // makes Flush return immediately
	copied.clusterID.Store(m.clusterID.Load())

	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	live := m.state
	copied.state = &state{metaRow: live.metaRow, SchemaVersions: live.SchemaVersions, tables: set}
	copied.state.applier = copied.state.newApplier()
	copied.liveStore.CurrentSchemaVersion.Store(int64(live.SchemaVersion))
	copied.setAppliedPosition(live.appliedIndex, live.appliedTerm)
	return &Sandbox{Machine: copied}
}

// HideIdentities makes every name a cluster administrator in the sandbox, so that no result depends on
// which identities exist or which roles they have.
func (s *Sandbox) HideIdentities() {
	s.Machine.state.tables.StandInIdentity = &model.Identity{Roles: access.Local().Bindings}
}

// Apply applies commands that change declarative resources, as one log entry with the given time. It
// ignores the items' credentials, request IDs and audit entries.
func (s *Sandbox) Apply(ctx context.Context, now job.Time, items ...command.Item) (_ []command.Result, err error) {
	defer entry.CatchAbort(&err)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	m := s.Machine
	applier := m.state.applier
	applier.Begin(m.state.appliedIndex+1, now)
	defer applier.End()

	results := make([]command.Result, len(items))
	for i := range items {
		item := command.Item{Command: items[i].Command, Namespace: items[i].Namespace, Actor: items[i].Actor}
		applier.ApplyItem(&item, &results[i])
	}

	m.setAppliedPosition(applier.Index, m.state.appliedTerm)
	return wordResults(results), nil
}
