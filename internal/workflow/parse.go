package workflow

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	expr "github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/internal/schema"
	"github.com/orrery-io/orrery/internal/textutil"
	"go.yaml.in/yaml/v3"
)

// parser reads one definition.
type parser struct {
	*source
	o    Options
	base *expr.Env
	// top is the whole workflow, d the part at hand.
	top, d    *Definition
	input     *inputSchema
	steps     map[string]*step
	all       []*step
	variables map[string]*variable
	pending   []*pendingExpression
	programs  map[string]*celProgram
	// schemas has the compiled schemas by their text.
	schemas map[string]*schema.Schema
	// defaults are the fields that all jobs have unless they say otherwise.
	defaults *yaml.Node
	nesting  int
	// bodies are the definitions of what is done again and again, outer ones first. last means that
	// what is read belongs to what is done last.
	bodies         []*Definition
	inFinally      bool
	deferredChecks []func() // what is looked at when all steps are known
}

// topFields are those of a definition.
var topFields = []string{
	"workflow", "description", "input", "output", "timeout", "retention", "concurrency", "on_failure", "defaults", "triggers", "steps", "finally",
}

// Parse reads a definition in YAML or JSON. One with problems is nil.
func Parse(text []byte, o Options) (*Definition, []api.WorkflowProblem) {
	return ParseContext(context.Background(), text, o)
}

// ParseContext is like Parse, but stops with a problem when ctx is canceled.
func ParseContext(ctx context.Context, text []byte, o Options) (_ *Definition, problems []api.WorkflowProblem) {
	if o.ParseSubmission == nil {
		o.ParseSubmission = ParseSubmission
	}
	src, top := readSource(text)
	if top == nil {
		return nil, src.sortedProblems()
	}
	base, err := baseCELEnv()
	if err != nil {
		src.addProblem(1, 1, "", "expressions can't be used: %v", err) // a test would see it
		return nil, src.sortedProblems()
	}
	src.budget = budget.New(ctx, maxParseSteps)
	defer func() {
		switch x := recover().(type) {
		case nil:
		case parseAborted:
			problems = src.aborted()
		default:
			panic(x)
		}
	}()
	p := &parser{
		source: src, o: o, base: base, steps: make(map[string]*step), variables: make(map[string]*variable),
		programs: make(map[string]*celProgram), schemas: make(map[string]*schema.Schema),
	}
	d := &Definition{byID: p.steps}
	p.top, p.d = d, d
	p.readDefinition(top)
	for _, f := range p.deferredChecks {
		f()
	}
	if len(p.all) <= MaxSteps { // otherwise steps are missing that expressions name
		p.finish()
	}
	if len(p.problems) > 0 {
		return nil, p.sortedProblems()
	}
	for _, body := range slices.Backward(p.bodies) {
		body.finalize()
	}
	d.finalize()
	d.size = definitionBytes + 2*len(text) + parsedBytesPerStep*src.budget.Used()
	return d, nil
}

// finalize adds the steps that undo others, and puts all into their order. Those within it are complete.
func (d *Definition) finalize() {
	for _, s := range d.steps {
		switch a := s.handler.(type) {
		case *callStep, *notifyStep:
			d.hasActions = true
		case *jobStep:
			d.hasActions = d.hasActions || s.loop != nil && s.loop.perAgent
		case *waitStep:
			d.hasActions = d.hasActions || a.event != nil
		}
		if s.compensation == nil {
			s.addChildCompensation()
		}
		if u := s.compensation; u != nil {
			u.index = len(d.steps)
			d.steps = append(d.steps, u)
			d.byID[u.id] = u
			d.hasCompensation = true
		}
	}
	d.sortSteps()
}

func (p *parser) readDefinition(n *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		p.errorf(n, "", "a workflow must be an object with workflow: NAME and steps, not %s", nodeTypeName(n))
		return
	}
	if in := lookup(n, "input"); in != nil { // the steps name it
		p.input = p.readInput(in, "input", false)
		p.top.input = p.input
	}
	p.defaults = lookup(n, "defaults")
	d := p.top
	anywhere, begin := exprContext{afterAllSteps: true}, exprContext{beforeStart: true}
	p.forEachField(n, "", "a workflow", topFields, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "workflow":
			d.Name = p.text(v, path)
			if wrong := job.ValidateName(d.Name); wrong != "" {
				p.errorf(v, path, "the name of the workflow %s", wrong)
			}
		case "description":
			d.Description = p.text(v, path)
		case "output":
			d.output = p.readTemplate(v, anywhere, path)
		case "timeout":
			d.Timeout = p.duration(v, path)
		case "retention":
			d.Retention = p.duration(v, path)
		case "concurrency":
			p.readConcurrency(v, path, begin)
		case "on_failure":
			d.onFailure = failurePolicy(p.enum(v, path, "on_failure", "stop", "continue", "compensate"))
		case "defaults":
			p.checkDefaults(v, path)
		case "triggers":
			p.readTriggers(v, path)
		case "steps":
			d.main = p.readStepList(v, path, "")
			p.linkSteps(&d.main, nil, 0, v)
		case "finally":
			p.inFinally = true
			d.finally = p.readStepList(v, path, "finally")
			p.inFinally = false
			p.linkSteps(&d.finally, nil, 0, v)
		}
		return true
	})
	if d.Name == "" && lookup(n, "workflow") == nil {
		p.errorf(n, "workflow", "the workflow has no name; begin with workflow: NAME")
	}
	if lookup(n, "steps") == nil {
		p.errorf(n, "steps", "the workflow has no steps")
	}
}

