package agenttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// stallTime is longer than an agent takes to suspend an idle handler. If an attempt has waited this long, a
// running step keeps it from being suspended, so its waits have to end in real time.
const stallTime = 5 * time.Second

// step is a durable step of any kind.
type step struct {
	owner                *simJob
	name, digest, signal string
	kind                 job.StepKind
	// after is the number of the last outcome that the handler had received when it began the step.
	after int
	// waits holds the step's signals and timers, including a backoff or a timeout. They count from startedAt.
	waits     []wire.StepWait
	startedAt time.Duration
	// requestedAt is the real time of the latest request.
	requestedAt        time.Time
	attempts, failures int

	// count is the total number of children that the step starts, which may arrive in several pages.
	count, finishedChildren int
	children                []*simJob
	firstFailure            *wire.CompletedStep

	saga sagaRole
	// mayHaveWorked is set if a call or a child may have done its work without succeeding.
	mayHaveWorked bool

	// isClosed is set when the step has an outcome or was discarded.
	isClosed bool
	outcome  *wire.CompletedStep
}

// needsWork reports whether the named step is anything but an open wait for a signal or timer.
func (j *simJob) needsWork(name string) bool {
	s := j.steps[name]
	return s == nil || s.isClosed || len(s.waits) == 0 || !slices.Contains(waitKinds, s.kind)
}

var waitKinds = []job.StepKind{job.StepSleep, job.StepSignal, job.StepRace}

// step returns the named step, and creates it if necessary.
func (j *simJob) step(name string) *step {
	if j.steps[name] == nil {
		j.steps[name] = &step{owner: j, name: name}
		j.begun = append(j.begun, j.steps[name])
	}
	return j.steps[name]
}

// handleStep performs one of the agent's step requests and queues the acknowledgement.
func (c *cluster) handleStep(msg *wire.Step) {
	j := c.runningJob(msg.Job, msg.Fence)
	if j == nil {
		return
	}

	ack := msg.Ack()
	ack.CancelRequested = j.dispatch.CancelRequested
	switch {
	case msg.Read != nil && msg.Name != "": // the outcomes of a map's children, one per page
		child := j.step(msg.Name).children[msg.Read.Offset]
		ack.Page = &wire.StepPage{Offset: msg.Read.Offset, Outcomes: []wire.CompletedStep{child.outcome()}}
	case msg.Read != nil:
		ack.Page = j.historyPage(msg.Read.Offset)
	case msg.Poll != nil:
		c.poll(j, msg.Poll)
		ack.Page = j.historyPage(msg.Poll.Seen)
	case msg.Saga != nil:
		ack.Replay = !j.handleSaga(msg.Saga)
	case msg.Continue != nil && len(j.sagas.steps) > 0 && len(j.sagas.overtaken) == 0:
		ack.RejectionReason = "the job has an unfinished saga"
	case msg.Continue != nil:
		j.continuation = msg.Continue
	case msg.CleanupMillis > 0:
		j.dispatch.CleanupMillis = msg.CleanupMillis
	case j.steps[msg.Name] == nil && len(j.steps) >= job.MaxSteps:
		ack.RejectionReason = fmt.Sprintf("a job can have at most %d steps; continue as new", job.MaxSteps)
	default:
		c.updateStep(j.step(msg.Name), msg, ack)
	}
	c.outbox = append(c.outbox, wire.Message{StepAck: ack})
}

func (j *simJob) historyPage(offset int) *wire.StepPage {
	end := offset
	for size := 0; end < len(j.history) && size < wire.MaxChildPageBytes; end++ {
		size += j.history[end].Msgsize()
	}
	return &wire.StepPage{Offset: offset, Outcomes: j.history[offset:end]}
}

// poll answers an agent that asks about its waits. It ends a wait only for a cancellation or after stallTime,
// so that the job is normally suspended and replayed.
func (c *cluster) poll(j *simJob, request *wire.StepPoll) {
	if request.Seen < len(j.history) {
		return
	}
	if request.Cancel {
		c.deliverCancellation(j, request.Waits)
		return
	}

	isStalled := func(name string) bool { return time.Since(j.step(name).requestedAt) >= stallTime }
	if !slices.ContainsFunc(request.Waits, isStalled) {
		return
	}

	if c.active == j {
		c.active = nil // let the children run
	}
	e, ok := c.nextEvent(j, request.Waits)
	if ok && e.at <= c.now+time.Since(e.step.requestedAt) {
		c.fire(e)
	}
}

