package fsm

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// kill simulates a crash by closing the machine without a final flush.
func (ha *harness) kill() {
	ha.t.Helper()
	if err := ha.machine.Close(); err != nil {
		ha.t.Error(err)
	}
	ha.stopFlusher = func() {}
	ha.machine = nil
}

// reopenAndReplay reopens the database after a call to ha.kill, and sets ha.lastIndex to the
// database's applied index. Despite its name, it replays nothing. The caller must apply the entries
// that were lost.
func (ha *harness) reopenAndReplay() {
	ha.t.Helper()
	m, err := Open(context.Background(), ha.cfg)
	if err != nil {
		ha.t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- m.Run(context.Background()) }()
	ha.machine = m
	ha.stopFlusher = func() {
		if err := m.flushNow(flushOptions{fsync: true, evenIfUnchanged: true}); err != nil {
			ha.t.Error(err)
		}
		if err := m.Close(); err != nil {
			ha.t.Error(err)
		}
		if err := <-done; !errors.Is(err, job.ErrClosed) {
			ha.t.Errorf("run: %v", err)
		}
	}
	ha.lastIndex, _ = m.AppliedPosition()
}

// allFeedEvents returns all retained events, without their job rows.
func allFeedEvents(t testing.TB, m *Machine) []model.Event {
	t.Helper()
	s := m.Feed().Subscribe(m.Feed().OldestCursor())
	var all []model.Event
	for s.Cursor().Less(m.Feed().LastEvent()) {
		before := s.Cursor()
		events, err := s.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if s.Cursor() == before {
			break
		}
		all = append(all, eventsWithoutJobRows(events)...)
	}
	return all
}

// These flags select the random logs for TestReplicasConverge. For example, -seeds 100 replays 100
// logs, which takes minutes.
var (
	firstSeed = flag.Uint64("seed", 0, "seed of the first random log")
	seedCount = flag.Uint64("seeds", testenv.NormalOrLong[uint64](1, 4), "number of random logs to replay")
)

// TestReplicasConverge replays a random log on machines that flush, crash, restart and install
// snapshots at different times. Their results, hashes, rows and event feeds must be identical.
func TestReplicasConverge(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			cfg := func(flush int) Config {
				return Config{MaxCachedJobs: 64, MaxKeyIndexBytes: 64 * flush, maxRequestLogBytes: 4000, MaxDirtyJobs: flush, FlushInterval: 1}
			}
			model := newHarness(t, cfg(1000))
			replica := newHarness(t, cfg(40))
			replica.stopFlusher()
			replica.kill()
			replica.reopenAndReplay()
			third := newHarness(t, cfg(10))
			g := newLogGenerator(seed, model)
			model.setSetting("attempt_log_size", 20<<10)
			for round := range 8 {
				g.applyRandomEntries(50)
				// The replica applies the entries in chunks and crashes at random. After a crash,
				// it applies the unflushed entries again.
				for range 3 {
					missing := model.appliedEntries[replica.lastIndex:]
					n := g.rng.IntN(len(missing) + 1)
					results, err := replica.machine.Apply(missing[:n])
					if err != nil {
						t.Fatal(err)
					}
					if want := model.resultsByEntry[replica.lastIndex:][:n]; n > 0 && !reflect.DeepEqual(results, want) {
						t.Fatalf("entries after %d: got results %+v, want %+v", replica.lastIndex, results, want)
					}
					if g.rng.IntN(2) == 0 {
						replica.flush()
					}
					if g.rng.IntN(2) == 0 {
						replica.kill()
						replica.reopenAndReplay()
					} else {
						replica.lastIndex, _ = replica.machine.AppliedPosition()
					}
				}
				replica.replay(model.appliedEntries[replica.lastIndex:])
				// The third machine lags behind and sometimes catches up from a snapshot.
				if round%4 == 3 {
					model.machine.StoreConfiguration(model.lastIndex, []byte("conf"))
					model.markSnapshot(model.lastIndex)
					path := filepath.Join(t.TempDir(), "snapshot")
					if _, err := model.machine.CopyDatabaseTo(t.Context(), path); err != nil {
						t.Fatal(err)
					}
					if _, err := third.machine.InstallSnapshot(t.Context(), path, SnapshotMarker{}); err != nil {
						t.Fatal(err)
					}
					third.lastIndex = model.lastIndex
				} else if round%4 != 2 {
					third.replay(model.appliedEntries[third.lastIndex:])
				}
				if round%4 == 2 {
					continue
				}
				compareReplicas(t, model, replica, third)
				if err := inspectStrictly(t.Context(), model.machine.liveStore.DB, model.lastIndex); err != nil {
					t.Fatalf("a backup of this state would be rejected: %v", err)
				}
			}
			t.Logf("rejections by code: %v", g.rejectionsByCode)
		})
	}
}

