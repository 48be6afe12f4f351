package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"go.yaml.in/yaml/v3"
)

// setStep is a step that computes its output.
type setStep struct{ value *template }

func (a *setStep) start(_ *evaluator, _ *step, sc *scope, st *job.RunStep) *evalError {
	raw, wrong := a.value.render(sc)
	st.State, st.Output = job.StepCompleted, raw
	return wrong
}

func (p *parser) readSet(s *step, _, v *yaml.Node, path string) stepHandler {
	return &setStep{p.readTemplate(v, exprContext{step: s}, joinPath(path, "set"))}
}

// logStep is a step that says something.
type logStep struct{ text *template }

func (a *logStep) start(_ *evaluator, _ *step, sc *scope, st *job.RunStep) *evalError {
	text, wrong := a.text.renderText(sc)
	st.State, st.Reason = job.StepCompleted, truncateText(text)
	return wrong
}

func (p *parser) readLog(s *step, _, v *yaml.Node, path string) stepHandler {
	return &logStep{p.readTemplate(v, exprContext{step: s}, joinPath(path, "log"))}
}

// failStep is a step that fails.
type failStep struct{ text *template }

func (a *failStep) start(_ *evaluator, s *step, sc *scope, st *job.RunStep) *evalError {
	text, wrong := a.text.renderText(sc)
	st.State, st.Error = job.StepFailed, &job.RunError{Step: s.id, Kind: "fail", Message: truncateText(text)}
	return wrong
}

func (p *parser) readFail(s *step, _, v *yaml.Node, path string) stepHandler {
	return &failStep{p.readTemplate(v, exprContext{step: s}, joinPath(path, "fail"))}
}

// compensateChildStep is a step that undoes what runs have done that did another step.
type compensateChildStep struct{}

func (a *compensateChildStep) start(t *evaluator, s *step, sc *scope, _ *job.RunStep) *evalError {
	t.reopen(s, sc, job.RunCompensate)
	return nil
}

// readCompensation reads how a step is undone.
func (p *parser) readCompensation(s *step, n *yaml.Node, path string) {
	if n.Kind != yaml.MappingNode {
		p.errorf(n, path, "compensate must be an object, as in {job: exec, with: {…}}")
		return
	}
	k := p.kindOfStep(n, path)
	if k == nil {
		return
	}
	u := &step{id: job.CompensationPrefix + s.id, kind: k.name, scope: s.scope, compensates: s, list: s.list, within: s.within, branch: s.branch}
	if s.loop != nil {
		u.loop = &loopSpec{limit: s.loop.limit, unreachableAfter: s.loop.unreachableAfter}
		u.loop.perAgent = s.loop.perAgent && k.name == "job" && lookup(n, "requires") == nil
	}
	at := exprContext{step: s, hasItem: s.loop != nil, hasOutput: true}
	switch k.name {
	case "job":
		u.handler = p.readSubmission(n, lookup(n, "job"), path, []string{"job", "with"}, at)
	case "workflow":
		p.forEachField(n, path, "compensate", []string{"workflow", "with", "version"}, func(string, *yaml.Node, string) bool { return true })
		a := &workflowStep{workflow: p.text(lookup(n, "workflow"), joinPath(path, "workflow"))}
		if with := lookup(n, "with"); with != nil {
			a.input = p.readTemplate(with, at, joinPath(path, "with"))
		}
		if v := lookup(n, "version"); v != nil {
			a.version = p.integer(v, joinPath(path, "version"), job.HighestVersion)
		}
		u.handler = a
	default:
		p.errorf(n, path, "a step is undone by a job or a workflow, not by %s", k.name)
		return
	}
	s.compensation = u
}

// addChildCompensation gives a step that is done by runs the step that has these undo what they did.
func (s *step) addChildCompensation() {
	switch a := s.handler.(type) {
	case *workflowStep:
		if a.detached {
			return
		}
	case *bodyStep:
		if !a.body.hasCompensation {
			return
		}
	default:
		return
	}
	s.compensation = &step{id: job.CompensationPrefix + s.id, kind: s.kind, scope: s.scope, compensates: s, list: s.list, within: s.within, branch: s.branch, handler: &compensateChildStep{}}
	if s.loop != nil {
		s.compensation.loop = &loopSpec{limit: s.loop.limit}
	}
}
