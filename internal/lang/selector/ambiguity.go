package selector

import (
	"strings"
	"unicode"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// CheckNew returns an error if a short-form selector seems to join conditions with something other than
// a comma, and would then match agents that its author meant to exclude. It ignores the errors that
// Parse reports, and phrases its own in the same way.
//
// The rule is not part of Parse, because a stored selector must keep its meaning.
func CheckNew(text string) error {
	s := Selector{text: text}
	if text == "" || len(text) > MaxSelectorBytes || isCEL(text) || s.parseShortForm() != nil {
		return nil //nolint:nilerr // Parse reports the error
	}

	for _, t := range s.shortFormTerms {
		isNegative := t.op == opNotExists || t.op == opNotEqual
		if isNegative && strings.ContainsAny(t.lookupName, ";|&*") {
			return errorAt(0, "has the ambiguous name %q; give each condition one name, and separate conditions with commas",
				textutil.Excerpt(t.lookupName))
		}
		if t.op == opEqual && len(t.operands) == 1 {
			continue // a mistake here matches no agent, and os=Ubuntu 22.04 is no mistake
		}
		for _, value := range t.operands {
			if t.op == opNotEqual && value == (globValue{}) { // usually an unset shell variable
				return errorAt(0, `has no value after %s!=; to exclude an empty value, write ""`, textutil.Excerpt(t.lookupName))
			}
			if !value.quoted && strings.ContainsFunc(value.text, suggestsCondition) {
				return errorAt(0, "has the ambiguous value %q; separate conditions with commas and alternatives with |, as in id!=a,id!=b, or put the value in double quotes",
					textutil.Excerpt(value.text))
			}
		}
	}
	return nil
}

func suggestsCondition(c rune) bool {
	return unicode.IsSpace(c) || strings.ContainsRune(";&=<>“”‘’", c)
}
