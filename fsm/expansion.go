package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// ExpandedBytes estimates the bytes that applying an item writes in addition to its own encoded size:
// copies of stored templates and defaults, repeated copies of its payload, and the schedule or twins
// that it rewrites. It reads only rows that are always in memory, and is safe for concurrent use.
func (m *Machine) ExpandedBytes(it *command.Item) int {
	switch c := it.Command.(type) {
	case *command.Tick:
		row, template := m.scheduleSizes(it.Namespace, c.Schedule)
		if c.Run == nil && (c.Action.Fires() || c.Action == job.TickQueued) {
			return row + template
		}
		return row
	case *command.RunSchedule:
		row, template := m.scheduleSizes(it.Namespace, c.Schedule)
		n := max(1, len(c.Times))
		if c.Run != nil {
			return row + (n-1)*c.Run.Msgsize()
		}
		return row + n*template
	case *command.ReportTicks:
		size, template := m.scheduleSizes(it.Namespace, c.Schedule)
		for i := range c.Ticks {
			if len(c.Ticks[i].Attempts) > 0 {
				size += template
			}
		}
		return size
	case *command.ChangeTwin:
		size := max(0, len(c.Agents)-1) * len(c.Patch)
		for _, key := range c.Agents {
			if t := m.Twin(key); t != nil {
				size += t.Msgsize()
			}
		}
		return size
	case *command.LabelAgents:
		return len(c.IDs) * c.Set.Msgsize()
	case *command.Redrive:
		return max(0, len(c.Jobs)-1) * len(c.Payload)
	case *command.StepOperation:
		if o, err := m.Operation(job.OperationKey(it.Namespace, c.Operation)); err == nil {
			return len(c.Jobs) * (len(o.Set.Payload) + len(o.Set.PayloadBytes))
		}
	}
	return 0
}

// scheduleSizes returns the size of a schedule's row, and of its job template with the defaults of
// the job's type. Both are zero if the schedule does not exist.
func (m *Machine) scheduleSizes(namespace, name string) (row, template int) {
	s, err := m.Schedule(job.KeyOf(namespace, name))
	if err != nil {
		return 0, 0
	}
	template = s.Template.Msgsize()
	if t := m.Type(job.KeyOf(namespace, s.Template.Type)); t != nil && t.Defaults != nil {
		template += t.Defaults.Msgsize()
	}
	return s.Msgsize(), template
}
