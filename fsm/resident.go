package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/wording"
)

// Resident rows, such as schedules, queues and agents, stay in memory until they are deleted. Their
// sizes and their limit differ between nodes, so the leader checks them before it proposes a command.

// ResidentMemory describes the memory of a node's resident rows.
type ResidentMemory struct {
	UsedBytes, LimitBytes int64
	// Largest names the rows that use the most memory, with their size. Remedy explains how to reduce them.
	Largest, Remedy string
}

// ResidentMemory returns the current usage of Config.MaxResidentBytes.
func (m *Machine) ResidentMemory() ResidentMemory {
	set := m.memory()
	table, bytes := set.LargestResidentTable()
	rows, remedy := strings.ReplaceAll(table, "_", " "), "delete those that you do not need"
	switch table {
	case "rates":
		rows, remedy = "rate keys", "use fewer distinct rate keys or shorter periods"
	case "sticky":
		rows, remedy = "sticky keys", "use fewer distinct sticky keys"
	}
	return ResidentMemory{
		UsedBytes:  set.ResidentBytes(),
		LimitBytes: int64(m.cfg.MaxResidentBytes),
		Largest:    fmt.Sprintf("%s (%s)", rows, textutil.FormatBytes(bytes)),
		Remedy:     remedy + ", or raise --memory on all nodes",
	}
}

// ResidentMemoryFull reports whether the resident rows have reached Config.MaxResidentBytes.
func (m *Machine) ResidentMemoryFull() bool {
	return m.memory().ResidentBytes() >= int64(m.cfg.MaxResidentBytes)
}

// CheckResidentMemory rejects a command that adds to the resident rows after they have reached the
// node's limit or the namespace's resident_bytes quota.
//
// By default, both apply to exactly the commands that grow those rows. The switch lists the exceptions.
func (m *Machine) CheckResidentMemory(item *command.Item) *job.Error {
	set, limit := m.memory(), int64(m.cfg.MaxResidentBytes)
	namespace, subjectToLimit := item.Namespace, growsResidentRows(set, item)
	subjectToQuota := subjectToLimit

	switch c := item.Command.(type) {
	case *command.SetAgent, *command.EnrollAgent:
		// Accepted jobs need agents, even if other rows have used up the limit. Agents are therefore
		// rejected only if they use a quarter of the limit and the total exceeds it by a quarter.
		subjectToLimit = subjectToLimit && set.Agents.Stats.Bytes()+set.Enrollments.Stats.Bytes() >= limit/4
		limit += limit / 4
		subjectToQuota = false
	case *command.SetDeclarations:
		// Other rows must not keep a task from getting its options, and agents must not use up the whole limit.
		subjectToLimit = subjectToLimit && set.Declarations.Stats.Bytes() >= limit/2
		limit /= 2
		subjectToQuota = false
	case *command.SetNamespace, *command.PauseJobType, *command.PauseLimit, *command.AdvanceRun:
		subjectToQuota = false
	case *command.StartRun: // the quota rejects a new run, so that it never blocks the steps of an accepted one
		subjectToQuota = c.Failure == nil
	case *command.ChangeTwin: // an agent's report names its namespace only in the key
		if len(c.Agents) > 0 {
			namespace, _ = c.Agents[0].Split()
		}
	default:
		// Dispatching a job stores its rate and sticky keys, so the quota applies to such submissions too.
		command.EachSubmission(c, func(s *command.Submit) {
			subjectToQuota = subjectToQuota || len(s.Spec.Rate) > 0 || strings.HasPrefix(s.Spec.Placement, "sticky")
		})
	}

	if subjectToLimit && set.ResidentBytes() >= limit {
		memory := m.ResidentMemory()
		return job.Errorf(job.TooLarge, "resident_memory_full",
			"the node's memory for definitions and keys is full; the largest part is %s", memory.Largest).WithHint("%s", memory.Remedy)
	}

	quota := set.Quota(namespace)
	if !subjectToQuota || quota == nil || quota.Limits.ResidentBytes <= 0 {
		return nil
	}
	if used := set.Usage(namespace).ResidentBytes.Load(); used >= quota.Limits.ResidentBytes {
		return wording.Error(fact.QuotaExceeded.Reject(job.QuotaResidentBytes, namespace, used, quota.Limits.ResidentBytes))
	}
	return nil
}

