package agent

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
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
)

const (
	// waitPollInterval is how often a running attempt asks the leader about its pending steps.
	waitPollInterval = 500 * time.Millisecond
	// reactionTime lets the goroutines of a handler begin or cancel their waits before the next poll.
	reactionTime = 5 * time.Millisecond
)

// stepMonitor watches the blocked steps of an attempt. It polls for all of them together, so that the
// cluster can end them in the order in which they became due. When the handler is idle, it suspends the job
// or delivers its cancellation.
type stepMonitor struct {
	steps *stepState
	// version is the latest known stepState.version. If it is still current at idleAt, the handler is idle.
	version           int
	changedAt, idleAt time.Time
	// These fields describe the latest poll that was answered: the version that it was based on, when it was
	// sent, and whether it delivered the job's cancellation.
	polledVersion int
	polledAt      time.Time
	polledCancel  bool
}

func newStepMonitor(s *stepState) *stepMonitor { return &stepMonitor{steps: s} }

// run returns when the handler's context ends.
func (m *stepMonitor) run() {
	s := m.steps
	for s.at.ctx.Err() == nil {
		s.mu.Lock()
		poll, recheckAt := m.decide(time.Now())
		changed := s.nextChange()
		s.mu.Unlock()
		if poll != nil {
			m.send(poll)
			continue
		}

		var timer <-chan time.Time
		if !recheckAt.IsZero() {
			timer = time.After(time.Until(recheckAt))
		}
		select {
		case <-changed:
		case <-timer:
		case <-s.at.ctx.Done():
		}
	}
}

// decide chooses the monitor's next action. Once the handler is idle, it delivers a requested cancellation or
// suspends the job if it can. Otherwise, it returns a poll if one is due. If it returns no poll, recheckAt is
// when to decide again, or zero to wait for a change. The caller holds steps.mu.
func (m *stepMonitor) decide(now time.Time) (poll *wire.StepPoll, recheckAt time.Time) {
	s := m.steps
	blocked := findBlockedSteps(s.calls)
	if s.end.err != nil || len(blocked.calls) == 0 {
		m.polledAt = time.Time{}
		return nil, time.Time{}
	}

	if m.polledAt.IsZero() {
		m.polledAt = now // the interval counts from when the first step blocks
	}
	if m.version != s.version {
		m.version = s.version
		m.changedAt = now
		m.idleAt = now.Add(m.gracePeriod(&blocked))
	}

	isIdle := !blocked.othersActive && s.heldSteps == 0 && !now.Before(m.idleAt)
	pollAt := m.nextPollTime(&blocked)
	mustCancel := s.isCancelling() && !blocked.hasShielded()
	isPollDue := !now.Before(pollAt)
	hasSentCancel := m.polledCancel && m.polledVersion == m.version
	switch {
	case isIdle && s.isCancelling() && s.cleanupMillis == 0:
		s.endLocked(ErrSuspended) // the cluster rolls back, and the handler sees no cancellation
		return nil, time.Time{}
	case isIdle && mustCancel && (isPollDue || !hasSentCancel):
		for _, c := range blocked.calls {
			c.inCancelPoll = true
		}
		return &wire.StepPoll{Seen: s.history.known.prefix, Waits: blocked.names(), Cancel: true}, now
	case isIdle && !mustCancel && m.maySuspend(&blocked, now):
		m.suspend(&blocked)
		return nil, time.Time{}
	case isPollDue && mustCancel:
		return &wire.StepPoll{Seen: s.history.known.prefix}, now // no wait may end before the cancellation
	case isPollDue:
		return &wire.StepPoll{Seen: s.history.known.prefix, Waits: blocked.names(stepWaiting, stepWaitingForChildren)}, now
	case now.Before(m.idleAt):
		return nil, earliest(pollAt, m.idleAt)
	}
	return nil, pollAt
}

