package runs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// buildTransition turns the engine's result into the command that commits it.
func (t *leaderTerm) buildTransition(e *runEnv, change *workflow.Transition) *transition {
	r := e.run
	c := &command.AdvanceRun{
		Run:                     r.ID,
		ExpectedTransitionCount: r.TransitionCount,
		Transition:              change.RunTransition,
		Events:                  change.Events,
	}
	x := &transition{runBefore: r, runAfter: model.ApplyTransition(r, &c.Transition), command: c}
	fits := t.addStarts(e, x, change)
	for _, reopen := range change.RunsToReopen {
		of := &job.StepRef{Run: r.ID, Step: reopen.Step, Item: reopen.Item}
		c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{
			Run:           reopen.Run,
			Message:       t.reopenMessage(x.runAfter, reopen.Step, reopen.MessageKind),
			NewParentStep: of,
		})
	}
	for _, m := range change.Messages {
		c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{Run: m.Run, Message: m.Message})
	}
	t.addControlMessages(c, change, e)
	x.outcome = e.outcome()
	if x.outcome == ready && (!fits || c.Msgsize() > maxTransitionBytes) {
		x.outcome = oversized
	}
	return x
}

// addStarts admits the jobs and child runs of a change, and adds them to x. One that is rejected fails its step.
// addStarts stops and returns false if there are several and they are too large or too costly for one transition.
func (t *leaderTerm) addStarts(e *runEnv, x *transition, change *workflow.Transition) bool {
	c := x.command
	size := 0
	work := budget.Unlimited()
	endStep := func(step string, item int64, failure *job.RunError) {
		m := model.RunMessage{Kind: model.RunStepEnded, Step: step, Item: item, State: job.StepCompleted}
		if failure != nil {
			failure.Step, failure.Item = step, item
			m.State = job.StepFailed
			m.Error = workflow.TruncateError(failure)
		}
		c.StepEndedMessages = append(c.StepEndedMessages, m)
	}
	isOverBudget := func() bool {
		return len(change.JobsToSubmit)+len(change.RunsToStart) > 1 && (size > maxStartBytesPerTransition || work.Used() > maxAdmissionCost)
	}
	for _, j := range change.JobsToSubmit {
		if submit, failure := t.admitStepJob(e, j, work); submit == nil {
			endStep(j.Step, j.Item, failure)
		} else {
			submit.RunStep = &job.StepRef{Run: c.Run, Step: j.Step, Item: j.Item}
			submit.Spec.RestoresAgent = j.RestoresAgent
			submit.Spec.MinRetention = max(e.run.Retention, e.run.AncestorRetention)
			if submit.Spec.IsOneAttemptCommand() {
				submit.Spec.InitialLease = t.commandLease(e.run, j)
			}
			submit.Spec.Traceparent = t.stepJobTraceparent(x.runAfter, j.Step, &submit.Spec)
			c.JobsToSubmit = append(c.JobsToSubmit, *submit)
			size += submit.Msgsize()
		}
		if isOverBudget() {
			return false
		}
	}
	for i := range change.RunsToStart {
		child := &change.RunsToStart[i]
		if child.LoopBodyStepID == "" && !e.mayBlock() { // the child's definition must be parsed, and its input validated
			return false
		}
		spec, failure := t.childRunSpec(e, child, work)
		if failure == nil {
			failure = cmp.Or(checkKeyNotHeldByAncestor(e, spec), checkStaysWithinLock(e, spec))
		}
		if failure == nil {
			spec.Traceparent = t.Tracer.StepTraceparent(x.runAfter, child.Step)
			c.RunsToStart = append(c.RunsToStart, *spec)
			size += spec.Msgsize()
		}
		if failure != nil || child.Detached {
			endStep(child.Step, child.Item, failure)
		}
		if isOverBudget() {
			return false
		}
	}
	return true
}

// commandLease returns the lease with which a one-attempt command of r starts. A longer one would let a lost
// agent delay the next tick of the run's schedule, or delay a rollout beyond its unreachable_after.
func (t *leaderTerm) commandLease(r *model.Run, j workflow.StepJob) job.Duration {
	lease := job.MaxAutomaticLease
	if j.UnreachableAfter != 0 {
		lease = min(lease, j.UnreachableAfter)
	}
	if r.Schedule == "" {
		return lease
	}

	// The schedule may have been deleted or replaced since the run started.
	if s, err := t.Machine.Schedule(model.KeyOf(r.Namespace, r.Schedule)); err == nil && s.Template.InitialLease != 0 {
		lease = min(lease, s.Template.InitialLease)
	}
	return lease
}

// startCount returns the number of jobs and child runs that x starts.
func (x *transition) startCount() int {
	return len(x.command.JobsToSubmit) + len(x.command.RunsToStart)
}

