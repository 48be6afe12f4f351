package agent

import (
	"cmp"
	"slices"
	"time"
)

// blockedSteps is a snapshot of the steps that a handler is waiting for. Using it requires stepState.mu.
type blockedSteps struct {
	calls []*stepCall
	// deadline is when the first timer in the cluster is due, and retryAt is when the first backoff ends.
	deadline, retryAt time.Time
	// othersActive is set if a step in progress is not blocked.
	othersActive bool
	// isUnsettled is set if such a step is about to change the set of waits.
	isUnsettled bool
}

func findBlockedSteps(calls map[string]*stepCall) (blocked blockedSteps) {
	for _, call := range calls {
		switch {
		case call.isLeftBehind():
		case !call.phase.isBlocked() || call.ctx.Err() != nil:
			blocked.othersActive = true
			blocked.isUnsettled = blocked.isUnsettled || call.phase == stepRegistering || call.outcome != nil
		case call.phase == stepBackingOff:
			blocked.calls = append(blocked.calls, call)
			blocked.retryAt = earliest(blocked.retryAt, call.wakeAt)
		default:
			blocked.calls = append(blocked.calls, call)
			blocked.deadline = earliest(blocked.deadline, call.wakeAt)
		}
	}
	return blocked
}

func (b *blockedSteps) has(phase stepPhase) bool {
	return slices.ContainsFunc(b.calls, func(c *stepCall) bool { return c.phase == phase })
}

func (b *blockedSteps) hasShielded() bool {
	return slices.ContainsFunc(b.calls, func(c *stepCall) bool { return c.isShielded })
}

// isUnparking reports whether a parked step is about to start.
func (b *blockedSteps) isUnparking() bool {
	return slices.ContainsFunc(b.calls, func(c *stepCall) bool { return c.phase == stepParked && !c.awaitsCancellation() })
}

// names lists the steps in the given phases, or all of them, in the order in which they began.
func (b *blockedSteps) names(phases ...stepPhase) (names []string) {
	slices.SortFunc(b.calls, func(x, y *stepCall) int { return cmp.Compare(x.position, y.position) })
	for _, c := range b.calls {
		if len(phases) == 0 || slices.Contains(phases, c.phase) {
			names = append(names, c.name)
		}
	}
	return names
}

// earliest returns the earlier of two times, where zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
