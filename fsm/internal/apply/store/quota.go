package store

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Quotas stores and enforces the quotas of namespaces.
type Quotas struct {
	*entry.Context
	rows        entry.Table[model.Quota]
	storedBytes *tables.StoredBytesTable
	usage       func(namespace string) *tables.Usage

	runs *Runs
}

func (a *Quotas) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.setQuotas)}
}

// The state machine enforces the quotas on pending jobs, runs, submissions, stored bytes and agents.
// They reject only new work. Work that follows from accepted work, such as a step's job, a batch's
// callback or a job's retry, counts toward the usage but is normally not rejected. The exceptions are
// CheckDetachedRun and the ceilings of storageClass. A job's child or detach step may also have to wait.
//
// The other two quotas depend on a node's memory. See Machine.CheckResidentMemory and
// httpapi/internal/rest/long_requests.go.

// setQuotas replaces the quotas of the command's namespace.
func (a *Quotas) setQuotas(cmd *command.SetQuotas) *job.Error {
	old := a.Catalog.Quota(a.Namespace)
	displayName := model.NamespaceName(a.Namespace)
	if err := entry.CheckPrecondition(cmd.Precondition, "namespace", displayName, old.Revision()); err != nil {
		return err
	}

	next := &model.Quota{Limits: cmd.Limits, Rev: a.Index}
	if old != nil && old.Limits.SubmissionsPerMinute == cmd.Limits.SubmissionsPerMinute {
		next.RateLevel = old.RateLevel
		next.RateLevelAt = old.RateLevelAt
	}
	if cmd.Limits == (model.QuotaLimits{}) {
		a.RemoveQuotas(a.Namespace)
	} else {
		a.rows.Put(model.Key(a.Namespace), next)
	}

	event := a.Events.Emit(job.NamespaceSet, model.Key(displayName), fact.QuotasChanged.Text())
	event.Subject.Namespace = ""
	return nil
}

// RemoveQuotas deletes the quotas of a namespace.
func (a *Quotas) RemoveQuotas(namespace string) {
	if a.Catalog.Quota(namespace) != nil {
		a.rows.Remove(model.Key(namespace))
	}
}

// Check returns an error unless the namespace may accept the given numbers of new jobs and
// runs. After creating them, call CountSubmissions.
//
// A new run also needs room for one pending job, because that quota never rejects the jobs of its steps.
func (a *Quotas) Check(namespace string, jobs, runs int) *job.Error {
	quota := a.Catalog.Quota(namespace)
	if quota == nil || jobs+runs == 0 {
		return nil
	}

	usage := a.usage(namespace)
	check := func(name string, used int64, more int, limit int64) *job.Error {
		if limit == 0 || more == 0 || used+int64(more) <= limit {
			return nil
		}
		if int64(more) > limit {
			return fact.LargerThanQuota.Reject(name, namespace, used, limit, more)
		}
		return fact.QuotaExceeded.Reject(name, namespace, used, limit)
	}

	return cmp.Or(
		a.CheckStoredBytes(namespace, StorageNewInput),
		check(job.QuotaUnfinishedRuns, usage.UnfinishedRuns.Load(), runs, quota.Limits.UnfinishedRuns),
		check(job.QuotaPendingJobs, usage.PendingJobs.Load(), max(jobs, 1), quota.Limits.PendingJobs),
		check(job.QuotaSubmissionsPerMinute, quota.RecentSubmissions(a.Now), jobs+runs, quota.Limits.SubmissionsPerMinute),
	)
}

// CheckDetachStep returns an error if a job must wait before it detaches a job or run. The quotas on pending
// jobs and unfinished runs do not apply, because the waiting jobs and their ancestors could fill them forever.
func (a *Quotas) CheckDetachStep() *job.Error {
	if quota := a.Catalog.Quota(a.Namespace); quota != nil {
		used, limit := quota.RecentSubmissions(a.Now), quota.Limits.SubmissionsPerMinute
		if limit > 0 && used >= limit {
			return fact.QuotaExceeded.Reject(job.QuotaSubmissionsPerMinute, a.Namespace, used, limit)
		}
	}
	return a.CheckStoredBytes(a.Namespace, StorageAcceptedWork)
}

