package cost

import (
	"bytes"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// ResidentMemoryFull reports whether the rows that always stay in memory, such as schedules, queues
// and agents, have reached their size limit. The state machine does not enforce the limit, so the
// leader must reject commands that would add such rows.
func (e *Estimator) ResidentMemoryFull() bool {
	if e == nil {
		return false
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	return e.liveStore.Tables.ResidentBytes() >= int64(e.maxResidentBytes)
}

// CheckTriggerMemory returns an error if a command would make the triggers of all workflows exceed
// their memory limit (see job.Workflow.TriggerMemoryBytes). The limit can differ between nodes, so
// the state machine cannot enforce it. Instead, the leader calls CheckTriggerMemory before it
// proposes the command.
func (e *Estimator) CheckTriggerMemory(it *command.Item) *job.Error {
	if e == nil {
		return nil
	}
	c, ok := it.Command.(*command.SetWorkflow)
	if !ok {
		return nil
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	own, siblings, left := 0, 0, e.maxTriggerBytes
	key := model.KeyOf(it.Namespace, c.Name)
	e.liveStore.Tables.Workflows.Each(func(k model.Key, w *model.Workflow) {
		switch {
		case k == key:
			own = w.TriggerMemoryBytes
		case w.Namespace == it.Namespace:
			siblings += w.TriggerMemoryBytes
		default:
			left -= w.TriggerMemoryBytes
		}
	})
	if e.liveStore.Tables.HasSeveralNamespaces() {
		left = int(model.DefaultShare(int64(left), 0))
	}
	left -= siblings
	if c.TriggerMemoryBytes <= max(own, left) {
		return nil
	}
	return job.Errorf(job.TooLarge, "resident_memory_full",
		"workflow %s needs %d KiB of memory for its event triggers, but only %d KiB of the leader's %d MiB are available",
		c.Name, c.TriggerMemoryBytes>>10, max(left, 0)>>10, e.maxTriggerBytes>>20).
		WithHint("move this workflow's steps to a child workflow, delete other workflows with event triggers, or raise --memory on all nodes")
}

// GrowsResidentMemory reports whether a command counts against the memory limit for resident rows,
// which are the rows that always stay in memory. In general, a command counts if it creates a
// resident row or could enlarge one without bound. However, the default queue never counts, and a
// new or enlarged agent counts only if agentMemoryFull returns true.
//
// Jobs are not resident, so submitting or editing a job counts only if it creates a queue. A bulk
// operation also counts if it carries a new payload.
func (e *Estimator) GrowsResidentMemory(it *command.Item) bool {
	if e == nil {
		return false
	}
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	t := e.liveStore.Tables
	switch c := it.Command.(type) {
	case *command.SetSchedule:
		return e.scheduleGrows(it.Namespace, c)
	case *command.Redrive:
		return e.isNewQueue(it.Namespace, c.NewQueue)
	case *command.SetJobType, *command.ChangeTwin:
		return true
	case *command.Submit:
		return e.createsQueue(it.Namespace, *c)
	case *command.SubmitAll:
		return e.createsQueue(it.Namespace, c.Jobs...)
	case *command.CreateBatch:
		return e.createsQueue(it.Namespace, c.Jobs...) || slices.ContainsFunc(c.CallbackQueues(), func(q string) bool { return e.isNewQueue(it.Namespace, q) })
	case *command.LabelAgents:
		return len(c.Set) > 0
	case *command.AdvanceRun:
		return e.createsQueue(it.Namespace, c.JobsToSubmit...)
	case *command.EditJob:
		return e.isNewQueue(it.Namespace, c.Change.Queue)
	case *command.SetWorkflow:
		old, _ := t.Workflows.Peek(model.KeyOf(it.Namespace, c.Name))
		return old == nil || len(c.Description) > len(old.Description)
	case *command.StartOperation:
		return len(c.JobChange.Payload)+len(c.JobChange.PayloadBytes) > 0 || e.isNewQueue(it.Namespace, c.JobChange.Queue)
	case *command.PauseJobType:
		return t.JobTypeByKey(model.KeyOf(it.Namespace, c.Name)) == nil
	case *command.SetRetention:
		_, exists := t.Queues.Get(model.KeyOf(it.Namespace, c.Queue))
		return !exists && c.Queue != ""
	case *command.PauseQueue:
		_, exists := t.Queues.Get(model.KeyOf(it.Namespace, c.Queue))
		return !exists
	case *command.SetNamespace:
		return !t.HasNamespace(c.Name)
	case *command.SetLimit:
		old, _ := t.Limits.Peek(model.KeyOf(it.Namespace, c.Limit.Key))
		return old == nil
	case *command.SetSecret: // replacing a leaked value must always be possible
		old, _ := t.Secrets.Peek(model.KeyOf(it.Namespace, c.Name))
		return old == nil
	case *command.SetResourceOwner:
		return c.Set != ""
	case *command.SetAlert:
		old, _ := t.Alerts.Peek(model.KeyOf(it.Namespace, c.Name))
		return old == nil
	case *command.SetChannel:
		old, _ := t.Channels.Peek(model.KeyOf(it.Namespace, c.Name))
		return old == nil || c.Spec.Msgsize() > old.ChannelSpec.Msgsize()
	case *command.PauseLimit:
		old, _ := t.Limits.Peek(model.KeyOf(it.Namespace, c.Key))
		return old == nil
	case *command.CreateJoinToken:
		return true
	case *command.EnrollAgent:
		return e.agentMemoryFull()
	case *command.SetAgent:
		return e.agentGrows(&c.Agent) && e.agentMemoryFull()
	}
	return false
}

// scheduleGrows reports whether a schedule is new or larger, or whether its ticks could add other
// queues or keys than before. The caller must hold SwapMu.
func (e *Estimator) scheduleGrows(namespace string, c *command.SetSchedule) bool {
	old, _ := e.liveStore.Tables.Schedules.Peek(model.KeyOf(namespace, c.Name))
	if old == nil {
		return true
	}
	was, next := &old.Template, &c.Spec.Template
	if next.Type != was.Type || next.Placement != was.Placement || !slices.Equal(next.Rate, was.Rate) || next.Queue != was.Queue && e.isNewQueue(namespace, next.Queue) {
		return true
	}
	typ := e.liveStore.Tables.JobTypeByKey(model.KeyOf(namespace, next.Type))
	if typ != nil && typ.Defaults != nil && len(typ.Defaults.Rate) > 0 && !bytes.Equal(next.Payload, was.Payload) {
		return true // the type may compute a key from the payload
	}
	size := func(s *model.ScheduleSpec) int { return s.Msgsize() - len(s.RunAs) - len(s.Template.CreatedBy) } // names of identities are short
	return size(&c.Spec) > size(&old.ScheduleSpec)
}

// agentGrows reports whether an agent is new, or has a larger list of labels, job types and queues than
// its stored row. The caller must hold SwapMu.
func (e *Estimator) agentGrows(next *model.Agent) bool {
	size := func(a *model.Agent) int {
		return (&model.Agent{Labels: a.Labels, Capabilities: a.Capabilities, Queues: a.Queues}).Msgsize()
	}
	old, _ := e.liveStore.Tables.Agents.Peek(next.Key())
	return old == nil || size(next) > size(old)
}

// agentMemoryFull reports whether there is no memory left for new agents. The caller must hold
// SwapMu.
//
// Agents may exceed the resident memory limit, because jobs that were already accepted need agents
// to run them. A new agent is admitted if either condition holds:
//   - Total resident memory is below 125% of the limit.
//   - Agents use less than 25% of the limit.
func (e *Estimator) agentMemoryFull() bool {
	limit, t := int64(e.maxResidentBytes), e.liveStore.Tables
	return t.Agents.Stats.Bytes()+t.Enrollments.Stats.Bytes() >= limit/4 && t.ResidentBytes() >= limit+limit/4
}

// createsQueue reports whether any of the jobs is for a new queue.
func (e *Estimator) createsQueue(namespace string, jobs ...command.Submit) bool {
	for i := range jobs {
		if e.isNewQueue(namespace, jobs[i].Spec.Queue) {
			return true
		}
	}
	return false
}

// isNewQueue reports whether using the named queue would create it. It returns false for an empty
// name. It also returns false for the default queue, because that queue adds at most one row per
// namespace.
func (e *Estimator) isNewQueue(namespace, name string) bool {
	if name == "" || name == job.DefaultQueue {
		return false
	}
	_, exists := e.liveStore.Tables.Queues.Get(model.KeyOf(namespace, name))
	return !exists
}
