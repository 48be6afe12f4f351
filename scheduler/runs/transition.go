package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// shardLoop computes and commits the transitions of a shard's runs, until ctx is done.
func (t *leaderTerm) shardLoop(ctx context.Context, s *runShard) error {
	defer s.splitWorkers.Wait()
	var taken []queuedRun
	for s.waitForWork(ctx) {
		var batch []*transition
		if batch, taken = t.nextTransitionBatch(ctx, s, taken[:0]); t.commitTransitions(ctx, s, batch) {
			continue
		}
		for _, r := range taken {
			s.enqueue(r.namespace, r.id)
		}
		if !ctxutil.Sleep(ctx, time.Second) {
			break
		}
	}
	return nil
}

// nextTransitionBatch dequeues workflow runs and computes their transitions until it has enough for
// one proposal. The first result is the transitions. The second is the "taken" slice with the
// dequeued runs appended.
func (t *leaderTerm) nextTransitionBatch(ctx context.Context, s *runShard, taken []queuedRun) ([]*transition, []queuedRun) {
	var batch []*transition
	size, runBytes := 0, 0
	for start := time.Now(); len(taken) < maxRunsPerBatch && size <= maxBatchBytes && runBytes <= maxBatchRunRowBytes && time.Since(start) < maxBatchComputeTime; {
		r, computed, ok := s.next(taken)
		if !ok {
			break
		}
		taken = append(taken, r)
		id := r.id
		if s.isSplitting(id) {
			continue
		}
		level := t.DiskLevel()
		x, err := t.loadRunAndPlanTransition(ctx, s, id, level, computed)
		switch {
		case errors.Is(err, errGaugesPending):
			t.enqueueRunAfterDelay(r.namespace, id)
		case err != nil && ctx.Err() == nil:
			t.log.ErrorContext(ctx, "failed to compute run transition; retrying", obs.RunID(id), obs.Err(err))
			t.enqueueRunAfterDelay(r.namespace, id)
		case err == nil && x != nil && mustWaitForDisk(x, level):
			s.parkForDisk(r, level)
		case err == nil && x != nil && t.cancelsTooLargeForEntry(ctx, x):
			t.commitInBackground(ctx, s, x)
		case err == nil && x != nil:
			batch, size, runBytes = append(batch, x), size+x.command.Msgsize(), runBytes+x.runBefore.Msgsize()
		}
	}
	return batch, taken
}

// commitTransitions proposes transitions. It returns false if the outcome is unknown.
func (t *leaderTerm) commitTransitions(ctx context.Context, s *runShard, batch []*transition) bool {
	if len(batch) == 0 {
		return true
	}
	items := make([]command.Item, len(batch))
	for i, x := range batch {
		items[i] = x.commandItem()
	}
	for _, x := range batch {
		defer t.actions.settlePermits(t.actions.reservePermits(x), 0) // afterCommit has queued the steps by then
	}
	results, err := t.Propose(ctx, items...)
	if err != nil {
		return ctx.Err() != nil
	}
	var aborts []*transition
	for i, x := range batch {
		err := results[i].Error()
		switch e := results[i].Err; {
		case e == nil:
			if hasStopRequest(x.runBefore) { // otherwise, keep the record of a request that has just arrived
				t.handOverStopRequest(x)
			}
			t.metrics.transitions.Inc()
			t.Tracer.RecordTransition(x.runBefore, x.runAfter, t.wallNow())
			t.reportTransitionFailures(ctx, x)
			t.afterCommit(ctx, x)
			if x.runAfter.State.Ended() {
				s.takeActionSync(x.runBefore.ID) // the run may never be dequeued again
			}
			if len(x.runAfter.Inbox) > 0 {
				s.enqueue(x.runBefore.Namespace, x.runBefore.ID) // the transition consumed only part of the inbox
			}
			continue
		case e.Code == "run_advanced", e.Code == "run_not_found", e.Code == "workflow_not_found":
			s.enqueue(x.runBefore.Namespace, x.runBefore.ID) // the transition was stale, so compute it again
			continue
		case leader.IsPermanent(e) && !x.isAbort:
			var abort *transition
			if abort, err = t.buildAbortTransition(ctx, x.runBefore, e); err != nil {
				break
			}
			if t.cancelsTooLargeForEntry(ctx, abort) {
				if !s.isSplitting(x.runBefore.ID) { // otherwise, this call is already in the background
					t.commitInBackground(ctx, s, abort)
					continue
				}
				if !t.proposeCancelsInChunks(ctx, abort) {
					return ctx.Err() != nil
				}
			}
			aborts = append(aborts, abort)
			continue
		}
		t.logRejectedTransition(ctx, x.runBefore.ID, err)
		t.enqueueRunAfterDelay(x.runBefore.Namespace, x.runBefore.ID)
	}
	return t.commitTransitions(ctx, s, aborts)
}

