package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// A job is suspended when its handler has nothing to do but sleep or wait. Go cannot report whether
// all of a handler's goroutines are blocked. The agent therefore suspends a job once it has had
// pending waits, and no running step, for a grace period.
const (
	// sequentialGracePeriod applies if all steps and waits ran on the handler's own goroutine. It
	// leaves time for a goroutine that was just started to reach its first step.
	sequentialGracePeriod = 50 * time.Millisecond
	// concurrentGracePeriod leaves time for the code between the steps of other goroutines.
	concurrentGracePeriod = 2 * time.Second
	// Children may need their parent's slot, and wake the parent when they finish. If a job waits only
	// for children, childrenGracePeriod replaces concurrentGracePeriod. On an agent with one slot,
	// onlySlotGracePeriod also replaces sequentialGracePeriod.
	childrenGracePeriod = 200 * time.Millisecond
	onlySlotGracePeriod = 5 * time.Millisecond
	// replayGracePeriod applies while the handler has not reached a wait that an earlier attempt was
	// waiting for. That wait may be the reason why the job woke up.
	replayGracePeriod = 30 * time.Second
	// maxUnsuspendedWait is the longest remaining time for which a job is not suspended.
	maxUnsuspendedWait = time.Second
	// waitPollInterval is how often a running attempt asks the leader about a pending wait.
	waitPollInterval = 500 * time.Millisecond
)

// enclosingStepKey is the context key for the name of the step whose function received the context.
type enclosingStepKey struct{}

// stepState tracks the durable steps, sleeps and waits of an attempt. It is safe for concurrent use.
type stepState struct {
	// These fields are set before the handler is called.
	completedEarlier []wire.CompletedStep
	unreadSteps      int // the number of finished steps that the dispatch omitted
	pendingEarlier   []string
	holdsOnlySlot    bool
	cancelHandler    context.CancelCauseFunc
	deadline         time.Time // when the attempt times out, or zero

	sentChildren atomic.Bool

	mu sync.Mutex // guards the fields below
	// recorded indexes completedEarlier by name. Each map is nil until it is needed.
	recorded  map[string]*wire.CompletedStep
	usedNames map[string]bool
	// acks has an entry for each step or wait in progress. pendingWaits has an entry for each of those
	// that the cluster has recorded as a pending wait.
	acks         map[string]*stepAcks
	pendingWaits map[string]pendingWait
	// isConcurrent is set once a step or wait has begun outside the handler's own goroutine.
	isConcurrent bool
	suspendTimer *time.Timer
	// stepErrors holds the unrecorded errors that the functions of steps have returned.
	stepErrors []error
	// childFailures names the child steps whose failures the handler has received, until a later step
	// has reported them as handled.
	childFailures []string
	// endErr, once set, is the attempt's outcome, and no further step begins. If it is
	// ErrSuspended, suspendedWaits holds the names of the waits that can wake the job.
	endErr         error
	suspendedWaits []string
	// runningFuncs counts the running functions of steps. None starts once handlerReturned is set.
	runningFuncs    sync.WaitGroup
	handlerReturned bool
}

// pendingWait is a sleep or wait that the cluster has stored.
type pendingWait struct {
	// wakeAt is zero if the wait has no deadline.
	wakeAt time.Time
	// contextErr is the Err method of the wait's context.
	contextErr func() error
}

// begin claims a name for a step or wait, and returns the outcome that an earlier attempt recorded
// for it, or nil. Unless begin returns an error, the caller must later call finish.
func (s *stepState) begin(ctx context.Context, name string, kind job.StepKind, signal string) (*wire.CompletedStep, error) {
	if problem := model.ValidateStepName(name); problem != "" {
		return nil, s.failJob("the step name %.100q %s", name, problem)
	}
	if outer, ok := ctx.Value(enclosingStepKey{}).(string); ok {
		return nil, s.failJob("%q is nested in step %q; steps, sleeps and waits cannot be nested, so move it out of that step's function", name, outer)
	}
	isConcurrent := !onHandlerGoroutine()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usedNames[name] {
		s.endAttemptLocked(Permanent(fmt.Errorf("agent: the name %q is used twice; give each step, sleep and wait its own name, and in a loop add an index, as in fmt.Sprintf(%q, i)", name, name+" %d")))
	}
	if s.endErr != nil {
		return nil, s.endErr
	}
	if s.usedNames == nil {
		s.initialize()
	}
	s.usedNames[name], s.isConcurrent = true, s.isConcurrent || isConcurrent
	defer s.restartGracePeriod()
	recorded := s.recorded[name]
	if err := s.recordedCancellation(recorded); err != nil {
		return nil, err
	}
	if err := checkKind(recorded, kind, signal); err != nil {
		s.endAttemptLocked(err)
		return nil, err
	}
	handled := s.childFailures
	if recorded != nil || slices.Contains(s.pendingEarlier, name) {
		handled = nil // the step is not new, so it is no reaction to those failures
	}
	s.acks[name] = newStepAcks(handled)
	return recorded, nil
}

