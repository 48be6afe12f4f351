package runs

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// TransitionApplier stores the transitions that the leader computes for workflow runs.
type TransitionApplier struct {
	*entry.Context
	jobs        *store.Jobs
	runs        *store.Runs
	quotas      *store.Quotas
	submissions *jobs.SubmissionApplier
	control     *jobs.Controller
	workflows   *WorkflowApplier
	locks       *rolloutLocker
	chains      *runChainer
	inbox       *Inbox
}

func (a *TransitionApplier) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.claimRequest), entry.WithResult(a.advanceRun)}
}

// ApplyPrepared applies a transition that the leader computed in advance and attached to
// the current command. An outdated transition is skipped. A transition is outdated if the workflow
// run advanced or received other messages after the leader computed it.
func (a *TransitionApplier) ApplyPrepared(c *command.AdvanceRun, id job.ID, r *command.Result) *job.Error {
	if c == nil {
		return nil
	}

	run := a.runs.Find(id)
	isCurrent := run != nil && run.TransitionCount == c.ExpectedTransitionCount &&
		len(run.Inbox) == c.Transition.ConsumedMessageCount
	if !isCurrent || a.reopensRunWithoutWorkflow(run, c) {
		return nil
	}

	// A run's first transition is planned before the run has an ID.
	setRunID(c, id)

	// Use a separate result, because advanceRun would overwrite r.Job.
	var result command.Result
	if err := a.advanceRun(c, &result); err != nil {
		return err
	}
	r.Run = id
	r.Transitioned = true
	r.Dispatched = result.Dispatched
	return nil
}

// setRunID makes c, and everything that it starts, refer to the run with the given ID.
func setRunID(c *command.AdvanceRun, id job.ID) {
	c.Run = id
	for i := range c.Transition.ChangedItems {
		c.Transition.ChangedItems[i].Run = id
	}
	for i := range c.JobsToSubmit {
		c.JobsToSubmit[i].RunStep.Run = id
	}
	for i := range c.RunsToStart {
		if ref := c.RunsToStart[i].Parent; ref != nil {
			ref.Run = id
		} else {
			c.RunsToStart[i].Cause.ID = id.String()
		}
	}
	for i := range c.MessagesToRuns {
		if ref := c.MessagesToRuns[i].NewParentStep; ref != nil {
			ref.Run = id
		}
	}
}

// advanceRun applies a transition to a workflow run. It also starts and cancels the jobs and child
// runs that the transition specifies.
func (a *TransitionApplier) advanceRun(c *command.AdvanceRun, r *command.Result) *job.Error {
	old, err := a.runs.Require(c.Run)
	if err != nil {
		return err
	}
	// A transition that was planned from an older row could start a step twice.
	if old.TransitionCount != c.ExpectedTransitionCount {
		return fact.RunAdvanced.Reject(old.ID)
	}
	if a.reopensRunWithoutWorkflow(old, c) {
		return fact.WorkflowNotFound.Reject(old.Workflow)
	}

	if err := a.inbox.copyOutputs(old, c); err != nil {
		return err
	}
	next := model.ApplyTransition(old, &c.Transition)
	// The transition consumed the messages at the front of the inbox, so their spilled outputs are no longer needed.
	consumed := old.Inbox[:len(old.Inbox)-len(next.Inbox)]
	a.inbox.removeSpilledOutputs(old.ID, consumed)

	// The leader could not know this entry's log index when it planned the transition.
	for i := range next.Steps {
		if step := &next.Steps[i]; step.State == job.StepWaiting && step.WaitStartLogIndex == 0 {
			step.WaitStartLogIndex = a.Index
		}
	}
	for i := range c.Transition.ChangedItems {
		if item := &c.Transition.ChangedItems[i]; item.Removed {
			a.runs.PutItem(next, item.StepRef, nil)
		} else {
			a.runs.PutItem(next, item.StepRef, item)
		}
	}

	a.emitStepEvents(next, c.Events)
	a.startWorkAndStore(old, next, c, r)
	a.cancelJobsAndMessageRuns(next, c)

	if !c.Transition.RunEnded {
		a.Events.EmitRun(job.RunAdvanced, next, transitionEventDetail(c.Transition.ChangedSteps, next))
		return nil
	}
	a.finishRun(next)
	return nil
}

