package workflow

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/orrery-io/orrery/api/job"
	expr "github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// evalError describes why an expression could not be evaluated.
type evalError struct {
	// kind is the job.RunError.Kind to report. The default is expressionErrorKind.
	kind    string
	message string
	// overBudget is set if the expression exceeded a work limit.
	overBudget bool
}

func evalErrorf(format string, args ...any) *evalError {
	return &evalError{message: fmt.Sprintf(format, args...)}
}

// evalJSON evaluates the expression and returns its result as JSON.
func (e *expression) evalJSON(sc *evalScope) (job.JSON, *evalError) {
	if sc.expressionBudget == nil {
		sc = sc.withBudget(maxExpressionCost)
	}
	if !sc.expressionBudget.Spend(1) {
		return nil, e.overBudgetError(sc)
	}

	if e.pathRoot != nil {
		return e.evalPath(sc)
	}

	value, evalErr := e.evalProgram(e.program.program, sc)
	if evalErr != nil {
		return nil, evalErr
	}

	encoded, err := expr.EncodeJSON(value, sc.expressionBudget)
	if sc.expressionBudget.Err() != nil {
		return nil, e.overBudgetError(sc)
	}
	if err != nil {
		return nil, evalErrorf("%s: %v", e.shortText(), err)
	}
	return encoded, nil
}

// evalPath evaluates a simple path.
func (e *expression) evalPath(sc *evalScope) (job.JSON, *evalError) {
	raw, evalErr := e.pathRootJSON(sc)
	if sc.expressionBudget.Err() != nil {
		return nil, e.overBudgetError(sc)
	}
	if evalErr != nil {
		return nil, evalErr
	}

	raw, evalErr = e.followPath(sc, raw)
	if evalErr != nil {
		return nil, evalErr
	}

	raw = expr.NormalizeNumbers(raw, sc.expressionBudget)
	if sc.expressionBudget.Err() != nil {
		return nil, e.overBudgetError(sc)
	}
	return raw, nil
}

// pathRootJSON returns the value of the variable at the start of the expression's path. For
// steps.a.output.x.y, that is the output of step a. If the output is large, the returned object may
// contain only the field x.
func (e *expression) pathRootJSON(sc *evalScope) (job.JSON, *evalError) {
	if len(e.pathSegments) > 0 && e.pathSegments[0].index < 0 && e.pathRoot.fieldName == "" {
		if raw := sc.selectSmallFields(e.pathRoot, e.pathSegments[0].name); raw != nil {
			return raw, nil
		}
	}
	return sc.variableJSON(e.pathRoot)
}

// followPath returns the value at the expression's path inside raw.
func (e *expression) followPath(sc *evalScope, raw job.JSON) (job.JSON, *evalError) {
	for i, segment := range e.pathSegments {
		if !sc.expressionBudget.Spend(1 + len(raw)/scannedBytesPerCostUnit) {
			return nil, e.overBudgetError(sc)
		}
		if segment.index >= 0 {
			if jsonscan.Kind(raw) != '[' {
				return nil, evalErrorf("%s: %s must be a list, but is %s", e.shortText(), e.pathPrefix(i), jsonTypeName(raw))
			}
			list := indexJSONArray(raw)
			raw = list.elementAt(int64(segment.index))
			if raw == nil {
				return nil, evalErrorf("%s: index out of range for a list of length %d", e.shortText(), list.length())
			}
			continue
		}

		next, ok := jsonscan.Field(raw, segment.name)
		if !ok {
			return nil, e.missingFieldError(sc, raw, i)
		}
		raw = next
	}
	return raw, nil
}

// missingFieldError explains why raw does not have the field that segment i of the path names.
func (e *expression) missingFieldError(sc *evalScope, raw job.JSON, i int) *evalError {
	const maxComparedNames, maxListedNames = 1000, 10
	if jsonscan.Kind(raw) != '{' {
		return evalErrorf("%s: %s must be an object, but is %s", e.shortText(), e.pathPrefix(i), jsonTypeName(raw))
	}

	// Listing the keys serves only the hint, so skip it if the budget cannot pay for it.
	var names []string
	if sc.expressionBudget.Spend(len(raw) / 2) {
		names = jsonObjectKeys(raw)
	}
	field := e.pathSegments[i].name
	hint := textutil.DidYouMean(field, sliceutil.First(names, maxComparedNames))
	if hint == "" && len(names) > 0 && len(names) <= maxListedNames {
		hint = "; available fields: " + truncateStepMessage(strings.Join(names, ", "))
	}
	return evalErrorf("%s: field %q not found in %s%s", e.shortText(), field, e.pathPrefix(i), missingFieldHint(field, hint))
}

// pathPrefix returns the source text of the path before segment n.
func (e *expression) pathPrefix(n int) string {
	text := strings.TrimSpace(e.text)
	for i := len(e.pathSegments) - 1; i >= n; i-- {
		if at := strings.LastIndexAny(text, ".["); at > 0 {
			text = text[:at]
		}
	}
	return text
}