// AdmitRunMessage rejects a client's message that exceeds a quota. A retry counts as a new run,
// unless it finishes a rollback. Call AdmitRunMessage after the command's other checks, because it
// charges an admitted retry to the submission rate.
func (a *Quotas) AdmitRunMessage(run *model.Run, message *model.RunMessage) *job.Error {
	switch message.Kind {
	case model.RunRetry:
		if run.HasFailedCompensation() {
			return nil // its steps are still subject to StorageCleanup
		}
		if exceeded := a.Check(a.Namespace, 0, 1); exceeded != nil {
			return exceeded
		}
		a.CountSubmissions(a.Namespace, 1)
	case model.RunSignal, model.RunVote:
		if exceeded := a.CheckSignalStorage(a.Namespace, message.Payload); exceeded != nil {
			return exceeded
		}
	default:
	}
	return nil
}

// CheckDetachedRun returns an error if spec is a detached run that would raise the unfinished
// runs above twice their quota. The headroom lets every accepted run start a successor. "unstored" is
// the number of detached runs that the parent's transition has already started.
func (a *Quotas) CheckDetachedRun(parent *model.Run, spec *model.RunSpec, unstored int64) *job.Error {
	quota := a.Catalog.Quota(parent.Namespace)
	if spec.Parent != nil || quota == nil || quota.Limits.UnfinishedRuns == 0 {
		return nil
	}

	used := a.usage(parent.Namespace).UnfinishedRuns.Load() + unstored
	if used < 2*quota.Limits.UnfinishedRuns || a.runs.isWithinCleanup(parent, spec.Cause.Name) {
		return nil
	}
	return fact.QuotaExceeded.Reject(job.QuotaUnfinishedRuns, parent.Namespace, used, quota.Limits.UnfinishedRuns)
}

// CountSubmissions charges n new jobs or runs to the namespace's submission rate.
func (a *Quotas) CountSubmissions(namespace string, n int) {
	if q := a.Catalog.Quota(namespace); q != nil && q.Limits.SubmissionsPerMinute > 0 && n > 0 {
		a.rows.Put(model.Key(namespace), q.WithSubmissions(n, a.Now))
	}
}

// AdmitBatch checks the quotas for a new batch and counts its submissions. Callbacks are never rejected
// when they fire, so they are counted now. An empty batch counts as one submission.
func (a *Quotas) AdmitBatch(c *command.CreateBatch) *job.Error {
	n := max(len(c.Jobs)+len(c.CallbackQueues()), 1)
	if err := a.Check(a.Namespace, n, 0); err != nil {
		return err
	}
	a.CountSubmissions(a.Namespace, n)
	return nil
}

// CheckTicks is like Check, for n ticks of a schedule. run is nil if the ticks create jobs.
func (a *Quotas) CheckTicks(s *model.Schedule, run *model.RunSpec, n int) *job.Error {
	if run != nil {
		return a.Check(s.Namespace, 0, n)
	}
	return a.Check(s.Namespace, n, 0)
}

// CheckAgent rejects a change to an agent's row that would exceed the agents quota. old is nil
// for a new agent.
func (a *Quotas) CheckAgent(old, next *model.Agent) *job.Error {
	quota := a.Catalog.Quota(next.Namespace)
	joins := !tables.CountsTowardAgentQuota(old) && tables.CountsTowardAgentQuota(next)
	if quota == nil || quota.Limits.Agents == 0 || !joins {
		return nil
	}
	if used := a.usage(next.Namespace).Agents.Load(); used >= quota.Limits.Agents {
		return fact.QuotaExceeded.Reject(job.QuotaAgents, next.Namespace, used, quota.Limits.Agents)
	}
	return nil
}
