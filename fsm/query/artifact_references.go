package query

import (
	"bytes"
	"context"
	"maps"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// These queries return the documents that can refer to an artifact.
const (
	sqlPendingJobDocs  = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2`
	sqlOpenJobDocs     = `SELECT doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state < 5`
	sqlOpenRunDocs     = `SELECT doc FROM runs INDEXED BY runs_state WHERE state <> 7 AND state < 7`
	sqlRunItemDocs     = `SELECT doc FROM run_items WHERE run = ?`
	sqlWorkflowVersion = `SELECT doc FROM workflow_versions WHERE name = ?`
	sqlScheduleDocs    = `SELECT doc FROM schedules`
	sqlWorkflowDocs    = `SELECT doc FROM workflows`
	sqlTwinDocs        = `SELECT doc FROM twins`
	sqlJobDocsAfterID  = `SELECT id, doc FROM jobs NOT INDEXED WHERE id > ? ORDER BY id LIMIT ?`
)

// referencePageRows is the number of jobs, runs or batches that one transaction searches.
const referencePageRows = 4096

// UnreferencedArtifacts returns the artifact keys among candidates that nothing refers to. A
// reference is the text of a digest anywhere in one of these rows of the same namespace:
//   - A job, a batch, a run or a run's loop item, in any state.
//   - A schedule, any version of a workflow, or a twin.
//
// It first searches the definitions and the unfinished work in one transaction, so that it cannot
// miss a reference that moves from one such row to another. If candidates remain, it searches all
// batches, jobs and runs in short transactions. That second search reads the whole history, unless
// it finds a reference for every candidate.
func (rd *Reader) UnreferencedArtifacts(ctx context.Context, candidates map[model.Key]bool) (map[model.Key]bool, error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	s := referenceScan{unreferenced: maps.Clone(candidates)}
	for _, scanPage := range []func(ctx context.Context, after job.ID) (next job.ID, err error){
		s.scanCurrentWork, s.pagesOf(sqlBatchesAfterID, s.scanBatch), s.scanJobPage, s.pagesOf(sqlRunsAfterID, s.scanRun),
	} {
		for after, more := job.ID(0), true; more && len(s.unreferenced) > 0; more = after != 0 {
			rd.live.SwapMu.RLock()
			err := rd.live.DB.InReadTx(ctx, func(tx database.Queryer) (err error) {
				s.tx = tx
				after, err = scanPage(ctx, after)
				return err
			})
			if err != nil {
				err = rd.live.HandleReadError(err)
			}
			rd.live.SwapMu.RUnlock()
			if err != nil {
				return nil, err
			}
		}
	}
	return s.unreferenced, nil
}

// referenceScan searches stored documents for artifact digests. The methods that scan a page return
// the last ID of the page, or zero if no rows are left.
type referenceScan struct {
	tx           database.Queryer
	unreferenced map[model.Key]bool
}

// scanCurrentWork scans the definitions and the unfinished jobs and runs as a single page.
func (s *referenceScan) scanCurrentWork(ctx context.Context, _ job.ID) (job.ID, error) {
	for _, source := range []struct {
		query string
		scan  func(ctx context.Context, doc []byte) error
	}{
		{sqlScheduleDocs, s.scanSchedule},
		{sqlWorkflowDocs, s.scanWorkflow},
		{sqlTwinDocs, s.scanTwin},
		{sqlOpenRunDocs, s.scanRun},
		{sqlOpenJobDocs, s.scanJob},
		{sqlPendingJobDocs, s.scanJob},
	} {
		if err := s.eachDoc(ctx, source.query, nil, func(doc []byte) error { return source.scan(ctx, doc) }); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// pagesOf returns a function that scans one page of a query. The query's arguments are the previous
// ID and a limit.
func (s *referenceScan) pagesOf(query string, scan func(context.Context, []byte) error) func(context.Context, job.ID) (job.ID, error) {
	return func(ctx context.Context, after job.ID) (last job.ID, err error) {
		err = database.QueryRows(ctx, s.tx, query, []any{int64(after), referencePageRows}, func(r database.RowScanner) (bool, error) {
			doc, err := r.ScanDoc(&last)
			if err == nil {
				err = scan(ctx, doc)
			}
			return true, err
		})
		return last, err
	}
}

// scanJobPage scans one page of jobs, including the completed jobs in segments.
func (s *referenceScan) scanJobPage(ctx context.Context, after job.ID) (last job.ID, err error) {
	count := 0
	visit := func(id job.ID, doc []byte) (bool, error) {
		last, count = id, count+1
		return count < referencePageRows, s.scanJob(ctx, doc)
	}
	scan := segment.Scan{DB: s.tx, Ascending: true, StartAfterID: after, Visit: func(p *segment.PackedJob) (bool, error) {
		doc, err := p.Doc()
		if err != nil {
			return false, err
		}
		return visit(p.ID, doc)
	}}
	err = scan.MergeWithRows(ctx, sqlJobDocsAfterID, []any{int64(after), referencePageRows}, func(r database.RowScanner) (job.ID, func() (bool, error), error) {
		var id job.ID
		doc, err := r.ScanDoc(&id)
		return id, func() (bool, error) { return visit(id, doc) }, err
	})
	return last, err
}

// eachDoc calls f for each document of a query. It stops when every candidate has a reference.
func (s *referenceScan) eachDoc(ctx context.Context, query string, args []any, f func(doc []byte) error) error {
	return database.QueryRows(ctx, s.tx, query, args, func(r database.RowScanner) (bool, error) {
		doc, err := r.ScanDoc()
		if err == nil {
			err = f(doc)
		}
		return len(s.unreferenced) > 0, err
	})
}

// scanRow marks the references in one document. It decodes the document only if it may have any.
func scanRow[T any, P record.DocumentPtr[T]](s *referenceScan, doc []byte, namespace func(*T) string) error {
	if !bytes.Contains(doc, []byte(api.DigestPrefix)) {
		return nil
	}
	row, err := record.DecodeDoc[T, P](doc)
	if err == nil {
		s.markReferences(namespace(row), doc)
	}
	return err
}

func (s *referenceScan) scanJob(_ context.Context, doc []byte) error {
	return scanRow(s, doc, func(j *model.Job) string { return j.Namespace })
}

func (s *referenceScan) scanBatch(_ context.Context, doc []byte) error {
	return scanRow(s, doc, func(b *model.Batch) string { return b.Namespace })
}

func (s *referenceScan) scanSchedule(_ context.Context, doc []byte) error {
	return scanRow(s, doc, func(x *model.Schedule) string { return x.Namespace })
}

func (s *referenceScan) scanTwin(_ context.Context, doc []byte) error {
	return scanRow(s, doc, func(t *model.Twin) string { return t.Namespace })
}

func (s *referenceScan) scanWorkflow(ctx context.Context, doc []byte) error {
	w, err := record.DecodeDoc[model.Workflow](doc)
	if err != nil {
		return err
	}
	for v := w.Version; v > 0 && err == nil; v = w.VersionBefore(v) {
		err = s.scanDocs(ctx, w.Namespace, sqlWorkflowVersion, string(model.WorkflowVersionKey(w.Key(), v)))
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
	return s.scanDocs(ctx, run.Namespace, sqlRunItemDocs, int64(run.ID))
}

func (s *referenceScan) scanDocs(ctx context.Context, namespace, query string, arg any) error {
	return s.eachDoc(ctx, query, []any{arg}, func(doc []byte) error {
		s.markReferences(namespace, doc)
		return nil
	})
}

// markReferences removes each digest that appears in doc from the unreferenced artifacts.
func (s *referenceScan) markReferences(namespace string, doc []byte) {
	for {
		i := bytes.Index(doc, []byte(api.DigestPrefix))
		if i < 0 || len(doc)-i < api.DigestLength {
			return
		}
		delete(s.unreferenced, model.KeyOf(namespace, string(doc[i:i+api.DigestLength])))
		doc = doc[i+len(api.DigestPrefix):]
	}
}
