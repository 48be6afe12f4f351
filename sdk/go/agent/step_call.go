package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/digest"
)

// stepPhase is what a step in progress is doing.
type stepPhase uint8

const (
	stepActive             stepPhase = iota // runs its function, sends or reads pages, or returns
	stepRegistering                         // registers a sleep or a wait
	stepWaiting                             // waits for a signal or a timer, which only a poll can end
	stepWaitingForChildren                  // waits for an outcome that the leader pushes
	stepBackingOff                          // waits for a local timer, and then runs its function again
	stepParked                              // has not started, because the job is being cancelled
	stepDeferred                            // has not started, because it may roll back a step that is still in progress
)

func (p stepPhase) isBlocked() bool { return p >= stepWaiting }

// stepCall is a step of any kind, from when the handler begins it until it returns.
type stepCall struct {
	steps          *stepState
	ctx            context.Context //nolint:containedctx // the value lives only as long as the call
	name           string
	kind           job.StepKind
	signal, digest string
	isConcurrent   bool
	// isResumed is set if an earlier attempt began the step.
	isResumed bool
	// position is the order in which the handler began the step in this attempt. after is the highest number
	// of an outcome that the handler had received by then.
	position, after int
	// startsWork is set if the step has a function or children. Other steps are never parked or held.
	startsWork bool
	// hasTimeout is set if the cluster ends the step after a time limit.
	hasTimeout bool
	// heldBelow, unless it is zero, makes the step wait for the function steps at lower positions.
	heldBelow int
	// ended is closed when an outcome arrives.
	ended chan struct{}
	saga  sagaMember

	// The following fields are guarded by steps.mu.
	outcome *wire.CompletedStep
	phase   stepPhase
	wakeAt  time.Time // zero if the phase has no deadline
	// awaitedSignals holds the signals that a wait or a race can consume.
	awaitedSignals []string
	// lastSeq identifies the latest request. An outcome answers it, however that outcome arrives.
	lastSeq uint64
	// inCancelPoll is set once the cluster may have recorded the job's cancellation for this step.
	inCancelPoll bool
	// isShielded is set if the job's cancellation must wait for the step.
	isShielded bool
}

// resolve calls advance until the step has a final outcome. It returns that outcome and its error. If the
// attempt ends first, it returns only an error.
func (c *stepCall) resolve(advance func()) (*wire.CompletedStep, error) {
	s := c.steps
	if c.startsWork && c.heldBelow > 0 {
		c.awaitPredecessors()
	}

	for {
		// The step's context is also cancelled when the whole attempt is stopped, which must not be recorded as
		// a cancellation of the step. Read the context first, so that endIfStopped is sure to see such a stop.
		isCancelled := c.ctx.Err() != nil
		s.mu.Lock()
		outcome := c.outcome
		isAbandoned := outcome == nil && c.isLeftBehind()
		if outcome == nil && !isAbandoned {
			s.endIfStopped()
		}
		block := c.saga.block
		isOrphan := block != nil && block.isLeft
		isRolledBack := block != nil && block.isRolledBack
		mustPark := c.mustPark()
		if outcome == nil && !isAbandoned && !isOrphan && !isRolledBack && !isCancelled && !mustPark {
			c.prepareToStart()
		}
		mustEnd := s.end.err != nil || isAbandoned
		s.mu.Unlock()

		switch {
		case mustEnd:
			return nil, s.awaitEnd()
		case outcome != nil:
			return c.deliver(outcome)
		case isOrphan:
			return nil, c.orphanError()
		case isCancelled:
			c.recordCancellation()
		case mustPark:
			c.park()
		case isRolledBack:
			c.awaitBlockError()
		default:
			advance()
		}
	}
}

// prepareToStart does what the job's sagas require before a step starts or continues, which may end the attempt.
// The caller holds steps.mu.
func (c *stepCall) prepareToStart() {
	if !c.steps.isFinishing && c.steps.rollBackIfOwed() {
		return
	}
	c.restoreCompensations()
}

// isLeftBehind reports whether the attempt can end without this step's outcome. The caller holds steps.mu.
func (c *stepCall) isLeftBehind() bool { return c.steps.isFinishing && c.kind != job.StepFunction }

// mustPark reports whether the step must wait for the job's cancellation. The caller holds steps.mu.
func (c *stepCall) mustPark() bool {
	return c.startsWork && (c.awaitsCancellation() || c.inCancelPoll)
}

func (c *stepCall) awaitsCancellation() bool { return c.steps.isCancelling() && !c.isShielded }

// park delays a step that must not start while the job is being cancelled. It waits only briefly, because the
// step may still start if it gets shielded, or if the cancellation goes only to other steps.
func (c *stepCall) park() {
	c.setPhase(stepParked, time.Time{})
	c.wait(time.After(waitPollInterval))
}

