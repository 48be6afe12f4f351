package applyapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// These limit how many unfinished runs and child versions are checked for each workflow.
const maxInspectedRuns, maxInspectedVersions = 10_000, 100

// warnAboutMissingReferences adds a warning to each changed workflow that uses a workflow or channel
// that does not exist. This is not an error, because another set may define it later.
func (p *plan) warnAboutMissingReferences(ctx context.Context) error {
	machine := p.sandbox.Machine
	for _, c := range p.changes {
		if c.kind != kindWorkflow || !p.mayInspect(c.ref) { // the warning would reveal which resources exist
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		needs, err := p.sandbox.references(ctx, c.ref)
		if err != nil {
			return err
		}

		missing := slices.IndexFunc(needs, func(r ref) bool {
			if r.kind == kindWorkflow {
				return machine.Workflow(r.key()) == nil
			}
			return r.kind == kindChannel && r.name != "" && machine.Channel(r.key()) == nil
		})
		if missing >= 0 {
			c.warnings = append(c.warnings, fmt.Sprintf("%s uses %s, which does not exist", c.ref, needs[missing]))
		}
	}
	return nil
}

// warnAboutUnusedChannels adds a warning to each saved channel that no alert uses once the plan is applied.
func (p *plan) warnAboutUnusedChannels() {
	used := map[ref]bool{}
	for _, a := range p.sandbox.Machine.Alerts() {
		used[ref{kindChannel, a.Namespace, a.Channel}] = true
	}

	for _, c := range p.changes {
		isSaved := c.action == api.ResourceCreate || c.action == api.ResourceUpdate
		if c.kind == kindChannel && isSaved && !used[c.ref] && p.mayInspect(c.ref) {
			c.warnings = append(c.warnings, fmt.Sprintf("no alert uses %s", c.ref))
		}
	}
}

// findConflicts returns an error for each obsolete resource that a remaining resource or an unfinished
// run still needs.
func (p *plan) findConflicts(ctx context.Context, obsolete map[ref]bool) (map[ref]error, error) {
	conflicts := map[ref]error{}
	for _, r := range storedRefs(p.sandbox.Machine) {
		// Skipping the resources that the caller may not inspect misses no conflict. A resource refers
		// only to its own namespace, or to resources that only admins can prune.
		if obsolete[r] || !p.mayInspect(r) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		if r.kind == kindWorkflow {
			if err := p.addRunConflicts(ctx, r, obsolete, conflicts); err != nil {
				return nil, err
			}
		}
		// A workflow that a rollout generated needs nothing beyond what its unfinished runs need.
		if r.isGenerated() {
			continue
		}

		// Read a resource from the cluster unless the plan changes it. The sandbox may have saved an
		// unchanged resource again, after which it wrongly appears to run as the caller.
		target := p.cluster
		if p.modifies(r) {
			target = p.sandbox
		}
		needs, err := target.references(ctx, r)
		if err != nil {
			return nil, err
		}

		for _, needed := range needs {
			if obsolete[needed] && needed.kind == kindIdentity {
				conflicts[needed] = conflictf("%s still uses it; set run_as to another identity", r)
			} else if obsolete[needed] {
				conflicts[needed] = conflictf("%s still uses it; first change or remove the %s", r, r.kind)
			}
		}
	}
	return conflicts, nil
}

// addRunConflicts adds the obsolete resources that the unfinished runs of the workflow r need. A run
// keeps its version of the definition, even if the files replace that version.
func (p *plan) addRunConflicts(ctx context.Context, r ref, obsolete map[ref]bool, conflicts map[ref]error) error {
	cluster := p.cluster
	row := cluster.Machine.Workflow(r.key())
	hasOpenRuns := row != nil && (row.Runs.Open() != 0 || row.OpenChildRunCount != 0)
	if !hasOpenRuns {
		return nil
	}

	openRuns, err := cluster.Machine.Query().OpenRunSummaries(ctx, r.key(), maxInspectedRuns)
	if err != nil {
		return err
	}

	inspected := map[int]bool{}
	for _, run := range openRuns {
		if inspected[run.Version] {
			continue
		}
		inspected[run.Version] = true

		if err := ctx.Err(); err != nil {
			return err
		}
		needs, err := cluster.workflowReferences(ctx, r, run.Version)
		if err != nil {
			return err
		}
		for _, needed := range needs {
			if obsolete[needed] {
				conflicts[needed] = conflictf("run %s may still use it; apply without --prune now, and prune after the older runs have finished", run.ID)
			}
		}
	}
	return nil
}

// dependsOnChange reports whether the plan changes a resource against which r is validated.
func (p *plan) dependsOnChange(ctx context.Context, r ref) (bool, error) {
	if len(p.changes) == 0 {
		return false, nil
	}
	needs, err := p.sandbox.references(ctx, r)
	// A schedule does not need its job type to be defined, so references omits the type. The schedule is
	// still validated against that definition.
	if s, lookupErr := p.sandbox.Machine.Schedule(r.key()); lookupErr == nil && r.kind == kindSchedule {
		needs = append(needs, ref{kindType, r.namespace, s.Template.Type})
	}
	return slices.ContainsFunc(needs, p.modifies), err
}

// modifies reports whether the plan creates or updates r.
func (p *plan) modifies(r ref) bool {
	// The search relies on p.changes being sorted, because the documents are applied in sorted order.
	i, ok := slices.BinarySearchFunc(p.changes, r, (*change).compare)
	return ok && len(p.changes[i].steps) > 0
}

// references returns the resources that r needs in order to work. Unused references have an empty name.
func (t *Target) references(ctx context.Context, r ref) (needs []ref, _ error) {
	m := t.Machine
	switch r.kind {
	case kindIdentity:
		if identity := m.Identity(r.name); identity != nil {
			for i := range identity.Roles {
				needs = append(needs, ref{kind: kindNamespace, name: model.StoredNamespace(identity.Roles[i].Namespace)})
			}
		}
	case kindSchedule:
		if schedule, err := m.Schedule(r.key()); err == nil {
			needs = []ref{
				{kindWorkflow, r.namespace, schedule.Workflow},
				{kind: kindIdentity, name: schedule.ResponsibleIdentity()},
			}
		}
	case kindAlert:
		if alert := m.Alert(r.key()); alert != nil {
			needs = []ref{
				{kindChannel, r.namespace, alert.Channel},
				{kindWorkflow, r.namespace, alert.Workflow},
				{kindSchedule, r.namespace, alert.Schedule},
				{kind: kindIdentity, name: alert.RunAs},
			}
		}
	case kindWorkflow:
		if row := m.Workflow(r.key()); row != nil {
			return t.workflowReferences(ctx, r, row.Version)
		}
	default:
	}
	return needs, nil
}

// workflowReferences returns the resources that a version of the workflow r needs. These include the needs
// of the child versions that its steps specify, because the children's latest versions may differ.
func (t *Target) workflowReferences(ctx context.Context, r ref, version int) (needs []ref, _ error) {
	type versionRef struct {
		ref
		version int
	}

	queue := []versionRef{{r, version}}
	for i := 0; i < len(queue); i++ {
		stored, err := t.Machine.WorkflowVersion(ctx, queue[i].key(), queue[i].version)
		if err != nil {
			return nil, err
		}
		if stored == nil {
			continue
		}
		definition, err := t.Definitions.Get(ctx, queue[i].key(), stored.Version)
		if err != nil {
			return nil, err
		}

		needs = append(needs, ref{kind: kindIdentity, name: stored.RunAs})
		for _, effect := range definition.Effects() {
			switch effect.Kind {
			case workflow.StartsWorkflow:
				child := versionRef{ref{kindWorkflow, r.namespace, effect.Name}, effect.Version}
				needs = append(needs, child.ref)
				if effect.Version != 0 && len(queue) <= maxInspectedVersions && !slices.Contains(queue, child) {
					queue = append(queue, child)
				}
			case workflow.SendsRequest:
				needs = append(needs, ref{kindChannel, r.namespace, effect.Name})
			default:
			}
		}
	}
	return needs, nil
}
