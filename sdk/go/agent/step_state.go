package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// stepState coordinates the durable steps of an attempt. Each step blocks its caller's goroutine as a
// stepCall, and a stepMonitor acts for all blocked steps together. It is safe for concurrent use.
type stepState struct {
	at           *attempt
	dispatch     *wire.Dispatch
	dispatchedAt time.Time
	sentChildren atomic.Bool
	usedShield   atomic.Bool
	// hasContinued is set once ContinueAsNew has returned nil to the handler's own goroutine.
	hasContinued atomic.Bool
	logs         replayLog

	mu sync.Mutex // guards the fields below
	// changed is closed at the next change of state. It is nil while no goroutine waits for one.
	changed  chan struct{}
	history  stepHistory
	requests stepRequests
	order    deliveryOrder
	// reached holds the names of the steps that the handler has begun, and calls holds those in progress.
	reached map[string]bool
	calls   map[string]*stepCall
	// unreached holds the names that earlier attempts had reached, and this one has not.
	unreached map[string]bool
	// protected holds the outcomes that no new step may bypass: the first Dispatch.SuspendedAfter ones, or the
	// whole history if the code has changed.
	protected     []wire.CompletedStep
	sagas         sagaState
	lastSuccesses lastSuccesses
	// heldSteps counts the new steps that wait for the handler to return to its waits, and the requests of sagas.
	// The job must not be suspended meanwhile, because the cluster would abandon those waits.
	heldSteps int
	// isConcurrent is set once a step has begun outside the handler's own goroutine.
	isConcurrent bool
	// version grows whenever a step begins, changes its phase or finishes.
	version         int
	hasMonitor      bool
	cleanupMillis   int64
	cancelRequested bool
	// callsBeforeFailure counts the steps that began before the handler last received the failure of a function
	// or a child. Later steps may roll those back, so they must not overtake them.
	callsBeforeFailure int
	// hasAwaitedRetries is set once awaitRetriedSteps has returned, so that an attempt is delayed only once.
	hasAwaitedRetries bool
	// isFinishing is set once the handler has returned or called ContinueAsNew.
	isFinishing bool
	// hasSucceeded is like isFinishing, but stays false if the handler has returned an error.
	hasSucceeded bool
	end          attemptEnd
}

// load prepares the replay of earlier attempts. It reads the outcomes that did not fit in the dispatch.
func (s *stepState) load() error {
	dispatch := s.dispatch
	outcomes, err := s.readOutcomes("", dispatch.CompletedSteps, len(dispatch.CompletedSteps)+dispatch.MoreSteps)
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanupMillis = dispatch.CleanupMillis
	s.cancelRequested = s.cancelRequested || dispatch.CancelRequested
	earlier := len(outcomes) + len(dispatch.PendingWaits) + len(dispatch.StepRetries)
	if earlier == 0 {
		return nil
	}

	s.protected = outcomes
	if !s.codeHasChanged() {
		s.protected = outcomes[:min(max(dispatch.SuspendedAfter, 0), len(outcomes))]
	}
	s.unreached = make(map[string]bool, earlier)
	for i := range outcomes {
		s.history.add(&outcomes[i])
		s.lastSuccesses.add(&outcomes[i])
		if outcomes[i].Kind == job.StepCompensation { // the cluster's own step
			s.history.delivered.skip(outcomes[i].Number)
		} else {
			s.unreached[outcomes[i].Name] = true
		}
	}
	for _, name := range dispatch.PendingWaits {
		s.unreached[name] = true
	}
	for _, retry := range dispatch.StepRetries {
		s.unreached[retry.Name] = true
	}
	s.logs.mute()
	return nil
}

