package workflow

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/orrery-io/orrery/api/job"
	expr "github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/internal/textutil"
	"go.yaml.in/yaml/v3"
)

// expression is what stands between ${{ and }}. Most only name something, as input.version or
// steps.fetch.output.files[0] do: they are read in place. Others are CEL.
type expression struct {
	text       string
	resultType *cel.Type
	// pathRoot and pathSegments are set for a simple path expression, and nil for CEL.
	pathRoot     *variable
	pathSegments []pathSegment
	program      *celProgram
}

// celProgram is a CEL expression. Those with the same text share it: reading one takes longer than all else of a step.
type celProgram struct {
	// tree is nil once the expression is compiled, or if it has a syntax error.
	tree *expr.Tree
	// referencedVariables are what it names.
	referencedVariables []namedVariable
	// errorReported says that it can't be used, and that this has been told.
	errorReported bool
	resultType    *cel.Type
	program       *expr.Program
}

// baseCELEnv has all functions and no variables.
var baseCELEnv = sync.OnceValues(func() (*expr.Env, error) { return expr.NewEnv(expr.Language{EnableLibrary: true}) })

// pathSegment is a field, or a place in a list when name is "" and index counts.
type pathSegment struct {
	name  string
	index int // -1 for a field
}

// namedVariable is a variable by the name that CEL asks for.
type namedVariable struct {
	name     string
	variable *variable
}

// evalError is why an expression gave nothing, in a sentence.
type evalError struct {
	message string
	// overBudget is set if the expression exceeded a work limit.
	overBudget bool
}

func evalErrorf(format string, args ...any) *evalError {
	return &evalError{message: fmt.Sprintf(format, args...)}
}

// pendingExpression is an expression that is compiled when all steps are known.
type pendingExpression struct {
	*expression
	context exprContext
	// node is the scalar that contains the expression, starting at offset bytes.
	node           *yaml.Node
	offsetInScalar int
	sourcePath     string
	// wantType is the required result type, or nil for any. fieldLabel names the field in errors,
	// such as "if".
	wantType   *cel.Type
	fieldLabel string
}

// simplePathPattern matches names behind one another, with numbers and texts in brackets.
var simplePathPattern = regexp.MustCompile(`^\s*[a-zA-Z_]\w*(?:\.[a-zA-Z_]\w*|\[\d{1,9}\]|\["[^"\\]*"\]|\['[^'\\]*'\])*\s*$`)

// celReservedWords are no names in CEL.
var celReservedWords = []string{"true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while"}

// splitPath splits a simple path; nil means that the text is something else.
func splitPath(text string) []pathSegment {
	if !simplePathPattern.MatchString(text) {
		return nil
	}
	var all []pathSegment
	for rest := strings.TrimSpace(text); rest != ""; {
		switch {
		case rest[0] == '.':
			rest = rest[1:]
			fallthrough
		default:
			end := strings.IndexAny(rest, ".[")
			if end < 0 {
				end = len(rest)
			}
			if slices.Contains(celReservedWords, rest[:end]) {
				return nil
			}
			all = append(all, pathSegment{rest[:end], -1})
			rest = rest[end:]
		case rest[0] == '[' && (rest[1] == '"' || rest[1] == '\''):
			end := 2 + strings.IndexByte(rest[2:], rest[1])
			all = append(all, pathSegment{rest[2:end], -1})
			rest = rest[end+2:]
		case rest[0] == '[':
			end := strings.IndexByte(rest, ']')
			n, _ := strconv.Atoi(rest[1:end]) // nine digits
			all = append(all, pathSegment{"", n})
			rest = rest[end+1:]
		}
	}
	return all
}

// parseAndResolveExpression reads an expression as far as its own text goes, and finds its variables.
func (p *parser) parseAndResolveExpression(e *pendingExpression) {
	p.spendOrAbort(20 + len(e.text))
	if path := splitPath(e.text); path != nil {
		var names []string
		for _, s := range path {
			if s.index >= 0 {
				break
			}
			names = append(names, s.name)
		}
		v, consumed, problem := p.resolveVariable(e.context, names, "")
		if problem != "" {
			p.errorAt(e, 0, 0, "%s", problem)
			return
		}
		e.pathRoot, e.pathSegments, e.resultType = v, path[consumed:], v.typ
		if len(e.pathSegments) > 0 {
			e.resultType = typeAtPath(v.typ, e.pathSegments)
			if e.resultType == nil {
				p.errorAt(e, 0, 0, "%s is %s and has no parts", strings.Join(names[:consumed], "."), describeCELType(v.typ))
				return
			}
		}
		p.checkResultType(e)
		return
	}
	if e.program = p.programsByText[e.text]; e.program == nil {
		e.program = new(celProgram)
		p.programsByText[e.text] = e.program
		var err *expr.Error
		if e.program.tree, err = p.baseEnv.Parse(e.text, p.budget); err != nil {
			p.reportCompileError(e, err)
		}
	}
	if e.program.tree == nil {
		return
	}
	// What it may name is another matter at each place.
	p.spendOrAbort(3 * e.program.tree.NodeCount)
	w := celWalker{parser: p, expr: e, info: e.program.tree.SourceInfo()}
	w.walk(e.program.tree.Expr())
	e.program.errorReported = e.program.errorReported || w.reportedError
}

