package workflow

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	expr "github.com/orrery-io/orrery/internal/lang/expression"
)

// celWalker resolves the variables that a CEL expression references and reports invalid references.
type celWalker struct {
	parser *parser
	expr   *pendingExpression
	info   *ast.SourceInfo
	// boundNames are the loop variables of the enclosing macros, such as x in map(x, …).
	boundNames    []string
	reportedError bool
}

func (w *celWalker) errorf(e ast.Expr, format string, args ...any) {
	w.reportedError = true
	location := w.info.GetStartLocation(e.ID())
	w.parser.errorAt(w.expr, location.Line(), location.Column(), format, args...)
}

func (w *celWalker) walk(e ast.Expr) {
	switch e.Kind() {
	case ast.IdentKind, ast.SelectKind:
		w.walkSelectChain(e, "")
	case ast.CallKind:
		w.walkCall(e)
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			w.walk(element)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.walk(entry.AsMapEntry().Key())
			w.walk(entry.AsMapEntry().Value())
		}
	case ast.ComprehensionKind:
		w.walkComprehension(e)
	case ast.LiteralKind, ast.StructKind, ast.UnspecifiedExprKind:
	}
}

// walkComprehension walks an expanded macro, such as map or filter. Its loop variables are bound only in its body.
func (w *celWalker) walkComprehension(e ast.Expr) {
	loop := e.AsComprehension()
	w.walk(loop.IterRange())
	w.walk(loop.AccuInit())

	outerCount := len(w.boundNames)
	w.boundNames = append(w.boundNames, loop.IterVar(), loop.AccuVar())
	if loop.HasIterVar2() {
		w.boundNames = append(w.boundNames, loop.IterVar2())
	}
	for _, name := range w.boundNames[outerCount:] {
		if name == "input" || name == "steps" || name == "run" {
			w.errorf(e, "%q is a built-in variable and cannot be a loop variable; use another name, such as x", name)
		}
	}

	w.walk(loop.LoopCondition())
	w.walk(loop.LoopStep())
	w.walk(loop.Result())
	w.boundNames = w.boundNames[:outerCount]
}

func (w *celWalker) walkCall(e ast.Expr) {
	call := e.AsCall()
	if call.FunctionName() == operators.OptSelect {
		field, _ := call.Args()[1].AsLiteral().(types.String)
		w.walkSelectChain(call.Args()[0], string(field))
		return
	}

	if name := call.FunctionName(); name == "now" || name == "uuid" {
		w.expr.program.usesRecordedValues = true
		w.checkRecordedValue(e, name)
	}

	if call.IsMemberFunction() {
		if prefix := call.Target().AsIdent(); w.isFunctionPrefix(prefix) {
			w.errorf(e, "%s", w.parser.unknownFunctionMessage(prefix+"."+call.FunctionName()))
			return
		}
		w.walk(call.Target())
	}
	for _, arg := range call.Args() {
		w.walk(arg)
	}
}

// checkRecordedValue checks that an expression may call now() or uuid(). The result of such a call
// must be recorded, which is possible only during a transition. An expression that is evaluated
// outside a transition therefore may not call them.
//
// There is one exception. The filter of a wait step may call now(), which returns the step's start
// time there.
func (w *celWalker) checkRecordedValue(e ast.Expr, name string) {
	at := w.expr.context
	switch {
	case at.beforeStart, at.triggerVariable != "" && at.step == nil:
		w.errorf(e, "%s() is not available before the run starts; call it in a step, or use a value from the event, request or input", name)
	case at.triggerVariable != "" && name == "uuid":
		w.errorf(e, "uuid() is not available in an event filter; call it in an earlier set step, and use that step's output")
	}
}

// isFunctionPrefix reports whether a name is the first part of a function's name, as in math.abs.
func (w *celWalker) isFunctionPrefix(name string) bool {
	functions := w.parser.baseEnv.FunctionNames()
	i, _ := slices.BinarySearch(functions, name+".")
	return i < len(functions) && strings.HasPrefix(functions[i], name+".") && !slices.Contains(w.boundNames, name)
}

// celTypeNames are the type names that an expression can use, as in type(x) == string.
var celTypeNames = []string{"bool", "bytes", "double", "int", "list", "map", "null_type", "string"}

