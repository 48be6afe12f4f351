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
	"github.com/orrery-io/orrery/internal/testing/testenv"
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
func (h *Harness) CheckConsistency() {
	h.T.Helper()
	h.Flush()
	if err := InspectStrictly(h.T.Context(), h.Live().DB, h.LastIndex); err != nil {
		h.T.Error(err)
	}
}

// Kill simulates a crash by closing the machine without a final flush.
func (h *Harness) Kill() {
	h.T.Helper()
	if err := h.Machine.Close(); err != nil {
		h.T.Error(err)
	}
	h.StopFlusher = func() {}
	h.Machine = nil
}

// ReopenAndReplay reopens the database after a call to Kill, and sets LastIndex to the
// database's applied index. Despite its name, it replays nothing. The caller must apply the entries
// that were lost.
func (h *Harness) ReopenAndReplay() {
	h.T.Helper()
	m, err := fsm.Open(context.Background(), h.Config)
	testenv.NoError(h.T, err)

	done := make(chan error, 1)
	go func() { done <- m.Run(context.Background()) }()
	h.Machine = m
	h.StopFlusher = func() {
		if err := m.Internals().FinalFlush(); err != nil {
			h.T.Error(err)
		}
		if err := m.Close(); err != nil {
			h.T.Error(err)
		}
		if err := <-done; !errors.Is(err, job.ErrClosed) {
			h.T.Errorf("run: %v", err)
		}
	}

	h.LastIndex, _ = m.AppliedPosition()
}

func (h *Harness) VerifyAndHash() []byte {
	h.T.Helper()
	return h.StateHashAt(h.MustApply(&command.VerifyState{}).Index)
}

func (h *Harness) StateHashAt(index uint64) []byte {
	h.T.Helper()
	sum, err := h.Machine.WaitForStateHash(h.T.Context(), index)
	if err != nil || len(sum) == 0 {
		h.T.Fatalf("WaitForStateHash = %x, %v", sum, err)
	}
	if found := h.Machine.Anomalies(index); found.Count > 0 && !h.AllowAnomalies {
		h.T.Fatalf("anomalies: %+v", found)
	}
	return sum
}

// Replay applies log entries from another harness.
func (h *Harness) Replay(log []fsm.Entry) {
	h.T.Helper()
	_, err := h.Machine.Apply(log)
	testenv.NoError(h.T, err)
	if len(log) > 0 {
		h.LastIndex = log[len(log)-1].Index
	}
}
