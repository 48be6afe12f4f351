package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

const (
	// maxInlineOutputBytes is the size limit for an output that is stored in the run's own row.
	// Every transition rewrites that row, so a larger output gets a separate row. An output of up
	// to alwaysInlineOutputBytes stays in the run's row even if the run has reached job.MaxRunSize.
	maxInlineOutputBytes    = 256 << 10
	alwaysInlineOutputBytes = 1 << 10
	// The output of a loop or parallel step is combined from its items or branches when it is read.
	// maxCombinedOutputBytes limits the size of a combined output. maxCombinedItems limits the
	// number of items that can be combined.
	maxCombinedOutputBytes = 16 << 20
	maxCombinedItems       = 200_000
	// combineItemCost is the work of reading one item's row for a combined output.
	combineItemCost = 10
	// These constants limit the object that smallFieldsOf returns. maxSmallFieldBytes limits the
	// size of each field, and maxSmallFieldsBytes limits their total size.
	maxSmallFieldBytes  = 2 << 10
	maxSmallFieldsBytes = 8 << 10
)

var jsonNull = job.JSON("null")

func orNull(raw job.JSON) job.JSON {
	if len(raw) == 0 {
		return jsonNull
	}
	return raw
}

// outputWithinLimits reports whether an output is within the limits on size and depth.
func outputWithinLimits(output job.JSON) bool {
	return len(output) <= job.MaxStepOutputBytes && output.Depth() <= maxOutputDepth
}

func outputTooLarge(s *step) *evalError {
	return &evalError{
		kind: "output_too_large",
		message: fmt.Sprintf(
			"the output of step %q is too large or too deeply nested to read; store large data elsewhere and return a reference to it", s.id),
	}
}

// outputDiscarded is the error for reading an output that was never stored.
func outputDiscarded(s *step) *evalError {
	return &evalError{
		kind: job.ResultDiscardedCode,
		message: fmt.Sprintf(
			"the output of step %q was discarded because it is too large, too deeply nested or not serializable, or contains a secret; if a job returned it, see that job's warning", s.id),
	}
}

// outputRowStep returns the Step key of the rows that hold a large output of s.
func (s *step) outputRowStep() string { return s.id + ".output" }

// The item numbers of the rows under outputRowStep.
const (
	wholeOutputRow = 0
	smallFieldsRow = 1
)

// setOutput stores the output of a step. omitted is true if the output was already discarded.
//
// OutputOmitted has two meanings. In the step's state, it says that the output is not in the run's row, so
// readers must consult a separate row. In that separate row, it says that the output was discarded.
func (ev *evaluator) setOutput(s *step, output job.JSON, omitted bool) {
	st := ev.mutableStep(s)
	omitted = omitted || !outputWithinLimits(output)
	if omitted {
		output = nil
	}

	st.Output = nil
	st.OutputOmitted = omitted || !ev.fitsInRow(output)
	if st.OutputOmitted {
		ev.putItem(s.outputRowStep(), wholeOutputRow, model.RunItem{
			State:         job.StepCompleted,
			Output:        output,
			OutputOmitted: omitted,
		})
	} else {
		st.Output = output
	}

	ev.transitionBudget.Spend(len(output) / scannedBytesPerCostUnit)
	if hasSmallFieldsRow(st) {
		smallFields := smallFieldsOf(output, ev.transitionBudget)
		ev.putItem(s.outputRowStep(), smallFieldsRow, model.RunItem{State: job.StepCompleted, Output: smallFields})
	}
}

// fitsInRow reports whether an output or a form may be stored in the run's own row.
func (v *runView) fitsInRow(value job.JSON) bool {
	if len(value) <= alwaysInlineOutputBytes {
		return true
	}
	return len(value) <= maxInlineOutputBytes && v.runSizeBytes()+len(value) <= job.MaxRunSize
}

// hasSmallFieldsRow reports whether the step has an extra row that holds a copy of its output's
// small fields. setOutput stores such a row if the output is large. An expression can then read a
// small field without loading the whole output, which matters if every item of a loop reads the
// field.
func hasSmallFieldsRow(st *model.RunStep) bool {
	return st.OutputOmitted || len(st.Output) > largeValueBytes
}