// typeAtPath is the type of a part of a value, nil when it can have none.
func typeAtPath(t *cel.Type, path []pathSegment) *cel.Type {
	for _, s := range path {
		switch {
		case t.Kind() == types.DynKind:
			return t
		case s.index >= 0 && t.Kind() == types.ListKind:
			t = t.Parameters()[0]
		case s.index < 0 && t.Kind() == types.MapKind:
			t = t.Parameters()[1]
		default:
			return nil
		}
	}
	return t
}

// errorAt adds a problem at a place within an expression.
func (p *parser) errorAt(e *pendingExpression, line, column int, format string, args ...any) {
	startLine, startColumn := p.lineAndColumnOf(e.node, e.text, e.offsetInScalar)
	if line <= 1 {
		p.addProblem(startLine, startColumn+max(column, 0), e.sourcePath, format, args...)
		return
	}
	p.addProblem(startLine+line-1, column+1, e.sourcePath, format, args...)
}

// reportCompileError reports a compilation error.
func (p *parser) reportCompileError(e *pendingExpression, err *expr.Error) {
	p.spendOrAbort(0) // an exhausted budget is a problem of the whole definition
	p.errorAt(e, err.Line, err.Column-1, "%s", rewriteCELError(err.Message))
	e.program.errorReported = true
}

// typeCheck finds what doesn't fit together in an expression, once the variables of all are known.
func (p *parser) typeCheck(env *expr.Env, e *pendingExpression) {
	c := e.program
	if c.program == nil {
		err := env.TypeCheck(c.tree)
		if err == nil {
			c.resultType = c.tree.Type()
			c.program, err = env.BuildProgram(c.tree)
		}
		if c.tree = nil; err != nil {
			p.reportCompileError(e, err)
			return
		}
	}
	e.resultType = c.resultType
	p.checkResultType(e)
}

// checkResultType refuses an expression that gives something else than its place wants.
func (p *parser) checkResultType(e *pendingExpression) {
	if e.wantType == nil || e.resultType == nil || e.resultType.Kind() == types.DynKind || e.resultType.Kind() == e.wantType.Kind() {
		return
	}
	if e.wantType.Kind() == types.DoubleKind && e.resultType.Kind() == types.IntKind {
		return
	}
	p.errorAt(e, 0, 0, "%s must be %s, and this is %s", e.fieldLabel, describeCELType(e.wantType), describeCELType(e.resultType))
}

func describeCELType(t *cel.Type) string {
	switch t.Kind() {
	case types.BoolKind:
		return "true or false"
	case types.StringKind:
		return "text"
	case types.IntKind, types.UintKind:
		return "a whole number"
	case types.DoubleKind:
		return "a number"
	case types.ListKind:
		return "a list"
	case types.MapKind:
		return "an object"
	case types.TimestampKind:
		return "a time"
	case types.DurationKind:
		return "a duration"
	case types.NullTypeKind:
		return "null"
	default:
		return t.String()
	}
}

var (
	undeclaredNamePattern = regexp.MustCompile(`undeclared reference to '([^']*)'`)
	noOverloadPattern     = regexp.MustCompile(`found no matching overload for '([^']*)' applied to '([^']*)'`)
)

// functionNames are those that a wrong name is compared with.
var functionNames = []string{
	"size", "has", "all", "exists", "exists_one", "map", "filter", "contains", "startsWith", "endsWith", "matches", "int", "double", "string",
	"bool", "timestamp", "duration", "type", "split", "join", "replace", "lower", "upper", "trim", "json", "parse", "range", "flatten", "unique", "sort", "sum", "merge", "chunks", "keys",
}

// rewriteCELError makes of what CEL says what a person can follow.
func rewriteCELError(message string) string {
	if m := undeclaredNamePattern.FindStringSubmatch(message); m != nil {
		return "there is no \"" + m[1] + "\"" + textutil.DidYouMean(m[1], functionNames)
	}
	if m := noOverloadPattern.FindStringSubmatch(message); m != nil {
		operator := strings.Trim(m[1], "_!")
		if strings.Contains(m[2], "int") && strings.Contains(m[2], "double") {
			return operator + " doesn't mix whole numbers with others; write double(x) for the whole one"
		}
		if operator == "+" && strings.Contains(m[2], "string") {
			return "text and something else can't be added; write string(x), or put it into the text with ${{ }}"
		}
		return "\"" + operator + "\" can't be used with " + m[2]
	}
	if message == expr.SingleEqualsMessage {
		return "a single = means nothing here; write =="
	}
	if strings.HasPrefix(message, "the ") { // already a sentence
		return message
	}
	return "can't be read: " + message
}

