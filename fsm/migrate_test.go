package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

// futureMigrations returns the real migrations followed by two that simulate a later release.
func futureMigrations() []schema.Migration {
	return append(
		schema.Migrations(),
		schema.Migration{Version: schema.NewestSupportedVersion + 1, SQL: "CREATE TABLE two (id INTEGER PRIMARY KEY); INSERT INTO two VALUES (7);"},
		schema.Migration{Version: schema.NewestSupportedVersion + 2, SQL: "ALTER TABLE two ADD COLUMN name TEXT; UPDATE two SET name = 'seven'"},
	)
}

func TestMigrate(t *testing.T) {
	t.Parallel()
	version := func(h *harness) (v int) {
		if err := h.machine.liveStore.DB.ScanPool.QueryRowContext(h.t.Context(), "PRAGMA user_version").Scan(&v); err != nil {
			h.t.Fatal(err)
		}
		return v
	}
	t.Run("a new database starts at version 1", func(t *testing.T) {
		h := newHarness(t, Config{Dir: t.TempDir(), migrations: futureMigrations()})
		if h.machine.SchemaVersion() != 1 || version(h) != 1 {
			t.Errorf("got version %d, stored version %d; want 1", h.machine.SchemaVersion(), version(h))
		}
	})
	t.Run("the migration and the rows of its entry are written in one transaction", func(t *testing.T) {
		h := newHarness(t, Config{migrations: futureMigrations()})
		first := h.mustApply(submitCommand(nil)).Job
		r := h.apply(submitCommand(nil), &command.Migrate{ToVersion: schema.NewestSupportedVersion + 2}, submitCommand(nil))
		if r[1].Err != nil || h.machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
			t.Fatalf("migration failed: results %+v, version %d", r, h.machine.SchemaVersion())
		}
		for range 2 {
			var name string
			if err := h.machine.liveStore.DB.ScanPool.QueryRowContext(t.Context(), "SELECT name FROM two WHERE id = 7").Scan(&name); err != nil || name != "seven" {
				t.Errorf("got %q, %v; want \"seven\"", name, err)
			}
			if version(h) != schema.NewestSupportedVersion+2 || h.machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
				t.Errorf("got version %d, stored version %d; want the migrated version", h.machine.SchemaVersion(), version(h))
			}
			for id := first; id < first+3; id++ {
				h.job(id)
			}
			h.reopen()
		}
		h.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 1}) // ignored, because the version never decreases
		if h.machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
			t.Errorf("a migration to an older version changed the version to %d", h.machine.SchemaVersion())
		}
		h.dispatch(first) // prepared statements still work after the migration
		h.reopen()
	})
	t.Run("one version at a time", func(t *testing.T) {
		h := newHarness(t, Config{migrations: futureMigrations()})
		h.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 1})
		h.reopen()
		h.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 2})
		h.reopen()
		if h.machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
			t.Errorf("got version %d, want the last migration's", h.machine.SchemaVersion())
		}
	})
	t.Run("an older binary rejects a newer database", func(t *testing.T) {
		h := newHarness(t, Config{migrations: futureMigrations()})
		h.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 2})
		h.close()
		_, err := Open(t.Context(), Config{Dir: h.cfg.Dir})
		wantCode(t, err, "schema_too_new")
		if !strings.Contains(err.Error(), fmt.Sprint("version ", schema.NewestSupportedVersion+2)) || !strings.Contains(err.Error(), fmt.Sprint("up to ", schema.NewestSupportedVersion)) {
			t.Errorf("error %q does not mention both schema versions", err)
		}
	})
	t.Run("a failed migration leaves the database unchanged", func(t *testing.T) {
		list := append(schema.Migrations(), schema.Migration{Version: schema.NewestSupportedVersion + 1, SQL: "CREATE TABLE two (id INTEGER); CREATE TABLE jobs (id INTEGER)"})
		dir := t.TempDir()
		m, err := Open(t.Context(), Config{Dir: dir, migrations: list})
		if err != nil {
			t.Fatal(err)
		}
		h := &harness{t: t, machine: m, now: 1}
		h.mustApply(submitCommand(nil))
		h.flush()
		e := command.Entry{LeaderTime: 5, Items: []command.Item{{Command: submitCommand(nil)}, {Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion + 1}}}}
		data, err := e.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Apply([]Entry{{Index: 2, Term: 1, Data: data}}); err == nil || !strings.Contains(err.Error(), fmt.Sprint("version ", schema.NewestSupportedVersion+1)) {
			t.Errorf("Apply returned %v, want an error that names the schema version", err)
		}
		if err := m.Run(t.Context()); err == nil {
			t.Error("Run returned no error after the failed migration")
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		h = newHarness(t, Config{Dir: dir, migrations: list})
		if index, _ := h.machine.AppliedPosition(); index != 1 || version(h) != 1 || h.machine.Stats().Jobs[job.Pending] != 1 {
			t.Errorf("got applied index %d, version %d and job counts %v; want the state before the migration", index, version(h), h.machine.Stats().Jobs)
		}
	})
}
