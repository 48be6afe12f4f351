package expression

import (
	"errors"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"github.com/orrery-io/orrery/internal/lang/budget"
)

// These names are for internal use. They cannot collide with a name in an expression, because the
// parser does not accept @ in an identifier.
const (
	meterFunctionName = "@meter"
	stateVariableName = "@state"
)

// Program is a compiled expression. It is safe for concurrent use.
type Program struct {
	program    cel.Program
	sourceInfo *ast.SourceInfo
	// baseCost is the total cost of the expression's AST nodes, excluding the nodes inside loops.
	baseCost int
}

// BuildProgram turns a checked tree into a program. The tree must not be used afterwards.
func (e *Env) BuildProgram(t *Tree) (*Program, *Error) {
	inserter := &meterInserter{
		tree:          t,
		env:           e,
		hooksByNodeID: make(map[int64]meterHook),
		callsByNodeID: make(map[int64]*callNode),
	}
	steps := inserter.instrument(t.Expr())
	program, err := e.celEnv.PlanProgram(t.AST, cel.CustomDecoratorV2(inserter.replaceNode))
	if err != nil {
		return nil, &Error{Message: err.Error()}
	}
	return &Program{program: program, sourceInfo: t.SourceInfo(), baseCost: steps}, nil
}

// VariableResolver returns the value of a variable as a Go or CEL value, or false if the variable
// has no value. In each evaluation, it is called at most once per variable, except for
// UUIDVariable. If producing the value takes more than constant time, the resolver must charge that
// work to the evaluation's budget.
type VariableResolver func(name string) (any, bool)

// Eval evaluates the program and charges the work to the budget b, which must not be nil. Any error
// is either b.Err() or an *Error.
//
// Traversing the result can take far more work than the budget allows, because the result may
// contain the same value many times. Convert the result with EncodeJSON, which charges for the
// traversal.
func (p *Program) Eval(b *budget.Budget, variables VariableResolver) (ref.Val, error) {
	if !b.Spend(p.baseCost) {
		return nil, b.Err()
	}

	state := &evalState{budget: b, resolveVariable: variables, variables: map[string]ref.Val{}}
	v, _, err := p.program.Eval(state)
	if b.Err() != nil {
		return nil, b.Err()
	}
	if err == nil {
		return v, nil
	}

	nodeID := int64(0)
	if e, ok := errors.AsType[*types.Err](err); ok {
		nodeID = e.NodeID()
	}
	return nil, errorAt(p.sourceInfo.GetStartLocation(nodeID), err.Error())
}

// evalState is the state of one evaluation.
type evalState struct {
	budget          *budget.Budget
	resolveVariable VariableResolver
	// argumentStack holds the arguments of the calls in progress.
	argumentStack []ref.Val
	// variables caches the resolved variables. An undefined variable has a nil value.
	variables map[string]ref.Val
}

func stateOf(frame *interpreter.ExecutionFrame) *evalState {
	s, _ := frame.ResolveName(stateVariableName)
	return s.(*evalState)
}

// Parent implements cel.Activation.
func (*evalState) Parent() cel.Activation { return nil }

// ResolveName implements cel.Activation.
func (s *evalState) ResolveName(name string) (any, bool) {
	if name == stateVariableName {
		return s, true
	}

	v, ok := s.variables[name]
	if !ok {
		if native, found := s.resolveVariable(name); found {
			v = types.DefaultTypeAdapter.NativeToValue(native)
		}
		s.spendOrAbort(1)
		s.variables[name] = v
	}
	return v, v != nil
}

// spendOrAbort charges work units to the budget. If the budget is exhausted, it aborts the
// evaluation with a panic, which cel.Program.Eval recovers.
func (s *evalState) spendOrAbort(steps int) {
	if !s.budget.Spend(steps) {
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded})
	}
}

// A meterHook is called with a value just before an operation uses that value. The hook charges the
// cost of the operation to the budget. It returns the value that the operation should use, which
// may differ from the original.
type meterHook func(s *evalState, v ref.Val) ref.Val

// meterNode is an interpreter node that passes the value of its argument through a meterHook.
type meterNode struct {
	id   int64
	arg  interpreter.InterpretableV2
	hook meterHook
}

// ID implements interpreter.Interpretable.
func (m *meterNode) ID() int64 { return m.id }

// Eval implements interpreter.Interpretable.
func (m *meterNode) Eval(a interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(a, m.Exec)
}

// Exec implements interpreter.InterpretableV2.
func (m *meterNode) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	v := m.arg.Exec(frame)
	s := stateOf(frame)
	if types.IsError(v) {
		s.spendOrAbort(errorCost)
		return v
	}
	return types.LabelErrNode(m.arg.ID(), m.hook(s, v))
}

// meterInserter makes a tree charge the budget as it is evaluated. It works in two phases. First, instrument
// adds placeholder calls to the AST and records what each node needs. Then, while cel-go plans the program,
// replaceNode swaps in the interpreter nodes that do the charging.
type meterInserter struct {
	tree          *Tree
	env           *Env
	hooksByNodeID map[int64]meterHook
	callsByNodeID map[int64]*callNode
}