// smallFieldsOf copies the small fields of a large JSON object into a new object. It returns nil if
// the output is not a large object, or if the budget is exhausted.
func smallFieldsOf(output job.JSON, cost *budget.Budget) job.JSON {
	if len(output) <= largeValueBytes || jsonscan.Kind(output) != '{' || !cost.Spend(len(output)/copiedBytesPerCostUnit) {
		return nil
	}

	fields, size := make(map[string]job.JSON), 0
	for name, value := range jsonscan.Fields(output) {
		fieldSize := len(name) + len(value) + len(`"":,`)
		delete(fields, name) // if a name appears twice, drop the earlier value, even if the later value is too large to copy
		if fieldSize <= maxSmallFieldBytes && size+fieldSize <= maxSmallFieldsBytes {
			fields[name] = value
			size += fieldSize
		}
	}

	var object []byte
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		object = appendField(object, name, fields[name])
	}
	return object
}

// appendField adds a field to a JSON object and returns the result. The object must be compact, or nil.
func appendField(object []byte, name string, value job.JSON) []byte {
	if len(object) <= len("{}") {
		object = []byte{'{'}
	} else {
		object[len(object)-1] = ','
	}
	object = append(appendQuoted(object, name), ':')
	return append(append(object, value...), '}')
}

// selectSmallFields returns an object with the named fields of a step's output, without loading the
// whole output. This is possible for a large output, whose small fields are also stored separately.
// It returns nil if v is not a large step output, or if any of the fields was not stored
// separately.
func (sc *evalScope) selectSmallFields(v *variable, names ...string) (object job.JSON) {
	if v.root != stepRoot || v.stepField != "output" || len(names) == 0 {
		return nil
	}
	view := sc.viewFor(v)
	if view == nil {
		return nil
	}

	st := view.stepState(v.step)
	if st == nil || visibleState(st) != job.StepCompleted {
		return nil
	}
	if st.Catch > 0 || !hasSmallFieldsRow(st) {
		return nil
	}

	row := view.item(v.step.outputRowStep(), smallFieldsRow)
	if row == nil {
		return nil
	}
	for _, name := range names {
		sc.expressionBudget.Spend(combineItemCost + len(row.Output)/scannedBytesPerCostUnit)
		value, ok := jsonscan.Field(row.Output, name)
		if !ok {
			return nil
		}
		object = appendField(object, name, value)
	}
	return object
}

// storedOutput returns the value that setOutput stored, or nil if there is none.
func (v *runView) storedOutput(s *step) (job.JSON, *evalError) {
	st := v.stepState(s)
	if !st.OutputOmitted {
		return st.Output, nil
	}
	row := v.item(s.outputRowStep(), wholeOutputRow)
	if row == nil || row.OutputOmitted {
		return nil, outputDiscarded(s)
	}
	v.transitionBudget.Spend(len(row.Output) / scannedBytesPerCostUnit)
	return row.Output, nil
}

// outputOf returns the output of a finished step, or nil if the step has no output. The rules are
// in docs/reference/workflow-execution.md.
func (v *runView) outputOf(s *step) (output job.JSON, evalErr *evalError) {
	st := v.stepState(s)
	switch {
	case st == nil || st.State == job.StepSkipped:
		return nil, nil
	case visibleState(st) != job.StepCompleted: // the output is null
	case st.Flags.Has(model.SucceededEarly):
		output, evalErr = v.storedOutput(v.succeedingStep(s))
	case st.Catch > 0:
		output, evalErr = v.listOutput(&s.catches[st.Catch-1])
	case s.runsPerAgent():
		return v.targetResults(s)
	case s.loop != nil:
		return v.itemOutputs(s)
	case s.kind == "parallel":
		return v.branchOutputs(s, s.selectedBranches(st))
	case len(s.branches) > 0:
		return v.listOutput(&s.branches[st.Branch-1])
	case !s.alwaysHasOutput(): // a missing output stays nil instead of becoming null
		return v.storedOutput(s)
	default:
		output, evalErr = v.storedOutput(s)
	}
	return orNull(output), evalErr
}

// succeedingStep returns the step that stores the output of a run that ended early. The argument s
// is the step that ended the run.
//
// If s is a group or ran a catch handler, succeedingStep searches the steps nested in s. Otherwise
// it returns s. In particular, a loop stores the output itself when one of its iterations runs a
// "succeed" step.
func (v *runView) succeedingStep(s *step) *step {
	st := v.stepState(s)
	lists := s.selectedBranches(st)
	if st.Catch > 0 {
		lists = s.catches[st.Catch-1 : st.Catch]
	}
	if exit := v.summarizeLists(lists, stopRequest{}).exit; exit != nil {
		return v.succeedingStep(exit)
	}
	return s
}

