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
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// assumedCollectionSize is the size that estimateCost assumes for each of an agent's collections:
// labels, gauges, queues and capabilities.
const assumedCollectionSize = 100

// celVariableNames are the variables available in a CEL selector.
var celVariableNames = []string{"id", "name", "group", "node", "version", "labels", "gauges", "queues", "capabilities"}

// celEnv returns the environment that all CEL selectors share.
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

// isCEL reports whether a selector is a CEL expression, as opposed to the short form. A selector is
// CEL if any of the following appears outside of quotes: &&, ||, an opening bracket of any kind, a
// question mark, or the word "in".
func isCEL(text string) bool {
	var plain strings.Builder // text without its quoted parts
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

	unquoted := plain.String()
	hasOperator := strings.Contains(unquoted, "&&") || strings.Contains(unquoted, "||") || slices.Contains(strings.Fields(unquoted), "in")
	return hasOperator || strings.ContainsAny(unquoted, "([{?")
}

// compileCEL compiles s.text as a CEL expression.
func (s *Selector) compileCEL(b *budget.Budget) error {
	env, err := celEnv()
	if err != nil {
		return errorAt(0, "cannot be compiled: %v", err) // only a programming error can cause this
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
		return invalid.FieldError(s.text, "is invalid")
	}

	if t := tree.Type(); !t.IsExactType(types.BoolType) {
		return errorAt(0, "must return a boolean, not a value of type %s", t)
	}
	if err := s.collectLabelAndGaugeNames(tree.AST); err != nil {
		return err
	}
	if estimateCost(ast.NavigateAST(tree.AST)) > maxCostPerAgent {
		return errorAt(0, "is too expensive to evaluate for each agent; use fewer comparisons and avoid nested loops")
	}

	s.indexKeys = indexKeysOf(tree.Expr())
	s.celProgram, invalid = env.BuildProgram(tree)
	if invalid != nil {
		return invalid.FieldError(s.text, "cannot be compiled")
	}
	return nil
}

// rejectComputedCollections returns an error if an expression constructs a map or a computed list.
// Only lists of literals, such as ["a", "b"], are allowed. The map() and filter() macros construct
// computed lists, so they are rejected too.
func rejectComputedCollections(tree *expression.Tree) (err *expression.Error) {
	computed := func(e ast.Expr) bool { return e.Kind() != ast.LiteralKind }
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		isComputedList := e.Kind() == ast.ListKind && slices.ContainsFunc(e.AsList().Elements(), computed)
		if err == nil && (e.Kind() == ast.MapKind || isComputedList) {
			err = tree.ErrorAt(e, "a selector cannot build lists or maps, so map() and filter() are not allowed; "+
				`use all(), exists() or a list of literals such as ["a", "b"]`)
		}
	}))
	return err
}

// estimateCost estimates how many expression nodes are evaluated for an agent with many labels. The
// result is at most maxCostPerAgent+1.
//
// Parse uses the estimate to reject nested loops early, with a clear error. The actual limit is
// enforced during evaluation.
func estimateCost(e ast.NavigableExpr) int {
	cost := 1
	children := e.Children()
	iterations := 1
	if e.Kind() == ast.ComprehensionKind {
		iterations = assumedCollectionSize
		if children[0].Kind() == ast.ListKind {
			iterations = children[0].AsList().Size()
		}
		cost = estimateCost(children[0]) // the collection is evaluated only once
		children = children[1:]
	}

	for _, child := range children {
		cost += iterations * estimateCost(child)
	}
	return min(cost, maxCostPerAgent+1)
}

// undeclaredNamePattern matches CEL's error for an unknown identifier.
var undeclaredNamePattern = regexp.MustCompile(`^undeclared reference to '([^']*)'`)

// rewriteCELError replaces common CEL compilation errors with messages that explain the fix.
func rewriteCELError(message string) string {
	if match := undeclaredNamePattern.FindStringSubmatch(message); match != nil {
		name := match[1]
		if textutil.ClosestMatch(name, celVariableNames) == "" {
			return "unknown variable \"" + name + "\"; use labels." + name + " for a label, or gauges." + name + " for a gauge"
		}
		return "unknown variable \"" + name + "\"" + textutil.DidYouMean(name, celVariableNames)
	}
	if message == expression.SingleEqualsMessage {
		return "use == in a CEL selector; a single = works only in the short form, as in env=prod,group=web"
	}
	return message
}

var stringOrderingOverloads = []string{
	overloads.LessString, overloads.LessEqualsString, overloads.GreaterString, overloads.GreaterEqualsString,
}

// collectLabelAndGaugeNames records the labels and gauges that the expression reads, and the agent
// IDs that it names.
//
// It also returns an error if the expression uses <, <=, > or >= on strings. Those operators
// compare alphabetically, which gives the wrong order for versions.
func (s *Selector) collectLabelAndGaugeNames(tree *ast.AST) (err error) {
	ast.PreOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		mapName, name := parseMapAccess(e)
		switch {
		case mapName == "labels":
			s.labelNames = append(s.labelNames, name)
		case mapName == "gauges":
			s.gaugeNames = append(s.gaugeNames, name)
		case e.Kind() == ast.IdentKind && e.AsIdent() == "gauges" && len(s.gaugeNames) == 0:
			// The gauges variable is also visited as the operand of gauges.NAME, but only after that name has been
			// recorded. If no name has been recorded, this is a use of the whole map.
			s.readsAllGauges = true
		}
		s.literalIDs = append(s.literalIDs, literalIDsOf(e)...)

		for _, overload := range tree.GetOverloadIDs(e.ID()) {
			if slices.Contains(stringOrderingOverloads, overload) {
				column := tree.SourceInfo().GetStartLocation(e.ID()).Column()
				err = errorAt(column+1, `this operator compares strings alphabetically; to compare versions, use version.atLeast("1.10")`)
			}
		}
	}))
	return err
}

// parseMapAccess splits an expression such as labels.env or labels["env"] into "labels" and "env".
// The map's name is empty for other expressions.
func parseMapAccess(e ast.Expr) (mapName, name string) {
	if e.Kind() == ast.SelectKind {
		return e.AsSelect().Operand().AsIdent(), e.AsSelect().FieldName()
	}
	if call := e.AsCall(); call.FunctionName() == operators.Index {
		if name, ok := stringLiteral(call.Args()[1]); ok {
			return call.Args()[0].AsIdent(), name
		}
	}
	return "", ""
}

func stringLiteral(e ast.Expr) (string, bool) {
	s, ok := e.AsLiteral().(types.String)
	return string(s), ok
}

// evaluateCEL reports whether the expression is true for an agent. An error, such as a missing label,
// counts as false.
func (s *Selector) evaluateCEL(a AgentAttributes, b *budget.Budget) bool {
	result, err := s.celProgram.Eval(b, func(name string) (any, bool) { return a.celVariable(name, b) })
	return err == nil && result == types.True
}

// celVariable returns the value of a CEL variable.
func (a AgentAttributes) celVariable(name string, b *budget.Budget) (any, bool) {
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
		versions := make(map[string]string, len(a.Capabilities))
		for _, c := range a.Capabilities {
			versions[c.Type] = c.Version
		}
		return versions, true
	}
	return nil, false
}
