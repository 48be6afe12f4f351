package wording

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

// message is the wording of one code. Its text and hint are templates:
//
//	{job}          the argument named job
//	{step|quote}   an argument, passed through one of the filters
//	{cause|hint}   the hint of the rejection in an argument
//	{target|scope} the flags that narrow a role to the target in an argument
//	{text|summary} the summary of a failure whose kind and base kinds are the first two arguments
//	{0}            the first action
//	{orrery a b}   in a hint, a command that acts on a namespace but has no action
//	<, by {name}>  a clause that is omitted if an argument in it is empty
type message struct {
	text, hint string
	actions    []action
}

// action describes how to build a job.Action from a fact.
type action struct {
	kind      job.ActionKind
	subject   string   // a template
	params    []string // the fact's arguments that the action takes under the same name
	asCommand bool
}

// request returns an action that is worded as an HTTP request.
func request(kind job.ActionKind, subject string) action {
	return action{kind: kind, subject: subject}
}

// command returns an action that is worded as a command line.
func command(kind job.ActionKind, subject string, params ...string) action {
	return action{kind: kind, subject: subject, params: params, asCommand: true}
}

type catalogEntry struct {
	message
	params []string
}

// catalog holds all messages by the name of their code.
var catalog = indexByName(
	accessCatalog, agentsCatalog, auditCatalog, jobsCatalog, resourcesCatalog,
	retriesCatalog, runsCatalog, sagasCatalog, schedulesCatalog, stepsCatalog, submissionsCatalog,
)

func indexByName(subjects ...map[*fact.Code]message) map[string]catalogEntry {
	entries := make(map[string]catalogEntry)
	for _, messages := range subjects {
		for code, m := range messages {
			entries[code.Name] = catalogEntry{message: m, params: code.Params}
		}
	}
	return entries
}

// maxDepth limits the work for damaged or forged data. Apply nests facts less deeply.
const maxDepth = 6

// Text returns s with each fact replaced by its sentence.
func Text(s string) string {
	if !fact.In(s) {
		return s
	}
	return textAt(s, 0)
}

// Error returns a copy of a rejection with its sentence and hint. It returns err itself if err is nil
// or holds no fact.
func Error(err *job.Error) *job.Error {
	if err == nil || !fact.In(err.Message) {
		return err
	}
	worded := err.WithHint("%s", hintAt(err.Message, 0))
	worded.Message = Text(err.Message)
	return worded
}

func textAt(s string, depth int) string {
	var text strings.Builder
	for {
		before, f, after, found := fact.Cut(s)
		text.WriteString(before)
		if !found {
			return text.String()
		}

		if r, ok := newRenderer(f, depth); ok {
			text.WriteString(r.expand(r.text).Text)
		} else {
			text.WriteString(f.Name)
		}
		s = after
	}
}

func hintAt(s string, depth int) job.Advice {
	_, f, _, _ := fact.Cut(s)
	r, ok := newRenderer(f, depth)
	if !ok {
		return job.Advice{}
	}
	return r.expand(r.hint)
}

// renderer expands the templates of one fact.
type renderer struct {
	catalogEntry
	args  []string
	depth int
}

func newRenderer(f fact.Fact, depth int) (_ *renderer, ok bool) {
	entry, ok := catalog[f.Name]
	return &renderer{catalogEntry: entry, args: f.Args, depth: depth}, ok && depth < maxDepth
}

// expand renders a template, which alternates between required text and optional clauses in angle brackets.
func (r *renderer) expand(template string) (result job.Advice) {
	for template != "" {
		required, rest, _ := strings.Cut(template, "<")
		optional, rest, _ := strings.Cut(rest, ">")

		clause, _ := r.expandClause(required)
		result = result.Append(clause)
		if clause, complete := r.expandClause(optional); complete {
			result = result.Append(clause)
		}
		template = rest
	}
	return result
}

// expandClause also reports whether all of the clause's arguments have a value.
func (r *renderer) expandClause(clause string) (result job.Advice, complete bool) {
	complete = true
	for {
		literal, rest, found := strings.Cut(clause, "{")
		result = result.Append(job.Advice{Text: literal})
		if !found {
			return result, complete
		}

		placeholder, rest, _ := strings.Cut(rest, "}")
		value, present := r.value(placeholder)
		result = result.Append(value)
		complete = complete && present
		clause = rest
	}
}

// value renders one placeholder, in any of the forms that message lists. present is false for an empty or
// missing argument, which omits the optional clause around it.
func (r *renderer) value(placeholder string) (_ job.Advice, present bool) {
	if args, isCommand := strings.CutPrefix(placeholder, "orrery "); isCommand {
		return job.Mention(args), true
	}

	name, filter, _ := strings.Cut(placeholder, "|")
	i := slices.Index(r.params, name)
	switch {
	case i < 0: // not an argument, so it is the one-digit index of an action
		return r.action(r.actions[name[0]-'0']), true
	case i >= len(r.args): // the fact was truncated
		return job.Advice{Text: "…"}, false
	case filter == "summary":
		failure := job.Failure{
			Kind:      r.args[0],
			BaseKinds: strings.Fields(r.args[1]),
			Message:   textAt(r.args[i], r.depth+1),
		}
		return job.Advice{Text: failure.Summary()}, true
	case filter == "scope":
		return job.Advice{Text: scopeFlags(r.args[i])}, true
	case filter == "hint":
		return hintAt(r.args[i], r.depth+1), true
	}

	text := textAt(r.args[i], r.depth+1)
	present = text != ""
	if filter != "" {
		text = filters[filter](text)
	}
	return job.Advice{Text: text}, present
}

func (r *renderer) action(a action) job.Advice {
	built := a.kind.On(r.expand(a.subject).Text)
	for _, name := range a.params {
		value, _ := r.value(name)
		built = built.With(name, value.Text)
	}
	if a.asCommand {
		return built.AsCommand()
	}
	return job.Advisef("%s", built)
}
