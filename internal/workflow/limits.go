package workflow

import (
	"bytes"
	"errors"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// Work limits, in the work units of package budget. docs/reference/input-limits.md describes them for users.
const (
	// maxParseCost limits the work of reading and compiling one definition.
	maxParseCost = 5_000_000
	// maxExpressionCost limits the total work of all expressions in one condition or template.
	maxExpressionCost = 500_000
	// maxLargeExpressionCost replaces maxExpressionCost once a condition or template has read an
	// output or item of more than largeValueBytes. It allows one pass over 100,000 small objects.
	maxLargeExpressionCost = 4_500_000
	// maxTriggerCost limits the work of evaluating a trigger's condition. The limit is low because
	// the condition is evaluated for every event whose type the trigger listens for.
	maxTriggerCost = 20_000
	// yieldAfterCost is how much work a transition does before it stops early. It leaves the
	// remaining messages, steps and items to the next transition.
	yieldAfterCost = 1_000_000
	// maxTransitionCost limits the work of computing one transition. Once the limit is reached,
	// every further expression fails.
	//
	// The limit is higher than yieldAfterCost, so that a step that starts just below yieldAfterCost
	// can finish its work. The extra amount covers combining a loop's outputs and evaluating two
	// large expressions: the step's condition and one value.
	maxTransitionCost = yieldAfterCost + combineItemCost*maxCombinedItems + 2*maxLargeExpressionCost
	// maxPlanCost limits the work of computing one plan.
	maxPlanCost = 3_000_000
)

// largeValueBytes is the size above which an output or item counts as large.
const largeValueBytes = 32 << 10

// maxOutputDepth limits the nesting depth of a step's output. Without a limit, each step could wrap
// the previous step's output in another level. Eventually no JSON parser could read the run.
//
// The limit is twice the depth allowed for a job's result. The extra depth is needed because each
// enclosing loop wraps the job's result in more levels.
const maxOutputDepth = 2 * job.MaxJSONDepth

// maxTriggers limits the number of triggers in a new definition, because every event must be
// compared with every trigger.
const maxTriggers = 20

// These constants are the number of bytes of JSON that can be scanned or copied for one work unit.
const (
	scannedBytesPerCostUnit = 64
	copiedBytesPerCostUnit  = 10
)

// validate checks an output or a form against its schema. A caller with an inline budget must not be delayed,
// so the check then exhausts that budget instead of waiting for its turn.
func (ev *evaluator) validate(s *schema.Schema, value []byte) []schema.FieldError {
	if ev.inlineBudget == nil {
		return s.CheckWithin(value, ev.transitionBudget)
	}
	return s.CheckOrExhaustIfBusy(value, ev.inlineBudget)
}

// withBudget returns a copy of the scope with a new budget for one condition or template.
func (sc *evalScope) withBudget(limit int) *evalScope {
	total := sc.triggerBudget
	if total == nil && sc.runView != nil {
		total = sc.transitionBudget
	}

	scope := *sc
	scope.expressionBudget = total.Child(limit)
	scope.chargedValues = nil
	scope.mayRaiseLimit = sc.runView != nil && sc.largeWork != nil
	return &scope
}

// largeWorkPermit is a transition's permission to evaluate large expressions. It holds a slot in
// the budget.LargeExpressions semaphore. Only a few transitions may hold a slot at a time, because
// an expression at the maxLargeExpressionCost limit can allocate about 150 MB.
type largeWorkPermit struct{ release func() }

func (p *largeWorkPermit) close() {
	if p != nil && p.release != nil {
		p.release()
	}
}

// raiseLimitIfLarge raises the scope's work limit to maxLargeExpressionCost if size exceeds
// largeValueBytes. Only a limited number of transitions may use the higher limit at once, so the
// call may block until another transition releases its largeWorkPermit.
func (sc *evalScope) raiseLimitIfLarge(size int) {
	if size <= largeValueBytes || !sc.mayRaiseLimit || !budget.HeapFitsLargeExpressions() {
		return
	}
	if sc.largeWork.release == nil {
		sc.largeWork.release = budget.LargeExpressions.Acquire()
	}
	sc.mayRaiseLimit = false
	sc.expressionBudget.Extend(maxLargeExpressionCost - maxExpressionCost)
}

// overBudgetError returns the error of an expression that has exhausted its budget.
func (e *expression) overBudgetError(sc *evalScope) *evalError {
	problem := "the expression exceeds"
	if sc.runView != nil && sc.transitionBudget.Err() != nil {
		problem = "the expressions evaluated in this update of the run together exceed"
	}
	problem += " the work limit; use fewer loops or smaller values, or move the work to a job"
	if !budget.HeapFitsLargeExpressions() {
		problem += "; large outputs have a higher limit on nodes with at least 512 MB of memory"
	}
	return &evalError{message: e.shortText() + ": " + problem, overBudget: true}
}

// parseAbortedPanic is the panic that ends Parse when its budget is exhausted.
type parseAbortedPanic struct{}

// spendOrAbort spends work units from the budget, and aborts Parse if the budget is exhausted.
func (s *source) spendOrAbort(units int) {
	if !s.budget.Spend(units) {
		panic(parseAbortedPanic{})
	}
}

// problemsAfterAbort returns the problems of a definition whose parsing was aborted.
func (s *source) problemsAfterAbort() []api.WorkflowProblem {
	switch {
	case !errors.Is(s.budget.Err(), budget.ErrExceeded):
		return []api.WorkflowProblem{{Line: 1, Column: 1, Message: "the request was cancelled"}}
	case len(s.problems) > 0:
		return s.sortedProblems()
	}
	return []api.WorkflowProblem{{
		Line:   1,
		Column: 1,
		Message: "the definition is too complex: it exceeds the work limit once aliases and defaults are expanded; " +
			"split it into several workflows",
	}}
}

// compileCostPerByte is the worst-case cost of compiling a selector or key expression, per byte of
// its text.
const compileCostPerByte = 30

func estimateSelectorCost(text string) int {
	if selector.IsSimple(text) {
		return len(text)
	}
	return 200 + compileCostPerByte*len(text)
}

// estimateSubmissionCost returns the cost of validating a job. The cost includes compiling the
// job's selector and key expressions.
func estimateSubmissionCost(raw job.JSON) int {
	cost := 50 + len(raw)/copiedBytesPerCostUnit
	for name, value := range jsonscan.Fields(raw) {
		switch {
		case name == "payload":
		case name == "requires":
			text, _ := decodeJSONString(value)
			cost += estimateSelectorCost(text)
		case strings.HasSuffix(name, "key_from"), bytes.Contains(value, []byte(`"key_from"`)):
			cost += 200 + compileCostPerByte*len(value)
		}
	}
	return cost
}
