package runs

import (
	"cmp"
	"container/list"
	"context"
	"strings"
	"sync"
	"sync/atomic"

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
	kind           workflow.LeaderActionKind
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
	// stopping is a copy of workflow.LeaderAction.Stopping.
	stopping bool
	// needsClaim is set if the log records the request as unsent. It changes only while the action
	// has a slot.
	needsClaim bool
	// inherited is set if an earlier leader may have sent the request.
	inherited bool
	// hasOverflow is set on one waiting action of a run whose other steps did not all fit into the
	// queue. The run must be reconciled again when this action starts.
	hasOverflow bool
	// hasLargePayload is set if the payload was rendered before and had to be dropped.
	hasLargePayload bool
	chargedBytes    int
}

type stepAttempt struct {
	step    string
	attempt int
}

func newLeaderAction(r *model.Run, spec *workflow.LeaderAction) *leaderAction {
	// Clone the step's ID, because it may be a substring of the definition's source.
	a := &leaderAction{
		stepAttempt: stepAttempt{strings.Clone(spec.Step), spec.Attempt}, kind: spec.Kind, namespace: r.Namespace, run: r.ID, chainRoot: r.ID,
		stopping: spec.Stopping, needsClaim: spec.Unsent,
	}
	if r.Chain != nil {
		a.chainRoot = cmp.Or(r.Chain.Root, r.ID)
	}
	return a
}

// leaderActionSet tracks the actions of unfinished steps. An action stays in the set until its step
// no longer needs it, so that it is not executed twice.
type leaderActionSet struct {
	// unsent queues the actions that this leader will never send, until their results are proposed.
	unsent *actionQueue
	// queues has one queue for each kind of action, so that one kind cannot delay another.
	queues map[workflow.LeaderActionKind]*actionQueue
	// handovers points to Service.handovers.
	handovers *atomic.Int32

	mu    sync.Mutex
	byRun map[job.ID][]*leaderAction
	// held lists the actions that must not be sent, oldest first. The key is the run that prevents
	// it; see findBlockingRun. A held action has no slot, but still counts as a queue entry.
	held map[job.ID]*list.List
	// inherited holds the LastSequence that each run had when this term began, until the run is first
	// reconciled.
	inherited map[job.ID]int
	// reserved holds the permits of the committed steps that have not been reconciled yet.
	reserved map[job.ID]permitReservation
	// lastPlaceholderID is negative. It provides the chain of a run that has no ID yet.
	lastPlaceholderID job.ID
}

func newActionSet(cfg *Config, handovers *atomic.Int32) *leaderActionSet {
	queue := func(slots, bytes int) *actionQueue {
		return newActionQueue(actionUsage{queueEntries: cfg.MaxConcurrentActions * (BytesPerAction / bytesPerWaitingAction), actionSlots: slots, sendPermits: slots, payloadBytes: bytes})
	}
	return &leaderActionSet{
		byRun: make(map[job.ID][]*leaderAction), held: make(map[job.ID]*list.List), handovers: handovers,
		inherited: make(map[job.ID]int), reserved: make(map[job.ID]permitReservation), unsent: queue(cfg.MaxConcurrentActions, 0),
		queues: map[workflow.LeaderActionKind]*actionQueue{
			workflow.CallAction:   queue(min(cfg.MaxConcurrentActions, cfg.MaxCalls), cfg.MaxActionPayloadBytes),
			workflow.NotifyAction: queue(min(cfg.MaxConcurrentActions, cfg.MaxNotifyRequests), cfg.MaxActionPayloadBytes),
			workflow.WatchAction:  queue(cfg.MaxConcurrentActions, cfg.MaxActionPayloadBytes),
		},
	}
}

// queueOf returns the queue in which a has to wait. The caller must hold s.mu.
func (s *leaderActionSet) queueOf(a *leaderAction) *actionQueue {
	if a.stopping || a.inherited {
		return s.unsent
	}
	return s.queues[a.kind]
}

