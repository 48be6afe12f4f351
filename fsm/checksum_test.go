package fsm_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/internal/model"
)

// flipBit flips one bit in the middle of a table's first document.
func flipBit(t *testing.T, path, table string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var doc []byte
	if err := db.QueryRowContext(t.Context(), "SELECT doc FROM "+table+" LIMIT 1").Scan(&doc); err != nil {
		t.Fatal(err)
	}
	was := string(doc)
	doc[len(doc)/2] ^= 4
	if _, err := db.ExecContext(t.Context(), "UPDATE "+table+" SET doc = ? WHERE doc = ?", doc, []byte(was)); err != nil {
		t.Fatal(err)
	}
}

func TestRowChecksums(t *testing.T) {
	t.Parallel()
	t.Run("a flipped bit in a job is detected on read", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		flipBit(t, machinetest.FirstGenerationDBPath(dir), "jobs")
		var damageErrs []error
		h := machinetest.New(t, fsm.Config{Dir: dir, OnDamage: func(err error) { damageErrs = append(damageErrs, err) }})
		if _, err := h.Machine.Job(t.Context(), 1); !database.IsMissingOrDamaged(err) {
			t.Errorf("Job: got error %v, want a corruption error", err)
		}
		if _, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{}, 0, 10); !database.IsMissingOrDamaged(err) {
			t.Errorf("ListJobs: got error %v, want a corruption error", err)
		}
		if len(damageErrs) != 2 || !database.IsMissingOrDamaged(damageErrs[0]) {
			t.Errorf("OnDamage received %v, want 2 corruption errors", damageErrs)
		}
	})
	t.Run("an index that does not match its table is detected by verification", func(t *testing.T) {
		var damageErrs []error
		h := machinetest.New(t, fsm.Config{OnDamage: func(err error) { damageErrs = append(damageErrs, err) }})
		h.MustApply(machinetest.SubmitCommand(nil))
		h.Flush()
		// Corrupt an index by changing its definition without rebuilding it. The new definition
		// covers the pending job, but the index has no entry for that job.
		machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(h.Config.Dir), `PRAGMA writable_schema = on; UPDATE sqlite_schema SET sql = 'CREATE INDEX jobs_due ON jobs (ready_at) WHERE state = 2' WHERE name = 'jobs_due'`)
		if _, err := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index); !database.IsMissingOrDamaged(err) {
			t.Errorf("WaitForStateHash: got error %v, want a corruption error", err)
		}
		if len(damageErrs) != 1 || !database.IsMissingOrDamaged(damageErrs[0]) {
			t.Errorf("OnDamage received %v, want 1 corruption error", damageErrs)
		}
	})
	t.Run("a flipped bit in a job is detected by verification", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		flipBit(t, machinetest.FirstGenerationDBPath(dir), "jobs")
		var damageErrs []error
		h := machinetest.New(t, fsm.Config{Dir: dir, OnDamage: func(err error) { damageErrs = append(damageErrs, err) }})
		h.LastIndex, _ = h.Machine.AppliedPosition()
		if _, err := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index); !database.IsMissingOrDamaged(err) {
			t.Errorf("WaitForStateHash: got error %v, want a corruption error", err)
		}
		if len(damageErrs) != 1 || !database.IsMissingOrDamaged(damageErrs[0]) {
			t.Errorf("OnDamage received %v, want 1 corruption error", damageErrs)
		}
	})
	t.Run("a flipped bit in a segment is detected", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.SubmitAndCompleteJobs(segment.MinJobsPerSegment)[3]
		h.Close()
		flipBit(t, machinetest.FirstGenerationDBPath(h.Config.Dir), "segments")
		h.Open()
		if _, err := h.Machine.Job(t.Context(), id); !database.IsMissingOrDamaged(err) {
			t.Errorf("Job: got error %v, want a corruption error", err)
		}
		if _, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{}, 0, 10); !database.IsMissingOrDamaged(err) {
			t.Errorf("ListJobs: got error %v, want a corruption error", err)
		}
		if _, err := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index); !database.IsMissingOrDamaged(err) {
			t.Errorf("WaitForStateHash: got error %v, want a corruption error", err)
		}
		if _, err := h.Machine.Backup(t.Context(), filepath.Join(t.TempDir(), "b"), h.Now.Time(), ""); !database.IsMissingOrDamaged(err) {
			t.Errorf("Backup: got error %v, want a corruption error", err)
		}
	})
	t.Run("a flipped bit in an event is detected", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		flipBit(t, machinetest.FirstGenerationDBPath(dir), "feed")
		h := machinetest.New(t, fsm.Config{Dir: dir})
		s := h.Machine.Feed().Subscribe(job.EventID{})
		if _, err := s.Next(t.Context()); !database.IsMissingOrDamaged(err) {
			t.Errorf("Next: got error %v, want a corruption error", err)
		}
	})
	t.Run("a flipped bit in a resident table is detected on open", func(t *testing.T) {
		dir := newDataDirWithJob(t)
		flipBit(t, machinetest.FirstGenerationDBPath(dir), "queues")
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir})
		if err == nil {
			_ = m.Close()
		}
		if !database.IsMissingOrDamaged(err) {
			t.Errorf("Open: got error %v, want a corruption error", err)
		}
	})
}