// startWorkAndStore creates the jobs and child runs of a transition, links them to their steps in next,
// and stores next. A step whose work cannot start gets a failure in the inbox.
func (a *TransitionApplier) startWorkAndStore(old, next *model.Run, c *command.AdvanceRun, r *command.Result) {
	r.Job = next.ID
	r.Dispatched = len(c.JobsToSubmit) > 0 // until insertStepJobs finds an assigned job that it cannot dispatch
	findStep := next.StepFinder(len(c.JobsToSubmit) + len(c.RunsToStart) + len(c.MessagesToRuns) + len(c.StepEndedMessages))
	rejected := a.insertStepJobs(next, findStep, c, r)
	for i := range c.MessagesToRuns {
		a.linkStepToJobOrRun(next, findStep, c.MessagesToRuns[i].NewParentStep, 0, c.MessagesToRuns[i].Run)
	}

	chain, children, stepResults := a.chains.newChildRuns(next, c)
	stepResults = slices.Concat(stepResults, rejected)
	for _, child := range children {
		a.linkStepToJobOrRun(next, findStep, child.Parent, 0, child.ID)
	}
	for i := range stepResults { // these steps have neither a job nor a child run
		ref := job.StepRef{Run: next.ID, Step: stepResults[i].Step, Item: stepResults[i].Item}
		a.linkStepToJobOrRun(next, findStep, &ref, 0, 0)
	}

	// Store the parent run before its children. If the parent is the root of its chain, storing a
	// child updates the chain totals in the parent's row. Storing the parent afterward would
	// overwrite the updated totals.
	a.runs.Store(old, next)
	for _, child := range children {
		a.runs.Store(nil, child)
	}
	a.chains.saveChainTotals(chain)

	for i := range stepResults {
		a.inbox.Append(next.ID, &stepResults[i], stepEventDetail(&stepResults[i]))
	}
}

// finishRun reports the end of a stored run and releases what the run held.
func (a *TransitionApplier) finishRun(next *model.Run) {
	text := next.State.String()
	if next.Error != nil {
		text += model.EndingSeparator + fact.OfRunError(next.Error)
	}
	a.Events.EmitRun(job.RunEnded, next, text)

	a.locks.removeLockUse(next)
	a.workflows.retainWorkflowForRollback(next)
	a.notifyParentRun(next)
}

// reopensRunWithoutWorkflow reports whether c would reopen a finished run whose workflow no longer
// exists. This can happen if the workflow was deleted after the leader computed c.
func (a *TransitionApplier) reopensRunWithoutWorkflow(r *model.Run, c *command.AdvanceRun) bool {
	return r.State.Ended() && !c.Transition.Status.State.Ended() && a.workflows.workflowOf(r) == nil
}

// insertStepJobs creates the jobs of a transition. It returns a failed step result for each job that
// the namespace has no room for. It clears r.Dispatched if a job that the leader assigned to an agent was
// not dispatched.
func (a *TransitionApplier) insertStepJobs(
	run *model.Run, findStep func(string) *model.RunStep, c *command.AdvanceRun, r *command.Result,
) (rejected []model.RunMessage) {
	for i := range c.JobsToSubmit {
		submit := &c.JobsToSubmit[i]
		if submit.RunStep != nil {
			if err := cmp.Or(a.quotas.CheckStepStorage(run, submit.RunStep.Step), a.checkOrdering(run, &submit.Spec)); err != nil {
				rejected = append(rejected, stepFailure(*submit.RunStep, err.Code, err.Message))
				r.Dispatched = r.Dispatched && submit.Assign == nil
				continue
			}
		}

		id, dispatched := a.submissions.InsertJob(submit, 0, run)
		r.Dispatched = r.Dispatched && dispatched == (submit.Assign != nil)
		a.linkStepToJobOrRun(run, findStep, submit.RunStep, id, 0)
	}
	return rejected
}

// checkOrdering rejects an ordering key on a step that a job waits for. With the same key, neither could finish.
func (a *TransitionApplier) checkOrdering(run *model.Run, spec *model.Spec) *job.Error {
	if spec.OrderingKey == "" {
		return nil
	}
	if waiting := a.jobs.JobWaitingFor(run); waiting != nil {
		return fact.OrderedChildStep.Reject(waiting.ID)
	}
	return nil
}

