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
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	expr "github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/internal/spelling"
)

// expression is what stands between ${{ and }}. Most only name something, as input.version or
// steps.fetch.output.files[0] do: they are read in place. Others are CEL.
type expression struct {
	text string
	typ  *cel.Type
	// variable and path are those of one that only names something; nil for others.
	variable *variable
	path     []segment
	code     *code
}

// code is a CEL expression. Those with the same text share it: reading one takes longer than all else of a step.
type code struct {
	// tree is nil once the expression is compiled, or if it has a syntax error.
	tree *expr.Tree
	// vars are what it names.
	vars []named
	// wrong says that it can't be used, and that this has been told.
	wrong   bool
	typ     *cel.Type
	program *expr.Program
}

// environment has all functions and no variables.
var environment = sync.OnceValues(func() (*expr.Env, error) { return expr.NewEnv(expr.Language{Library: true}) })

// segment is a field, or a place in a list when name is "" and index counts.
type segment struct {
	name  string
	index int // -1 for a field
}

// named is a variable by the name that CEL asks for.
type named struct {
	name     string
	variable *variable
}

// fault is why an expression gave nothing, in a sentence.
type fault struct {
	text string
	// overBudget is set if the expression exceeded a work limit.
	overBudget bool
}

func faultf(format string, args ...any) *fault { return &fault{text: fmt.Sprintf(format, args...)} }

// pending is an expression that is compiled when all steps are known.
type pending struct {
	*expression
	at place
	// node is the scalar that contains the expression, starting at offset bytes.
	node   *yaml.Node
	offset int
	where  string
	// want is what it must give; nil is anything. in says so: "if".
	want *cel.Type
	in   string
}

// simplePath matches names behind one another, with numbers and texts in brackets.
var simplePath = regexp.MustCompile(`^\s*[a-zA-Z_]\w*(?:\.[a-zA-Z_]\w*|\[\d{1,9}\]|\["[^"\\]*"\]|\['[^'\\]*'\])*\s*$`)

// words are no names in CEL.
var words = []string{"true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while"}

// segments splits a simple path; nil means that the text is something else.
func segments(text string) []segment {
	if !simplePath.MatchString(text) {
		return nil
	}
	var all []segment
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
			if slices.Contains(words, rest[:end]) {
				return nil
			}
			all = append(all, segment{rest[:end], -1})
			rest = rest[end:]
		case rest[0] == '[' && (rest[1] == '"' || rest[1] == '\''):
			end := 2 + strings.IndexByte(rest[2:], rest[1])
			all = append(all, segment{rest[2:end], -1})
			rest = rest[end+2:]
		case rest[0] == '[':
			end := strings.IndexByte(rest, ']')
			n, _ := strconv.Atoi(rest[1:end]) // nine digits
			all = append(all, segment{"", n})
			rest = rest[end+1:]
		}
	}
	return all
}

// compile reads an expression as far as its own text goes, and finds its variables.
func (p *parser) compile(e *pending) {
	p.spend(20 + len(e.text))
	if path := segments(e.text); path != nil {
		var names []string
		for _, s := range path {
			if s.index >= 0 {
				break
			}
			names = append(names, s.name)
		}
		v, own, wrong := p.named(e.at, names, "")
		if wrong != "" {
			p.at(e, 0, 0, "%s", wrong)
			return
		}
		e.variable, e.path, e.typ = v, path[own:], v.typ
		if len(e.path) > 0 {
			e.typ = inner(v.typ, e.path)
			if e.typ == nil {
				p.at(e, 0, 0, "%s is %s and has no parts", strings.Join(names[:own], "."), typeWord(v.typ))
				return
			}
		}
		p.fits(e)
		return
	}
	if e.code = p.codes[e.text]; e.code == nil {
		e.code = new(code)
		p.codes[e.text] = e.code
		var err *expr.Error
		if e.code.tree, err = p.base.Parse(e.text, p.budget); err != nil {
			p.invalid(e, err)
		}
	}
	if e.code.tree == nil {
		return
	}
	// What it may name is another matter at each place.
	p.spend(3 * e.code.tree.Nodes)
	w := walker{p: p, e: e, info: e.code.tree.SourceInfo()}
	w.walk(e.code.tree.Expr())
	e.code.wrong = e.code.wrong || w.bad
}

