package workflow

import (
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
)

// begins is a step that is done by a run of another workflow.
type begins struct {
	workflow string
	version  int
	input    *template
	// detached means that nobody waits for its end.
	detached bool
}

func (a *begins) begin(t *turn, s *step, sc *scope, _ *job.RunStep) *fault {
	var in job.JSON
	if a.input != nil {
		var wrong *fault
		if in, wrong = a.input.render(sc); wrong != nil {
			return wrong
		}
	}
	return t.child(s, sc, Child{Workflow: a.workflow, Version: a.version, Input: in, Detached: a.detached})
}

func (p *parser) readWorkflow(s *step, n, v *yaml.Node, path string) action {
	a := &begins{workflow: p.text(v, join(path, "workflow"))}
	if wrong := job.ValidateName(a.workflow); wrong != "" {
		p.bad(v, join(path, "workflow"), "the name of the workflow %s", wrong)
	}
	if with := lookup(n, "with"); with != nil {
		a.input = p.template(with, place{step: s, each: s.loop != nil}, join(path, "with"))
	}
	if w := lookup(n, "version"); w != nil {
		a.version = p.number(w, join(path, "version"), job.HighestVersion)
	}
	if w := lookup(n, "wait"); w != nil {
		a.detached = !p.yes(w, join(path, "wait"))
	}
	if a.detached && (s.loop != nil || s.repeat != nil) {
		p.bad(n, path, "with foreach, agents or repeat a step has to wait for its runs")
	}
	return a
}

// steps is a step that does others again and again, each time in a run of its own.
type steps struct{ body *Definition }

func (a *steps) begin(t *turn, s *step, sc *scope, st *job.RunStep) *fault {
	in := sc.item
	if in == nil { // the steps are repeated
		in = strconv.AppendInt(nil, int64(st.StartCount-1), 10)
	}
	return t.child(s, sc, Child{Body: s.id, Workflow: t.r.Workflow, Version: t.r.Version, Input: in, StepCount: a.body.StepCount()})
}

// readSteps reads a list of steps: done once they are a group, otherwise a definition of their own.
func (p *parser) readSteps(s *step, n, v *yaml.Node, path string) action {
	if s.loop == nil && s.repeat == nil {
		return p.readGroup(s, n, v, path)
	}
	if e := lookup(n, "else"); e != nil {
		p.bad(e, join(path, "else"), "else is for steps with if that are done once")
	}
	outer := p.d
	d := &Definition{Name: outer.Name, fails: p.top.fails, ids: p.steps, owner: s, input: p.top.input}
	p.d = d
	p.bodies = append(p.bodies, d)
	d.first = p.list(v, join(path, "steps"), s.id)
	p.link(&d.first, nil, 0, v)
	p.d = outer
	return &steps{d}
}

// Body returns what a step does again and again, when that is steps; nil when it is not.
func (d *Definition) Body(step string) *Definition {
	if s := d.ids[step]; s != nil {
		if a, ok := s.do.(*steps); ok {
			return a.body
		}
	}
	return nil
}

// StepCount returns the number of steps that a run of d can have, without those of its child runs.
func (d *Definition) StepCount() int64 { return int64(len(d.steps)) }
