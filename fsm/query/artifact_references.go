package query

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// These queries return the documents that can refer to an artifact.
const (
	sqlPendingJobDocs  = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2`
	sqlOpenJobDocs     = `SELECT doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state < 5`
	sqlOpenRunDocs     = `SELECT doc FROM runs INDEXED BY runs_state WHERE state <> 7 AND state < 7`
	sqlRunItemDocs     = `SELECT doc FROM run_items WHERE run = ?`
	sqlJobStepDocs     = `SELECT doc FROM job_steps WHERE job = ?`
	sqlJobChildDocs    = `SELECT doc FROM job_children WHERE job = ?`
	sqlWorkflowVersion = `SELECT doc FROM workflow_versions WHERE name = ?`
	sqlScheduleDocs    = `SELECT doc FROM schedules`
	sqlWorkflowDocs    = `SELECT doc FROM workflows`
	sqlTwinDocs        = `SELECT doc FROM twins`
	sqlRunDoc          = `SELECT doc FROM runs WHERE id = ?`
	sqlBatchDoc        = `SELECT doc FROM batches WHERE id = ?`
)

const sqlNextReferrer = `SELECT kind, id FROM artifact_refs INDEXED BY artifact_refs_hash WHERE hash = ? AND (kind, id) > (?, ?) ORDER BY kind, id LIMIT 1`

// UnreferencedArtifacts returns the artifact keys among candidates that nothing refers to. A
// reference is the text of a digest anywhere in one of these rows of the same namespace:
//   - A job, a batch, a run or a run's loop item, in any state. See [expiry.ReferenceView.Of] for
//     the parts of a job that do not count.
//   - A schedule, any version of a workflow, or a twin.
//
// It first searches the definitions and the unfinished work in one transaction, so that it cannot
// miss a reference that moves from one such row to another. For the remaining candidates, it uses
// the artifact_refs index to find the batches, finished jobs and finished runs to read.
func (rd *Reader) UnreferencedArtifacts(ctx context.Context, candidates map[model.Key]bool) (map[model.Key]bool, error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}

	scan := referenceScan{reader: rd, unreferenced: maps.Clone(candidates)}
	if err := scan.inReadTx(ctx, func() error { return scan.scanCurrentWork(ctx) }); err != nil {
		return nil, err
	}

	searchedNamespaces := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(scan.unreferenced)) {
		namespace, digest := key.Split()
		isUnreferenced := func() bool { return scan.unreferenced[key] }
		if err := scan.scanReferrers(ctx, expiry.ReferenceHash(namespace, digest), isUnreferenced); err != nil {
			return nil, err
		}
		if !isUnreferenced() || searchedNamespaces[namespace] {
			continue
		}

		// A row with too many digests is indexed only under AnyDigest. Reading such rows marks all of their
		// references, so once per namespace is enough.
		searchedNamespaces[namespace] = true
		anyUnreferenced := func() bool { return len(scan.unreferenced) > 0 }
		if err := scan.scanReferrers(ctx, expiry.ReferenceHash(namespace, expiry.AnyDigest), anyUnreferenced); err != nil {
			return nil, err
		}
	}
	return scan.unreferenced, nil
}

// referenceScan searches stored documents for artifact digests.
type referenceScan struct {
	reader       *Reader
	tx           database.Queryer
	unreferenced map[model.Key]bool
	view         expiry.ReferenceView
}

func (s *referenceScan) inReadTx(ctx context.Context, f func() error) error {
	return s.reader.inReadTx(ctx, func(tx database.Queryer) error {
		s.tx = tx
		return f()
	})
}

// scanCurrentWork scans the definitions and the unfinished jobs and runs.
func (s *referenceScan) scanCurrentWork(ctx context.Context) error {
	return errors.Join(
		s.eachDoc(ctx, scanRow(s, func(x *model.Schedule) string { return x.Namespace }), sqlScheduleDocs),
		s.eachDoc(ctx, scanRow(s, func(t *model.Twin) string { return t.Namespace }), sqlTwinDocs),
		s.eachDoc(ctx, s.scanWorkflow, sqlWorkflowDocs),
		s.eachDoc(ctx, s.scanRun, sqlOpenRunDocs),
		s.eachDoc(ctx, s.scanJob, record.WithJobPayloads(sqlOpenJobDocs)),
		s.eachDoc(ctx, s.scanJob, record.WithJobPayloads(sqlPendingJobDocs)),
	)
}

// scanReferrers scans the rows that are indexed under a hash, for as long as needed returns true.
func (s *referenceScan) scanReferrers(ctx context.Context, hash int64, needed func() bool) error {
	var kind expiry.Kind
	var id job.ID
	for needed() {
		found := false
		err := s.reader.live.QueryRows(ctx, sqlNextReferrer, []any{hash, kind, id}, func(r database.RowScanner) (bool, error) {
			found = true
			return false, r.Scan(&kind, &id)
		})
		if err != nil || !found {
			return err
		}

		if err := s.scanReferrer(ctx, kind, id); err != nil {
			return err
		}
	}
	return nil
}

func (s *referenceScan) scanReferrer(ctx context.Context, kind expiry.Kind, id job.ID) error {
	if kind == expiry.Job {
		j, err := s.reader.job(ctx, id)
		if err != nil || j == nil {
			return err
		}
		return s.inReadTx(ctx, func() error { return s.markJobReferences(ctx, j) })
	}

	query, scan := sqlRunDoc, s.scanRun
	if kind == expiry.Batch {
		query = sqlBatchDoc
		scan = scanRow(s, func(b *model.Batch) string { return b.Namespace })
	}
	return s.inReadTx(ctx, func() error {
		return s.eachDoc(ctx, scan, query, id)
	})
}

// eachDoc calls f for each document of a query. It stops when every candidate has a reference.
func (s *referenceScan) eachDoc(ctx context.Context, f docScanner, query string, args ...any) error {
	return database.QueryRows(ctx, s.tx, query, args, func(r database.RowScanner) (bool, error) {
		doc, err := r.ScanDoc()
		if err == nil {
			err = f(ctx, doc)
		}
		return len(s.unreferenced) > 0, err
	})
}

func (s *referenceScan) scanJob(ctx context.Context, doc []byte) error {
	doc, err := record.DecompressDoc(doc)
	if err != nil || !expiry.MayHaveDigests(doc) {
		return err
	}
	j, err := record.DecodeDoc[model.Job](doc)
	if err != nil {
		return err
	}
	return s.markJobReferences(ctx, j)
}

// markJobReferences marks the digests in a job. The job's ledger repeats the digests of its steps and
// children, so their rows are read only if that list has overflowed.
func (s *referenceScan) markJobReferences(ctx context.Context, j *model.Job) error {
	doc, err := s.view.Of(j).MarshalMsg(nil)
	s.markReferences(j.Namespace, doc)
	if j.Ledger == nil || len(j.Ledger.Digests) <= expiry.MaxIndexedDigests {
		return err
	}
	return errors.Join(err,
		s.scanDocs(ctx, j.Namespace, sqlJobStepDocs, j.ID),
		s.scanDocs(ctx, j.Namespace, sqlJobChildDocs, j.ID))
}

func (s *referenceScan) scanWorkflow(ctx context.Context, doc []byte) error {
	workflow, err := record.DecodeDoc[model.Workflow](doc)
	if err != nil {
		return err
	}

	for version := workflow.Version; version > 0 && err == nil; version = workflow.VersionBefore(version) {
		err = s.scanDocs(ctx, workflow.Namespace, sqlWorkflowVersion, string(model.WorkflowVersionKey(workflow.Key(), version)))
	}
	return err
}

func (s *referenceScan) scanRun(ctx context.Context, doc []byte) error {
	run, err := record.DecodeDoc[model.Run](doc)
	if err != nil {
		return err
	}
	s.markReferences(run.Namespace, doc)
	if !run.HasItemRows {
		return nil
	}
	return s.scanDocs(ctx, run.Namespace, sqlRunItemDocs, run.ID)
}

func (s *referenceScan) scanDocs(ctx context.Context, namespace, query string, arg any) error {
	return s.eachDoc(ctx, func(_ context.Context, doc []byte) error {
		s.markReferences(namespace, doc)
		return nil
	}, query, arg)
}

// markReferences removes each digest that appears in doc from the unreferenced artifacts.
func (s *referenceScan) markReferences(namespace string, doc []byte) {
	for digest := range expiry.Digests(doc) {
		delete(s.unreferenced, model.KeyOf(namespace, digest))
	}
}

// docScanner marks the references in one document.
type docScanner func(ctx context.Context, doc []byte) error

// scanRow returns a docScanner that decodes a document only if it may have references.
func scanRow[T any, P record.DocumentPtr[T]](s *referenceScan, namespace func(*T) string) docScanner {
	return func(_ context.Context, doc []byte) error {
		if !expiry.MayHaveDigests(doc) {
			return nil
		}
		row, err := record.DecodeDoc[T, P](doc)
		if err == nil {
			s.markReferences(namespace(row), doc)
		}
		return err
	}
}
