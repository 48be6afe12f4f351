package admission

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A job must not wait for an ordering key while one of its ancestors holds a key or a lock. Two transfers in
// opposite directions would otherwise each hold the key that the other's child waits for.

// TreeStore reads jobs, runs and the limits that operators have set. *fsm.Machine implements it.
type TreeStore interface {
	Job(ctx context.Context, id job.ID) (*model.Job, error)
	WorkflowRun(ctx context.Context, id job.ID) (*model.Run, error)
	EffectiveLimit(key model.Key) *model.Limit
}

// Ancestors describes the jobs that await a child or a compensation, directly or not.
type Ancestors struct {
	parent       *model.Job
	orderingKeys []string
	// nearestHolder is the nearest ancestor with an ordering key or a lock, or zero. held names that key or lock.
	nearestHolder job.ID
	held          string
}

// ReadAncestors returns the ancestors of the children of a job. It follows the tree up through awaited runs,
// and stops at a job or run that has been deleted.
func ReadAncestors(ctx context.Context, store TreeStore, parent job.ID) (*Ancestors, error) {
	ancestors := new(Ancestors)
	j, err := store.Job(ctx, parent)
	for j != nil && err == nil {
		if j.ID == parent {
			ancestors.parent = j
		}
		if j.MayHoldKeys() {
			ancestors.add(j, lockOf(store, j))
		}
		j, err = awaitingJob(ctx, store, j)
	}

	if err != nil && job.KindOf(err) != job.NotFound {
		return nil, fmt.Errorf("read the ancestors of job %d: %w", parent, err)
	}
	return ancestors, nil
}

// awaitingJob returns the job that awaits j, or nil.
func awaitingJob(ctx context.Context, store TreeStore, j *model.Job) (awaiting *model.Job, err error) {
	parent := j.Parent
	for step := j.RunStep; step != nil; {
		run, err := store.WorkflowRun(ctx, step.Run)
		if err != nil {
			return nil, err
		}
		step = run.Parent
		parent = run.ParentJob
	}

	if parent != nil {
		awaiting, err = store.Job(ctx, parent.Job)
	}
	return awaiting, err
}

// lockOf returns the key of one of j's concurrency limits of 1, or "".
func lockOf(store TreeStore, j *model.Job) string {
	for _, c := range j.Concurrency {
		limit := c.Limit
		if set := store.EffectiveLimit(model.KeyOf(j.Namespace, c.Key)); set != nil && set.Concurrency != 0 {
			limit = set.Concurrency
		}
		if limit == 1 {
			return c.Key
		}
	}
	return ""
}

func (a *Ancestors) add(j *model.Job, lock string) {
	if j.OrderingKey != "" {
		a.orderingKeys = append(a.orderingKeys, j.OrderingKey)
	}

	switch {
	case a.nearestHolder != 0:
	case j.OrderingKey != "":
		a.nearestHolder = j.ID
		a.held = fmt.Sprintf("the ordering key %q", j.OrderingKey)
	case lock != "":
		a.nearestHolder = j.ID
		a.held = fmt.Sprintf("the lock %q", lock)
	}
}

// routeOf returns the route by which the parent has created child.
func (a *Ancestors) routeOf(child *model.Job) Route {
	if a.parent != nil {
		if step := a.parent.Steps.ChildStep(child.Parent.Step); step != nil && step.Kind == job.StepCompensation {
			return Compensation
		}
	}
	return AwaitedChild
}

// SettleOrderingKey removes the ordering key from an admitted spec if an ancestor has the same one, which then
// covers the job. It rejects an awaited child that would wait for another key while an ancestor has a key or a lock.
// A compensation keeps such a key, because its step has already done its work.
func (a *Ancestors) SettleOrderingKey(route Route, spec *model.Spec) *job.Error {
	switch {
	case slices.Contains(a.orderingKeys, spec.OrderingKey):
		spec.OrderingKey = ""
		spec.FromTask &^= model.OptionOrdering
	case spec.OrderingKey != "" && route == AwaitedChild && a.nearestHolder != 0:
		return job.Errorf(job.Invalid, "invalid_child",
			"%s has the ordering key %q, and could deadlock, because job %d awaits it and has %s",
			spec.Type, spec.OrderingKey, a.nearestHolder, a.held).
			WithHint(`use detach, or remove the key, with "without": ["ordering_key"] if its task declares it`)
	}
	return nil
}

// dropUnusableOrderingKey removes an ordering key that is invalid or cannot be computed, and gives the job a warning.
func (a *Admitter) dropUnusableOrderingKey(spec *model.Spec) {
	if !spec.IsOrdered() {
		return
	}

	probe := *spec
	probe.Concurrency = nil
	probe.Rate = nil
	if a.takeOrderingKey(&probe, spec.OrderingKey, spec.OrderingKeyFrom) != nil {
		spec.OrderingKey = ""
		spec.OrderingKeyFrom = ""
		spec.FromTask &^= model.OptionOrdering
		spec.IgnoredOptions |= model.OptionOrdering
	}
}
