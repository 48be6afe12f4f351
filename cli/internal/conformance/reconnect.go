package conformance

import (
	"context"
	"math"
	"time"
)

// minReconnectSamples is how many refused connections are looked at: enough for pauses to show a pattern, and
// few enough for them to be short still.
// Random pauses show one by chance now and then, so it has to last for maxReconnectSamples.
const minReconnectSamples, maxReconnectSamples = 5, 8

// expectReconnectBackoff watches how an agent looks for a node while there is none.
func expectReconnectBackoff(ctx context.Context, r *caseRun, _ []string) error {
	return r.awaitOrViolation(ctx, 2*time.Minute, "further attempts to connect", func() (bool, error) {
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

func checkReconnects(rejections []connEvent) error {
	var pauses []time.Duration
	seen := map[*fakeNode]bool{}
	for i, e := range rejections {
		seen[e.node] = true
		if i > 0 {
			pauses = append(pauses, e.at.Sub(rejections[i-1].at))
		}
	}
	if len(seen) < 2 {
		return newViolation("attempts at both nodes, one after the other", "%d at the same one", len(rejections))
	}
	return checkBackoff(pauses)
}

// checkBackoff finds agents that try without a pause, or all in the same rhythm. The first
// attempts at each node may come at once.
func checkBackoff(pauses []time.Duration) error {
	const short = 20 * time.Millisecond
	var real []float64
	for _, p := range pauses {
		if p >= short {
			real = append(real, p.Seconds())
		}
	}
	if len(pauses)-len(real) > 2 {
		return newViolation("pauses between the attempts to connect", "%v", pauses)
	}
	// The same pause each time, one that grows by the same factor, or by the same time.
	var factors, steps []float64
	for i := 1; i < len(real); i++ {
		factors = append(factors, real[i]/real[i-1])
		steps = append(steps, real[i]-real[i-1])
	}
	if allNearlyEqual(real) || allNearlyEqual(factors) || allNearlyEqual(steps) {
		return newViolation("pauses with a random part, lest all agents of a lost node come back together", "%v", pauses)
	}
	return nil
}

// allNearlyEqual reports whether all values are within 3 % of each other.
func allNearlyEqual(values []float64) bool {
	if len(values) < 2 {
		return false
	}
	low, high := math.Inf(1), math.Inf(-1)
	for _, v := range values {
		low, high = min(low, v), max(high, v)
	}
	return low > 0 && high <= low*1.03 || low < 0 && high < 0 && low >= high*1.03
}
