package runs

import (
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// A single goroutine evaluates the triggers of all workflows. To keep one workflow from delaying
// the rest, each workflow has a work limit. The limit is a fixed allowance per event, plus a
// reserve that is refilled periodically.
//
// The conditions of waiting steps are limited in the same way. Each condition gets the per-event
// allowance. All conditions of a workflow share one reserve, which is separate from the reserve for
// triggers but has the same size.
const (
	// triggerCostPerEvent is the allowance that a workflow's triggers get for each event, in budget
	// steps. The allowance is available even if the reserve is empty.
	triggerCostPerEvent = 5000
	// triggerReserveCost is the size of a workflow's reserve, in budget steps. Work that exceeds
	// triggerCostPerEvent is charged to the reserve. The reserve is refilled every
	// triggerReservePeriod.
	triggerReserveCost   = 5_000_000
	triggerReservePeriod = 5 * job.Second
)

var errTriggerWorkLimit = errors.New("the workflow's triggers exceed their work limit, so this trigger and all later triggers skipped the event; " +
	"simplify their conditions and inputs, or listen to fewer events")

const waitWorkLimitMessage = "the conditions of the workflow's waiting steps exceed their work limit; " +
	"simplify the condition, wait for fewer events, or use a signal"

// triggerBudget tracks how much of its reserve each workflow has used. The zero value is ready for
// use.
//
// Refill periods are measured by event timestamps, not by the clock. When the leader processes a
// backlog quickly, workflows therefore get as many refills as they would have had in real time.
type triggerBudget struct {
	periodStart            job.Time
	reserveSpentByWorkflow map[model.Key]int

	// currentBudget is the most recently created budget. It belongs to currentWorkflow and the
	// event currentEventID. refundedCost is subtracted from the work spent in this budget before
	// the workflow's reserve is charged. See refundInputCost.
	currentBudget   *budget.Budget
	currentWorkflow model.Key
	currentEventID  job.EventID
	refundedCost    int
}

// forEvent returns the budget that all triggers of a workflow share for one event. Only the most
// recent budget is kept. So finish evaluating one workflow's triggers for an event before you call
// forEvent with different arguments.
func (b *triggerBudget) forEvent(workflow model.Key, e *model.Event) *budget.Budget {
	if b.currentBudget != nil && b.currentWorkflow == workflow && b.currentEventID == e.ID {
		return b.currentBudget
	}
	return b.newBudget(workflow, e)
}

// newBudget returns a new budget for the given workflow. The limit is triggerCostPerEvent plus
// whatever is left of the workflow's reserve.
//
// Before that, it accounts for the previous budget, which may belong to another workflow. Any work
// beyond the per-event allowance is deducted from that workflow's reserve.
func (b *triggerBudget) newBudget(workflow model.Key, e *model.Event) *budget.Budget {
	if b.currentBudget != nil {
		b.reserveSpentByWorkflow[b.currentWorkflow] += max(0, b.currentBudget.Used()-triggerCostPerEvent-b.refundedCost)
	}
	if b.reserveSpentByWorkflow == nil || e.Time.Sub(b.periodStart) >= triggerReservePeriod {
		b.periodStart, b.reserveSpentByWorkflow = e.Time, make(map[model.Key]int)
	}
	b.currentBudget, b.currentWorkflow, b.currentEventID, b.refundedCost = budget.WithLimit(triggerCostPerEvent+triggerReserveCost-b.reserveSpentByWorkflow[workflow]), workflow, e.ID, 0
	return b.currentBudget
}

// refundInputCost refunds one budget step for each byte of a started run's input. Without the
// refund, a simple trigger could use up the reserve only because its input or default values are
// large.
func (b *triggerBudget) refundInputCost(spec *model.RunSpec) { b.refundedCost += len(spec.Input) }
