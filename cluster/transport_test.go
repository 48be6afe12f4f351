package cluster

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/internal/transporttest"
	"github.com/orrery-io/orrery/cluster/transport"
	"github.com/orrery-io/orrery/internal/shared/nettest"
)

// newTestTransport creates the transport of node n1, n2 or n3, and closes it when the test ends.
func newTestTransport(t *testing.T, host *nettest.Host, id string) *transport.Transport {
	t.Helper()
	l, err := host.Listen(t.Context(), "tcp", ":770"+id[1:])
	mustSucceed(t, err)
	tr := transport.New(transport.Config{Listener: l, Log: newTestLogger(t), Dial: func(ctx context.Context, node, _ string) (net.Conn, error) {
		return host.DialContext(ctx, "tcp", ":770"+node[1:])
	}})
	t.Cleanup(func() { tr.Close() })
	return tr
}

// TestTransport runs complete nodes over the production transport.
func TestTransport(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "a node votes again after its leader freezes while sending a snapshot", func(t *testing.T) {
		host := nettest.New(1).Host("127.0.0.1")
		receiver := newTestTransport(t, host, "n1")
		leader, candidate := newTestTransport(t, host, "n2"), newTestTransport(t, host, "n3")
		// The node is a voter, but its long timeouts keep it from starting an election.
		startNode(t, Config{ID: "n1", LogDir: t.TempDir(), Transport: receiver, ElectionTimeout: time.Hour, InitialVoters: []raft.Server{
			{Suffrage: raft.Voter, ID: "n1", Address: "n1"}, {Suffrage: raft.Voter, ID: "n2", Address: "n2"}, {Suffrage: raft.Voter, ID: "n3", Address: "n3"},
		}})
		unblock := make(chan struct{})
		sent := make(chan error, 1)
		go func() {
			data := &transporttest.SlowReader{ChunksLeft: 10, Chunk: make([]byte, 100_000), BlockEOFUntil: unblock}
			sent <- leader.InstallSnapshot("n1", "n1", transporttest.InstallSnapshotRequest("n2", 5, 2_000_000), &raft.InstallSnapshotResponse{}, data)
		}()
		synctest.Wait()
		if got, size := receiver.SnapshotProgress(); size != 2_000_000 || got == 0 || got >= size {
			t.Errorf("SnapshotProgress = %d of %d bytes, want a partial transfer", got, size)
		}
		start := time.Now()
		vote := &raft.RequestVoteResponse{}
		err := candidate.RequestVote("n1", "n1", &raft.RequestVoteRequest{RPCHeader: transporttest.RPCHeader("n3"), Term: 6, LastLogIndex: 100, LastLogTerm: 5, LeadershipTransfer: true}, vote)
		if err != nil || !vote.Granted || vote.Term != 6 {
			t.Errorf("RequestVote = %+v, %v; want the vote granted in term 6", vote, err)
		}
		if took := time.Since(start); took > 6*time.Second {
			t.Errorf("the vote took %s, want at most 6s", took)
		}
		if got, size := receiver.SnapshotProgress(); size != 0 {
			t.Errorf("the node is still receiving the snapshot (%d of %d bytes)", got, size)
		}
		close(unblock)
		if err := <-sent; err == nil {
			t.Error("InstallSnapshot succeeded although the transfer was aborted")
		}
	})

	runSynctestCase(t, "a restarted node catches up immediately", func(t *testing.T) {
		host := nettest.New(1).Host("127.0.0.1")
		var initialVoters []raft.Server
		ids := []string{"n1", "n2", "n3"}
		for _, id := range ids {
			initialVoters = append(initialVoters, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
		}
		nodes := map[string]*testNode{}
		for _, id := range ids {
			nodes[id] = startNode(t, Config{ID: id, LogDir: t.TempDir(), Machine: machinetest.New(nil), InitialVoters: initialVoters, Transport: newTestTransport(t, host, id)})
		}
		leader := ""
		for leader == "" {
			time.Sleep(time.Millisecond)
			for id, n := range nodes {
				if n.IsLeader() {
					leader = id
				}
			}
		}
		offline := ids[(slices.Index(ids, leader)+1)%3]
		if err := nodes[offline].stop(); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes[leader].Propose(t.Context(), newSubmitItem("1")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		cfg := nodes[offline].cfg
		cfg.Transport = newTestTransport(t, host, offline)
		back := startNode(t, cfg)
		start := time.Now()
		if err := back.machine.WaitApplied(t.Context(), nodes[leader].applier.LastCommandIndex()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > time.Second {
			t.Errorf("catching up took %s of virtual time, want at most 1s", took)
		}
	})
}
