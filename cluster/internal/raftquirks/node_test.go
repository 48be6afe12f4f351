package raftquirks

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const timeout = time.Second

var (
	soleVoter = []raft.Server{{ID: "a", Address: "a"}}
	twoVoters = []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}
)

// node is an instance of the real library, with the ID "a". The test acts as node "b".
type node struct {
	*raft.Raft
	store       *raft.InmemStore
	local, peer *raft.InmemTransport

	// running holds Raft for callbacks on its own goroutines.
	running atomic.Pointer[raft.Raft]

	// A test may replace these before it calls start.
	conf      *raft.Config
	fsm       raft.FSM
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	transport raft.Transport
}

func newNode(t *testing.T, voters []raft.Server) *node {
	t.Helper()
	conf := raft.DefaultConfig()
	conf.LocalID = "a"
	conf.HeartbeatTimeout = timeout
	conf.LeaderLeaseTimeout = MinHeartbeatTimeout(timeout)
	conf.Logger = hclog.NewNullLogger()
	_, local := raft.NewInmemTransport("a")
	_, peer := raft.NewInmemTransport("b")
	local.Connect("a", local)
	peer.Connect("a", local)
	store := raft.NewInmemStore()
	must(t, Bootstrap(store, store, voters, nil))
	return &node{
		store: store, local: local, peer: peer,
		conf: conf, fsm: new(raft.MockFSM), logs: store, stable: store, snapshots: raft.NewInmemSnapshotStore(), transport: local,
	}
}

func (n *node) start(t *testing.T) {
	t.Helper()
	r, err := raft.NewRaft(n.conf, n.fsm, n.logs, n.stable, n.snapshots, n.transport)
	must(t, err)
	n.Raft = r
	n.running.Store(r)
	t.Cleanup(func() { must(t, r.Shutdown().Error()) })
	synctest.Wait()
}

// lead starts a sole voter and waits until it is the leader.
func (n *node) lead(t *testing.T) {
	t.Helper()
	n.start(t)
	<-n.LeaderCh()
	must(t, n.Barrier(0).Error())
}

// accepts sends req to the node and reports whether it succeeded.
func (n *node) accepts(t *testing.T, req *raft.AppendEntriesRequest) bool {
	t.Helper()
	var resp raft.AppendEntriesResponse
	must(t, n.peer.AppendEntries("a", "a", req, &resp))
	synctest.Wait()
	return resp.Success
}

// entriesRequest returns a request of term 2 that appends the entries from 2 to last.
func entriesRequest(last uint64) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{RPCHeader: header("b", "b"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1}
	for index := uint64(2); index <= last; index++ {
		req.Entries = append(req.Entries, &raft.Log{Index: index, Term: 2})
	}
	return req
}

// emptySnapshot is the state of an empty raft.MockFSM.
const emptySnapshot = "\x90"

// snapshotRequest returns a request of term 2 that installs emptySnapshot at index 10.
func snapshotRequest() *raft.InstallSnapshotRequest {
	return &raft.InstallSnapshotRequest{
		RPCHeader: header("b", "b"), SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: 10, LastLogTerm: 2,
		Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: twoVoters}), ConfigurationIndex: 1, Size: int64(len(emptySnapshot)),
	}
}

func (n *node) install(t *testing.T, req *raft.InstallSnapshotRequest) {
	t.Helper()
	var resp raft.InstallSnapshotResponse
	must(t, n.peer.InstallSnapshot("a", "a", req, &resp, strings.NewReader(emptySnapshot)))
	if !resp.Success {
		t.Fatal("the snapshot was rejected")
	}
}

// replicateTo makes "b" a non-voter of a leader. The accept function decides each response of "b",
// and is called concurrently.
func (n *node) replicateTo(t *testing.T, accept func(*raft.AppendEntriesRequest) bool) {
	t.Helper()
	n.local.Connect("b", n.peer)
	go func() {
		for {
			select {
			case <-t.Context().Done():
				return
			case rpc := <-n.peer.Consumer():
				if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
					go func() { rpc.Respond(&raft.AppendEntriesResponse{Term: req.Term, Success: accept(req)}, nil) }()
				}
			}
		}
	}()
	must(t, n.AddNonvoter("b", "b", 0, 0).Error())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
