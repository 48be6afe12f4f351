package machinetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
)

// InspectStrictly runs integrity.FindAnomaliesAndCorrections, and treats an anomaly as an error.
func InspectStrictly(ctx context.Context, db *database.DB, index uint64) error {
	found, err := integrity.FindAnomaliesAndCorrections(ctx, db, index)
	if err == nil && found.Count > 0 {
		return fmt.Errorf("anomalies: %+v", found.AnomalyReport)
	}
	return err
}

// CheckConsistency runs the integrity checks that a backup must pass. One of them verifies that the
// rows in the key table agree with the job rows.
func (ha *Harness) CheckConsistency() {
	ha.T.Helper()
	ha.Flush()
	if err := InspectStrictly(ha.T.Context(), ha.Live().DB, ha.LastIndex); err != nil {
		ha.T.Error(err)
	}
}

// Kill simulates a crash by closing the machine without a final flush.
func (ha *Harness) Kill() {
	ha.T.Helper()
	if err := ha.Machine.Close(); err != nil {
		ha.T.Error(err)
	}
	ha.StopFlusher = func() {}
	ha.Machine = nil
}

// ReopenAndReplay reopens the database after a call to Kill, and sets LastIndex to the
// database's applied index. Despite its name, it replays nothing. The caller must apply the entries
// that were lost.
func (ha *Harness) ReopenAndReplay() {
	ha.T.Helper()
	m, err := fsm.Open(context.Background(), ha.Config)
	if err != nil {
		ha.T.Fatal(err)
	}

	done := make(chan error, 1)
	go func() { done <- m.Run(context.Background()) }()
	ha.Machine = m
	ha.StopFlusher = func() {
		if err := m.Internals().FinalFlush(); err != nil {
			ha.T.Error(err)
		}
		if err := m.Close(); err != nil {
			ha.T.Error(err)
		}
		if err := <-done; !errors.Is(err, job.ErrClosed) {
			ha.T.Errorf("run: %v", err)
		}
	}

	ha.LastIndex, _ = m.AppliedPosition()
}

func (ha *Harness) VerifyAndHash() []byte {
	ha.T.Helper()
	return ha.StateHashAt(ha.MustApply(&command.VerifyState{}).Index)
}

func (ha *Harness) StateHashAt(index uint64) []byte {
	ha.T.Helper()
	sum, err := ha.Machine.WaitForStateHash(ha.T.Context(), index)
	if err != nil || len(sum) == 0 {
		ha.T.Fatalf("WaitForStateHash = %x, %v", sum, err)
	}
	if found := ha.Machine.Anomalies(index); found.Count > 0 && !ha.AllowAnomalies {
		ha.T.Fatalf("anomalies: %+v", found)
	}
	return sum
}

// Replay applies log entries from another harness.
func (ha *Harness) Replay(log []fsm.Entry) {
	ha.T.Helper()
	if _, err := ha.Machine.Apply(log); err != nil {
		ha.T.Fatal(err)
	}
	if len(log) > 0 {
		ha.LastIndex = log[len(log)-1].Index
	}
}
