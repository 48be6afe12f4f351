package runs

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

// Each workflow with waiting steps has its own matcher (see event_matcher.go). Each matcher has its
// own position in the feed, so a slow workflow does not delay other workflows. A single goroutine
// follows the feed, but evaluates no conditions. When it finds new events for a workflow, it starts
// that workflow's matcher.

// eventWaitRegistry is the registry of steps that wait for events.
type eventWaitRegistry struct {
	// matchSemaphore allows only one matcher to run at a time.
	matchSemaphore chan struct{}
	// runnableWakeup signals that runnableMatchers is not empty.
	runnableWakeup chan struct{}
	// termStartIndex is the last log index that was applied before this leader took over.
	termStartIndex uint64
	// conditionCache is guarded by matchSemaphore.
	conditionCache *conditionCache

	mu                 sync.Mutex
	waitsByRun         map[job.ID][]*eventWait
	matchersByWorkflow map[model.Key]*eventMatcher
	// runnableMatchers holds the matchers that are waiting for a goroutine.
	runnableMatchers []*eventMatcher
	// feedPosition is how far waitFeedLoop has read the event feed. A matcher that is idle has
	// processed all of its events up to and including this position.
	feedPosition job.EventID
}

// waitingRun identifies the workflow run that an eventWait belongs to.
type waitingRun struct {
	ID                  job.ID
	Namespace, Workflow string
	Version             int
	RunAs               string
}

// eventWait represents a workflow step that is waiting for an event. It must not point to the run's
// row or definition, because the pointer would keep those large values in memory. The size-limited
// conditionCache holds them instead.
type eventWait struct {
	run           waitingRun
	stepID        string
	stepAttempt   int
	startLogIndex uint64
	eventTypes    []job.EventType
	matcher       *eventMatcher
	// key and keyHash are the results of workflow.EventFilter.Key.
	key     *workflow.EventKey
	keyHash uint64

	// lastComparedEvent is the last event that was tested against the wait's condition. Only the
	// matcher uses this field.
	lastComparedEvent job.EventID
	// joinedAtReadRound is the value that eventMatcher.completedReadRounds had when this wait was
	// activated. A higher value in the matcher means that the wait has caught up: the matcher has
	// tested it against all events up to eventMatcher.furthestFeedPosition.
	joinedAtReadRound int
	// fromEarlierLeader is set if an earlier leader may have processed events for the step.
	fromEarlierLeader bool

	// The remaining fields are guarded by eventWaitRegistry.mu.

	// closed is set once the step has a result or no longer waits.
	closed bool
	// These fields let mayTimeOut decide whether a timer may stop the step. When its deadline
	// passes, mayTimeOut stores it in lastReachedDeadline and asks the matcher to catch up with the
	// feed. If no event matched before the deadline, the matcher stores the deadline in
	// noMatchThroughTime. If an event matches, it stores the time just before that event.
	lastReachedDeadline, noMatchThroughTime job.Time
	// matchedAtStart is set if the matching event was committed before or together with the start
	// of the wait. Such an event precedes the wait's own timeout, whatever its timestamp.
	matchedAtStart bool
}

func newWaitRegistry(m *fsm.Machine) *eventWaitRegistry {
	applied, _ := m.AppliedPosition()
	return &eventWaitRegistry{
		matchSemaphore:     make(chan struct{}, 1),
		runnableWakeup:     make(chan struct{}, 1),
		feedPosition:       m.Feed().LastEvent(),
		termStartIndex:     applied,
		conditionCache:     newConditionCache(),
		waitsByRun:         make(map[job.ID][]*eventWait),
		matchersByWorkflow: make(map[model.Key]*eventMatcher),
	}
}

