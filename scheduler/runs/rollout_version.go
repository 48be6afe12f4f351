package runs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// MayRollOut reports whether a version of a workflow (zero for the latest) has a rollout step, or can reach one
// through child workflows. It skips versions that are missing or do not parse, because they cannot start.
func (d *DefinitionCache) MayRollOut(ctx context.Context, name model.Key, version int) (bool, error) {
	load := workflow.OutlineLoader(func(ref workflow.Ref) (outline workflow.Outline, _ error) {
		row := d.machine.Workflow(ref.Workflow)
		if row == nil {
			return outline, nil
		}
		def, err := d.Get(ctx, ref.Workflow, cmp.Or(ref.Version, row.Version))
		if leader.IsReadError(err) {
			return outline, err
		}
		if def != nil {
			outline = def.Outline(row.Namespace)
		}
		return outline, nil
	})
	return load.MayRollOut(workflow.Ref{Workflow: name, Version: version})
}

// childVersion returns the workflow version for a child of e.run, or zero for the latest. Rollouts, their callers
// and their targets get the version that was current when the top-level run was created, so that all stages and
// targets run what the canary ran.
func (e *runEnv) childVersion(child *workflow.ChildRun, inCompensation bool) (int, error) {
	row := e.term.Machine.Workflow(model.KeyOf(e.run.Namespace, child.Workflow))
	if row == nil || child.Version != 0 || inCompensation { // an edit must not block a rollback
		return child.Version, nil
	}

	root := e.rolloutRoot(child)
	if root == nil {
		return 0, nil
	}
	if child.Detached && child.Workflow == root.Workflow { // a workflow can restart itself to get its edits
		return 0, nil
	}
	if !row.OwnsRun(root) {
		return 0, fmt.Errorf("workflow %s was created after run %d, and all targets must run the same version; start a new run", row.Name, root.ID)
	}

	version, err := e.versionAt(row, root.CreatedAt)
	if err != nil || version == row.Version {
		return version, err
	}

	latest, err := e.term.Definitions.Get(e.ctx, row.Key(), row.Version)
	if err != nil || latest.AllowOldVersions {
		return version, err
	}
	return 0, fmt.Errorf("workflow %s changed during run %d, and all targets must run the same version; "+
		"start a new run, or add `allow_old_versions: true` to the workflow and retry to continue with version %d", row.Name, root.ID, version)
}

// rolloutRoot returns the top-level run if child can start a rollout or is part of a target's work, and nil otherwise.
// "finally" steps do not count, because an edit must not block a cleanup.
func (e *runEnv) rolloutRoot(child *workflow.ChildRun) *model.Run {
	isStage, err := e.term.Definitions.MayRollOut(e.ctx, model.KeyOf(e.run.Namespace, child.Workflow), 0)
	e.recordFirstErr(err)
	if !isStage && !slices.Contains(e.run.Tags, api.RolloutTag) {
		return nil
	}

	isTarget := child.Agent != nil
	run, step := e.run, child.Step
	for run != nil {
		def, err := e.term.Definitions.ForRun(e.ctx, run)
		if err != nil {
			e.recordFirstErr(err)
			return nil
		}
		if def.IsInFinally(step) {
			return nil
		}
		if run.Parent == nil {
			break
		}
		isTarget = isTarget || run.Agent != nil
		step = run.Parent.Step
		run, _ = e.Run(run.Parent.Run)
	}

	if !isStage && !isTarget {
		return nil
	}
	return run
}

// versionAt returns the version of w that was the latest at the given time.
func (e *runEnv) versionAt(w *model.Workflow, when job.Time) (int, error) {
	now := max(e.term.Machine.Now(), e.term.Machine.LastEntryTime())
	version := w.Version
	for ; w.VersionBefore(version) > 0; version = w.VersionBefore(version) {
		row, err := e.term.Machine.WorkflowVersion(e.ctx, w.Key(), version)
		if err != nil {
			return 0, e.term.Definitions.classifyReadError(err)
		}
		// Loading the definition reports a missing row. A time in the future means that the clock was set back.
		if row == nil || row.CreatedAt <= when || row.CreatedAt > now {
			break
		}
	}
	return version, nil
}