// walkSelectChain resolves a chain of field selections, such as steps.fetch.output.files. The chain
// may be followed by an optional selection, such as .?size. In that case, pass the optional field's
// name ("size") as the last argument. Otherwise pass "".
func (w *celWalker) walkSelectChain(e ast.Expr, testedField string) {
	var names []string
	root := e
	for ; root.Kind() == ast.SelectKind; root = root.AsSelect().Operand() {
		if root.AsSelect().IsTestOnly() {
			testedField = root.AsSelect().FieldName()
		} else {
			names = append(names, root.AsSelect().FieldName())
		}
	}
	if root.Kind() != ast.IdentKind {
		w.walk(root)
		return
	}

	// A bare name such as "string" is a type only if the expression calls type(). Otherwise it is resolved, and
	// reported, like any other variable.
	isTypeName := root == e && slices.Contains(celTypeNames, root.AsIdent()) && strings.Contains(w.expr.text, "type(")
	if isTypeName || slices.Contains(w.boundNames, root.AsIdent()) {
		return
	}

	names = append(names, root.AsIdent())
	slices.Reverse(names)
	path := append(slices.Clip(names), testedField)
	// In has(steps.a.output.x), the variable is steps.a.output, and x is only a field of its value.
	selectsFromValue := len(names) > 2 || len(names) == 2 && names[0] != "steps"
	if selectsFromValue {
		testedField = ""
	}

	v, consumed, problem := w.parser.resolveVariable(w.expr.context, names, testedField)
	if problem != "" {
		w.errorf(root, "%s", problem)
		return
	}

	w.parser.spendOrAbort(len(w.expr.program.referencedVariables) / 10) // addReference searches this list
	name := strings.Join(names[:consumed], ".")
	// Note which field of a step's value is read, so that evaluation can avoid loading a large output for one
	// field.
	if v.root == stepRoot && v.fieldName == "" {
		w.expr.program.addReference(name, v, path[consumed])
	} else {
		w.expr.program.addReference(name, v, "")
	}
}

// addReference records that the program uses one field of a variable, or the whole variable if field
// is "".
func (c *celProgram) addReference(name string, v *variable, field string) {
	const maxFields = 16
	i := slices.IndexFunc(c.referencedVariables, func(n namedVariable) bool { return n.name == name })
	if i < 0 {
		i = len(c.referencedVariables)
		c.referencedVariables = append(c.referencedVariables, namedVariable{name, v, []string{}})
	}

	ref := &c.referencedVariables[i]
	switch {
	case ref.fields == nil || slices.Contains(ref.fields, field): // already covered
	case field == "" || len(ref.fields) == maxFields:
		ref.fields = nil // the whole variable
	default:
		ref.fields = append(ref.fields, field)
	}
}

// guardOptionalStepOutputs makes optional selections work on a step that has no output, such as a
// skipped step. Reading that step's output variable is an error, so it rewrites
//
//	steps.a.?output    to  has(steps.a.output) ? optional.of(steps.a.output) : optional.none()
//	steps.a.output.?x  to  has(steps.a.output) ? steps.a.output.?x : optional.none()
func (p *parser) guardOptionalStepOutputs(tree *expr.Tree) {
	factory := ast.NewExprFactory()
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		call := e.AsCall()
		isOptional := call.FunctionName() == operators.OptSelect || call.FunctionName() == operators.OptIndex
		if e.Kind() != ast.CallKind || !isOptional {
			return
		}
		names := selectorChainNames(call.Args()[0])
		if len(names) < 2 || names[0] != "steps" {
			return
		}

		newID := func() int64 { return tree.NewNodeID(e) }
		step := func() ast.Expr { return factory.NewSelect(newID(), factory.NewIdent(newID(), "steps"), names[1]) }
		value := factory.NewCall(newID(), call.FunctionName(), call.Args()...)
		// This is the first form above, in which the optional selection names the step's field itself.
		if field, ok := call.Args()[1].AsLiteral().(types.String); ok && len(names) == 2 {
			names = append(names, string(field))
			value = factory.NewCall(newID(), expr.OptionalOfFunction, factory.NewSelect(newID(), step(), names[2]))
		}
		if len(names) > 2 {
			p.spendOrAbort(optionalGuardCost)
			isPresent := factory.NewPresenceTest(newID(), step(), names[2])
			none := factory.NewCall(newID(), expr.OptionalNoneFunction)
			e.SetKindCase(factory.NewCall(e.ID(), operators.Conditional, isPresent, value, none))
		}
	}))
}

// optionalGuardCost is the cost of compiling the nodes that guardOptionalStepOutputs adds for one
// selection.
const optionalGuardCost = 500

// selectorChainNames returns the names with which a chain of selections and subscripts starts. For
// a.b[0].c, it returns a and b.
func selectorChainNames(e ast.Expr) []string {
	var names []string
	for {
		switch {
		case e.Kind() == ast.IdentKind:
			names = append(names, e.AsIdent())
			slices.Reverse(names)
			return names
		case e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly():
			names = append(names, e.AsSelect().FieldName())
			e = e.AsSelect().Operand()
		case e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.Index:
			names, e = nil, e.AsCall().Args()[0]
		default:
			return nil
		}
	}
}
