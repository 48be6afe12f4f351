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
	m := p.sandbox.Machine
	for _, c := range p.changes {
		if c.kind != kindWorkflow || !p.mayInspect(c.ref) { // a narrower role may not learn what exists
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		needs, err := p.sandbox.references(ctx, c.ref)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(needs, func(r ref) bool {
			if r.kind == kindWorkflow {
				return m.Workflow(r.key()) == nil
			}
			return r.kind == kindChannel && r.name != "" && m.Channel(r.key()) == nil
		})
		if i >= 0 {
			c.warnings = append(c.warnings, fmt.Sprintf("%s uses %s, which does not exist", c.ref, needs[i]))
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
		if obsolete[r] || !p.mayInspect(r) { // a resource refers only to its own namespace, or to resources that only admins can prune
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
		if r.isGenerated() { // only its unfinished runs need anything
			continue
		}
		// The sandbox has saved unchanged resources again, which made them run as the caller.
		t := p.cluster
		if p.modifies(r) {
			t = p.sandbox
		}
		needs, err := t.references(ctx, r)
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
	t := p.cluster
	if w := t.Machine.Workflow(r.key()); w == nil || w.Runs.Open() == 0 && w.OpenChildRunCount == 0 {
		return nil
	}
	open, err := t.Machine.Query().OpenRunSummaries(ctx, r.key(), maxInspectedRuns)
	if err != nil {
		return err
	}
	inspected := map[int]bool{}
	for _, run := range open {
		if inspected[run.Version] {
			continue
		}
		inspected[run.Version] = true
		if err := ctx.Err(); err != nil {
			return err
		}
		needs, err := t.workflowReferences(ctx, r, run.Version)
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
	if s, err := p.sandbox.Machine.Schedule(r.key()); err == nil && r.kind == kindSchedule {
		needs = append(needs, ref{kindType, r.namespace, s.Template.Type})
	}
	return slices.ContainsFunc(needs, p.modifies), err
}

// modifies reports whether the plan creates or updates r.
func (p *plan) modifies(r ref) bool {
	i, ok := slices.BinarySearchFunc(p.changes, r, (*change).compare)
	return ok && len(p.changes[i].steps) > 0
}

// references returns the resources that r needs in order to work. Unused references have an empty name.
func (t *Target) references(ctx context.Context, r ref) (list []ref, _ error) {
	m := t.Machine
	switch r.kind {
	case kindIdentity:
		if x := m.Identity(r.name); x != nil {
			for i := range x.Roles {
				list = append(list, ref{kindNamespace, "", model.StoredNamespace(x.Roles[i].Namespace)})
			}
		}
	case kindSchedule:
		if x, err := m.Schedule(r.key()); err == nil {
			list = []ref{{kindWorkflow, r.namespace, x.Workflow}, {kindIdentity, "", x.ResponsibleIdentity()}}
		}
	case kindAlert:
		if x := m.Alert(r.key()); x != nil {
			list = []ref{{kindChannel, r.namespace, x.Channel}, {kindWorkflow, r.namespace, x.Workflow}, {kindSchedule, r.namespace, x.Schedule}, {kindIdentity, "", x.RunAs}}
		}
	case kindWorkflow:
		if x := m.Workflow(r.key()); x != nil {
			return t.workflowReferences(ctx, r, x.Version)
		}
	default:
	}
	return list, nil
}

// workflowReferences returns the resources that a version of the workflow r needs. These include the needs
// of the child versions that its steps specify, because the children's latest versions may differ.
func (t *Target) workflowReferences(ctx context.Context, r ref, version int) (list []ref, _ error) {
	type versionRef struct {
		ref
		version int
	}
	queue := []versionRef{{r, version}}
	for i := 0; i < len(queue); i++ {
		v, err := t.Machine.WorkflowVersion(ctx, queue[i].key(), queue[i].version)
		if err != nil {
			return nil, err
		}
		if v == nil {
			continue
		}
		d, err := t.Definitions.Get(ctx, queue[i].key(), v.Version)
		if err != nil {
			return nil, err
		}
		list = append(list, ref{kindIdentity, "", v.RunAs})
		for _, e := range d.Effects() {
			switch e.Kind {
			case workflow.StartsWorkflow:
				child := versionRef{ref{kindWorkflow, r.namespace, e.Name}, e.Version}
				list = append(list, child.ref)
				if e.Version != 0 && len(queue) <= maxInspectedVersions && !slices.Contains(queue, child) {
					queue = append(queue, child)
				}
			case workflow.SendsRequest:
				list = append(list, ref{kindChannel, r.namespace, e.Name})
			default:
			}
		}
	}
	return list, nil
}
