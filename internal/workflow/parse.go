package workflow

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	expr "github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/internal/schema"
	"github.com/orrery-io/orrery/internal/spelling"
)

// parser reads one definition.
type parser struct {
	*source
	o    Options
	base *expr.Env
	// top is the whole workflow, d the part at hand.
	top, d    *Definition
	input     *input
	steps     map[string]*step
	all       []*step
	variables map[string]*variable
	pending   []*pending
	codes     map[string]*code
	// schemas has the compiled schemas by their text.
	schemas map[string]*schema.Schema
	// defaults are the fields that all jobs have unless they say otherwise.
	defaults *yaml.Node
	nesting  int
	// bodies are the definitions of what is done again and again, outer ones first. last means that
	// what is read belongs to what is done last.
	bodies []*Definition
	last   bool
	after  []func() // what is looked at when all steps are known
}

// topFields are those of a definition.
var topFields = []string{
	"workflow", "description", "input", "output", "timeout", "retention", "concurrency", "on_failure", "defaults", "triggers", "steps", "finally",
}

// Parse reads a definition in YAML or JSON. One with problems is nil.
func Parse(text []byte, o Options) (*Definition, []Problem) {
	return ParseContext(context.Background(), text, o)
}

// ParseContext is like Parse, but stops with a problem when ctx is canceled.
func ParseContext(ctx context.Context, text []byte, o Options) (_ *Definition, problems []Problem) {
	if o.Submission == nil {
		o.Submission = Submission
	}
	src, top := readSource(text)
	if top == nil {
		return nil, src.found()
	}
	base, err := environment()
	if err != nil {
		src.add(1, 1, "", "expressions can't be used: %v", err) // a test would see it
		return nil, src.found()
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
		codes: make(map[string]*code), schemas: make(map[string]*schema.Schema),
	}
	d := &Definition{ids: p.steps}
	p.top, p.d = d, d
	p.definition(top)
	for _, f := range p.after {
		f()
	}
	if len(p.all) <= MaxSteps { // otherwise steps are missing that expressions name
		p.finish()
	}
	if len(p.problems) > 0 {
		return nil, p.found()
	}
	for _, body := range slices.Backward(p.bodies) {
		body.complete()
	}
	d.complete()
	d.size = definitionBytes + 2*len(text) + parsedBytesPerStep*src.budget.Used()
	return d, nil
}

// complete adds the steps that undo others, and puts all into their order. Those within it are complete.
func (d *Definition) complete() {
	for _, s := range d.steps {
		switch a := s.do.(type) {
		case *calls, *notifies:
			d.acts = true
		case *submits:
			d.acts = d.acts || s.loop != nil && s.loop.bound
		case *waits:
			d.acts = d.acts || a.event != nil
		}
		if s.undo == nil {
			s.undone()
		}
		if u := s.undo; u != nil {
			u.index = len(d.steps)
			d.steps = append(d.steps, u)
			d.ids[u.id] = u
			d.undoes = true
		}
	}
	d.arrange()
}

func (p *parser) definition(n *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		p.bad(n, "", "a workflow must be an object with workflow: NAME and steps, not %s", wordOfNode(n))
		return
	}
	if in := lookup(n, "input"); in != nil { // the steps name it
		p.input = p.readInput(in, "input", false)
		p.top.input = p.input
	}
	p.defaults = lookup(n, "defaults")
	d := p.top
	anywhere, begin := place{last: true}, place{begin: true}
	p.fields(n, "", "a workflow", topFields, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "workflow":
			d.Name = p.text(v, path)
			if wrong := job.ValidateName(d.Name); wrong != "" {
				p.bad(v, path, "the name of the workflow %s", wrong)
			}
		case "description":
			d.Description = p.text(v, path)
		case "output":
			d.output = p.template(v, anywhere, path)
		case "timeout":
			d.Timeout = p.duration(v, path)
		case "retention":
			d.Retention = p.duration(v, path)
		case "concurrency":
			p.concurrency(v, path, begin)
		case "on_failure":
			d.fails = policy(p.word(v, path, "on_failure", "stop", "continue", "compensate"))
		case "defaults":
			p.checkDefaults(v, path)
		case "triggers":
			p.triggers(v, path)
		case "steps":
			d.first = p.list(v, path, "")
			p.link(&d.first, nil, 0, v)
		case "finally":
			p.last = true
			d.last = p.list(v, path, "finally")
			p.last = false
			p.link(&d.last, nil, 0, v)
		}
		return true
	})
	if d.Name == "" && lookup(n, "workflow") == nil {
		p.bad(n, "workflow", "the workflow has no name; begin with workflow: NAME")
	}
	if lookup(n, "steps") == nil {
		p.bad(n, "steps", "the workflow has no steps")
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
		if e.code == nil || e.code.wrong {
			continue
		}
		if env == nil {
			var err error
			if env, err = p.base.With(variables); err != nil {
				p.at(e, 0, 0, "expressions can't be used: %v", err)
				return
			}
		}
		p.check(env, e)
	}
}