func TestDamagedDatabaseIsNotCopied(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*testing.T, *machinetest.Harness){
		"segment": func(t *testing.T, h *machinetest.Harness) { flipBit(t, h.Live().DB.Path, "segments") },
		"event":   func(t *testing.T, h *machinetest.Harness) { flipBit(t, h.Live().DB.Path, "feed") },
		"index page": func(t *testing.T, h *machinetest.Harness) {
			path := h.Live().DB.Path
			offset := h.SelectNumber("SELECT pgoffset FROM dbstat WHERE name = 'jobs_due'")
			machinetest.ExecSQLOnFile(t, path, "PRAGMA wal_checkpoint(TRUNCATE)")
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			content[offset] = 0 // the page type
			machinetest.WriteFile(t, path, string(content))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{OnDamage: func(err error) { t.Errorf("the node would discard its database: %v", err) }})
			h.SubmitAndCompleteJobs(segment.MinJobsPerSegment)
			h.Flush()
			damage(t, h)
			if _, err := h.Machine.CopyDatabaseTo(t.Context(), filepath.Join(t.TempDir(), "copy")); !database.IsMissingOrDamaged(err) {
				t.Errorf("got error %v, want a corruption error", err)
			}
		})
	}
}

// Raft panics if it cannot decode the cluster configuration, so Open must detect the corruption
// first.
func TestRaftConfigurationChecksum(t *testing.T) {
	t.Parallel()
	for _, column := range []string{"conf", "marker_conf"} {
		t.Run(column, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{Dir: t.TempDir()})
			h.MustApply(machinetest.SubmitCommand(nil))
			h.Machine.StoreConfiguration(1, []byte("servers"))
			markSnapshot(h, h.LastIndex)
			h.Close()
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(h.Config.Dir), "UPDATE meta SET "+column+" = x'736572766572730a0a0a0a'")
			_, err := fsm.Open(t.Context(), h.Config)
			machinetest.WantCode(t, err, "database_damaged")
			if !database.IsMissingOrDamaged(err) {
				t.Error("IsMissingOrDamaged = false, want true")
			}
		})
	}
}

// Open must not delete the other database generations until it has successfully opened the current
// one.
func TestGenerationsAreKeptUntilOneOpens(t *testing.T) {
	t.Parallel()
	dir := newDataDirWithJob(t)
	other := filepath.Join(dir, "gen-7")
	if err := os.Mkdir(other, 0o700); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(machinetest.FirstGenerationDBPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	machinetest.WriteFile(t, machinetest.FirstGenerationDBPath(dir), "this is not a database, and it is too short")
	if _, err := fsm.Open(t.Context(), fsm.Config{Dir: dir}); !database.IsMissingOrDamaged(err) {
		t.Fatalf("Open: got error %v, want a corruption error", err)
	}
	if _, err := os.Stat(other); err != nil {
		t.Error("the other generation was deleted although the current one failed to open")
	}
	machinetest.WriteFile(t, machinetest.FirstGenerationDBPath(dir), string(good))
	machinetest.New(t, fsm.Config{Dir: dir})
	if _, err := os.Stat(other); err == nil {
		t.Error("the other generation was not deleted")
	}
}
