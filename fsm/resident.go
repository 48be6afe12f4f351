package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// ResidentMemoryFull reports whether the rows that stay in memory for as long as they exist, such as
// schedules, queues and agents, have taken the part that they may have. Apply goes on
// all the same: it is for the leader to take no more of them.
func (m *Machine) ResidentMemoryFull() bool {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.tables.ResidentBytes() >= int64(m.cfg.ResidentBytes)
}

// CheckTriggers returns an error if a command would raise the total of job.Workflow.TriggerBytes
// above Config.TriggerBytes. The limit depends on the node, so the leader checks it before the log.
func (m *Machine) CheckTriggers(it *command.Item) *job.Error {
	c, ok := it.Command.(*command.SetWorkflow)
	if !ok {
		return nil
	}
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	own, left := 0, m.cfg.TriggerBytes
	key := job.KeyOf(it.Namespace, c.Name)
	m.state.tables.Workflows.Each(func(k job.Key, w *job.Workflow) {
		if k == key {
			own = w.TriggerBytes
		} else {
			left -= w.TriggerBytes
		}
	})
	if c.TriggerBytes <= max(own, left) {
		return nil
	}
	return job.Errorf(job.TooLarge, "resident_memory_full",
		"workflow %s needs %d KiB of memory for its event triggers, and only %d KiB of the leader's %d MiB are left",
		c.Name, c.TriggerBytes>>10, max(left, 0)>>10, m.cfg.TriggerBytes>>20).
		WithHint("move its steps to a workflow that it calls, delete other workflows with event triggers, or raise --memory on all nodes")
}

// GrowsResidentMemory reports whether a command creates a row that stays in memory, or may enlarge one without
// a limit. A new or edited job does so if it is the first in its queue.
func (m *Machine) GrowsResidentMemory(it *command.Item) bool {
	switch c := it.Command.(type) {
	case *command.SetSchedule, *command.SetType, *command.ChangeTwin:
		return true
	case *command.Submit:
		return m.createsQueue(it.Namespace, *c)
	case *command.SubmitAll:
		return m.createsQueue(it.Namespace, c.Jobs...)
	case *command.CreateBatch:
		return m.createsQueue(it.Namespace, c.Jobs...)
	case *command.LabelAgents:
		return len(c.Set) > 0
	case *command.AdvanceRun:
		return m.createsQueue(it.Namespace, c.Jobs...)
	case *command.SetJob:
		return m.isNewQueue(it.Namespace, c.Set.Queue)
	case *command.SetWorkflow:
		old := m.Workflow(job.KeyOf(it.Namespace, c.Name))
		return old == nil || len(c.Description) > len(old.Description)
	case *command.StartOperation:
		return len(c.Set.Payload)+len(c.Set.PayloadBytes) > 0 || m.isNewQueue(it.Namespace, c.Set.Queue)
	case *command.PauseType:
		return m.Type(job.KeyOf(it.Namespace, c.Name)) == nil
	case *command.SetRetention:
		_, err := m.Queue(job.KeyOf(it.Namespace, c.Queue))
		return err != nil && c.Queue != ""
	case *command.SetQueue:
		_, err := m.Queue(job.KeyOf(it.Namespace, c.Queue))
		return err != nil
	case *command.SetNamespace:
		return !m.HasNamespace(c.Name)
	case *command.SetLimit:
		_, known := m.Limit(job.KeyOf(it.Namespace, c.Limit.Key))
		return !known
	case *command.PauseLimit:
		_, known := m.Limit(job.KeyOf(it.Namespace, c.Key))
		return !known
	case *command.SetAgent:
		_, err := m.Agent(c.Agent.Key())
		return err != nil && m.agentMemoryFull()
	}
	return false
}

// agentMemoryFull reports whether there is no memory for new agents. Accepted jobs need them, so
// they may exceed Config.ResidentBytes by a quarter, and may always use that much themselves.
func (m *Machine) agentMemoryFull() bool {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	limit := int64(m.cfg.ResidentBytes)
	return m.state.tables.Agents.Stats.Bytes() >= limit/4 && m.state.tables.ResidentBytes() >= limit+limit/4
}

// createsQueue reports whether any of the jobs is for a new queue.
func (m *Machine) createsQueue(namespace string, jobs ...command.Submit) bool {
	for i := range jobs {
		if m.isNewQueue(namespace, jobs[i].Spec.Queue) {
			return true
		}
	}
	return false
}

// isNewQueue reports whether name is set and no such queue exists. The default queue is exempt,
// because each namespace has only one.
func (m *Machine) isNewQueue(namespace, name string) bool {
	if name == "" || name == job.DefaultQueue {
		return false
	}
	_, err := m.Queue(job.KeyOf(namespace, name))
	return err != nil
}
