package runs

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/wording"
	"github.com/orrery-io/orrery/internal/workflow"
)

// An action is a step that the leader executes itself, such as a call or a notification. The action
// starts after its step is committed and runs at most once. If the leader fails while the action is
// in flight, the next leader fails the step with an unknown outcome; see action_claim.go. A planned
// change of leader waits for the action; see handover.go.
//
// A small expression can produce a large payload, and a loop can start thousands of steps. A
// waiting action therefore holds no payload. The payload is rendered from the stored run when the
// action gets a slot.

// actionLoop starts the queued actions and ends the steps of unsent actions, until ctx is done.
func (t *leaderTerm) actionLoop(ctx context.Context, _ uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()

	for _, q := range t.actions.queues {
		wg.Go(func() {
			for await(ctx, q.wakeup) {
				if a, actionCtx := t.actions.start(ctx, q); a != nil { // taking a slot signals q.wakeup again
					t.startAction(actionCtx, a, &wg)
				}
			}
		})
	}

	for await(ctx, t.actions.hasResults) {
		for results := range slices.Chunk(t.actions.takeResults(), maxRunsPerBatch) {
			t.proposeActionResults(ctx, results...)
		}
	}
	return nil
}

// startAction renders an action that has a slot, and executes it in a new goroutine.
func (t *leaderTerm) startAction(ctx context.Context, action *leaderAction, wg *sync.WaitGroup) {
	rendered, err := t.renderAction(ctx, action)
	if isPermanentTransitionError(err) { // a retry cannot help, so let executeAction fail the step
		failure := &job.RunError{Kind: "internal", Message: "the request was not sent: " + err.Error()}
		rendered = &workflow.RenderedAction{Error: failure}
	} else if err != nil {
		t.retryAction(ctx, action, err)
		return
	}
	if rendered == nil { // the step no longer needs the action
		t.actions.release(action)
		return
	}

	t.actions.chargePayload(action, renderedBytes(rendered))
	wg.Go(func() {
		sendsRequest := action.kind != workflow.WatchAction
		if sendsRequest && !t.claimRequest(ctx, action) {
			return
		}
		t.executeAction(ctx, action, rendered)
		t.actions.release(action)
	})
}

// renderAction evaluates the templates of an action's step, and adds the audit entry and the trace
// context to its request. It returns nil if the attempt has ended.
func (t *leaderTerm) renderAction(ctx context.Context, action *leaderAction) (_ *workflow.RenderedAction, err error) {
	defer t.recoverPanic(ctx, action.run, &err)

	run, def, err := t.loadRun(ctx, action.run)
	if err != nil {
		return nil, err
	}

	env := t.newEnv(ctx, run)
	rendered := def.RenderAction(run, env, action.step, action.attempt)
	switch {
	case rendered == nil:
		return nil, env.firstErr
	case rendered.Call != nil:
		rendered.Call.Audit = stepAuditEntry(run, action.step)
		rendered.Call.Traceparent = t.Tracer.StepTraceparent(run, action.step)
	case rendered.Notify != nil:
		rendered.Notify.Audit = stepAuditEntry(run, action.step)
		rendered.Notify.Traceparent = t.Tracer.StepTraceparent(run, action.step)
	}
	return rendered, env.firstErr
}

// stepAuditEntry returns the audit entry that attributes a request to a step, with its text filled in.
func stepAuditEntry(run *model.Run, step string) model.AuditEntry {
	entry := run.StepAuditEntry(step)
	return *wording.AuditEntry(&entry)
}

// renderedBytes returns the size of an action's payload.
func renderedBytes(a *workflow.RenderedAction) (n int) {
	switch {
	case a.Call != nil:
		n = len(a.Call.Payload)
	case a.Notify != nil: // a message to a channel is small
		n = len(a.Notify.Body)
	}
	return n
}

// executeAction executes one action and proposes its result. Watching the agents of a rollout has no
// result: it continues until the action is cancelled.
func (t *leaderTerm) executeAction(ctx context.Context, action *leaderAction, rendered *workflow.RenderedAction) {
	var output job.JSON
	var failed *job.RunError
	switch {
	case rendered.Error != nil:
		failed = rendered.Error
	case rendered.AgentTargets != nil:
		t.watchTargetAgents(ctx, action, rendered.AgentTargets)
		return
	case rendered.Call != nil && t.CallAgent != nil:
		output, failed = t.CallAgent(ctx, action.namespace, rendered.Call)
	case rendered.Notify != nil && t.SendNotification != nil:
		output, failed = t.sendTracedNotification(ctx, action, rendered.Notify)
	default:
		failed = &job.RunError{Kind: "unsupported", Message: "this node does not support this kind of step"}
	}

	// If the action was cancelled, its step needs no result. If the term has ended, the next leader
	// fails the step with an unknown outcome.
	if ctx.Err() != nil {
		return
	}
	if failed != nil && t.Machine.SchemaVersion() < gate.RetryAfter {
		failed.RetryAfter = 0
	}
	t.proposeActionResults(ctx, action.resultCommand(output, failed))
}

