package selector

import (
	"context"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// Targets is the result of a selector for an operation that must not omit an agent silently.
type Targets struct {
	// Matching holds the registered agents that match.
	Matching []*model.Agent
	// Undecided holds the registered agents whose match depends on gauges that are not known.
	Undecided []*model.Agent
	// Unregistered holds the IDs that the selector names, and that will match when they register.
	Unregistered []string
	// UndecidedUnregistered holds the IDs that the selector names, but whose match depends on
	// attributes that are not known until they register.
	UndecidedUnregistered []string
}

// UndecidedIDs returns the sorted IDs of the agents that may or may not match.
func (t *Targets) UndecidedIDs() []string {
	ids := slices.Clone(t.UndecidedUnregistered)
	for _, a := range t.Undecided {
		ids = append(ids, a.ID)
	}
	slices.Sort(ids)
	return ids
}

// SelectTargets is like Select, but does not treat missing information as a mismatch. agents must
// hold all registered agents.
func (s *Selector) SelectTargets(ctx context.Context, agents []AgentAttributes) (Targets, error) {
	var targets Targets
	b := budget.New(ctx, maxCostPerSelect)

	// Start with every valid ID that the selector names, and remove each one that belongs to a registered agent.
	isUnregistered := map[string]bool{}
	for _, id := range s.literalIDs {
		isUnregistered[id] = job.ValidateName(id) == ""
	}

	for _, a := range agents {
		delete(isUnregistered, a.ID)
		matches, decided := s.decide(a, true, b)
		if !decided {
			targets.Undecided = append(targets.Undecided, a.Agent)
		} else if matches {
			targets.Matching = append(targets.Matching, a.Agent)
		}
		if b.Err() != nil {
			return Targets{}, selectError(b, len(agents))
		}
	}

	for _, id := range s.literalIDs {
		if !isUnregistered[id] {
			continue
		}
		delete(isUnregistered, id) // the selector may name an ID twice

		onlyID := AgentAttributes{Agent: &model.Agent{ID: id}}
		matches, decided := s.decide(onlyID, false, b)
		if !decided {
			targets.UndecidedUnregistered = append(targets.UndecidedUnregistered, id)
		} else if matches {
			targets.Unregistered = append(targets.Unregistered, id)
		}
	}
	return targets, selectError(b, len(agents))
}

// NamesID reports whether s has a term such as id=a|b that names the given ID. s may be nil.
func (s *Selector) NamesID(id string) bool { return s != nil && slices.Contains(s.literalIDs, id) }

// decide reports whether an agent matches, and whether the known attributes are enough to decide
// that. If the agent is not registered, only its ID is known.
func (s *Selector) decide(a AgentAttributes, isRegistered bool, b *budget.Budget) (matches, decided bool) {
	if isRegistered && (a.Gauges != nil || !s.NeedsGauges()) {
		return s.MatchesWithin(a, b), true
	}

	b = b.Child(maxCostPerAgent)
	if s.celProgram != nil {
		return s.decideCEL(a, isRegistered, b)
	}

	// One known term that fails rules the agent out. Otherwise, any unknown term leaves the result open.
	hasUnknownTerm := false
	for i := range s.shortFormTerms {
		t := &s.shortFormTerms[i]
		isKnown := t.source != sourceGauge && (isRegistered || t.source == sourceID)
		if !isKnown {
			hasUnknownTerm = true
		} else if !b.Spend(t.cost(a)) || !t.matches(a) {
			return false, true
		}
	}

	if hasUnknownTerm {
		return false, false
	}
	return true, true
}

// decideCEL implements decide for a CEL selector and an agent with unknown attributes.
func (s *Selector) decideCEL(a AgentAttributes, isRegistered bool, b *budget.Budget) (matches, decided bool) {
	// An unknown variable is an error, which && and || ignore if the other operand decides the result.
	readUnknown := false
	result, err := s.celProgram.Eval(b, func(name string) (any, bool) {
		isKnown := name != "gauges" && (isRegistered || name == "id")
		if !isKnown {
			readUnknown = true
			return nil, false
		}
		return a.celVariable(name, b)
	})
	if err == nil {
		return result == types.True, true
	}
	if !readUnknown {
		return false, true
	}

	// Evaluation failed after reading an unknown variable. The agent may still be ruled out, because a label
	// that it lacks also causes an error instead of false. Check the selector's required equalities directly.
	return false, isRegistered && s.describeIndexKeyMismatch(a) != ""
}

// literalIDs returns the IDs that a term such as id=a|b names.
func (t *term) literalIDs() (ids []string) {
	for _, v := range t.operands {
		if t.source == sourceID && t.op == opEqual && v.isLiteral() {
			ids = append(ids, v.text)
		}
	}
	return ids
}

// literalIDsOf returns the IDs that e names if it has the form id == "a" or id in ["a", "b"].
func literalIDsOf(e ast.Expr) (ids []string) {
	if e.Kind() != ast.CallKind || !slices.Contains([]string{operators.Equals, operators.In}, e.AsCall().FunctionName()) {
		return nil
	}

	args := e.AsCall().Args()
	for i, side := range args {
		if side.AsIdent() != "id" {
			continue
		}
		values := []ast.Expr{args[1-i]} // the other operand
		if values[0].Kind() == ast.ListKind {
			values = values[0].AsList().Elements()
		}
		for _, v := range values {
			if id, ok := stringLiteral(v); ok {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
