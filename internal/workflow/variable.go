package workflow

import (
	"strings"

	"cel.dev/cel-go/cel"
	"github.com/orrery-io/orrery/internal/textutil"
)

// variableRoot is what a variable belongs to.
type variableRoot uint8

const (
	inputRoot variableRoot = iota
	stepRoot
	itemRoot
	indexRoot
	runRoot
	outputRoot
	triggerPayloadRoot // event or body, in triggers
)

// variable is something that expressions name: input.version, steps.fetch.output, item.
type variable struct {
	root variableRoot
	// fieldName is the field of the input, of the run, or of an output that is declared; "" is all of it.
	fieldName string
	// step is the referenced step. stepField is its referenced field, or "" for the whole step.
	step      *step
	stepField string
	typ       *cel.Type
}

// exprContext is where an expression stands: it says what it can name.
type exprContext struct {
	// step is the one whose expression it is, nil for one of the workflow as a whole.
	step *step
	// triggerVariable is "event" or "body" where there is one. In a trigger nothing else is known.
	triggerVariable string
	// beforeStart means that the run has not begun: only its input is known.
	beforeStart bool
	// hasItem is set if the step has its own loop item. hasOutput is set in repeat and compensate,
	// where the step's output is available.
	hasItem, hasOutput bool
	// afterAllSteps means after everything: any step can be named, and how the run has ended.
	afterAllSteps bool
}

// The fields of steps and of runs that expressions may name.
var (
	stepFields = []string{"output", "outputs", "state", "error", "items"}
	runFields  = []string{"id", "workflow", "version", "state", "error", "started_at"}
)

// stepOrRunFieldType is what a field of a step or of the run is.
func stepOrRunFieldType(field string) *cel.Type {
	switch field {
	case "state", "workflow":
		return cel.StringType
	case "id", "version":
		return cel.IntType
	case "started_at":
		return cel.TimestampType
	case "outputs":
		return cel.ListType(cel.DynType)
	case "items", "":
		return cel.MapType(cel.StringType, cel.DynType)
	}
	return cel.DynType
}

// resolveVariable returns the variable that the names at the beginning of an expression mean, and how many of them
// are its own: steps.fetch.output.files has three. test is a field that has() asks for behind them, or "".
// A text instead says what is wrong.
func (p *parser) resolveVariable(at exprContext, names []string, test string) (v *variable, consumed int, problem string) {
	switch {
	case at.triggerVariable != "" && names[0] == at.triggerVariable:
		return p.internVariable(at.triggerVariable, variable{root: triggerPayloadRoot, typ: cel.DynType}), 1, ""
	case at.triggerVariable != "" && at.step == nil:
		return nil, 0, "only " + at.triggerVariable + " is known here" + textutil.DidYouMean(names[0], []string{at.triggerVariable})
	}
	switch names[0] {
	case "input":
		return p.resolveInput(names, test)
	case "steps":
		return p.resolveStep(at, names, test)
	case "run":
		return p.resolveRun(at, names)
	case "item", "index":
		loop, repeated := at.hasItem, false
		for s := at.step; s != nil && !loop; s = s.definition.enclosingLoopStep {
			if o := s.definition.enclosingLoopStep; o != nil {
				loop, repeated = o.loop != nil, repeated || o.loop == nil
			}
		}
		switch {
		case names[0] == "item" && loop:
			return p.internVariable("item", variable{root: itemRoot, typ: cel.DynType}), 1, ""
		case names[0] == "index" && (loop || repeated):
			return p.internVariable("index", variable{root: indexRoot, typ: cel.IntType}), 1, ""
		}
		return nil, 0, names[0] + " is only known in a step with foreach or agents, and in its steps"
	case "output":
		if !at.hasOutput {
			return nil, 0, "output is only known in repeat and compensate; the output of another step is steps.ID.output"
		}
		return p.internVariable("output", variable{root: outputRoot, typ: cel.DynType}), 1, ""
	}
	known := []string{"input", "steps", "run", "item", "index", "output"}
	if s := p.stepsByID[names[0]]; s != nil {
		return nil, 0, "there is no \"" + names[0] + "\"; what the step has given is steps." + names[0] + ".output"
	}
	if p.input.hasField(names[0]) {
		return nil, 0, "there is no \"" + names[0] + "\"; that of the input is input." + names[0]
	}
	return nil, 0, "there is no \"" + names[0] + "\"" + textutil.DidYouMean(names[0], known)
}

// internVariable keeps each variable once: they are compared by address.
func (p *parser) internVariable(name string, v variable) *variable {
	if known := p.variables[name]; known != nil {
		return known
	}
	p.variables[name] = &v
	return &v
}