// setRunWaits replaces the event waits of a run with the waits in the "want" list, whose filters read
// through env. Only the run's shard may call it.
func (w *eventWaitRegistry) setRunWaits(run *model.Run, want []workflow.LeaderAction, env *runEnv) {
	w.mu.Lock()
	defer w.mu.Unlock()

	old := w.waitsByRun[run.ID]
	var next []*eventWait
	findStep := run.StepFinder(len(want))
	for i := range want {
		if want[i].Event == nil {
			continue
		}
		step := findStep(want[i].Step)
		wait := w.find(run.ID, step)
		if wait == nil {
			w.mu.Unlock() // newWait evaluates an expression, which can read other runs
			wait = w.newWait(run, step, want[i].Event, env)
			w.mu.Lock()
			w.add(wait)
		}
		next = append(next, wait)
	}

	for _, wait := range old {
		if !slices.Contains(next, wait) {
			w.closeWait(wait)
		}
	}

	w.waitsByRun[run.ID] = next
	if len(next) == 0 {
		delete(w.waitsByRun, run.ID)
	}
}

// newWait returns the wait of a step. It starts at the step's event cursor, or else after the log entry that began the wait.
func (w *eventWaitRegistry) newWait(run *model.Run, step *model.RunStep, filter *workflow.EventFilter, env *runEnv) *eventWait {
	wait := &eventWait{
		run: waitingRun{
			ID:        run.ID,
			Namespace: run.Namespace,
			Workflow:  run.Workflow,
			Version:   run.Version,
			RunAs:     run.RunAs,
		},
		stepID:            step.ID,
		stepAttempt:       step.AttemptID,
		startLogIndex:     step.WaitStartLogIndex,
		eventTypes:        eventTypesOf(filter),
		fromEarlierLeader: step.WaitStartLogIndex <= w.termStartIndex,
		lastComparedEvent: feed.LastEventIDOfEntry(step.WaitStartLogIndex),
	}
	if step.EventCursor != nil {
		wait.lastComparedEvent = job.EventID(*step.EventCursor)
	}
	if key, hash := filter.Key(); env.firstErr == nil { // after a failed read, the hash may be wrong
		wait.key = key
		wait.keyHash = hash
	}
	return wait
}

// find returns the wait of a step, or nil. The caller holds w.mu.
func (w *eventWaitRegistry) find(run job.ID, st *model.RunStep) *eventWait {
	for _, wait := range w.waitsByRun[run] {
		if wait.stepID == st.ID && wait.stepAttempt == st.AttemptID && wait.startLogIndex == st.WaitStartLogIndex {
			return wait
		}
	}
	return nil
}

// add registers an event wait with the workflow's matcher, creating the matcher if needed. The
// caller holds w.mu.
func (w *eventWaitRegistry) add(wait *eventWait) {
	key := model.KeyOf(wait.run.Namespace, wait.run.Workflow)
	m := w.matchersByWorkflow[key]
	if m == nil {
		m = &eventMatcher{
			workflow:         key,
			namespace:        model.NamespaceName(wait.run.Namespace),
			waitsByEventType: make(waitIndex),
		}
		w.matchersByWorkflow[key] = m
	}

	wait.matcher = m
	m.newWaits = append(m.newWaits, wait)
	w.wakeMatcher(m)
}

// closeWait stops matching events for a wait. The caller holds w.mu.
func (w *eventWaitRegistry) closeWait(wait *eventWait) {
	if wait.closed {
		return
	}
	wait.closed = true

	wait.matcher.waitsByEventType.remove(wait)
	w.removeMatcherIfIdle(wait.matcher)
}

// removeMatcherIfIdle removes a matcher that is idle and has no waits. The caller holds w.mu.
func (w *eventWaitRegistry) removeMatcherIfIdle(m *eventMatcher) {
	if m.state != matcherIdle || len(m.waitsByEventType) > 0 {
		return
	}
	delete(w.matchersByWorkflow, m.workflow)
	if len(w.matchersByWorkflow) == 0 {
		w.conditionCache = newConditionCache() // no need to acquire matchSemaphore, because no matcher remains to use the cache
	}
}

