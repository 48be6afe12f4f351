package workflow

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// commonStepFields are the fields allowed in every type of step.
var commonStepFields = []string{"id", "name", "needs", "if", "catch", "finally", "on_error"}

// stepKind is a type of step, identified by its keyword.
type stepKind struct {
	keyword string
	// extraFields are allowed in addition to commonStepFields.
	extraFields []string
	read        func(p *parser, s *step, n, v *yaml.Node, path string) stepHandler
}

// stepKinds lists all step types. It is a function because a variable would cause an
// initialization cycle.
func stepKinds() []stepKind {
	work := []string{"with", "repeat", "compensate", "foreach", "limit", "tolerate", "returns", "agents", "pin"}
	return []stepKind{
		{"job", append([]string{allowShellField}, work...), (*parser).readJob},
		{"workflow", append([]string{"wait", "version", "timeout", "retry"}, work...), (*parser).readWorkflow},
		{
			"steps",
			[]string{"else", "timeout", "retry", "repeat", "foreach", "limit", "tolerate", "agents", "pin"},
			(*parser).readGroupOrLoopBody,
		},
		{"parallel", []string{"mode", "timeout"}, (*parser).readParallel},
		{"switch", []string{"timeout"}, (*parser).readSwitch},
		{"delay", nil, (*parser).readDelay},
		{"until", nil, (*parser).readUntil},
		{"wait", nil, (*parser).readWait},
		{"approval", nil, (*parser).readApproval},
		{
			"call",
			[]string{"with", allowShellField, "agents", "timeout", "retry", "repeat", "compensate", "returns", "pin"},
			(*parser).readCall,
		},
		{"notify", []string{"timeout", "retry", "compensate"}, (*parser).readNotify},
		{"emit", nil, (*parser).readEmit},
		{"set", nil, (*parser).readSet},
		{"log", nil, (*parser).readLog},
		{"fail", nil, (*parser).readFail},
		{"succeed", nil, (*parser).readSucceed},
	}
}

// StepKeywords returns the keywords of all step types.
func StepKeywords() (names []string) {
	for _, k := range stepKinds() {
		names = append(names, k.keyword)
	}
	return names
}

// kindOfStep returns the type of a step. A step must have exactly one type keyword. Otherwise,
// kindOfStep reports an error and returns nil.
func (p *parser) kindOfStep(n *yaml.Node, path string) *stepKind {
	var kind stepKind
	var found []string
	for _, k := range stepKinds() {
		// The keywords "wait" and "delay" normally name a step type. But "wait" is also an option
		// of a workflow step, and "delay" is an option of a job step. Do not count such an option
		// as a second step type.
		optionOf := map[string]string{"wait": "workflow", "delay": "job"}[k.keyword]
		isOption := optionOf != "" && mappingValue(n, optionOf) != nil
		if !isOption && mappingValue(n, k.keyword) != nil {
			kind = k
			found = append(found, k.keyword)
		}
	}

	switch len(found) {
	case 0:
		names := StepKeywords()
		// The type keyword may be misspelled, so look for a field that resembles one.
		for key := range mappingFields(n) {
			if slices.Contains(commonStepFields, key.Value) {
				continue
			}
			word := cmp.Or(fieldForSynonym(key.Value, names), key.Value)
			if hint := textutil.DidYouMean(word, names); hint != "" {
				p.errorf(key, path, "unknown step type %q%s", key.Value, hint)
				return nil
			}
		}
		p.errorf(n, path, "the step has no type; add one of these fields: %s", strings.Join(names, ", "))
		return nil
	case 1:
		return &kind
	}
	p.errorf(n, path, "the step has more than one type (%s); split it into separate steps", strings.Join(found, " and "))
	return nil
}

// readStepList parses a list of steps. It generates an ID for each step that has none, from the
// step's type, the position of the list and the step's 1-based number. For example, if position is
// "2", a wait step in third place gets the ID wait_2_3. If position is empty, the ID is wait_3.
func (p *parser) readStepList(n *yaml.Node, path, position string) branch {
	list := branch{sequential: true}
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		p.errorf(n, path, "%s must be a list of at least one step", path)
		return list
	}

	p.stepNestingDepth++
	if p.stepNestingDepth > MaxNesting {
		if p.stepNestingDepth == MaxNesting+1 {
			p.errorf(n, path, "steps are nested more than %d levels deep; move the inner steps to a separate workflow", MaxNesting)
		}
		p.stepNestingDepth--
		return list
	}

	for i, node := range n.Content {
		ownPosition := strconv.Itoa(i + 1)
		if position != "" {
			ownPosition = position + "_" + ownPosition
		}
		if s := p.readStep(node, indexPath(path, i), ownPosition); s != nil {
			s.listIndex = len(list.steps)
			list.steps = append(list.steps, s)
			if mappingValue(node, "needs") != nil {
				list.sequential = false
			}
		}
	}
	p.stepNestingDepth--
	return list
}