func (p *parser) resolveInput(names []string, test string) (*variable, int, string) {
	field := test
	if len(names) > 1 {
		field = names[1]
	}
	if field != "" && p.input != nil && p.input.rejectsUnknownFields && !p.input.hasField(field) {
		if len(p.input.fieldNames) == 0 {
			return nil, 0, "the workflow has no input; declare " + field + " under input"
		}
		hint := textutil.DidYouMean(field, p.input.fieldNames)
		if hint == "" {
			hint = "; it has " + strings.Join(p.input.fieldNames, ", ")
		}
		return nil, 0, "the input has no \"" + field + "\"" + hint
	}
	if len(names) == 1 {
		return p.internVariable("input", variable{typ: stepOrRunFieldType("")}), 1, ""
	}
	return p.internVariable("input."+field, variable{fieldName: field, typ: p.input.fieldType(field)}), 2, ""
}

func (p *parser) resolveStep(at exprContext, names []string, test string) (*variable, int, string) {
	if len(names) == 1 {
		return nil, 0, "name the step: steps.ID.output"
	}
	id := names[1]
	s := p.stepsByID[id]
	if s == nil {
		known := make([]string, 0, len(p.allSteps))
		for _, x := range p.allSteps {
			known = append(known, x.id)
		}
		return nil, 0, "there is no step \"" + id + "\"" + textutil.DidYouMean(id, known)
	}
	p.spendOrAbort(10)
	if problem := whyStepNotReferenceable(at, s, p.budget); problem != "" {
		return nil, 0, problem
	}
	field := test
	if len(names) > 2 {
		field = names[2]
	}
	loop := s.loop != nil
	switch {
	case field == "":
		return nil, 0, "name what of the step: steps." + id + ".output"
	case field != "output" && field != "outputs" && field != "state" && field != "error" && field != "items":
		return nil, 0, "a step has no \"" + field + "\"" + firstNonEmpty(textutil.DidYouMean(field, stepFields), "; it has "+strings.Join(stepFields, ", ")+"; what it has given is steps."+id+".output."+field)
	case loop && field == "output":
		return nil, 0, "the step is done for many items: steps." + id + ".outputs is the list of what they have given"
	case !loop && (field == "outputs" || field == "items"):
		return nil, 0, "the step is done once: what it has given is steps." + id + ".output"
	case len(names) == 2:
		return p.internVariable("steps."+id, variable{root: stepRoot, step: s, typ: stepOrRunFieldType("")}), 2, ""
	}
	v := variable{root: stepRoot, step: s, stepField: field, typ: stepOrRunFieldType(field)}
	if s.outputSchema == nil || field != "output" && field != "outputs" {
		return p.internVariable("steps."+id+"."+field, v), 3, ""
	}
	v.typ = s.outputSchema.typ
	if field == "outputs" {
		v.typ = cel.ListType(v.typ)
	} else if len(names) > 3 {
		if s.outputSchema.rejectsUnknownFields && !s.outputSchema.hasField(names[3]) {
			return nil, 0, "the step returns no \"" + names[3] + "\"" + firstNonEmpty(textutil.DidYouMean(names[3], s.outputSchema.fieldNames), "; it returns "+strings.Join(s.outputSchema.fieldNames, ", "))
		}
		v.fieldName, v.typ = names[3], s.outputSchema.fieldType(names[3])
		return p.internVariable("steps."+id+".output."+v.fieldName, v), 4, ""
	}
	return p.internVariable("steps."+id+"."+field, v), 3, ""
}

func (p *parser) resolveRun(at exprContext, names []string) (*variable, int, string) {
	if len(names) == 1 {
		return nil, 0, "name what of the run: run." + strings.Join(runFields, ", run.")
	}
	field := names[1]
	switch {
	case at.beforeStart:
		return nil, 0, "the run has not begun here: only input is known"
	case field != "id" && field != "workflow" && field != "version" && field != "state" && field != "error" && field != "started_at":
		return nil, 0, "a run has no \"" + field + "\"" + firstNonEmpty(textutil.DidYouMean(field, runFields), "; it has "+strings.Join(runFields, ", "))
	case !at.afterAllSteps && (at.step == nil || !at.step.inFinally()) && (field == "state" || field == "error"):
		return nil, 0, "run." + field + " is only known in finally: before, the run is running"
	}
	return p.internVariable("run."+field, variable{root: runRoot, fieldName: field, typ: stepOrRunFieldType(field)}), 2, ""
}

func firstNonEmpty(a, b string) string {
	if a != "" {
		return a
	}
	return b
}
