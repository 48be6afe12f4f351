package tables

import (
	"database/sql/driver"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/tinylib/msgp/msgp"
)

// This file maintains the indexes of package expiry, in the transaction that writes the rows.

const (
	sqlDeleteDependencies = "DELETE FROM open_dependencies WHERE job BETWEEN ? AND ?"
	sqlDeleteRunItems     = "DELETE FROM run_items WHERE run = ?"
	// In the table expiry, kind 2 is expiry.Run. The value held = 2 marks a child run that is deleted with
	// its parent, unless the parent is retried.
	sqlHoldChildRun     = "UPDATE expiry SET held = 2 WHERE kind = 2 AND id = ? AND +held = 0 AND (SELECT parent FROM runs WHERE runs.id = expiry.id) = ?"
	sqlReleaseChildRuns = "UPDATE expiry SET held = 0 WHERE kind = 2 AND +held = 2 AND id IN (SELECT id FROM runs WHERE parent = ?)"
	sqlAddDeletedParent = "INSERT OR IGNORE INTO deleted_parents (id) SELECT parent FROM runs WHERE parent = ? LIMIT 1"
)

func indexReferences(tx *database.Tx, kind expiry.Kind, id job.ID, namespace string, row msgp.Marshaler) error {
	doc, err := tx.Encode(row)
	if err != nil {
		return err
	}
	return expiry.AddReferences(tx, kind, id, namespace, doc)
}

// indexJobs updates the artifact references and open dependencies of the changed jobs, and deletes the
// steps of deleted and trimmed jobs. It is fastest if the changes are sorted by ID.
func indexJobs(tx *database.Tx, changes []jobChange) (err error) {
	var view expiry.ReferenceView
	for i := 0; i < len(changes) && err == nil; i++ {
		change := &changes[i]
		switch {
		case change.Row == nil:
			// One set of statements covers all deleted jobs with consecutive IDs.
			for i+1 < len(changes) && changes[i+1].Row == nil && changes[i+1].Key == changes[i].Key+1 {
				i++
			}
			err = unindexDeletedJobs(tx, change.Key, changes[i].Key)
		case change.Row.State.Terminal():
			err = errors.Join(
				replaceJobReferences(tx, view.Of(change.Row), change.MayExistOnDisk),
				indexDependencies(tx, change.Row),
			)
			if err == nil && change.Row.Trimmed {
				err = deleteStepRows(tx, change.Key, change.Key)
			}
		default:
			err = indexDependencies(tx, change.Row)
		}
	}
	return err
}

func unindexDeletedJobs(tx *database.Tx, first, last job.ID) error {
	return errors.Join(
		expiry.DeleteReferences(tx, expiry.Job, first, last),
		tx.Exec(sqlDeleteDependencies, int64(first), int64(last)),
		deleteStepRows(tx, first, last),
	)
}

// replaceJobReferences indexes a finished job. It removes the entries of earlier versions, which
// would otherwise accumulate with each retry.
func replaceJobReferences(tx *database.Tx, j *model.Job, mayBeIndexed bool) error {
	doc, err := tx.Encode(j)
	if err != nil {
		return err
	}
	if !j.Trimmed && !expiry.MayHaveDigests(doc) {
		return nil
	}

	if mayBeIndexed {
		if err := expiry.DeleteReferences(tx, expiry.Job, j.ID, j.ID); err != nil {
			return err
		}
	}
	return expiry.AddReferences(tx, expiry.Job, j.ID, j.Namespace, doc)
}

// indexDependencies records j's dependencies until j completes. A job that finished in another state
// still needs them, because a retry treats a deleted dependency as completed.
func indexDependencies(tx *database.Tx, j *model.Job) error {
	if j.DependsOn == nil {
		return nil
	}
	if j.State == job.Completed {
		return tx.Exec(sqlDeleteDependencies, int64(j.ID), int64(j.ID))
	}

	for i, id := range j.DependsOn.Jobs {
		n, err := tx.ExecCount("INSERT OR IGNORE INTO open_dependencies VALUES (?, ?)", int64(j.ID), int64(id))
		if err != nil {
			return err
		}
		if i == 0 && n == 0 {
			return nil // depends_on is immutable, so if its first ID is indexed, all are
		}
	}
	return nil
}