// inner is the type of a part of a value, nil when it can have none.
func inner(t *cel.Type, path []segment) *cel.Type {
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

// at adds a problem at a place within an expression.
func (p *parser) at(e *pending, line, column int, format string, args ...any) {
	startLine, startColumn := p.place(e.node, e.text, e.offset)
	if line <= 1 {
		p.add(startLine, startColumn+max(column, 0), e.where, format, args...)
		return
	}
	p.add(startLine+line-1, column+1, e.where, format, args...)
}

// invalid reports a compilation error.
func (p *parser) invalid(e *pending, err *expr.Error) {
	p.spend(0) // an exhausted budget is a problem of the whole definition
	p.at(e, err.Line, err.Column-1, "%s", said(err.Message))
	e.code.wrong = true
}

// check finds what doesn't fit together in an expression, once the variables of all are known.
func (p *parser) check(env *expr.Env, e *pending) {
	c := e.code
	if c.program == nil {
		err := env.Check(c.tree)
		if err == nil {
			c.typ = c.tree.Type()
			c.program, err = env.Plan(c.tree)
		}
		if c.tree = nil; err != nil {
			p.invalid(e, err)
			return
		}
	}
	e.typ = c.typ
	p.fits(e)
}

// fits refuses an expression that gives something else than its place wants.
func (p *parser) fits(e *pending) {
	if e.want == nil || e.typ == nil || e.typ.Kind() == types.DynKind || e.typ.Kind() == e.want.Kind() {
		return
	}
	if e.want.Kind() == types.DoubleKind && e.typ.Kind() == types.IntKind {
		return
	}
	p.at(e, 0, 0, "%s must be %s, and this is %s", e.in, typeWord(e.want), typeWord(e.typ))
}

func typeWord(t *cel.Type) string {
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
	undeclared = regexp.MustCompile(`undeclared reference to '([^']*)'`)
	overload   = regexp.MustCompile(`found no matching overload for '([^']*)' applied to '([^']*)'`)
)

// functionNames are those that a wrong name is compared with.
var functionNames = []string{
	"size", "has", "all", "exists", "exists_one", "map", "filter", "contains", "startsWith", "endsWith", "matches", "int", "double", "string",
	"bool", "timestamp", "duration", "type", "split", "join", "replace", "lower", "upper", "trim", "json", "parse", "range", "flatten", "unique", "sort", "sum", "merge", "chunks", "keys",
}

// said makes of what CEL says what a person can follow.
func said(message string) string {
	if m := undeclared.FindStringSubmatch(message); m != nil {
		return "there is no \"" + m[1] + "\"" + spelling.DidYouMean(m[1], functionNames)
	}
	if m := overload.FindStringSubmatch(message); m != nil {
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

// value returns what an expression gives, as JSON.
func (e *expression) value(sc *scope) (job.JSON, *fault) {
	if sc.budget == nil {
		sc = sc.metered(maxValueSteps)
	}
	if !sc.budget.Spend(1) {
		return nil, e.overBudget(sc)
	}
	if e.variable != nil {
		raw, wrong := sc.raw(e.variable)
		if wrong != nil {
			return nil, wrong
		}
		return e.follow(sc, raw)
	}
	v, wrong := e.eval(sc)
	if wrong != nil {
		return nil, wrong
	}
	out, err := expr.EncodeJSON(v, sc.budget)
	if sc.budget.Err() != nil {
		return nil, e.overBudget(sc)
	}
	if err != nil {
		return nil, faultf("%s: %v", e.short(), err)
	}
	return out, nil
}

// follow goes down the path.
func (e *expression) follow(sc *scope, raw job.JSON) (job.JSON, *fault) {
	for i, s := range e.path {
		if !sc.budget.Spend(1 + len(raw)/scannedBytesPerStep) {
			return nil, e.overBudget(sc)
		}
		if s.index >= 0 {
			l, ok := listOf(raw)
			if !ok {
				return nil, faultf("%s: %s is no list but %s", e.short(), e.upTo(i), wordOf(raw))
			}
			if s.index >= len(l.at) {
				return nil, faultf("%s: the list has only %d entries", e.short(), len(l.at))
			}
			raw = l.value(s.index)
			continue
		}
		next, ok := fieldOf(raw, s.name)
		if !ok {
			if kindOf(raw) != '{' {
				return nil, faultf("%s: %s is no object but %s", e.short(), e.upTo(i), wordOf(raw))
			}
			var names []string
			if sc.budget.Spend(len(raw) / 2) {
				names = namesOf(raw)
			}
			hint := spelling.DidYouMean(s.name, names[:min(len(names), 1000)])
			if hint == "" && len(names) > 0 && len(names) <= 10 {
				hint = "; it has " + clipped(strings.Join(names, ", "))
			}
			return nil, faultf("%s: there is no %q in %s%s", e.short(), s.name, e.upTo(i), hint)
		}
		raw = next
	}
	return raw, nil
}

// upTo is the text of the path before its nth segment.
func (e *expression) upTo(n int) string {
	text := strings.TrimSpace(e.text)
	for i := len(e.path) - 1; i >= n; i-- {
		if at := strings.LastIndexAny(text, ".["); at > 0 {
			text = text[:at]
		}
	}
	return text
}

func (e *expression) short() string {
	text := strings.TrimSpace(e.text)
	if len(text) > 80 {
		return strings.ToValidUTF8(text[:80], "") + "…"
	}
	return text
}

// eval computes a CEL expression.
func (e *expression) eval(sc *scope) (ref.Val, *fault) {
	var missing *fault
	v, err := e.code.program.Eval(sc.budget, func(name string) (any, bool) {
		i := slices.IndexFunc(e.code.vars, func(n named) bool { return n.name == name })
		if !sc.budget.Spend(len(e.code.vars)/10) || i < 0 {
			return nil, false
		}
		v, wrong := sc.native(e.code.vars[i].variable)
		if missing == nil {
			missing = wrong
		}
		return v, wrong == nil
	})
	if sc.budget.Err() != nil {
		return nil, e.overBudget(sc)
	}
	if err != nil && missing != nil { // otherwise it didn't matter, as in a || b
		return nil, faultf("%s: %s", e.short(), missing.text)
	}
	if err != nil {
		return nil, faultf("%s: %s", e.short(), failed(err))
	}
	return v, nil
}

// failed says why an expression gave nothing.
func failed(err error) string {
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

// yes returns what a condition says.
func (e *expression) yes(sc *scope) (bool, *fault) {
	if sc.view == nil { // a trigger
		sc = sc.metered(maxTriggerSteps)
	} else {
		sc = sc.metered(maxValueSteps)
	}
	if e.variable == nil {
		v, wrong := e.eval(sc)
		if wrong != nil {
			return false, wrong
		}
		if b, ok := v.(types.Bool); ok {
			return bool(b), nil
		}
		return false, faultf("%s must be true or false, and is %s", e.short(), typeWord(v.Type().(*cel.Type)))
	}
	raw, wrong := e.value(sc)
	if wrong != nil {
		return false, wrong
	}
	switch string(raw) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, faultf("%s must be true or false, and is %s", e.short(), wordOf(raw))
}
