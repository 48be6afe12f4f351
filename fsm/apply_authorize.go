package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// This file holds the permission checks that depend on stored jobs, runs, batches and schedules. They
// run during apply, so that the state cannot change between a check and its effect.

// principalNamed returns the current roles of an identity.
func (a *entryApplier) principalNamed(name string) access.Principal {
	return access.Resolve(a.tables, name)
}

// operatesNamespace reports whether p may act on everything in the command's namespace.
func (a *entryApplier) operatesNamespace(p access.Principal) bool {
	return p.Can(access.Operate, access.Target{Namespace: a.namespace})
}

// typeDefaults returns the defaults of a job type, or nil if it has none.
func (a *entryApplier) typeDefaults(namespace, jobType string) *job.Defaults {
	if row := a.tables.JobTypeByKey(model.KeyOf(namespace, jobType)); row != nil {
		return row.Defaults
	}
	return nil
}

// errKeyHeldByOther returns the error for a key that is held by a job or run that p may not act on. The
// error does not identify the holder, because p might lack the permission to view it.
func errKeyHeldByOther(p access.Principal, key string) *job.Error {
	return job.Errorf(job.Forbidden, access.CodeDenied, "%s lacks the %q permission for the job or run that has the same %s", p.Name, access.Operate, key).
		WithHint("use a key that other identities do not use, for example by starting it with your name")
}

// checkMayShareKey rejects a submission that matches the job with the given ID, unless the submitter
// may act on that job. The argument key names the kind of key that matched.
func (a *entryApplier) checkMayShareKey(s *model.Spec, id job.ID, key string) *job.Error {
	p := a.principalNamed(s.CreatedBy)
	if a.operatesNamespace(p) {
		return nil
	}
	j := a.findJob(id)
	if j != nil && p.CheckOwned(access.JobTarget(j.Namespace, j.Spec), j.CreatedBy) != nil {
		return errKeyHeldByOther(p, key)
	}
	return nil
}

// checkMayShareRunKey is like checkMayShareKey, for the idempotency key of a run. The keys of triggers
// are exempt, so that deduplication still works after a workflow's identity changes. This is safe
// because clients cannot use those keys.
func (a *entryApplier) checkMayShareRunKey(key string, id job.ID) *job.Error {
	p := a.principalNamed(a.actor)
	if a.operatesNamespace(p) || model.IsTriggerIdempotencyKey(key) {
		return nil
	}
	r := a.findRun(id)
	if r != nil && p.CheckOwned(access.Target{Namespace: r.Namespace, Workflow: r.Workflow}, r.CreatedBy) != nil {
		return errKeyHeldByOther(p, "idempotency key")
	}
	return nil
}

// checkMayResubmit authorizes an edit, retry or redrive. The actor must be allowed both to act on the
// existing job (old) and to submit the resulting spec (next).
func (a *entryApplier) checkMayResubmit(old *model.Job, next *model.Spec) *job.Error {
	p := a.principalNamed(a.actor)
	if err := p.CheckOwned(access.JobTarget(old.Namespace, old.Spec), old.CreatedBy); err != nil {
		return err
	}
	return p.CheckJobOfType(old.Namespace, next, "", a.typeDefaults(old.Namespace, next.Type))
}

// assignResponsibility makes the actor the creator of the edited or retried job j, if the actor
// changed its payload or queue, or if its creator may no longer submit it.
func (a *entryApplier) assignResponsibility(j *model.Job, changedInput bool) {
	if j.CreatedBy == a.actor {
		return
	}
	if changedInput || a.principalNamed(j.CreatedBy).CheckJobOfType(j.Namespace, j.Spec, "", a.typeDefaults(j.Namespace, j.Type)) != nil {
		j.MutableSpec().CreatedBy = a.actor
	}
}

// checkMayAddToBatch returns an error unless the named identity may add to b. The identity must be the
// batch's creator, have Operate for the whole namespace, or act for a running job in the batch.
//
// A fencing token does not prove that a request comes from a job, because every viewer can read it. The
// identity must also be allowed to execute the job as an agent, or to act on it.
func (a *entryApplier) checkMayAddToBatch(name string, b *model.Batch, from *command.AttemptRef) *job.Error {
	p := a.principalNamed(name)
	if name == b.CreatedBy || a.operatesNamespace(p) {
		return nil
	}
	if from != nil && from.Fence != 0 {
		j, err := a.requireCallerAttempt(from)
		if err != nil {
			return err
		}
		if t := access.JobTarget(j.Namespace, j.Spec); j.Batch == b.ID && (p.Can(access.ConnectAgent, t) || p.CheckOwned(t, j.CreatedBy) == nil) {
			return nil
		}
	}
	return p.Denied(access.Operate, access.Target{Namespace: a.namespace}).
		WithHint("another identity created batch %d; a running job of the batch can add to it by passing from_job and fence, with a token that has the agent and submitter roles", b.ID)
}

// checkScheduleIdentity returns an error unless the identity that s runs as may start its job or run.
func (a *entryApplier) checkScheduleIdentity(s *model.Schedule) *job.Error {
	return a.principalNamed(s.ResponsibleIdentity()).CheckSchedule(s.Namespace, &s.ScheduleSpec, a.typeDefaults(s.Namespace, s.Template.Type))
}
