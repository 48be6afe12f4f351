package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/fact"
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
	version := func(h *machinetest.Harness) (v int) {
		if err := h.Live().DB.ScanPool.QueryRowContext(h.T.Context(), "PRAGMA user_version").Scan(&v); err != nil {
			h.T.Fatal(err)
		}
		return v
	}
	t.Run("a new database starts at version 1", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{Dir: t.TempDir()}.WithMigrations(futureMigrations()))
		if h.Machine.SchemaVersion() != 1 || version(h) != 1 {
			t.Errorf("got version %d, stored version %d; want 1", h.Machine.SchemaVersion(), version(h))
		}
	})
	t.Run("the migration and the rows of its entry are written in one transaction", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{}.WithMigrations(futureMigrations()))
		first := h.MustApply(machinetest.SubmitCommand(nil)).Job
		r := h.Apply(machinetest.SubmitCommand(nil), &command.Migrate{ToVersion: schema.NewestSupportedVersion + 2}, machinetest.SubmitCommand(nil))
		if r[1].Err != nil || h.Machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
			t.Fatalf("migration failed: results %+v, version %d", r, h.Machine.SchemaVersion())
		}
		for range 2 {
			var name string
			if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT name FROM two WHERE id = 7").Scan(&name); err != nil || name != "seven" {
				t.Errorf("got %q, %v; want \"seven\"", name, err)
			}
			if version(h) != schema.NewestSupportedVersion+2 || h.Machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
				t.Errorf("got version %d, stored version %d; want the migrated version", h.Machine.SchemaVersion(), version(h))
			}
			for id := first; id < first+3; id++ {
				h.Job(id)
			}
			h.Reopen()
		}
		h.MustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 1}) // ignored, because the version never decreases
		if h.Machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
			t.Errorf("a migration to an older version changed the version to %d", h.Machine.SchemaVersion())
		}
		h.Dispatch(first) // prepared statements still work after the migration
		h.Reopen()
	})
	t.Run("one version at a time", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{}.WithMigrations(futureMigrations()))
		h.MustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 1})
		h.Reopen()
		h.MustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 2})
		h.Reopen()
		if h.Machine.SchemaVersion() != schema.NewestSupportedVersion+2 {
			t.Errorf("got version %d, want the last migration's", h.Machine.SchemaVersion())
		}
	})
	t.Run("an older binary rejects a newer database", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{}.WithMigrations(futureMigrations()))
		h.MustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion + 2})
		h.Close()
		_, err := fsm.Open(t.Context(), fsm.Config{Dir: h.Config.Dir})
		machinetest.WantCode(t, err, "schema_too_new")
		if !strings.Contains(err.Error(), fmt.Sprint("version ", schema.NewestSupportedVersion+2)) || !strings.Contains(err.Error(), fmt.Sprint("up to ", schema.NewestSupportedVersion)) {
			t.Errorf("error %q does not mention both schema versions", err)
		}
	})
	t.Run("a failed migration leaves the database unchanged", func(t *testing.T) {
		list := append(schema.Migrations(), schema.Migration{Version: schema.NewestSupportedVersion + 1, SQL: "CREATE TABLE two (id INTEGER); CREATE TABLE jobs (id INTEGER)"})
		dir := t.TempDir()
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: dir}.WithMigrations(list))
		if err != nil {
			t.Fatal(err)
		}
		h := &machinetest.Harness{T: t, Machine: m, Now: 1}
		h.MustApply(machinetest.SubmitCommand(nil))
		h.Flush()
		e := command.Entry{LeaderTime: 5, Items: []command.Item{{Command: machinetest.SubmitCommand(nil)}, {Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion + 1}}}}
		data, err := e.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Apply([]fsm.Entry{{Index: 2, Term: 1, Data: data}}); err == nil || !strings.Contains(err.Error(), fmt.Sprint("version ", schema.NewestSupportedVersion+1)) {
			t.Errorf("Apply returned %v, want an error that names the schema version", err)
		}
		if err := m.Run(t.Context()); err == nil {
			t.Error("Run returned no error after the failed migration")
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		h = machinetest.New(t, fsm.Config{Dir: dir}.WithMigrations(list))
		if index, _ := h.Machine.AppliedPosition(); index != 1 || version(h) != 1 || h.Machine.Stats().Jobs[job.Pending] != 1 {
			t.Errorf("got applied index %d, version %d and job counts %v; want the state before the migration", index, version(h), h.Machine.Stats().Jobs)
		}
	})
}

// gatedCommand stands in for a command that a future release adds.
type gatedCommand struct{ command.VerifyState }

func (*gatedCommand) MinSchemaVersion() int { return schema.NewestSupportedVersion + 1 }

// TestCommandsRequireTheirSchema checks that a command is rejected if the schema is older than the
// version that introduced the command.
func TestCommandsRequireTheirSchema(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{}.WithMigrations(futureMigrations()))
	a := h.Machine.Internals().NewApplier()
	a.Begin(1, h.Now)
	err := a.ApplyCommand(&command.Item{Command: new(gatedCommand)}, new(command.Result))
	if want := fact.CommandTooNew.Reject(command.KindVerifyState); err == nil || err.Error() != want.Error() {
		t.Errorf("got %v, want %v", err, want)
	}
	for _, k := range command.Kinds() {
		if k.MinSchemaVersion() > schema.NewestSupportedVersion {
			t.Errorf("command %s requires a schema newer than the newest supported version", k)
		}
	}
}
