package agent

import (
	"testing"
	"time"
)

// When an overdue heartbeat acknowledgement finally arrives, ackOverdueSince must be cleared.
// Otherwise, an idle agent would keep ticking, and the next overdue acknowledgement would time out
// without a grace period.
func TestLateAckEndsOverduePeriod(t *testing.T) {
	now := time.Now()
	e := &executor{connected: true} // all heartbeats have been acknowledged
	e.heartbeatState.ackOverdueSince = now.Add(-time.Hour)
	e.planNextTick(now)
	if e.heartbeatTimedOut(now, true) {
		t.Error("an acknowledgement that just became overdue got no grace period")
	}
}
