package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// errStateHashNotFound is returned if this machine never ran the requested verification, or has
// already discarded the result.
var errStateHashNotFound = job.Errorf(job.NotFound, "hash_not_found",
	"this node has no state hash for that log entry; run the verification again")

// WaitForStateHash returns the SHA-256 hash of the replicated rows, as they were when the VerifyState
// command at the given log index was applied. Only the hashes of the eight most recent VerifyState
// commands are available.
//
// It blocks until this node has applied the entry and read the rows. Reading takes several seconds
// per million jobs. Hashing does not block Apply. Installing a snapshot aborts the hashing.
//
// A corrupt row or index causes an error and is reported to Config.OnDamage. Rows that contradict
// each other cause an error with the code integrity.CodeInconsistent.
func (m *Machine) WaitForStateHash(ctx context.Context, index uint64) ([]byte, error) {
	for {
		started := m.verifier.NextStartSignal()
		// Read this before calling Find. Otherwise, Apply could start the verification and move on in
		// between, and the check below would wrongly report it as missing.
		applied := m.appliedIndex.Load()
		if verification := m.verifier.Find(index); verification != nil {
			select {
			case <-verification.Done:
				return verification.StateHash, verification.Err
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}

		// Apply advances the applied index first and registers the verification afterward. If the
		// applied index equals the requested index, the verification may therefore still appear.
		// Report it as missing only after a later entry has been applied.
		if applied > index {
			return nil, errStateHashNotFound
		}

		select {
		case <-started:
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

		// The rows have passed, so withdraw any earlier report of damage or corruption.
		m.damage.Store(nil)
		if m.dbGeneration.ClearCorruptMark() {
			m.snapshotIsCorrupt.Store(false)
		}
		return nil
	})
}

// HasCorruptSnapshot reports whether the database came from a snapshot with inconsistent rows. The
// result survives restarts, and stays true until the database passes a verification.
//
// Such a snapshot is deliberately installed rather than rejected. If a bug corrupted the database
// on every node, every snapshot would be corrupt too. Rejecting them would make it impossible to
// replace a node.
func (m *Machine) HasCorruptSnapshot() bool { return m.snapshotIsCorrupt.Load() }

// markIfCorrupt checks the rows of a database generation before the node starts using it. If the
// rows are inconsistent, it marks the generation as corrupt.
func (m *Machine) markIfCorrupt(ctx context.Context, generation database.Generation) error {
	err := database.RunFileChecks(ctx, generation.DatabasePath(), func(ctx context.Context, tx database.Queryer) error {
		var index uint64
		if err := tx.QueryRowContext(ctx, "SELECT applied_index FROM meta").Scan(&index); err != nil {
			return err
		}
		_, err := integrity.CheckCopy(ctx, tx, index)
		return err
	})
	if !integrity.IsInconsistent(err) {
		return err // nil if the rows passed
	}

	m.log.ErrorContext(ctx, "the snapshot from the leader is corrupt; run `orrery cluster verify`", obs.Err(err))
	return generation.MarkCorrupt()
}
