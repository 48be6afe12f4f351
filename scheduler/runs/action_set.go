package runs

import (
	"cmp"
	"container/list"
	"context"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// BytesPerAction is the estimated memory of one action in flight, which needs a goroutine and a
	// small payload.
	BytesPerAction = 16 << 10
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

	// entry is the action's element in its queue. It is nil unless the action is waiting.
	entry *list.Element
	// cancel stops the action. It is nil unless the action has a slot.
	cancel    context.CancelFunc
	cancelled bool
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
	// rejected holds the actions that did not fit into their queue, until their steps are failed.
	rejected chan *leaderAction
	// queues has one queue for each kind of action, so that one kind cannot delay another.
	queues map[workflow.ActionKind]*actionQueue

	mu    sync.Mutex
	byRun map[job.ID][]*leaderAction
}

func newActionSet(cfg *Config) *leaderActionSet {
	queue := func(slots, bytes int) *actionQueue {
		return newActionQueue(actionUsage{queueEntries: cfg.MaxConcurrentActions * (BytesPerAction / bytesPerWaitingAction), actionSlots: slots, payloadBytes: bytes})
	}
	return &leaderActionSet{
		byRun: make(map[job.ID][]*leaderAction), rejected: make(chan *leaderAction, maxRunsPerBatch),
		queues: map[workflow.ActionKind]*actionQueue{
			workflow.CallAction:   queue(cfg.MaxConcurrentActions, cfg.MaxActionPayloadBytes),
			workflow.NotifyAction: queue(min(cfg.MaxConcurrentActions, cfg.MaxNotifyRequests), cfg.MaxActionPayloadBytes),
			workflow.WatchAction:  queue(cfg.MaxConcurrentActions, cfg.MaxActionPayloadBytes),
		},
	}
}

// reconcile replaces the actions of the run r with the actions in the "want" list. It queues the
// new actions, and cancels those that are not in the list. It returns the new actions that did not
// fit into their queue. A watch is never rejected, because it has no way to fail its step.
func (s *leaderActionSet) reconcile(r *model.Run, want []workflow.Action) (rejected []*leaderAction) {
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
		} else if a = newLeaderAction(r, &want[i]); a.kind == workflow.WatchAction || s.queues[a.kind].hasRoom(a, queueEntries) {
			s.queues[a.kind].push(a, false)
		} else {
			rejected = append(rejected, a)
		}
		next = append(next, a)
	}
	for _, a := range old {
		if a.cancelled = true; a.entry != nil {
			s.queues[a.kind].remove(a)
		} else if a.cancel != nil {
			a.cancel()
		}
	}
	if s.byRun[r.ID] = next; len(next) == 0 {
		delete(s.byRun, r.ID)
	}
	return rejected
}

// next waits until an action in q may start, and gives it a slot. It returns the action and a
// context that ends when the action is cancelled. The caller must call release. If ctx ends first,
// the action is nil.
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

// release frees the slot and the payload bytes of an action. If requeue is set, the action waits
// for a slot again, unless it was cancelled.
func (s *leaderActionSet) release(a *leaderAction, requeue bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[a.kind]
	q.charge(a, payloadBytes, -a.chargedBytes)
	q.charge(a, actionSlots, -1)
	a.cancel()
	if a.cancel, a.chargedBytes = nil, 0; requeue && !a.cancelled {
		q.push(a, true)
	}
}
