package cost

import (
	"maps"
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

// urgentHeadroomBytes is the extra room for pausing and for replacing a secret.
const urgentHeadroomBytes = 256 << 10

// CheckResidentQuota returns an error if a command would add resident rows to a namespace that has
// reached its ResidentQuota. Agents and the steps of runs may exceed the quota by a quarter, because
// accepted work depends on them. Pass the same growth for all items of one proposal.
func (e *Estimator) CheckResidentQuota(it *command.Item, growth *ResidentGrowth) *job.Error {
	namespace, isAgent, hasHeadroom, extra := it.Namespace, false, false, int64(0)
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
	case *command.StartRun: // the run's steps could only wait if they need new rows
		hasHeadroom = true
	default:
		switch grows, k := e.GrowsResidentMemory(it), c.Kind(); {
		case grows && (k == command.KindPauseJobType || k == command.KindPauseLimit), e.enlargesSecret(it):
			hasHeadroom, extra = true, urgentHeadroomBytes
		case grows, UsesResidentKeys(c):
			hasHeadroom = !grows || k == command.KindAdvanceRun
		default:
			return nil
		}
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	limit := e.residentQuota(namespace)
	if c, ok := it.Command.(*command.SetAgent); limit == 0 || ok && !e.agentGrows(&c.Agent) {
		return nil
	}
	if hasHeadroom {
		extra += limit / 4
	}
	u := e.liveStore.Tables.Usage(namespace)
	used, advice := u.ResidentBytes.Load(), "delete unused schedules, job types, queues and agents"
	switch room := limit + extra - used; {
	case isAgent && u.AgentBytes.Load() < limit/4, room > 0 && growth.tryAdd(e.newRows(it), room):
		return nil
	case room > 0:
		advice = "the request's new queues and keys do not fit, so use fewer of them"
	}
	return model.ErrQuotaExceeded(namespace, job.QuotaResidentBytes, used, limit, advice)
}

// StepJobNeedsAdmission reports whether CheckResidentQuota could reject a step's job. Such a job must
// not be part of a transition that the leader attaches to a command after admitting that command.
func (e *Estimator) StepJobNeedsAdmission(namespace string, c *command.Submit) bool {
	return e.HasResidentQuotas() && e.CheckResidentQuota(&command.Item{Namespace: namespace, Command: c}, new(ResidentGrowth)) != nil
}

func (e *Estimator) enlargesSecret(it *command.Item) bool {
	c, ok := it.Command.(*command.SetSecret)
	if !ok {
		return false
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	old, _ := e.liveStore.Tables.Secrets.Peek(model.KeyOf(it.Namespace, c.Name))
	return old != nil && len(c.Ciphertext) > len(old.Ciphertext)
}

// UsesResidentKeys reports whether a command submits a job with a rate limit or a sticky placement.
// Dispatching such a job stores its key in a resident row.
func UsesResidentKeys(c command.Command) (found bool) {
	eachSubmittedSpec(c, func(s *model.Spec) {
		found = found || len(s.Rate) > 0 || strings.HasPrefix(s.Placement, "sticky")
	})
	return found
}

// eachSubmittedSpec calls f for each job and callback that a command submits.
func eachSubmittedSpec(c command.Command, f func(*model.Spec)) {
	each := func(jobs []command.Submit) {
		for i := range jobs {
			f(&jobs[i].Spec)
		}
	}
	switch c := c.(type) {
	case *command.Submit:
		f(&c.Spec)
	case *command.SubmitAll:
		each(c.Jobs)
	case *command.AdvanceRun:
		each(c.JobsToSubmit)
	case *command.CreateBatch:
		each(c.Jobs)
		for _, t := range []*model.Template{c.Spec.OnSuccess, c.Spec.OnFailure, c.Spec.OnComplete} {
			if t != nil {
				f(&t.Spec)
			}
		}
	}
}

// residentRow identifies a queue, rate limit key or sticky placement key within a namespace.
type residentRow struct{ table, name string }

// residentRowBytes is the approximate size of a residentRow's row.
const residentRowBytes = 400

// ResidentGrowth holds the rows that the admitted submissions of one proposal will add. These are all
// in one namespace. The zero value is empty.
type ResidentGrowth struct{ rows map[residentRow]bool }

// tryAdd adds rows if all but the last fit into the given number of bytes. It may modify rows.
func (g *ResidentGrowth) tryAdd(rows map[residentRow]bool, room int64) bool {
	maps.DeleteFunc(rows, func(r residentRow, _ bool) bool { return g.rows[r] })
	switch {
	case len(rows) == 0:
	case int64(len(g.rows)+len(rows)-1)*residentRowBytes >= room:
		return false
	case g.rows == nil:
		g.rows = rows
	default:
		maps.Copy(g.rows, rows)
	}
	return true
}

// newRows returns the rows that a client's submission will add. The caller must hold SwapMu.
func (e *Estimator) newRows(it *command.Item) map[residentRow]bool {
	if it.Command.Kind() == command.KindAdvanceRun {
		return nil // a transition that is larger than the quota would wait forever
	}
	rows, t := map[residentRow]bool{}, e.liveStore.Tables
	eachSubmittedSpec(it.Command, func(s *model.Spec) {
		if e.isNewQueue(it.Namespace, s.Queue) {
			rows[residentRow{"queues", s.Queue}] = true
		}
		for i := range s.Rate {
			if old, _ := t.RateLimitStates.Peek(model.KeyOf(it.Namespace, s.Rate[i].Key)); old == nil {
				rows[residentRow{"rates", s.Rate[i].Key}] = true
			}
		}
		if p, _ := model.ParsePlacement(s.Placement); p.Strategy == model.Sticky {
			if old, _ := t.StickyKeys.Peek(model.KeyOf(it.Namespace, p.Argument)); old == nil {
				rows[residentRow{"sticky", p.Argument}] = true
			}
		}
	})
	return rows
}