// logRejectedTransition logs a transition that will be retried. A quota can block any number of runs,
// so it logs only one of those per minute.
func (t *leaderTerm) logRejectedTransition(ctx context.Context, id job.ID, err error) {
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != job.CodeQuotaExceeded {
		t.log.ErrorContext(ctx, "run transition was rejected; retrying", obs.RunID(id), obs.Err(err))
	} else if minute := time.Now().Unix() / 60; t.quotaLogMinute.Swap(minute) != minute {
		t.log.WarnContext(ctx, "runs are waiting for a quota", obs.RunID(id), obs.Err(err))
	}
}

// reportTransitionFailures looks in a committed transition for failures that matter to operators.
// It logs them and counts them in metrics.
func (t *leaderTerm) reportTransitionFailures(ctx context.Context, x *transition) {
	if x.isAbort && x.command.Transition.RunEnded && x.runAfter.Error.Kind != model.TerminatedErrorKind {
		t.metrics.abortedRuns.Inc()
		level := slog.LevelError
		if x.runBefore.State.Ended() && x.runAfter.Error.Kind == "definition" {
			level = slog.LevelWarn // only a warning: a user may have retried or compensated a finished run whose workflow was deleted
		}
		t.log.Log(ctx, level, "run aborted", obs.RunID(x.runBefore.ID), obs.Workflow(x.runBefore.Workflow), obs.Reason(x.runAfter.Error.Message))
	}
	for i := range x.runBefore.Inbox[:x.command.Transition.ConsumedMessageCount] {
		// Report a chain limit error only for the run that hit the limit. Skip messages from child
		// runs, because each child has already reported its own error.
		if m := &x.runBefore.Inbox[i]; m.Run == 0 && m.Job == 0 && m.Error != nil && m.Error.Kind == job.CodeChainLimit {
			t.reportChainLimit(ctx, m.Error.Message)
		}
	}
}

// reportChainLimit logs that a workflow run was not started because of a chain limit, and
// increments a metric. One chain can reach its limit thousands of times. To avoid flooding the log,
// a message is logged only if it differs from the previous message.
func (t *leaderTerm) reportChainLimit(ctx context.Context, message string) {
	t.metrics.chainLimitRejections.Inc()
	if last := t.lastChainLimitMessage.Swap(&message); last == nil || *last != message {
		t.log.WarnContext(ctx, "run chain reached its limit", obs.Reason(message))
	}
}

// transition is a computed state change of a run, together with the command that commits it.
type transition struct {
	runBefore     *model.Run
	runAfter      *model.Run // state after the transition; the jobs and runs that it creates have no IDs yet
	leaderActions []workflow.LeaderAction
	command       *command.AdvanceRun
	// isAbort is set if the transition ends the run because of a permanent error or a termination.
	isAbort bool
	// isMinimalStop is set if minimalStopTransition built the transition. Such a transition is
	// proposed even when disk space is low. It waits for space only if the disk is full and the
	// Raft log would reject it.
	isMinimalStop bool
}

func (t *transition) commandItem() command.Item {
	return command.Item{Namespace: t.runBefore.Namespace, Command: t.command}
}

// afterCommit schedules the wake-up, admission, actions and event waits of a run after its
// transition was committed.
func (t *leaderTerm) afterCommit(ctx context.Context, x *transition) {
	if x.runAfter.WakeAt != 0 && !x.runAfter.State.Ended() {
		t.wakeups.schedule(x.runAfter.WakeAt, t.wallNow(), x.runBefore.Namespace, x.runBefore.ID)
	}
	t.recheckKeyOfReopenedRun(x.runAfter)
	t.syncActionsAndEventWaits(ctx, x.runAfter, x.leaderActions)
	if x.runAfter.PausedAt == 0 {
		t.actions.requeueHeld(x.runBefore.ID)
	}
}