// admitStepJob returns the command that submits a step's job, or the error that fails the step. PrepareEntry
// cannot evaluate schemas, expressions or selectors, so it leaves a job that needs them to the shard.
func (t *leaderTerm) admitStepJob(e *runEnv, j workflow.StepJob, work *budget.Budget) (c *command.Submit, failure *job.RunError) {
	r := e.run
	by := access.Resolve(t.Machine, r.RunAs)
	if e.isInline() {
		c = t.Admitter.AdmitSimpleJob(by, r.Namespace, j.Template, e.now)
		if c == nil || t.Machine.CheckResidentMemory(&command.Item{Namespace: r.Namespace, Command: c}) != nil {
			e.obstacle = leftToShard
			return nil, new(job.RunError)
		}
	} else {
		var rejection *admission.Rejection
		c, rejection = t.Admitter.WithoutBuiltinPayloads().WithBudget(work).AdmitJob(by, r.Namespace, j.Template, e.now)
		if rejection != nil {
			return nil, cmp.Or(deniedRunError(explainDenial(rejection.Denied, stepDeniedMessage)), &job.RunError{Kind: "invalid", Message: rejection.Error()})
		}
	}
	if j.Computed {
		if denied := t.checkInputAuthors(r, func(p access.Principal) *job.Error { return t.checkComputedJob(p, r.Namespace, &c.Spec) }); denied != nil {
			return nil, deniedRunError(denied)
		}
	}
	return c, nil
}

// childRunSpec returns the spec of the child run that c describes. The parent is e's run.
func (t *leaderTerm) childRunSpec(e *runEnv, c *workflow.ChildRun, work *budget.Budget) (*model.RunSpec, *job.RunError) {
	r := e.run
	spec := &model.RunSpec{
		Workflow: r.Workflow,
		Version:  r.Version,
		LoopStep: c.LoopBodyStepID,
		Input:    c.Input,
		Depth:    r.Depth + 1,
		Tags:     r.Tags,
		Agent:    c.Agent,
		Fanout:   c.Fanout,
	}
	spec.InCompensation = r.InCompensation || strings.HasPrefix(c.Step, job.CompensationPrefix)
	if c.Detached {
		spec.Depth = 1
		spec.Cause = model.RunCause{Kind: "run", Name: c.Step, ID: r.ID.String()}
	} else {
		spec.Parent = &job.StepRef{Run: r.ID, Step: c.Step, Item: c.Item}
		spec.AncestorRetention = max(r.Retention, r.AncestorRetention)
		spec.UnreachableAfter = c.UnreachableAfter
	}
	if c.LoopBodyStepID != "" {
		spec.Depth = r.Depth
		spec.StepCount = c.BodyStepCount
		spec.LoopIndex = c.LoopIndex
		spec.EventCursor = c.EventCursor
		spec.ConcurrencyKey = c.Lock
		spec.RunAs = r.RunAs
		spec.Retention = r.Retention
		spec.RetentionIsDefault = r.RetentionIsDefault
		inheritInputAuthors(spec, r)
		return spec, nil
	}
	var resolved *model.RunSpec
	version, err := e.childVersion(c, spec.InCompensation)
	if err == nil {
		resolved, err = t.Definitions.NewRunSpecWithin(e.ctx, r.Namespace, c.Workflow, version, c.Input, work)
	}
	if leader.IsReadError(err) {
		e.recordFirstErr(err) // discards the transition, so the step does not fail
	}
	if err != nil {
		return nil, &job.RunError{Kind: "run", Message: err.Error()}
	}
	spec.Workflow = resolved.Workflow
	spec.Version = resolved.Version
	spec.Input = resolved.Input
	spec.ConcurrencyKey = resolved.ConcurrencyKey
	if c.Detached || !resolved.RetentionIsDefault { // a nested rollout is kept as long as its parent
		spec.Retention = resolved.Retention
		spec.RetentionIsDefault = resolved.RetentionIsDefault
	}
	spec.StepCount = resolved.StepCount
	spec.RunAs = resolved.RunAs
	inheritInputAuthors(spec, r)
	if slices.Contains(resolved.Tags, api.RolloutTag) && !slices.Contains(spec.Tags, api.RolloutTag) {
		spec.Tags = append(slices.Clip(spec.Tags), api.RolloutTag)
	}
	return spec, nil
}

// addControlMessages adds the transition's cancellations to c, and its pause or resume message for
// child runs.
func (t *leaderTerm) addControlMessages(c *command.AdvanceRun, change *workflow.Transition, env *runEnv) {
	for i := range change.Cancellations {
		t.addCancellation(c, &change.Cancellations[i], env)
	}
	if change.MessageForChildRuns == 0 {
		return
	}
	reason := "" // do not pass on the user's reason, because every descendant would store a copy
	if change.MessageForChildRuns == model.RunPause {
		reason = fmt.Sprintf("run %d was paused", c.Run)
	}
	for _, id := range env.runningWork {
		if id == 0 {
			continue
		}
		c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{
			Run:     id,
			Message: model.RunMessage{Kind: change.MessageForChildRuns, Run: c.Run, Text: reason},
		})
	}
}

// addCancellation adds the cancellation of a step's job or child run to c. For a loop, it cancels
// all running items.
func (t *leaderTerm) addCancellation(c *command.AdvanceRun, x *workflow.Cancellation, e *runEnv) {
	add := func(id, run job.ID) {
		if id != 0 {
			c.JobsToCancel = append(c.JobsToCancel, id)
		}
		if run != 0 {
			c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{
				Run:     run,
				Message: model.RunMessage{Kind: x.MessageKind, Run: c.Run, Text: x.Reason, Terminate: x.Terminate},
			})
		}
	}
	if x.Job != 0 || x.Run != 0 {
		add(x.Job, x.Run)
		return
	}
	for _, item := range e.runningItems(x.Step) {
		add(item.Job, item.Child)
	}
}
