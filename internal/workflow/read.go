package workflow

import (
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/spelling"
)

// stepFieldsOfAll are the fields that every step may have.
var fieldsOfAll = []string{"id", "name", "needs", "if", "on_error"}

// kind is a word that makes a step what it is.
type kind struct {
	word string
	// fields are those that it may have beside those of all.
	fields []string
	read   func(p *parser, s *step, n, v *yaml.Node, path string) action
}

// kinds are those that there are. What a step says besides is read by who reads the kind.
func kinds() []kind {
	work := []string{"with", "repeat", "compensate", "foreach", "limit", "tolerate", "returns"}
	return []kind{
		{"job", append([]string{"agents"}, work...), (*parser).readJob},
		{"workflow", append([]string{"wait", "version", "timeout", "retry"}, work...), (*parser).readWorkflow},
		{"steps", []string{"else", "timeout", "repeat", "foreach", "limit", "tolerate"}, (*parser).readSteps},
		{"parallel", []string{"timeout"}, (*parser).readParallel},
		{"switch", []string{"timeout"}, (*parser).readSwitch},
		{"delay", nil, (*parser).readDelay},
		{"until", nil, (*parser).readUntil},
		{"wait", nil, (*parser).readWait},
		{"approval", nil, (*parser).readApproval},
		{"call", []string{"with", "agents", "timeout", "retry", "repeat", "compensate", "returns"}, (*parser).readCall},
		{"notify", []string{"timeout", "retry", "compensate"}, (*parser).readNotify},
		{"set", nil, (*parser).readSet},
		{"log", nil, (*parser).readLog},
		{"fail", nil, (*parser).readFail},
	}
}

var kindWords = []string{"job", "workflow", "steps", "parallel", "switch", "delay", "until", "wait", "approval", "call", "notify", "set", "log", "fail"}

// Kinds lists the words that make a step what it is.
func Kinds() []string { return slices.Clone(kindWords) }

// kindOfStep finds the word that makes a step what it is; nil when there is none, or several.
func (p *parser) kindOfStep(n *yaml.Node, path string) *kind {
	var found []string
	for _, word := range kindWords {
		// Some words mean something else beside others: whether to wait for a run, when a job may begin.
		beside := map[string]string{"wait": "workflow", "delay": "job"}[word]
		if lookup(n, word) != nil && (beside == "" || lookup(n, beside) == nil) {
			found = append(found, word)
		}
	}
	switch len(found) {
	case 0:
		for i := 0; i+1 < len(n.Content); i += 2 {
			if key := n.Content[i]; !slices.Contains(fieldsOfAll, key.Value) && spelling.Nearest(key.Value, kindWords) != "" {
				p.bad(key, path, "a step has no %q%s", key.Value, spelling.DidYouMean(key.Value, kindWords))
				return nil
			}
		}
		p.bad(n, path, "the step does nothing; it needs one of %s", strings.Join(kindWords, ", "))
		return nil
	case 1:
		for _, k := range kinds() {
			if k.word == found[0] {
				return &k
			}
		}
	}
	p.bad(n, path, "the step is both %s; make two steps of it", strings.Join(found, " and "))
	return nil
}

// list reads steps that stand in one list: at is what the ids of steps without one go on with.
func (p *parser) list(n *yaml.Node, path, at string) branch {
	b := branch{straight: true}
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		p.bad(n, path, "%s must be a list of steps", path)
		return b
	}
	if p.nesting++; p.nesting > MaxNesting {
		if p.nesting == MaxNesting+1 {
			p.bad(n, path, "steps are nested more than %d deep; make a workflow of the inner ones", MaxNesting)
		}
		p.nesting--
		return b
	}
	for i, x := range n.Content {
		own := itoa(i + 1)
		if at != "" {
			own = at + "_" + own
		}
		if s := p.step(x, path+"["+itoa(i)+"]", own); s != nil {
			s.place = len(b.steps)
			b.steps = append(b.steps, s)
			if lookup(x, "needs") != nil {
				b.straight = false
			}
		}
	}
	p.nesting--
	return b
}

