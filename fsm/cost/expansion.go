package cost

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// WriteAmplificationBytes estimates how many bytes are written when an item is applied, beyond the
// item's own encoded size. The extra bytes come from:
//   - Copies of stored templates and defaults.
//   - Repeated copies of the item's payload.
//   - The schedule or twins that the item rewrites.
//
// It reads only rows that are always in memory. It is safe for concurrent use.
func (e *Estimator) WriteAmplificationBytes(it *command.Item) int {
	if e == nil {
		return 0
	}
	switch it.Command.(type) {
	case *command.RecordTick, *command.TriggerSchedule, *command.ReportTicks, *command.ChangeTwin, *command.SetAgent, *command.AdvanceOperation:
		e.liveStore.SwapMu.RLock()
		defer e.liveStore.SwapMu.RUnlock()
	}
	switch c := it.Command.(type) {
	case *command.RecordTick:
		row, template := e.scheduleAndTemplateBytes(it.Namespace, c.Schedule)
		if c.RunSpec == nil && (c.Action.Fires() || c.Action == job.TickQueued) {
			return row + template
		}
		return row
	case *command.TriggerSchedule:
		row, template := e.scheduleAndTemplateBytes(it.Namespace, c.Schedule)
		n := max(1, len(c.BackfillTimes))
		if c.RunSpec != nil {
			return row + (n-1)*c.RunSpec.Msgsize()
		}
		return row + n*template
	case *command.ReportTicks:
		size, template := e.scheduleAndTemplateBytes(it.Namespace, c.Schedule)
		for i := range c.Ticks {
			if len(c.Ticks[i].Attempts) > 0 {
				size += template
			}
		}
		return size
	case *command.ChangeTwin:
		size := max(0, len(c.Agents)-1) * len(c.Patch)
		for _, key := range c.Agents {
			if t, _ := e.liveStore.Tables.Twins.Peek(key); t != nil {
				size += t.Msgsize()
			}
		}
		return size
	case *command.SetAgent:
		if t, _ := e.liveStore.Tables.Twins.Peek(c.Agent.Key()); t != nil {
			return t.Msgsize()
		}
	case *command.LabelAgents:
		return len(c.IDs) * c.Set.Msgsize()
	case *command.Redrive:
		return max(0, len(c.Jobs)-1) * len(c.NewPayload)
	case *command.AdvanceOperation:
		if o, _ := e.liveStore.Tables.Operations.Peek(model.BulkOperationKey(it.Namespace, c.Operation)); o != nil {
			return len(c.Jobs) * (len(o.Set.Payload) + len(o.Set.PayloadBytes))
		}
	}
	return 0
}

// scheduleAndTemplateBytes returns the size of a schedule's row and the size of its job template.
// The template size includes the defaults of the job type. If the schedule does not exist, both
// sizes are zero.
func (e *Estimator) scheduleAndTemplateBytes(namespace, name string) (row, template int) {
	s, _ := e.liveStore.Tables.Schedules.Peek(model.KeyOf(namespace, name))
	if s == nil {
		return 0, 0
	}
	template = s.Template.Msgsize()
	if t := e.liveStore.Tables.JobTypeByKey(model.KeyOf(namespace, s.Template.Type)); t != nil && t.Defaults != nil {
		template += t.Defaults.Msgsize()
	}
	return s.Msgsize(), template
}