// evalJSON returns what an expression gives, as JSON.
func (e *expression) evalJSON(sc *scope) (job.JSON, *evalError) {
	if sc.expressionBudget == nil {
		sc = sc.withBudget(maxExpressionCost)
	}
	if !sc.expressionBudget.Spend(1) {
		return nil, e.overBudgetError(sc)
	}
	if e.pathRoot != nil {
		raw, evalErr := sc.variableJSON(e.pathRoot)
		if evalErr != nil {
			return nil, evalErr
		}
		return e.followPath(sc, raw)
	}
	v, evalErr := e.eval(sc)
	if evalErr != nil {
		return nil, evalErr
	}
	out, err := expr.EncodeJSON(v, sc.expressionBudget)
	if sc.expressionBudget.Err() != nil {
		return nil, e.overBudgetError(sc)
	}
	if err != nil {
		return nil, evalErrorf("%s: %v", e.shortText(), err)
	}
	return out, nil
}

// followPath goes down the path.
func (e *expression) followPath(sc *scope, raw job.JSON) (job.JSON, *evalError) {
	for i, s := range e.pathSegments {
		if !sc.expressionBudget.Spend(1 + len(raw)/scannedBytesPerCostUnit) {
			return nil, e.overBudgetError(sc)
		}
		if s.index >= 0 {
			a, ok := parseArray(raw)
			if !ok {
				return nil, evalErrorf("%s: %s is no list but %s", e.shortText(), e.pathPrefix(i), jsonTypeName(raw))
			}
			if s.index >= len(a.elementOffsets) {
				return nil, evalErrorf("%s: the list has only %d entries", e.shortText(), len(a.elementOffsets))
			}
			raw = a.elementAt(s.index)
			continue
		}
		next, ok := fieldOf(raw, s.name)
		if !ok {
			if jsonKind(raw) != '{' {
				return nil, evalErrorf("%s: %s is no object but %s", e.shortText(), e.pathPrefix(i), jsonTypeName(raw))
			}
			var names []string
			if sc.expressionBudget.Spend(len(raw) / 2) {
				names = fieldNames(raw)
			}
			hint := textutil.DidYouMean(s.name, names[:min(len(names), 1000)])
			if hint == "" && len(names) > 0 && len(names) <= 10 {
				hint = "; it has " + truncateStepMessage(strings.Join(names, ", "))
			}
			return nil, evalErrorf("%s: there is no %q in %s%s", e.shortText(), s.name, e.pathPrefix(i), hint)
		}
		raw = next
	}
	return raw, nil
}

// pathPrefix is the text of the path before its nth segment.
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

// eval computes a CEL expression.
func (e *expression) eval(sc *scope) (ref.Val, *evalError) {
	var missing *evalError
	v, err := e.program.program.Eval(sc.expressionBudget, func(name string) (any, bool) {
		i := slices.IndexFunc(e.program.referencedVariables, func(n namedVariable) bool { return n.name == name })
		if !sc.expressionBudget.Spend(len(e.program.referencedVariables)/10) || i < 0 {
			return nil, false
		}
		v, evalErr := sc.variableValue(e.program.referencedVariables[i].variable)
		if missing == nil {
			missing = evalErr
		}
		return v, evalErr == nil
	})
	if sc.expressionBudget.Err() != nil {
		return nil, e.overBudgetError(sc)
	}
	if err != nil && missing != nil { // otherwise it didn't matter, as in a || b
		return nil, evalErrorf("%s: %s", e.shortText(), missing.message)
	}
	if err != nil {
		return nil, evalErrorf("%s: %s", e.shortText(), describeEvalError(err))
	}
	return v, nil
}

// describeEvalError says why an expression gave nothing.
func describeEvalError(err error) string {
	message := err.Error()
	switch {
	case strings.Contains(message, "no such overload"):
		return "its parts don't fit together; string(x) makes text of a number, double(x) a broken number of a whole one"
	case strings.Contains(message, "no such key: "):
		_, key, _ := strings.Cut(message, "no such key: ")
		return fmt.Sprintf("there is no %q; ask has() before", key)
	}
	return message
}

// evalBool returns what a condition says.
func (e *expression) evalBool(sc *scope) (bool, *evalError) {
	if sc.runView == nil { // a trigger
		sc = sc.withBudget(maxTriggerCost)
	} else {
		sc = sc.withBudget(maxExpressionCost)
	}
	if e.pathRoot == nil {
		v, evalErr := e.eval(sc)
		if evalErr != nil {
			return false, evalErr
		}
		if b, ok := v.(types.Bool); ok {
			return bool(b), nil
		}
		return false, evalErrorf("%s must be true or false, and is %s", e.shortText(), describeCELType(v.Type().(*cel.Type)))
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
	return false, evalErrorf("%s must be true or false, and is %s", e.shortText(), jsonTypeName(raw))
}
