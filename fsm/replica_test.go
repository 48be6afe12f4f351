package fsm_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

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
			cfg := func(flush int) fsm.Config {
				return fsm.Config{MaxCachedJobs: 64, MaxKeyIndexBytes: 64 * flush, MaxDirtyJobs: flush, FlushInterval: 1}.WithMaxRequestLogBytes(4000)
			}
			model := machinetest.New(t, cfg(1000))
			replica := machinetest.New(t, cfg(40))
			replica.StopFlusher()
			replica.Kill()
			replica.ReopenAndReplay()
			third := machinetest.New(t, cfg(10))
			g := newLogGenerator(seed, model)
			model.SetSetting("attempt_log_size", 20<<10)
			for round := range 8 {
				g.applyRandomEntries(50)
				// The replica applies the entries in chunks and crashes at random. After a crash,
				// it applies the unflushed entries again.
				for range 3 {
					missing := model.AppliedEntries[replica.LastIndex:]
					n := g.rng.IntN(len(missing) + 1)
					results, err := replica.Machine.Apply(missing[:n])
					if err != nil {
						t.Fatal(err)
					}
					if want := model.ResultsByEntry[replica.LastIndex:][:n]; n > 0 && !reflect.DeepEqual(results, want) {
						t.Fatalf("entries after %d: got results %+v, want %+v", replica.LastIndex, results, want)
					}
					if g.rng.IntN(2) == 0 {
						replica.Flush()
					}
					if g.rng.IntN(2) == 0 {
						replica.Kill()
						replica.ReopenAndReplay()
					} else {
						replica.LastIndex, _ = replica.Machine.AppliedPosition()
					}
				}
				replica.Replay(model.AppliedEntries[replica.LastIndex:])
				// The third machine lags behind and sometimes catches up from a snapshot.
				if round%4 == 3 {
					model.Machine.StoreConfiguration(model.LastIndex, []byte("conf"))
					markSnapshot(model, model.LastIndex)
					path := filepath.Join(t.TempDir(), "snapshot")
					if _, err := model.Machine.CopyDatabaseTo(t.Context(), path); err != nil {
						t.Fatal(err)
					}
					if _, err := third.Machine.InstallSnapshot(t.Context(), path, fsm.SnapshotMarker{}); err != nil {
						t.Fatal(err)
					}
					third.LastIndex = model.LastIndex
				} else if round%4 != 2 {
					third.Replay(model.AppliedEntries[third.LastIndex:])
				}
				if round%4 == 2 {
					continue
				}
				compareReplicas(t, model, replica, third)
				if err := machinetest.InspectStrictly(t.Context(), model.Live().DB, model.LastIndex); err != nil {
					t.Fatalf("a backup of this state would be rejected: %v", err)
				}
			}
			t.Logf("rejections by code: %v", g.rejectionsByCode)
		})
	}
}

// compareReplicas applies a VerifyState command to all machines and compares their hashes and query
// results.
func compareReplicas(t *testing.T, harnesses ...*machinetest.Harness) {
	t.Helper()
	first := harnesses[0]
	want := first.VerifyAndHash()
	entry := first.AppliedEntries[len(first.AppliedEntries)-1]
	feed := machinetest.AllFeedEvents(t, first.Machine)
	for i, h := range harnesses[1:] {
		h.Now = first.Now
		if _, err := h.Machine.Apply([]fsm.Entry{entry}); err != nil {
			t.Fatal(err)
		}
		h.LastIndex = entry.Index
		if got := h.StateHashAt(entry.Index); !bytes.Equal(got, want) {
			t.Errorf("machine %d: got hash %x, want %x", i+1, got, want)
			diffTables(t, first, h)
			t.FailNow()
		}
		if got, want := latestDigest(h), latestDigest(first); got != want {
			t.Errorf("machine %d: got digest %+v, want %+v", i+1, got, want)
		}
		if !reflect.DeepEqual(h.Machine.Queues(), first.Machine.Queues()) {
			t.Errorf("machine %d: queues differ", i+1)
		}
		if got, want := h.Machine.Schedules(), first.Machine.Schedules(); !reflect.DeepEqual(got, want) {
			t.Errorf("machine %d: got schedules %+v, want %+v", i+1, got, want)
		}
		if got, want := h.Machine.Settings(), first.Machine.Settings(); !reflect.DeepEqual(got, want) {
			t.Errorf("machine %d: got settings %+v, want %+v", i+1, got, want)
		}
		if got, want := h.Machine.CountBatches(), first.Machine.CountBatches(); got != want {
			t.Errorf("machine %d: got batch counts %v, want %v", i+1, got, want)
		}
		if got := machinetest.AllFeedEvents(t, h.Machine); !reflect.DeepEqual(got, feed) {
			t.Errorf("machine %d: feeds differ: got %d events, want %d", i+1, len(got), len(feed))
		}
		for id := job.ID(1); id <= first.Machine.LastID(); id += 7 {
			x, err1 := first.Machine.Job(t.Context(), id)
			y, err2 := h.Machine.Job(t.Context(), id)
			if !errors.Is(err1, err2) || x != nil && (x.Rev != y.Rev || x.State != y.State) {
				t.Errorf("machine %d: job %d is %+v (%v), want %+v (%v)", i+1, id, y, err2, x, err1)
			}
		}
	}
}

// diffTables logs the first row that differs between two machines.
func diffTables(t *testing.T, a, b *machinetest.Harness) {
	t.Helper()
	for _, query := range integrity.ReplicatedRowQueries(a.Machine.SchemaVersion()) {
		dump := func(x *machinetest.Harness) (rows []string) {
			err := x.Live().DB.ForEachRow(t.Context(), query, func(r database.RowScanner) error {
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
