package simulation

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

// checkArchive stops the cluster, and checks that each range of its continuous backup reproduces the
// last state hash that the cluster computed in that range.
func (e *episode) checkArchive() {
	store, err := objectstore.Open(e.backupTo)
	if err != nil {
		e.t.Fatal(err)
	}
	e.awaitArchive(store)
	e.checkConvergence()
	ranges := e.awaitArchive(store)
	e.stop()
	for i, r := range ranges {
		want, at := e.lastVerification(r)
		if want == nil {
			if i == len(ranges)-1 {
				e.failf("the newest range of the continuous backup has no verification: %+v", r)
			}
			continue
		}
		path := filepath.Join(e.t.TempDir(), "restored")
		if info, err := archive.Restore(e.t.Context(), path, archive.Config{Store: store, At: at}); err != nil {
			e.failf("restore the continuous backup to %s: %v", at, err)
		} else if hex.EncodeToString(fsmtest.BackupStateHash(e.t, path)) != want.stateHash {
			e.failf("%s restores to index %d, and differs from the live state at index %d", at, info.AppliedIndex, want.Index)
		}
	}
}

func (e *episode) awaitArchive(store objectstore.Store) (ranges []archive.Range) {
	index := e.log.lastIndex()
	e.cluster.Eventually("the continuous backup to catch up", func() (err error) {
		ranges, err = archive.Ranges(e.t.Context(), store, nil)
		if err == nil && ranges[len(ranges)-1].LastIndex < index {
			err = fmt.Errorf("index %d is not in %+v", index, ranges)
		}
		return err
	})
	return ranges
}

// lastVerification returns the last verification in r that a time can select, and that time. A time
// selects only the last entry of its millisecond.
func (e *episode) lastVerification(r archive.Range) (*logRecord, job.Time) {
	var next job.Time
	for _, rec := range slices.Backward(e.log.records[findRecord(e.log.records, r.FirstIndex+1):]) {
		entry, err := command.Decode(rec.Data)
		if err != nil {
			continue // a restore
		}
		if rec.stateHash != "" && rec.Index <= r.LastIndex && entry.LeaderTime != next {
			return rec, entry.LeaderTime
		}
		next = entry.LeaderTime
	}
	return nil, 0
}