// suspend ends the attempt, so that the job waits for its blocked steps without a slot. The caller holds steps.mu.
func (m *stepMonitor) suspend(blocked *blockedSteps) {
	s := m.steps
	if !s.isFinishing && s.rollBackIfOwed() {
		return
	}
	if err := blocked.checkDeadlines(); err != nil {
		s.endLocked(err)
		return
	}

	s.end.waits = blocked.names(stepWaiting, stepWaitingForChildren, stepBackingOff)
	// The cluster has no record of a deferred step, so only the handler can deliver a cancellation to it.
	s.end.isShielded = s.cleanupMillis > 0 && (blocked.hasShielded() || blocked.has(stepDeferred))
	s.endLocked(ErrSuspended)
}

// maySuspend reports whether an idle job is worth suspending. It is not if a step is about to wake up or start,
// or if a wait has not been polled since the last change and so may already be over.
func (m *stepMonitor) maySuspend(blocked *blockedSteps, now time.Time) bool {
	wakeAt := earliest(blocked.deadline, blocked.retryAt)
	wakesSoon := !wakeAt.IsZero() && wakeAt.Sub(now) <= m.steps.limitByTimeout(maxUnsuspendedWait)
	needsPoll := blocked.has(stepWaiting) && m.polledVersion != m.version
	return !wakesSoon && !needsPoll && !blocked.isUnparking()
}

// nextPollTime returns when to poll next. That is normally waitPollInterval after the last poll. A wait for a
// signal or timer is polled sooner if the steps have changed since that poll, or if its deadline comes first.
func (m *stepMonitor) nextPollTime(blocked *blockedSteps) time.Time {
	regular := m.polledAt.Add(waitPollInterval)
	if !blocked.has(stepWaiting) || blocked.isUnsettled {
		return regular
	}
	if m.polledVersion != m.version {
		if !m.steps.isConcurrent {
			return m.changedAt
		}
		// Let the other goroutines react to the change first. A busy handler keeps postponing that time, so
		// the regular time is the upper limit.
		return earliest(regular, m.changedAt.Add(reactionTime))
	}

	if overdue := m.polledAt.Sub(blocked.deadline); !blocked.deadline.IsZero() && overdue >= 0 {
		// The last poll was sent after the deadline but did not end the wait, so the leader's clock is behind.
		// Poll again after a delay that grows with the time since the deadline.
		return earliest(regular, m.polledAt.Add(overdue+reactionTime))
	}
	return earliest(regular, blocked.deadline)
}

func (m *stepMonitor) gracePeriod(blocked *blockedSteps) time.Duration {
	s := m.steps
	onlyChildren := !slices.ContainsFunc(blocked.calls, func(c *stepCall) bool { return c.phase != stepWaitingForChildren })
	grace := sequentialGracePeriod
	switch {
	case slices.ContainsFunc(s.dispatch.PendingWaits, func(name string) bool { return s.unreached[name] }):
		grace = replayGracePeriod
	case s.isConcurrent && onlyChildren:
		grace = childrenGracePeriod
	case s.isConcurrent:
		grace = concurrentGracePeriod
	case s.at.executor.slotCount == 1 && onlyChildren:
		grace = onlySlotGracePeriod
	}
	return s.limitByTimeout(grace)
}

// send waits for the response to a poll. It never resends a poll that is out of date, because a wait that
// the handler has given up could consume a signal.
func (m *stepMonitor) send(poll *wire.StepPoll) {
	s := m.steps
	sentAt := time.Now()
	isOutdated := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.version != m.version
	}
	ack := s.request(s.at.ctx, wire.Step{Poll: poll}, isOutdated)
	if ack == nil {
		return
	}

	m.polledAt = sentAt
	m.polledCancel = poll.Cancel
	m.polledVersion = m.version
	if ack.Page != nil && len(ack.Page.Outcomes) > 0 {
		// The cluster had outcomes that the agent had not seen, and it delivers no signal in that case. Reset the
		// version, so that the waits count as not polled yet.
		m.polledVersion = 0
	} else if !poll.Cancel {
		m.clearCancelPoll()
	}
}

// clearCancelPoll releases the steps that an earlier poll has failed to cancel. They may be shielded by now.
func (m *stepMonitor) clearCancelPoll() {
	s := m.steps
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.calls {
		c.inCancelPoll = false
	}
}
