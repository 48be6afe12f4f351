package raftquirks

import (
	"testing"
	"testing/synctest"
)

func TestCommitRequestCommitsOnlyItsEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, twoVoters)
		n.start(t)
		n.accepts(t, entriesRequest(5))
		for _, step := range []struct {
			name              string
			term, index, want uint64
		}{
			{"a missing entry", 2, 6, 0},
			{"a stored entry", 2, 3, 3},
			{"the same entry", 2, 3, 3},
			{"an earlier entry", 2, 2, 3},
			{"another leader's entry at a stored index", 3, 4, 3},
			{"a deposed leader's entry", 2, 5, 3},
		} {
			n.accepts(t, CommitRequest("b", "b", step.term, step.index))
			if n.CommitIndex() != step.want || n.AppliedIndex() != step.want {
				t.Errorf("%s: committed %d and applied %d, want %d", step.name, n.CommitIndex(), n.AppliedIndex(), step.want)
			}
			if last, _ := n.store.LastIndex(); last != 5 {
				t.Errorf("%s: the log ends at %d, want 5", step.name, last)
			}
		}
	})
}
