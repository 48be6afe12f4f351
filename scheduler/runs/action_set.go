package runs

import (
	"cmp"
	"container/list"
	"context"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// BytesPerAction is the estimated memory of one action in flight, which needs a goroutine and a
	// small payload. It does not include a reply.
	BytesPerAction = 16 << 10
	// BytesPerCall is the memory to reserve for a call step in flight. It covers the largest output
	// that is kept, the spare capacity of its buffer, and the state of the call.
	BytesPerCall = workflow.MaxCallOutputBytes*5/4 + 4*BytesPerAction
	// bytesPerWaitingAction is the estimated memory of an action that has not started.
	bytesPerWaitingAction = 512
	// exemptPayloadBytes is the part of each payload that does not count toward
	// Config.MaxActionPayloadBytes. This exemption lets steps with small payloads run even when
	// large payloads have reached the limit.
	exemptPayloadBytes = 4 << 10
)

// leaderAction is one attempt of a step that the leader executes. It has a small, fixed size: it
// must not point to the run's row, its definition or a rendered payload.
type leaderAction struct {
	stepAttempt
	kind           workflow.ActionKind
	namespace      string
	run, chainRoot job.ID

	// The remaining fields are guarded by leaderActionSet.mu.

	// entry is the action's element in its queue, or in leaderActionSet.held if heldBy is set. It is
	// nil unless the action is waiting.
	entry  *list.Element
	heldBy job.ID
	// cancel stops the action. It is nil unless the action has a slot.
	cancel    context.CancelFunc
	cancelled bool
	// stopping is a copy of workflow.Action.Stopping.
	stopping bool
	// hasLargePayload is set if the payload was rendered before and had to be dropped.
	hasLargePayload bool
	chargedBytes    int
}

type stepAttempt struct {
	step    string
	attempt int
}

func newLeaderAction(r *model.Run, spec *workflow.Action) *leaderAction {
	// Clone the step's ID, because it may be a substring of the definition's source.
	a := &leaderAction{stepAttempt: stepAttempt{strings.Clone(spec.Step), spec.Attempt}, kind: spec.Kind, namespace: r.Namespace, run: r.ID, chainRoot: r.ID}
	if r.Chain != nil {
		a.chainRoot = cmp.Or(r.Chain.Root, r.ID)
	}
	return a
}

// leaderActionSet tracks the actions of unfinished steps. An action stays in the set until its step
// no longer needs it, so that it is not executed twice.
type leaderActionSet struct {
	// unsent holds the results of actions that will never be sent, until they are proposed.
	unsent chan command.Item
	// queues has one queue for each kind of action, so that one kind cannot delay another.
	queues map[workflow.ActionKind]*actionQueue

	mu    sync.Mutex
	byRun map[job.ID][]*leaderAction
	// held lists the actions that must not be sent, oldest first. The key is the run that prevents
	// it; see findBlockingRun. A held action has no slot, but still counts as a queue entry.
	held map[job.ID]*list.List
}

func newActionSet(cfg *Config) *leaderActionSet {
	queue := func(slots, bytes int) *actionQueue {
		return newActionQueue(actionUsage{queueEntries: cfg.MaxConcurrentActions * (BytesPerAction / bytesPerWaitingAction), actionSlots: slots, payloadBytes: bytes})
	}
	return &leaderActionSet{
		byRun: make(map[job.ID][]*leaderAction), held: make(map[job.ID]*list.List), unsent: make(chan command.Item, maxRunsPerBatch),
		queues: map[workflow.ActionKind]*actionQueue{
			workflow.CallAction:   queue(min(cfg.MaxConcurrentActions, cfg.MaxCalls), cfg.MaxActionPayloadBytes),
			workflow.NotifyAction: queue(min(cfg.MaxConcurrentActions, cfg.MaxNotifyRequests), cfg.MaxActionPayloadBytes),
			workflow.WatchAction:  queue(cfg.MaxConcurrentActions, cfg.MaxActionPayloadBytes),
		},
	}
}

