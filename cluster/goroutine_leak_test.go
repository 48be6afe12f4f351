package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestNodeLeaksNoGoroutines runs a node from start to end in virtual time, and fails when a goroutine
// of it stays behind.
func TestNodeLeaksNoGoroutines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, Config{})
		n.awaitLeadership(t)
		n.mustPropose(t, newSubmitItem("1"))
		time.Sleep(time.Hour) // markers are set meanwhile
		if m, ok := n.machine.LatestSnapshotMarker(); !ok || m.Index == 0 {
			t.Errorf("marker %+v, %v", m, ok)
		}
		n.mustPropose(t, newSubmitItem("2"))
		if err := n.stop(); err != nil {
			t.Error(err)
		}
	})
}
