package tables

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// When jobs end soon after they were submitted, those that a flush finds open have ended before
// the next one, and a row with its entries in the indexes would have been written to be deleted.
// So such a young job is stored with all others in a few rows of a table that nobody queries.
// It stays dirty, and the next flush writes its row, if it still needs one.
//
// Queries miss young jobs: whoever must see everything calls Flush, which leaves none. After a
// crash they are read back as dirty.

// stagedRowBytes is about how large the rows are.
const stagedRowBytes = 64 << 10

// shouldStage reports whether the jobs that are open and have no row yet shall stay young: when
// at least as many have ended since the last flush.
func (t *JobTable) shouldStage() bool {
	open, ended := 0, 0
	t.EachDirty(func(c jobChange) {
		switch {
		case c.Row == nil:
		case c.Row.State.Terminal():
			ended++
		case !c.Stored:
			open++
		}
	})
	return open > 0 && ended >= open
}

// isStageable is for jobs that no flush has seen before.
func (t *JobTable) isStageable(x *job.Job) bool {
	return x.ID > t.staging.lastFlushedID && !x.State.Terminal() && record.SpecSize(x.Spec) < segment.MaxJobBytes
}

// stagingWriter replaces the staged jobs of the previous flush with those of the current one.
type stagingWriter struct {
	active        bool   // the last flush has staged jobs
	lastFlushedID job.ID // the highest ID at the last flush
	hasRows       bool   // the table is not empty
	rowCount      int64  // written by the current flush
	docs          []byte
}

// HasStaged reports whether SQLite has jobs that queries cannot find yet. Only the flusher calls it.
func (t *JobTable) HasStaged() bool { return t.staging.active }

// begin removes those of the flush before, which are among the jobs of this one.
func (w *stagingWriter) begin(tx *database.Tx) error {
	if !w.hasRows {
		return nil
	}
	w.hasRows, w.rowCount = false, 0
	return tx.Exec("DELETE FROM young")
}

func (w *stagingWriter) add(tx *database.Tx, j *job.Job) (err error) {
	if w.docs, err = j.MarshalMsg(w.docs); err != nil {
		return fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	if len(w.docs) < stagedRowBytes {
		return nil
	}
	return w.finish(tx)
}

// finish writes what was added since the last row.
func (w *stagingWriter) finish(tx *database.Tx) error {
	if len(w.docs) == 0 {
		return nil
	}
	w.docs = record.AppendChecksum(w.docs)
	w.rowCount++
	err := tx.Exec("INSERT INTO young (id, doc) VALUES (?, ?)", w.rowCount, w.docs)
	w.hasRows, w.docs = true, w.docs[:0]
	return err
}

// loadStaged reads the young jobs into memory, from where the next flush takes them.
func (t *JobTable) loadStaged(ctx context.Context, lastID job.ID) error {
	t.staging.lastFlushedID = lastID
	if t.db.Version() < schema.StagedJobs {
		return nil
	}
	return t.db.EachRow(ctx, "SELECT id, doc FROM young ORDER BY id", func(r database.Row) error {
		var id int64
		doc, err := r.ScanDoc(&id)
		for err == nil && len(doc) > 0 {
			j := new(job.Job)
			if doc, err = j.UnmarshalMsg(doc); err == nil && j.Spec == nil {
				err = record.ErrNoSpec
			}
			if err == nil {
				t.Insert(j.ID, j)
			}
		}
		t.staging.hasRows, t.staging.active = true, true
		return err
	})
}