// linkStepToJobOrRun records which job or child run executes a step or loop item. It modifies the
// step in place. This is safe because the step belongs to a new version of the workflow run, which
// readers cannot see yet.
func (a *TransitionApplier) linkStepToJobOrRun(
	run *model.Run, findStep func(string) *model.RunStep, ref *job.StepRef, jobID, childRunID job.ID,
) {
	if ref == nil {
		return
	}
	if ref.Item > 0 {
		a.runs.PutItem(run, *ref, &model.RunItem{StepRef: *ref, State: job.StepRunning, Job: jobID, Child: childRunID})
		return
	}
	if s := findStep(ref.Step); s != nil {
		s.Job = jobID
		s.Run = childRunID
	}
}

// emitStepEvents adds the events of a run's "emit" steps to the feed. If r is a child run that
// executes a loop iteration, the events carry the ID of the enclosing workflow run instead of r's
// ID. This matches the value of run.id in expressions.
func (a *TransitionApplier) emitStepEvents(r *model.Run, events []model.CustomEvent) {
	for len(events) > 0 && r.LoopStep != "" && r.Parent != nil {
		parent := a.runs.Find(r.Parent.Run)
		if parent == nil {
			break
		}
		r = parent
	}

	for i := range events {
		a.Events.EmitCustom(r.Namespace, &events[i], r.ID).Initiator = r.CreatedBy
	}
}

// cancelJobsAndMessageRuns cancels the jobs in c.JobsToCancel and delivers c.MessagesToRuns.
// It skips a job that has already finished, because the workflow run has already
// been sent that job's result.
func (a *TransitionApplier) cancelJobsAndMessageRuns(run *model.Run, c *command.AdvanceRun) {
	for _, id := range c.JobsToCancel {
		_ = a.control.CancelJob(&command.Cancel{Job: id, Reason: fact.CancelledByRun.Text(c.Run)}, new(command.Result))
	}
	for i := range c.MessagesToRuns {
		delivery := &c.MessagesToRuns[i]
		a.reparentRun(run, delivery)
		a.inbox.Append(delivery.Run, new(delivery.Message), delivery.Message.Kind.String())
	}
}

// reparentRun attaches a finished child run to a new parent step, so that the child can be
// compensated or retried.
func (a *TransitionApplier) reparentRun(parent *model.Run, delivery *command.MessageToRun) {
	if delivery.NewParentStep == nil {
		return
	}
	old := a.runs.Find(delivery.Run)
	if old == nil {
		return
	}

	next := new(*old)
	next.Parent = delivery.NewParentStep
	next.ReopenedBy = parent.ReopenedBy
	a.runs.Store(old, next)
}

// notifyParentRun sends the outcome of a finished child run to its parent's inbox.
func (a *TransitionApplier) notifyParentRun(r *model.Run) {
	if r.Parent == nil {
		return
	}
	m := model.ResultMessage(r)
	a.inbox.Append(r.Parent.Run, m, stepEventDetail(m))
}

// transitionEventDetail lists the steps that a transition changed, with their new states.
func transitionEventDetail(steps []model.RunStep, r *model.Run) string {
	if len(steps) == 0 {
		return r.State.String()
	}

	var b strings.Builder
	for i := range steps {
		if i > 0 {
			b.WriteString(", ")
		}
		if b.Len() > record.MaxEventDetailBytes {
			break
		}
		b.WriteString(stepLabel(steps[i].ID))
		b.WriteByte(' ')
		b.WriteString(steps[i].State.String())
	}
	return b.String()
}

// claimRequest clears the Unsent flag of a call or notify step. The leader does that before it sends the step's
// request, so that a later leader knows that the request may have been sent. c.Release sets the flag again.
func (a *TransitionApplier) claimRequest(c *command.ClaimRequest) *job.Error {
	old, err := a.runs.Require(c.Run)
	if err != nil {
		return err
	}
	step := old.Step(c.Step)
	isCurrentAttempt := step != nil && step.AttemptID == c.AttemptID
	if !isCurrentAttempt || step.Unsent == c.Release { // a request can be claimed only once, until it is released
		return fact.NoUnsentRequest.Reject(c.Step, c.Run, c.AttemptID)
	}

	next := new(*old)
	next.Steps = slices.Clone(old.Steps)
	next.Step(c.Step).Unsent = c.Release
	a.runs.Grow(next, 0)
	return nil
}