func (e *expression) shortText() string {
	return textutil.Truncate(strings.TrimSpace(e.text), 80)
}

// evalProgram evaluates the program of a CEL expression, or of a part of it.
func (e *expression) evalProgram(program *expr.Program, sc *evalScope) (ref.Val, *evalError) {
	var firstLookupErr *evalError
	uuidCalls := 0
	// CEL calls this function for the value of each variable, and also for now() and uuid(). It can report only
	// that a value is missing, so the reason is kept on the side.
	result, err := program.Eval(sc.expressionBudget, func(name string) (any, bool) {
		var value any
		var evalErr *evalError
		switch name {
		case expr.NowVariable:
			var now job.Time
			now, evalErr = sc.currentTime()
			value = now.Time()
		case expr.UUIDVariable:
			value, evalErr = sc.uuid(e, uuidCalls)
			uuidCalls++
		default:
			i := slices.IndexFunc(e.program.referencedVariables, func(n namedVariable) bool { return n.name == name })
			if !sc.expressionBudget.Spend(len(e.program.referencedVariables)/10) || i < 0 {
				return nil, false
			}
			value, evalErr = sc.variableValue(&e.program.referencedVariables[i])
		}
		if firstLookupErr == nil {
			firstLookupErr = evalErr
		}
		return value, evalErr == nil
	})

	if sc.expressionBudget.Err() != nil {
		return nil, e.overBudgetError(sc)
	}
	if err != nil && firstLookupErr != nil { // report a missing variable only if evaluation failed: "a || b" can succeed without b
		return nil, &evalError{kind: firstLookupErr.kind, message: e.shortText() + ": " + firstLookupErr.message}
	}
	if err != nil {
		return nil, evalErrorf("%s: %s", e.shortText(), describeEvalError(err))
	}
	return result, nil
}

// describeEvalError replaces common CEL evaluation errors with messages that explain the fix.
func describeEvalError(err error) string {
	message := err.Error()
	switch {
	case strings.Contains(message, "no such overload"):
		return "the operands have incompatible types; use string(x) to convert a number to a string, " +
			"or int(x) or double(x) to convert a string to a number"
	case strings.Contains(message, "no such key: "):
		_, key, _ := strings.Cut(message, "no such key: ")
		return fmt.Sprintf("field %q not found%s", key, missingFieldHint(key, "; check for it with has() first"))
	}
	return message
}

// missingFieldHint returns the advice to append to the error for a missing field. That is the given
// hint, except for output that Orrery renames: testing for it with has() would hide that it was lost.
func missingFieldHint(field, hint string) string {
	switch field {
	case "stdout", "stderr":
		return fmt.Sprintf("; an exec job whose output was truncated has %[1]s_truncated instead, so make the command print less or write to a file"+
			"; output that contains a secret or is not UTF-8 is in %[1]s_altered", field)
	case "body", "json", "headers":
		return fmt.Sprintf("; if an HTTP response was masked, repaired or truncated, the field is named %[1]s_altered or %[1]s_truncated", field)
	}
	return hint
}

// evalBool evaluates a condition. A result that is not a boolean is an error. A nil condition is true.
func (e *expression) evalBool(sc *evalScope) (bool, *evalError) {
	if e == nil {
		return true, nil
	}
	if sc.runView == nil { // there is no workflow run when a trigger's condition is evaluated
		sc = sc.withBudget(maxTriggerCost)
	} else {
		sc = sc.withBudget(maxExpressionCost)
	}

	if e.pathRoot == nil {
		value, evalErr := e.evalProgram(e.program.program, sc)
		if evalErr != nil {
			return false, evalErr
		}
		if b, ok := value.(types.Bool); ok {
			return bool(b), nil
		}
		return false, evalErrorf("%s must be a boolean, but is %s", e.shortText(), describeCELType(value.Type().(*cel.Type)))
	}

	raw, evalErr := e.evalJSON(sc)
	if evalErr != nil {
		return false, evalErr
	}
	switch string(raw) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, evalErrorf("%s must be a boolean, but is %s", e.shortText(), jsonTypeName(raw))
}

// readsOnly reports whether the result of e depends on nothing but the given variable.
func (e *expression) readsOnly(root variableRoot) bool {
	if e.pathRoot != nil {
		return e.pathRoot.root == root
	}
	isOther := func(n namedVariable) bool { return n.variable.root != root }
	return !e.program.usesRecordedValues && !slices.ContainsFunc(e.program.referencedVariables, isOther)
}

// asEvalError converts a rejection, which may be nil, to the error of a step.
func asEvalError(err *job.Error) *evalError {
	if err == nil {
		return nil
	}
	return &evalError{kind: err.Code, message: err.Message}
}
