package expression

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/checker"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/parser"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Limits of a single expression.
const (
	// MaxExpressionBytes is the maximum length in bytes.
	MaxExpressionBytes = 16 << 10
	// MaxSyntaxNodes is the maximum number of literals, names and operations after macros are expanded.
	MaxSyntaxNodes = 4000
	// MaxNestingDepth is the maximum nesting depth.
	MaxNestingDepth = 32
)

// Compilation costs, in work units.
const (
	baseCompileCost = 150
	nodeCompileCost = 60
	// comparisonCompileCost is the extra cost of each <, <=, > or >= operator. These operators have
	// many overloads, which the type checker must try.
	comparisonCompileCost = 80
)

// maxTypeDepth is the maximum nesting depth of a variable's declared type. Types that are nested
// more deeply are replaced with CEL's dynamic type, dyn.
const maxTypeDepth = 3

// Language defines the variables and functions that expressions may use in addition to those of
// standard CEL.
type Language struct {
	Variables map[string]*types.Type
	// Abbreviations lists qualified variable names that may be written without their prefix. For
	// example, "job.type" allows "type".
	Abbreviations []string
	// StringPredicates are additional string methods, keyed by name. Each takes one string argument
	// and must run in linear time.
	StringPredicates map[string]func(receiver, argument string) bool
	// EnableLibrary enables optional values and the functions that docs/reference/expressions.md
	// lists. It also enables the matches() function, whose pattern must be a literal.
	EnableLibrary bool
	// EnableRecordedValues enables now() and uuid(). The caller of Program.Eval supplies their
	// results; see NowVariable.
	EnableRecordedValues bool
}

// Env compiles the expressions of one Language. It is safe for concurrent use.
type Env struct {
	parser    *parser.Parser
	checker   *checker.Env
	celEnv    *cel.Env
	functions map[string]function
	// bindings holds cel-go's implementations, by function name.
	bindings       map[string]*functions.Overload
	functionNames  []string
	libraryEnabled bool
}

// NewEnv returns the environment for a language.
func NewEnv(lang Language) (*Env, error) {
	e := &Env{
		functions:      standardFunctions(),
		bindings:       make(map[string]*functions.Overload),
		libraryEnabled: lang.EnableLibrary,
	}

	options := []cel.EnvOption{cel.Abbrevs(lang.Abbreviations...)}
	if lang.EnableLibrary {
		options = append(options, extensions()...)
		maps.Copy(e.functions, libraryFunctions())
	}
	if lang.EnableRecordedValues {
		for name, f := range recordedFunctions() {
			e.functions[name] = f
			// Give the function a placeholder implementation. CEL cannot build a program that calls
			// a function without arguments if the function has no implementation. The placeholder
			// never runs, because a callNode replaces the call.
			placeholder := cel.FunctionBinding(func(...ref.Val) ref.Val { return recordedValue(nil, false) })
			options = append(options, cel.Function(name, cel.Overload(name, nil, f.signatures[0].result, placeholder)))
		}
	}
	for name, f := range lang.StringPredicates {
		e.functions[name] = function{
			cost:       bytesCost(1),
			signatures: methodSignature(types.BoolType, types.StringType, types.StringType),
			run:        func(c call) ref.Val { return types.Bool(f(c.stringArg(0), c.stringArg(1))) },
		}
	}

	var err error
	e.celEnv, err = cel.NewEnv(options...)
	if err != nil {
		return nil, err
	}

	// Use the Pratt parser, because it runs in linear time and does not use a global cache. The
	// default ANTLR parser can take more than linear time and does use a global cache.
	e.parser, err = parser.NewParser(
		parser.EnablePrattParser(true),
		parser.Macros(e.celEnv.Macros()...),
		parser.EnableOptionalSyntax(lang.EnableLibrary),
		parser.MaxRecursionDepth(MaxNestingDepth),
		parser.MaxExpressionNodeCount(MaxSyntaxNodes))
	if err != nil {
		return nil, err
	}

	e.checker, err = checker.NewEnv(e.celEnv.Container, e.celEnv.CELTypeProvider())
	if err != nil {
		return nil, err
	}
	if err := errors.Join(e.checker.AddIdents(e.celEnv.Variables()...), e.declareFunctions()); err != nil {
		return nil, err
	}
	return e.WithVariables(lang.Variables)
}