// wakeMatcher makes a matcher read the feed to its end. The caller holds w.mu.
func (w *eventWaitRegistry) wakeMatcher(m *eventMatcher) {
	if m.state != matcherIdle {
		m.state = matcherWoken
		return
	}

	// An idle matcher has had no events of its types, so it can skip what waitFeedLoop has read.
	if m.feedPosition.Less(w.feedPosition) {
		m.feedPosition = w.feedPosition
	}
	m.state = matcherWoken
	w.runnableMatchers = append(w.runnableMatchers, m)
	chanutil.Notify(w.runnableWakeup)
}

// mayTimeOut reports whether a timer may now stop a step that waits for an event. The caller has
// already checked that the timer's deadline has passed. The timer may fire only after the event
// matcher has confirmed that no matching event arrived before the deadline.
//
// Until then, mayTimeOut returns false and asks the matcher to catch up with the feed. If the
// matcher finds a matching event, it delivers the event. Otherwise it wakes the step's run.
func (w *eventWaitRegistry) mayTimeOut(run job.ID, step *model.RunStep, deadline job.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	wait := w.find(run, step)
	if wait == nil {
		return false
	}

	if !wait.closed && wait.lastReachedDeadline < deadline {
		wait.lastReachedDeadline = deadline
		wait.matcher.expiredWaits = append(wait.matcher.expiredWaits, expiredWait{wait, deadline})
		w.wakeMatcher(wait.matcher)
	}

	// An event that matched at the start of the wait precedes the step's own timeout; see matchedAtStart.
	if wait.matchedAtStart && step.Until > 0 && deadline >= step.Until {
		return false
	}
	return wait.noMatchThroughTime >= deadline
}

// EventWaitIndex returns the log index up to which the leader has checked events against every
// waiting step. It returns 0 until the leader has loaded the waiting steps. If no step is waiting
// for an event, it returns math.MaxUint64.
func (s *Service) EventWaitIndex() uint64 {
	t := s.activeTerm.Load()
	if t == nil {
		return 0
	}

	registry := t.eventWaits
	registry.mu.Lock()
	defer registry.mu.Unlock()

	seen := uint64(math.MaxUint64)
	for _, matcher := range registry.matchersByWorkflow {
		position := registry.feedPosition
		if matcher.state != matcherIdle {
			position = matcher.feedPosition
		}
		seen = min(seen, max(position.Index, 1)-1) // use the previous index, because this log entry may be only partly processed
		for _, wait := range matcher.newWaits {
			seen = min(seen, wait.startLogIndex)
		}
	}
	return seen
}

// waitFeedLoop follows the feed and wakes the matchers that have new events, until ctx ends.
func (t *leaderTerm) waitFeedLoop(ctx context.Context, _ uint64) error {
	registry := t.eventWaits
	// Only this goroutine changes registry.feedPosition.
	sub := t.Machine.Feed().SubscribeIncludingTrimmed(registry.feedPosition).WithoutWording()
	for {
		events, err := sub.Next(ctx)
		wasTrimmed := feed.IsTrimmed(err)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the term is over
		case wasTrimmed:
			sub = t.Machine.Feed().SubscribeIncludingTrimmed(t.Machine.Feed().LastEvent()).WithoutWording()
		case err != nil:
			return err
		}

		registry.mu.Lock()
		if wasTrimmed {
			for _, m := range registry.matchersByWorkflow {
				registry.wakeMatcher(m) // events were trimmed, so wake every matcher to check whether its waits missed any
			}
		}
		registry.wakeForEvents(events)
		registry.feedPosition = sub.Cursor()
		registry.mu.Unlock()
	}
}

// wakeForEvents wakes each matcher that has a step waiting for the type of one of the events. The caller holds w.mu.
func (w *eventWaitRegistry) wakeForEvents(events []model.Event) {
	var types []job.EventType
	for i := range events {
		types = sliceutil.AppendMissing(types, events[i].Type)
	}

	for _, m := range w.matchersByWorkflow {
		if slices.ContainsFunc(types, func(typ job.EventType) bool { return m.waitsByEventType[typ] != nil }) {
			w.wakeMatcher(m)
		}
	}
}