// checkKind returns a permanent error if the record, which may be nil, is of another kind of step.
func checkKind(recorded *wire.CompletedStep, kind job.StepKind, signal string) error {
	const advice = "give the step a new name, or pin jobs to the handler's version with Config.Pinned"
	switch {
	case recorded == nil || recorded.Kind == "":
	case recorded.Kind != kind:
		return Permanent(fmt.Errorf("agent: step %q was recorded with the kind %q, but now has the kind %q; %s", recorded.Name, recorded.Kind, kind, advice))
	case recorded.Signal != signal:
		return Permanent(fmt.Errorf("agent: step %q was recorded as a wait for the signal %q, but now waits for %q; %s", recorded.Name, recorded.Signal, signal, advice))
	}
	return nil
}

// initialize creates the maps. The caller holds s.mu.
func (s *stepState) initialize() {
	s.usedNames, s.acks = make(map[string]bool), make(map[string]*stepAcks)
	if len(s.completedEarlier) > 0 {
		s.recorded = make(map[string]*wire.CompletedStep, len(s.completedEarlier))
	}
	for i := range s.completedEarlier {
		s.recorded[s.completedEarlier[i].Name] = &s.completedEarlier[i]
	}
}

// A step, sleep or wait that another step's recorded failure has cancelled is recorded as failed, with
// this kind and message. Later attempts return that other step's StepError for it.
const (
	cancelledStepKind    = "step_cancelled"
	cancelledStepMessage = "cancelled because step %q failed"
)

// recordedCancellation returns the StepError that cancelled a step in an earlier attempt, or nil. The
// step may be nil. The caller holds s.mu.
func (s *stepState) recordedCancellation(step *wire.CompletedStep) error {
	if step == nil || step.Error == nil || step.Error.Kind != cancelledStepKind {
		return nil
	}
	var name string
	_, _ = fmt.Sscanf(step.Error.Message, cancelledStepMessage, &name)
	if cause := s.recorded[name]; cause != nil && cause.Error != nil {
		return newStepError(name, cause.Error)
	}
	return newStepError(step.Name, step.Error)
}

// limitByTimeout shortens a delay so that it cannot make the attempt time out.
func (s *stepState) limitByTimeout(d time.Duration) time.Duration {
	if s.deadline.IsZero() {
		return d
	}
	return min(d, time.Until(s.deadline)/2)
}

// finish records that a step or wait is no longer in progress.
func (s *stepState) finish(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.acks, name)
	delete(s.pendingWaits, name)
	s.restartGracePeriod()
}

// callFunc calls the function of a step, unless the handler has returned.
func (s *stepState) callFunc(f func() error) error {
	s.mu.Lock()
	if s.handlerReturned {
		s.mu.Unlock()
		return errors.New("agent: a step cannot start after its handler has returned")
	}
	s.runningFuncs.Add(1)
	s.mu.Unlock()
	defer s.runningFuncs.Done()
	return f()
}

// waitForFuncs waits for the steps that the handler left running in other goroutines. They would
// otherwise overlap the job's next attempt.
func (s *stepState) waitForFuncs() {
	s.mu.Lock()
	s.handlerReturned = true
	s.mu.Unlock()
	s.runningFuncs.Wait()
}

// markWaiting records that the cluster has stored a pending wait. A later call for the same name has
// an effect only if it removes the deadline, as the cluster does after a restore to suspend the job.
func (s *stepState) markWaiting(ctx context.Context, name string, wakeAt time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingWaits == nil {
		s.pendingWaits = make(map[string]pendingWait)
	}
	if known, ok := s.pendingWaits[name]; !ok || wakeAt.IsZero() && !known.wakeAt.IsZero() {
		s.pendingWaits[name] = pendingWait{wakeAt, ctx.Err}
		s.restartGracePeriod()
	}
}

// markActive undoes markWaiting, because a child step has pages to send or read.
func (s *stepState) markActive(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pendingWaits, name)
	s.restartGracePeriod()
}