// link gives the steps of a list their list, once it stands where it stays.
func (p *parser) link(b *branch, within *step, number int, nodes *yaml.Node) {
	for _, s := range b.steps {
		s.in, s.within, s.branch = b, within, number
	}
	if nodes == nil || nodes.Kind != yaml.SequenceNode {
		return
	}
	byID := make(map[string]*step, len(b.steps))
	for _, s := range b.steps {
		byID[s.id] = s
	}
	for i, s := range b.steps {
		if i < len(nodes.Content) {
			p.needs(b, s, byID, nodes.Content[i])
		}
	}
	p.cycles(b, nodes)
	p.unreachable(b, nodes)
}

var idPattern = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]{0,63}$`)

// step reads one step, nil when it has none of what makes one.
func (p *parser) step(n *yaml.Node, path, auto string) *step {
	if n.Kind != yaml.MappingNode {
		p.bad(n, path, "a step must be an object, not %s", wordOfNode(n))
		return nil
	}
	p.spend(50 + len(n.Content))
	k := p.kindOfStep(n, path)
	if k == nil {
		return nil
	}
	if len(p.all) >= MaxSteps {
		if len(p.all) == MaxSteps {
			p.bad(n, path, "the workflow has more than %d steps; make several of it", MaxSteps)
			p.all = append(p.all, nil)
		}
		return nil
	}
	s := &step{kind: k.word, scope: p.d, index: len(p.d.steps), last: p.last && p.d.owner == nil}
	s.id = p.id(n, path, k.word+"_"+auto)
	p.steps[s.id] = s
	p.names++
	p.all = append(p.all, s)
	p.d.steps = append(p.d.steps, s)
	at := place{step: s}
	known := slices.Concat([]string{k.word}, k.fields, fieldsOfAll)
	if k.word != "job" { // what a job has beside these are fields of a submission
		p.fields(n, path, "a step with "+k.word, known, func(string, *yaml.Node, string) bool { return true })
	}
	if v := lookup(n, "name"); v != nil {
		s.name = p.text(v, join(path, "name"))
	}
	if v := lookup(n, "on_error"); v != nil {
		s.goOn = p.word(v, join(path, "on_error"), "on_error", "fail", "continue") == 1
	}
	if v := lookup(n, "if"); v != nil {
		s.cond = p.condition(v, at, join(path, "if"), "if", cel.BoolType)
	}
	if v := lookup(n, "timeout"); v != nil && k.word != "job" {
		s.timeout = p.duration(v, join(path, "timeout"))
	}
	if v := lookup(n, "retry"); v != nil && k.word != "job" {
		p.retry(s, v, join(path, "retry"))
	}
	if v := lookup(n, "returns"); v != nil {
		s.returns = p.readInput(v, join(path, "returns"), true)
	}
	p.loopOf(s, n, path)
	if v := lookup(n, "repeat"); v != nil {
		s.repeat = p.repeatOf(s, v, join(path, "repeat"))
	}
	s.do = k.read(p, s, n, lookup(n, k.word), path)
	if v := lookup(n, "compensate"); v != nil {
		p.compensation(s, v, join(path, "compensate"))
	}
	return s
}

// id returns the id of a step, the given one when it has none.
func (p *parser) id(n *yaml.Node, path, auto string) string {
	v, id := lookup(n, "id"), auto
	at := n
	if v != nil {
		id, at = p.text(v, join(path, "id")), v
	}
	switch {
	case strings.Contains(id, "-") && idPattern.MatchString(strings.ReplaceAll(id, "-", "_")):
		p.bad(at, path, "the id %q can't have a -, which is a minus in expressions; write %s", id, strings.ReplaceAll(id, "-", "_"))
	case !idPattern.MatchString(id), slices.Contains(words, id):
		p.bad(at, path, "the id %q must be a word of up to 64 letters, digits and _, and none of the language", id)
	case p.steps[id] != nil:
		p.bad(at, path, "there are two steps with the id %q", id)
	}
	return id
}

func (p *parser) retry(s *step, n *yaml.Node, path string) {
	s.tries = job.DefaultMaxAttempts
	p.fields(n, path, "retry", []string{"max_attempts", "backoff", "initial", "max", "multiplier", "delays"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "max_attempts":
			s.tries = p.number(v, path, job.MaxAttempts)
		case "backoff":
			s.retry.Backoff = []job.Backoff{job.BackoffExponential, job.BackoffLinear, job.BackoffFixed, job.BackoffList}[p.word(v, path, "backoff", "exponential", "linear", "fixed", "list")]
		case "initial":
			s.retry.Initial = p.duration(v, path)
		case "max":
			s.retry.Max = p.duration(v, path)
		case "multiplier":
			s.retry.Multiplier = float64(p.number(v, path, 100))
		case "delays":
			for _, x := range v.Content {
				s.retry.Delays = append(s.retry.Delays, p.duration(x, path))
			}
		}
		return true
	})
}

func (p *parser) repeatOf(s *step, n *yaml.Node, path string) *repeat {
	r := &repeat{most: 1000, delay: job.Second}
	at := place{step: s, output: true}
	p.fields(n, path, "repeat", []string{"until", "delay", "max"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "until":
			r.until = p.condition(v, at, path, "until", cel.BoolType)
		case "delay":
			r.delay = p.duration(v, path)
		case "max":
			r.most = p.number(v, path, 100_000)
		}
		return true
	})
	if r.until == nil && n.Kind == yaml.MappingNode {
		p.bad(n, path, "say until when the step is repeated, as in until: \"${{ output.ready }}\"")
	}
	if s.loop != nil {
		p.bad(n, path, "a step with foreach or agents can't be repeated; put it into steps, and repeat these")
	}
	return r
}

// loopOf reads for what a step is done many times.
func (p *parser) loopOf(s *step, n *yaml.Node, path string) {
	each, agents := lookup(n, "foreach"), lookup(n, "agents")
	if s.kind == "call" {
		agents = nil
	}
	if each == nil && agents == nil {
		for _, word := range []string{"limit", "tolerate"} {
			if v := lookup(n, word); v != nil {
				p.bad(v, join(path, word), "%s is for steps with foreach", word)
			}
		}
		return
	}
	l := &loop{limit: 100}
	at := place{step: s}
	if each != nil && agents != nil {
		p.bad(agents, join(path, "agents"), "a step has foreach or agents, not both")
	}
	if each != nil {
		switch each.Kind {
		case yaml.SequenceNode:
			l.items = p.template(each, at, join(path, "foreach"))
		default:
			if e := p.condition(each, at, join(path, "foreach"), "foreach", cel.ListType(cel.DynType)); e != nil {
				l.items = &template{parts: []part{{e: e}}}
			}
		}
		if v := lookup(n, "limit"); v != nil {
			l.limit = int64(p.number(v, join(path, "limit"), 10_000))
		}
		if v := lookup(n, "tolerate"); v != nil {
			l.tolerate = p.share(v, join(path, "tolerate"))
		}
		s.loop = l
		return
	}
	s.loop = l
	l.bound, l.unreachable = true, 5*job.Minute
	l.target, l.batch = share{percent: 100}, share{percent: 100}
	if agents.Kind == yaml.ScalarNode {
		l.agents = p.selector(agents, at, join(path, "agents"))
		return
	}
	p.fields(agents, join(path, "agents"), "agents", []string{"match", "target", "batch", "tolerate", "unreachable_after"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "match":
			l.agents = p.selector(v, at, path)
		case "target":
			l.target = p.share(v, path)
		case "unreachable_after":
			l.unreachable = p.duration(v, path)
		case "batch":
			l.batch = p.share(v, path)
		case "tolerate":
			l.tolerate = p.share(v, path)
		}
		return true
	})
	if l.agents == nil {
		l.agents = &template{parts: []part{{text: []byte(`""`)}}}
	}
}
