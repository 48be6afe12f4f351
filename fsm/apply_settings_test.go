package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSettings(t *testing.T) {
	t.Parallel()
	set := func(name string, v int64) *command.SetSettings {
		return &command.SetSettings{Set: []model.SettingValue{{Name: name, Value: v}}}
	}
	t.Run("defaults apply until a value is set", func(t *testing.T) {
		h := newHarness(t, Config{})
		if row := h.machine.Settings(); row.Rev != 0 || len(row.Overrides) != 0 || row.EffectiveSettings().MaxLostAttempts != 5 {
			t.Errorf("got %+v", row)
		}
	})
	t.Run("a change survives a restart and emits an event", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.setSetting("max_lost", 2)
		h.mustApply(set("attempt_log_size", 1<<15))
		rev := h.lastIndex
		h.reopen()
		row := h.machine.Settings()
		if s := row.EffectiveSettings(); row.Rev != rev || row.UpdatedAt != h.now || s.MaxLostAttempts != 2 || s.AttemptLogBytes != 1<<15 || s.EventFeedBytes != 64<<20 {
			t.Errorf("got %+v", row)
		}
		if h.machine.state.applier.Settings.AttemptLogBytes != 1<<15 {
			t.Error("the state machine does not use the stored settings after a restart")
		}
		events := allFeedEvents(t, h.machine)
		if e := events[len(events)-1]; e.Type != job.SettingsChanged || e.Detail != "attempt_log_size 1MiB (default) → 32KiB" || e.Job != 0 {
			t.Errorf("got %+v", e)
		}
	})
	t.Run("a reset restores the default", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.setSetting("max_lost", 2)
		h.mustApply(&command.SetSettings{ResetNames: []string{"max_lost"}})
		row := h.machine.Settings()
		if _, is := row.Value("max_lost"); is || row.Rev != h.lastIndex || row.EffectiveSettings().MaxLostAttempts != 5 {
			t.Errorf("got %+v", row)
		}
	})
	t.Run("a no-op keeps the revision and emits no event", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.setSetting("max_lost", 2)
		rev, events := h.machine.Settings().Rev, len(allFeedEvents(t, h.machine))
		h.mustApply(set("max_lost", 2))
		h.mustApply(&command.SetSettings{ResetNames: []string{"agent_retention"}})
		if h.machine.Settings().Rev != rev || len(allFeedEvents(t, h.machine)) != events {
			t.Errorf("got %+v", h.machine.Settings())
		}
	})
	t.Run("a revision mismatch is rejected", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.setSetting("max_lost", 2)
		c := set("max_lost", 3)
		c.CheckRev, c.ExpectedRev = true, h.lastIndex-1
		h.mustReject(c, "revision_conflict")
		c.ExpectedRev = h.machine.Settings().Rev
		h.mustApply(c)
		if h.machine.Settings().EffectiveSettings().MaxLostAttempts != 3 {
			t.Errorf("got %+v", h.machine.Settings())
		}
	})
	t.Run("a setting of a newer version is kept", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.setSetting("from_the_future", 7)
		h.mustApply(set("max_lost", 3))
		h.reopen()
		if v, is := h.machine.Settings().Value("from_the_future"); !is || v != 7 {
			t.Errorf("got %+v", h.machine.Settings())
		}
	})
}

func TestLongestLease(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	longest := func() job.Duration { return h.machine.Settings().EffectiveSettings().LongestLease }
	h.setSetting("lease", int64(6*job.Second))
	first := h.machine.Settings().Rev
	h.setSetting("lease", int64(3*job.Second))
	h.setSetting("max_lost", 2)
	h.reopen()
	if longest() != 15*job.Second {
		t.Errorf("after shortening the lease twice: got longest lease %s, want 15s", longest())
	}
	h.mustApply(&command.ConfirmShorterLease{SettingsRev: first})
	if longest() != 15*job.Second {
		t.Errorf("a stale ConfirmShorterLease changed the longest lease to %s", longest())
	}
	rev, events := h.machine.Settings().Rev, len(allFeedEvents(t, h.machine))
	h.mustApply(&command.ConfirmShorterLease{SettingsRev: rev})
	h.reopen()
	if longest() != 3*job.Second || h.machine.Settings().Rev != rev || len(allFeedEvents(t, h.machine)) != events {
		t.Errorf("after ConfirmShorterLease: got longest lease %s and settings %+v, want 3s with the same revision", longest(), h.machine.Settings())
	}
	h.setSetting("lease", int64(job.Minute))
	if longest() != job.Minute {
		t.Errorf("after extending the lease: got longest lease %s, want 1m", longest())
	}
}

func TestRestoreKeepsTheHigherDefaultRetentionSize(t *testing.T) {
	for backup, target := range map[int64]int64{1 << 30: 2 << 30, 2 << 30: 1 << 30} {
		source, h := newHarness(t, Config{}), newHarness(t, Config{})
		source.mustApply(&command.InitCluster{ClusterID: "source", DefaultRetentionBytes: backup})
		h.mustApply(&command.InitCluster{ClusterID: "target", DefaultRetentionBytes: target})
		if _, err := h.machine.InstallSnapshot(t.Context(), source.writeBackupFile(), SnapshotMarker{Index: 500, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		if got := h.machine.Settings().EffectiveSettings().RetentionBytes; got != 2<<30 {
			t.Errorf("restoring a default of %d over %d: got %d", backup, target, got)
		}
	}
}
