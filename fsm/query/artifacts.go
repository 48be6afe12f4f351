package query

import (
	"bytes"
	"context"
	"maps"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlListArtifacts = `SELECT doc FROM artifacts WHERE name > ? AND name < ? ORDER BY name LIMIT ?`
	sqlDueArtifacts  = `SELECT doc FROM artifacts INDEXED BY artifacts_due WHERE due <= ? ORDER BY due LIMIT ?`

	// These queries return the documents that can refer to an artifact. They use indexes to skip
	// finished jobs and runs.
	sqlPendingJobDocs  = `SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2`
	sqlOpenJobDocs     = `SELECT doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state < 5`
	sqlOpenRunDocs     = `SELECT doc FROM runs INDEXED BY runs_state WHERE state <> 7 AND state < 7`
	sqlRunItemDocs     = `SELECT doc FROM run_items WHERE run = ?`
	sqlWorkflowVersion = `SELECT doc FROM workflow_versions WHERE name = ?`
	sqlScheduleDocs    = `SELECT doc FROM schedules`
	sqlWorkflowDocs    = `SELECT doc FROM workflows`
)

// ErrNoArtifact returns the error for an artifact that does not exist.
func ErrNoArtifact(digest string) *job.Error {
	return job.Errorf(job.NotFound, "artifact_not_found", "artifact %s not found", digest).
		WithHint("it may have expired or belong to another namespace; upload it with `orrery artifact upload`")
}

// Artifact returns the latest version of an artifact's row, or ErrNoArtifact.
func (rd *Reader) Artifact(ctx context.Context, namespace, digest string) (*model.Artifact, error) {
	if rd.live.SchemaVersion() < schema.VersionArtifacts {
		return nil, ErrNoArtifact(digest)
	}
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	a, err := rd.live.Tables.Artifacts.Get(ctx, model.KeyOf(namespace, digest))
	if err != nil {
		return nil, rd.live.HandleReadError(err)
	}
	if a == nil {
		return nil, ErrNoArtifact(digest)
	}
	return a, nil
}

// ArtifactChunk returns one chunk of an artifact's content, without caching it. The caller must not
// modify the result. If the artifact has been deleted, the error is ErrNoArtifact.
func (rd *Reader) ArtifactChunk(ctx context.Context, a *model.Artifact, seq int64) ([]byte, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	c, err := rd.live.Tables.ReadArtifactChunk(ctx, record.ChunkKey{Upload: a.Upload, Seq: seq})
	if err != nil {
		return nil, rd.live.HandleReadError(err)
	}
	if c == nil {
		return nil, ErrNoArtifact(a.Digest)
	}
	return c.Data, nil
}

// ArtifactUsage returns the totals of a namespace's artifacts and uploads.
func (rd *Reader) ArtifactUsage(namespace string) model.ArtifactUsage {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	return rd.live.Tables.ArtifactUsageOf(namespace)
}

// Artifacts returns up to limit artifacts of a namespace as of the last flush, ordered by digest.
// The list starts after the given digest, which may be "".
func (rd *Reader) Artifacts(ctx context.Context, namespace, after string, limit int) ([]*model.Artifact, error) {
	from, to := model.KeyOf(namespace, max(after, api.DigestPrefix)), model.KeyOf(namespace, api.DigestPrefix+"g")
	return rd.queryArtifacts(ctx, sqlListArtifacts, string(from), string(to), limit)
}

// DueArtifacts returns up to limit artifacts and uploads that expire at or before the given time,
// as of the last flush. The earliest comes first.
func (rd *Reader) DueArtifacts(ctx context.Context, until job.Time, limit int) ([]*model.Artifact, error) {
	return rd.queryArtifacts(ctx, sqlDueArtifacts, int64(until), limit)
}

func (rd *Reader) queryArtifacts(ctx context.Context, query string, args ...any) (list []*model.Artifact, err error) {
	if rd.live.SchemaVersion() < schema.VersionArtifacts {
		return nil, nil
	}
	err = rd.live.QueryRows(ctx, query, args, func(r database.RowScanner) (bool, error) {
		a, err := database.DecodeRow[model.Artifact](r)
		list = append(list, a)
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

// UnreferencedArtifacts returns the artifact keys among candidates that nothing refers to. A
// reference is the text of a digest anywhere in one of these rows of the same namespace:
//   - An unfinished job.
//   - An unfinished run, its loop items and the workflow version that it runs.
//   - A schedule, or the current version of a workflow.
//
// It flushes first and then reads one consistent state, so it cannot miss a reference that moves
// from one row to another. Its cost is proportional to the size of those rows.
func (rd *Reader) UnreferencedArtifacts(ctx context.Context, candidates map[model.Key]bool) (map[model.Key]bool, error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	s := referenceScan{unreferenced: maps.Clone(candidates), scannedVersions: map[model.Key]bool{}}
	err := rd.live.DB.InReadTx(ctx, func(tx database.Queryer) error {
		s.tx = tx
		return s.scanAll(ctx)
	})
	if err != nil {
		return nil, rd.live.HandleReadError(err)
	}
	return s.unreferenced, nil
}

// referenceScan searches stored documents for artifact digests.
type referenceScan struct {
	tx              database.Queryer
	unreferenced    map[model.Key]bool
	scannedVersions map[model.Key]bool
}

func (s *referenceScan) scanAll(ctx context.Context) error {
	for _, source := range []struct {
		query string
		scan  func(ctx context.Context, doc []byte) error
	}{
		{sqlPendingJobDocs, s.scanJob},
		{sqlOpenJobDocs, s.scanJob},
		{sqlOpenRunDocs, s.scanRun},
		{sqlScheduleDocs, s.scanSchedule},
		{sqlWorkflowDocs, s.scanWorkflow},
	} {
		if err := s.eachDoc(ctx, source.query, nil, func(doc []byte) error { return source.scan(ctx, doc) }); err != nil {
			return err
		}
	}
	return nil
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

func (s *referenceScan) scanJob(_ context.Context, doc []byte) error {
	if !bytes.Contains(doc, []byte(api.DigestPrefix)) {
		return nil
	}
	j, err := record.DecodeDoc[model.Job](doc)
	if err == nil {
		s.markReferences(j.Namespace, doc)
	}
	return err
}

func (s *referenceScan) scanSchedule(_ context.Context, doc []byte) error {
	schedule, err := record.DecodeDoc[model.Schedule](doc)
	if err == nil {
		s.markReferences(schedule.Namespace, doc)
	}
	return err
}

func (s *referenceScan) scanWorkflow(ctx context.Context, doc []byte) error {
	w, err := record.DecodeDoc[model.Workflow](doc)
	if err != nil {
		return err
	}
	return s.scanVersion(ctx, w.Namespace, w.Name, w.Version)
}

func (s *referenceScan) scanRun(ctx context.Context, doc []byte) error {
	run, err := record.DecodeDoc[model.Run](doc)
	if err != nil {
		return err
	}
	s.markReferences(run.Namespace, doc)
	if run.HasItemRows {
		if err := s.scanDocs(ctx, run.Namespace, sqlRunItemDocs, int64(run.ID)); err != nil {
			return err
		}
	}
	return s.scanVersion(ctx, run.Namespace, run.Workflow, run.Version)
}

func (s *referenceScan) scanVersion(ctx context.Context, namespace, workflow string, version int) error {
	key := model.WorkflowVersionKey(model.KeyOf(namespace, workflow), version)
	if s.scannedVersions[key] {
		return nil
	}
	s.scannedVersions[key] = true
	return s.scanDocs(ctx, namespace, sqlWorkflowVersion, string(key))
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
