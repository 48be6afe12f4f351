package raftquirks

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestElectionStartsAfterExactlyOneTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, twoVoters)
		n.start(t)
		go RunElectionTimer(t.Context(), n.Raft, timeout, func(d time.Duration) {
			conf := n.ReloadableConfig()
			conf.HeartbeatTimeout = d
			if err := n.ReloadConfig(conf); err != nil {
				t.Error(err)
			}
		})
		for range 3 {
			n.accepts(t, entriesRequest(2))
			time.Sleep(timeout - time.Millisecond)
			before := n.State()
			time.Sleep(2 * time.Millisecond)
			if after := n.State(); before != raft.Follower || after != raft.Candidate {
				t.Fatalf("got a %s before the timeout and a %s after it, want a follower and a candidate", before, after)
			}
		}
	})
}

func TestElectSelfDoesNotWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.start(t)
		must(t, ElectSelf("a", n.transport))
		synctest.Wait()
		if n.State() != raft.Leader {
			t.Errorf("got a %s, want a leader", n.State())
		}
	})
}
