package raftquirks

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

var history = []byte("history")

func TestNetworkTransportDeliversTermHistory(t *testing.T) {
	t.Parallel()
	transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Minute, io.Discard)
	must(t, err)
	defer transport.Close()
	defer transport.CloseStreams()
	go func() {
		for range 2 {
			rpc := <-transport.Consumer()
			if got := TermHistory(rpc); !bytes.Equal(got, history) {
				t.Errorf("a %T arrived with the history %q, want %q", rpc.Command, got, history)
			}
			rpc.Respond(struct{}{}, nil)
		}
	}()
	addr := transport.LocalAddr()
	must(t, transport.AppendEntries("a", addr, AppendWithTermHistory(entriesRequest(2), history), new(raft.AppendEntriesResponse)))
	must(t, transport.InstallSnapshot("a", addr, SnapshotWithTermHistory(snapshotRequest(), history), new(raft.InstallSnapshotResponse), strings.NewReader(emptySnapshot)))
}

func TestRaftIgnoresTermHistory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, twoVoters)
		n.start(t)
		if !n.accepts(t, AppendWithTermHistory(entriesRequest(2), history)) {
			t.Error("the entries were rejected")
		}
		if addr, _ := n.LeaderWithID(); addr != "b" {
			t.Errorf("after entries, the leader's address is %q, want b", addr)
		}
		n.install(t, SnapshotWithTermHistory(snapshotRequest(), history))
		if addr, _ := n.LeaderWithID(); addr != "b" {
			t.Errorf("after a snapshot, the leader's address is %q, want b", addr)
		}
	})
}