// loadRunAndPlanTransition loads a run and returns its next transition, or nil if there is nothing
// to do now. c is the background worker's result for the run, or nil.
func (t *leaderTerm) loadRunAndPlanTransition(ctx context.Context, s *runShard, id job.ID, level disk.SpaceLevel, c *computation) (x *transition, err error) {
	r, err := t.Machine.WorkflowRun(ctx, id)
	if err != nil {
		if job.KindOf(err) == job.NotFound {
			err = nil // the run was deleted
			t.releaseDescendants(id)
		}
		return nil, err
	}
	if t.holdForStopRequest(ctx, r) {
		return nil, nil //nolint:nilnil // the run is enqueued again later
	}
	now := t.wallNow()
	if len(r.Inbox) == 0 && r.TransitionCount > 0 && (r.WakeAt == 0 || r.WakeAt > now || r.State.Ended()) || len(r.Inbox) == 0 && awaitsConcurrencySlot(r) {
		t.recheckKeyOfReopenedRun(r) // afterCommit is not called if the outcome of a proposal is unknown
		if s.takeActionSync(id) {
			return nil, t.syncCommittedRun(ctx, r, now)
		}
		return nil, nil //nolint:nilnil // there is nothing to do
	}
	e := &runEnv{term: t, ctx: ctx, run: r, now: now, diskLevel: level}
	if change := workflow.Terminate(r, e); change != nil {
		return t.wrapAbort(e, change)
	}
	if s.background.skip(id) {
		return nil, nil //nolint:nilnil // the run returns with the worker's result
	}
	if !c.isCurrent(r) {
		c = t.compute(ctx, r, level, budget.WithLimit(maxShardValidationCost))
	}
	if errors.Is(c.err, errNeedsBackground) {
		s.background.add(r)
		return nil, nil //nolint:nilnil // as above
	}
	x, err = c.transition, c.err
	if x == nil && err == nil {
		t.pollHeldRun(r, now)
		if s.takeActionSync(id) {
			err = t.syncCommittedRun(ctx, r, now)
		}
	}
	if s.recordAndCheckPanicLimit(id, err) || isPermanentTransitionError(err) {
		return t.buildAbortTransition(ctx, r, err)
	}
	return x, err
}

// syncCommittedRun schedules a run's wake-up, actions and event waits. The run's shard normally
// does this in afterCommit, for each transition that it proposes. syncCommittedRun handles a
// transition that Service.PrepareEntry added to the log without going through the shard. It also queues
// the steps that did not fit into their queue earlier.
func (t *leaderTerm) syncCommittedRun(ctx context.Context, r *model.Run, now job.Time) error {
	x := &transition{runBefore: r, runAfter: r}
	if !r.State.Ended() {
		d, err := t.Definitions.ForRun(ctx, r)
		if err != nil {
			return err
		}
		x.leaderActions = d.EngineActions(r, &runEnv{term: t, ctx: ctx, run: r, now: now})
	}
	t.afterCommit(ctx, x)
	return nil
}

// computeTransitionThatFits computes the next transition of r, and makes sure that the transition
// stays within the size limits. It returns nil if the run does not change.
func (t *leaderTerm) computeTransitionThatFits(ctx context.Context, r *model.Run, e *runEnv) (x *transition, err error) {
	defer func() {
		if p := recover(); p != nil { // a panic must affect only this run
			t.log.ErrorContext(ctx, "transition of a run panicked", obs.RunID(r.ID), obs.Err(fmt.Errorf("%v\n%s", p, debug.Stack())))
			x, err = nil, errTransitionPanicked
		}
	}()
	d, err := t.Definitions.ForRun(ctx, r)
	if err != nil {
		return nil, err
	}
	// The workflow engine keeps the transition within a size limit, but default values are added to
	// jobs and inputs afterward. If the defaults make the transition too large, compute it again
	// with fewer new jobs and child runs.
	for starts := t.maxStartsPerTransition(r); ; {
		x, err = t.computeWithStartLimit(ctx, d, e, starts)
		if x != nil && isStoppingOrCancelled(r) && mustWaitForDisk(x, e.diskLevel) {
			return t.minimalStopTransition(ctx, d, e, x)
		}
		over, ok := errors.AsType[*overBudgetError](err)
		if !ok || e.memoryOnly {
			return x, err
		}
		if starts == 1 {
			return nil, errTransitionTooLarge
		}
		starts = max(1, min(over.admittedStarts, starts/2))
	}
}

