package selector

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/internal/textutil"
)

// assumedCollectionSize is the number of labels, gauges, queues or capabilities that estimateCost assumes.
const assumedCollectionSize = 100

// celVariableNames are what an expression may name.
var celVariableNames = []string{"id", "name", "group", "node", "version", "labels", "gauges", "queues", "capabilities"}

// celEnv knows the variables. There is one for all expressions.
var celEnv = sync.OnceValues(func() (*expression.Env, error) {
	text := types.StringType
	return expression.NewEnv(expression.Language{
		Variables: map[string]*types.Type{
			"id": text, "name": text, "group": text, "node": text, "version": text,
			"labels":       types.NewMapType(text, text),
			"gauges":       types.NewMapType(text, types.DoubleType),
			"queues":       types.NewListType(text),
			"capabilities": types.NewMapType(text, text),
		},
		StringPredicates: map[string]func(string, string) bool{
			"atLeast": func(a, b string) bool { return a != "" && CompareVersions(a, b) >= 0 },
		},
	})
})

// isCEL reports whether a text is no short form: that has no parentheses, no && and no "in".
func isCEL(text string) bool {
	var plain strings.Builder // without what is in quotes
	quote := rune(0)
	for _, c := range text {
		switch {
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case c == quote:
			quote = 0
		case quote == 0:
			plain.WriteRune(c)
		}
	}
	p := plain.String()
	return strings.Contains(p, "&&") || strings.Contains(p, "||") || strings.ContainsAny(p, "([{?") || slices.Contains(strings.Fields(p), "in")
}

// compileCEL reads an expression.
func (s *Selector) compileCEL(b *budget.Budget) error {
	env, err := celEnv()
	if err != nil {
		return errorAt(0, "can't be used: %v", err) // a test would see it
	}
	tree, invalid := env.Parse(s.text, b)
	if invalid == nil {
		invalid = rejectComputedCollections(tree)
	}
	if invalid == nil {
		invalid = env.TypeCheck(tree)
	}
	if invalid != nil {
		invalid.Message = rewriteCELError(invalid.Message)
		return invalid.FieldError(s.text, "can't be read")
	}
	if t := tree.Type(); !t.IsExactType(types.BoolType) {
		return errorAt(0, "gives a value of type %s, and must be true or false for an agent", t)
	}
	if err := s.collectLabelAndGaugeNames(tree.AST); err != nil {
		return err
	}
	if estimateCost(ast.NavigateAST(tree.AST)) > maxCostPerAgent {
		return errorAt(0, "would make too much work with each agent; look at fewer things, or go through labels only once")
	}
	s.indexKeys = indexKeysOf(tree.Expr())
	if s.celProgram, invalid = env.BuildProgram(tree); invalid != nil {
		return invalid.FieldError(s.text, "can't be used")
	}
	return nil
}

// rejectComputedCollections rejects expressions that build maps, or lists of anything but literals. That includes
// the macros map and filter.
func rejectComputedCollections(tree *expression.Tree) (err *expression.Error) {
	computed := func(e ast.Expr) bool { return e.Kind() != ast.LiteralKind }
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if err == nil && (e.Kind() == ast.MapKind || e.Kind() == ast.ListKind && slices.ContainsFunc(e.AsList().Elements(), computed)) {
			err = tree.ErrorAt(e, `a selector can't build lists or maps, as map and filter do; use all, exists, or a list of literals such as ["a", "b"]`)
		}
	}))
	return err
}

// estimateCost returns about how many nodes are evaluated for a large agent, up to just above maxCostPerAgent.
// It lets Parse reject nested loops with a clear error. The evaluator enforces the actual limit.
func estimateCost(e ast.NavigableExpr) int {
	n, children := 1, e.Children()
	iterations := 1
	if e.Kind() == ast.ComprehensionKind {
		iterations = assumedCollectionSize
		if children[0].Kind() == ast.ListKind {
			iterations = children[0].AsList().Size()
		}
		n, children = estimateCost(children[0]), children[1:]
	}
	for _, child := range children {
		n += iterations * estimateCost(child)
	}
	return min(n, maxCostPerAgent+1)
}