// listOutput returns the output of a list of steps. It uses the last step that has an output, and
// returns nil if there is no such step.
func (v *runView) listOutput(list *branch) (job.JSON, *evalError) {
	for _, s := range slices.Backward(list.steps) {
		if output, evalErr := v.outputOf(s); output != nil || evalErr != nil {
			return output, evalErr
		}
	}
	return nil, nil
}

// branchOutputs returns an object that maps the name of each branch to its output.
func (v *runView) branchOutputs(s *step, branches []branch) (job.JSON, *evalError) {
	var object []byte
	for i := range branches {
		output, evalErr := v.listOutput(&branches[i])
		if evalErr != nil {
			return nil, evalErr
		}
		if len(object)+len(output) > maxCombinedOutputBytes || !v.transitionBudget.Spend(len(output)/scannedBytesPerCostUnit) {
			return nil, outputTooLarge(s)
		}
		object = appendField(object, branches[i].name, orNull(output))
	}
	return object, nil
}

// itemOutputs returns the outputs of a loop's items as a list.
func (v *runView) itemOutputs(s *step) (job.JSON, *evalError) {
	progress := v.loopOf(s)
	switch {
	case v.cachedOutputsStep == s:
		return v.cachedOutputs, nil
	case progress == nil || progress.Total == 0:
		return job.JSON("[]"), nil
	case progress.Total > maxCombinedItems || !v.transitionBudget.Spend(combineItemCost*int(progress.Total)):
		return nil, outputTooLarge(s)
	}

	// Concatenate the outputs instead of using a JSON encoder. They are already valid JSON.
	list, fits := []byte{'['}, true
	var evalErr *evalError
	v.eachItem(s.id, progress.NextItem-1, func(row *model.RunItem) bool {
		var output job.JSON
		output, evalErr = itemOutput(s, row)
		list = append(append(list, output...), ',')
		fits = evalErr == nil && len(list) <= maxCombinedOutputBytes &&
			v.transitionBudget.Spend(itemResultBytes(row)/scannedBytesPerCostUnit)
		return fits
	})
	if !fits {
		return nil, cmp.Or(evalErr, outputTooLarge(s))
	}

	for range progress.Total - progress.NextItem + 1 { // the items that never started
		list = append(list, "null,"...)
	}
	list[len(list)-1] = ']' // replaces the last comma

	v.cachedOutputs = list
	v.cachedOutputsStep = s
	v.conditionCache.addCachedBytes(len(list), 0)
	return list, nil
}

// itemOutput returns an item's entry in the "outputs" list of the loop step s. The entry is null if
// the item's row is nil or the item did not complete.
func itemOutput(s *step, row *model.RunItem) (job.JSON, *evalError) {
	switch {
	case row == nil || row.State != job.StepCompleted:
		return jsonNull, nil
	case row.OutputOmitted:
		return nil, outputDiscarded(s)
	}
	return orNull(row.Output), nil
}

// itemResultBytes returns the size of a row's output and error. A failed item can have both.
func itemResultBytes(row *model.RunItem) int {
	if row == nil {
		return 0
	}
	return len(row.Output) + model.RunErrorSize(row.Error)
}

// checkOutputSchema validates an output against the schema in the step's "returns" field. It
// returns an error message, or "" if the output is valid or the step has no schema.
func (ev *evaluator) checkOutputSchema(s *step, output job.JSON) string {
	if s.outputSchema == nil {
		return ""
	}
	if len(output) > job.MaxPayloadBytes { // validation would exceed its memory limit
		return fmt.Sprintf(`the output is %d bytes, but "returns" can validate at most %d; remove "returns" from the step, or return less data`,
			len(output), job.MaxPayloadBytes)
	}
	fieldErrs := ev.validate(s.outputSchema.schema, orNull(output))
	if len(fieldErrs) == 0 {
		return ""
	}
	return `the output does not match the step's "returns" schema: ` +
		formatJSONPointer(fieldErrs[0].Pointer, "the value ") + fieldErrs[0].Detail
}

// runSizeBytes returns the size of the run in bytes, as measured for the job.MaxRunSize limit.
func (v *runView) runSizeBytes() (n int) {
	for _, st := range v.stepStates {
		if st != nil {
			n += model.RunStepSize(st)
		}
	}
	return n
}