// declareFunctions declares e.functions to the type checker. These are the only functions that an
// expression can call.
func (e *Env) declareFunctions() error {
	builtins := e.celEnv.Functions()
	for name, f := range e.functions {
		declaration := builtins[name]
		binding, err := builtinImplementation(declaration)
		if err != nil {
			return err
		}
		e.bindings[name] = binding

		// A function is declared with its own signatures if it has any. Otherwise it has cel-go's declaration,
		// adapted to this package's static types, except that operators and type() keep theirs unchanged.
		_, isOperator := operators.FindReverse(name)
		keepsDeclaration := isOperator || strings.Contains(name, "_") || name == overloads.TypeConvertType
		switch {
		case f.signatures != nil:
			declaration, err = declareFunction(name, f.signatures)
		case !keepsDeclaration:
			declaration, err = withStaticTypes(declaration)
		}
		if err == nil {
			err = e.checker.AddFunctions(declaration)
		}
		if err != nil {
			return fmt.Errorf("declare %s: %w", name, err)
		}

		isInternal := strings.ContainsAny(name, "_@") // such as cel.@mapInsert, which only macros call
		if !isOperator && !isInternal {
			e.functionNames = append(e.functionNames, name)
		}
	}

	for _, m := range e.celEnv.Macros() {
		name := m.Function()
		if name == "bind" { // cel-go registers cel.bind() as a method of "cel"
			name = "cel.bind"
		}
		e.functionNames = append(e.functionNames, name)
	}
	slices.Sort(e.functionNames)
	e.functionNames = slices.Compact(e.functionNames)
	return nil
}

// FunctionNames returns the sorted names of the language's functions and macros. The caller must
// not modify the result.
func (e *Env) FunctionNames() []string { return e.functionNames }

// WithVariables returns an environment that has additional variables.
func (e *Env) WithVariables(variables map[string]*types.Type) (*Env, error) {
	checkerEnv, err := checker.NewEnv(e.celEnv.Container, e.celEnv.CELTypeProvider(), checker.ValidatedDeclarations(e.checker))
	if err != nil {
		return nil, err
	}
	for name, t := range variables {
		if err := checkerEnv.AddIdents(decls.NewVariable(name, staticType(t, maxTypeDepth))); err != nil {
			return nil, err
		}
	}

	extended := *e
	extended.checker = checkerEnv
	return &extended, nil
}

// Error is a compilation or evaluation error.
type Error struct {
	// Line and Column count from 1. They are zero if the position is unknown.
	Line, Column int
	Message      string
	// FromCEL reports that the message is that of CEL's parser or type checker.
	FromCEL bool
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// maxMessageBytes is the maximum length of an error message. A message can be long because it may
// quote a value.
const maxMessageBytes = 500

func celError(issue *common.Error) *Error {
	err := errorAt(issue.Location, issue.Message)
	err.FromCEL = true
	return err
}

func errorAt(l common.Location, message string) *Error {
	message = textutil.Truncate(message, maxMessageBytes)
	if l.Line() < 1 {
		return &Error{Message: message}
	}
	return &Error{Line: l.Line(), Column: max(l.Column(), 0) + 1, Message: message}
}

// Tree is a parsed expression. Callers may inspect its AST before and after Env.TypeCheck.
type Tree struct {
	*ast.AST
	// NodeCount is the number of AST nodes immediately after parsing.
	NodeCount int

	source          common.Source
	regexpsByCallID map[int64]*compiledRegexp // keyed by the node ID of the call
	lastNodeID      int64
}

// ErrorAt returns an error at the position of a node.
func (t *Tree) ErrorAt(e ast.Expr, message string) *Error {
	return errorAt(t.SourceInfo().GetStartLocation(e.ID()), message)
}

// Type returns the result type of a checked expression.
func (t *Tree) Type() *types.Type { return t.GetType(t.Expr().ID()) }

var exprFactory = ast.NewExprFactory()

// NewNodeID returns an unused ID for a node that is added to the tree before type checking. The new
// node gets the same source position as the given node.
func (t *Tree) NewNodeID(at ast.Expr) int64 {
	t.lastNodeID++
	if position, ok := t.SourceInfo().GetOffsetRange(at.ID()); ok {
		t.SourceInfo().SetOffsetRange(t.lastNodeID, position)
	}
	return t.lastNodeID
}

// wrapInCall returns a new AST node that calls the named function with e as its argument.
func (t *Tree) wrapInCall(function string, e ast.Expr) ast.Expr {
	t.lastNodeID++
	return exprFactory.NewCall(t.lastNodeID, function, e)
}

// Parse parses an expression. It charges workBudget for the whole compilation, including the
// later calls to TypeCheck and BuildProgram. The budget may be nil.
func (e *Env) Parse(text string, workBudget *budget.Budget) (*Tree, *Error) {
	const exhausted = "the expressions together exceed the work limit; use fewer or shorter expressions"
	if len(text) > MaxExpressionBytes {
		return nil, &Error{Message: fmt.Sprintf("the expression is %d bytes long; the limit is %d", len(text), MaxExpressionBytes)}
	}
	if !workBudget.Spend(baseCompileCost + 2*len(text)) {
		return nil, &Error{Message: exhausted}
	}

	maskedText, maskedNumbers := maskLongNumbers(text)
	source := common.NewTextSource(maskedText)
	parsed, issues := e.parser.Parse(source)
	if errs := issues.GetErrors(); len(errs) > 0 {
		return nil, syntaxError(text, errs[0])
	}

	tree := &Tree{AST: parsed, source: source, lastNodeID: ast.MaxID(parsed)}
	cost := 0
	ast.PreOrderVisit(parsed.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		normalizeLiteral(x, maskedNumbers)
		tree.NodeCount++
		cost += nodeCompileCost
		if x.Kind() == ast.CallKind && strings.ContainsAny(x.AsCall().FunctionName(), "<>") {
			cost += comparisonCompileCost
		}
	}))
	if tree.NodeCount > MaxSyntaxNodes {
		message := fmt.Sprintf("the expression has %d literals, names and operations; the limit is %d", tree.NodeCount, MaxSyntaxNodes)
		return nil, &Error{Message: message}
	}
	if !workBudget.Spend(cost) {
		return nil, &Error{Message: exhausted}
	}

	if err := e.prepareNodes(tree, workBudget.Child(maxPatternCompileSteps)); err != nil {
		return nil, err
	}
	return tree, nil
}

