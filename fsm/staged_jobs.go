package fsm

import (
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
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
func (j *jobTable) shouldStage() bool {
	open, ended := 0, 0
	j.EachDirty(func(c jobChange) {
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
func (j *jobTable) isStageable(x *job.Job) bool {
	return x.ID > j.lastFlushedID && !x.State.Terminal() && record.SpecSize(x.Spec) < maxPackedJobBytes
}

// stagingWriter writes the young jobs of a flush in place of those of the one before.
type stagingWriter struct {
	put, clear *statement // nil before there is the table
	hasRows    bool       // the table has rows
	rowCount   int64      // rows of this flush
	docs       []byte
}

// begin removes those of the flush before, which are among the jobs of this one.
func (w *stagingWriter) begin(s *store, version int) error {
	if version < schema.StagedJobs {
		return nil
	}
	if w.put == nil {
		err := s.stmts.prepareAll(context.Background(), s.raw, []statementSpec{
			{&w.put, "INSERT INTO young (id, doc) VALUES (?, ?)"}, {&w.clear, "DELETE FROM young"},
		})
		if err != nil {
			return err
		}
	}
	if !w.hasRows {
		return nil
	}
	w.hasRows, w.rowCount = false, 0
	return w.clear.exec()
}

func (w *stagingWriter) add(j *job.Job) (err error) {
	if w.docs, err = j.MarshalMsg(w.docs); err != nil {
		return fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	if len(w.docs) < stagedRowBytes {
		return nil
	}
	return w.finish()
}

// finish writes what was added since the last row.
func (w *stagingWriter) finish() error {
	if len(w.docs) == 0 {
		return nil
	}
	w.docs = record.AppendChecksum(w.docs)
	w.rowCount++
	err := w.put.exec(w.rowCount, w.docs)
	w.hasRows, w.docs = true, w.docs[:0]
	return err
}

// checkNoStagedJobs refuses a backup with young jobs: none is made with them.
func (s *dbView) checkNoStagedJobs(ctx context.Context) error {
	if s.version < schema.StagedJobs {
		return nil
	}
	return s.each(ctx, "SELECT id FROM young", func(resultRow) error {
		return errors.New("it has jobs outside of their table")
	})
}

// loadStagedJobs reads the young jobs into memory, from where the next flush takes them.
func (s *store) loadStagedJobs(ctx context.Context, to *jobTable) error {
	if s.version < schema.StagedJobs {
		return nil
	}
	return s.eachRow(ctx, "SELECT id, doc FROM young ORDER BY id", func(r resultRow) error {
		var id int64
		doc, err := r.scanDoc(&id)
		for err == nil && len(doc) > 0 {
			j := new(job.Job)
			if doc, err = j.UnmarshalMsg(doc); err == nil && j.Spec == nil {
				err = record.ErrNoSpec
			}
			if err == nil {
				to.Insert(j.ID, j)
			}
		}
		s.staging.hasRows, to.hasStaged = true, true
		return err
	})
}
