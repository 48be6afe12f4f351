package fsm

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/model"
)

// inspectStrictly is like integrity.Inspect, but treats an anomaly as an error.
func inspectStrictly(ctx context.Context, db *database.DB, index uint64) error {
	found, err := integrity.FindAnomaliesAndCorrections(ctx, db, index)
	if err == nil && found.Count > 0 {
		return fmt.Errorf("anomalies: %+v", found.AnomalyReport)
	}
	return err
}

// strictDryRunRestore is like DryRunRestore, but treats an anomaly as an error.
func strictDryRunRestore(ctx context.Context, path string, info backupfile.Info) error {
	found, err := DryRunRestore(ctx, path, info)
	if err == nil && found.Count > 0 {
		return fmt.Errorf("anomalies: %+v", found)
	}
	return err
}

// restoreIntoNew restores a backup into a new state machine. It returns the machine's harness and
// the anomalies found in the backup.
func restoreIntoNew(t *testing.T, path string) (*harness, job.AnomalyReport) {
	t.Helper()
	info, err := validateBackup(t, path)
	if err != nil {
		t.Fatal(err)
	}
	h := newHarness(t, Config{})
	if _, err := h.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{Index: info.AppliedIndex + 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	h.lastIndex, h.now = info.AppliedIndex+1, h.machine.LastEntryTime()
	return h, info.Anomalies
}

// Rows that are already committed may violate the current validation rules. Verify, backup and
// restore must report such rows as anomalies instead of failing. It must also be possible to delete
// the rows.
func TestCommittedRowsNeverBlockBackups(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	b.allowAnomalies = true
	typeless := b.mustApply(&command.Submit{}).Job
	tagged := b.mustApply(submitCommand(func(s *model.Spec) { s.Tags = []string{" b"} })).Job
	ancient := b.mustApply(submitCommand(func(s *model.Spec) { s.RunAt = -5 })).Job
	b.mustApply(&command.SetSchedule{Name: "s", Spec: model.ScheduleSpec{Template: model.Template{Spec: model.Spec{Type: "x"}}}})
	b.mustApply(&command.SetJobType{Name: "t", Spec: job.TypeSpec{Defaults: &job.Defaults{Tags: []string{" b"}}}})
	batch := b.mustApply(&command.CreateBatch{Spec: model.BatchSpec{Tags: []string{" b"}}}).Job
	const want = 6

	b.verifyAndHash()
	verified := b.machine.Anomalies(b.lastIndex)
	path := filepath.Join(t.TempDir(), "backup")
	info, err := b.machine.Backup(t.Context(), path, time.Now(), "v")
	if err != nil {
		t.Fatal(err)
	}
	c, found := restoreIntoNew(t, path)
	if verified.Count != want || info.Anomalies.Count != want || found.Count != want {
		t.Fatalf("verify %+v\nbackup %+v\nrestore %+v", verified, info.Anomalies, found)
	}
	if text := fmt.Sprint(found); !strings.Contains(text, fmt.Sprintf("`orrery job delete %d`", typeless)) || !strings.Contains(text, "/tags/0") {
		t.Errorf("report lacks the delete command or the invalid field: %s", text)
	}

	// Make the suggested repairs. verifyAndHash then fails the test if any anomaly remains.
	c.completeJob(tagged)
	c.mustApply(&command.Cancel{Job: typeless})
	c.mustApply(&command.Cancel{Job: ancient})
	c.mustApply(&command.Delete{Jobs: []job.ID{typeless, tagged, ancient}})
	c.mustApply(&command.DeleteSchedule{Name: "s"})
	c.mustApply(&command.DeleteJobType{Name: "t"})
	c.mustApply(&command.DeleteBatches{Batches: []job.ID{batch}})
	c.mustApply(submitCommand(nil))
	c.reopen()
	c.verifyAndHash()
}

func TestRestoreRecomputesCounters(t *testing.T) {
	t.Parallel()
	b := harnessWithSchedule(t, job.OverlapSkip)
	spec := b.scheduleRow("s").ScheduleSpec
	model.NormalizeScheduleSpec(&spec)
	b.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: b.scheduleRow("s").Rev, Spec: spec})
	b.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	b.mustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}})
	b.mustApply(b.tickCommand("s", 10, job.TickFired))
	id := b.mustApply(submitCommand(nil)).Job
	b.mustApply(&command.FinishAttempt{Job: id, Fence: b.dispatch(id), Outcome: job.OutcomeFailed, NextState: job.Failed})
	content, err := os.ReadFile(b.writeBackupFile())
	if err != nil {
		t.Fatal(err)
	}
	path := alteredBackup(t, content, func(db *sql.DB) {
		mustExecSQL(t, db, "DELETE FROM runs; DELETE FROM queues; DELETE FROM error_groups; DELETE FROM type_counts WHERE queue <> ''")
		mustExecSQL(t, db, "DELETE FROM jobs WHERE id <> ?", id)
	})
	c, found := restoreIntoNew(t, path)
	if found.Count != 6 {
		t.Errorf("report %+v", found)
	}
	c.verifyAndHash()
	c.mustApply(c.tickCommand("s", 10, job.TickFired)) // the job that blocked this tick no longer exists
}