// undeclaredNamePattern is what CEL says of a name that it doesn't know.
var undeclaredNamePattern = regexp.MustCompile(`^undeclared reference to '([^']*)'`)

// rewriteCELError makes of what CEL says what a person can follow.
func rewriteCELError(message string) string {
	switch m := undeclaredNamePattern.FindStringSubmatch(message); {
	case m != nil && textutil.ClosestMatch(m[1], celVariableNames) == "":
		return "there is no \"" + m[1] + "\"; a label is labels." + m[1] + ", a gauge gauges." + m[1]
	case m != nil:
		return "there is no \"" + m[1] + "\"" + textutil.DidYouMean(m[1], celVariableNames)
	case message == expression.SingleEqualsMessage:
		return "a single = is for the short form, as in env=prod,group=web; write == here"
	case strings.Contains(message, "(double, int)"), strings.Contains(message, "(int, double)"):
		return "a gauge is equal to a number with a point only; write 50.0"
	}
	return message
}

// collectLabelAndGaugeNames finds the names of labels and gauges, and what would not do what was meant.
func (s *Selector) collectLabelAndGaugeNames(tree *ast.AST) (err error) {
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if group, name := parseMapAccess(e); group == "labels" {
			s.labelNames = append(s.labelNames, name)
		} else if group == "gauges" {
			s.gaugeNames = append(s.gaugeNames, name)
		} else if e.Kind() == ast.IdentKind && e.AsIdent() == "gauges" && len(s.gaugeNames) == 0 {
			s.readsAllGauges = true
		}
		for _, o := range tree.GetOverloadIDs(e.ID()) {
			if slices.Contains([]string{overloads.LessString, overloads.LessEqualsString, overloads.GreaterString, overloads.GreaterEqualsString}, o) {
				at := tree.SourceInfo().GetStartLocation(e.ID())
				err = errorAt(at.Column()+1, `texts would be compared letter by letter; write version.atLeast("1.10")`)
			}
		}
	}))
	return err
}

// parseMapAccess returns "labels" and "env" of labels.env and labels["env"].
func parseMapAccess(e ast.Expr) (group, name string) {
	var of ast.Expr
	switch {
	case e.Kind() == ast.SelectKind:
		of, name = e.AsSelect().Operand(), e.AsSelect().FieldName()
	case e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.Index:
		args := e.AsCall().Args()
		text, ok := stringLiteral(args[1])
		if !ok {
			return "", ""
		}
		of, name = args[0], text
	default:
		return "", ""
	}
	if of.Kind() != ast.IdentKind {
		return "", ""
	}
	return of.AsIdent(), name
}

func stringLiteral(e ast.Expr) (string, bool) {
	if e.Kind() != ast.LiteralKind {
		return "", false
	}
	s, ok := e.AsLiteral().(types.String)
	return string(s), ok
}

// evaluateCEL reports whether the expression is true for an agent. An error, such as a missing label,
// counts as false.
func (s *Selector) evaluateCEL(a Agent, b *budget.Budget) bool {
	out, err := s.celProgram.Eval(b, func(name string) (any, bool) { return a.celVariable(name, b) })
	return err == nil && out == types.True
}

// celVariable returns the value of a CEL variable.
func (a Agent) celVariable(name string, b *budget.Budget) (any, bool) {
	switch name {
	case "id":
		return a.ID, true
	case "name":
		return a.Name, true
	case "group":
		return a.Group, true
	case "node":
		return a.Node, true
	case "version":
		return a.Version, true
	case "queues":
		return a.Queues, true
	case "labels":
		b.Spend(len(a.Labels) + len(a.ServerLabels))
		return a.AllLabels().Map(), true
	case "gauges":
		return a.Gauges, true
	case "capabilities":
		b.Spend(len(a.Capabilities))
		m := make(map[string]string, len(a.Capabilities))
		for _, c := range a.Capabilities {
			m[c.Type] = c.Version
		}
		return m, true
	}
	return nil, false
}
