package fsm

import (
	"cmp"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

// quotaApplier stores and enforces the quotas of namespaces.
type quotaApplier struct {
	*entryContext
	rows        table[model.Quota]
	storedBytes *tables.StoredBytesTable
	usage       func(namespace string) *tables.Usage

	runs *runStore
}

func (a *quotaApplier) commands() []commandHandler {
	return []commandHandler{noResult(a.setQuotas)}
}

// The state machine enforces the quotas on pending jobs, runs, submissions, stored bytes and agents.
// They reject only new work. What accepted work leads to, such as a step's job, a batch's callback or
// a job's retry, counts toward the usage. Only checkDetachedRun and the ceilings of storageClass
// limit it.
//
// The other two quotas depend on a node's memory. See Machine.CheckResidentMemory and
// httpapi/internal/rest/long_requests.go.

// setQuotas replaces the quotas of the command's namespace.
func (a *quotaApplier) setQuotas(c *command.SetQuotas) *job.Error {
	next := &model.Quota{Limits: c.Limits}
	if old := a.catalog.Quota(a.namespace); old != nil && old.Limits.SubmissionsPerMinute == c.Limits.SubmissionsPerMinute {
		next.RateLevel, next.RateLevelAt = old.RateLevel, old.RateLevelAt
	}
	if c.Limits == (model.QuotaLimits{}) {
		a.removeQuotas(a.namespace)
	} else {
		a.rows.Put(model.Key(a.namespace), next)
	}
	a.events.emit(job.NamespaceSet, model.Key(cmp.Or(a.namespace, job.DefaultNamespace)), "quotas changed").Subject.Namespace = ""
	return nil
}

func (a *quotaApplier) removeQuotas(namespace string) {
	if a.catalog.Quota(namespace) != nil {
		a.rows.Remove(model.Key(namespace))
	}
}

// check returns an error unless the namespace may accept the given numbers of new jobs and
// runs. After creating them, call countSubmissions.
//
// A new run also needs room for one pending job, because that quota never rejects the jobs of its steps.
func (a *quotaApplier) check(namespace string, jobs, runs int) *job.Error {
	q := a.catalog.Quota(namespace)
	if q == nil || jobs+runs == 0 {
		return nil
	}
	u := a.usage(namespace)
	check := func(name string, used int64, more int, limit int64, advice string) *job.Error {
		if limit == 0 || more == 0 || used+int64(more) <= limit {
			return nil
		}
		if int64(more) > limit {
			advice = fmt.Sprintf("the request needs %d, which is more than the whole quota, so split it up", more)
		}
		return model.ErrQuotaExceeded(namespace, name, used, limit, advice)
	}
	return cmp.Or(
		a.checkStoredBytes(namespace, storageNewInput),
		check(job.QuotaUnfinishedRuns, u.UnfinishedRuns.Load(), runs, q.Limits.UnfinishedRuns, "wait for runs to finish, or cancel some"),
		check(job.QuotaPendingJobs, u.PendingJobs.Load(), max(jobs, 1), q.Limits.PendingJobs, "wait for jobs to start, or cancel some"),
		check(job.QuotaSubmissionsPerMinute, q.RecentSubmissions(a.now), jobs+runs, q.Limits.SubmissionsPerMinute, "submit more slowly"),
	)
}

// checkDetachStep returns an error if a job must wait before it detaches a job or run. The quotas on pending
// jobs and unfinished runs do not apply, because the waiting jobs and their ancestors could fill them forever.
func (a *quotaApplier) checkDetachStep() *job.Error {
	if q := a.catalog.Quota(a.namespace); q != nil {
		if used, limit := q.RecentSubmissions(a.now), q.Limits.SubmissionsPerMinute; limit > 0 && used >= limit {
			return model.ErrQuotaExceeded(a.namespace, job.QuotaSubmissionsPerMinute, used, limit, "submit more slowly")
		}
	}
	return a.checkStoredBytes(a.namespace, storageAcceptedWork)
}

// admitRunMessage rejects a client's message that exceeds a quota. A retry counts as a new run,
// unless it finishes a rollback. It must be the command's last check.
func (a *quotaApplier) admitRunMessage(r *model.Run, m *model.RunMessage) *job.Error {
	switch m.Kind {
	case model.RunRetry:
		if r.HasFailedCompensation() {
			return nil // its steps are still subject to storageCleanup
		}
		if exceeded := a.check(a.namespace, 0, 1); exceeded != nil {
			return exceeded
		}
		a.countSubmissions(a.namespace, 1)
	case model.RunSignal, model.RunVote:
		if exceeded := a.checkSignalStorage(a.namespace, m.Payload); exceeded != nil {
			return exceeded
		}
	default:
	}
	return nil
}

// checkDetachedRun returns an error if spec is a detached run that would raise the unfinished
// runs above twice their quota. The headroom lets every accepted run start a successor. "unstored" is
// the number of detached runs that the parent's transition has already started.
func (a *quotaApplier) checkDetachedRun(parent *model.Run, spec *model.RunSpec, unstored int64) *job.Error {
	q := a.catalog.Quota(parent.Namespace)
	if spec.Parent != nil || q == nil || q.Limits.UnfinishedRuns == 0 {
		return nil
	}
	used := a.usage(parent.Namespace).UnfinishedRuns.Load() + unstored
	if used < 2*q.Limits.UnfinishedRuns || a.runs.isWithinCleanup(parent, spec.Cause.Name) {
		return nil
	}
	return model.ErrQuotaExceeded(parent.Namespace, job.QuotaUnfinishedRuns, used, q.Limits.UnfinishedRuns, "wait for runs to finish, or cancel some")
}

// countSubmissions charges n new jobs or runs to the namespace's submission rate.
func (a *quotaApplier) countSubmissions(namespace string, n int) {
	if q := a.catalog.Quota(namespace); q != nil && q.Limits.SubmissionsPerMinute > 0 && n > 0 {
		a.rows.Put(model.Key(namespace), q.WithSubmissions(n, a.now))
	}
}

// admitBatch is admitSubmissions for a new batch. Callbacks are never rejected when they fire, so they
// are counted now. An empty batch counts as one submission.
func (a *quotaApplier) admitBatch(c *command.CreateBatch) *job.Error {
	n := max(len(c.Jobs)+len(c.CallbackQueues()), 1)
	if err := a.check(a.namespace, n, 0); err != nil {
		return err
	}
	a.countSubmissions(a.namespace, n)
	return nil
}

// checkTicks is check for n ticks of a schedule. run is nil if the ticks create jobs.
func (a *quotaApplier) checkTicks(s *model.Schedule, run *model.RunSpec, n int) *job.Error {
	if run != nil {
		return a.check(s.Namespace, 0, n)
	}
	return a.check(s.Namespace, n, 0)
}

// checkAgent rejects a change to an agent's row that would exceed the agents quota. old is nil
// for a new agent.
func (a *quotaApplier) checkAgent(old, next *model.Agent) *job.Error {
	q := a.catalog.Quota(next.Namespace)
	joins := !tables.CountsTowardAgentQuota(old) && tables.CountsTowardAgentQuota(next)
	if q == nil || q.Limits.Agents == 0 || !joins {
		return nil
	}
	if used := a.usage(next.Namespace).Agents.Load(); used >= q.Limits.Agents {
		return model.ErrQuotaExceeded(next.Namespace, job.QuotaAgents, used, q.Limits.Agents, "stop another agent")
	}
	return nil
}
