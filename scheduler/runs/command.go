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
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// buildTransition turns the engine's result into the command that commits it.
func (t *leaderTerm) buildTransition(env *runEnv, change *workflow.Transition) *transition {
	run := env.run
	cmd := &command.AdvanceRun{
		Run:                     run.ID,
		ExpectedTransitionCount: run.TransitionCount,
		Transition:              change.RunTransition,
		Events:                  change.Events,
	}
	x := &transition{runBefore: run, runAfter: model.ApplyTransition(run, &cmd.Transition), command: cmd}

	fits := t.addStarts(env, x, change)
	for _, reopen := range change.RunsToReopen {
		parentStep := &job.StepRef{Run: run.ID, Step: reopen.Step, Item: reopen.Item}
		cmd.MessagesToRuns = append(cmd.MessagesToRuns, command.MessageToRun{
			Run:           reopen.Run,
			Message:       t.reopenMessage(x.runAfter, reopen.Step, reopen.MessageKind),
			NewParentStep: parentStep,
		})
	}
	for _, m := range change.Messages {
		cmd.MessagesToRuns = append(cmd.MessagesToRuns, command.MessageToRun{Run: m.Run, Message: m.Message})
	}
	t.addControlMessages(cmd, change, env)

	x.outcome = env.outcome()
	if x.outcome == ready && (!fits || cmd.Msgsize() > maxTransitionBytes) {
		x.outcome = oversized
	}
	return x
}

// addStarts admits the jobs and child runs of a change, and adds them to x. One that is rejected fails its step.
// addStarts stops and returns false if there are several and they are too large or too costly for one transition.
func (t *leaderTerm) addStarts(env *runEnv, x *transition, change *workflow.Transition) bool {
	cmd := x.command
	size := 0
	work := budget.Unlimited()

	endStep := func(step string, item int64, failure *job.RunError) {
		m := model.RunMessage{Kind: model.RunStepEnded, Step: step, Item: item, State: job.StepCompleted}
		if failure != nil {
			failure.Step, failure.Item = step, item
			m.State = job.StepFailed
			m.Error = workflow.TruncateError(failure)
		}
		cmd.StepEndedMessages = append(cmd.StepEndedMessages, m)
	}
	isOverBudget := func() bool {
		canSplit := len(change.JobsToSubmit)+len(change.RunsToStart) > 1
		return canSplit && (size > maxStartBytesPerTransition || work.Used() > maxAdmissionCost)
	}

	for _, stepJob := range change.JobsToSubmit {
		submit, failure := t.admitStepJob(env, stepJob, work)
		if submit == nil {
			endStep(stepJob.Step, stepJob.Item, failure)
		} else {
			submit.RunStep = &job.StepRef{Run: cmd.Run, Step: stepJob.Step, Item: stepJob.Item}
			submit.Spec.RestoresAgent = stepJob.RestoresAgent
			submit.Spec.MinRetention = max(env.run.Retention, env.run.AncestorRetention)
			if submit.Spec.IsOneAttemptCommand() {
				submit.Spec.InitialLease = t.commandLease(env.run, stepJob)
			}
			submit.Spec.Traceparent = t.stepJobTraceparent(x.runAfter, stepJob.Step, &submit.Spec)
			cmd.JobsToSubmit = append(cmd.JobsToSubmit, *submit)
			size += submit.Msgsize()
		}
		if isOverBudget() {
			return false
		}
	}

	for i := range change.RunsToStart {
		child := &change.RunsToStart[i]
		if child.LoopBodyStepID == "" && !env.mayBlock() { // the child's definition must be parsed, and its input validated
			return false
		}
		spec, failure := t.childRunSpec(env, child, work)
		if failure == nil {
			failure = cmp.Or(checkKeyNotHeldByAncestor(env, spec), checkStaysWithinLock(env, spec))
		}

		if failure == nil {
			spec.Traceparent = t.Tracer.StepTraceparent(x.runAfter, child.Step)
			if !child.Detached && t.Machine.SchemaVersion() >= gate.AncestorJob {
				spec.AncestorJob = env.run.OwnerJob()
			}
			cmd.RunsToStart = append(cmd.RunsToStart, *spec)
			size += spec.Msgsize()
		}
		if failure != nil || child.Detached { // a step does not wait for a detached child
			endStep(child.Step, child.Item, failure)
		}
		if isOverBudget() {
			return false
		}
	}
	return true
}

