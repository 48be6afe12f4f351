package workflow

import (
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
)

// sets is a step that computes its output.
type sets struct{ value *template }

func (a *sets) begin(_ *turn, _ *step, sc *scope, st *job.RunStep) *fault {
	raw, wrong := a.value.render(sc)
	st.State, st.Output = job.StepCompleted, raw
	return wrong
}

func (p *parser) readSet(s *step, _, v *yaml.Node, path string) action {
	return &sets{p.template(v, place{step: s}, join(path, "set"))}
}

// logs is a step that says something.
type logs struct{ text *template }

func (a *logs) begin(_ *turn, _ *step, sc *scope, st *job.RunStep) *fault {
	text, wrong := a.text.text(sc)
	st.State, st.Reason = job.StepCompleted, clipped(text)
	return wrong
}

func (p *parser) readLog(s *step, _, v *yaml.Node, path string) action {
	return &logs{p.template(v, place{step: s}, join(path, "log"))}
}

// breaks is a step that fails.
type breaks struct{ text *template }

func (a *breaks) begin(_ *turn, s *step, sc *scope, st *job.RunStep) *fault {
	text, wrong := a.text.text(sc)
	st.State, st.Error = job.StepFailed, &job.RunError{Step: s.id, Kind: "fail", Message: clipped(text)}
	return wrong
}

func (p *parser) readFail(s *step, _, v *yaml.Node, path string) action {
	return &breaks{p.template(v, place{step: s}, join(path, "fail"))}
}

// undoes is a step that undoes what runs have done that did another step.
type undoes struct{}

func (a *undoes) begin(t *turn, s *step, sc *scope, _ *job.RunStep) *fault {
	t.reopen(s, sc, job.RunCompensate)
	return nil
}

// compensation reads how a step is undone.
func (p *parser) compensation(s *step, n *yaml.Node, path string) {
	if n.Kind != yaml.MappingNode {
		p.bad(n, path, "compensate must be an object, as in {job: exec, with: {…}}")
		return
	}
	k := p.kindOfStep(n, path)
	if k == nil {
		return
	}
	u := &step{id: job.CompensationPrefix + s.id, kind: k.word, scope: s.scope, undoes: s, in: s.in, within: s.within, branch: s.branch}
	if s.loop != nil {
		u.loop = &loop{limit: s.loop.limit, unreachable: s.loop.unreachable}
		u.loop.bound = s.loop.bound && k.word == "job" && lookup(n, "requires") == nil
	}
	at := place{step: s, each: s.loop != nil, output: true}
	switch k.word {
	case "job":
		u.do = p.job(n, lookup(n, "job"), path, []string{"job", "with"}, at)
	case "workflow":
		p.fields(n, path, "compensate", []string{"workflow", "with", "version"}, func(string, *yaml.Node, string) bool { return true })
		a := &begins{workflow: p.text(lookup(n, "workflow"), join(path, "workflow"))}
		if with := lookup(n, "with"); with != nil {
			a.input = p.template(with, at, join(path, "with"))
		}
		if v := lookup(n, "version"); v != nil {
			a.version = p.number(v, join(path, "version"), job.HighestVersion)
		}
		u.do = a
	default:
		p.bad(n, path, "a step is undone by a job or a workflow, not by %s", k.word)
		return
	}
	s.undo = u
}

// undone gives a step that is done by runs the step that has these undo what they did.
func (s *step) undone() {
	switch a := s.do.(type) {
	case *begins:
		if a.detached {
			return
		}
	case *steps:
		if !a.body.undoes {
			return
		}
	default:
		return
	}
	s.undo = &step{id: job.CompensationPrefix + s.id, kind: s.kind, scope: s.scope, undoes: s, in: s.in, within: s.within, branch: s.branch, do: &undoes{}}
	if s.loop != nil {
		s.undo.loop = &loop{limit: s.loop.limit}
	}
}