// growsResidentRows reports whether a command creates a resident row or could enlarge one by much.
func growsResidentRows(set *tables.Set, item *command.Item) (grows bool) {
	key := func(name string) model.Key { return model.KeyOf(item.Namespace, name) }
	isNewQueue := func(name string) bool {
		if name == "" || name == job.DefaultQueue {
			return false
		}
		_, exists := set.Queues.Get(key(name))
		return !exists
	}

	switch c := item.Command.(type) {
	case *command.SetJobType, *command.ChangeTwin, *command.CreateJoinToken, *command.EnrollAgent:
		return true
	case *command.SetAgent:
		old := set.Agents.Row(c.Agent.Key())
		return old == nil || declaredAgentBytes(&c.Agent) > declaredAgentBytes(old)
	case *command.SetSchedule:
		old := set.Schedules.Row(key(c.Name))
		if old == nil || declaredScheduleBytes(&c.Spec) > declaredScheduleBytes(&old.ScheduleSpec) {
			return true
		}
		return c.Spec.Template.Queue != old.Template.Queue && isNewQueue(c.Spec.Template.Queue)
	case *command.SetDeclarations:
		return slices.ContainsFunc(c.Set, func(d model.Declaration) bool {
			old := set.Declarations.Row(model.DeclarationKey(item.Namespace, d.Type, d.Queue))
			return old == nil || len(d.Options.Encode()) > len(old.Options.Encode())
		})
	case *command.LabelAgents:
		return len(c.Set) > 0
	case *command.SetResourceOwner:
		return c.Set != ""
	case *command.SetNamespace:
		return !set.HasNamespace(c.Name)
	case *command.SetWorkflow:
		return set.Workflows.Row(key(c.Name)) == nil
	case *command.PauseJobType:
		return set.Types.Row(key(c.Name)) == nil
	case *command.SetLimit:
		return set.Limits.Row(key(c.Limit.Key)) == nil
	case *command.PauseLimit:
		return set.Limits.Row(key(c.Key)) == nil
	case *command.SetSecret: // replacing a leaked value must always be possible
		return set.Secrets.Row(key(c.Name)) == nil
	case *command.SetAlert:
		return set.Alerts.Row(key(c.Name)) == nil
	case *command.SetChannel:
		return set.Channels.Row(key(c.Name)) == nil
	case *command.StartOperation:
		return c.JobChange.SetsPayload() || isNewQueue(c.JobChange.Queue)
	case *command.RetryDeadLetters:
		return isNewQueue(c.NewQueue)
	case *command.EditJob:
		return isNewQueue(c.Change.Queue)
	case *command.SetRetention:
		return isNewQueue(c.Queue)
	case *command.PauseQueue:
		return isNewQueue(c.Queue)
	case *command.CreateBatch:
		grows = slices.ContainsFunc(c.CallbackQueues(), isNewQueue)
	}

	command.EachSubmission(item.Command, func(s *command.Submit) { grows = grows || isNewQueue(s.Spec.Queue) })
	return grows
}

// declaredAgentBytes returns the size of what an agent declares about itself. It omits the fields that
// change whenever an agent reconnects, so that reconnecting does not count as growth.
func declaredAgentBytes(a *model.Agent) int {
	return (&model.Agent{Labels: a.Labels, Capabilities: a.Capabilities, Queues: a.Queues, Resources: a.Resources}).Msgsize()
}

// declaredScheduleBytes returns the size of a schedule's definition. It omits the fields that depend on
// its task or on who stores it, so that storing the same definition again does not count as growth.
func declaredScheduleBytes(s *model.ScheduleSpec) int {
	s = new(*s)
	s.Template.Task = nil
	return s.Msgsize() - len(s.RunAs) - len(s.Template.CreatedBy)
}
