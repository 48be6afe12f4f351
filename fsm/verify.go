package fsm

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/obs"
)

// errStateHashNotFound is for a verification that this machine has not seen, or has forgotten.
var errStateHashNotFound = job.Errorf(job.NotFound, "hash_not_found", "this node has no hash of its rows at that entry; verify again")

// WaitForStateHash returns the SHA-256 of all logical rows as they were after the entry of a
// Verify command, which must be one of the newest eight. It waits until the entry is
// applied here and the rows are read, which takes several seconds for a million
// jobs. Nothing waits for it meanwhile, but a received snapshot ends it. A row or an index
// that is damaged is an error of which Config.OnDamage is told; see also CodeInconsistent.
func (m *Machine) WaitForStateHash(ctx context.Context, index uint64) ([]byte, error) {
	for {
		more := m.verifier.NextStartSignal()
		applied := m.appliedIndex.Load() // before the look at the list
		if v := m.verifier.Find(index); v != nil {
			select {
			case <-v.Done:
				return v.StateHash, v.Err
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		// The list grows a moment after applied.
		if applied > index {
			return nil, errStateHashNotFound
		}
		select {
		case <-more:
		case <-m.stoppedCh:
			return nil, m.fatalError()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Anomalies returns the anomalies that were found while the rows were hashed at a log index. Call it
// after WaitForStateHash has succeeded for that index.
func (m *Machine) Anomalies(index uint64) job.AnomalyReport {
	v := m.verifier.Find(index)
	if v == nil {
		return job.AnomalyReport{}
	}
	<-v.Done
	return v.Anomalies
}

// startVerification starts to hash and check the rows. Apply calls it between two entries, after a flush.
func (m *Machine) startVerification(index uint64) error {
	return m.verifier.Start(m.liveStore.DB, index, func(ctx context.Context, anomalies job.AnomalyReport, err error) error {
		if err != nil {
			return m.liveStore.HandleReadError(err)
		}
		integrity.LogAnomalies(ctx, m.log, anomalies)
		if m.dbGeneration.ClearCorruptMark() {
			m.snapshotIsCorrupt.Store(false)
		}
		return nil
	})
}

// HasCorruptSnapshot reports whether the database came from a snapshot whose rows contradict each
// other, and no verification has succeeded since. The result survives restarts.
//
// Such a snapshot is installed anyway. If a bug had corrupted every node, rejecting it would make
// it impossible to replace any of them.
func (m *Machine) HasCorruptSnapshot() bool { return m.snapshotIsCorrupt.Load() }

// markIfCorrupt checks the rows of a generation that is not in use yet.
func (m *Machine) markIfCorrupt(ctx context.Context, g database.Generation) error {
	err := database.RunFileChecks(ctx, g.DatabasePath(), func(ctx context.Context, tx database.Queryer) error {
		var index uint64
		if err := tx.QueryRowContext(ctx, "SELECT applied_index FROM meta").Scan(&index); err != nil {
			return err
		}
		_, err := integrity.Check(ctx, tx, index)
		return err
	})
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != integrity.CodeInconsistent {
		return err
	}
	m.log.ErrorContext(ctx, "the snapshot from the leader is corrupt; run `orrery cluster verify`", obs.Err(err))
	return g.MarkCorrupt()
}
