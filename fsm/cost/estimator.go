package cost

import "github.com/orrery-io/orrery/fsm/internal/tables"

// Estimator estimates the cost of commands, given the current state. It is safe for concurrent use.
//
// The following methods, which admission control uses, report no cost when called on a nil
// Estimator: CheckTriggerMemory, WriteAmplificationBytes, ItemsFittingInEntry, GrowsResidentMemory,
// HasResidentQuotas and ResidentMemoryFull.
type Estimator struct {
	liveStore        *tables.LiveState
	maxResidentBytes int
	maxTriggerBytes  int
}

// NewEstimator returns an Estimator that reads the given state. residentBytes is the maximum size
// of the rows that always stay in memory. triggerBytes is the maximum memory for the event triggers
// of all workflows.
func NewEstimator(live *tables.LiveState, residentBytes, triggerBytes int) *Estimator {
	return &Estimator{liveStore: live, maxResidentBytes: residentBytes, maxTriggerBytes: triggerBytes}
}
