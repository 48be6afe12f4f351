package runs

import (
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
)

// One loop serves all triggers, so each workflow has a limited share of it. The conditions of a
// workflow's waiting steps have a separate reserve of the same size, and triggerStepsPerEvent each.
const (
	// triggerStepsPerEvent is the work that the triggers of a workflow may always do for one event.
	triggerStepsPerEvent = 5000
	// triggerReserveSteps is the additional work that they may do for all events of one triggerReservePeriod.
	triggerReserveSteps  = 5_000_000
	triggerReservePeriod = 5 * job.Second
)

var errTriggerWorkLimit = errors.New("the workflow's triggers exceed their work limit, so this trigger and those after it skipped the event; " +
	"simplify their conditions and inputs, or listen to fewer events")

const waitWorkLimitMessage = "the conditions of the workflow's waiting steps exceed their work limit; " +
	"simplify the condition, wait for fewer events, or use a signal"

// triggerBudget tracks how much of its reserve each workflow has used. Periods follow the timestamps
// of events, so catching up on a backlog does not count as a burst. The zero value is ready for use.
type triggerBudget struct {
	periodStart     job.Time
	spentByWorkflow map[job.Key]int

	// current is the budget of currentWorkflow for currentEventID, and refundedCost the part that is
	// not charged.
	current       *budget.Budget
	workflow      job.Key
	event         job.EventID
	refundedSteps int
}

// forEvent returns the budget that the triggers of a workflow share for an event. The calls for one
// workflow and event must be consecutive.
func (b *triggerBudget) forEvent(workflow job.Key, e *job.Event) *budget.Budget {
	if b.current != nil && b.workflow == workflow && b.event == e.ID {
		return b.current
	}
	return b.newBudget(workflow, e)
}

// newBudget charges the previous budget to its workflow's reserve, and returns a new one with triggerStepsPerEvent
// and the rest of the reserve.
func (b *triggerBudget) newBudget(workflow job.Key, e *job.Event) *budget.Budget {
	if b.current != nil {
		b.spentByWorkflow[b.workflow] += max(0, b.current.Used()-triggerStepsPerEvent-b.refundedSteps)
	}
	if b.spentByWorkflow == nil || e.Time.Sub(b.periodStart) >= triggerReservePeriod {
		b.periodStart, b.spentByWorkflow = e.Time, make(map[job.Key]int)
	}
	b.current, b.workflow, b.event, b.refundedSteps = budget.WithLimit(triggerStepsPerEvent+triggerReserveSteps-b.spentByWorkflow[workflow]), workflow, e.ID, 0
	return b.current
}

// refund exempts the work that is linear in the input of a started run, so that large inputs and
// defaults alone do not use up the reserve.
func (b *triggerBudget) refund(spec *job.RunSpec) { b.refundedSteps += len(spec.Input) }
