package fsm_test

import (
	"math"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func latestDigest(ha *machinetest.Harness) fsm.Digest { return ha.Machine.Digest(math.MaxUint64) }

// TestDigest checks when digests match and when they differ. TestReplicasConverge checks that
// digests stay equal after flushes, restarts and snapshots.
func TestDigest(t *testing.T) {
	t.Parallel()
	keyed := machinetest.SubmitCommand(func(s *model.Spec) { s.IdempotencyKey = "key" })
	t.Run("a corrupted idempotency key causes a permanent mismatch", func(t *testing.T) {
		intact, damaged := machinetest.New(t, fsm.Config{}), machinetest.New(t, fsm.Config{})
		both := func(c command.Command) (equal bool) {
			intact.MustApply(c)
			damaged.MustApply(c)
			return latestDigest(intact) == latestDigest(damaged)
		}
		both(keyed)
		damaged.Close()
		machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(damaged.Config.Dir), "DELETE FROM key_changes")
		damaged.Open()
		if !both(machinetest.SubmitCommand(nil)) {
			t.Error("the digests differ before the corrupted key is used")
		}
		if both(keyed) || both(&command.TrimFeed{}) {
			t.Error("the digests are equal after the corrupted key was used")
		}
	})
	t.Run("a snapshot marker does not change the digest", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		want := latestDigest(h)
		markSnapshot(h, h.LastIndex+5)
		h.Reopen()
		if got := latestDigest(h); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
	t.Run("a restore clears the digest", func(t *testing.T) {
		source, target := machinetest.New(t, fsm.Config{}), machinetest.New(t, fsm.Config{})
		source.MustApply(keyed)
		if _, err := target.Machine.InstallSnapshot(t.Context(), source.WriteBackupFile(), fsm.SnapshotMarker{Index: 10, Term: 1}); err != nil {
			t.Fatal(err)
		}
		if got := latestDigest(target); got != (fsm.Digest{}) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestDigestHistory(t *testing.T) {
	t.Parallel()
	var m fsm.Machine
	const last = 2 * (2*fsm.MinDigestsKept + 1)
	for index := uint64(2); index <= last; index += 2 {
		m.AddDigest(fsm.Digest{Index: index})
	}
	const oldest = last - 2*fsm.MinDigestsKept
	for index, want := range map[uint64]uint64{last + 7: last, last - 1: last - 2, oldest: oldest, oldest - 1: 0} {
		if got := m.Digest(index).Index; got != want {
			t.Errorf("Digest(%d) has index %d, want %d", index, got, want)
		}
	}
}

// BenchmarkDigest measures the digest computation alone, for comparison with BenchmarkApply. Like
// that benchmark, it processes three results and three events per job.
func BenchmarkDigest(b *testing.B) {
	meta, events := new(fsm.MetaRow), make([]model.Event, 3*jobsPerEntry)
	for i := range events {
		events[i].Row = new(model.Job)
	}
	results := make([]command.Result, len(events))
	for b.Loop() {
		meta.ExtendDigest(&fsm.Entry{Term: 1}, results, events)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*jobsPerEntry), "ns/job")
}