// syntaxError converts an error of the parser. It replaces the message if the cause is "=" in place of "==".
func syntaxError(text string, issue *common.Error) *Error {
	err := celError(issue)
	rest := text[errorOffset(text, err):]
	if strings.HasPrefix(rest, "=") && !strings.HasPrefix(rest, "==") {
		err.Message = SingleEqualsMessage
	}
	return err
}

// prepareNodes rejects unsupported syntax, resolves qualified function names and compiles the regular
// expressions. It returns the first error.
func (e *Env) prepareNodes(tree *Tree, patternBudget *budget.Budget) (err *Error) {
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if err != nil {
			return
		}
		switch {
		case x.Kind() == ast.StructKind:
			err = tree.ErrorAt(x, `message literals are not supported; write an object as {"name": value}`)
		case x.Kind() == ast.CallKind && x.AsCall().FunctionName() == "format":
			err = tree.checkFormatCall(x)
		case x.Kind() == ast.CallKind:
			e.qualifyFunctionName(x)
			err = e.compilePattern(tree, x, patternBudget)
		}
	}))
	return err
}

// SingleEqualsMessage is the syntax error message for an expression that uses "=" instead of "==".
const SingleEqualsMessage = "a single = is not an operator; use == to compare values"

// maxPatternCompileSteps limits the work of compiling all regular expressions in one expression.
const maxPatternCompileSteps = 300_000

// errorOffset returns the byte offset in text of an error's line and column.
func errorOffset(text string, err *Error) int {
	offset := 0
	for range err.Line - 1 {
		offset += strings.IndexByte(text[offset:], '\n') + 1
	}
	for range err.Column - 1 {
		_, size := utf8.DecodeRuneInString(text[offset:])
		offset += size
	}
	return offset
}

// qualifyFunctionName fixes the parse of a call such as math.abs(x). The parser reads it as a call
// of the method "abs" on a variable "math". If a function named "math.abs" exists, the node is
// rewritten to call that function.
func (e *Env) qualifyFunctionName(x ast.Expr) {
	call := x.AsCall()
	if !call.IsMemberFunction() || call.Target().Kind() != ast.IdentKind {
		return
	}
	name := call.Target().AsIdent() + "." + call.FunctionName()
	if _, ok := e.functions[name]; ok {
		x.SetKindCase(exprFactory.NewCall(x.ID(), name, call.Args()...))
	}
}

// compilePattern compiles the regular expression of a call, if its function takes one.
func (e *Env) compilePattern(tree *Tree, call ast.Expr, b *budget.Budget) *Error {
	name, args := call.AsCall().FunctionName(), call.AsCall().Args()
	// The pattern follows the text, which is the first argument of a function but the target of a method.
	patternIndex := 1
	if call.AsCall().IsMemberFunction() {
		patternIndex = 0
	}
	switch {
	case name != overloads.Matches && !strings.HasPrefix(name, "regex."):
		return nil
	case !e.libraryEnabled:
		return tree.ErrorAt(call, "matches() is not available here; use startsWith, endsWith or contains")
	case patternIndex >= len(args):
		return nil // leave the missing argument for the type checker to report
	}

	text, ok := args[patternIndex].AsLiteral().(types.String)
	if !ok {
		return tree.ErrorAt(call, "the pattern passed to "+name+"() must be a string literal; "+
			"use startsWith, endsWith or contains with a computed string")
	}
	findsAll := name == "regex.extractAll" || name == "regex.replace"
	re, err := compileRegexp(string(text), findsAll, b)
	if err != nil {
		return tree.ErrorAt(args[patternIndex], "the regular expression is invalid: "+err.Error())
	}
	if strings.HasPrefix(name, "regex.extract") && re.GroupCount() > 1 {
		return tree.ErrorAt(args[patternIndex],
			"the pattern passed to "+name+"() has more than one capturing group; keep one, and make the others non-capturing with (?:...)")
	}

	if tree.regexpsByCallID == nil {
		tree.regexpsByCallID = make(map[int64]*compiledRegexp)
	}
	tree.regexpsByCallID[call.ID()] = re
	return nil
}

