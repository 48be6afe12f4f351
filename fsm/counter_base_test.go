package fsm_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestNextCounterBase(t *testing.T) {
	next := func(known uint64, now time.Time) uint64 {
		t.Helper()
		base, err := fsm.NextCounterBase(known, now)
		if err != nil || base <= known || model.RaftGroupOf(job.ID(base)) != 0 {
			t.Fatalf("NextCounterBase(%d, %s) = %d, %v", known, now, base, err)
		}
		return base
	}
	const perSecond = 200_000
	for _, year := range []int{1970, 2000, 2027, 2051, 2060, 9999} {
		now := time.Date(year, 6, 1, 0, 0, 0, 0, time.UTC)
		first := next(1000, now)
		if first < 1000+fsm.MinCounterBaseJump {
			t.Errorf("year %d: base %d is too close to the known index", year, first)
		}
		if second := next(1000, now.Add(time.Second)); second <= first+perSecond {
			t.Errorf("year %d: two restores of one backup start too close together, at %d and %d", year, first, second)
		}
		next(fsm.MaxRestorableID, now)
	}

	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	first := next(1000, now)
	repeated := next(first+10, now.Add(time.Second))
	if old := next(1000, now.Add(2*time.Second)); old <= repeated+perSecond {
		t.Errorf("an old backup starts at %d after a repeated recovery reached %d", old, repeated)
	}
	if behind := next(first, now.Add(-time.Hour)); behind < first+fsm.MinCounterBaseJump {
		t.Errorf("with a slow clock: base %d is too close to the known index %d", behind, first)
	}
	_, err := fsm.NextCounterBase(fsm.MaxRestorableID+1, now)
	machinetest.WantCode(t, err, "ids_exhausted")
}

func TestRecoveredInit(t *testing.T) {
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "old"})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	cursor := h.Machine.Feed().LastEvent()

	const base = 1 << 42
	h.LastIndex = base - 1
	h.MustApply(&command.InitCluster{ClusterID: "new", PreviousClusterID: "old", AfterRecovery: true})
	h.Reopen()

	_, err := h.Machine.Feed().Subscribe(cursor).Next(t.Context())
	machinetest.WantCode(t, err, "events_trimmed")
	problem, _ := errors.AsType[*job.Error](err)
	resume, err := job.ParseEventID(strings.TrimPrefix(problem.Hint, "reload the current state, then resume after event "))
	if err == nil {
		_, err = h.Machine.Feed().Subscribe(resume).Poll(t.Context())
	}
	if err != nil {
		t.Errorf("following the hint %q: %v", problem.Hint, err)
	}
	events, err := h.Machine.Feed().SubscribeIncludingTrimmed(job.EventID{}, job.JobSubmitted).Poll(t.Context())
	if err != nil || len(events) != 1 || events[0].Job != id {
		t.Errorf("trigger subscription returned %v, %v; want the submission of job %d", events, err, id)
	}
	if row := h.Machine.Settings(); row.RestoreDelayDuration != row.EffectiveSettings().Lease {
		t.Errorf("dispatch is delayed for %s, want one lease", row.RestoreDelayDuration)
	}
	fresh := h.MustApply(machinetest.SubmitCommand(nil)).Job
	if fresh <= base {
		t.Errorf("new ID %d is not above the base", fresh)
	}
	for id, want := range map[job.ID]uint64{id: base, fresh: 2} {
		h.Dispatch(id)
		if j, err := h.Machine.Job(t.Context(), id); err != nil || j.Rev != want {
			t.Errorf("job %d: %+v, %v; want revision %d", id, j, err, want)
		}
	}
}

func TestRecoveryAndRestoreRecordOriginOfAttempts(t *testing.T) {
	source := machinetest.New(t, fsm.Config{})
	source.MustApply(&command.InitCluster{ClusterID: "first"})
	source.MustApply(&command.InitCluster{ClusterID: "recovered", PreviousClusterID: "first", AfterRecovery: true})
	source.Reopen()
	if got := source.Machine.Settings().FormerClusterIDs; !slices.Equal(got, []string{"first"}) {
		t.Errorf("after the recovery: got former clusters %q, want first", got)
	}
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.InitCluster{ClusterID: "target"})
	restore := func(from *machinetest.Harness, index uint64) *model.SettingsRow {
		t.Helper()
		if _, err := h.Machine.InstallSnapshot(t.Context(), from.WriteBackupFile(), fsm.SnapshotMarker{Index: index, Term: 1, Configuration: []byte("conf")}); err != nil {
			t.Fatal(err)
		}
		return h.Machine.Settings()
	}
	if got := restore(h, 500); got.ForeignRestoreIndex != 0 {
		t.Errorf("after restoring the cluster's own backup: got foreign restore index %d, want 0", got.ForeignRestoreIndex)
	}
	if got := restore(source, 1000); got.ForeignRestoreIndex != 1000 || len(got.FormerClusterIDs) > 0 {
		t.Errorf("after restoring another cluster's backup: got %+v, want foreign restore index 1000 and no former clusters", got)
	}
	// This backup has the cluster's own ID, but still contains the other cluster's attempts.
	if got := restore(h, 2000); got.ForeignRestoreIndex != 1000 {
		t.Errorf("after restoring a later backup: got foreign restore index %d, want 1000", got.ForeignRestoreIndex)
	}
}
