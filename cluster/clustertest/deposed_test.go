package clustertest

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/cluster"
)

func TestDeposedLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testDeposedLeader)
}

// testDeposedLeader makes leaders that don't know yet that another one leads: the
// answers of the others take long, so for a while after its own messages are lost a
// leader still hears from a majority. Whoever reads there must not miss what the next
// leader has acknowledged.
func testDeposedLeader(t *testing.T) {
	h := newHistory(t)
	h.startCluster(Config{Log: slog.New(slog.DiscardHandler), Configure: func(_ int, cfg *cluster.Config) {
		cfg.LeaderLeaseTimeout = 500 * time.Millisecond
	}})
	both := 0
	h.runWithClients(1, 24, 12, func(*rand.Rand) {
		// Raft draws its timeouts: in some rounds the old leader has stepped down before there is a new one.
		for round := 0; round < 2 || both == 0 && round < 100; round++ {
			l := h.c.AwaitLeader()
			others := h.c.AwaitFollowers()
			for _, f := range others {
				h.c.Net.SetLinkFaults(f.ID, l.ID, LinkFaults{Delay: 300 * time.Millisecond})
			}
			time.Sleep(2 * time.Second)
			for _, f := range others {
				h.c.Net.CutOneWay(l.ID, f.ID)
			}
			for start := time.Now(); time.Since(start) < 2*time.Second; time.Sleep(time.Millisecond) {
				for _, f := range others {
					if l.IsLeader() && f.IsLeader() {
						both++
						break
					}
				}
			}
			h.c.Net.Heal()
			time.Sleep(time.Second)
		}
	})
	h.checkAckedJobsRecordedOnce()
	if both == 0 {
		t.Error("there never were two leaders; the test shows nothing")
	}
	t.Logf("two leaders for %d ms", both)
}
