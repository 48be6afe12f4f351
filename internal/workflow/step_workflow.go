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

func (w *workflowStep) start(ev *evaluator, s *step, sc *evalScope, _ *model.RunStep) *evalError {
	if ev.run.Depth >= job.MaxRunDepth && !w.detached {
		return evalErrorf("child runs are nested more than %d levels deep; check whether a workflow starts itself", job.MaxRunDepth)
	}
	if evalErr := ev.authorize(Effect{Kind: StartsWorkflow, Name: w.workflow}); evalErr != nil {
		return evalErr
	}

	input, evalErr := w.input.render(sc)
	if evalErr != nil {
		return evalErr
	}
	ev.startChild(s, sc, ChildRun{
		Workflow: w.workflow,
		Version:  w.version,
		Input:    input,
		Detached: w.detached,
		Agent:    sc.pinnedAgent(s),
	})
	return nil
}

// readChildWorkflow parses the fields that a workflow step shares with a compensation.
func (p *parser) readChildWorkflow(n, v *yaml.Node, site exprContext, path string) *workflowStep {
	child := &workflowStep{workflow: p.readString(v, joinPath(path, "workflow"))}
	if problem := job.ValidateName(child.workflow); problem != "" {
		p.errorf(v, joinPath(path, "workflow"), "the workflow name %s", problem)
	}
	if with := mappingValue(n, "with"); with != nil {
		child.input = p.readData(with, site, joinPath(path, "with"))
	}
	if version := mappingValue(n, "version"); version != nil {
		child.version = p.readInt(version, joinPath(path, "version"), job.HighestWorkflowVersion)
	}
	return child
}

func (p *parser) readWorkflow(s *step, n, v *yaml.Node, path string) stepHandler {
	child := p.readChildWorkflow(n, v, exprContext{step: s, inOwnLoop: true}, path)
	if wait := mappingValue(n, "wait"); wait != nil {
		child.detached = !p.readBool(wait, joinPath(path, "wait"))
	}
	if child.detached && (s.loop != nil || s.repeat != nil) {
		p.errorf(n, path, `"wait: false" cannot be combined with "foreach", "agents" or "repeat"`)
	}
	return child
}

// loopBodyStep is a step with nested steps that can run more than once, because of "foreach",
// "repeat" or "retry". Each iteration is a separate child run, so that the number of iterations
// does not affect the size of the parent run.
type loopBodyStep struct{ body *Definition }

func (b *loopBodyStep) start(ev *evaluator, s *step, sc *evalScope, st *model.RunStep) *evalError {
	// An iteration's input is its item or, in a repeat that reads "previous", the previous repetition's output.
	input, evalErr := sc.loopItem, sc.loopItemErr
	if b.body.readsPrevious {
		input, evalErr = ev.storedOutput(s)
	}
	if evalErr != nil {
		return evalErr
	}

	cursor := st.EventCursor
	// Each item may match any event since the loop started, even if the item starts later.
	if s.loop != nil && b.body.waitsForEvents {
		cursor = ev.eventCursorBefore(s)
	}

	child := ChildRun{
		LoopBodyStepID: s.id,
		Workflow:       ev.run.Workflow,
		Version:        ev.run.Version,
		Input:          input,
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
	if elseNode := mappingValue(n, "else"); elseNode != nil {
		p.errorf(elseNode, joinPath(path, "else"), `"else" cannot be combined with "foreach", "agents", "repeat" or "retry"`)
	}

	outer := p.currentDef
	body := &Definition{
		Name:              outer.Name,
		root:              p.rootDef,
		stepsByID:         p.stepsByID,
		enclosingLoopStep: s,
		inputSchema:       p.rootDef.inputSchema,
	}

	p.currentDef = body
	p.loopBodies = append(p.loopBodies, body)
	body.mainSteps = []branch{p.readStepList(v, joinPath(path, "steps"), s.id)}
	body.finallySteps = make([]branch, 1)
	p.linkStepsAndNeeds(&body.mainSteps[0], nil, 0, v)
	p.currentDef = outer
	return &loopBodyStep{body}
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