// reconcile replaces the actions of the run r with the actions in the "want" list. It queues the
// new actions, and cancels those that are not in the list. It returns the results of the actions
// that will never be sent, because their step is stopping or they did not fit into their queue. A
// watch is never rejected, because it has no way to fail its step.
func (s *leaderActionSet) reconcile(r *model.Run, want []workflow.Action) (unsent []command.Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := make(map[stepAttempt]*leaderAction, len(s.byRun[r.ID]))
	for _, a := range s.byRun[r.ID] {
		old[a.stepAttempt] = a
	}
	var next []*leaderAction
	for i := range want {
		if want[i].Kind == workflow.EventAction {
			continue
		}
		a := old[stepAttempt{want[i].Step, want[i].Attempt}]
		if a != nil {
			delete(old, a.stepAttempt)
		} else if a = newLeaderAction(r, &want[i]); a.kind == workflow.WatchAction || want[i].Stopping || s.queues[a.kind].hasRoom(a, queueEntries) {
			s.queues[a.kind].push(a, false)
		} else {
			unsent = append(unsent, a.resultCommand(nil, &job.RunError{Kind: "memory_full", Message: tooManyActionsMessage}))
		}
		if a.stopping = want[i].Stopping; a.stopping && a.entry != nil {
			s.removeWaiting(a)
			unsent = append(unsent, a.stoppedCommand())
		}
		next = append(next, a)
	}
	for _, a := range old {
		if a.cancelled = true; a.entry != nil {
			s.removeWaiting(a)
		} else if a.cancel != nil {
			a.cancel()
		}
	}
	if s.byRun[r.ID] = next; len(next) == 0 {
		delete(s.byRun, r.ID)
	}
	return unsent
}

// addFinished adds actions that must not be executed, because an earlier leader may have sent them.
// Their steps can still be running after the next transition, if it leaves their results in the
// inbox.
func (s *leaderActionSet) addFinished(actions []*leaderAction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range actions {
		s.byRun[a.run] = append(s.byRun[a.run], a)
	}
}

// removeWaiting removes an action that is queued or held. The caller must hold s.mu.
func (s *leaderActionSet) removeWaiting(a *leaderAction) {
	if a.heldBy == 0 {
		s.queues[a.kind].remove(a)
		return
	}
	held := s.held[a.heldBy]
	if held.Remove(a.entry); held.Len() == 0 {
		delete(s.held, a.heldBy)
	}
	a.entry, a.heldBy = nil, 0
	s.queues[a.kind].charge(a, queueEntries, -1)
}

// requeueHeld returns the actions that the given run holds to their queues.
func (s *leaderActionSet) requeueHeld(run job.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for held := s.held[run]; held != nil && held.Len() > 0; {
		a := held.Front().Value.(*leaderAction) //nolint:forcetypeassert // the list holds only actions
		s.removeWaiting(a)
		s.queues[a.kind].push(a, false)
	}
}

// next waits until an action in q may start, and gives it a slot. It returns the action and a
// context that ends when the action is cancelled. The caller must call release or postpone. If ctx
// ends first, the action is nil.
func (s *leaderActionSet) next(ctx context.Context, q *actionQueue) (*leaderAction, context.Context) {
	for ctx.Err() == nil {
		s.mu.Lock()
		if a := q.pop(); a != nil {
			actionCtx, cancel := context.WithCancel(ctx)
			a.cancel = cancel
			s.mu.Unlock()
			return a, actionCtx
		}
		s.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-q.wakeup:
		}
	}
	return nil, ctx
}

// reservePayload charges a payload of the given size to an action that has a slot. It returns false
// if the action must drop the payload and wait.
func (s *leaderActionSet) reservePayload(a *leaderAction, size int) bool {
	if size <= exemptPayloadBytes {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[a.kind]
	if a.hasLargePayload = true; !q.hasRoom(a, payloadBytes) {
		return false
	}
	a.chargedBytes = size - exemptPayloadBytes
	q.charge(a, payloadBytes, a.chargedBytes)
	return true
}

// release frees the slot and the payload bytes of an action that has finished.
func (s *leaderActionSet) release(a *leaderAction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked(a)
}

func (s *leaderActionSet) releaseLocked(a *leaderAction) {
	q := s.queues[a.kind]
	q.charge(a, payloadBytes, -a.chargedBytes)
	q.charge(a, actionSlots, -1)
	a.cancel()
	a.cancel, a.chargedBytes = nil, 0
}

// postpone frees the slot of an action that was not sent, and makes the action wait again unless it
// was cancelled. If heldBy is not zero, the action stays out of its queue until requeueHeld is
// called for that run. If the action's step is stopping, postpone returns the step's result instead.
func (s *leaderActionSet) postpone(a *leaderAction, heldBy job.ID) (unsent []command.Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked(a)
	switch q := s.queues[a.kind]; {
	case a.cancelled:
	case a.stopping:
		return []command.Item{a.stoppedCommand()}
	case heldBy == 0:
		q.push(a, true)
	default:
		if s.held[heldBy] == nil {
			s.held[heldBy] = list.New()
		}
		a.entry, a.heldBy = s.held[heldBy].PushBack(a), heldBy
		q.charge(a, queueEntries, 1)
	}
	return nil
}