// noteChildOutcome records that the handler is about to receive the outcome of a child step.
func (s *stepState) noteChildOutcome(name string, outcome *wire.CompletedStep) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if outcome.Error != nil {
		s.childFailures = append(s.childFailures, name)
	}
}

// restartGracePeriod stops the suspension timer. It starts a new one if only pending waits are in
// progress. The caller holds s.mu.
func (s *stepState) restartGracePeriod() {
	if s.suspendTimer != nil {
		s.suspendTimer.Stop()
		s.suspendTimer = nil
	}
	if s.endErr != nil || len(s.pendingWaits) == 0 || len(s.pendingWaits) < len(s.acks) {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(s.gracePeriod(), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.suspendTimer == timer {
			s.suspendUnlessWakingSoon()
		}
	})
	s.suspendTimer = timer
}

// gracePeriod returns how long to wait before a suspension. The caller holds s.mu.
func (s *stepState) gracePeriod() time.Duration {
	grace := sequentialGracePeriod
	switch {
	case slices.ContainsFunc(s.pendingEarlier, func(name string) bool { return !s.usedNames[name] }):
		grace = replayGracePeriod
	case s.isConcurrent && s.waitsOnlyForChildren():
		grace = childrenGracePeriod
	case s.isConcurrent:
		grace = concurrentGracePeriod
	case s.holdsOnlySlot && s.waitsOnlyForChildren():
		grace = onlySlotGracePeriod
	}
	return s.limitByTimeout(grace)
}

// waitsOnlyForChildren reports whether every step in progress is a child step. The caller holds s.mu.
func (s *stepState) waitsOnlyForChildren() bool {
	for _, acks := range s.acks {
		if acks.sent.Children == nil {
			return false
		}
	}
	return true
}

// suspendUnlessWakingSoon suspends the job, unless a wait is about to end or has been cancelled. The
// end of that wait then restarts the grace period. The caller holds s.mu.
func (s *stepState) suspendUnlessWakingSoon() {
	soon := s.limitByTimeout(maxUnsuspendedWait)
	for _, w := range s.pendingWaits {
		if w.contextErr() != nil || !w.wakeAt.IsZero() && time.Until(w.wakeAt) <= soon {
			return
		}
	}
	if s.endErr == nil {
		s.suspendedWaits = slices.Sorted(maps.Keys(s.pendingWaits))
		s.endAttemptLocked(ErrSuspended)
	}
}

// failJob ends the attempt with a permanent error.
func (s *stepState) failJob(format string, args ...any) error {
	return s.endAttempt(Permanent(fmt.Errorf("agent: "+format, args...)))
}

// endAttempt cancels the handler and makes err the attempt's outcome, unless there already is one. It
// returns the outcome.
func (s *stepState) endAttempt(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endAttemptLocked(err)
	return s.endErr
}

func (s *stepState) endAttemptLocked(err error) {
	if s.endErr == nil {
		s.endErr = err
		s.cancelHandler(err)
	}
}

// noteStepError records an error that a step's function returned and that the cluster does not store.
func (s *stepState) noteStepError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stepErrors = append(s.stepErrors, err)
}

// outcome returns the error with which the attempt ends, given the handler's error. For a suspension,
// it also returns the names of the pending waits.
//
// A goroutine can fail while another one waits. The handler then returns that failure only after the
// suspension, so the failure takes precedence.
func (s *stepState) outcome(handlerErr error) (waits []string, err error) {
	s.mu.Lock()
	waits, err = s.suspendedWaits, s.endErr
	isConcurrent, stepErrors := s.isConcurrent, s.stepErrors
	s.mu.Unlock() // the error's methods are user code
	if err == nil {
		return nil, handlerErr
	}
	if waits != nil && isConcurrent && handlerErr != nil {
		handlerErr = usableError(handlerErr)
		contains := func(target error) bool { return errors.Is(handlerErr, target) }
		if slices.ContainsFunc(stepErrors, contains) || !contains(ErrSuspended) && !contains(context.Canceled) {
			return nil, handlerErr
		}
	}
	return waits, err
}

// onHandlerGoroutine reports whether the caller runs on the goroutine that called the handler.
func onHandlerGoroutine() bool {
	execute := runtime.FuncForPC(reflect.ValueOf((*attempt).execute).Pointer()).Entry()
	var pcs [64]uintptr // a deeper stack counts as another goroutine, which only delays a suspension
	for _, pc := range slices.Backward(pcs[:runtime.Callers(1, pcs[:])]) {
		if f := runtime.FuncForPC(pc - 1); f != nil && f.Entry() == execute {
			return true
		}
	}
	return false
}
