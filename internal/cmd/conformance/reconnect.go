package main

import (
	"context"
	"slices"
	"strconv"
	"time"
)

// The reconnect backoff is checked by observing the agent's failed connection attempts.
//
// The first check happens after minReconnectSamples attempts. That is enough to reveal a lack of
// jitter, and the delays are still short at that point. However, random delays can look regular by
// chance, so a failed check is repeated as more attempts arrive. The case fails only if the delays
// still fail the check after maxReconnectSamples attempts.
const minReconnectSamples, maxReconnectSamples = 7, 14

// expectReconnectBackoff checks that while both nodes are down, the agent tries each of them and
// uses backoff with jitter.
func expectReconnectBackoff(ctx context.Context, r *caseRun, _ []string) error {
	return r.awaitOrViolation(ctx, 2*time.Minute, "more connection attempts", func() (bool, error) {
		if len(r.rejectedConnEvents) < minReconnectSamples {
			return false, nil
		}
		err := checkReconnects(r.rejectedConnEvents)
		if len(r.rejectedConnEvents) < maxReconnectSamples {
			return err == nil, nil
		}
		return true, err
	})
}

// expectOnlyCurrentNode waits for a number of rejected connections. A connection to the other node is a
// violation.
func expectOnlyCurrentNode(ctx context.Context, r *caseRun, args []string) error {
	count, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	return r.awaitOrViolation(ctx, 2*time.Minute, "more connection attempts", func() (bool, error) {
		for _, e := range r.rejectedConnEvents {
			if e.node != r.currentConn.node {
				return false, newViolation("no connection to a node that is not ready", "a connection to %s", e.node.name)
			}
		}
		return len(r.rejectedConnEvents) >= count, nil
	})
}

// checkReconnects measures the delays between attempts to the same node, because an agent may move on to
// the next address without waiting.
func checkReconnects(rejections []connEvent) error {
	var pauses []time.Duration
	previous := rejections[0]
	for _, e := range rejections[1:] {
		if e.node == previous.node {
			pauses = append(pauses, e.at.Sub(previous.at))
			previous = e
		}
	}

	if len(pauses) == len(rejections)-1 {
		return newViolation("connection attempts to both nodes", "%d attempts to the same node", len(rejections))
	}
	return checkBackoff(pauses)
}

// checkBackoff checks that the agent waits between connection attempts, and that the delays have
// random jitter. It returns a Violation otherwise. One delay may be near zero, because the agent may
// retry once without waiting.
func checkBackoff(pauses []time.Duration) error {
	const short = 20 * time.Millisecond
	var delays []float64
	for _, p := range pauses {
		if p >= short {
			delays = append(delays, p.Seconds())
		}
	}
	if len(pauses)-len(delays) > 1 {
		return newViolation("a delay between connection attempts", "%v", pauses)
	}

	// Detect a lack of jitter by looking for a regular pattern. Without jitter, the delays stay
	// constant, grow by a constant factor, or grow by a constant amount.
	var factors, steps []float64
	for i := 1; i < len(delays); i++ {
		factors = append(factors, delays[i]/delays[i-1])
		steps = append(steps, delays[i]-delays[i-1])
	}
	if allNearlyEqual(delays) || allNearlyEqual(factors) || allNearlyEqual(steps) {
		return newViolation("delays with random jitter, so that the agents of a failed node do not all reconnect at the same time",
			"%v", pauses)
	}
	return nil
}

// allNearlyEqual reports whether there are at least two values and all are within 3% of each other.
func allNearlyEqual(values []float64) bool {
	if len(values) < 2 {
		return false
	}
	low, high := slices.Min(values), slices.Max(values)
	if high < 0 {
		low, high = -high, -low
	}
	return low > 0 && high <= low*1.03
}
