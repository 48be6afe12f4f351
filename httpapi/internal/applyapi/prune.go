package applyapi

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// prune deletes from the sandbox the resources of the set that no document defines.
func (p *plan) prune(ctx context.Context, documents []*document) error {
	obsolete := p.setMembers()
	for _, d := range documents {
		delete(obsolete, d.ref)
	}
	if p.asViewer {
		maps.DeleteFunc(obsolete, func(r ref, _ bool) bool { return !p.mayInspect(r) })
	}
	if len(obsolete) == 0 {
		return nil
	}

	conflicts, err := p.findConflicts(ctx, obsolete)
	if err != nil {
		return err
	}
	// Delete in reverse dependency order, so that a resource goes before the resources that it requires.
	for _, r := range slices.Backward(slices.SortedFunc(maps.Keys(obsolete), ref.compare)) {
		if err := p.checkLimits(ctx); err != nil {
			return err
		}
		if !p.mayPrune(r) {
			return p.foreignSetError()
		}

		if problem := p.checkNamespace(r); problem != "" {
			p.problems.add("prune", problem+"; delete it, or move it to a set of its own namespace with --take-over")
			continue
		}

		err = conflicts[r]
		if err == nil {
			err = p.remove(ctx, r)
		}
		if err := p.recordRejection(r, func(job.FieldError) string { return "prune" }, err); err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) setMembers() map[ref]bool {
	members := map[ref]bool{}
	for _, member := range p.sandbox.Machine.ResourcesInSet(p.set) {
		if k := slices.Index(kindNames(), member.Kind); k >= 0 {
			members[ref{kind(k), member.Namespace, member.Name}] = true
		}
	}
	return members
}

func (p *plan) foreignSetError() error {
	return job.Errorf(job.Forbidden, access.CodeDenied, "the set %s manages resources that you lack the permission to delete", p.set).
		WithHint("if another application uses this name, choose a different one; otherwise, ask an operator to delete the resources that you no longer declare")
}

// checkMayUseSet keeps a narrowed role out of another application's set. That application could not
// prune the added schedules, so all of its deployments would fail. A narrowed role is one that is
// limited to some of a namespace's queues, job types or workflows.
func (p *plan) checkMayUseSet() error {
	if p.set == "" || p.asViewer || p.caller.Principal.Can(access.Operate, access.Target{Namespace: p.caller.Namespace}) {
		return nil
	}

	for r := range p.setMembers() {
		if !p.mayPrune(r) {
			return p.foreignSetError()
		}
	}
	return nil
}

// mayPrune reports whether the caller may delete a resource of the set. For a schedule, a narrowed
// role is enough. Pruning other kinds safely requires reading the rest of the namespace.
func (p *plan) mayPrune(r ref) bool {
	if r.kind != kindSchedule || p.mayInspect(r) {
		return p.mayInspect(r)
	}

	machine := p.sandbox.Machine
	schedule, err := machine.Schedule(r.key())
	if err != nil { // only the record of its owner is left
		return p.caller.Principal.CanInPartOf(access.Operate, r.namespace)
	}

	var defaults *job.Defaults
	if jobType := machine.Type(ref{kindType, r.namespace, schedule.Template.Type}.key()); jobType != nil {
		defaults = jobType.Defaults
	}
	return p.caller.Principal.Can(access.Operate, access.ScheduleTarget(r.namespace, &schedule.ScheduleSpec, defaults))
}

// checkMayJoinSet keeps a narrowed role from adding a resource to a set that it could not prune.
func (p *plan) checkMayJoinSet(r ref) error {
	if p.set == "" || p.asViewer || r.kind == kindSchedule {
		return nil
	}
	if denied := p.caller.Principal.Check(access.Operate, access.Target{Namespace: p.caller.Namespace}); denied != nil {
		return denied.WithHint("a narrowed role can keep only schedules in a set, so apply this resource without one")
	}
	return nil
}

// remove adds the deletion of r to the plan and performs it in the sandbox. If r has no stored
// definition, the change has no steps and only removes r from the set.
func (p *plan) remove(ctx context.Context, r ref) error {
	if err := p.checkPrunable(ctx, p.sandbox, r); err != nil {
		return err
	}

	c := &change{ref: r, action: api.ResourceDelete}
	before, err := storedFields(ctx, p.sandbox.Machine, r)
	if before != nil {
		c.steps, err = r.deleteSteps()
	}
	if err != nil {
		return err
	}

	p.addChange(c, before, nil)
	if p.asViewer && r.kind == kindNamespace {
		return nil // the result depends on the namespace's credentials
	}
	return p.perform(ctx, p.sandbox, c)
}

// checkPrunable rejects deletions that the API allows, but whose side effects a diff would not show.
func (p *plan) checkPrunable(ctx context.Context, target *Target, r ref) error {
	machine := target.Machine
	fields, err := storedFields(ctx, machine, r)
	if fields == nil {
		return err
	}

	// Removing a retention policy for jobs is harmless if it applies to no job. Any other retention
	// setting, such as artifact_retention, is always protected, because its data is not checked.
	retention := omittedRetention(fields, nil)
	isJobRetention := strings.HasPrefix(retention, "retention")
	switch {
	case target.owner(r) != p.set:
		return conflictf("the set %s no longer manages it", p.set)
	case retention != "" && (p.hasJobs(r) || !isJobRetention):
		return conflictf("removing its %s field can delete finished jobs or other data; first apply it with \"%s: null\"", retention, retention)
	case r.kind == kindType:
		if row := machine.Type(r.key()); row != nil && row.Paused {
			return conflictf("it is paused, and deleting it would start its jobs; first resume it with %s",
				job.ActionResumeType.On(r.name).In(r.namespace).AsCommand())
		}
	case r.kind == kindNamespace && r != defaultNamespace && !p.asViewer:
		return checkNamespaceUnused(machine, r.name)
	}
	return nil
}

// hasJobs reports whether the cluster stores any job to which the resource's retention policy applies.
func (p *plan) hasJobs(r ref) bool {
	if r.kind == kindType {
		return slices.ContainsFunc(p.cluster.Machine.JobCountsByQueueAndType(r.namespace), func(c record.JobTypeCounts) bool {
			return c.Type == r.name && slices.Max(c.CountsByState[:]) > 0
		})
	}

	return slices.ContainsFunc(p.cluster.Machine.QueuesIncludingRemoved(), func(q record.QueueInfo) bool {
		applies := r.kind == kindSettings ||
			r == ref{kind: kindNamespace, name: q.Namespace} ||
			r == ref{kindQueue, q.Namespace, q.Name}
		return applies && slices.Max(q.CountsByState[:]) > 0
	})
}

// checkNamespaceUnused returns an error if deleting the namespace would also delete other resources.
func checkNamespaceUnused(m *fsm.Machine, name string) error {
	if contents := m.DeletedWithNamespace(name); len(contents) > 0 {
		return conflictf("it still has %s; delete them first, or delete everything with `orrery namespace rm`", strings.Join(contents, ", "))
	}
	return nil
}
