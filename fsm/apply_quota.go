package fsm

import (
	"cmp"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

// The state machine enforces the quotas on pending jobs, runs, submissions, stored bytes and agents.
// They reject only new work. What accepted work leads to, such as a step's job, a batch's callback or
// a job's retry, counts toward the usage. Only checkDetachedRunQuota and the ceilings of storageClass
// limit it.
//
// The other two quotas depend on a node's memory. See Machine.CheckResidentMemory and
// httpapi/internal/rest/stream_quota.go.

// setQuotas replaces the quotas of the command's namespace.
func (a *entryApplier) setQuotas(c *command.SetQuotas) *job.Error {
	next := &model.Quota{Limits: c.Limits}
	if old := a.tables.Quota(a.namespace); old != nil && old.Limits.SubmissionsPerMinute == c.Limits.SubmissionsPerMinute {
		next.RateLevel, next.RateLevelAt = old.RateLevel, old.RateLevelAt
	}
	if c.Limits == (model.QuotaLimits{}) {
		a.removeQuotas(a.namespace)
	} else {
		a.tables.Quotas.Put(model.Key(a.namespace), next)
	}
	a.events.emit(job.NamespaceSet, model.Key(cmp.Or(a.namespace, job.DefaultNamespace)), "quotas changed").Subject.Namespace = ""
	return nil
}

func (a *entryApplier) removeQuotas(namespace string) {
	if a.tables.Quota(namespace) != nil {
		a.tables.Quotas.Remove(model.Key(namespace))
	}
}

// checkQuotas returns an error unless the namespace may accept the given numbers of new jobs and
// runs. After creating them, call countSubmissions.
//
// A new run also needs room for one pending job, because that quota never rejects the jobs of its steps.
func (a *entryApplier) checkQuotas(namespace string, jobs, runs int) *job.Error {
	q := a.tables.Quota(namespace)
	if q == nil || jobs+runs == 0 {
		return nil
	}
	u := a.tables.Usage(namespace)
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

// admitRunMessage rejects a client's message that exceeds a quota. A retry counts as a new run,
// unless it finishes a rollback. It must be the command's last check.
func (a *entryApplier) admitRunMessage(r *model.Run, m *model.RunMessage) *job.Error {
	switch m.Kind {
	case model.RunRetry:
		if r.HasFailedCompensation() {
			return nil // its steps are still subject to storageCleanup
		}
		if exceeded := a.checkQuotas(a.namespace, 0, 1); exceeded != nil {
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

// checkDetachedRunQuota returns an error if spec is a detached run that would raise the unfinished
// runs above twice their quota. The headroom lets every accepted run start a successor. "unstored" is
// the number of detached runs that the parent's transition has already started.
func (a *entryApplier) checkDetachedRunQuota(parent *model.Run, spec *model.RunSpec, unstored int64) *job.Error {
	q := a.tables.Quota(parent.Namespace)
	if spec.Parent != nil || q == nil || q.Limits.UnfinishedRuns == 0 {
		return nil
	}
	used := a.tables.Usage(parent.Namespace).UnfinishedRuns.Load() + unstored
	if used < 2*q.Limits.UnfinishedRuns || a.isWithinCleanup(parent, spec.Cause.Name) {
		return nil
	}
	return model.ErrQuotaExceeded(parent.Namespace, job.QuotaUnfinishedRuns, used, q.Limits.UnfinishedRuns, "wait for runs to finish, or cancel some")
}

// isWithinCleanup reports whether a step of r is a compensation or a finally step, or is nested in one.
func (a *entryApplier) isWithinCleanup(r *model.Run, step string) bool {
	if s := r.Step(step); s != nil && s.IsCleanup || r.State == job.RunCompensating {
		return true
	}
	if r.Parent == nil {
		return false
	}
	parent := a.findRun(r.Parent.Run)
	return parent != nil && a.isWithinCleanup(parent, r.Parent.Step)
}

// checkRowShare rejects an action that adds a row, if the command's namespace has used its share of
// a cluster-wide limit.
func (a *entryApplier) checkRowShare(count *tables.RowCount, clusterLimit int, code, action, hint string) *job.Error {
	used, allowed := a.tables.RowShare(count, a.namespace, clusterLimit)
	if used < allowed {
		return nil
	}
	reason := fmt.Sprintf("the maximum of %d has been reached", clusterLimit)
	if count.Total < clusterLimit {
		reason = fmt.Sprintf("namespace %s has reached its share, which is %d of the cluster's %d", cmp.Or(a.namespace, job.DefaultNamespace), allowed, clusterLimit)
	}
	return job.Errorf(job.Overloaded, code, "cannot %s: %s", action, reason).WithHint("%s", hint)
}

// countSubmissions charges n new jobs or runs to the namespace's submission rate.
func (a *entryApplier) countSubmissions(namespace string, n int) {
	if q := a.tables.Quota(namespace); q != nil && q.Limits.SubmissionsPerMinute > 0 && n > 0 {
		a.tables.Quotas.Put(model.Key(namespace), q.WithSubmissions(n, a.now))
	}
}

// admitSubmissions rejects valid submissions that exceed a quota, and otherwise counts them. It must
// be the command's last check. It ignores submission i if existing[i] is set, and any submission that
// is certain to be merged into an existing job without enlarging it.
func (a *entryApplier) admitSubmissions(existing []job.ID, jobs ...command.Submit) *job.Error {
	if a.tables.Quota(a.namespace) == nil {
		return nil
	}
	n := 0
	for i := range jobs {
		if existing != nil && existing[i] != 0 {
			continue
		}
		if s := &jobs[i].Spec; s.Deduplicates() && s.Collect == nil { // a collected payload that does not fit becomes a new job
			m := a.findDuplicate(s)
			if m.existingJob != nil && model.SpecSize(s) > model.SpecSize(m.existingJob.Spec) {
				if exceeded := a.checkStoredBytes(a.namespace, storageNewInput); exceeded != nil {
					return exceeded
				}
			}
			if m.outcome != 0 {
				continue
			}
		}
		n++
	}
	if err := a.checkQuotas(a.namespace, n, 0); err != nil {
		return err
	}
	a.countSubmissions(a.namespace, n)
	return nil
}

// admitBatch is admitSubmissions for a new batch. Callbacks are never rejected when they fire, so they
// are counted now, and their queues are created now. An empty batch counts as one submission.
func (a *entryApplier) admitBatch(c *command.CreateBatch) *job.Error {
	queues := c.CallbackQueues()
	n := max(len(c.Jobs)+len(queues), 1)
	if err := a.checkQuotas(a.namespace, n, 0); err != nil {
		return err
	}
	a.countSubmissions(a.namespace, n)
	for _, queue := range queues {
		if queue != "" {
			a.tables.Queues.EnsureQueue(a.namespacedKey(queue))
		}
	}
	return nil
}

// checkTickQuotas is checkQuotas for n ticks of a schedule. run is nil if the ticks create jobs.
func (a *entryApplier) checkTickQuotas(s *model.Schedule, run *model.RunSpec, n int) *job.Error {
	if run != nil {
		return a.checkQuotas(s.Namespace, 0, n)
	}
	return a.checkQuotas(s.Namespace, n, 0)
}

// checkAgentQuota rejects a change to an agent's row that would exceed the agents quota. old is nil
// for a new agent.
func (a *entryApplier) checkAgentQuota(old, next *model.Agent) *job.Error {
	q := a.tables.Quota(next.Namespace)
	joins := !tables.CountsTowardAgentQuota(old) && tables.CountsTowardAgentQuota(next)
	if q == nil || q.Limits.Agents == 0 || !joins {
		return nil
	}
	if used := a.tables.Usage(next.Namespace).Agents.Load(); used >= q.Limits.Agents {
		return model.ErrQuotaExceeded(next.Namespace, job.QuotaAgents, used, q.Limits.Agents, "stop another agent")
	}
	return nil
}
