package clustertest

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestDeposedLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testDeposedLeader)
}

// testDeposedLeader checks reads on an old leader that has been replaced but has not stepped down
// yet. Such a read must not miss writes that the new leader has acknowledged.
//
// To create this situation, the test delays the followers' responses and then drops the leader's
// outgoing messages. The followers elect a new leader, while the delayed responses keep the old
// leader from noticing the failure.
func testDeposedLeader(t *testing.T) {
	h := newHistory(t)
	h.startCluster(Config{Log: slog.New(slog.DiscardHandler)})
	both := 0
	h.runWithClients(1, testenv.NormalOrLong(8, 24), 12, func(*rand.Rand) {
		// Run extra rounds until two leaders have existed at the same time. Raft's timeouts are
		// random, so in some rounds the old leader steps down before a new one is elected.
		for round := 0; round < testenv.NormalOrLong(1, 2) || both == 0 && round < 100; round++ {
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
					if l.IsLeader() && f.IsLeader() && h.checkReadOnDeposedLeader(l, f, fmt.Sprint("deposed-", round, "-", both)) {
						both++
					}
				}
			}
			h.c.Net.Heal()
			time.Sleep(time.Second)
		}
	})
	h.checkAckedJobsRecordedOnce()
	if both == 0 {
		t.Error("the test never produced two simultaneous leaders")
	}
	t.Logf("%d reads reached a deposed leader", both)
}

// checkReadOnDeposedLeader writes through the new leader and then reads from the deposed one. It reports whether
// that node still considered itself the leader. The history's clients rarely make such a read, because they soon
// all wait on a cut link.
func (h *clientHistory) checkReadOnDeposedLeader(deposed, leader *Node, id string) bool {
	h.c.MustProposeWithRetry(leader, NewSubmitItem(id, id))
	wasLeader := deposed.IsLeader()

	ctx, cancel := context.WithTimeout(h.t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := deposed.ReadIndex(ctx); err == nil && !deposed.FakeMachine.HasRequestID(id) {
		h.t.Errorf("a linearizable read on the deposed leader missed the acknowledged request %s", id)
	}
	return wasLeader
}