// sendNotification sends the request of a notify step, with the secrets that the step or its channel names.
func (t *leaderTerm) sendNotification(
	ctx context.Context, action *leaderAction, request *workflow.NotifyRequest,
) (job.JSON, *job.RunError) {
	names := request.SecretNames()
	if message := request.Message; message != nil {
		var err *job.Error
		message.Channel, err = ResolveChannel(t.Machine, action.namespace, message.ChannelName)
		if err != nil {
			return nil, &job.RunError{Kind: err.Code, Message: err.Message}
		}
		names = message.Channel.SecretNames()
	}

	if len(names) == 0 {
		return t.SendNotification(ctx, request)
	}

	target := access.Target{Namespace: action.namespace, Workflow: request.Workflow}
	if err := access.Resolve(t.Machine, request.RunAs).CheckSecrets(target, names); err != nil {
		return nil, deniedRunError(explainDenial(err, "the workflow's identity may not use the step's secrets"))
	}

	if err := t.loadSecrets(ctx, action, request, names); err != nil {
		return nil, &job.RunError{Kind: secret.ErrorKind, Message: err.Error()}
	}
	return t.SendNotification(ctx, request)
}

// loadSecrets decrypts the named secrets into a request, and records their use in the audit log.
func (t *leaderTerm) loadSecrets(
	ctx context.Context, action *leaderAction, request *workflow.NotifyRequest, names []string,
) (err error) {
	request.SecretValues, err = t.SecretKeys.Values(t.Machine, action.namespace, names...)
	if err != nil {
		return err
	}

	entry := request.Audit
	entry.Action = "useSecrets"
	entry.Target = "/v1/runs/" + action.run.String()
	entry.Result = job.AuditStarted
	entry.Changes = []model.FieldChange{model.AuditArgument("secrets", names...)}
	_, err = t.Propose(ctx, command.Item{Command: &command.RecordAudit{Entry: entry}})
	return err
}

// resultCommand returns the command that records the result of the step. The error message can
// contain a long response from a remote server, so it is shortened before it enters the Raft log.
func (a *leaderAction) resultCommand(output job.JSON, failed *job.RunError) command.Item {
	message := model.RunMessage{
		Kind:      model.RunStepEnded,
		Step:      a.step,
		AttemptID: a.attempt,
		State:     job.StepCompleted,
		Payload:   output,
	}

	if failed != nil {
		failed.Step = a.step
		message.State = job.StepFailed
		message.Payload = nil
		message.Error = workflow.TruncateError(failed)
	} else if a.kind == workflow.CallAction && len(output) > workflow.MaxCallOutputBytes {
		message.Payload = nil
		message.OutputOmitted = true
	}
	return messageTo(a.namespace, a.run, message)
}

// unknownOutcomeCommand returns the command that fails a step whose request another leader may have
// sent.
func (a *leaderAction) unknownOutcomeCommand() command.Item {
	return a.resultCommand(nil, &job.RunError{Kind: "unknown", Message: "the leader changed while the step was running, so its outcome is unknown"})
}

// cancelledCommand returns the command that ends a step that was stopped before its request was sent.
func (a *leaderAction) cancelledCommand() command.Item {
	m := model.RunMessage{
		Kind:      model.RunStepEnded,
		Step:      a.step,
		AttemptID: a.attempt,
		State:     job.StepCancelled,
		Error:     workflow.CancelledBeforeSendError(a.step),
	}
	return messageTo(a.namespace, a.run, m)
}

// proposeActionResults records the results of steps that the leader executed.
func (t *leaderTerm) proposeActionResults(ctx context.Context, results ...command.Item) {
	_, err := t.Propose(ctx, results...)
	obs.LogFailure(ctx, t.log, err, "failed to record the results of call and notify steps", obs.Count(len(results)))
}

// retryAction frees the slots of an action whose run could not be read, and queues the action again later.
func (t *leaderTerm) retryAction(ctx context.Context, a *leaderAction, err error) {
	obs.LogFailure(ctx, t.log, err, "failed to read the run of a step; retrying", obs.RunID(a.run))
	t.actions.park(a, a.run)
	time.AfterFunc(time.Second, func() { t.actions.requeueParked(a.run) })
}
