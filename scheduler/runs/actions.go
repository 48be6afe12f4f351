package runs

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/workflow"
)

// An action is a step that the leader executes itself, such as a call or a notification. The action
// starts after its step is committed and runs at most once. If the leader fails while the action is
// in flight, the next leader fails the step with an unknown outcome.

// leaderActionSet tracks the actions that are queued or in flight.
type leaderActionSet struct {
	mu         sync.Mutex
	byRun      map[job.ID][]*leaderAction
	startQueue chan *leaderAction
	// inheritedAgentWatches holds the actions that the previous leader was running to watch a
	// step's target agents. actionLoop restarts them on this leader.
	inheritedAgentWatches []*leaderAction
}

// leaderAction is one attempt of a step that the leader executes.
type leaderAction struct {
	// runRef is a copy of the run with only its ID and namespace, because the full row can be
	// large.
	runRef *model.Run
	spec   workflow.Action
	// cancel stops the action. It is nil until the action starts.
	cancel    context.CancelFunc
	cancelled bool
}

func newLeaderAction(r *model.Run, spec workflow.Action) *leaderAction {
	return &leaderAction{runRef: &model.Run{ID: r.ID, Namespace: r.Namespace}, spec: spec}
}

func newActionSet() *leaderActionSet {
	return &leaderActionSet{byRun: make(map[job.ID][]*leaderAction), startQueue: make(chan *leaderAction, 1024)}
}

// sameAttempt reports whether a and the given action are the same attempt of the same step.
func (a *leaderAction) sameAttempt(action *workflow.Action) bool {
	return a.spec.Step == action.Step && a.spec.Attempt == action.Attempt
}

// syncActionsAndEventWaits receives the actions and event waits that a workflow run currently
// needs. It starts those that are not active yet, and cancels active ones that are no longer
// needed.
func (t *leaderTerm) syncActionsAndEventWaits(ctx context.Context, r *model.Run, want []workflow.Action) {
	if slices.ContainsFunc(want, func(a workflow.Action) bool { return a.Event != nil }) {
		row, err := t.Machine.WorkflowRun(ctx, r.ID)
		if err != nil || row.TransitionCount != r.TransitionCount {
			return // a later transition was applied, and will cause another call to this method
		}
		r = row // use the stored row, which has the log index at which each wait started
	}
	t.eventWaits.setRunWaits(r, want, false)
	for _, a := range t.actions.reconcile(r, want) {
		select {
		case t.actions.startQueue <- a:
		case <-ctx.Done():
		}
	}
}

// add registers an action for r without starting it.
func (s *leaderActionSet) add(r *model.Run, spec workflow.Action) *leaderAction {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := newLeaderAction(r, spec)
	s.byRun[r.ID] = append(s.byRun[r.ID], a)
	return a
}

// reconcile replaces the actions of the run r with the actions in the "want" list. It cancels the
// actions that are not in the list. It returns the newly added actions, which the caller must
// start.
func (s *leaderActionSet) reconcile(r *model.Run, want []workflow.Action) (added []*leaderAction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.byRun[r.ID]
	if len(old) == 0 && len(want) == 0 {
		return nil
	}
	var next []*leaderAction
	for i := range want {
		if want[i].Event != nil {
			continue
		}
		found := false
		for _, a := range old {
			if a.sameAttempt(&want[i]) {
				next, found = append(next, a), true
			}
		}
		if !found {
			a := newLeaderAction(r, want[i])
			next, added = append(next, a), append(added, a)
		}
	}
	for _, a := range old {
		wanted := false
		for _, b := range next {
			wanted = wanted || a == b
		}
		if a.cancelled = a.cancelled || !wanted; a.cancelled && a.cancel != nil {
			a.cancel()
		}
	}
	if s.byRun[r.ID] = next; len(next) == 0 {
		delete(s.byRun, r.ID)
	}
	return added
}

// tooManyActionsMessage is the error message for a step that is rejected because the queue of
// waiting actions is full.
const tooManyActionsMessage = "the leader has no memory for more call and notify steps: %d are in flight and %d are waiting; start fewer at a time, or raise --memory"

// BytesPerAction is the estimated memory of one action in flight, which needs a goroutine and a
// small payload.
const BytesPerAction = 16 << 10

// queuedMemoryBytes returns the memory that an action needs while it waits for a slot.
//
// An action that watches a step's target agents counts as zero bytes, so that a full queue cannot
// reject it. Such an action uses little memory, because it shares its data with the run.
func (a *leaderAction) queuedMemoryBytes() int {
	const overhead = 512
	if a.spec.AgentTargets != nil {
		return 0
	}
	return overhead + actionPayloadBytes(&a.spec)
}