func indexRuns(tx *database.Tx, changes []rowcache.Change[job.ID, model.Run]) error {
	for _, c := range changes {
		if err := unindexRun(tx, c); err != nil {
			return err
		}
		if err := indexRun(tx, c.Row); err != nil {
			return err
		}
	}

	for _, c := range changes { // a second pass, because the child runs must be indexed first
		if err := holdChildRuns(tx, c.Row); err != nil {
			return err
		}
	}
	return nil
}

// unindexRun removes the index entries that a change makes obsolete.
func unindexRun(tx *database.Tx, change rowcache.Change[job.ID, model.Run]) (err error) {
	var wasFinished bool
	if change.MayExistOnDisk {
		wasFinished, err = expiry.Delete(tx, expiry.Run, change.Key)
		if err != nil {
			return err
		}
	}

	switch {
	case change.Row == nil:
		return errors.Join(
			tx.Exec(sqlAddDeletedParent, int64(change.Key)),
			tx.Exec(sqlDeleteRunItems, int64(change.Key)),
			expiry.DeleteReferences(tx, expiry.Run, change.Key, change.Key),
		)
	case wasFinished:
		// The run may have been retried, which can replace its children. Release them all, and let
		// holdChildRuns hold the current ones again once the run has finished.
		return tx.Exec(sqlReleaseChildRuns, int64(change.Key))
	}
	return nil
}

func indexRun(tx *database.Tx, r *model.Run) error {
	if r == nil || !r.State.Ended() {
		return nil
	}
	e := expiry.OfRun(r)
	if err := e.Insert(tx, expiry.Run); err != nil {
		return err
	}
	return indexReferences(tx, expiry.Run, r.ID, r.Namespace, r)
}

// holdChildRuns hides the current children of a finished run from sweeps, because they are kept as
// long as the run.
func holdChildRuns(tx *database.Tx, r *model.Run) (err error) {
	if r == nil || !r.State.Ended() {
		return nil
	}
	for i := 0; i < len(r.Steps) && err == nil; i++ {
		if child := r.Steps[i].Run; child != 0 {
			err = tx.Exec(sqlHoldChildRun, int64(child), int64(r.ID))
		}
	}
	return err
}

func indexRunItems(tx *database.Tx, changes []rowcache.Change[job.StepRef, model.RunItem]) error {
	for _, c := range changes {
		if c.Row == nil {
			continue
		}
		if err := indexRunItem(tx, c.Key.Run, c.Row); err != nil {
			return err
		}
	}
	return nil
}

// indexRunItem indexes an item's references under its run, which must already be stored.
func indexRunItem(tx *database.Tx, run job.ID, item *model.RunItem) error {
	doc, err := tx.Encode(item)
	if err != nil || !expiry.MayHaveDigests(doc) {
		return err
	}
	return tx.Query("SELECT namespace FROM runs WHERE id = ?", []int64{int64(run)}, func(row []driver.Value) error {
		namespace, _ := row[0].(string)
		return expiry.AddReferences(tx, expiry.Run, run, namespace, doc)
	})
}

func indexBatches(tx *database.Tx, changes []rowcache.Change[job.ID, model.Batch]) error {
	for _, c := range changes {
		if err := indexBatch(tx, c.Key, c.Row); err != nil {
			return err
		}
	}
	return nil
}

func indexBatch(tx *database.Tx, id job.ID, b *model.Batch) error {
	if _, err := expiry.Delete(tx, expiry.Batch, id); err != nil {
		return err
	}
	if b == nil {
		return expiry.DeleteReferences(tx, expiry.Batch, id, id)
	}

	if b.State.Ended() {
		e := expiry.OfBatch(b)
		if err := e.Insert(tx, expiry.Batch); err != nil {
			return err
		}
	}
	return indexReferences(tx, expiry.Batch, id, b.Namespace, b)
}