// finish compiles the expressions, and puts the steps into their order.
func (p *parser) finish() {
	for _, e := range p.pending {
		p.compile(e)
	}
	variables := make(map[string]*cel.Type, len(p.variables))
	for name, v := range p.variables {
		variables[name] = v.typ
	}
	var env *expr.Env
	for _, e := range p.pending {
		if e.code == nil || e.code.invalid {
			continue
		}
		if env == nil {
			var err error
			if env, err = p.base.With(variables); err != nil {
				p.errorAt(e, 0, 0, "expressions can't be used: %v", err)
				return
			}
		}
		p.typeCheck(env, e)
	}
}

// text reads a value that is text, or a number meant as such.
func (s *source) text(n *yaml.Node, path string) string {
	if n.Kind != yaml.ScalarNode || n.Tag == "!!null" {
		s.errorf(n, path, "%s must be text, not %s", path, nodeTypeName(n))
		return ""
	}
	if strings.Contains(n.Value, "${{") {
		s.errorf(n, path, "%s can't be computed: it is read when the workflow is stored", path)
	}
	return n.Value
}

func (s *source) duration(n *yaml.Node, path string) job.Duration {
	text := s.text(n, path)
	if text == "" {
		return 0
	}
	d, err := job.ParseDuration(text)
	if err != nil || d == 0 {
		s.errorf(n, path, "%s must be a duration such as 30s, 1h30m or 7d, not %q", path, text)
	}
	return d
}

func (s *source) boolean(n *yaml.Node, path string) bool {
	var yes bool
	if n.Kind != yaml.ScalarNode || n.Tag != "!!bool" || n.Decode(&yes) != nil {
		s.errorf(n, path, "%s must be true or false", path)
	}
	return yes
}

func (s *source) integer(n *yaml.Node, path string, most int) int {
	v, err := strconv.Atoi(n.Value)
	if n.Kind != yaml.ScalarNode || err != nil || v < 1 || v > most {
		s.errorf(n, path, "%s must be a whole number from 1 to %d", path, most)
		return 1
	}
	return v
}

// enum returns the place of a value among those that there are.
func (s *source) enum(n *yaml.Node, path, what string, words ...string) int {
	i := slices.Index(words, n.Value)
	if i < 0 {
		s.errorf(n, path, "%s must be %s, not %q%s", what, strings.Join(words, " or "), n.Value, textutil.DidYouMean(n.Value, words))
	}
	return max(i, 0)
}

// quantity reads a number or a percentage.
func (s *source) quantity(n *yaml.Node, path string) quantity {
	if before, ok := strings.CutSuffix(n.Value, "%"); ok {
		if f, err := strconv.ParseFloat(before, 64); err == nil && f >= 0 && f <= 100 {
			return quantity{percent: f}
		}
	} else if v, err := strconv.ParseInt(n.Value, 10, 64); err == nil && v >= 0 {
		return quantity{n: v}
	}
	s.errorf(n, path, "%s must be a number or a percentage, such as 3 or 5%%", path)
	return quantity{}
}

// readJSON reads a value without expressions.
func (p *parser) readJSON(n *yaml.Node, path string) (job.JSON, bool) {
	before := len(p.problems)
	t := p.readTemplate(n, exprContext{}, path)
	raw, ok := t.static()
	if !ok {
		p.errorf(n, path, "%s can't have expressions: it is read when the workflow is stored", path)
	}
	return raw, ok && len(p.problems) == before
}

// readConcurrency reads how many runs with the same key go on at once.
func (p *parser) readConcurrency(n *yaml.Node, path string, at exprContext) {
	c := &Concurrency{Limit: 1}
	p.forEachField(n, path, "concurrency", []string{"key", "limit", "when_full"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "key":
			p.top.key = p.readTemplate(v, at, path)
		case "limit":
			c.Limit = p.integer(v, path, 10_000)
		case "when_full":
			c.WhenFull = []job.WhenFull{job.QueueWhenFull, job.DropWhenFull, job.CancelOldest, job.KeepNewest}[p.enum(v, path, "when_full", "queue", "drop", "cancel_oldest", "keep_newest")]
		}
		return true
	})
	p.top.Concurrency = c
}

// ConcurrencyKey returns the key that a run with an input shares with others: the name of the workflow, unless the
// definition says another one. "" is none.
// The work is spent from b, which may be nil.
func (d *Definition) ConcurrencyKey(input job.JSON, b *budget.Budget) (string, *job.RunError) {
	if d.Concurrency == nil {
		return "", nil
	}
	if d.key == nil {
		return d.Name, nil
	}
	defer budget.AcquireForValue(len(input))()
	r := &job.Run{RunSpec: job.RunSpec{Workflow: d.Name, Input: input}}
	v := newRunView(d, r, nil)
	v.total = b
	text, wrong := d.key.renderText(&scope{runView: v})
	if wrong == nil && len(text) > job.MaxKeyBytes {
		wrong = evalErrorf("it has %d bytes; the limit is %d", len(text), job.MaxKeyBytes)
	}
	if wrong != nil {
		return "", &job.RunError{Kind: expressionErrorKind, Message: "the key of its concurrency: " + wrong.text}
	}
	return text, nil
}