// insertMeter returns e wrapped in a placeholder call, which will pass the value of e through hook.
func (m *meterInserter) insertMeter(e ast.Expr, hook meterHook) ast.Expr {
	call := m.tree.wrapInCall(meterFunctionName, e)
	m.hooksByNodeID[call.ID()] = hook
	return call
}

// replaceNode substitutes this package's metered nodes for CEL's interpreter nodes:
//   - A placeholder call that insertMeter added becomes a meterNode.
//   - A call of a function that has a cost rule becomes a callNode.
func (m *meterInserter) replaceNode(node interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := node.(interpreter.InterpretableCall)
	if !ok {
		return node, nil
	}
	if hook := m.hooksByNodeID[call.ID()]; hook != nil {
		return &meterNode{id: call.ID(), arg: call.Args()[0], hook: hook}, nil
	}
	if n := m.callsByNodeID[call.ID()]; n != nil {
		n.args = call.Args()
		return n, nil
	}
	return node, nil
}

// instrument inserts meters into the subexpressions of e. It returns the fixed cost of evaluating e
// once, excluding the iterations of its loops.
func (m *meterInserter) instrument(e ast.Expr) int {
	steps := 1
	switch e.Kind() {
	case ast.IdentKind:
		steps += len(e.AsIdent()) / hashedBytesPerStep
	case ast.SelectKind:
		steps += 1 + len(e.AsSelect().FieldName())/hashedBytesPerStep + m.instrument(e.AsSelect().Operand())
	case ast.ListKind:
		steps += listAllocationCost
		for _, x := range e.AsList().Elements() {
			steps += m.instrument(x)
		}
	case ast.MapKind:
		steps += mapAllocationCost
		instrumentKey := func(key ast.Expr) ast.Expr {
			steps += mapEntryCost + m.instrument(key)
			return m.insertMeter(key, checkMapKey)
		}
		instrumentValue := func(value ast.Expr) ast.Expr {
			steps += m.instrument(value)
			return value
		}
		rewriteMapEntries(e, instrumentKey, instrumentValue)
	case ast.CallKind:
		steps += m.instrumentCall(e)
	case ast.ComprehensionKind:
		steps += m.instrumentLoop(e)
	default:
	}
	return steps
}

// instrumentLoop makes each iteration of a comprehension charge the budget, and returns the cost of
// the parts that run only once.
func (m *meterInserter) instrumentLoop(e ast.Expr) int {
	loop := e.AsComprehension()
	steps := listAllocationCost + m.instrument(loop.IterRange()) + m.instrument(loop.AccuInit()) + m.instrument(loop.Result())
	iterationSteps := m.instrument(loop.LoopCondition()) + m.instrument(loop.LoopStep())

	// The condition is evaluated in every iteration, so its meter charges for the whole iteration.
	condition := m.insertMeter(loop.LoopCondition(), func(s *evalState, v ref.Val) ref.Val {
		s.spendOrAbort(iterationSteps)
		return v
	})
	sortedRange := m.insertMeter(loop.IterRange(), sortIfMap)
	e.SetKindCase(exprFactory.NewComprehensionTwoVar(e.ID(), sortedRange, loop.IterVar(), loop.IterVar2(),
		loop.AccuVar(), loop.AccuInit(), condition, loop.LoopStep(), loop.Result()))
	return steps
}

// instrumentCall instruments a call's operands and returns the fixed cost of the call. Indexing, selection and
// inline operations stay with CEL's interpreter. Any other call gets a callNode, which charges the function's
// cost at run time.
func (m *meterInserter) instrumentCall(e ast.Expr) (steps int) {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	if call.IsMemberFunction() {
		steps += m.instrument(call.Target())
	}
	for _, arg := range args {
		steps += m.instrument(arg)
	}

	f := m.env.functions[name]
	switch {
	case name == operators.Index || name == operators.OptIndex:
		args[1] = m.insertMeter(args[1], checkMapKey)
		return steps + 2
	case name == operators.OptSelect:
		return steps + 1 + byteLength(args[1].AsLiteral())/hashedBytesPerStep
	case f.inline, name == operators.Add && isAccumulator(args[0]):
		return steps
	default:
		m.callsByNodeID[e.ID()] = &callNode{
			function: f,
			id:       e.ID(),
			name:     name,
			binding:  m.env.bindings[name],
			regexp:   m.tree.regexpsByCallID[e.ID()],
		}
		return steps + 1
	}
}

// isAccumulator reports whether e is the hidden variable that accumulates the result of a macro
// such as map(). CEL appends to that variable in place, in constant time, so the append does not
// need to be charged to the budget.
func isAccumulator(e ast.Expr) bool {
	return e.Kind() == ast.IdentKind && e.AsIdent() == exprFactory.AccuIdentName()
}