// compareReplicas applies a VerifyState command to all machines and compares their hashes and query
// results.
func compareReplicas(t *testing.T, harnesses ...*harness) {
	t.Helper()
	first := harnesses[0]
	want := first.verifyAndHash()
	entry := first.appliedEntries[len(first.appliedEntries)-1]
	feed := allFeedEvents(t, first.machine)
	for i, h := range harnesses[1:] {
		h.now = first.now
		if _, err := h.machine.Apply([]Entry{entry}); err != nil {
			t.Fatal(err)
		}
		h.lastIndex = entry.Index
		if got := h.stateHashAt(entry.Index); !bytes.Equal(got, want) {
			t.Errorf("machine %d: got hash %x, want %x", i+1, got, want)
			diffTables(t, first, h)
			t.FailNow()
		}
		if got, want := h.digest(), first.digest(); got != want {
			t.Errorf("machine %d: got digest %+v, want %+v", i+1, got, want)
		}
		if !reflect.DeepEqual(h.machine.Queues(), first.machine.Queues()) {
			t.Errorf("machine %d: queues differ", i+1)
		}
		if got, want := h.machine.Schedules(), first.machine.Schedules(); !reflect.DeepEqual(got, want) {
			t.Errorf("machine %d: got schedules %+v, want %+v", i+1, got, want)
		}
		if got, want := h.machine.Settings(), first.machine.Settings(); !reflect.DeepEqual(got, want) {
			t.Errorf("machine %d: got settings %+v, want %+v", i+1, got, want)
		}
		if got, want := h.machine.CountBatches(), first.machine.CountBatches(); got != want {
			t.Errorf("machine %d: got batch counts %v, want %v", i+1, got, want)
		}
		if got := allFeedEvents(t, h.machine); !reflect.DeepEqual(got, feed) {
			t.Errorf("machine %d: feeds differ: got %d events, want %d", i+1, len(got), len(feed))
		}
		for id := job.ID(1); id <= first.machine.state.LastIssuedID; id += 7 {
			x, err1 := first.machine.Job(t.Context(), id)
			y, err2 := h.machine.Job(t.Context(), id)
			if !errors.Is(err1, err2) || x != nil && (x.Rev != y.Rev || x.State != y.State) {
				t.Errorf("machine %d: job %d is %+v (%v), want %+v (%v)", i+1, id, y, err2, x, err1)
			}
		}
	}
}

// diffTables logs the first row that differs between two machines.
func diffTables(t *testing.T, a, b *harness) {
	t.Helper()
	for _, query := range integrity.ReplicatedRowQueries(a.machine.SchemaVersion()) {
		dump := func(x *harness) (rows []string) {
			err := x.machine.liveStore.DB.ForEachRow(t.Context(), query, func(r database.RowScanner) error {
				cols, err := r.Columns()
				if err != nil {
					return err
				}
				values := make([]any, len(cols))
				for i := range values {
					values[i] = new(any)
				}
				if err := r.Scan(values...); err != nil {
					return err
				}
				var line strings.Builder
				for i := range values {
					line.WriteString(fmt.Sprintf(" %s=%q", cols[i], fmt.Sprint(*values[i].(*any))))
				}
				rows = append(rows, line.String())
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			return rows
		}
		x, y := dump(a), dump(b)
		for i := range max(len(x), len(y)) {
			switch {
			case i >= len(x), i >= len(y):
				t.Logf("%s: row counts differ: %d and %d", query, len(x), len(y))
				return
			case x[i] != y[i]:
				t.Logf("%s:\n%.600s\n%.600s", query, x[i], y[i])
				return
			}
		}
	}
}
