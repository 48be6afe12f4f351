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
	// triggerCostPerEvent is how much work a workflow's triggers may do for each event, in budget
	// steps. This much is allowed even if the workflow has used up its reserve (see
	// triggerReserveCost).
	triggerCostPerEvent = 5000
	// triggerReserveCost is the number of extra budget steps that a workflow has in reserve for
	// expensive events. If an event costs more than triggerCostPerEvent, the reserve pays the
	// difference. The reserve is refilled every triggerReservePeriod.
	triggerReserveCost   = 5_000_000
	triggerReservePeriod = 5 * job.Second
)

var errTriggerWorkLimit = errors.New("the workflow's triggers exceed their work limit, so this trigger and all later triggers skipped the event; " +
	"simplify their conditions and inputs, or listen to fewer events")

const waitWorkLimitMessage = "the conditions of the workflow's waiting steps exceed their work limit; " +
	"simplify the condition, wait for fewer events, or use a signal"

// triggerBudget limits the work of workflow triggers. Each workflow has a fixed allowance per
// event, and a reserve for work beyond that allowance. triggerBudget tracks how much of the reserve
// each workflow has used. The zero value is ready for use.
//
// The reserve is refilled periodically. The period is measured by event timestamps, not by the
// clock. So when the leader processes a backlog quickly, workflows get as many refills as they
// would have had in real time.
type triggerBudget struct {
	periodStart            job.Time
	reserveSpentByWorkflow map[model.Key]int

	// currentBudget is the most recently created budget. It pays for evaluating the triggers of
	// currentWorkflow against the event currentEventID.
	//
	// refundedCost is the part of that work that does not count against the workflow's reserve. See
	// refundInputCost.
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

// newBudget returns a new work budget for a workflow's triggers. The budget's limit is
// triggerCostPerEvent plus the unspent part of the workflow's reserve.
//
// First, newBudget settles the previous budget, which may belong to another workflow. If that
// workflow used more than triggerCostPerEvent, the excess comes out of its reserve.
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

// refundInputCost records a refund for the input of a run that a trigger has started. The refund is
// one unit of work budget per byte of input. Without it, large inputs or default values could make
// even a simple trigger exhaust its workflow's reserve budget.
func (b *triggerBudget) refundInputCost(spec *model.RunSpec) { b.refundedCost += len(spec.Input) }
