package scheduler

import "testing"

func TestRegistryRemovesOnlyTheCurrentDisconnectedAgent(t *testing.T) {
	t.Parallel()
	reg := newAgentRegistry()
	old := reg.add("a")
	if old.connected = true; reg.removeIfDisconnected(old) {
		t.Fatal("a connected agent was removed")
	}
	if old.connected = false; !reg.removeIfDisconnected(old) {
		t.Fatal("a disconnected agent was kept")
	}
	if current := reg.add("a"); reg.removeIfDisconnected(old) || reg.byKey["a"] != current {
		t.Error("removing an old agent removed its successor")
	}
}

func TestSequenceSkipsAheadOnlyForTheAgentThatNeedsIt(t *testing.T) {
	t.Parallel()
	sq, ahead, other := messageSequencer{lastSeq: 10}, new(agent), new(agent)
	att := &attempt{dispatchSeq: sq.next(ahead)}
	ahead.attempts = []*attempt{att}
	sq.skipPastSeenSeq(ahead, 1000)
	if next := sq.next(ahead); att.dispatchSeq <= 1000 || next <= att.dispatchSeq {
		t.Errorf("the attempt has number %d, and the next is %d", att.dispatchSeq, next)
	}
	if next := sq.next(other); next >= 1000 {
		t.Errorf("another agent gets number %d", next)
	}
}
