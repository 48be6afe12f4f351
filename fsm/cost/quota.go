package cost

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// ResidentQuota returns the number of bytes that a namespace's resident rows may use, or zero if only
// the node's own limit applies. Unless the namespace has a resident_bytes quota, the result is its
// default share.
func (e *Estimator) ResidentQuota(namespace string) int64 {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	return e.residentQuota(namespace)
}

func (e *Estimator) residentQuota(namespace string) int64 {
	t := e.liveStore.Tables
	if q := t.Quota(namespace); q != nil && q.Limits.ResidentBytes > 0 {
		return q.Limits.ResidentBytes
	}
	if !t.HasSeveralNamespaces() || !t.HasNamespace(namespace) {
		return 0
	}
	return model.DefaultShare(int64(e.maxResidentBytes), t.ResidentBytes()-t.Usage(namespace).ResidentBytes.Load())
}

// HasResidentQuotas reports whether CheckResidentQuota can reject any command.
func (e *Estimator) HasResidentQuotas() bool {
	if e == nil {
		return false
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	return e.liveStore.Tables.HasSeveralNamespaces() || e.liveStore.Tables.Quota("") != nil
}

// CheckResidentQuota returns an error if a command would add resident rows to a namespace that has
// reached its ResidentQuota. Agents and the steps of runs may exceed the quota by a quarter, because
// accepted work depends on them.
func (e *Estimator) CheckResidentQuota(it *command.Item) *job.Error {
	namespace, isAgent, hasHeadroom := it.Namespace, false, false
	switch c := it.Command.(type) {
	case *command.SetNamespace:
		return nil
	case *command.SetAgent:
		namespace, isAgent, hasHeadroom = c.Agent.Namespace, true, true
	case *command.EnrollAgent:
		isAgent, hasHeadroom = true, true
	case *command.ChangeTwin: // an agent's report names its namespace only in the key
		if len(c.Agents) > 0 {
			namespace, _ = c.Agents[0].Split()
		}
	case *command.StartRun: // the leader adds the run's first jobs, which may create queues, after this check
		hasHeadroom = true
	default:
		grows := e.GrowsResidentMemory(it)
		if !grows && !usesResidentKeys(c) {
			return nil
		}
		hasHeadroom = !grows || c.Kind() == command.KindAdvanceRun
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	limit := e.residentQuota(namespace)
	if c, ok := it.Command.(*command.SetAgent); limit == 0 || ok && !e.agentGrows(&c.Agent) {
		return nil
	}
	u := e.liveStore.Tables.Usage(namespace)
	used := u.ResidentBytes.Load()
	if used < limit || hasHeadroom && used < limit+limit/4 || isAgent && u.AgentBytes.Load() < limit/4 {
		return nil
	}
	return model.ErrQuotaExceeded(namespace, job.QuotaResidentBytes, used, limit, "delete unused schedules, job types, queues and agents")
}

// usesResidentKeys reports whether a command submits a job with a rate limit or a sticky placement.
// Dispatching such a job stores its key in a resident row.
func usesResidentKeys(c command.Command) bool {
	hasKey := func(s command.Submit) bool {
		return len(s.Spec.Rate) > 0 || strings.HasPrefix(s.Spec.Placement, "sticky")
	}
	switch c := c.(type) {
	case *command.Submit:
		return hasKey(*c)
	case *command.SubmitAll:
		return slices.ContainsFunc(c.Jobs, hasKey)
	case *command.CreateBatch:
		return slices.ContainsFunc(c.Jobs, hasKey)
	}
	return false
}
