package runs

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
)

// triggerFiring is one event that matched one trigger.
type triggerFiring struct {
	workflow job.Key
	trigger  string
	event    job.EventID
	// origin and afterFault are as in command.StartRun.
	origin     job.ID
	afterFault bool
}

// triggerOutput buffers the runs that triggers start, and their errors, until they are proposed.
type triggerOutput struct {
	term    *term
	starts  []command.Item
	firings []triggerFiring // of starts
	faults  []command.TriggerError
	size    int // of starts and faults, in bytes
	// dirty is set if there was output since the position in the feed was last recorded.
	dirty bool
	// limits has the last chain limit that was reported for each workflow.
	limits map[job.Key]string
}

func (o *triggerOutput) start(f triggerFiring, c *command.StartRun) {
	namespace, _ := f.workflow.Split()
	o.starts, o.firings = append(o.starts, command.Item{Namespace: namespace, Command: c}), append(o.firings, f)
	o.size, o.dirty = o.size+c.Msgsize(), true
}

func (o *triggerOutput) fail(f triggerFiring, err error) {
	text := fmt.Sprintf("trigger %s, event %s: %.1000s", f.trigger, f.event, err)
	o.fault(command.TriggerError{Workflow: f.workflow, Text: text, Quiet: f.afterFault})
}

// rejected reports a start that the state machine rejected. Repeats of a chain limit are only counted.
func (o *triggerOutput) rejected(ctx context.Context, f triggerFiring, err *job.Error) {
	if err.Code == job.CodeChainLimit {
		o.term.reportChainLimit(ctx, err.Message)
		if o.limits[f.workflow] == err.Message {
			return
		}
		o.limits[f.workflow] = err.Message
	}
	o.fail(f, err)
}

func (o *triggerOutput) fault(x command.TriggerError) {
	o.faults = append(o.faults, x)
	o.size, o.dirty = o.size+x.Msgsize(), true
}

// gap reports that the events after from, up to and including to, were deleted unprocessed.
func (o *triggerOutput) gap(ctx context.Context, list []trigger, from, to job.EventID) {
	before := len(o.faults)
	for _, x := range list {
		if x.since < to.Index {
			o.fault(command.TriggerError{Workflow: x.workflow, Text: fmt.Sprintf(
				"trigger %s fell behind and may have missed events between %d and %d; consider raising event_feed_size", x.name, from.Index, to.Index)})
		}
	}
	if len(o.faults) > before {
		o.term.metrics.triggerGaps.Inc()
		o.term.log.ErrorContext(ctx, "events were trimmed before triggers processed them", obs.Index(to.Index))
	}
}

// flush starts the buffered runs, then records the errors and that the feed was processed up to
// the log index through. Zero leaves the position unchanged. It returns false if ctx ends first.
func (o *triggerOutput) flush(ctx context.Context, through uint64) bool {
	// Two proposals: an overloaded node rejects new runs, but would record the position.
	results, ok := o.term.proposeIdempotent(ctx, o.starts...)
	if !ok {
		return false
	}
	for i := range results {
		if err := results[i].Err; err != nil {
			o.rejected(ctx, o.firings[i], err)
		}
	}
	if through > 0 || len(o.faults) > 0 {
		_, ok = o.term.proposeIdempotent(ctx, command.Item{Command: &command.SeenEvents{Through: through, Errors: o.faults}})
	}
	o.starts, o.firings, o.faults, o.size, o.dirty = nil, nil, nil, 0, through == 0
	return ok
}
