package workflow

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// workflowStep is a step that starts a child run of another workflow.
type workflowStep struct {
	workflow string
	version  int
	input    *template
	// The detached field is set if the step does not wait for the child run to finish.
	detached bool
}

func (w *workflowStep) start(e *evaluator, s *step, sc *evalScope, _ *model.RunStep) *evalError {
	if e.run.Depth >= job.MaxRunDepth && !w.detached {
		return evalErrorf("child runs are nested more than %d levels deep; check whether a workflow starts itself", job.MaxRunDepth)
	}
	if evalErr := e.authorize(Effect{Kind: StartsWorkflow, Name: w.workflow}); evalErr != nil {
		return evalErr
	}
	in, evalErr := w.input.render(sc)
	if evalErr != nil {
		return evalErr
	}
	e.startChild(s, sc, ChildRun{
		Workflow: w.workflow,
		Version:  w.version,
		Input:    in,
		Detached: w.detached,
		Agent:    sc.pinnedAgent(s),
	})
	return nil
}

// readChildWorkflow parses the fields that a workflow step shares with a compensation.
func (p *parser) readChildWorkflow(n, v *yaml.Node, at exprContext, path string) *workflowStep {
	a := &workflowStep{workflow: p.readString(v, joinPath(path, "workflow"))}
	if problem := job.ValidateName(a.workflow); problem != "" {
		p.errorf(v, joinPath(path, "workflow"), "the workflow name %s", problem)
	}
	if with := mappingValue(n, "with"); with != nil {
		a.input = p.readData(with, at, joinPath(path, "with"))
	}
	if w := mappingValue(n, "version"); w != nil {
		a.version = p.readInt(w, joinPath(path, "version"), job.HighestWorkflowVersion)
	}
	return a
}

func (p *parser) readWorkflow(s *step, n, v *yaml.Node, path string) stepHandler {
	a := p.readChildWorkflow(n, v, exprContext{step: s, inOwnLoop: true}, path)
	if w := mappingValue(n, "wait"); w != nil {
		a.detached = !p.readBool(w, joinPath(path, "wait"))
	}
	if a.detached && (s.loop != nil || s.repeat != nil) {
		p.errorf(n, path, `"wait: false" cannot be combined with "foreach", "agents" or "repeat"`)
	}
	return a
}

// loopBodyStep is a step with nested steps that can run more than once, because of "foreach",
// "repeat" or "retry". Each iteration is a separate child run, so that the number of iterations
// does not affect the size of the parent run.
type loopBodyStep struct{ body *Definition }

func (b *loopBodyStep) start(ev *evaluator, s *step, sc *evalScope, st *model.RunStep) *evalError {
	in, evalErr := sc.loopItem, sc.loopItemErr
	if b.body.readsPrevious {
		in, evalErr = ev.storedOutput(s)
	}
	if evalErr != nil {
		return evalErr
	}
	cursor := st.EventCursor
	if s.loop != nil && b.body.waitsForEvents { // each item may match any event since the loop started, even if the item starts later
		cursor = ev.eventCursorBefore(s)
	}
	child := ChildRun{
		LoopBodyStepID: s.id,
		Workflow:       ev.run.Workflow,
		Version:        ev.run.Version,
		Input:          in,
		BodyStepCount:  b.body.StepCount(),
		LoopIndex:      sc.loopIndex,
		EventCursor:    cursor,
		Agent:          sc.agent(),
	}
	if s.runsPerAgent() && st.Loop.Rollout.Lock != "" {
		child.Lock = st.Loop.Rollout.Lock + "/" + child.Agent.ID
	}
	ev.startChild(s, sc, child)
	return nil
}

// readGroupOrLoopBody parses a step's nested steps. If they can run more than once, they form a
// loop body, which has its own Definition. Otherwise they form a group.
func (p *parser) readGroupOrLoopBody(s *step, n, v *yaml.Node, path string) stepHandler {
	if s.loop == nil && s.repeat == nil && s.maxAttempts == 0 {
		return p.readGroup(s, n, v, path)
	}
	if e := mappingValue(n, "else"); e != nil {
		p.errorf(e, joinPath(path, "else"), `"else" cannot be combined with "foreach", "agents", "repeat" or "retry"`)
	}
	outer := p.currentDef
	d := &Definition{
		Name:              outer.Name,
		root:              p.rootDef,
		stepsByID:         p.stepsByID,
		enclosingLoopStep: s,
		inputSchema:       p.rootDef.inputSchema,
	}
	p.currentDef = d
	p.loopBodies = append(p.loopBodies, d)
	d.mainSteps = []branch{p.readStepList(v, joinPath(path, "steps"), s.id)}
	d.finallySteps = make([]branch, 1)
	p.linkStepsAndNeeds(&d.mainSteps[0], nil, 0, v)
	p.currentDef = outer
	return &loopBodyStep{d}
}

// LoopBody returns the definition of a step's loop body, or nil if the step has no loop body.
func (d *Definition) LoopBody(step string) *Definition {
	if s := d.stepsByID[step]; s != nil {
		return s.loopBody()
	}
	return nil
}

// IsInFinally reports whether a step is in a "finally" list, at any depth.
func (d *Definition) IsInFinally(step string) bool {
	s := d.stepsByID[step]
	return s != nil && s.inFinally
}

// StepCount returns the number of steps that a run of d can have, excluding the steps of its child
// runs.
func (d *Definition) StepCount() int64 { return int64(len(d.steps)) }

// Progress counts the top-level steps that have finished in r.
func (d *Definition) Progress(r *model.Run) *job.Progress {
	steps, done := d.mainSteps[0].steps, 0
	for i := range r.Steps {
		if st := &r.Steps[i]; st.State.Ended() && slices.Contains(steps, d.stepsByID[st.ID]) {
			done++
		}
	}
	return &job.Progress{Percent: float64(100 * done / max(len(steps), 1)), Step: done, Steps: len(steps)}
}
