package raftquirks

import (
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestRaftUsesTheKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		must(t, n.store.SetUint64(KeyCurrentTerm, 7))
		n.lead(t)
		for _, key := range [][]byte{KeyCurrentTerm, KeyLastVoteTerm} {
			if got, err := n.store.GetUint64(key); err != nil || got != 8 {
				t.Errorf("%s = %d, %v; want 8", key, got, err)
			}
		}
	})
}

func TestBootstrapMatchesTheLibrary(t *testing.T) {
	t.Parallel()
	n := newNode(t, twoVoters)
	want := raft.NewInmemStore()
	must(t, raft.BootstrapCluster(n.conf, want, want, n.snapshots, n.transport, raft.Configuration{Servers: twoVoters}))
	if !reflect.DeepEqual(n.store, want) {
		t.Errorf("Bootstrap stored %+v, want %+v", n.store, want)
	}
}

func TestTermOnlyEntryLetsANewLeaderAppendAfterASnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, twoVoters)
		n.start(t)
		n.install(t, snapshotRequest())
		appendInTerm := func(term uint64) bool {
			return n.accepts(t, &raft.AppendEntriesRequest{
				RPCHeader: header("b", "b"), Term: term, PrevLogEntry: 10, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 11, Term: term}},
			})
		}
		if !appendInTerm(2) {
			t.Fatal("the first entry after the snapshot was rejected")
		}
		if appendInTerm(3) {
			t.Fatal("a follower no longer needs the placeholder")
		}
		must(t, n.store.StoreLog(new(TermOnlyEntry(10, 2))))
		if !appendInTerm(3) {
			t.Error("the entry was rejected despite the placeholder")
		}
	})
}