// actionLoop executes each action in its own goroutine, up to Config.MaxConcurrentActions at a
// time. Further actions wait in a FIFO queue. The queue can hold
// MaxConcurrentActions*BytesPerAction bytes. While it is full, new "call" and "notify" actions
// fail.
func (t *leaderTerm) actionLoop(ctx context.Context, _ uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, t.MaxConcurrentActions)
	start := func(a *leaderAction) { // call this only after taking a concurrency slot for the action
		ctx, stop := context.WithCancel(ctx)
		t.actions.mu.Lock()
		a.cancel = stop
		if a.cancelled {
			stop()
		}
		t.actions.mu.Unlock()
		wg.Go(func() {
			defer func() { <-slots }()
			defer stop()
			t.executeAction(ctx, a)
		})
	}
	waiting := t.actions.inheritedAgentWatches
	t.actions.inheritedAgentWatches = nil
	waitingBytes := 0
	var failures []command.Item
	for {
		if len(failures) > 0 && (len(t.actions.startQueue) == 0 || len(failures) == cap(t.actions.startQueue)) {
			t.proposeActionResults(ctx, failures...)
			failures = nil
		}
		var free chan<- struct{}
		if len(waiting) > 0 {
			free = slots
		}
		select {
		case <-ctx.Done():
			return nil
		case free <- struct{}{}:
			waitingBytes -= waiting[0].queuedMemoryBytes()
			start(waiting[0])
			waiting[0], waiting = nil, waiting[1:]
		case a := <-t.actions.startQueue:
			if size := a.queuedMemoryBytes(); size == 0 || waitingBytes < t.MaxConcurrentActions*BytesPerAction {
				waiting, waitingBytes = append(waiting, a), waitingBytes+size
				continue
			}
			runErr := &job.RunError{Kind: "memory_full", Message: fmt.Sprintf(tooManyActionsMessage, len(slots), len(waiting))}
			failures = append(failures, a.resultCommand(nil, runErr))
		}
	}
}

// poolExemptPayloadBytes is the part of each payload that does not count toward
// Config.ActionPayloadPool. This exemption lets steps with small payloads run even when large
// payloads have filled the pool.
const poolExemptPayloadBytes = 4 << 10

// actionPayloadBytes returns the size of the data that a call or notify step sends.
func actionPayloadBytes(a *workflow.Action) (n int) {
	switch {
	case a.Call != nil:
		n = len(a.Call.Payload) + len(a.Call.AgentSelector)
	case a.Notify != nil:
		n = len(a.Notify.Body) + len(a.Notify.URL)
		for _, l := range a.Notify.Headers {
			n += len(l.Key) + len(l.Value)
		}
	}
	return n
}

// executeAction executes one action and proposes its result.
func (t *leaderTerm) executeAction(ctx context.Context, a *leaderAction) {
	var output job.JSON
	failed := &job.RunError{Kind: "unsupported", Message: "this node does not support this kind of step"}
	size := int64(max(actionPayloadBytes(&a.spec)-poolExemptPayloadBytes, 0))
	fits := t.ActionPayloadPool.AcquireOrReject(size)
	if fits {
		defer t.ActionPayloadPool.Release(size)
	}
	switch {
	case a.spec.EvalError != nil:
		failed = a.spec.EvalError
	case !fits:
		failed = &job.RunError{
			Kind:    "memory_full",
			Message: "the leader has reached its memory limit for the payloads of steps of type call or notify that are in flight; retry the step, send less data, or raise --memory",
		}
	case a.spec.AgentTargets != nil:
		t.watchTargetAgents(ctx, a)
		return
	case a.spec.Call != nil && t.CallAgent != nil:
		output, failed = t.CallAgent(ctx, a.runRef.Namespace, a.spec.Call)
	case a.spec.Notify != nil && t.SendNotification != nil:
		output, failed = t.SendNotification(ctx, a.spec.Notify)
	}
	if ctx.Err() != nil {
		return // either the action was cancelled and needs no result, or the term ended and the next leader will report the result
	}
	t.proposeActionResults(ctx, a.resultCommand(output, failed))
}

// resultCommand returns the command that records the result of the step. The error message can
// contain a long response from a remote server, so it is shortened before it enters the Raft log.
func (a *leaderAction) resultCommand(output job.JSON, failed *job.RunError) command.Item {
	m := model.RunMessage{Kind: model.RunStepEnded, Step: a.spec.Step, AttemptID: a.spec.Attempt, State: job.StepCompleted, Payload: output}
	if failed != nil {
		failed.Step = a.spec.Step
		m.State, m.Payload, m.Error = job.StepFailed, nil, workflow.TruncateError(failed)
	} else if a.spec.Call != nil && len(output) > workflow.MaxCallOutputBytes {
		m.Payload, m.OutputOmitted = nil, true
	}
	return command.Item{Namespace: a.runRef.Namespace, Command: &command.TellRun{Run: a.runRef.ID, Message: m}}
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
//   - A call or notify step is failed with an unknown outcome.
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
		var unknown []command.Item
		for i := range want {
			switch {
			case want[i].AgentTargets != nil:
				t.actions.inheritedAgentWatches = append(t.actions.inheritedAgentWatches, t.actions.add(r, want[i]))
			case want[i].Event == nil:
				unknown = append(unknown, newLeaderAction(r, want[i]).resultCommand(nil, &job.RunError{
					Kind: "unknown", Message: "the leader changed while the step was running, so its outcome is unknown",
				}))
			}
		}
		if len(unknown) > 0 {
			t.proposeActionResults(ctx, unknown...)
		}
	}
	return nil
}
