package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Advice is a sentence for people that may mention actions. Its wording can change in any release,
// so programs use the actions instead.
type Advice struct {
	// Text is the whole sentence.
	Text string `json:"text"`
	// Parts holds the same sentence, split around its actions and commands. Omitted if it has none.
	Parts []AdvicePart `json:"parts,omitempty"`
}

// AdvicePart is plain text, or the mention of one action or command.
type AdvicePart struct {
	// Text is the part's wording. For an action, it is an HTTP request or a command line.
	Text string `json:"text"`
	// Action is what the text stands for. A client can show it in its own way, such as with a button.
	Action *Action `json:"action,omitempty"`
	// Command holds the arguments of an orrery command that has no equivalent action, and may be incomplete.
	// It applies to the namespace of the request.
	Command []string `json:"command,omitempty"`
}

// Mention words a command that acts on a namespace but has no [Action], for use as an argument of [Advisef].
// The arguments are separated by spaces, as in "secret set".
func Mention(args string) Advice {
	command := strings.Fields(args)
	text := "`" + commandLine(command) + "`"
	return Advice{Text: text, Parts: []AdvicePart{{Text: text, Command: command}}}
}

// MentionsIn returns a copy of a in which each [Mention] is plain text that names the namespace.
func (a Advice) MentionsIn(namespace string) Advice {
	// The flag comes first, because the user may have to complete the command.
	flag := []string{"--namespace", cmp.Or(namespace, DefaultNamespace)}

	var result Advice
	for _, part := range a.split() {
		next := Advice{Text: part.Text}
		if part.Action != nil {
			next.Parts = []AdvicePart{part}
		} else if len(part.Command) > 0 {
			next.Text = "`" + commandLine(slices.Concat(flag, part.Command)) + "`"
		}
		result = result.Append(next)
	}
	return result
}

// Advisef formats a sentence like [fmt.Sprintf], and keeps track of the actions in it. An [Action]
// argument is worded as an HTTP request. An [Advice] argument, such as the result of
// [Action.AsCommand], is inserted with its actions.
func Advisef(format string, args ...any) Advice {
	// fmt does not report where it puts an argument. To find out, format each nested sentence as a
	// separator, split the text at the separators, and insert the sentences between the pieces.
	//
	// The separator must not occur in the text itself, so first lengthen it until it does not.
	text := fmt.Sprintf(format, args...)
	slots := adviceSlots{separator: "\x00\x01"}
	for strings.Contains(text, slots.separator) {
		slots.separator += slots.separator[1:]
	}

	operands := slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Action:
			operands[i] = adviceSlot{&slots, arg.worded(arg.String())}
		case Advice:
			operands[i] = adviceSlot{&slots, arg}
		}
	}

	var advice Advice
	for i, plain := range strings.Split(fmt.Sprintf(format, operands...), slots.separator) {
		advice = advice.Append(Advice{Text: plain})
		if i < len(slots.formatted) {
			advice = advice.Append(slots.formatted[i])
		}
	}
	return advice
}

// adviceSlots records nested sentences in the order in which a format string uses them.
type adviceSlots struct {
	separator string
	formatted []Advice
}

// adviceSlot stands in for a nested sentence among the arguments of fmt.Sprintf.
type adviceSlot struct {
	slots  *adviceSlots
	advice Advice
}

// String records the sentence, and returns the separator in its place.
func (s adviceSlot) String() string {
	s.slots.formatted = append(s.slots.formatted, s.advice)
	return s.slots.separator
}

// String returns the text.
func (a Advice) String() string { return a.Text }

// Append returns a followed by b.
func (a Advice) Append(b Advice) Advice {
	joined := Advice{Text: a.Text + b.Text}
	if len(a.Parts)+len(b.Parts) > 0 {
		joined.Parts = slices.Concat(a.split(), b.split())
	}
	return joined
}

// split returns the parts of a. A sentence without actions is one part.
func (a Advice) split() []AdvicePart {
	if len(a.Parts) == 0 && a.Text != "" {
		return []AdvicePart{{Text: a.Text}}
	}
	return a.Parts
}

// Actions returns the actions that the sentence mentions, in order.
func (a Advice) Actions() []Action {
	var actions []Action
	for _, part := range a.Parts {
		if part.Action != nil {
			actions = append(actions, *part.Action)
		}
	}
	return actions
}

// Render returns the sentence with each action replaced by the result of word.
func (a Advice) Render(word func(Action) string) string {
	var text strings.Builder
	for _, part := range a.split() {
		if part.Action != nil {
			text.WriteString(word(*part.Action))
		} else {
			text.WriteString(part.Text)
		}
	}
	return text.String()
}
