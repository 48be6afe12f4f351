package referencetest

import (
	"iter"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// scheduler runs tasks as coroutines in virtual time. Only one task runs at a time, and it runs
// until it calls await. Time advances when no task is ready.
type scheduler struct {
	now        int64
	paused     bool
	tasks      []*task
	current    *task
	timers     []*timer
	lastTicket int

	// The order field decides which task runs first when several are ready. ties lists the times at
	// which several tasks were ready.
	order  taskOrder
	random *rand.Rand
	ties   []int64
}

// A taskOrder determines the sequence in which simultaneous tasks run. It maps a virtual time to a
// random seed, which orders the tasks that are ready at that time. If a time has no seed, its tasks
// run depth first until they yield.
type taskOrder map[int64]uint64

type task struct {
	ready    func() bool
	resume   func() (struct{}, bool)
	suspend  func(struct{}) bool
	priority float64
	// depth is the number of the task's ancestors. ticket increases when the task yields. Among tasks
	// with equal priority, the one with the lowest ticket runs first.
	depth, ticket int
	// race is the outermost race in which the task runs, or nil. See [raceEvents].
	race *raceEvents
	// raceDepth counts the races that enclose the task. Unlike race, it includes those of slow steps.
	raceDepth int
}

type timer struct {
	left     int64
	pausable bool
	// isUntil is set for the timer of an "until" step. If that timer runs out during a pause, it is
	// overdue until the pause has ended and no task is ready.
	isUntil, isInRace, overdue bool
	// frame is the run or iteration of an "until" step.
	frame *frame
}

func always() bool { return true }

func never() bool { return false }

// spawn starts a task, and returns a function that reports whether the task has finished.
func (s *scheduler) spawn(body func()) (finished func() bool) { return s.spawnWhen(always, body) }

// spawnWhen is like spawn, but the task does not start until the given ready function returns true.
func (s *scheduler) spawnWhen(ready func() bool, body func()) (finished func() bool) {
	t := &task{ready: ready}
	done := false
	t.resume, _ = iter.Pull(func(suspend func(struct{}) bool) {
		t.suspend = suspend
		body()
		done = true
	})

	// Keep the tasks in depth-first order: the new task goes after its parent's other descendants.
	i := slices.Index(s.tasks, s.current) + 1
	if parent := s.current; parent != nil {
		t.depth = parent.depth + 1
		t.ticket = parent.ticket
		t.race = parent.race
		t.raceDepth = parent.raceDepth
		for i < len(s.tasks) && s.tasks[i].depth > parent.depth {
			i++
		}
	}
	s.tasks = slices.Insert(s.tasks, i, t)
	return func() bool { return done }
}

// await suspends the current task until the given ready function returns true. Even if the function
// already returns true, other tasks may run first. Each call is therefore a point at which
// concurrent steps can interleave.
func (s *scheduler) await(ready func() bool) {
	s.current.ready = ready
	s.current.suspend(struct{}{})
}

// yield lets the other ready tasks run before the current task. This changes only the default order
// of tasks, not the set of possible orders. Call it where the engine would send a message, so that
// the default order is likely to match the engine's order.
func (s *scheduler) yield() {
	s.moveToBack()
	s.await(always)
}

// yieldToTimers is like yield, but in some orders it also lets overdue timers fire first.
func (s *scheduler) yieldToTimers() {
	s.yield()
	s.mayAwaitOverdueTimers(nil)
}

// mayAwaitOverdueTimers waits, in some orders, until the overdue timers outside the given frame have fired.
func (s *scheduler) mayAwaitOverdueTimers(outside *frame) {
	settled := func() bool {
		return s.paused || !slices.ContainsFunc(s.timers, func(t *timer) bool { return t.overdue && t.frame != outside })
	}
	if !settled() && s.inSomeOrders() {
		s.await(settled)
	}
}

// inSomeOrders chooses between two legal outcomes of a tie. It is false in the default order.
func (s *scheduler) inSomeOrders() bool { return s.random != nil && s.random.IntN(2) == 0 }

// moveToBack is like yield, but takes effect at the task's next call to await.
func (s *scheduler) moveToBack() {
	s.lastTicket++
	s.current.ticket = s.lastTicket
}

// join waits until all the tasks have finished.
func (s *scheduler) join(tasks []func() bool) {
	s.await(func() bool {
		return !slices.ContainsFunc(tasks, func(finished func() bool) bool { return !finished() })
	})
}

// callWhen calls the action function once, when the trigger function returns true. Calling the
// returned stop function cancels the watch.
func (s *scheduler) callWhen(trigger func() bool, action func()) (stop func()) {
	stopped := false
	s.spawnWhen(func() bool { return stopped || trigger() }, func() {
		if !stopped {
			action()
		}
	})
	return func() { stopped = true }
}

// after returns a function that reports whether the given time has passed, even if the run was paused.
func (s *scheduler) after(ms int64) (due func() bool) {
	return s.startTimer(&timer{left: ms})
}

// afterUnpaused is like after, but the timer stops while the run is paused.
func (s *scheduler) afterUnpaused(ms int64) (due func() bool) {
	return s.startTimer(&timer{left: ms, pausable: true})
}

func (s *scheduler) startTimer(t *timer) (due func() bool) {
	s.timers = append(s.timers, t)
	return t.isDue
}

func (t *timer) isDue() bool { return t.left <= 0 && !t.overdue }

// timeout starts a timer that can be paused, and returns a function that reports whether the timer
// has expired. If ms is zero, the timer never expires.
func (s *scheduler) timeout(ms int64) (due func() bool) {
	if ms == 0 {
		return never
	}
	return s.afterUnpaused(ms)
}

// runTasks runs the tasks until all of them have finished.
func (s *scheduler) runTasks() {
	for len(s.tasks) > 0 {
		s.current = s.pick()
		if s.current == nil {
			s.advance()
			continue
		}
		if _, alive := s.current.resume(); !alive {
			s.tasks = sliceutil.Remove(s.tasks, s.current)
		}
	}
}

// pick returns the ready task with the highest priority, or nil if no task is ready.
//
// If s.order has a random seed for the current time, the priorities are random and change only
// occasionally. As a result, sometimes one task gets far ahead, and sometimes the tasks alternate.
func (s *scheduler) pick() (best *task) {
	for _, t := range s.tasks {
		if !t.ready() {
			continue
		}

		if s.random == nil && s.order[s.now] != 0 {
			s.random = rand.New(rand.NewPCG(s.order[s.now], 0))
		}
		if s.random != nil && (t.priority == 0 || s.random.IntN(16) == 0) {
			t.priority = s.randomPriority()
		}

		if best != nil && !slices.Contains(s.ties, s.now) {
			s.ties = append(s.ties, s.now)
		}
		if best == nil || t.runsBefore(best) {
			best = t
		}
	}
	return best
}

func (t *task) runsBefore(other *task) bool {
	if t.priority != other.priority {
		return t.priority > other.priority
	}
	return t.ticket < other.ticket
}

// randomPriority returns a random priority for a task. If the seed for the current time is even, it usually
// returns the same priority, so that tasks run almost in their default order.
func (s *scheduler) randomPriority() float64 {
	if s.order[s.now]%2 == 0 && s.random.IntN(8) > 0 {
		return 0.5
	}
	return s.random.Float64()
}

// advance releases the earliest overdue timers. If it cannot, it moves the clock to the next timer.
func (s *scheduler) advance() {
	s.timers = slices.DeleteFunc(s.timers, (*timer).isDue)
	running := slices.DeleteFunc(slices.Clone(s.timers), func(t *timer) bool { return (t.pausable || t.overdue) && s.paused })
	if len(running) == 0 {
		panic("the program never finishes")
	}

	elapsed := int64(math.MaxInt64)
	for _, t := range running {
		elapsed = min(elapsed, t.left)
	}
	if elapsed <= 0 {
		// Only an overdue timer can have run out here, because the due timers were removed above.
		for _, t := range running {
			t.overdue = t.overdue && t.left > elapsed
		}
		return
	}
	s.moveClock(elapsed)
}

// moveClock lets time pass. Each point in time has its own order of tasks, so it also resets that order.
func (s *scheduler) moveClock(elapsed int64) {
	for _, t := range s.timers {
		if !t.pausable || !s.paused {
			t.left -= elapsed
			t.overdue = t.isUntil && s.paused && t.left <= 0
		}
	}

	s.now += elapsed
	s.random = nil
	for _, t := range s.tasks {
		t.priority = 0
		t.ticket = 0
	}
}