// computeWithStartLimit computes the next transition of e.run. It returns nil if nothing changes.
// The "starts" argument is the maximum number of jobs and child runs that the transition may start.
// minimalStopTransition passes zero.
func (t *leaderTerm) computeWithStartLimit(ctx context.Context, d *workflow.Definition, e *runEnv, starts int) (*transition, error) {
	r := e.run
	prefix, err := t.withInboxPrefix(ctx, r)
	if err != nil {
		return nil, err
	}
	change := workflow.AdvanceUpTo(d, prefix, e, starts)
	if e.firstErr != nil {
		return nil, e.firstErr
	}
	if e.validationBudget.Err() != nil {
		return nil, errNeedsBackground
	}
	if change.Status.Retries != r.Retries && t.Tracer.Records(r.Traceparent) {
		change.Status.RetriedAt = e.now
	}
	next := model.ApplyTransition(r, &change.RunTransition)
	x := &transition{runBefore: r, runAfter: next, leaderActions: change.Actions}
	if isNoop(r, change) {
		return nil, nil //nolint:nilnil // nothing has changed
	}
	limit := transitionBudgetFor(e, starts)
	if err := t.buildCommand(ctx, x, change, e, limit); err != nil {
		return nil, err
	}
	if x.command.Msgsize() > limit.maxCommandBytes {
		return nil, &overBudgetError{}
	}
	if starts == 0 {
		replaceOutputsWithInboxRefs(x.command, prefix.Inbox)
	}
	return x, nil
}

// isNoop reports whether t would leave r unchanged.
func isNoop(r *model.Run, t *workflow.Transition) bool {
	return r.TransitionCount > 0 && t.ConsumedMessageCount == 0 && len(t.ChangedSteps)+len(t.ChangedItems)+len(t.JobsToSubmit)+len(t.RunsToStart)+len(t.RunsToReopen)+len(t.Cancellations)+len(t.Messages) == 0 && t.MessageForChildRuns == 0 &&
		reflect.DeepEqual(t.Status, r.RunStatus)
}

// buildCommand sets x.command to the AdvanceRun command for the given change. It admits the jobs
// and child runs that the change starts. If a job or a child run is rejected, the command fails the
// corresponding step.
func (t *leaderTerm) buildCommand(ctx context.Context, x *transition, change *workflow.Transition, env *runEnv, limit transitionBudget) error {
	r := x.runBefore
	c := &command.AdvanceRun{Run: r.ID, ExpectedTransitionCount: r.TransitionCount, Transition: change.RunTransition, Events: change.Events}
	x.command = c
	fail := func(step string, item int64, e *job.RunError) {
		e.Step, e.Item = step, item
		c.StepEndedMessages = append(c.StepEndedMessages, model.RunMessage{Kind: model.RunStepEnded, Step: step, Item: item, State: job.StepFailed, Error: workflow.TruncateError(e)})
	}
	for i := range change.JobsToSubmit {
		j := &change.JobsToSubmit[i]
		if err := limit.checkAdmissionWork(i); err != nil {
			return err
		}
		submit, err := t.admitStepJob(r, j.Template, env, limit.admissionWork)
		if e := t.stepJobError(r, j, submit, err); e != nil {
			fail(j.Step, j.Item, e)
			continue
		}
		submit.RunStep = &job.StepRef{Run: r.ID, Step: j.Step, Item: j.Item}
		submit.Spec.RestoresAgent = j.RestoresAgent
		submit.Spec.Traceparent = t.stepJobTraceparent(x.runAfter, j.Step, &submit.Spec)
		c.JobsToSubmit = append(c.JobsToSubmit, *submit)
		if err := limit.chargeStart(c.JobsToSubmit[len(c.JobsToSubmit)-1].Msgsize()); err != nil {
			return err
		}
	}
	for i := range change.RunsToStart {
		child := &change.RunsToStart[i]
		if env.memoryOnly && child.LoopBodyStepID == "" {
			return errNeedsStorage // starting a child run requires parsing its definition and validating its input
		}
		if err := limit.checkAdmissionWork(len(change.JobsToSubmit) + i); err != nil {
			return err
		}
		spec, e := t.childRunSpec(ctx, r, child, limit.admissionWork)
		if e == nil {
			e = cmp.Or(checkKeyNotHeldByAncestor(env, spec), checkStaysWithinLock(env, spec))
		}
		if e != nil {
			fail(child.Step, child.Item, e)
			continue
		}
		spec.Traceparent = t.Tracer.StepTraceparent(x.runAfter, child.Step)
		c.RunsToStart = append(c.RunsToStart, *spec)
		if err := limit.chargeStart(spec.Msgsize()); err != nil {
			return err
		}
		if child.Detached {
			c.StepEndedMessages = append(c.StepEndedMessages, model.RunMessage{Kind: model.RunStepEnded, Step: child.Step, State: job.StepCompleted})
		}
	}
	for _, reopen := range change.RunsToReopen {
		of := &job.StepRef{Run: r.ID, Step: reopen.Step, Item: reopen.Item}
		c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{Run: reopen.Run, Message: t.reopenMessage(x.runAfter, reopen.Step, reopen.MessageKind), NewParentStep: of})
	}
	for i := range change.Messages {
		c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{Run: change.Messages[i].Run, Message: change.Messages[i].Message})
	}
	t.addControlMessages(c, change, env)
	return env.firstErr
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
	for _, id := range env.runningChildRunIDs() {
		c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{Run: id, Message: model.RunMessage{Kind: change.MessageForChildRuns, Run: c.Run, Text: reason}})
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
			c.MessagesToRuns = append(c.MessagesToRuns, command.MessageToRun{Run: run, Message: model.RunMessage{Kind: x.MessageKind, Run: c.Run, Text: x.Reason, Terminate: x.Terminate}})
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