// deliver returns a recorded outcome and its error to the handler. It ends the attempt instead if the record
// does not match the step.
func (c *stepCall) deliver(outcome *wire.CompletedStep) (*wire.CompletedStep, error) {
	s := c.steps
	if err := c.checkRecord(outcome); err != nil {
		s.endAttempt(err)
		return nil, s.awaitEnd()
	}
	c.awaitDelivery(outcome)

	s.mu.Lock()
	defer s.mu.Unlock()
	if outcome.Error != nil {
		s.noteFailure(outcome)
	}
	return outcome, s.history.errorOf(outcome)
}

// checkRecord returns an error if the outcome belongs to a different step with the same name.
func (c *stepCall) checkRecord(outcome *wire.CompletedStep) error {
	const advice = "give the step a new name, or pin jobs to the handler's version with Config.Pinned"
	switch {
	case endedWith(outcome, job.StepCancelledKind), endedWith(outcome, job.JobCancelledKind):
		return nil // the cluster may know only the name of a cancelled step
	case outcome.Kind != c.kind:
		return divergedAt(c.name, "was recorded with the kind %q, but now has the kind %q; %s", outcome.Kind, c.kind, advice)
	case outcome.Signal != c.signal:
		return divergedAt(c.name, "was recorded as a wait for the signal %q, but now waits for %q; %s", outcome.Signal, c.signal, advice)
	}
	return c.checkDigest(outcome.Digest)
}

func (c *stepCall) checkDigest(recorded string) error {
	if recorded == "" || c.digest == "" || recorded == c.digest || digest.IsForeign(recorded) {
		return nil
	}
	return divergedAt(c.name, "differs from an earlier attempt in %s; compute the value in a step, so that every replay passes the same input",
		digest.Difference(c.digest, recorded))
}

// recordCancellation records that the handler has cancelled the step, so that no replay runs it. If the
// step has already ended, for example by consuming a signal, the cluster returns that outcome instead.
func (c *stepCall) recordCancellation() {
	c.setPhase(stepActive, time.Time{})
	cause := toWireFailure(context.Cause(c.ctx))
	failure := &wire.Failure{Kind: job.StepCancelledKind, Message: c.ctx.Err().Error()}
	c.steps.mu.Lock()
	failure.Step = c.steps.history.causeOf(cause)
	c.steps.mu.Unlock()
	if failure.Step != "" {
		failure.Message = fmt.Sprintf("cancelled because step %q failed", failure.Step)
	}
	c.requireOutcome(c.send(wire.Step{Error: failure}))
}

// send sends a request about the step, and returns the response, or nil if the attempt was interrupted. It
// ignores the step's own context, because the handler must not continue with an unknown outcome.
func (c *stepCall) send(m wire.Step) *wire.StepAck {
	return c.steps.request(c.steps.at.ctx, c.identify(m), nil)
}

// identify returns m with the fields that tell the cluster which step it is about.
func (c *stepCall) identify(m wire.Step) wire.Step {
	m.Name = c.name
	// After tells the cluster which outcomes the step may be a reaction to. In a replay, a goroutine can return
	// to its step after another goroutine has received a later outcome. The step is not a reaction to that
	// outcome, so omit After and let the cluster keep the value from the earlier attempt.
	if !c.isResumed || !c.isConcurrent {
		m.After = c.after
	}
	m.Digest = c.digest
	m.Build = executableBuild
	return m
}

// requireOutcome ends the attempt if a response lacks the outcome that it must have. Otherwise, resolve would
// run the step again.
func (c *stepCall) requireOutcome(ack *wire.StepAck) {
	if ack != nil && ack.Outcome == nil {
		c.steps.endAttempt(fmt.Errorf("agent: the cluster returned no outcome for step %q", c.name))
	}
}

func (c *stepCall) setPhase(phase stepPhase, wakeAt time.Time) {
	s := c.steps
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.outcome != nil || c.phase == phase {
		return
	}

	c.phase = phase
	c.wakeAt = wakeAt
	s.noteProgress()
	if phase.isBlocked() && !s.hasMonitor {
		s.hasMonitor = true
		go newStepMonitor(s).run()
	}
}

// wait blocks until the step has an outcome, a context or its saga ends, or the timer fires. The timer may be nil.
func (c *stepCall) wait(timer <-chan time.Time) {
	select {
	case <-c.ended:
	case <-c.ctx.Done():
	case <-c.steps.at.ctx.Done():
	case <-c.saga.block.whenLeft():
	case <-timer:
	}
}

func (c *stepCall) failJob(format string, args ...any) error {
	return c.steps.failJob(c.ctx, c.name, format, args...)
}

// finish records that the step is returning to the handler.
func (c *stepCall) finish() {
	s := c.steps
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.saga.release != nil {
		c.saga.release()
	}
	delete(s.calls, c.name)
	s.noteProgress()
	if c.outcome != nil {
		s.history.delivered.add(c.outcome.Number)
		s.order.release(s.history.delivered.prefix + 1)
	}
}