// text reads a value that is text, or a number meant as such.
func (s *source) text(n *yaml.Node, path string) string {
	if n.Kind != yaml.ScalarNode || n.Tag == "!!null" {
		s.bad(n, path, "%s must be text, not %s", path, wordOfNode(n))
		return ""
	}
	if strings.Contains(n.Value, "${{") {
		s.bad(n, path, "%s can't be computed: it is read when the workflow is stored", path)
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
		s.bad(n, path, "%s must be a duration such as 30s, 1h30m or 7d, not %q", path, text)
	}
	return d
}

func (s *source) yes(n *yaml.Node, path string) bool {
	var yes bool
	if n.Kind != yaml.ScalarNode || n.Tag != "!!bool" || n.Decode(&yes) != nil {
		s.bad(n, path, "%s must be true or false", path)
	}
	return yes
}

func (s *source) number(n *yaml.Node, path string, most int) int {
	v, err := strconv.Atoi(n.Value)
	if n.Kind != yaml.ScalarNode || err != nil || v < 1 || v > most {
		s.bad(n, path, "%s must be a whole number from 1 to %d", path, most)
		return 1
	}
	return v
}

// word returns the place of a value among those that there are.
func (s *source) word(n *yaml.Node, path, what string, words ...string) int {
	i := slices.Index(words, n.Value)
	if i < 0 {
		s.bad(n, path, "%s must be %s, not %q%s", what, strings.Join(words, " or "), n.Value, spelling.DidYouMean(n.Value, words))
	}
	return max(i, 0)
}

// share reads a number or a percentage.
func (s *source) share(n *yaml.Node, path string) share {
	if before, ok := strings.CutSuffix(n.Value, "%"); ok {
		if f, err := strconv.ParseFloat(before, 64); err == nil && f >= 0 && f <= 100 {
			return share{percent: f}
		}
	} else if v, err := strconv.ParseInt(n.Value, 10, 64); err == nil && v >= 0 {
		return share{n: v}
	}
	s.bad(n, path, "%s must be a number or a percentage, such as 3 or 5%%", path)
	return share{}
}

// json reads a value without expressions.
func (p *parser) json(n *yaml.Node, path string) (job.JSON, bool) {
	before := len(p.problems)
	t := p.template(n, place{}, path)
	raw, ok := t.static()
	if !ok {
		p.bad(n, path, "%s can't have expressions: it is read when the workflow is stored", path)
	}
	return raw, ok && len(p.problems) == before
}

// concurrency reads how many runs with the same key go on at once.
func (p *parser) concurrency(n *yaml.Node, path string, at place) {
	c := &Concurrency{Limit: 1}
	p.fields(n, path, "concurrency", []string{"key", "limit", "when_full"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "key":
			p.top.key = p.template(v, at, path)
		case "limit":
			c.Limit = p.number(v, path, 10_000)
		case "when_full":
			c.WhenFull = []job.WhenFull{job.QueueWhenFull, job.DropWhenFull, job.CancelOldest, job.KeepNewest}[p.word(v, path, "when_full", "queue", "drop", "cancel_oldest", "keep_newest")]
		}
		return true
	})
	p.top.Concurrency = c
}

// Key returns the key that a run with an input shares with others: the name of the workflow, unless the
// definition says another one. "" is none.
// The work is spent from b, which may be nil.
func (d *Definition) Key(input job.JSON, b *budget.Budget) (string, *job.RunError) {
	if d.Concurrency == nil {
		return "", nil
	}
	if d.key == nil {
		return d.Name, nil
	}
	defer budget.AcquireForValue(len(input))()
	r := &job.Run{RunSpec: job.RunSpec{Workflow: d.Name, Input: input}}
	v := viewOf(d, r, nil)
	v.total = b
	text, wrong := d.key.text(&scope{view: v})
	if wrong == nil && len(text) > job.MaxKeyBytes {
		wrong = faultf("it has %d bytes; the limit is %d", len(text), job.MaxKeyBytes)
	}
	if wrong != nil {
		return "", &job.RunError{Kind: expressionKind, Message: "the key of its concurrency: " + wrong.text}
	}
	return text, nil
}