// reconcile replaces the actions of the run r with the actions in the "want" list. It queues the
// new actions, and cancels those that are not in the list. Shards call it, so it must not block.
//
// A step that does not fit into its queue stays out of the set. It is stored in its run, so a later
// call adds it. To make sure that there is such a call, a run may always have one action in each
// queue. That action's result causes a transition; see also leaderAction.hasOverflow.
func (s *leaderActionSet) reconcile(r *model.Run, want []workflow.LeaderAction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releasePermits(s.reserved[r.ID])
	delete(s.reserved, r.ID)
	s.addInherited(r, want)
	actions, missing := s.keepWanted(r.ID, want)
	lastWaiting := make(map[*actionQueue]*leaderAction)
	for _, a := range actions {
		if a.hasOverflow = false; a.entry != nil {
			lastWaiting[s.queueOf(a)] = a
		}
	}
	for _, spec := range missing {
		q := s.queueOf(&leaderAction{kind: spec.Kind, stopping: spec.Stopping})
		if last := lastWaiting[q]; last != nil && (last.hasOverflow || !q.hasRoom(last, queueEntries)) {
			last.hasOverflow = true
			continue
		}
		a := newLeaderAction(r, spec)
		q.push(a, false)
		actions, lastWaiting[q] = append(actions, a), a
	}
	if s.byRun[r.ID] = actions; len(actions) == 0 {
		delete(s.byRun, r.ID)
	}
}

// keepWanted cancels the actions of a run that are not in the "want" list. It returns the remaining
// actions, and the elements of the list that have no action. The caller must hold s.mu.
func (s *leaderActionSet) keepWanted(run job.ID, want []workflow.LeaderAction) (kept []*leaderAction, missing []*workflow.LeaderAction) {
	old := make(map[stepAttempt]*leaderAction, len(s.byRun[run]))
	for _, a := range s.byRun[run] {
		old[a.stepAttempt] = a
	}
	for i := range want {
		switch a := old[stepAttempt{want[i].Step, want[i].Attempt}]; {
		case want[i].Kind == workflow.EventAction:
		case a == nil, a.entry != nil && !a.inherited && a.stopping != want[i].Stopping: // replace a waiting action that must change queues
			missing = append(missing, &want[i])
		default:
			delete(old, a.stepAttempt)
			a.stopping = want[i].Stopping
			kept = append(kept, a)
		}
	}
	for _, a := range old {
		if a.cancelled = true; a.entry != nil {
			s.removeWaiting(a)
		} else if a.cancel != nil {
			a.cancel()
		}
	}
	return kept, missing
}

// reconcileAfterFailover records that an earlier leader may have sent requests of the run r. It must be called
// before the run is first reconciled.
func (s *leaderActionSet) reconcileAfterFailover(r *model.Run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inherited[r.ID] = r.LastSequence
}

// addInherited adds the actions of r that an earlier leader may have sent, so that they are never
// sent again. They bypass the limit on queue entries, because that leader's send permits have
// already limited their number. The caller must hold s.mu.
func (s *leaderActionSet) addInherited(r *model.Run, want []workflow.LeaderAction) {
	lastAttempt := s.inherited[r.ID]
	delete(s.inherited, r.ID)
	for i := range want {
		if spec := &want[i]; spec.Attempt <= lastAttempt && !spec.Unsent && (spec.Kind == workflow.CallAction || spec.Kind == workflow.NotifyAction) {
			a := newLeaderAction(r, spec)
			a.inherited = true
			s.unsent.push(a, false)
			s.byRun[r.ID] = append(s.byRun[r.ID], a)
		}
	}
}

// hasOverflow returns a.hasOverflow.
func (s *leaderActionSet) hasOverflow(a *leaderAction) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return a.hasOverflow
}

// takeUnsent removes a batch of actions from s.unsent and returns their results.
func (s *leaderActionSet) takeUnsent() (results []command.Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(results) < maxRunsPerBatch {
		a := s.unsent.pop()
		if a == nil {
			break
		}
		s.unsent.charge(a, actionSlots, -1)
		results = append(results, a.unsentCommand())
	}
	return results
}

// removeWaiting removes an action that is queued or held. The caller must hold s.mu.
func (s *leaderActionSet) removeWaiting(a *leaderAction) {
	if a.heldBy == 0 {
		s.queueOf(a).remove(a)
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

// requeue frees the slot of an action that was not sent, and makes the action wait again unless it
// was cancelled. If heldBy is not zero, the action stays out of its queue until requeueHeld is
// called for that run. If the action's step is stopping, the action moves to s.unsent instead.
func (s *leaderActionSet) requeue(a *leaderAction, heldBy job.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked(a)
	switch q := s.queueOf(a); {
	case a.cancelled:
	case a.stopping || heldBy == 0:
		q.push(a, true)
	default:
		if s.held[heldBy] == nil {
			s.held[heldBy] = list.New()
		}
		a.entry, a.heldBy = s.held[heldBy].PushBack(a), heldBy
		q.charge(a, queueEntries, 1)
	}
}
