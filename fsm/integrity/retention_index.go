package integrity

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/tinylib/msgp/msgp"
)

// retentionIndexCheck compares the indexes of package expiry with the documents. The replica hash
// does not cover those indexes. A difference is an anomaly, so that it does not prevent a backup of
// the intact documents.
type retentionIndexCheck struct {
	entries, dependencies multisetHash
	missingReference      bool   // extra references are harmless
	doc                   []byte // scratch space
	view                  expiry.ReferenceView
	// skipSegments is set if segments are not decoded. SQLite's integrity check still finds damage to
	// their entries, because the indexes of the expiry table repeat its columns.
	skipSegments bool
}

type expiryRow struct {
	kind  expiry.Kind
	entry expiry.Entry
}

// expectEntry records an entry that the expiry table should have, according to a document.
func (x *retentionIndexCheck) expectEntry(kind expiry.Kind, e expiry.Entry) {
	if kind != expiry.Segment || !x.skipSegments {
		addToHash(&x.entries, expiryRow{kind, e})
	}
}

// subtractEntry records an entry that the expiry table does have.
func (x *retentionIndexCheck) subtractEntry(kind expiry.Kind, e expiry.Entry) {
	if kind != expiry.Segment || !x.skipSegments {
		subtractFromHash(&x.entries, expiryRow{kind, e})
	}
}

func (x *retentionIndexCheck) addJob(ctx context.Context, v *dbView, j *model.Job) error {
	if j.DependsOn != nil && j.State != job.Completed {
		for _, id := range sliceutil.SortedSet(j.DependsOn.Jobs) {
			addToHash(&x.dependencies, [2]job.ID{j.ID, id})
		}
	}
	if j.State.Terminal() {
		return x.checkReferences(ctx, v, expiry.Job, j.ID, j.Namespace, x.view.Of(j))
	}
	return nil
}

func (x *retentionIndexCheck) addRun(ctx context.Context, v *dbView, r *model.Run) error {
	if !r.State.Ended() {
		return nil
	}
	x.expectEntry(expiry.Run, expiry.OfRun(r))
	return x.checkReferences(ctx, v, expiry.Run, r.ID, r.Namespace, r)
}

// addRunItem checks the artifact references of a loop item, which are indexed under the item's run. It skips
// an item whose run is not stored.
func (x *retentionIndexCheck) addRunItem(ctx context.Context, v *dbView, item *model.RunItem) (err error) {
	x.doc, err = item.MarshalMsg(x.doc[:0])
	if err != nil || !expiry.MayHaveDigests(x.doc) {
		return err
	}

	var namespace *string // nil if there is no such run
	err = v.QueryRowContext(ctx, "SELECT (SELECT namespace FROM runs WHERE id = ?)", int64(item.Run)).Scan(&namespace)
	if err != nil || namespace == nil {
		return err
	}
	return x.checkReferences(ctx, v, expiry.Run, item.Run, *namespace, item)
}

func (x *retentionIndexCheck) addBatch(ctx context.Context, v *dbView, b *model.Batch) error {
	if b.State.Ended() {
		x.expectEntry(expiry.Batch, expiry.OfBatch(b))
	}
	return x.checkReferences(ctx, v, expiry.Batch, b.ID, b.Namespace, b)
}

// checkReferences sets missingReference if a row mentions the digest of an artifact, but the artifact_refs
// table does not record that.
func (x *retentionIndexCheck) checkReferences(
	ctx context.Context, v *dbView, kind expiry.Kind, id job.ID, namespace string, row msgp.Marshaler,
) (err error) {
	x.doc, err = row.MarshalMsg(x.doc[:0])
	for _, digest := range expiry.IndexedDigests(x.doc) {
		if err != nil || x.missingReference {
			break
		}
		err = v.QueryRowContext(ctx, "SELECT NOT EXISTS (SELECT 1 FROM artifact_refs WHERE kind = ? AND id = ? AND hash = ?)",
			int64(kind), int64(id), expiry.ReferenceHash(namespace, digest)).Scan(&x.missingReference)
	}
	return err
}

// sqlCheckRunParents returns two error flags. The first is set if an expiry entry is marked as held
// but is not a child run. The second is set if deleted_parents omits a deleted parent or lists a run
// that still exists.
const sqlCheckRunParents = `SELECT
	EXISTS (SELECT 1 FROM expiry WHERE held != 0 AND (SELECT parent FROM runs WHERE runs.id = expiry.id) IS NULL),
	EXISTS (SELECT 1 FROM runs WHERE parent IS NOT NULL AND parent NOT IN (SELECT id FROM runs) AND parent NOT IN (SELECT id FROM deleted_parents))
		OR EXISTS (SELECT 1 FROM deleted_parents JOIN runs USING (id))`

// checkRetentionIndexes must run after the jobs, runs and batches have been checked.
func (c *checker) checkRetentionIndexes(ctx context.Context, v *dbView) error {
	indexes := &c.retention
	if err := expiry.ForEach(ctx, v, indexes.subtractEntry); err != nil {
		return err
	}
	err := v.forEachRow(ctx, "SELECT job, dependency FROM open_dependencies", func(r database.RowScanner) error {
		var pair [2]job.ID
		err := r.Scan(&pair[0], &pair[1])
		subtractFromHash(&indexes.dependencies, pair)
		return err
	})
	if err != nil {
		return err
	}

	var wronglyHeld, wrongParents bool
	if err := v.QueryRowContext(ctx, sqlCheckRunParents).Scan(&wronglyHeld, &wrongParents); err != nil {
		return err
	}

	reportIf := func(wrong bool, table string) {
		if wrong {
			c.reportAnomaly("index "+table, "does not match the stored data, so data may be deleted too early or never",
				"replace the node that logs this anomaly; if every node logs it, restore a backup that does not have it")
		}
	}
	reportIf(wronglyHeld || indexes.entries != multisetHash{}, "expiry")
	reportIf(indexes.dependencies != multisetHash{}, "open_dependencies")
	reportIf(indexes.missingReference, "artifact_refs")
	reportIf(wrongParents, "deleted_parents")
	return nil
}
