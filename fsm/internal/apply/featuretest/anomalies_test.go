package featuretest

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// restoreIntoNew restores a backup into a new state machine. It returns the machine's harness and
// the anomalies found in the backup.
func restoreIntoNew(t *testing.T, path string) (*machinetest.Harness, job.AnomalyReport) {
	t.Helper()
	info, err := machinetest.ValidateBackup(t, path)
	if err != nil {
		t.Fatal(err)
	}
	h := machinetest.New(t, fsm.Config{})
	if _, err := h.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{Index: info.AppliedIndex + 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	h.LastIndex, h.Now = info.AppliedIndex+1, h.Machine.LastEntryTime()
	return h, info.Anomalies
}

// Rows that are already committed may violate the current validation rules. Verify, backup and
// restore must report such rows as anomalies instead of failing. It must also be possible to delete
// the rows.
func TestCommittedRowsNeverBlockBackups(t *testing.T) {
	t.Parallel()
	b := machinetest.New(t, fsm.Config{})
	b.AllowAnomalies = true
	typeless := b.MustApply(&command.Submit{}).Job
	tagged := b.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Tags = []string{" b"} })).Job
	ancient := b.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.RunAt = -5 })).Job
	b.MustApply(&command.SetSchedule{Name: "s", Spec: model.ScheduleSpec{Template: model.Template{Spec: model.Spec{Type: "x"}}}})
	b.MustApply(&command.SetJobType{Name: "t", Spec: job.TypeSpec{Defaults: &job.Defaults{Tags: []string{" b"}}}})
	batch := b.MustApply(&command.CreateBatch{Spec: model.BatchSpec{Tags: []string{" b"}}}).Job
	const want = 6

	b.VerifyAndHash()
	verified := b.Machine.Anomalies(b.LastIndex)
	path := filepath.Join(t.TempDir(), "backup")
	info, err := b.Machine.Backup(t.Context(), path, time.Now(), "v")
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

	// Make the suggested repairs. VerifyAndHash then fails the test if any anomaly remains.
	c.CompleteJob(tagged)
	c.MustApply(&command.Cancel{Job: typeless})
	c.MustApply(&command.Cancel{Job: ancient})
	c.MustApply(&command.Delete{Jobs: []job.ID{typeless, tagged, ancient}})
	c.MustApply(&command.DeleteSchedule{Name: "s"})
	c.MustApply(&command.DeleteJobType{Name: "t"})
	c.MustApply(&command.DeleteBatches{Batches: []job.ID{batch}})
	c.MustApply(machinetest.SubmitCommand(nil))
	c.Reopen()
	c.VerifyAndHash()
}

func TestRestoreRecomputesCounters(t *testing.T) {
	t.Parallel()
	b := harnessWithSchedule(t, job.OverlapSkip)
	spec := scheduleRow(b, "s").ScheduleSpec
	model.NormalizeScheduleSpec(&spec)
	b.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: scheduleRow(b, "s").Rev, Spec: spec})
	b.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	b.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}})
	b.MustApply(tickCommand(b, "s", 10, job.TickFired))
	id := b.MustApply(machinetest.SubmitCommand(nil)).Job
	b.MustApply(&command.FinishAttempt{Job: id, Fence: b.Dispatch(id), Outcome: job.OutcomeFailed, NextState: job.Failed})
	content, err := os.ReadFile(b.WriteBackupFile())
	if err != nil {
		t.Fatal(err)
	}
	path := machinetest.AlteredBackup(t, content, func(db *sql.DB) {
		machinetest.MustExecSQL(t, db, "DELETE FROM runs; DELETE FROM queues; DELETE FROM error_groups; DELETE FROM type_counts WHERE queue <> ''")
		machinetest.MustExecSQL(t, db, "DELETE FROM jobs WHERE id <> ?", id)
	})
	c, found := restoreIntoNew(t, path)
	if found.Count != 6 {
		t.Errorf("report %+v", found)
	}
	c.VerifyAndHash()
	c.MustApply(tickCommand(c, "s", 10, job.TickFired)) // the job that blocked this tick no longer exists
}