// begin claims a name for a step. Unless it returns an error, the caller must later call finish.
func (s *stepState) begin(ctx context.Context, name string, kind job.StepKind) (*stepCall, error) {
	if problem := validate.StepName(name); problem != "" {
		return nil, s.failJob(ctx, "", "the step name %.100q %s", name, problem)
	}
	from := findCaller(ctx)
	if from == fromStepFunction {
		return nil, s.failJob(ctx, name, "%q %w", name, errNested)
	}

	call := &stepCall{steps: s, ctx: unwatched(ctx), name: name, kind: kind, isConcurrent: from == fromOtherGoroutine}
	call.saga.block = blockFromContext(ctx)
	if !s.admit(call) {
		s.rejectIfContinued(name, from)
		err := s.awaitEnd()
		s.stopEndlessLoop(from)
		return nil, err
	}
	return call, nil
}

// admit adds call to the steps in progress, unless the attempt is ending.
func (s *stepState) admit(call *stepCall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := !s.unreached[call.name] && s.history.byName[call.name] == nil
	if isNew {
		s.checkRenamed(call)
	}
	if isNew && s.isFinishing {
		return false
	}

	call.isResumed = !isNew
	call.after = s.history.delivered.highest
	if isNew {
		s.checkMustReach()
		call.heldBelow = s.callsBeforeFailure
	}
	if s.reached[call.name] {
		s.endLocked(mistakeAt(call.name, "the name %q is used twice; give each step, sleep and wait its own name, and in a loop add the item's key, as in fmt.Sprintf(%q, i)",
			call.name, call.name+" %d"))
	}
	s.endIfStopped()
	if s.end.err != nil {
		return false
	}

	if s.reached == nil {
		s.reached = make(map[string]bool, len(s.unreached))
		s.calls = make(map[string]*stepCall)
	}
	call.position = len(s.reached)
	call.outcome = s.history.byName[call.name]
	if call.outcome == nil {
		call.ended = make(chan struct{})
	}
	call.isShielded = call.ctx.Value(shieldKey{}) != nil
	call.rejoinSaga()

	s.reached[call.name] = true
	s.calls[call.name] = call
	delete(s.unreached, call.name)
	s.isConcurrent = s.isConcurrent || call.isConcurrent
	endsReplay := isNew || len(s.unreached) == 0
	s.logs.reachStep(endsReplay)
	s.noteProgress()
	return true
}

// checkMustReach fails the job if the handler has skipped the step that Dispatch.MustReach names. That was the
// last step of an attempt that failed outside any step. It may have compensated for the failure, so a replay
// must not take a different path.
//
// Another goroutine may still be replaying the recorded steps that lead there, so checkMustReach first gives it
// time to arrive. The caller holds s.mu.
func (s *stepState) checkMustReach() {
	name := s.dispatch.MustReach
	if name == "" {
		return
	}
	s.awaitReplay(concurrentGracePeriod, func() bool { return s.reached[name] })
	if !s.reached[name] && s.end.err == nil && s.at.ctx.Err() == nil {
		s.endLocked(divergedAt(name, "ran in an earlier attempt, which then failed outside any step, but this attempt has skipped it; move the code that can fail into a step"))
	}
}

// checkRenamed fails the attempt if a new step precedes a step that the handler had reached when the job was suspended.
// The new step may have completed under another name, so it must not run. Other goroutines first get time to
// return to their steps. The caller holds s.mu.
func (s *stepState) checkRenamed(call *stepCall) {
	after := s.history.delivered.highest
	mayProceed := func() bool { return s.skippedStep(after) == "" || s.end.err != nil || s.isFinishing }
	if mayProceed() {
		return
	}

	limit := concurrentGracePeriod
	hasReachedWait := slices.ContainsFunc(s.dispatch.PendingWaits, func(name string) bool { return s.reached[name] })
	if s.isConcurrent || call.isConcurrent || hasReachedWait {
		limit = replayGracePeriod
	}
	s.heldSteps++
	s.awaitReplay(limit, mayProceed)
	s.heldSteps--

	if mayProceed() {
		return
	}

	cause := "the job was suspended"
	if s.codeHasChanged() {
		cause = "the code has changed since the job stopped"
	}
	message := fmt.Sprintf("%s %s, but the handler reaches the new step %q first; if you renamed or added a step, "+
		`restore the code and retry the job, or run the new step with "orrery job retry %d --use-recorded"; otherwise, a parallel branch may have failed outside a step`,
		cause, s.skippedStep(after), call.name, s.dispatch.Job)
	var err error = &Error{Kind: job.DivergedKind, Message: message}
	// A step that follows a later outcome is expected to be new. The branch that is missing may have failed
	// outside a step, so another attempt can succeed.
	if after <= len(s.protected) {
		err = Permanent(err)
	}
	s.endLocked(&attributedError{err, call.name})
}

