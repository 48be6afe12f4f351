package expression

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// callNode is an interpreter node that evaluates a call's arguments, charges the function's cost
// and then runs the function.
type callNode struct {
	function
	id   int64
	name string
	args []interpreter.InterpretableV2
	// binding is cel-go's implementation of the function, or nil if it has none.
	binding *functions.Overload
	// regexp is set if the function takes a regular expression.
	regexp *compiledRegexp
}

// call is a function call in progress. Its args are valid only until the function returns.
type call struct {
	*evalState
	node *callNode
	args []ref.Val
}

// ID implements interpreter.Interpretable.
func (n *callNode) ID() int64 { return n.id }

// Eval implements interpreter.Interpretable.
func (n *callNode) Eval(a interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(a, n.Exec)
}

// Exec implements interpreter.InterpretableV2.
func (n *callNode) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	s := stateOf(frame)
	base := len(s.argumentStack)
	v := n.evalWithStack(s, frame)
	s.argumentStack = s.argumentStack[:base]
	if types.IsError(v) {
		s.spendOrAbort(errorCost)
		return types.LabelErrNode(n.id, v)
	}
	return v
}

// evalWithStack pushes the call's arguments onto state.argumentStack, checks their types, charges the cost and
// runs the function. The caller must pop the arguments.
func (n *callNode) evalWithStack(state *evalState, frame *interpreter.ExecutionFrame) ref.Val {
	base := len(state.argumentStack)
	for _, arg := range n.args {
		v := arg.Exec(frame)
		if types.IsError(v) {
			return v
		}
		state.argumentStack = append(state.argumentStack, v)
	}

	c := call{evalState: state, node: n, args: state.argumentStack[base:]}
	acceptsArgs := func(sig signature) bool { return sig.accepts(c.args) }
	if n.signatures != nil && !slices.ContainsFunc(n.signatures, acceptsArgs) {
		return c.wrongTypes()
	}
	state.spendOrAbort(n.cost(c.args, state.budget.Remaining()))

	run := n.run
	if run == nil {
		run = call.callBuiltin
	}
	v := run(c)
	if err, ok := v.(*types.Err); ok && n.signatures == nil {
		return c.explainFraction(err)
	}
	return v
}

// explainFraction turns cel-go's "no such overload" error into a clearer message when a function
// was called with a fraction. The type checker cannot catch this mistake earlier, because integers
// and fractions share one type, numberType.
func (c call) explainFraction(err *types.Err) ref.Val {
	i := slices.IndexFunc(c.args, func(v ref.Val) bool { return v.Type() == types.DoubleType })
	isOperator := strings.ContainsAny(c.node.name, "_@") // CEL names its operators like _+_ and @in
	if i < 0 || isOperator || !strings.Contains(err.Error(), "no such overload") {
		return err
	}
	return types.NewErr("%s() does not accept the fraction %s; if it needs an integer, use math.round(x)",
		c.node.name, valueExcerpt(c.args[i]))
}

// callBuiltin calls cel-go's implementation of the function.
func (c call) callBuiltin() ref.Val {
	for _, arg := range c.args {
		if d, ok := arg.(decimal); ok && !c.node.acceptsAnyNumber {
			// Do not pass a decimal value to cel-go. A decimal reports its type as int or double,
			// so cel-go would accept the argument and then fail to convert it to a Go number.
			return types.NewErr("no such overload: %s does not accept the number %s", c.node.name, valueExcerpt(d))
		}
	}

	binding := c.node.binding
	if binding == nil {
		return c.wrongTypes()
	}
	if binding.OperandTrait != 0 && !c.args[0].Type().HasTrait(binding.OperandTrait) {
		return c.wrongTypes()
	}

	switch {
	case len(c.args) == 1 && binding.Unary != nil:
		return binding.Unary(c.args[0])
	case len(c.args) == 2 && binding.Binary != nil:
		return binding.Binary(c.args[0], c.args[1])
	case binding.Function != nil:
		return binding.Function(c.args...)
	}
	return c.wrongTypes()
}

func (c call) wrongTypes() ref.Val { return types.NewErr("no such overload: %s", c.node.name) }

// stringArg returns argument i as a Go string. The function's signature must declare that argument as a
// string, or stringArg may panic.
func (c call) stringArg(i int) string { return string(c.args[i].(types.String)) }

// builtinImplementation returns cel-go's implementation of the function f, or nil if there is none. That
// implementation covers all overloads, and chooses one at run time from the types of the arguments.
func builtinImplementation(f *decls.FunctionDecl) (*functions.Overload, error) {
	bindings, err := f.Bindings()
	for _, b := range slices.Backward(bindings) {
		if b.Operator == f.Name() {
			return b, err
		}
	}
	return nil, err
}

// declareFunction returns the declaration of a function for the type checker.
func declareFunction(name string, signatures []signature) (*decls.FunctionDecl, error) {
	var options []decls.FunctionOpt
	for i, s := range signatures {
		options = append(options, declareOverload(fmt.Sprint(name, "/", i), s))
	}
	return decls.NewFunction(name, options...)
}

func declareOverload(id string, s signature) decls.FunctionOpt {
	if s.isMethod {
		return decls.MemberOverload(id, s.params, s.result)
	}
	return decls.Overload(id, s.params, s.result)
}

// withStaticTypes returns a copy of a cel-go function declaration in which the parameter and result types
// have been converted with staticType.
func withStaticTypes(f *decls.FunctionDecl) (*decls.FunctionDecl, error) {
	var options []decls.FunctionOpt
	for _, overload := range f.OverloadDecls() {
		if slices.Contains(overload.ArgTypes(), types.DoubleType) || slices.Contains(overload.ArgTypes(), types.UintType) {
			continue // this overload cannot apply, because the type checker sees every number as numberType
		}

		sig := signature{isMethod: overload.IsMemberFunction(), result: staticType(overload.ResultType(), maxTypeDepth)}
		for _, t := range overload.ArgTypes() {
			sig.params = append(sig.params, staticType(t, maxTypeDepth))
		}
		options = append(options, declareOverload(overload.ID(), sig))
	}
	return decls.NewFunction(f.Name(), options...)
}

// staticType returns the type that the type checker uses in place of t:
//   - Every numeric type becomes numberType.
//   - A type parameter becomes dyn.
//   - A type that is nested more than depth levels deep also becomes dyn (see eraseNestedTypes).
func staticType(t *types.Type, depth int) *types.Type {
	switch kind := t.Kind(); {
	case depth == 0 || kind == types.TypeParamKind:
		return types.DynType
	case kind == types.DoubleKind || kind == types.UintKind:
		return numberType
	case kind == types.ListKind:
		return types.NewListType(staticType(t.Parameters()[0], depth-1))
	case kind == types.MapKind:
		return types.NewMapType(staticType(t.Parameters()[0], depth-1), staticType(t.Parameters()[1], depth-1))
	case t.TypeName() == types.OptionalType.TypeName() && len(t.Parameters()) == 1:
		return types.NewOptionalType(staticType(t.Parameters()[0], depth-1))
	}
	return t
}
