package tables

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// The queries that load a row after a cache miss.
const (
	sqlGetJob             = "SELECT doc FROM jobs WHERE id = ?"
	sqlGetLogHead         = "SELECT doc FROM log_heads WHERE job = ? AND fence = ?"
	sqlGetLogChunk        = "SELECT doc FROM log_chunks WHERE id = ?"
	sqlGetBatch           = "SELECT doc FROM batches WHERE id = ?"
	sqlGetRun             = "SELECT doc FROM runs WHERE id = ?"
	sqlRunSize            = "SELECT length(doc) FROM runs WHERE id = ?"
	sqlGetWorkflowVersion = "SELECT doc FROM workflow_versions WHERE name = ?"
	sqlGetRunItem         = "SELECT doc FROM run_items WHERE run = ? AND step = ? AND item = ?"
	sqlGetAuditEntry      = "SELECT doc FROM audit WHERE name = ?"
	sqlGetArtifact        = "SELECT doc FROM artifacts WHERE name = ?"
	sqlGetArtifactChunk   = "SELECT doc FROM artifact_chunks WHERE upload = ? AND seq = ?"
)

func (e *tableEnv) loadLogHead(ctx context.Context, k record.AttemptKey) (*record.LogManifest, error) {
	h, err := database.LookupDoc[record.LogManifest](ctx, e.db, sqlGetLogHead, int64(k.Job), int64(k.Fence)) //nolint:gosec // a log index
	if err != nil {
		return nil, fmt.Errorf("read log of job %d: %w", k.Job, err)
	}
	return h, nil
}

func (e *tableEnv) loadLogChunk(ctx context.Context, id int64) (*model.LogChunk, error) {
	c, err := database.LookupDoc[model.LogChunk](ctx, e.db, sqlGetLogChunk, id)
	if err != nil {
		return nil, fmt.Errorf("read log chunk %d: %w", id, err)
	}
	return c, nil
}

func (e *tableEnv) loadBatch(ctx context.Context, id job.ID) (*model.Batch, error) {
	return loadDoc[model.Batch](ctx, e.db, "batch", sqlGetBatch, int64(id))
}

func (e *tableEnv) loadWorkflowVersion(ctx context.Context, key model.Key) (*model.WorkflowVersion, error) {
	return loadDoc[model.WorkflowVersion](ctx, e.db, "workflow", sqlGetWorkflowVersion, string(key))
}

func (e *tableEnv) loadRun(ctx context.Context, id job.ID) (*model.Run, error) {
	return loadDoc[model.Run](ctx, e.db, "run", sqlGetRun, int64(id))
}

func (e *tableEnv) loadRunItem(ctx context.Context, ref job.StepRef) (*model.RunItem, error) {
	return loadDoc[model.RunItem](ctx, e.db, "item", sqlGetRunItem, int64(ref.Run), ref.Step, ref.Item)
}

// loadDoc reads one document, or returns nil if there is none. Error messages include the kind of
// row and its key.
func loadDoc[V any, P record.DocumentPtr[V]](ctx context.Context, db *database.DB, kind, query string, key ...any) (*V, error) {
	v, err := database.LookupDoc[V, P](ctx, db, query, key...)
	if err != nil {
		return nil, fmt.Errorf("read %s %v: %w", kind, key, err)
	}
	return v, nil
}
