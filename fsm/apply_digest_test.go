package fsm

import (
	"math"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (ha *harness) digest() Digest { return ha.machine.Digest(math.MaxUint64) }

// TestDigest checks when digests match and when they differ. TestReplicasConverge checks that
// digests stay equal after flushes, restarts and snapshots.
func TestDigest(t *testing.T) {
	t.Parallel()
	keyed := submitCommand(func(s *model.Spec) { s.IdempotencyKey = "key" })
	t.Run("a corrupted idempotency key causes a permanent mismatch", func(t *testing.T) {
		intact, damaged := newHarness(t, Config{}), newHarness(t, Config{})
		both := func(c command.Command) (equal bool) {
			intact.mustApply(c)
			damaged.mustApply(c)
			return intact.digest() == damaged.digest()
		}
		both(keyed)
		damaged.close()
		execSQLOnFile(t, firstGenerationDBPath(damaged.cfg.Dir), "DELETE FROM key_changes")
		damaged.open()
		if !both(submitCommand(nil)) {
			t.Error("the digests differ before the corrupted key is used")
		}
		if both(keyed) || both(&command.TrimFeed{}) {
			t.Error("the digests are equal after the corrupted key was used")
		}
	})
	t.Run("a snapshot marker does not change the digest", func(t *testing.T) {
		h := newHarness(t, Config{})
		want := h.digest()
		h.markSnapshot(h.lastIndex + 5)
		h.reopen()
		if got := h.digest(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
	t.Run("a restore clears the digest", func(t *testing.T) {
		source, target := newHarness(t, Config{}), newHarness(t, Config{})
		source.mustApply(keyed)
		if _, err := target.machine.InstallSnapshot(t.Context(), source.writeBackupFile(), SnapshotMarker{Index: 10, Term: 1}); err != nil {
			t.Fatal(err)
		}
		if got := target.digest(); got != (Digest{}) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestDigestHistory(t *testing.T) {
	t.Parallel()
	var m Machine
	const last = 2 * (2*minDigestsKept + 1)
	for index := uint64(2); index <= last; index += 2 {
		m.digests.add(Digest{Index: index}, nil)
	}
	const oldest = last - 2*minDigestsKept
	for index, want := range map[uint64]uint64{last + 7: last, last - 1: last - 2, oldest: oldest, oldest - 1: 0} {
		if got := m.Digest(index).Index; got != want {
			t.Errorf("Digest(%d) has index %d, want %d", index, got, want)
		}
	}
}

// BenchmarkDigest measures the digest computation alone, for comparison with BenchmarkApply. Like
// that benchmark, it processes three results and three events per job.
func BenchmarkDigest(b *testing.B) {
	meta, events := new(metaRow), make([]model.Event, 3*jobsPerEntry)
	for i := range events {
		events[i].Row = new(model.Job)
	}
	results := make([]command.Result, len(events))
	for b.Loop() {
		meta.extendDigest(&Entry{Term: 1}, results, events)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*jobsPerEntry), "ns/job")
}
