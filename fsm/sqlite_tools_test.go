package fsm_test

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

func TestHarmlessChangesBySQLiteTools(t *testing.T) {
	t.Parallel()
	const additions = `CREATE TABLE _litestream_seq (id INTEGER PRIMARY KEY, seq INTEGER);
		CREATE TABLE "my ""notes" (id INTEGER PRIMARY KEY AUTOINCREMENT, note TEXT UNIQUE); INSERT INTO "my ""notes" VALUES (1, 'a');
		CREATE VIEW ids AS SELECT id FROM jobs; CREATE INDEX by_type ON jobs (type); ANALYZE; PRAGMA optimize;`
	for name, tt := range map[string]struct{ live, stopped string }{
		"live":          {live: additions},
		"live, vacuum":  {live: additions + "VACUUM"},
		"while stopped": {stopped: additions + "PRAGMA journal_mode = DELETE; PRAGMA page_size = 8192; PRAGMA auto_vacuum = NONE; VACUUM"},
	} {
		t.Run(name, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			h.MustApply(machinetest.SubmitCommand(nil))
			want, path := h.VerifyAndHash(), machinetest.FirstGenerationDBPath(h.Config.Dir)
			markSnapshot(h, h.LastIndex)
			h.Close()
			machinetest.ExecSQLOnFile(t, path, "SELECT 1;"+tt.stopped)
			h.Open()
			if tt.live != "" { // the write-ahead log starts with the tool's transactions
				machinetest.ExecSQLOnFile(t, path, "PRAGMA wal_checkpoint(TRUNCATE);"+tt.live)
			}
			machinetest.New(t, fsm.Config{Dir: copyDirAsAfterCrash(h)}).Job(1)
			checkRestorable(h)
			if _, err := machinetest.New(t, fsm.Config{}).Machine.InstallSnapshot(t.Context(), copyDatabase(h), fsm.SnapshotMarker{}); err != nil {
				t.Error(err)
			}
			if !bytes.Equal(h.VerifyAndHash(), want) {
				t.Error("the state hash changed")
			}
			if n := h.SelectNumber("SELECT count(*) FROM sqlite_schema WHERE name = 'by_type' OR name LIKE 'sqlite_stat%'"); n != 0 {
				t.Errorf("%d objects that change query plans remain", n)
			}
			if machinetest.New(t, fsm.Config{Dir: copyDirAsAfterCrash(h)}).SelectNumber(`SELECT count(*) FROM "my ""notes", ids`) != 1 {
				t.Error("the tool's rows were deleted")
			}
		})
	}
}

func TestVerifyReportsWhatBreaksBackupAndRestart(t *testing.T) {
	t.Parallel()
	for _, change := range []string{
		"CREATE UNIQUE INDEX x ON jobs (type)",
		"CREATE TRIGGER x AFTER INSERT ON JOBS BEGIN DELETE FROM jobs; END",
		"CREATE TABLE backup (id)",
		"CREATE VIRTUAL TABLE x USING fts5(a)",
		"ALTER TABLE agents ADD COLUMN x",
		"ALTER TABLE agents RENAME TO x",
		"DROP INDEX jobs_due",
		"PRAGMA user_version = 0",
		"PRAGMA user_version = 99",
		"PRAGMA application_id = 7",
	} {
		t.Run(change, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{OnDamage: func(err error) { t.Errorf("the node would discard its database: %v", err) }})
			machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(h.Config.Dir), change)
			_, err := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index)
			machinetest.WantCode(t, err, integrity.CodeInconsistent)
			_, err = h.Machine.Backup(t.Context(), filepath.Join(t.TempDir(), "b"), time.Now(), "")
			machinetest.WantCode(t, err, integrity.CodeInconsistent)
			if m, err := fsm.Open(t.Context(), fsm.Config{Dir: copyDirAsAfterCrash(h)}); err == nil {
				t.Errorf("Open succeeded; Close returned %v", m.Close())
			}
		})
	}
}
