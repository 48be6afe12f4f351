package simulation

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
)

// replica is a follower's state machine. It has no background flusher, so its behavior depends only
// on the seed and the log.
type replica struct {
	t       *testing.T
	name    string
	cfg     fsm.Config
	machine *fsm.Machine
	log     []*logRecord
	// nextRecordIndex is the index in the log slice of the next record to apply.
	nextRecordIndex int
}

func newReplica(t *testing.T, name string, cfg fsm.Config, log []*logRecord) *replica {
	cfg.Dir = t.TempDir()
	r := &replica{t: t, name: name, cfg: cfg, log: log}
	r.open()
	return r
}

// checkReplicas applies the log to two replicas. For every entry, each replica must produce the
// same outcome as the leader. At every verification, it must also have the same state hash as the
// leader.
//
// The first replica has tiny caches and flushes often, so it reads most rows back from SQLite. The
// second keeps its rows in memory, falls behind, and catches up by installing snapshots of the
// first. Both crash at random, and then reapply the entries whose changes they had not flushed.
func checkReplicas(t *testing.T, seed uint64, log []*logRecord) {
	rnd := rand.New(rand.NewPCG(seed, 2))
	evicting := newReplica(t, "evicting", fsm.Config{
		MaxJobCacheBytes: 1, MaxLogCacheBytes: 1, MaxEventRingBytes: 1, MaxDirtyJobs: 4 << rnd.IntN(4),
	}, log)
	defer evicting.close()
	lagging := newReplica(t, "lagging", fsm.Config{}, log)
	defer lagging.close()
	for end := 0; end < len(log); {
		end = min(len(log), end+1+rnd.IntN(40))
		evicting.applyUntil(end)
		time.Sleep(time.Duration(rnd.IntN(100)) * time.Millisecond) // vary the timing, because flushes adapt to the write rate
		switch n := rnd.IntN(100); {
		case n < 3:
			evicting.crashAndReopen()
		case n < 4:
			lagging.crashAndReopen()
		case n < 6:
			lagging.installFrom(evicting)
		case n < 10:
			lagging.applyUntil(end)
			lagging.must(lagging.machine.Flush(t.Context()))
		case n < 20:
			lagging.applyUntil(end)
		case n < 70:
			evicting.must(evicting.machine.Flush(t.Context()))
		}
	}
	evicting.applyUntil(len(log))
	lagging.applyUntil(len(log))
}

// recomputeOutcomes fills in the results and hashes of a saved log. The original leader is not
// available, so it computes them with a replica that never crashes or evicts rows.
func recomputeOutcomes(t *testing.T, log []*logRecord) {
	r := newReplica(t, "reference", fsm.Config{}, log)
	defer r.close()
	for _, rec := range log {
		rec.applyOutcome = r.apply(rec)
		if rec.Data == nil {
			continue
		}
		entry, err := command.Decode(rec.Data)
		r.must(err)
		if slices.ContainsFunc(entry.Items, func(it command.Item) bool { return it.Command.Kind() == command.KindVerifyState }) {
			rec.stateHash = r.stateHashAt(rec.Index)
		}
	}
}

func (r *replica) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatalf("%s replica: %v", r.name, err)
	}
}

// open opens the database and positions the replica after the last entry that the database has
// applied.
func (r *replica) open() {
	m, err := fsm.Open(r.t.Context(), r.cfg)
	r.must(err)
	r.machine = m
	r.seekToApplied()
}

func (r *replica) seekToApplied() {
	applied, _ := r.machine.AppliedPosition()
	r.nextRecordIndex = findRecord(r.log, applied+1)
}

func (r *replica) close() { r.must(r.machine.Close()) }

// crashAndReopen simulates a crash, which loses all unflushed changes.
func (r *replica) crashAndReopen() {
	r.close()
	r.open()
}

// installFrom replaces the database with a snapshot of a replica that is further ahead.
func (r *replica) installFrom(source *replica) {
	if source.nextRecordIndex <= r.nextRecordIndex {
		return
	}
	index, term := source.machine.AppliedPosition()
	source.must(source.machine.MarkSnapshot(r.t.Context(), fsm.SnapshotMarker{Index: index, Term: term}))
	path := filepath.Join(r.cfg.Dir, "received.db")
	_, err := source.machine.CopyDatabaseTo(r.t.Context(), path)
	source.must(err)
	_, err = r.machine.InstallSnapshot(r.t.Context(), path, fsm.SnapshotMarker{})
	r.must(err)
	r.seekToApplied()
}

