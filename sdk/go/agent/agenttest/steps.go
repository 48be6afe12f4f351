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
	// waits holds the step's signals and timers, including a backoff or a timeout. They count from startedAt.
	waits     []wire.StepWait
	startedAt time.Duration
	// requestedAt is the real time of the latest request.
	requestedAt        time.Time
	attempts, failures int

	count, finishedChildren int
	children                []*simJob
	firstFailure            *wire.CompletedStep

	// isClosed is set when the step has an outcome or was discarded.
	isClosed bool
	outcome  *wire.CompletedStep
}

// step returns the named step, and creates it if necessary.
func (j *simJob) step(name string) *step {
	if j.steps[name] == nil {
		j.steps[name] = &step{owner: j, name: name}
	}
	return j.steps[name]
}

func (c *cluster) handleStep(m *wire.Step) {
	j := c.runningJob(m.Job, m.Fence)
	if j == nil {
		return
	}
	ack := m.Ack()
	ack.CancelRequested = j.dispatch.CancelRequested
	switch {
	case m.Read != nil && m.Name != "":
		ack.Page = &wire.StepPage{Offset: m.Read.Offset, Outcomes: []wire.CompletedStep{j.step(m.Name).children[m.Read.Offset].outcome()}}
	case m.Read != nil:
		ack.Page = j.historyPage(m.Read.Offset)
	case m.Poll != nil:
		c.poll(j, m.Poll)
		ack.Page = j.historyPage(m.Poll.Seen)
	case m.Continue != nil:
		j.continuation = m.Continue
	case m.CleanupMillis > 0:
		j.dispatch.CleanupMillis = m.CleanupMillis
	case j.steps[m.Name] == nil && len(j.steps) >= job.MaxSteps:
		ack.RejectionReason = fmt.Sprintf("a job can have at most %d steps; continue as new", job.MaxSteps)
	default:
		c.updateStep(j.step(m.Name), m, ack)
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

// poll normally ends no wait, so that the job is suspended and replayed.
func (c *cluster) poll(j *simJob, p *wire.StepPoll) {
	if p.Seen < len(j.history) {
		return
	}
	if p.Cancel {
		c.deliverCancellation(j, p.Waits)
		return
	}
	if !slices.ContainsFunc(p.Waits, func(name string) bool { return time.Since(j.step(name).requestedAt) >= stallTime }) {
		return
	}
	if c.active == j {
		c.active = nil // let the children run
	}
	if e, ok := c.nextEvent(j, p.Waits); ok && e.at <= c.now+time.Since(e.step.requestedAt) {
		c.fire(e)
	}
}

func (c *cluster) updateStep(s *step, m *wire.Step, ack *wire.StepAck) {
	if s.kind == "" {
		c.beginStep(s, m)
	}
	s.requestedAt = time.Now()
	var err error
	switch {
	case s.isClosed, m.Wait != nil:
	case m.Children != nil && m.Digest != s.digest:
		ack.Digest = s.digest
	case m.Children != nil:
		err = c.addChildren(s, m.Children)
		ack.Created = len(s.children)
	case m.Error != nil && m.Error.Kind != job.StepCancelledKind:
		err = c.failAttempt(s, m)
		ack.RemainingMillis = c.backoffMillis(s)
	default:
		c.endStep(s, wire.CompletedStep{Result: m.Result, Error: m.Error})
	}
	if err != nil {
		ack.RejectionReason = err.Error()
	}
	ack.Outcome = s.outcome
	ack.Pending = s.outcome == nil
}

func (c *cluster) beginStep(s *step, m *wire.Step) {
	s.startedAt = c.now
	s.digest = m.Digest
	switch {
	case m.Wait != nil:
		s.kind = job.StepWait{Signal: m.Wait.Signal}.Kind()
		s.signal = m.Wait.Signal
		s.waits = []wire.StepWait{*m.Wait}
	case m.Children != nil:
		s.kind = m.Children.Kind
		s.count = m.Children.Count
		s.waits = m.Children.Waits
		if m.Children.TimeoutMillis > 0 {
			s.waits = []wire.StepWait{{TimeoutMillis: m.Children.TimeoutMillis}}
		}
	default:
		s.kind = job.StepFunction
	}
}

// failAttempt starts a backoff, without jitter, or makes the failure final.
func (c *cluster) failAttempt(s *step, m *wire.Step) error {
	if m.Attempt <= s.attempts {
		return nil // a resent message
	}
	policy := s.owner.retry
	if len(m.Retry) > 0 {
		policy = job.Retry{}
		if err := json.Unmarshal(m.Retry, &policy); err != nil {
			return err
		}
	}
	s.attempts = m.Attempt
	delay := max(m.SnoozeMillis, time.Second.Milliseconds())
	if m.SnoozeMillis == 0 {
		s.failures++
		delay = cmp.Or(m.Error.RetryAfterMillis, int64(policy.Delay(s.failures)))
		if m.Error.Permanent || !policy.Allows(m.Error.Public()) || s.failures >= cmp.Or(m.MaxAttempts, s.owner.maxAttempts) {
			c.endStep(s, wire.CompletedStep{Error: m.Error})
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
	outcome.Count = s.count
	s.outcome = &outcome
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
		if r := s.owner.result; r != nil && r.ParsedOutcome().Postpones() {
			c.finish(child, r) // the test is over, but a node would leave the child running
		} else {
			c.cancel(child, "its parent stopped waiting for it")
		}
	}
}
