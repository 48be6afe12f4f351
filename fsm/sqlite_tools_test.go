package fsm

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/integrity"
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
			h := newHarness(t, Config{})
			h.mustApply(submitCommand(nil))
			want, path := h.verifyAndHash(), firstGenerationDBPath(h.cfg.Dir)
			h.markSnapshot(h.lastIndex)
			h.close()
			execSQLOnFile(t, path, "SELECT 1;"+tt.stopped)
			h.open()
			if tt.live != "" { // the write-ahead log starts with the tool's transactions
				execSQLOnFile(t, path, "PRAGMA wal_checkpoint(TRUNCATE);"+tt.live)
			}
			newHarness(t, Config{Dir: h.copyDirAsAfterCrash()}).job(1)
			h.checkRestorable()
			if _, err := newHarness(t, Config{}).machine.InstallSnapshot(t.Context(), h.copyDatabase(), SnapshotMarker{}); err != nil {
				t.Error(err)
			}
			if !bytes.Equal(h.verifyAndHash(), want) {
				t.Error("the state hash changed")
			}
			if n := h.selectNumber("SELECT count(*) FROM sqlite_schema WHERE name = 'by_type' OR name LIKE 'sqlite_stat%'"); n != 0 {
				t.Errorf("%d objects that change query plans remain", n)
			}
			if newHarness(t, Config{Dir: h.copyDirAsAfterCrash()}).selectNumber(`SELECT count(*) FROM "my ""notes", ids`) != 1 {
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
			h := newHarness(t, Config{OnDamage: func(err error) { t.Errorf("the node would discard its database: %v", err) }})
			execSQLOnFile(t, firstGenerationDBPath(h.cfg.Dir), change)
			_, err := h.machine.WaitForStateHash(t.Context(), h.mustApply(&command.VerifyState{}).Index)
			wantCode(t, err, integrity.CodeInconsistent)
			_, err = h.machine.Backup(t.Context(), filepath.Join(t.TempDir(), "b"), time.Now(), "")
			wantCode(t, err, integrity.CodeInconsistent)
			if m, err := Open(t.Context(), Config{Dir: h.copyDirAsAfterCrash()}); err == nil {
				t.Errorf("Open succeeded; Close returned %v", m.Close())
			}
		})
	}
}