// applyUntil applies the records up to but not including the given position, and compares each
// outcome with the leader's outcome.
func (r *replica) applyUntil(end int) {
	for ; r.nextRecordIndex < end; r.nextRecordIndex++ {
		rec := r.log[r.nextRecordIndex]
		got := r.apply(rec)
		if !reflect.DeepEqual(got.results, rec.results) {
			r.t.Fatalf("entry %d returned\n%+v on the %s replica, but\n%+v on the leader\nentry: %s\n%s",
				rec.Index, got.results, r.name, rec.results, describeRecord(rec), r.describeRowDifferences())
		}
		if got.changeDigest != rec.changeDigest {
			r.t.Fatalf("entry %d produced different events or rows on the %s replica than on the leader\nentry: %s\n%s",
				rec.Index, r.name, describeRecord(rec), r.describeRowDifferences())
		}
		if rec.stateHash != "" && r.stateHashAt(rec.Index) != rec.stateHash {
			r.t.Fatalf("after entry %d the rows of the %s replica differ from the leader's\n%s", rec.Index, r.name, r.describeRowDifferences())
		}
	}
}

func (r *replica) apply(rec *logRecord) applyOutcome {
	if rec.SnapshotPath != "" {
		path := filepath.Join(r.cfg.Dir, "received.db")
		r.must(copyFile(rec.SnapshotPath, path))
		_, err := r.machine.InstallSnapshot(r.t.Context(), path, fsm.SnapshotMarker{})
		r.must(err)
		return applyOutcome{}
	}
	out, err := applyLogRecord(r.machine, rec)
	if err != nil {
		r.t.Fatalf("apply entry %d on the %s replica: %v", rec.Index, r.name, err)
	}
	return out
}

func (r *replica) stateHashAt(index uint64) string {
	hash, err := r.machine.WaitForStateHash(r.t.Context(), index)
	if err != nil {
		r.t.Fatalf("verify the %s replica after entry %d: %v", r.name, index, err)
	}
	return hex.EncodeToString(hash)
}

// describeRowDifferences helps to diagnose a divergence. It compares r with a reference replica
// that applied the same entries without interruption, and lists the first jobs, runs and batches
// whose encodings differ.
func (r *replica) describeRowDifferences() string {
	reference := newReplica(r.t, "reference", fsm.Config{}, r.log)
	defer reference.close()
	var ids []job.ID
	for _, rec := range r.log[:r.nextRecordIndex+1] {
		before := reference.machine.LastID()
		reference.apply(rec)
		for id := before + 1; rec.SnapshotPath == "" && id <= reference.machine.LastID(); id++ { // ignore restores, which advance LastID without creating rows for the skipped IDs
			ids = append(ids, id)
		}
	}
	var b []byte
	for _, id := range ids {
		if len(b) >= 4000 {
			break
		}
		if got, want := r.encodedRow(id), reference.encodedRow(id); !bytes.Equal(got, want) {
			same := 0
			for same < min(len(got), len(want)) && got[same] == want[same] {
				same++
			}
			from := max(0, same-20)
			b = fmt.Appendf(b, "row %d differs at byte %d:\n  %.120q on the %s replica\n  %.120q on a reference replica\n", id, same, got[from:], r.name, want[from:])
		}
	}
	return string(b)
}

// encodedRow returns the encoding of the job, run or batch with the given ID, or nil.
func (r *replica) encodedRow(id job.ID) (b []byte) {
	ctx := r.t.Context()
	if j, err := r.machine.Job(ctx, id); err == nil {
		b, _ = j.MarshalMsg(nil)
	} else if run, err := r.machine.WorkflowRun(ctx, id); err == nil {
		b, _ = run.MarshalMsg(nil)
	} else if batch, err := r.machine.Batch(ctx, id); err == nil {
		b, _ = batch.MarshalMsg(nil)
	}
	return b
}