// linkStepsAndNeeds links each step in list to its containing list and its parent group. It also
// resolves the steps' dependencies. Each step keeps a pointer to list, so do not copy or move list
// afterward.
func (p *parser) linkStepsAndNeeds(list *branch, parent *step, branchIndex int, nodes *yaml.Node) {
	for _, s := range list.steps {
		s.containingList = list
		s.parentGroup = parent
		s.branchIndex = branchIndex
	}
	if nodes == nil || nodes.Kind != yaml.SequenceNode {
		return
	}

	byID := make(map[string]*step, len(list.steps))
	for _, s := range list.steps {
		byID[s.id] = s
	}
	for i, s := range list.steps {
		if i < len(nodes.Content) {
			p.resolveNeeds(list, s, byID, nodes.Content[i])
		}
	}

	p.sortByNeeds(list, nodes)
	p.checkUnreachable(list, nodes)
}

const maxIDLength = 64

var idPattern = lazyregexp.New(fmt.Sprintf(`^[a-zA-Z_][a-zA-Z0-9_]{0,%d}$`, maxIDLength-1))

// shortenID replaces the end of a generated ID with a hash if the ID is too long. A generated ID
// contains the ID of the enclosing step, so it grows with each level of nesting.
func shortenID(id string) string {
	if len(id) <= maxIDLength {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	suffix := fmt.Sprintf("_%x", sum[:6])
	return id[:maxIDLength-len(suffix)] + suffix
}

// readStep parses one step. It returns nil if n is not a step or the workflow has too many steps.
func (p *parser) readStep(n *yaml.Node, path, defaultID string) *step {
	if n.Kind != yaml.MappingNode {
		p.errorf(n, path, "a step must be an object, not %s", nodeTypeName(n))
		return nil
	}

	p.spendOrAbort(50 + len(n.Content))
	kind := p.kindOfStep(n, path)
	if kind == nil {
		return nil
	}

	if len(p.allSteps) >= MaxSteps {
		if len(p.allSteps) == MaxSteps {
			p.errorf(n, path, "the workflow has more than %d steps; split it into several workflows", MaxSteps)
			p.allSteps = append(p.allSteps, nil) // marks the limit as reported
		}
		return nil
	}

	s := &step{
		kind:              kind.keyword,
		definition:        p.currentDef,
		indexInDefinition: len(p.currentDef.steps),
		inFinally:         p.inFinally,
		inRunFinally:      p.inRunFinally,
		inGate:            p.inGate,
	}

	s.id = p.readID(n, path, shortenID(kind.keyword+"_"+defaultID))
	p.stepsByID[s.id] = s
	p.stepAndFieldNameCount++
	p.allSteps = append(p.allSteps, s)
	p.currentDef.steps = append(p.currentDef.steps, s)

	p.readStepFields(s, kind, n, path)
	return s
}

// readStepFields parses all fields of a step except its ID and needs.
func (p *parser) readStepFields(s *step, kind *stepKind, n *yaml.Node, path string) {
	known := slices.Concat([]string{kind.keyword}, kind.extraFields, commonStepFields)
	if kind.keyword != "job" { // readSubmission validates the other fields of a job step
		p.rejectUnknownFields(n, path, "this "+kind.keyword+" step", known)
	}

	p.readStepOptions(s, n, path)
	p.readLoop(s, n, path)
	if v := mappingValue(n, "repeat"); v != nil {
		s.repeat = p.readRepeat(s, v, joinPath(path, "repeat"))
	}
	if s.loop != nil && s.maxAttempts > 0 {
		p.errorf(mappingValue(n, "retry"), joinPath(path, "retry"), `"retry" cannot be combined with "foreach" or "agents" on a %s step; `+
			`to retry each item, move the loop to an enclosing "steps" group`, s.kind)
	}
	if s.inGate && s.kind == "succeed" {
		p.errorf(n, path, `a step in "between" cannot end the run with succeed; use fail to stop the rollout`)
	}

	outer := p.unpinned
	s.unpinned = p.readUnpinned(s, n, path)
	s.inUnpinnedGroup = outer
	p.unpinned = s.unpinned // for the nested steps, but not for the catch handlers and finally steps
	s.handler = kind.read(p, s, n, mappingValue(n, kind.keyword), path)
	p.unpinned = outer

	if v := mappingValue(n, "compensate"); v != nil {
		p.readCompensation(s, v, joinPath(path, "compensate"))
	}
	if v := mappingValue(n, "catch"); v != nil {
		p.readCatch(s, v, joinPath(path, "catch"))
	}
	if v := mappingValue(n, "finally"); v != nil {
		p.readStepFinally(s, v, joinPath(path, "finally"))
	}
}

// readStepOptions parses the fields of a step that do not depend on each other.
func (p *parser) readStepOptions(s *step, n *yaml.Node, path string) {
	for key, v := range mappingFields(n) {
		name, path := key.Value, joinPath(path, key.Value)
		switch {
		case name == "name":
			s.displayName = p.readString(v, path)
		case name == "on_error":
			s.continueOnError = p.readEnum(v, path, name, "fail", "continue") == 1
		case name == "if":
			s.condition = p.readRequiredExpression(v, exprContext{step: s}, path, name, cel.BoolType)
		case name == "returns":
			s.outputSchema = p.readInputSchema(v, path, true)
		case s.kind == "job": // a job has its own timeout and retry policy
		case name == "timeout":
			s.timeout = p.readDuration(v, path)
		case name == "retry":
			p.readRetry(s, v, path)
		}
	}
}

// readUnpinned parses the "pin" field of a step. The default is inherited from the enclosing group.
func (p *parser) readUnpinned(s *step, n *yaml.Node, path string) bool {
	v := mappingValue(n, "pin")
	switch {
	case v == nil:
		return p.unpinned && !s.runsPerAgent()
	case s.runsPerAgent():
		p.errorf(v, joinPath(path, "pin"), `"pin" cannot be combined with "agents"; set it on a nested step or on an enclosing group`)
	}
	return !p.readBool(v, joinPath(path, "pin"))
}

// readID validates and returns the ID of a step, or defaultID if the step has no id field.
func (p *parser) readID(n *yaml.Node, path, defaultID string) string {
	v, id := mappingValue(n, "id"), defaultID
	location := n
	if v != nil {
		id, location = p.readString(v, joinPath(path, "id")), v
	}

	switch {
	case strings.Contains(id, "-") && idPattern().MatchString(strings.ReplaceAll(id, "-", "_")):
		p.errorf(location, path, "step ID %q cannot contain a hyphen, because expressions read it as a minus sign; use %s", id, strings.ReplaceAll(id, "-", "_"))
	case !idPattern().MatchString(id), slices.Contains(celReservedWords, id):
		p.errorf(location, path, "step ID %q must have 1 to 64 letters, digits or underscores, and cannot start with a digit or be a reserved word", id)
	case p.stepsByID[id] != nil:
		p.errorf(location, path, "duplicate step ID %q; give each step a unique ID", id)
	}
	return id
}

func (p *parser) readRetry(s *step, n *yaml.Node, path string) {
	s.maxAttempts = job.DefaultMaxAttempts
	known := []string{"max_attempts", "backoff", "initial", "max", "multiplier", "delays", "on", "except"}
	p.forEachField(n, path, "retry", known, func(name string, v *yaml.Node, path string) {
		switch name {
		case "max_attempts":
			s.maxAttempts = p.readInt(v, path, job.MaxAttempts)
		case "backoff":
			backoffs := []job.Backoff{job.BackoffExponential, job.BackoffLinear, job.BackoffFixed, job.BackoffList}
			s.retryPolicy.Backoff = backoffs[p.readEnum(v, path, "backoff", "exponential", "linear", "fixed", "list")]
		case "initial":
			s.retryPolicy.Initial = p.readDuration(v, path)
		case "max":
			s.retryPolicy.Max = p.readDuration(v, path)
		case "multiplier":
			s.retryPolicy.Multiplier = p.readMultiplier(v, path)
		case "on":
			s.retryPolicy.On = p.readErrorPatterns(v, path)
		case "except":
			s.retryPolicy.Except = p.readErrorPatterns(v, path)
		case "delays":
			for _, x := range v.Content {
				s.retryPolicy.Delays = append(s.retryPolicy.Delays, p.readDuration(x, path))
			}
		}
	})
}

func (p *parser) readMultiplier(n *yaml.Node, path string) float64 {
	if v, err := strconv.ParseFloat(n.Value, 64); err == nil && v >= 1 && v <= 100 {
		return v
	}
	p.errorf(n, path, "%s must be a number from 1 to 100", path)
	return 1
}

func (p *parser) readRepeat(s *step, n *yaml.Node, path string) *repeatSpec {
	repeat := &repeatSpec{maxTimes: 1000, delay: job.Second}
	at := exprContext{step: s, inOwnLoop: true, hasOutput: true}
	p.forEachField(n, path, "repeat", []string{"until", "initial", "delay", "max"}, func(name string, v *yaml.Node, path string) {
		switch name {
		case "until":
			repeat.untilCondition = p.readRequiredExpression(v, at, path, "until", cel.BoolType)
		case "initial":
			repeat.initial = p.readData(v, exprContext{step: s}, path)
		case "delay":
			// A repeat may have no delay, but readDuration rejects zero.
			repeat.delay = 0
			if v.Value != "0s" && v.Value != "0" {
				repeat.delay = p.readDuration(v, path)
			}
		case "max":
			repeat.maxTimes = p.readMaxRepetitions(v, path)
		}
	})

	if repeat.maxTimes == 0 {
		p.deferredChecks = append(p.deferredChecks, func() { p.checkUnlimitedRepeat(s, n, path) })
	} else if repeat.untilCondition == nil && n.Kind == yaml.MappingNode {
		p.errorf(n, path, "repeat requires an until condition, such as until: \"${{ output.ready }}\", or max: unlimited")
	}
	if s.loop != nil {
		p.errorf(n, path, `"repeat" cannot be combined with "foreach" or "agents"; nest this step in a "steps" group and repeat the group`)
	}
	return repeat
}

// readMaxRepetitions parses the "max" field of a repeat. It returns zero for "unlimited".
func (p *parser) readMaxRepetitions(n *yaml.Node, path string) int {
	const highest = 100_000
	if n.Value == "unlimited" {
		return 0
	}
	if v, err := strconv.Atoi(n.Value); err == nil && v >= 1 && v <= highest {
		return v
	}
	p.errorf(n, path, "%s must be an integer from 1 to %d, or unlimited", path, highest)
	return 1
}

// checkUnlimitedRepeat validates a step that repeats with "max: unlimited". The step must not be
// inside "finally", because it could not be cancelled there. It must also pause between
// repetitions, either with a delay of at least one second or with a nested step that waits.
func (p *parser) checkUnlimitedRepeat(s *step, n *yaml.Node, path string) {
	if s.inFinally {
		p.errorf(n, path, "a step in finally cannot have max: unlimited, because it cannot be cancelled; set max to a number")
	}
	body := s.loopBody()
	waits := s.repeat.delay >= job.Second || body != nil && body.containsWait()
	if !waits {
		p.errorf(mappingValue(n, "delay"), joinPath(path, "delay"), "with max: unlimited, the delay must be at least 1s, "+
			"unless the repeated steps include a wait, approval, delay or until step")
	}
}

// containsWait reports whether d has a waiting step, at any depth.
func (d *Definition) containsWait() bool {
	return slices.ContainsFunc(d.steps, func(s *step) bool {
		return s.isWaitStep() || s.loopBody() != nil && s.loopBody().containsWait()
	})
}

// readLoop parses the foreach or agents field of a step, and the related options.
func (p *parser) readLoop(s *step, n *yaml.Node, path string) {
	foreach, agents := mappingValue(n, "foreach"), mappingValue(n, "agents")
	if s.kind == "call" {
		agents = nil // on a call step, "agents" selects whom to call and does not make a loop
	}
	if foreach == nil && agents == nil {
		for _, word := range []string{"limit", "tolerate"} {
			if v := mappingValue(n, word); v != nil {
				p.errorf(v, joinPath(path, word), `%q can only be used on a step with "foreach"`, word)
			}
		}
		return
	}

	loop := &loopSpec{maxParallel: 100}
	if foreach != nil && agents != nil {
		p.errorf(agents, joinPath(path, "agents"), `a step cannot have both "foreach" and "agents"`)
	}
	if foreach != nil {
		p.readForeach(s, loop, n, path)
		s.loop = loop
		return
	}

	// These options of "foreach" have equivalents inside the "agents" field.
	for _, field := range []struct{ name, instead string }{{"limit", "batch"}, {"tolerate", "tolerate"}} {
		if v := mappingValue(n, field.name); v != nil {
			p.errorf(v, joinPath(path, field.name), `%q can only be used on a step with "foreach"; use agents.%s instead`,
				field.name, field.instead)
		}
	}
	s.loop = loop
	p.readAgents(s, n, agents, path)
}

// readForeach parses the foreach field of the step n, and the related options, into loop.
func (p *parser) readForeach(s *step, loop *loopSpec, n *yaml.Node, path string) {
	items, itemsPath := mappingValue(n, "foreach"), joinPath(path, "foreach")
	site := exprContext{step: s}
	if items.Kind == yaml.SequenceNode {
		loop.items = p.readData(items, site, itemsPath)
	} else if e := p.readRequiredExpression(items, site, itemsPath, "foreach", cel.ListType(cel.DynType)); e != nil {
		loop.items = &template{parts: []templatePart{{expr: e}}}
	}

	if v := mappingValue(n, "limit"); v != nil {
		loop.maxParallel = int64(p.readInt(v, joinPath(path, "limit"), 10_000))
	}
	if v := mappingValue(n, "tolerate"); v != nil {
		loop.toleratedFailures = p.readCountOrPercent(v, joinPath(path, "tolerate"))
	}
}