// commandLease returns the lease with which a one-attempt command of run starts. A longer one would let a lost
// agent delay the next tick of the run's schedule, or delay a rollout beyond its unreachable_after.
func (t *leaderTerm) commandLease(run *model.Run, stepJob workflow.StepJob) job.Duration {
	lease := job.MaxAutomaticLease
	if stepJob.UnreachableAfter != 0 {
		lease = min(lease, stepJob.UnreachableAfter)
	}
	if run.Schedule == "" {
		return lease
	}

	// The schedule may have been deleted or replaced since the run started.
	if schedule, err := t.Machine.Schedule(model.KeyOf(run.Namespace, run.Schedule)); err == nil && schedule.CommandLease() != 0 {
		lease = min(lease, schedule.CommandLease())
	}
	return lease
}

// startCount returns the number of jobs and child runs that x starts.
func (x *transition) startCount() int {
	return len(x.command.JobsToSubmit) + len(x.command.RunsToStart)
}

// admitStepJob returns the command that submits a step's job, or the error that fails the step. PrepareEntry
// cannot evaluate schemas, expressions or selectors, so it leaves a job that needs them to the shard.
func (t *leaderTerm) admitStepJob(
	env *runEnv, stepJob workflow.StepJob, work *budget.Budget,
) (submit *command.Submit, failure *job.RunError) {
	run := env.run
	identity := access.Resolve(t.Machine, run.RunAs)

	owner, ok := env.ownerJob()
	if !ok {
		return nil, new(job.RunError) // never reported, because the transition is discarded
	}
	route := admission.Step
	if owner != nil {
		route = admission.AwaitedStep
		stepJob.Template = new(*stepJob.Template)
		stepJob.Template.Metadata = model.MergeLabels(owner.ApplicationMetadata(), stepJob.Template.Metadata)
	}

	if env.isInline() {
		submit = t.Admitter.For(route).AdmitSimpleJob(identity, run.Namespace, stepJob.Template, env.now)
		if submit == nil || t.Machine.CheckResidentMemory(&command.Item{Namespace: run.Namespace, Command: submit}) != nil {
			env.obstacle = leftToShard
			return nil, new(job.RunError) // never reported, because the obstacle discards the transition
		}
	} else {
		var rejection *admission.Rejection
		submit, rejection = t.Admitter.For(route).WithoutBuiltinPayloads().WithBudget(work).
			AdmitJob(identity, run.Namespace, stepJob.Template, env.now)
		if rejection != nil {
			if rejection.Denied != nil {
				return nil, deniedRunError(explainDenial(rejection.Denied, stepDeniedMessage))
			}
			return nil, &job.RunError{Kind: "invalid", Message: rejection.Error()}
		}
	}

	if owner != nil {
		submit.Spec.InheritFairnessKey(owner)
	}
	if stepJob.Computed {
		check := func(author access.Principal) *job.Error {
			return t.checkComputedJob(author, run.Namespace, &submit.Spec)
		}
		if denied := t.checkInputAuthors(run, check); denied != nil {
			return nil, deniedRunError(denied)
		}
	}
	return submit, nil
}

