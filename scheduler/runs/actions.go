package runs

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/internal/workflow"
)

// An action is a step that the leader executes itself, such as a call or a notification. The action
// starts after its step is committed and runs at most once. If the leader fails while the action is
// in flight, the next leader fails the step with an unknown outcome; see action_claim.go. A planned
// change of leader waits for the action; see handover.go.
//
// A small expression can produce a large payload, and a loop can start thousands of steps. A
// waiting action therefore holds no payload. The payload is rendered from the stored run when the
// action gets a slot, and is kept only if it fits into the limit on payload bytes.

// syncActionsAndEventWaits receives the actions and event waits that a workflow run currently
// needs. It starts those that are not active yet, and cancels active ones that are no longer
// needed.
func (t *leaderTerm) syncActionsAndEventWaits(ctx context.Context, r *model.Run, want []workflow.LeaderAction) {
	if slices.ContainsFunc(want, func(a workflow.LeaderAction) bool { return a.Event != nil }) {
		row, err := t.Machine.WorkflowRun(ctx, r.ID)
		if err != nil || row.TransitionCount != r.TransitionCount {
			return // a later transition was applied, and will cause another call to this method
		}
		r = row // use the stored row, which has the log index at which each wait started
	}
	t.eventWaits.setRunWaits(r, want, false)
	t.actions.reconcile(r, want)
}

// renderersPerQueue is the number of goroutines that render the payloads of one kind of action. It
// bounds the memory of the payloads that have been rendered but not charged yet.
const renderersPerQueue = 2

// memoryFullDelay is how long a renderer waits before each action while memory is full. Actions do
// not stop entirely, because finishing their runs may be the only way to free the memory.
const memoryFullDelay = time.Second

// actionLoop starts the queued actions and ends the steps of unsent actions, until ctx is done.
func (t *leaderTerm) actionLoop(ctx context.Context, _ uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, q := range t.actions.queues {
		for range renderersPerQueue {
			wg.Go(func() {
				for a, actionCtx := t.actions.next(ctx, q); a != nil; a, actionCtx = t.actions.next(ctx, q) {
					t.startAction(ctx, actionCtx, a, &wg)
				}
			})
		}
	}
	for ctx.Err() == nil {
		if results := t.actions.takeUnsent(); len(results) > 0 {
			t.proposeActionResults(ctx, results...)
			continue
		}
		select {
		case <-ctx.Done():
		case <-t.actions.unsent.wakeup:
		}
	}
	return nil
}

// startAction renders an action that has a slot, and executes it in a new goroutine. The action is
// requeued if its payload exceeds the available memory, and held if findBlockingRun returns a run.
// ctx ends with the term. actionCtx also ends when the action is cancelled or loses its slot.
func (t *leaderTerm) startAction(ctx, actionCtx context.Context, a *leaderAction, wg *sync.WaitGroup) {
	if t.holdForHandover(a) {
		return
	}
	if t.IsMemoryFull() {
		ctxutil.Sleep(actionCtx, memoryFullDelay)
	}
	rendered, err := t.renderAction(actionCtx, a)
	var blocker *model.Run
	if rendered != nil && a.kind != workflow.WatchAction {
		blocker, err = t.findBlockingRun(actionCtx, a) // after rendering, which can be slow
	}
	switch {
	case actionCtx.Err() != nil || rendered == nil && err == nil: // the step no longer needs the action
		t.actions.release(a)
	case err != nil:
		t.log.ErrorContext(ctx, "failed to read the run of a step; retrying", obs.RunID(a.run), obs.Err(err))
		wg.Go(func() {
			ctxutil.Sleep(actionCtx, time.Second)
			t.actions.requeue(a, 0)
		})
	case blocker != nil:
		t.holdAction(ctx, a, blocker)
	case !t.actions.reservePayload(a, renderedBytes(rendered)):
		t.actions.requeue(a, 0)
	default:
		if t.actions.hasOverflow(a) {
			t.requestActionSync(a.namespace, a.run)
		}
		wg.Go(func() { t.claimAndExecuteAction(actionCtx, a, rendered) })
	}
}

