package scheduler

import "testing"

func TestRegistryRemovesOnlyTheCurrentDisconnectedAgent(t *testing.T) {
	t.Parallel()
	reg := newAgentRegistry()
	old := reg.add("a")
	if old.session = sessionOpened; reg.removeIfDisconnected(old) {
		t.Fatal("a connected agent was removed")
	}
	if old.session = sessionClosed; !reg.removeIfDisconnected(old) {
		t.Fatal("a disconnected agent was kept")
	}
	if current := reg.add("a"); reg.removeIfDisconnected(old) || reg.byKey["a"] != current {
		t.Error("removing an old agent also removed its replacement")
	}
}

func TestSequenceSkipsAheadOnlyForTheAgentThatNeedsIt(t *testing.T) {
	t.Parallel()
	sq, ahead, other := messageSequencer{lastSeq: 10}, new(agent), new(agent)
	att := &attempt{dispatchSeq: sq.next(ahead)}
	ahead.attempts = []*attempt{att}
	sq.skipPastSeenSeq(ahead, 1000)
	if next := sq.next(ahead); att.dispatchSeq <= 1000 || next <= att.dispatchSeq {
		t.Errorf("got sequence numbers %d and %d, want increasing numbers above 1000", att.dispatchSeq, next)
	}
	if next := sq.next(other); next >= 1000 {
		t.Errorf("got sequence number %d for another agent, want less than 1000", next)
	}
}
