package fsm

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/model"
)

// DryRunRestore tests a backup by restoring a temporary copy in the same directory. It opens the
// copy and checks that the rows are consistent (see package integrity). It then runs a test job to
// completion and reads the job back. If a test fails, DryRunRestore returns an error of kind
// job.Invalid and leaves the backup unchanged.
//
// Before the call, validate the file with backupfile.Verify and make sure that the disk has space
// for the copy.
//
// Anomalies do not fail the dry run, and are returned to the caller. If a counter is wrong,
// DryRunRestore corrects it in the backup file itself. The caller must therefore own the file.
func DryRunRestore(ctx context.Context, path string, info backupfile.Info) (anomalies job.AnomalyReport, err error) {
	workDir := path + ".trial"
	if err := os.RemoveAll(workDir); err != nil {
		return anomalies, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(workDir)) }()

	if err := CreateDatabaseFromBackup(ctx, workDir, path, info); err != nil {
		return anomalies, err
	}

	found, err := restoreAndExercise(ctx, workDir, info)
	if err != nil {
		return anomalies, errUnusableBackup(ctx, err)
	}
	if found.HasCorrections() {
		err = backupfile.EditInTx(ctx, path, func(tx *sql.Tx) error { return found.ApplyCorrections(ctx, tx) })
	}
	return found.AnomalyReport, err
}

// CreateDatabaseFromBackup creates a database in dir from the backup at path, which must have
// passed backupfile.Verify. The database is positioned at the index after the backup's, and has no
// Raft membership. Its counters have not been advanced (see NextCounterBase), so it must not serve
// clients before a recovery.
func CreateDatabaseFromBackup(ctx context.Context, dir, path string, info backupfile.Info) error {
	gen, err := database.CreateFirstGeneration(dir)
	if err != nil {
		return err
	}

	file := gen.DatabasePath()
	if err := backupfile.CopyWithoutTrailer(ctx, path, file); err != nil {
		return err
	}
	if err := backupfile.ConvertToStandalone(ctx, file, info.AppliedIndex+1, info.AppliedTerm); err != nil {
		return errUnusableBackup(ctx, err)
	}
	if err := database.AssignNewStamp(ctx, file); err != nil {
		return err
	}
	return gen.MakeCurrent()
}

func errUnusableBackup(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return job.Errorf(job.Invalid, "backup_unusable", "the backup failed a test restore (%v); use a different backup", err)
}

// restoreAndExercise performs the dry run on the database that CreateDatabaseFromBackup created in
// workDir.
func restoreAndExercise(ctx context.Context, workDir string, info backupfile.Info) (found *integrity.Findings, err error) {
	m, err := Open(ctx, Config{Dir: workDir, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()

	found, err = integrity.CheckForRestore(ctx, m.liveStore.DB, info.AppliedIndex)
	if err != nil {
		return nil, err
	}

	runCtx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- m.Run(runCtx) }()
	defer func() {
		cancel()
		err = errors.Join(err, <-done)
	}()
	return found, m.runSmokeTest(ctx, info.AppliedIndex+1, info.AppliedTerm)
}

// smokeTestName is the queue, type and agent of the test job that DryRunRestore submits. The name is
// deliberately invalid, so that nothing in the backup can have it. Otherwise, a paused queue or type
// with the same name would block the test job.
const smokeTestName = "trial of a backup"

// runSmokeTest runs a job from submission to completion and reads it back from SQLite.
func (m *Machine) runSmokeTest(ctx context.Context, index, term uint64) error {
	now := m.LastEntryTime()
	// apply stands in for the leader: it applies c as the next log entry, and flushes it.
	apply := func(c command.Command) (command.Result, error) {
		index++
		now++
		entry := command.Entry{LeaderTime: now, Items: []command.Item{{Command: c}}}
		data, err := entry.Append(nil)
		if err != nil {
			return command.Result{}, err
		}

		results, err := m.Apply([]Entry{{Index: index, Term: term, Data: data}})
		if err != nil {
			return command.Result{}, err
		}
		result := results[0][0]
		if result.Err != nil {
			return result, result.Err
		}
		return result, m.Flush(ctx)
	}

	// A quota or a pause would block the test job.
	for _, c := range []command.Command{&command.SetQuotas{}, &command.ResumeCluster{}} {
		if _, err := apply(c); err != nil {
			return err
		}
	}

	spec := model.Spec{Type: smokeTestName, Queue: smokeTestName, IdempotencyKey: rand.Text()}
	model.NormalizeSpec(&spec)
	created, err := apply(&command.Submit{Spec: spec, Assign: &command.Assignment{Agent: smokeTestName}})
	if err != nil {
		return err
	}

	fence := job.Fence(index) // an attempt's fencing token is the index of the entry that dispatched it
	attempt := []command.Command{
		&command.StartAttempt{Job: created.Job, Fence: fence},
		&command.AppendLog{Job: created.Job, Fence: fence, Lines: []job.LogLine{{Seq: 1, Time: now, Text: "trial"}}},
		&command.FinishAttempt{Job: created.Job, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed},
	}
	for _, c := range attempt {
		if _, err := apply(c); err != nil {
			return fmt.Errorf("%T: %w", c, err)
		}
	}

	row, err := m.liveStore.Tables.Jobs.ReadStored(ctx, created.Job)
	if err != nil {
		return err
	}
	if row == nil || row.State != job.Completed {
		return fmt.Errorf("test job %d completed, but is not stored as completed in the database", created.Job)
	}
	return nil
}