// renderAction evaluates the templates of an action's step. It returns nil if the attempt has
// ended. A permanent error is returned in the RenderedAction, so that it fails the step.
func (t *leaderTerm) renderAction(ctx context.Context, a *leaderAction) (rendered *workflow.RenderedAction, err error) {
	defer func() {
		p := recover()
		if p != nil { // a panic must affect only this step
			t.log.ErrorContext(ctx, "rendering the request of a step panicked", obs.RunID(a.run), obs.Err(fmt.Errorf("%v\n%s", p, debug.Stack())))
			err = errTransitionPanicked
		}
		if p != nil || isPermanentTransitionError(err) {
			rendered, err = &workflow.RenderedAction{Error: &job.RunError{Kind: "internal", Message: "the request was not sent: " + err.Error()}}, nil
		}
	}()
	r, err := t.Machine.WorkflowRun(ctx, a.run)
	if err != nil {
		return nil, err
	}
	d, err := t.Definitions.ForRun(ctx, r)
	if err != nil {
		return nil, err
	}
	e := &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow()}
	if rendered = d.RenderAction(r, e, a.step, a.attempt); e.firstErr != nil {
		return nil, e.firstErr
	}
	t.setActionTraceparent(r, a.step, rendered)
	setActionAudit(r, a.step, rendered)
	return rendered, nil
}

// setActionAudit attributes a rendered call or notification to its run.
func setActionAudit(r *model.Run, step string, a *workflow.RenderedAction) {
	switch {
	case a == nil:
	case a.Call != nil:
		a.Call.Audit = r.StepAuditEntry(step)
	case a.Notify != nil:
		a.Notify.Audit = r.StepAuditEntry(step)
	}
}

// renderedBytes estimates the memory that an action's data needs while the action is in flight.
func renderedBytes(a *workflow.RenderedAction) (n int) {
	switch {
	case a.Call != nil:
		n = len(a.Call.Type) + len(a.Call.Payload) + len(a.Call.AgentSelector)
	case a.Notify != nil && a.Notify.Message != nil:
		m := a.Notify.Message
		n = 2 * (len(m.Title) + len(m.Text) + len(m.Data)) // the sender encodes a copy
	case a.Notify != nil:
		n = len(a.Notify.Body) + len(a.Notify.URL)
		for _, l := range a.Notify.Headers {
			n += len(l.Key) + len(l.Value)
		}
	case a.AgentTargets != nil:
		n = 4 * len(a.AgentTargets.AgentIDsJSON) // the watch also decodes the IDs, and keeps a timestamp for each
	}
	return n
}

// executeAction executes one action and proposes its result.
func (t *leaderTerm) executeAction(ctx context.Context, a *leaderAction, rendered *workflow.RenderedAction) {
	var output job.JSON
	failed := &job.RunError{Kind: "unsupported", Message: "this node does not support this kind of step"}
	switch {
	case rendered.Error != nil:
		failed = rendered.Error
	case rendered.AgentTargets != nil:
		t.watchTargetAgents(ctx, a, rendered.AgentTargets)
		return
	case rendered.Call != nil && t.CallAgent != nil:
		output, failed = t.CallAgent(ctx, a.namespace, rendered.Call)
	case rendered.Notify != nil && t.SendNotification != nil:
		output, failed = t.sendTracedNotification(ctx, a, rendered.Notify)
	}
	if ctx.Err() != nil {
		return // either the action was cancelled and needs no result, or the term ended and the next leader will report the result
	}
	t.proposeActionResults(ctx, a.resultCommand(output, failed))
}

// sendNotification sends the request of a notify step, with the secrets that the step or its channel names.
func (t *leaderTerm) sendNotification(ctx context.Context, a *leaderAction, n *workflow.NotifyRequest) (job.JSON, *job.RunError) {
	names := n.SecretNames()
	if m := n.Message; m != nil {
		var err *job.Error
		if m.Channel, err = ResolveChannel(t.Machine, a.namespace, m.ChannelName); err != nil {
			return nil, &job.RunError{Kind: err.Code, Message: err.Message}
		}
		names = m.Channel.SecretNames()
	}
	if len(names) == 0 {
		return t.SendNotification(ctx, n)
	}
	if err := access.Resolve(t.Machine, n.RunAs).CheckSecrets(access.Target{Namespace: a.namespace, Workflow: n.Workflow}, names); err != nil {
		return nil, deniedRunError(explainDenial(err, "the workflow's identity may not use the step's secrets"))
	}
	var err error
	if n.SecretValues, err = t.SecretKeys.Values(t.Machine, a.namespace, names...); err == nil {
		e := n.Audit
		e.Action, e.Target, e.Result, e.Detail = "useSecrets", "/v1/runs/"+a.run.String(), job.AuditStarted, strings.Join(names, " ")
		_, err = t.Propose(ctx, command.Item{Command: &command.RecordAudit{Entry: e}})
	}
	if err != nil {
		return nil, &job.RunError{Kind: secret.ErrorKind, Message: err.Error()}
	}
	return t.SendNotification(ctx, n)
}

