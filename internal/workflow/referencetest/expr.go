package referencetest

import (
	"fmt"
	"strings"
)

// Expr is an expression in two forms: CEL for the engine, and a function for the interpreter.
type Expr struct {
	cel  string
	eval func(execContext) any
}

// missingValue is the value of an expression that cannot be evaluated.
type missingValue struct{}

// holds evaluates a condition. A nil condition is true.
func (e *Expr) holds(ec execContext) bool { return e == nil || e.eval(ec) == true }

var (
	inputExpr     = &Expr{"input.p", func(ec execContext) any { return ec.run.input }}
	itemExpr      = &Expr{"item", func(ec execContext) any { return ec.item }}
	indexExpr     = &Expr{"index", func(ec execContext) any { return ec.index }}
	previousExpr  = &Expr{"previous", func(ec execContext) any { return ec.previous }}
	ownOutputExpr = &Expr{"output", func(ec execContext) any { return ec.output }}
	errorKindExpr = &Expr{"error.kind", func(ec execContext) any { return ec.caught.Kind }}
	exitCodeExpr  = &Expr{"error.exit_code", func(ec execContext) any { return ec.caught.ExitCode }}
	batchExpr     = &Expr{"[batch.number, batch.agents, batch.canary]", func(ec execContext) any { return ec.batch }}
	runStateExpr  = &Expr{"run.state", func(ec execContext) any { return ec.run.result.state }}
)

// literal returns a string or integer constant.
func literal(v any) *Expr {
	return &Expr{strings.ReplaceAll(encode(v), `"`, "'"), func(execContext) any { return v }}
}

func equal(a *Expr, v any) *Expr {
	return &Expr{a.cel + " == " + literal(v).cel, func(ec execContext) any { return a.eval(ec) == v }}
}

func not(a *Expr) *Expr {
	return &Expr{"!(" + a.cel + ")", func(ec execContext) any { return !a.holds(ec) }}
}

// concat appends the text of b to the string a.
func concat(a, b *Expr) *Expr {
	return &Expr{a.cel + " + string(" + b.cel + ")", func(ec execContext) any {
		return fmt.Sprint(a.eval(ec), b.eval(ec))
	}}
}

// lessThan returns an expression that tests whether the string a sorts before the given limit.
func lessThan(a *Expr, limit string) *Expr {
	return &Expr{fmt.Sprintf("%s < '%s'", a.cel, limit), func(ec execContext) any { return a.eval(ec).(string) < limit }}
}

func listOf(elements ...*Expr) *Expr {
	var texts []string
	for _, e := range elements {
		texts = append(texts, e.cel)
	}
	return &Expr{"[" + strings.Join(texts, ", ") + "]", func(ec execContext) any {
		values := []any{}
		for _, e := range elements {
			values = append(values, e.eval(ec))
		}
		return values
	}}
}

func stateOf(s *Step) *Expr {
	return &Expr{"steps." + s.ID + ".state", func(ec execContext) any { return ec.frame.read(s.ID).state }}
}

func errorKindOf(s *Step) *Expr {
	return &Expr{"steps." + s.ID + ".error.kind", func(ec execContext) any {
		if r := ec.frame.read(s.ID); r.err != nil {
			return r.err.Kind
		}
		return ""
	}}
}

// outputOf returns an expression that reads the output of s. The expression fails if s did not
// complete.
func outputOf(s *Step) *Expr {
	return &Expr{"steps." + s.ID + ".output", func(ec execContext) any {
		if r := ec.frame.read(s.ID); r.state == completed {
			return r.output
		}
		return missingValue{}
	}}
}

// outputOrNull returns an expression that reads the output of s, or yields null if s has none.
func outputOrNull(s *Step) *Expr {
	if s.Foreach != nil {
		cel := fmt.Sprintf("%s ? dyn(steps.%s.outputs) : null", equal(stateOf(s), completed).cel, s.ID)
		return &Expr{cel, func(ec execContext) any { return ec.frame.read(s.ID).outputs }}
	}
	cel := fmt.Sprintf("has(%s) ? dyn(%[1]s) : null", outputOf(s).cel)
	return &Expr{cel, func(ec execContext) any { return ec.frame.read(s.ID).output }}
}
