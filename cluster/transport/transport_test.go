package transport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/internal/transporttest"
	"github.com/orrery-io/orrery/internal/shared/nettest"
)

// network connects transports in memory, and resolves their names. The zero value is ready to use.
type network struct {
	mu       sync.Mutex
	host     *nettest.Host
	addrs    map[string]string
	accepted []net.Conn
}

type listener struct {
	net.Listener

	network *network
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		l.network.accepted = append(l.network.accepted, c)
	}
	return c, err
}

func (n *network) listen(t *testing.T, name string) net.Listener {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.host == nil {
		memory := nettest.New(1)
		memory.SetBufferSize(64 << 10)
		n.host, n.addrs = memory.Host("127.0.0.1"), map[string]string{}
	}
	l, err := n.host.Listen(t.Context(), "tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	n.addrs[name] = l.Addr().String()
	return listener{l, n}
}

func (n *network) dial(ctx context.Context, _, name string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.host.DialContext(ctx, "tcp", n.addrs[name])
}

// closeAcceptedConns closes the connections as if the listening processes had restarted.
func (n *network) closeAcceptedConns() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.accepted {
		c.Close()
	}
}

// transport creates a Transport that is closed when the test ends.
func (n *network) transport(t *testing.T, name string, change func(*Config)) *Transport {
	t.Helper()
	cfg := Config{Listener: n.listen(t, name), Dial: n.dial, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	if change != nil {
		change(&cfg)
	}
	tr := New(cfg)
	t.Cleanup(func() { tr.Close() })
	return tr
}

// runSynctest runs a subtest in virtual time.
func runSynctest(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// TestStalledSnapshotTransfer covers slow, stalled and interrupted snapshot transfers.
func TestStalledSnapshotTransfer(t *testing.T) {
	runSynctest(t, "slow sender does not time out", func(t *testing.T) {
		var p network
		receiver, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
		const pieces, length = 60, 256 << 10 // each piece is the size of Raft's write buffer
		answered := make(chan error, 1)
		go func() {
			rpc := <-receiver.Consumer()
			n, err := io.Copy(io.Discard, rpc.Reader)
			if err == nil && n != pieces*length {
				err = io.ErrShortWrite
			}
			answered <- err
			time.Sleep(30 * time.Second) // simulate a slow installation
			rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
		}()
		resp := &raft.InstallSnapshotResponse{}
		err := leader.InstallSnapshot("n1", "n1", transporttest.InstallSnapshotRequest("n2", 5, pieces*length), resp, &transporttest.SlowReader{ChunksLeft: pieces, Chunk: make([]byte, length), DelayPerChunk: 4 * time.Second})
		if err != nil || !resp.Success {
			t.Errorf("InstallSnapshot = %+v, %v; want success", resp, err)
		}
		if err := <-answered; err != nil {
			t.Error(err)
		}
	})

	runSynctest(t, "idle connections stay open", func(t *testing.T) {
		var p network
		receiver, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
		dials := 0
		leader.cfg.Dial = func(ctx context.Context, node, addr string) (net.Conn, error) {
			dials++
			return p.dial(ctx, node, addr)
		}
		go serveAllRPCs(receiver)
		for range 3 {
			if err := leader.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour)
		}
		if dials != 1 {
			t.Errorf("dialed %d times, want 1", dials)
		}
	})

	runSynctest(t, "sender times out on a frozen receiver", func(t *testing.T) {
		var p network
		p.transport(t, "n1", nil) // never reads from Consumer
		leader := p.transport(t, "n2", nil)
		start := time.Now()
		err := leader.InstallSnapshot("n1", "n1", transporttest.InstallSnapshotRequest("n2", 5, 1<<30), &raft.InstallSnapshotResponse{}, &transporttest.SlowReader{ChunksLeft: 1 << 10, Chunk: make([]byte, 1<<15)})
		if !errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(err.Error(), "has stopped accepting snapshot data") {
			t.Errorf("InstallSnapshot = %v, want a stall timeout", err)
		}
		if took := time.Since(start); took > 20*time.Second {
			t.Errorf("timed out after %s, want at most 20s", took)
		}
	})

	for _, side := range []string{"receiver", "sender"} {
		runSynctest(t, "the "+side+" is interrupted", func(t *testing.T) {
			var p network
			receiver, leader := p.transport(t, "n1", nil), p.transport(t, "n2", nil)
			received, sent := make(chan error, 1), make(chan error, 1)
			unblock := make(chan struct{})
			go func() {
				rpc := <-receiver.Consumer()
				_, err := io.Copy(io.Discard, rpc.Reader)
				received <- err
				rpc.Respond(nil, err)
			}()
			send := func() {
				sent <- leader.InstallSnapshot("n1", "n1", transporttest.InstallSnapshotRequest("n2", 5, 1<<30), &raft.InstallSnapshotResponse{}, &transporttest.SlowReader{ChunksLeft: 1 << 10, Chunk: make([]byte, 1<<20), DelayPerChunk: time.Second})
			}
			go send()
			time.Sleep(10 * time.Second)
			if side == "receiver" {
				receiver.AbortOutboundAndSnapshots()
			} else {
				leader.AbortOutboundAndSnapshots()
			}
			synctest.Wait()
			if err := <-sent; err == nil {
				t.Errorf("sender got %v, want an interrupted transfer", err)
			}
			if err := <-received; err == nil {
				t.Errorf("receiver got %v, want an interrupted transfer", err)
			}
			go send()
			if err := <-sent; err == nil {
				t.Error("a snapshot was sent after the abort")
			}
			close(unblock)
		})
	}
}

// serveAllRPCs responds to every request with success until the transport is closed.
func serveAllRPCs(t *Transport) {
	for {
		select {
		case <-t.ctx.Done():
			return
		case rpc := <-t.Consumer():
			switch rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			case *raft.RequestVoteRequest:
				rpc.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
			case *raft.RequestPreVoteRequest:
				rpc.Respond(&raft.RequestPreVoteResponse{Granted: true}, nil)
			default:
				rpc.Respond(&raft.TimeoutNowResponse{}, nil)
			}
		}
	}
}

func TestSnapshotProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p network
		receiver := p.transport(t, "n1", nil)
		leader := p.transport(t, "n2", nil)
		go func() {
			rpc := <-receiver.Consumer()
			n, _ := io.Copy(io.Discard, rpc.Reader)
			if got, size := receiver.SnapshotProgress(); got != n || size != n {
				t.Errorf("SnapshotProgress = %d of %d during the installation, want %d", got, size, n)
			}
			rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
		}()
		const total = 20_000_000
		err := leader.InstallSnapshot("n1", "n1", transporttest.InstallSnapshotRequest("n2", 5, total), &raft.InstallSnapshotResponse{}, &transporttest.SlowReader{ChunksLeft: 1000, Chunk: make([]byte, total/1000), DelayPerChunk: 10 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got, size := receiver.SnapshotProgress(); size != 0 {
			t.Errorf("SnapshotProgress = %d of %d after the transfer, want zeros", got, size)
		}
	})
}

func TestTransport(t *testing.T) {
	runSynctest(t, "votes are retried after the peer restarts", func(t *testing.T) {
		var n network
		other, candidate := n.transport(t, "n1", nil), n.transport(t, "n2", nil)
		go serveAllRPCs(other)
		// Fill the pool with connections.
		var wg sync.WaitGroup
		for range 2 * maxIdleConns {
			wg.Go(func() {
				_ = candidate.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{})
			})
		}
		wg.Wait()
		n.closeAcceptedConns()
		vote := &raft.RequestVoteResponse{}
		if err := candidate.RequestVote("n1", "n1", &raft.RequestVoteRequest{RPCHeader: transporttest.RPCHeader("n2")}, vote); err != nil || !vote.Granted {
			t.Errorf("RequestVote = %+v, %v; want it granted", vote, err)
		}
		n.closeAcceptedConns()
		pre := &raft.RequestPreVoteResponse{}
		if err := candidate.RequestPreVote("n1", "n1", &raft.RequestPreVoteRequest{RPCHeader: transporttest.RPCHeader("n2")}, pre); err != nil || !pre.Granted {
			t.Errorf("RequestPreVote = %+v, %v; want it granted", pre, err)
		}
		n.closeAcceptedConns()
		if err := candidate.TimeoutNow("n1", "n1", &raft.TimeoutNowRequest{RPCHeader: transporttest.RPCHeader("n2")}, &raft.TimeoutNowResponse{}); err != nil {
			t.Errorf("TimeoutNow: %v", err)
		}
		if err := other.Close(); err != nil {
			t.Error(err)
		}
		if err := candidate.RequestVote("n1", "n1", &raft.RequestVoteRequest{RPCHeader: transporttest.RPCHeader("n2")}, vote); err == nil {
			t.Error("RequestVote to a closed transport succeeded")
		}
	})

	runSynctest(t, "address changes are followed", func(t *testing.T) {
		var n network
		var mu sync.Mutex
		at := map[string]string{}
		move := func(to string) {
			mu.Lock()
			defer mu.Unlock()
			at["n1"] = to
		}
		go serveAllRPCs(n.transport(t, "old", nil))
		go serveAllRPCs(n.transport(t, "new", nil))
		var dialed []string
		caller := n.transport(t, "n2", func(cfg *Config) {
			cfg.LookupAddress = func(node string) string { mu.Lock(); defer mu.Unlock(); return at[node] }
			cfg.Dial = func(ctx context.Context, node, addr string) (net.Conn, error) {
				dialed = append(dialed, node+"@"+addr)
				return n.dial(ctx, node, addr)
			}
		})
		call := func() {
			t.Helper()
			if err := caller.AppendEntries("n1", "old", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
		}
		call() // uses the address in the configuration
		move("old")
		call()
		move("new")
		call()
		call()
		if got := strings.Join(dialed, " "); got != "n1@old n1@new" {
			t.Errorf("dialed %s, want n1@old n1@new", got)
		}
		if got := string(caller.EncodePeer("n1", "old")); got != "new" {
			t.Errorf("EncodePeer = %q, want the new address", got)
		}
		if got := caller.LocalAddr(); string(got) != n.addrs["n2"] {
			t.Errorf("LocalAddr = %q, want the address of the listener", got)
		}
	})

	runSynctest(t, "entries wait until the node is reachable", func(t *testing.T) {
		var n network
		leader := n.transport(t, "n2", nil)
		entries := &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1, LeaderCommitIndex: 1}
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}
		start := time.Now()
		if err := leader.AppendEntries("n1", "n1", entries, &raft.AppendEntriesResponse{}); err == nil || time.Since(start) != heartbeatWaitTimeout {
			t.Errorf("AppendEntries to an unreachable node returned after %s with %v, want an error after heartbeatWaitTimeout", time.Since(start), err)
		}
		sent := make(chan error, 1)
		send := func() { sent <- leader.AppendEntries("n1", "n1", entries, &raft.AppendEntriesResponse{}) }
		start = time.Now()
		go send()
		synctest.Wait()
		if err := leader.AppendEntries("n1", "n1", heartbeat, &raft.AppendEntriesResponse{}); err == nil {
			t.Error("a heartbeat to an unreachable node succeeded")
		}
		go serveAllRPCs(n.transport(t, "n1", nil))
		if err := leader.AppendEntries("n1", "n1", heartbeat, &raft.AppendEntriesResponse{}); err != nil {
			t.Error(err)
		}
		if err := <-sent; err != nil || time.Since(start) != 0 {
			t.Errorf("AppendEntries returned after %s with %v, want success right after the heartbeat", time.Since(start), err)
		}
		go func() { sent <- leader.AppendEntries("n3", "n3", entries, &raft.AppendEntriesResponse{}) }()
		synctest.Wait()
		leader.AbortOutboundAndSnapshots()
		leader.AbortOutboundAndSnapshots()
		if err := <-sent; err == nil || time.Since(start) != 0 {
			t.Errorf("aborted AppendEntries returned after %s with %v, want an immediate error", time.Since(start), err)
		}
	})

	runSynctest(t, "malformed input does not affect other connections", func(t *testing.T) {
		var n network
		receiver := n.transport(t, "n1", nil)
		go serveAllRPCs(receiver)
		for _, input := range []string{"", "x", "d", "d\xff\xff\xff\xff\xff\xff\xff\xff", "r\xff", "r\x00\xff\xff\xff", "d\x00\x00\x00\x00\x00\x00\x00\x01\x07"} {
			c, err := n.dial(t.Context(), "n1", "n1")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(c, input)
			c.Close()
		}
		synctest.Wait()
		caller := n.transport(t, "n2", nil)
		if err := caller.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{}); err != nil {
			t.Error(err)
		}
		if got, size := receiver.SnapshotProgress(); size != 0 {
			t.Errorf("SnapshotProgress = %d of %d, want zeros", got, size)
		}
	})

	runSynctest(t, "closed transport neither accepts nor sends", func(t *testing.T) {
		var n network
		a, b := n.transport(t, "n1", nil), n.transport(t, "n2", nil)
		go serveAllRPCs(a)
		pipe, err := b.AppendEntriesPipeline("n1", "n1")
		if err != nil {
			t.Fatal(err)
		}
		future, err := pipe.AppendEntries(&raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2"), Term: 1}, &raft.AppendEntriesResponse{})
		if err != nil {
			t.Fatal(err)
		}
		if ready := <-pipe.Consumer(); ready != future || !ready.Response().Success {
			t.Errorf("response %+v", ready.Response())
		}
		pipe.Close()
		if err := errors.Join(a.Close(), a.Close()); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if _, err := b.AppendEntriesPipeline("n1", "n1"); err == nil {
			t.Error("connected to a closed transport")
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		if err := b.AppendEntries("n1", "n1", &raft.AppendEntriesRequest{RPCHeader: transporttest.RPCHeader("n2")}, &raft.AppendEntriesResponse{}); err == nil {
			t.Error("a closed transport sent a request")
		}
	})
}
