package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSettings(t *testing.T) {
	t.Parallel()
	set := func(name string, v int64) *command.SetSettings {
		return &command.SetSettings{Set: []model.SettingValue{{Name: name, Value: v}}}
	}
	t.Run("defaults apply until a value is set", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		if row := h.Machine.Settings(); row.Rev != 0 || len(row.Overrides) != 0 || row.EffectiveSettings().MaxLostAttempts != 5 {
			t.Errorf("got %+v", row)
		}
	})
	t.Run("a change survives a restart and emits an event", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("max_lost", 2)
		h.MustApply(set("attempt_log_size", 1<<15))
		rev := h.LastIndex
		h.Reopen()
		row := h.Machine.Settings()
		if s := row.EffectiveSettings(); row.Rev != rev || row.UpdatedAt != h.Now || s.MaxLostAttempts != 2 || s.AttemptLogBytes != 1<<15 || s.EventFeedBytes != 64<<20 {
			t.Errorf("got %+v", row)
		}
		if h.Machine.Internals().Applier().Settings.AttemptLogBytes != 1<<15 {
			t.Error("the state machine does not use the stored settings after a restart")
		}
		events := machinetest.AllFeedEvents(t, h.Machine)
		if e := events[len(events)-1]; e.Type != job.SettingsChanged || e.Detail != "attempt_log_size 1MiB (default) → 32KiB" || e.Job != 0 {
			t.Errorf("got %+v", e)
		}
	})
	t.Run("a reset restores the default", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("max_lost", 2)
		h.MustApply(&command.SetSettings{ResetNames: []string{"max_lost"}})
		row := h.Machine.Settings()
		if _, is := row.Value("max_lost"); is || row.Rev != h.LastIndex || row.EffectiveSettings().MaxLostAttempts != 5 {
			t.Errorf("got %+v", row)
		}
	})
	t.Run("a no-op keeps the revision and emits no event", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("max_lost", 2)
		rev, events := h.Machine.Settings().Rev, len(machinetest.AllFeedEvents(t, h.Machine))
		h.MustApply(set("max_lost", 2))
		h.MustApply(&command.SetSettings{ResetNames: []string{"agent_retention"}})
		if h.Machine.Settings().Rev != rev || len(machinetest.AllFeedEvents(t, h.Machine)) != events {
			t.Errorf("got %+v", h.Machine.Settings())
		}
	})
	t.Run("a revision mismatch is rejected", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("max_lost", 2)
		c := set("max_lost", 3)
		c.CheckRev, c.ExpectedRev = true, h.LastIndex-1
		h.MustReject(c, "revision_conflict")
		c.ExpectedRev = h.Machine.Settings().Rev
		h.MustApply(c)
		if h.Machine.Settings().EffectiveSettings().MaxLostAttempts != 3 {
			t.Errorf("got %+v", h.Machine.Settings())
		}
	})
	t.Run("a setting of a newer version is kept", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("from_the_future", 7)
		h.MustApply(set("max_lost", 3))
		h.Reopen()
		if v, is := h.Machine.Settings().Value("from_the_future"); !is || v != 7 {
			t.Errorf("got %+v", h.Machine.Settings())
		}
	})
}

func TestLongestLease(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	longest := func() job.Duration { return h.Machine.Settings().EffectiveSettings().LongestLease }
	h.SetSetting("lease", int64(6*job.Second))
	first := h.Machine.Settings().Rev
	h.SetSetting("lease", int64(3*job.Second))
	h.SetSetting("max_lost", 2)
	h.Reopen()
	if longest() != 15*job.Second {
		t.Errorf("after shortening the lease twice: got longest lease %s, want 15s", longest())
	}
	h.MustApply(&command.ConfirmShorterLease{SettingsRev: first})
	if longest() != 15*job.Second {
		t.Errorf("a stale ConfirmShorterLease changed the longest lease to %s", longest())
	}
	rev, events := h.Machine.Settings().Rev, len(machinetest.AllFeedEvents(t, h.Machine))
	h.MustApply(&command.ConfirmShorterLease{SettingsRev: rev})
	h.Reopen()
	if longest() != 3*job.Second || h.Machine.Settings().Rev != rev || len(machinetest.AllFeedEvents(t, h.Machine)) != events {
		t.Errorf("after ConfirmShorterLease: got longest lease %s and settings %+v, want 3s with the same revision", longest(), h.Machine.Settings())
	}
	h.SetSetting("lease", int64(job.Minute))
	if longest() != job.Minute {
		t.Errorf("after extending the lease: got longest lease %s, want 1m", longest())
	}
}

func TestRestoreKeepsTheHigherDefaultRetentionSize(t *testing.T) {
	for backup, target := range map[int64]int64{1 << 30: 2 << 30, 2 << 30: 1 << 30} {
		source, h := machinetest.New(t, fsm.Config{}), machinetest.New(t, fsm.Config{})
		source.MustApply(&command.InitCluster{ClusterID: "source", DefaultRetentionBytes: backup})
		h.MustApply(&command.InitCluster{ClusterID: "target", DefaultRetentionBytes: target})
		if _, err := h.Machine.InstallSnapshot(t.Context(), source.WriteBackupFile(), fsm.SnapshotMarker{Index: 500, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		if got := h.Machine.Settings().EffectiveSettings().RetentionBytes; got != 2<<30 {
			t.Errorf("restoring a default of %d over %d: got %d", backup, target, got)
		}
	}
}