// TypeCheck type-checks a tree in place. Call it once per tree.
func (e *Env) TypeCheck(t *Tree) *Error {
	t.eraseNestedTypes()
	restoreLiterals := t.hideNumberLiterals()
	defer restoreLiterals()

	checked, issues := checker.Check(t.AST, t.source, e.checker)
	if errs := issues.GetErrors(); len(errs) > 0 {
		return celError(errs[0])
	}
	t.AST = checked
	return nil
}

// eraseNestedTypes keeps the static types in an expression small. Wherever one computed type would
// be nested inside another, it wraps the inner expression in dyn().
//
// Large types are dangerous because the type checker cannot be interrupted or given a work limit.
// For example, without the wrapping, each .map(a, {a: a}) in a chain would double the size of the
// type.
//
// Empty list and map literals are wrapped too. Their element types are type variables, which the
// checker can bind to each other. Those bindings would make types grow in the same way.
func (t *Tree) eraseNestedTypes() {
	erase := func(e ast.Expr) ast.Expr {
		if e.Kind() == ast.LiteralKind {
			return e
		}
		return t.wrapInCall(overloads.TypeConvertDyn, e)
	}

	// Collect the nodes first, so that the rewriting below does not visit the nodes that it adds.
	isAccumulatorInit := make(map[int64]bool)
	var nodes []ast.Expr
	ast.PreOrderVisit(t.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		nodes = append(nodes, e)
		if e.Kind() == ast.ComprehensionKind && e.AsComprehension().AccuVar() == exprFactory.AccuIdentName() {
			isAccumulatorInit[e.AsComprehension().AccuInit().ID()] = true
		}
	}))

	for _, e := range nodes {
		switch kind := e.Kind(); {
		case isAccumulatorInit[e.ID()]:
			// The initial value of a macro's result, such as the [] of map(), is left unwrapped.
		case kind == ast.ListKind && e.AsList().Size() == 0:
			t.lastNodeID++
			e.SetKindCase(erase(exprFactory.NewList(t.lastNodeID, nil, nil)))
		case kind == ast.MapKind && e.AsMap().Size() == 0:
			t.lastNodeID++
			e.SetKindCase(erase(exprFactory.NewMap(t.lastNodeID, nil)))
		case kind == ast.ListKind:
			rewriteExprs(e.AsList().Elements(), erase)
		case kind == ast.MapKind:
			rewriteMapEntries(e, erase, erase)
		case kind == ast.CallKind && e.AsCall().FunctionName() == overloads.TypeConvertType:
			rewriteExprs(e.AsCall().Args(), erase)
		}
	}
}

func rewriteExprs(list []ast.Expr, f func(ast.Expr) ast.Expr) {
	for i, e := range list {
		list[i] = f(e)
	}
}

func rewriteMapEntries(m ast.Expr, key, value func(ast.Expr) ast.Expr) {
	entries := m.AsMap().Entries()
	for i, e := range entries {
		entry := e.AsMapEntry()
		entries[i] = exprFactory.NewMapEntry(e.ID(), key(entry.Key()), value(entry.Value()), entry.IsOptional())
	}
}

// RequestFieldError is an expression error in the form that the API reports for a request field.
type RequestFieldError struct {
	// Detail is the text to print after the field's name, such as "is invalid: …".
	Detail string
	// Position is the 1-based character position of the error in the expression, or zero if it is
	// unknown.
	Position int
}

// Error returns the detail.
func (f *RequestFieldError) Error() string { return f.Detail }

// FieldError converts e to a RequestFieldError whose detail starts with the given prefix. The text
// argument is the source of the expression in which the error occurred.
func (e *Error) FieldError(text, prefix string) *RequestFieldError {
	if e.Line < 1 {
		return &RequestFieldError{Detail: prefix + ": " + e.Message}
	}
	return &RequestFieldError{
		Detail:   fmt.Sprintf("%s: line %d, column %d: %s", prefix, e.Line, e.Column, e.Message),
		Position: utf8.RuneCountInString(text[:errorOffset(text, e)]) + 1,
	}
}
