package workflow

import (
	"cmp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// variableRoot identifies the part of a variable's name before the first dot, such as input or
// steps.
type variableRoot uint8

const (
	inputRoot variableRoot = iota
	stepRoot
	itemRoot
	indexRoot
	previousRoot
	errorRoot
	runRoot
	outputRoot
	triggerPayloadRoot // the "event" or "body" variable
	headersRoot
	agentRoot
	batchRoot
)

// variable is a value that expressions can reference, such as input.version, steps.fetch.output or
// item.
type variable struct {
	root variableRoot
	// fieldName selects one field of the input, of the "run" variable, or of a step output that has
	// a schema. It is "" if the variable refers to the whole value.
	fieldName string
	// step is the referenced step. stepField is its referenced field, or "" for the whole step.
	step      *step
	stepField string
	typ       *cel.Type
}

// exprContext describes where an expression appears, which determines the variables that it can
// reference.
type exprContext struct {
	// step is the step that contains the expression, or nil for a top-level field of the workflow.
	step *step
	// triggerVariable is the name of the variable that holds a trigger's data: "event" or "body".
	// It is empty if the expression can use neither. An expression in a trigger can use only this
	// variable. If the variable is "body", the expression can also use "headers".
	triggerVariable string
	// beforeStart is set if the expression is evaluated before the run starts. At that point, only
	// the input is available.
	beforeStart bool
	// inOwnLoop is set if the expression belongs to a loop step and is evaluated once per item or
	// repetition of that step.
	//
	// hasOutput is set if the expression can read its own step's output, as in "repeat.until" and
	// "compensate".
	inOwnLoop, hasOutput bool
	// inCompensation is set if the expression is inside a "compensate" field. inCatch is set if the
	// expression is the "if" condition of a catch handler.
	inCompensation, inCatch bool
	// afterAllSteps is set if the expression is in the workflow's "output" field. Such an
	// expression can also reference run.state and run.error.
	afterAllSteps bool
	// inCommand is set if the expression belongs to a job or call whose payload has an "argv"
	// field. See queueShellCheck.
	inCommand bool
}

// The fields of steps and runs that expressions can reference.
var (
	stepFields = []string{"output", "outputs", "state", "error", "items", "agents"}
	runFields  = []string{"id", "workflow", "version", "state", "error", "started_at", "schedule", "scheduled_at"}
)

// stepOrRunFieldType returns the CEL type of a field of a step or run.
func stepOrRunFieldType(field string) *cel.Type {
	switch field {
	case "state", "workflow", "schedule":
		return cel.StringType
	case "id", "version":
		return cel.IntType
	case "started_at", "scheduled_at":
		return cel.TimestampType
	case "outputs":
		return cel.ListType(cel.DynType)
	case "items", "agents", "":
		return cel.MapType(cel.StringType, cel.DynType)
	}
	return cel.DynType
}

// resolveVariable finds the variable that a dotted path refers to. It returns the variable and the
// number of leading names that identify it. For example, in steps.fetch.output.files, the first
// three names normally identify the variable, and "files" is a field of its value. If the path is
// invalid, the last result is an error message.
//
// If the path is inside has(), testedField is the field that has() checks. Otherwise, it is "".
func (p *parser) resolveVariable(site exprContext, names []string, testedField string) (v *variable, consumed int, problem string) {
	switch {
	case site.triggerVariable != "" && names[0] == site.triggerVariable:
		return p.internVariable(site.triggerVariable, variable{root: triggerPayloadRoot, typ: cel.DynType}), 1, ""
	case site.triggerVariable == "body" && names[0] == "headers":
		return p.internVariable("headers", variable{root: headersRoot, typ: cel.DynType}), 1, ""
	case site.triggerVariable == "body":
		return nil, 0, "only body and headers are available in this trigger" + textutil.DidYouMean(names[0], []string{"body", "headers"})
	case site.triggerVariable != "" && site.step == nil:
		return nil, 0, "only " + site.triggerVariable + " is available in this trigger" +
			textutil.DidYouMean(names[0], []string{site.triggerVariable})
	}

	switch names[0] {
	case "input":
		return p.resolveInput(names, testedField)
	case "steps":
		return p.resolveStep(site, names, testedField)
	case "run":
		return p.resolveRun(site, names)
	case "item", "index", "previous":
		return p.resolveLoopVariable(site, names[0])
	case "agent":
		// Any workflow can run as the child of an agents step, so only a run can tell whether there is an agent.
		if site.beforeStart {
			return nil, 0, "only input is available here, because this value is computed before the run starts"
		}
		if len(names) > 1 && names[1] != "id" && names[1] != "labels" {
			return nil, 0, "unknown agent field \"" + names[1] + "\"; use agent.id or agent.labels"
		}
		return p.internVariable("agent", variable{root: agentRoot, typ: cel.DynType}), 1, ""
	case "batch":
		if enclosingGateOwner(site.step) == nil {
			return nil, 0, `batch is only available in the "between" steps of an agents step`
		}
		return p.internVariable("batch", variable{root: batchRoot, typ: cel.DynType}), 1, ""
	case "error":
		if !site.inCatch && enclosingCatchOwner(site.step) == nil {
			return nil, 0, `error is only available in a "catch" handler; for another step's error, use steps.ID.error`
		}
		return p.internVariable("error", variable{root: errorRoot, typ: cel.DynType}), 1, ""
	case "output":
		if !site.hasOutput {
			return nil, 0, `output is only available in "repeat" and "compensate"; for another step's output, use steps.ID.output`
		}
		return p.internVariable("output", variable{root: outputRoot, typ: cel.DynType}), 1, ""
	}

	known := []string{"input", "steps", "run", "item", "index", "previous", "output", "error", "agent", "batch"}
	if s := p.stepsByID[names[0]]; s != nil {
		return nil, 0, "unknown variable \"" + names[0] + "\"; for the output of that step, use steps." + names[0] + ".output"
	}
	if p.input.hasField(names[0]) {
		return nil, 0, "unknown variable \"" + names[0] + "\"; for that input field, use input." + names[0]
	}
	return nil, 0, "unknown variable \"" + names[0] + "\"" + textutil.DidYouMean(names[0], known)
}

// definesVariable reports whether the loop of s provides the variable "item", "index" or "previous".
func (s *step) definesVariable(root variableRoot) bool {
	if s.loop != nil {
		return root != previousRoot
	}
	return s.repeat != nil && root != itemRoot
}

// enclosingBodyFor returns the innermost loop body whose loop provides the given variable. It
// searches outward, starting with d itself, and returns nil if there is none.
func (d *Definition) enclosingBodyFor(root variableRoot) *Definition {
	for ; d.isLoopBody(); d = d.enclosingLoopStep.definition {
		if d.enclosingLoopStep.definesVariable(root) {
			return d
		}
	}
	return nil
}

// enclosingCatchOwner finds the innermost catch handler that contains s, and returns the step that the
// handler belongs to. It returns nil if s is not in a catch handler.
func enclosingCatchOwner(s *step) *step {
	for ; s != nil; s = s.enclosingStep() {
		if s.stage() == catchStage {
			return s.parentGroup
		}
	}
	return nil
}

// resolveLoopVariable resolves "item", "index" or "previous". The variable comes from the expression's own
// step if that has a suitable loop, and otherwise from the innermost enclosing loop that provides it.
func (p *parser) resolveLoopVariable(site exprContext, name string) (*variable, int, string) {
	v, loops := variable{root: itemRoot, typ: cel.DynType}, `"foreach" or "agents"`
	switch name {
	case "index":
		v, loops = variable{root: indexRoot, typ: cel.IntType}, `"foreach", "agents" or "repeat"`
	case "previous":
		v.root = previousRoot
		loops = `"repeat"`
	}

	switch {
	case site.step != nil && site.inOwnLoop && site.step.definesVariable(v.root):
		if site.inCompensation && v.root == previousRoot {
			return nil, 0, `previous is not available in the "compensate" field of a repeated step; use output`
		}
	case site.step != nil && site.step.definition.enclosingBodyFor(v.root) != nil:
		body := site.step.definition.enclosingBodyFor(v.root)
		body.readsPrevious = body.readsPrevious || v.root == previousRoot
	default:
		return nil, 0, name + " is only available in a step with " + loops + ", or in its nested steps"
	}
	return p.internVariable(name, v), 1, ""
}

// internVariable returns the shared instance of the named variable. Variables are compared by
// pointer, so all references to a variable must use the same instance.
func (p *parser) internVariable(name string, v variable) *variable {
	if known := p.variables[name]; known != nil {
		return known
	}
	p.variables[name] = &v
	return &v
}

func (p *parser) resolveInput(names []string, testedField string) (*variable, int, string) {
	field := testedField
	if len(names) > 1 {
		field = names[1]
	}

	if field != "" && p.input.forbids(field) {
		if len(p.input.fieldNames) == 0 {
			return nil, 0, "the workflow declares no input fields; add " + field + ` under "input"`
		}
		hint := textutil.DidYouMean(field, p.input.fieldNames)
		if hint == "" {
			hint = "; declared fields: " + strings.Join(p.input.fieldNames, ", ")
		}
		return nil, 0, "unknown input field \"" + field + "\"" + hint
	}

	if len(names) == 1 {
		typ := cel.DynType // the input can be any value, unless its schema requires an object
		if p.input != nil && p.input.typ.Kind() == cel.MapKind {
			typ = p.input.typ
		}
		return p.internVariable("input", variable{typ: typ}), 1, ""
	}
	return p.internVariable("input."+field, variable{fieldName: field, typ: p.input.fieldType(field)}), 2, ""
}

func (p *parser) resolveStep(site exprContext, names []string, testedField string) (*variable, int, string) {
	if len(names) == 1 {
		return nil, 0, "steps must be followed by a step ID, as in steps.ID.output"
	}
	id := names[1]
	s := p.stepsByID[id]
	if s == nil {
		known := sliceutil.Map(p.allSteps, func(other *step) string { return other.id })
		return nil, 0, "unknown step \"" + id + "\"" + textutil.DidYouMean(id, known)
	}

	p.spendOrAbort(10)
	if problem := whyStepNotReferenceable(site, s, p.budget); problem != "" {
		return nil, 0, problem
	}

	field := testedField
	if len(names) > 2 {
		field = names[2]
	}
	isLoop := s.loop != nil
	switch {
	case field == "":
		return nil, 0, "the step ID must be followed by a field, as in steps." + id + ".output"
	case field == "agents" && !s.runsPerAgent():
		return nil, 0, "the step has no agents field; use steps." + id + ".output or steps." + id + ".outputs"
	case !slices.Contains(stepFields, field):
		hint := cmp.Or(textutil.DidYouMean(field, stepFields),
			"; valid fields: "+strings.Join(stepFields, ", ")+"; for a field of the step's output, use steps."+id+".output."+field)
		return nil, 0, "unknown step field \"" + field + "\"" + hint
	case isLoop && field == "output":
		return nil, 0, "the step runs once per item, so it has no single output; use steps." + id + ".outputs for the list of outputs"
	case !isLoop && (field == "outputs" || field == "items"):
		return nil, 0, "the step has no items, because it does not use foreach or agents; use steps." + id + ".output"
	case len(names) == 2:
		return p.internVariable("steps."+id, variable{root: stepRoot, step: s, typ: stepOrRunFieldType("")}), 2, ""
	}

	v := variable{root: stepRoot, step: s, stepField: field, typ: stepOrRunFieldType(field)}
	// If the step has catch handlers, don't use its "returns" schema as the output type. A
	// handler's output replaces the step's output and does not have to match the schema.
	if s.outputSchema == nil || len(s.catches) > 0 || !strings.HasPrefix(field, "output") {
		return p.internVariable("steps."+id+"."+field, v), 3, ""
	}

	v.typ = s.outputSchema.typ
	if field == "outputs" {
		v.typ = cel.ListType(v.typ)
	} else if len(names) > 3 {
		if s.outputSchema.forbids(names[3]) {
			declared := s.outputSchema.fieldNames
			hint := cmp.Or(textutil.DidYouMean(names[3], declared), "; declared fields: "+strings.Join(declared, ", "))
			return nil, 0, "the step's \"returns\" schema has no field \"" + names[3] + "\"" + hint
		}
		v.fieldName = names[3]
		v.typ = s.outputSchema.fieldType(names[3])
		return p.internVariable("steps."+id+".output."+v.fieldName, v), 4, ""
	}
	return p.internVariable("steps."+id+"."+field, v), 3, ""
}

func (p *parser) resolveRun(site exprContext, names []string) (*variable, int, string) {
	if len(names) == 1 {
		return nil, 0, "run must be followed by a field; use one of run." + strings.Join(runFields, ", run.")
	}

	field := names[1]
	switch {
	case site.beforeStart:
		return nil, 0, "only input is available here, because this value is computed before the run starts"
	case !slices.Contains(runFields, field):
		hint := cmp.Or(textutil.DidYouMean(field, runFields), "; valid fields: "+strings.Join(runFields, ", "))
		return nil, 0, "unknown run field \"" + field + "\"" + hint
	case site.afterAllSteps, site.step != nil && site.step.inRunFinally: // every field is available
	case field == "state" || field == "error":
		return nil, 0, "run." + field + " is only available in the workflow's finally steps and output"
	}
	return p.internVariable("run."+field, variable{
		root:      runRoot,
		fieldName: field,
		typ:       stepOrRunFieldType(field),
	}), 2, ""
}
