package backupfile

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// unfinishedRuns returns the IDs of the unfinished runs, by the version that they execute.
func unfinishedRuns(ctx context.Context, q database.Queryer) (map[workflow.Ref][]job.ID, error) {
	runs := map[workflow.Ref][]job.ID{}
	// The first condition selects the index runs_state.
	const query = "SELECT doc FROM runs WHERE state <> 7 AND state < ?"
	err := database.QueryRows(ctx, q, query, []any{int(job.RunCompleted)}, func(row database.RowScanner) (bool, error) {
		// A damaged run cannot continue, and must not prevent the recovery of the others.
		if r, err := database.DecodeRow[model.Run](row); err == nil {
			ref := workflow.RefOf(r)
			runs[ref] = append(runs[ref], r.ID)
		}
		return true, nil
	})
	return runs, err
}

// outlineLoader returns a loader that caches its results.
func outlineLoader(ctx context.Context, q database.Queryer) workflow.OutlineLoader {
	cache := map[workflow.Ref]workflow.Outline{}
	return func(ref workflow.Ref) (workflow.Outline, error) {
		if outline, ok := cache[ref]; ok {
			return outline, nil
		}

		outline, err := readOutline(ctx, q, ref)
		if err != nil && !database.IsMissingOrDamaged(database.ExplainError("", err)) { // a damaged version cannot run
			return outline, err
		}
		cache[ref] = outline
		return outline, nil
	}
}

func readOutline(ctx context.Context, q database.Queryer, ref workflow.Ref) (workflow.Outline, error) {
	if ref.Version == 0 {
		latest, found, err := database.ReadDoc[model.Workflow](ctx, q, "SELECT doc FROM workflows WHERE name = ?", ref.Workflow)
		if !found {
			return workflow.Outline{}, err
		}
		ref.Version = latest.Version
	}

	key := model.WorkflowVersionKey(ref.Workflow, ref.Version)
	version, found, err := database.ReadDoc[model.WorkflowVersion](ctx, q, "SELECT doc FROM workflow_versions WHERE name = ?", key)
	if !found {
		return workflow.Outline{}, err
	}
	return workflow.ParseOutline(version), nil
}