// childRunSpec returns the spec of the child run that child describes. The parent is env's run.
func (t *leaderTerm) childRunSpec(env *runEnv, child *workflow.ChildRun, work *budget.Budget) (*model.RunSpec, *job.RunError) {
	run := env.run
	spec := &model.RunSpec{
		Workflow: run.Workflow,
		Version:  run.Version,
		LoopStep: child.LoopBodyStepID,
		Input:    child.Input,
		Depth:    run.Depth + 1,
		Tags:     run.Tags,
		Agent:    child.Agent,
		Fanout:   child.Fanout,
	}
	spec.InCompensation = run.InCompensation || strings.HasPrefix(child.Step, job.CompensationPrefix)
	if child.Detached {
		spec.Depth = 1
		spec.Cause = model.RunCause{Kind: "run", Name: child.Step, ID: run.ID.String()}
	} else {
		spec.Parent = &job.StepRef{Run: run.ID, Step: child.Step, Item: child.Item}
		spec.AncestorRetention = max(run.Retention, run.AncestorRetention)
		spec.UnreachableAfter = child.UnreachableAfter
	}

	if child.LoopBodyStepID != "" {
		spec.Depth = run.Depth
		spec.StepCount = child.BodyStepCount
		spec.LoopIndex = child.LoopIndex
		spec.EventCursor = child.EventCursor
		spec.ConcurrencyKey = child.Lock
		spec.RunAs = run.RunAs
		spec.Retention = run.Retention
		spec.RetentionIsDefault = run.RetentionIsDefault
		inheritInputAuthors(spec, run)
		return spec, nil
	}

	var resolved *model.RunSpec
	version, err := env.childVersion(child, spec.InCompensation)
	if err == nil {
		resolved, err = t.Definitions.NewRunSpecWithin(env.ctx, run.Namespace, child.Workflow, version, child.Input, work)
	}
	if leader.IsReadError(err) {
		env.recordFirstErr(err) // discards the transition, so the step does not fail
	}
	if err != nil {
		return nil, &job.RunError{Kind: "run", Message: err.Error()}
	}

	spec.Workflow = resolved.Workflow
	spec.Version = resolved.Version
	spec.Input = resolved.Input
	spec.ConcurrencyKey = resolved.ConcurrencyKey
	if child.Detached || !resolved.RetentionIsDefault { // a nested rollout is kept as long as its parent
		spec.Retention = resolved.Retention
		spec.RetentionIsDefault = resolved.RetentionIsDefault
	}
	spec.StepCount = resolved.StepCount
	spec.RunAs = resolved.RunAs
	inheritInputAuthors(spec, run)
	if slices.Contains(resolved.Tags, api.RolloutTag) && !slices.Contains(spec.Tags, api.RolloutTag) {
		spec.Tags = append(slices.Clip(spec.Tags), api.RolloutTag)
	}
	return spec, nil
}

// addControlMessages adds the transition's cancellations to cmd, and its pause or resume message for
// child runs.
func (t *leaderTerm) addControlMessages(cmd *command.AdvanceRun, change *workflow.Transition, env *runEnv) {
	for i := range change.Cancellations {
		t.addCancellation(cmd, &change.Cancellations[i], env)
	}
	if change.MessageForChildRuns == 0 {
		return
	}

	reason := "" // do not pass on the user's reason, because every descendant would store a copy
	if change.MessageForChildRuns == model.RunPause {
		reason = fmt.Sprintf("run %d was paused", cmd.Run)
	}
	for _, child := range env.runningWork {
		if child == 0 {
			continue
		}
		cmd.MessagesToRuns = append(cmd.MessagesToRuns, command.MessageToRun{
			Run:     child,
			Message: model.RunMessage{Kind: change.MessageForChildRuns, Run: cmd.Run, Text: reason},
		})
	}
}

// addCancellation adds the cancellation of a step's job or child run to cmd. For a loop, it cancels
// all running items.
func (t *leaderTerm) addCancellation(cmd *command.AdvanceRun, cancellation *workflow.Cancellation, env *runEnv) {
	add := func(jobID, childID job.ID) {
		if jobID != 0 {
			cmd.JobsToCancel = append(cmd.JobsToCancel, jobID)
		}
		if childID != 0 {
			cmd.MessagesToRuns = append(cmd.MessagesToRuns, command.MessageToRun{
				Run: childID,
				Message: model.RunMessage{
					Kind:      cancellation.MessageKind,
					Run:       cmd.Run,
					Text:      cancellation.Reason,
					Terminate: cancellation.Terminate,
				},
			})
		}
	}

	if cancellation.Job != 0 || cancellation.Run != 0 {
		add(cancellation.Job, cancellation.Run)
		return
	}
	for _, item := range env.runningItems(cancellation.Step) {
		add(item.Job, item.Child)
	}
}
