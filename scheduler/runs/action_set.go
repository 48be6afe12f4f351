package runs

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// BytesPerCall is the memory that one slot stands for. It covers the largest reply that is kept, the spare
	// capacity of its buffer, and the state of the call. A large payload takes further slots.
	BytesPerCall = workflow.MaxCallOutputBytes * 3 / 2

	defaultActionSlots = 1 << 14
)

// actionPhase is the progress of a leaderAction.
type actionPhase uint8

const (
	actionWaiting actionPhase = iota // queued or parked
	actionStarted                    // has a slot
	actionEnded                      // has a result or needs none; skipped if it is still in a queue
)

// leaderAction is one attempt of a step that the leader executes. It has a small, fixed size: it
// must not point to the run's row, its definition or a rendered payload.
type leaderAction struct {
	step           string
	attempt        int
	kind           workflow.LeaderActionKind
	namespace      string
	run, chainRoot job.ID

	// The remaining fields are guarded by leaderActionSet.mu.

	phase actionPhase
	// slots is the number of slots that a started action uses, and cancel stops it.
	slots  int
	cancel context.CancelFunc
	// stopping is a copy of workflow.LeaderAction.Stopping.
	stopping bool
}

// leaderActionSet tracks the actions of unfinished steps. An action stays in the set until its step
// no longer needs it, so that it is not executed twice.
type leaderActionSet struct {
	// queues has one queue for each kind of action, so that one kind cannot delay another.
	queues map[workflow.LeaderActionKind]*actionQueue
	// hasResults signals that results is not empty.
	hasResults chan struct{}

	mu sync.Mutex
	// byRun holds the actions by run and attempt.
	byRun map[job.ID]map[int]*leaderAction
	// parked lists the actions that must not be sent yet. The key is the run that prevents it; see findBlockingRun.
	parked map[job.ID][]*leaderAction
	// results holds the commands that end the steps whose requests this leader will never send.
	results []command.Item
}

func newActionSet(cfg *Config) *leaderActionSet {
	return &leaderActionSet{
		byRun:      make(map[job.ID]map[int]*leaderAction),
		parked:     make(map[job.ID][]*leaderAction),
		hasResults: make(chan struct{}, 1),
		queues: map[workflow.LeaderActionKind]*actionQueue{
			workflow.CallAction:   newActionQueue(cfg.MaxCalls),
			workflow.NotifyAction: newActionQueue(cfg.MaxNotifyRequests),
			workflow.WatchAction:  newActionQueue(defaultActionSlots),
		},
	}
}

// reconcile replaces the actions of a run with the actions in the "want" list. It queues the
// new actions, and cancels those that are not in the list. Shards call it, so it must not block.
func (s *leaderActionSet) reconcile(run *model.Run, want []workflow.LeaderAction) {
	s.mu.Lock()
	defer s.mu.Unlock()

	unwanted := s.byRun[run.ID]
	delete(s.byRun, run.ID)
	for _, spec := range want {
		if spec.Kind == workflow.EventAction {
			continue
		}

		action := unwanted[spec.Attempt]
		delete(unwanted, spec.Attempt)
		if action == nil {
			action = s.add(run, spec)
		}
		action.stopping = spec.Stopping
		if action.stopping && action.phase == actionWaiting {
			s.endUnsent(action, action.cancelledCommand())
		}

		if s.byRun[run.ID] == nil {
			s.byRun[run.ID] = make(map[int]*leaderAction)
		}
		s.byRun[run.ID][action.attempt] = action
	}

	for _, action := range unwanted {
		if action.phase == actionStarted {
			action.cancel()
		}
		action.phase = actionEnded
	}
}

// add creates an action, and queues it unless an earlier leader has claimed its request. The caller holds s.mu.
func (s *leaderActionSet) add(run *model.Run, spec workflow.LeaderAction) *leaderAction {
	// Clone the step's ID, because it may be a substring of the definition's source.
	action := &leaderAction{
		step:      strings.Clone(spec.Step),
		attempt:   spec.Attempt,
		kind:      spec.Kind,
		namespace: run.Namespace,
		run:       run.ID,
		chainRoot: run.ID,
	}
	if run.Chain != nil {
		action.chainRoot = cmp.Or(run.Chain.Root, run.ID)
	}

	if spec.Unsent || action.kind == workflow.WatchAction {
		s.queues[action.kind].push(action)
	} else {
		s.endUnsent(action, action.unknownOutcomeCommand())
	}
	return action
}

// endUnsent ends an action without sending its request. The caller holds s.mu.
func (s *leaderActionSet) endUnsent(a *leaderAction, result command.Item) {
	a.phase = actionEnded
	s.results = append(s.results, result)
	chanutil.Notify(s.hasResults)
}

func (s *leaderActionSet) takeResults() (results []command.Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	results = s.results
	s.results = nil
	return results
}

// start gives a slot to the next action in q, or returns nil if none may start. The returned context ends when
// the action is cancelled. The caller must call release or park.
func (s *leaderActionSet) start(ctx context.Context, q *actionQueue) (*leaderAction, context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for a := q.pop(); a != nil; a = q.pop() {
		if a.phase == actionWaiting {
			actionCtx, cancel := context.WithCancel(ctx)
			a.phase = actionStarted
			a.cancel = cancel
			q.charge(a, 1)
			return a, actionCtx
		}
	}
	return nil, ctx
}

// chargePayload charges a started action for its payload. One payload can exceed the limit on slots.
func (s *leaderActionSet) chargePayload(a *leaderAction, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues[a.kind].charge(a, (bytes+BytesPerCall/2)/BytesPerCall) // rounded to the nearest slot
}

// release frees the slots of an action that has finished.
func (s *leaderActionSet) release(a *leaderAction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues[a.kind].charge(a, -a.slots)
	a.cancel()
	a.phase = actionEnded
}

// park frees the slots of an action that was not sent. The action waits for a call of requeueParked with the same key.
func (s *leaderActionSet) park(a *leaderAction, key job.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues[a.kind].charge(a, -a.slots)
	a.cancel()

	switch {
	case a.phase == actionEnded: // its step no longer needs it
	case a.stopping:
		s.endUnsent(a, a.cancelledCommand())
	default:
		a.phase = actionWaiting
		s.parked[key] = append(s.parked[key], a)
	}
}

// requeueParked returns the actions that are parked with the given key to their queues.
func (s *leaderActionSet) requeueParked(key job.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.parked[key] {
		s.queues[a.kind].push(a)
	}
	delete(s.parked, key)
}
