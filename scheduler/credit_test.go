package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestReleasedCreditIsAvailableAgain(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	a := addDefaultAgent(m, "a", 2)
	m.credits.takeCredit(a, "work", 1)
	m.credits.takeCredit(a, "work", 1)
	if n := m.credits.availableCredit(a); n != 0 || a.class.availableAgents.first() != nil {
		t.Fatalf("fully booked agent has %d credits, want 0 and the agent unavailable", n)
	}
	m.credits.releaseCredit(a)
	if n := m.credits.availableCredit(a); n != 1 || a.class.availableAgents.first() == nil {
		t.Errorf("agent has %d credits, want 1 and the agent available", n)
	}
}

func TestBytesInFlightLimitOneAgentThenAll(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	m.credits.maxInflightBytes = 400 << 10
	var last *agent
	for i := range 4 {
		if m.credits.inflightBytesFull() {
			t.Fatalf("the limit is reached after %d agents", i)
		}
		last = addDefaultAgent(m, fmt.Sprint(i), 10)
		if m.credits.takeCredit(last, "work", 100); last.class.availableAgents.first() != nil {
			t.Fatal("agent is still available after using a quarter of the limit")
		}
	}
	if !m.credits.inflightBytesFull() {
		t.Fatal("the limit is not reached")
	}
	if m.credits.releaseCredit(last); m.credits.inflightBytesFull() || len(m.dispatchWakeup) == 0 {
		t.Error("releasing bytes did not resume dispatching")
	}
}

func TestBackoffPauseAndWindowDouble(t *testing.T) {
	t.Parallel()
	var b agentBackoff
	var pauses []time.Duration
	for _, now := range []time.Duration{0, 0, 0, time.Second - 1, time.Second} {
		pauses = append(pauses, b.recordFailure(failureLost, now))
	}
	if want := []time.Duration{0, 0, time.Second, 0, 2 * time.Second}; !slices.Equal(pauses, want) {
		t.Errorf("pauses = %v, want %v", pauses, want)
	}
	for _, want := range []int{2, 4, 0} {
		if b.recordSuccess(8); b.maxUnstartedJobs != want || b.tripped() != (want > 0) {
			t.Fatalf("window = %d, tripped = %t; want a window of %d", b.maxUnstartedJobs, b.tripped(), want)
		}
	}
}