// skippedStep describes a step that the handler must reach before it starts a new one, or returns "". That is a
// wait of the dispatch other than a backoff, or a protected step that finished later than the outcome with the
// given number. If the code has changed, it is also a step that needs a retry. The caller holds s.mu.
func (s *stepState) skippedStep(after int) string {
	for _, name := range s.dispatch.PendingWaits {
		isBackoff := func(retry wire.StepRetry) bool { return retry.Name == name }
		if s.unreached[name] && !slices.ContainsFunc(s.dispatch.StepRetries, isBackoff) {
			return fmt.Sprintf("at %q", name)
		}
	}
	for _, retry := range s.dispatch.StepRetries {
		if s.unreached[retry.Name] && s.codeHasChanged() {
			return fmt.Sprintf("at %q", retry.Name)
		}
	}
	for _, outcome := range s.protected[min(after, len(s.protected)):] {
		if s.unreached[outcome.Name] {
			return fmt.Sprintf("after %q", outcome.Name)
		}
	}
	return ""
}

// awaitRetriedSteps gives other goroutines time to return to the steps that need a retry. The caller holds s.mu.
func (s *stepState) awaitRetriedSteps() {
	retries := s.dispatch.StepRetries
	if len(retries) == 0 || s.hasAwaitedRetries {
		return
	}
	s.awaitReplay(concurrentGracePeriod, func() bool {
		return !slices.ContainsFunc(retries, func(retry wire.StepRetry) bool { return s.unreached[retry.Name] })
	})
	s.hasAwaitedRetries = true
}

// awaitReplay gives other goroutines time to satisfy a condition. The caller holds s.mu.
func (s *stepState) awaitReplay(limit time.Duration, condition func() bool) {
	ctx, cancel := context.WithTimeout(s.at.ctx, s.limitByTimeout(limit))
	defer cancel()
	for !condition() && ctx.Err() == nil {
		s.awaitChange(ctx.Done())
	}
}

// record adds an outcome to the history, and wakes its step. The caller holds s.mu.
func (s *stepState) record(outcome *wire.CompletedStep) {
	isNew := s.history.add(outcome)
	if call := s.calls[outcome.Name]; isNew && call != nil {
		call.outcome = outcome
		call.phase = stepActive
		close(call.ended)
		s.requests.complete(call.lastSeq, &wire.StepAck{Outcome: outcome})
		s.noteProgress()
	}
}

// isCancelling reports whether the handler has yet to receive a requested cancellation. The caller holds s.mu.
func (s *stepState) isCancelling() bool { return s.cancelRequested && !s.history.hasCancellation }

// noteProgress records that a step has begun, changed its phase or finished. That restarts the grace period
// after which stepMonitor suspends an idle job. The caller holds s.mu.
func (s *stepState) noteProgress() {
	s.version++
	s.broadcast()
}

// broadcast wakes the goroutines that wait for a change. The caller holds s.mu.
func (s *stepState) broadcast() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// nextChange returns a channel that the next broadcast closes. The caller holds s.mu.
func (s *stepState) nextChange() <-chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// awaitChange releases s.mu until the next broadcast, or until done is closed. Done may be nil.
func (s *stepState) awaitChange(done <-chan struct{}) {
	changed := s.nextChange()
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-changed:
	case <-done:
	}
}

// limitByTimeout shortens a delay so that it cannot make the attempt time out.
func (s *stepState) limitByTimeout(d time.Duration) time.Duration {
	if deadline, ok := s.at.ctx.Deadline(); ok {
		return min(d, time.Until(deadline)/2)
	}
	return d
}