// admitStepJob returns the command that submits a step's job.
//
// When Service.PrepareEntry is the caller, e.memoryOnly is set. Prepare must be fast, so it cannot
// evaluate schemas, expressions or selectors. If the job needs any of these, admitStepJob returns
// errNeedsStorage, and the run's shard computes the whole transition later.
func (t *leaderTerm) admitStepJob(r *model.Run, template *model.Template, e *runEnv, work *budget.Budget) (*command.Submit, error) {
	by := access.Resolve(t.Machine, r.RunAs)
	if e.memoryOnly {
		if c := t.Admitter.AdmitSimpleJob(by, r.Namespace, template, e.now); c != nil && t.Machine.CheckResidentMemory(&command.Item{Namespace: r.Namespace, Command: c}) == nil {
			return c, nil
		}
		e.recordFirstErr(errNeedsStorage)
		return nil, errNeedsStorage
	}
	c, rejection := t.Admitter.WithoutBuiltinPayloads().WithBudget(work).AdmitJob(by, r.Namespace, template, e.now)
	if rejection != nil {
		return nil, rejection
	}
	return c, nil
}

// stepJobError returns the error that fails a step, given the results of admitStepJob. It returns nil
// if the job was admitted, and is also allowed for the authors of the run's input where that is required.
func (t *leaderTerm) stepJobError(r *model.Run, j *workflow.StepJob, c *command.Submit, err error) *job.RunError {
	var denied *job.Error
	switch rejection, _ := errors.AsType[*admission.Rejection](err); {
	case rejection != nil && rejection.Denied != nil:
		denied = explainDenial(rejection.Denied, stepDeniedMessage)
	case err != nil:
		return &job.RunError{Kind: "invalid", Message: err.Error()}
	case j.Computed:
		denied = t.checkInputAuthors(r, func(p access.Principal) *job.Error { return t.checkComputedJob(p, r.Namespace, &c.Spec) })
	}
	return deniedRunError(denied)
}

// childRunSpec returns the spec of the child run that c describes. The parent run is r.
func (t *leaderTerm) childRunSpec(ctx context.Context, r *model.Run, c *workflow.ChildRun, work *budget.Budget) (*model.RunSpec, *job.RunError) {
	spec := &model.RunSpec{Workflow: r.Workflow, Version: r.Version, LoopStep: c.LoopBodyStepID, Input: c.Input, Depth: r.Depth + 1, Tags: r.Tags, Retention: r.Retention, Agent: c.Agent, Fanout: c.Fanout}
	spec.InCompensation = r.InCompensation || strings.HasPrefix(c.Step, job.CompensationPrefix)
	if c.Detached {
		spec.Depth, spec.Cause = 1, model.RunCause{Kind: "run", Name: c.Step, ID: r.ID.String()}
	} else {
		spec.Parent = &job.StepRef{Run: r.ID, Step: c.Step, Item: c.Item}
	}
	if c.LoopBodyStepID != "" {
		spec.Depth, spec.StepCount, spec.LoopIndex, spec.EventCursor = r.Depth, c.BodyStepCount, c.LoopIndex, c.EventCursor
		spec.ConcurrencyKey, spec.RunAs = c.Lock, r.RunAs
		inheritInputAuthors(spec, r)
		return spec, nil
	}
	resolved, err := t.Definitions.NewRunSpecWithin(ctx, r.Namespace, c.Workflow, c.Version, c.Input, work)
	if err != nil {
		return nil, &job.RunError{Kind: "run", Message: err.Error()}
	}
	spec.Workflow, spec.Version, spec.Input, spec.ConcurrencyKey, spec.Retention = resolved.Workflow, resolved.Version, resolved.Input, resolved.ConcurrencyKey, resolved.Retention
	spec.StepCount, spec.RunAs = resolved.StepCount, resolved.RunAs
	inheritInputAuthors(spec, r)
	if slices.Contains(resolved.Tags, api.RolloutTag) && !slices.Contains(spec.Tags, api.RolloutTag) {
		spec.Tags = append(slices.Clip(spec.Tags), api.RolloutTag)
	}
	return spec, nil
}