// updateStep starts a step if it is new, applies the request to it and reports its state in ack. The request
// waits, adds a page of children, reports a failed attempt of a function, or reports the function's final outcome.
func (c *cluster) updateStep(s *step, msg *wire.Step, ack *wire.StepAck) {
	if s.kind == "" {
		c.beginStep(s, msg)
	}
	s.requestedAt = time.Now()
	s.noteReport(msg)

	var err error
	switch {
	case s.isClosed, msg.Wait != nil: // nothing to update
	case msg.Children != nil && msg.Digest != s.digest:
		// The handler now wants different children than before. The ack tells the agent the original digest.
		ack.Digest = s.digest
	case msg.Children != nil:
		err = c.addChildren(s, msg.Children)
		ack.Created = len(s.children)
	case msg.Error != nil && msg.Error.Kind != job.StepCancelledKind:
		err = c.failAttempt(s, msg)
		ack.RemainingMillis = c.backoffMillis(s)
	default:
		c.endStep(s, wire.CompletedStep{Result: msg.Result, Error: msg.Error})
	}

	if err != nil {
		ack.RejectionReason = err.Error()
	}
	ack.Outcome = s.outcome
	ack.Pending = s.outcome == nil
}

func (c *cluster) beginStep(s *step, msg *wire.Step) {
	s.startedAt = c.now
	s.digest = msg.Digest
	s.after = msg.After
	switch {
	case msg.Wait != nil:
		s.kind = job.StepWait{Signal: msg.Wait.Signal}.Kind()
		s.signal = msg.Wait.Signal
		s.waits = []wire.StepWait{*msg.Wait}
		s.owner.sagas.noteProgress()
	case msg.Children != nil:
		s.kind = msg.Children.Kind
		s.count = msg.Children.Count
		s.waits = msg.Children.Waits
		if msg.Children.TimeoutMillis > 0 {
			s.waits = []wire.StepWait{{TimeoutMillis: msg.Children.TimeoutMillis}}
		}
	default:
		s.kind = job.StepFunction
	}
}

// failAttempt handles an attempt of a step's function that failed or snoozed. A snooze lasts at least a second and
// does not count as a failure. A failure starts a backoff, without jitter, unless it is final.
func (c *cluster) failAttempt(s *step, msg *wire.Step) error {
	if msg.Attempt <= s.attempts {
		return nil // a resent message
	}

	policy := s.owner.retry
	if len(msg.Retry) > 0 {
		policy = job.Retry{}
		if err := json.Unmarshal(msg.Retry, &policy); err != nil {
			return err
		}
	}
	if policy.Backoff == 0 && len(policy.Delays) > 0 {
		policy.Backoff = job.BackoffList
	}

	s.attempts = msg.Attempt
	delay := max(msg.SnoozeMillis, time.Second.Milliseconds())
	if msg.SnoozeMillis == 0 {
		s.failures++
		delay = cmp.Or(msg.Error.RetryAfterMillis, int64(policy.Delay(s.failures)))
		isFinal := msg.Error.Permanent || !policy.Allows(msg.Error.Public()) ||
			s.failures >= cmp.Or(msg.MaxAttempts, s.owner.maxAttempts)
		if isFinal {
			c.endStep(s, wire.CompletedStep{Error: msg.Error})
		}
	}

	s.startedAt = c.now
	s.waits = []wire.StepWait{{TimeoutMillis: delay}}
	return nil
}

// backoffMillis returns the rest of a step's backoff. It exaggerates a short one, so that the agent suspends
// the job.
func (c *cluster) backoffMillis(s *step) int64 {
	e, ok := c.nextEvent(s.owner, []string{s.name})
	if !ok || e.at <= c.now {
		return 0
	}
	return max(e.at-c.now, stallTime).Milliseconds()
}

// endStep adds a step's outcome to the history, unless the step is closed.
func (c *cluster) endStep(s *step, outcome wire.CompletedStep) {
	if s.isClosed {
		return
	}

	j := s.owner
	outcome.Number = len(j.history) + 1
	outcome.Name = s.name
	outcome.Kind = cmp.Or(s.kind, job.StepFunction) // a step that never started has no kind
	outcome.Signal = s.signal
	outcome.Digest = s.digest
	outcome.After = s.after
	outcome.Count = s.count

	s.outcome = &outcome
	s.saga.mayBeLast = outcome.Error == nil
	j.history = append(j.history, outcome)
	j.endedSteps = append(j.endedSteps, s.name)
	c.closeStep(s)
}

// closeStep cancels the unfinished children of a step.
func (c *cluster) closeStep(s *step) {
	if s.isClosed {
		return
	}
	s.isClosed = true
	for _, child := range s.children {
		// The job may end before the child does. Only a rollback waits for it, and learns its outcome.
		s.mayHaveWorked = s.mayHaveWorked || child.result == nil && s.saga.Name == ""
		if r := s.owner.result; r != nil && r.ParsedOutcome().Postpones() {
			c.finish(child, r) // the test is over, but a node would leave the child running
		} else {
			c.cancel(child, "its parent stopped waiting for it")
		}
	}
}
