package agent

import (
	"testing"
	"time"
)

// When an overdue heartbeat acknowledgement finally arrives, ackOverdueSince must be cleared. A
// stale value would keep the timer of an idle agent firing. It would also leave the next overdue
// acknowledgement without a grace period.
func TestLateAckEndsOverduePeriod(t *testing.T) {
	now := time.Now()
	e := &executor{connected: true} // all heartbeats have been acknowledged
	e.heartbeatState.ackOverdueSince = now.Add(-time.Hour)
	e.planNextTick(now)
	if e.heartbeatTimedOut(now, true) {
		t.Error("an acknowledgement that just became overdue got no grace period")
	}
}
