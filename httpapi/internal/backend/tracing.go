package backend

import (
	"context"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// attachTraces sets the traceparent of each item that starts a run or triggers a schedule. A job gets
// its traceparent earlier, when it is admitted. While some nodes do not support the field, the work
// starts without a trace.
func (b *Backend) attachTraces(ctx context.Context, x *rest.Exchange, items []command.Item) {
	for i := range items {
		var field *string
		switch c := items[i].Command.(type) {
		case *command.StartRun:
			field = &c.Spec.Traceparent
			*field = b.Tracer.Sample(x.Traceparent, c.Spec.Workflow)
		case *command.TriggerSchedule:
			field = &c.Traceparent
			*field = b.Tracer.StartGroup(x.Traceparent, "schedule "+c.Schedule, x.Namespace)
		default:
			continue
		}
		if b.CheckCommandSupported(ctx, items[i].Command) != nil {
			*field = ""
			return
		}
	}
}