// resultCommand returns the command that records the result of the step. The error message can
// contain a long response from a remote server, so it is shortened before it enters the Raft log.
func (a *leaderAction) resultCommand(output job.JSON, failed *job.RunError) command.Item {
	m := model.RunMessage{Kind: model.RunStepEnded, Step: a.step, AttemptID: a.attempt, State: job.StepCompleted, Payload: output}
	if failed != nil {
		failed.Step = a.step
		m.State, m.Payload, m.Error = job.StepFailed, nil, workflow.TruncateError(failed)
	} else if a.kind == workflow.CallAction && len(output) > workflow.MaxCallOutputBytes {
		m.Payload, m.OutputOmitted = nil, true
	}
	return command.Item{Namespace: a.namespace, Command: &command.SendRunMessage{Run: a.run, Message: m}}
}

// unknownOutcomeCommand returns the command that fails a step whose request another leader may have
// sent.
func (a *leaderAction) unknownOutcomeCommand() command.Item {
	return a.resultCommand(nil, &job.RunError{Kind: "unknown", Message: "the leader changed while the step was running, so its outcome is unknown"})
}

// unsentCommand returns the command that ends a step whose request this leader never sent.
func (a *leaderAction) unsentCommand() command.Item {
	if a.inherited {
		return a.unknownOutcomeCommand()
	}
	m := model.RunMessage{Kind: model.RunStepEnded, Step: a.step, AttemptID: a.attempt, State: job.StepCancelled, Error: workflow.CancelledBeforeSendError(a.step)}
	return command.Item{Namespace: a.namespace, Command: &command.SendRunMessage{Run: a.run, Message: m}}
}

// proposeActionResults records the results of steps that the leader executed.
func (t *leaderTerm) proposeActionResults(ctx context.Context, results ...command.Item) {
	if _, err := t.Propose(ctx, results...); err != nil && ctx.Err() == nil {
		t.log.ErrorContext(ctx, "failed to record the results of call and notify steps", obs.Count(len(results)), obs.Err(err))
	}
}

// takeOverInheritedActions takes over the steps that the previous leader was executing:
//
//   - A step that waits for an event or watches agents is resumed.
//   - A call or notify step is queued again if the log records its request as unsent. Otherwise, it
//     is failed with an unknown outcome.
//
// If a run's definition is permanently unreadable, the run is aborted, because its steps could
// never finish.
func (t *leaderTerm) takeOverInheritedActions(ctx context.Context) error {
	ids, err := t.Machine.Query().RunIDsWithLeaderActions(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		r, err := t.Machine.WorkflowRun(ctx, id)
		if err != nil {
			if ignoreNotFound(err) == nil {
				continue
			}
			return err
		}
		t.actions.reconcileAfterFailover(r) // even if the definition cannot be read now
		d, err := t.Definitions.ForRun(ctx, r)
		if isPermanentTransitionError(err) {
			var x *transition
			if x, err = t.buildAbortTransition(ctx, r, err); err == nil {
				if !t.commitTransitions(ctx, t.shardOf(id), []*transition{x}) {
					return fmt.Errorf("aborting run %d: the outcome is unknown", id)
				}
				continue
			}
		}
		if err != nil {
			t.log.ErrorContext(ctx, "failed to take over run from the previous leader", obs.RunID(r.ID), obs.Err(err))
			continue
		}
		want := d.EngineActions(r, &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow()})
		t.eventWaits.setRunWaits(r, want, true)
		t.actions.reconcile(r, want)
	}
	return nil
}
