package selector

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/orrery-io/orrery/api/job"
)

// Fact is something that an agent is, such as the label env being prod. Agents that are kept by
// their facts need not all be looked at to find those that a selector takes.
type Fact struct {
	// Of is "id", "name", "group" or, with a dot, "labels.env".
	Of, Is string
}

const ofLabel = "labels."

// Facts are true for every agent that the selector takes. There may be none.
func (s *Selector) Facts() []Fact {
	if s == nil {
		return nil
	}
	return s.facts
}

// EachFact calls f for each fact of an agent that a selector may name.
func EachFact(a *job.Agent, f func(Fact)) {
	f(Fact{"id", a.ID})
	f(Fact{"name", a.Name})
	if a.Group != "" {
		f(Fact{"group", a.Group})
	}
	for _, l := range a.AllLabels() {
		f(Fact{ofLabel + l.Key, l.Value})
	}
}

// fact returns what the term says of every agent that it takes.
func (t *term) fact() (f Fact, ok bool) {
	if t.op != equal || len(t.values) != 1 || !t.values[0].exact() {
		return f, false
	}
	switch t.source {
	case theID, theName, theGroup:
		return Fact{fields[t.source-theID], t.values[0].text}, t.values[0].text != ""
	case aLabel:
		return Fact{ofLabel + t.name, t.values[0].text}, true
	default:
		return f, false
	}
}

// factsIn returns what an expression says of every agent for which it is true: comparisons that
// are joined by nothing but &&.
func factsIn(e ast.Expr) []Fact {
	if e.Kind() != ast.CallKind {
		return nil
	}
	args := e.AsCall().Args()
	switch e.AsCall().FunctionName() {
	case operators.LogicalAnd:
		return append(factsIn(args[0]), factsIn(args[1])...)
	case operators.Equals:
		for i, side := range args {
			is, ok := literal(args[1-i])
			if !ok || is == "" {
				continue
			}
			if group, name := member(side); group == "labels" {
				return []Fact{{ofLabel + name, is}}
			}
			if side.Kind() == ast.IdentKind && (side.AsIdent() == "id" || side.AsIdent() == "name" || side.AsIdent() == "group") {
				return []Fact{{side.AsIdent(), is}}
			}
		}
	}
	return nil
}
