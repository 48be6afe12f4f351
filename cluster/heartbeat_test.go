package cluster

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
)

// fastPathTransport exposes the heartbeat handler, which the in-memory transport ignores.
type fastPathTransport struct {
	*raft.InmemTransport
	handler    func(raft.RPC)
	decodePeer pausePoint // pauses Raft in the middle of a heartbeat, when it calls DecodePeer
}

func (f *fastPathTransport) SetHeartbeatHandler(h func(raft.RPC)) { f.handler = h }

func (f *fastPathTransport) DecodePeer(b []byte) raft.ServerAddress {
	f.decodePeer.pass()
	return f.InmemTransport.DecodePeer(b)
}

// pausePoint lets a test pause a goroutine at a chosen place. After the test calls arm, the next
// goroutine to reach that place blocks until the test calls the returned resume function.
type pausePoint struct{ resume atomic.Pointer[chan struct{}] }

func (p *pausePoint) arm() (resume func()) {
	ch := make(chan struct{})
	p.resume.Store(&ch)
	return func() { close(ch); synctest.Wait() }
}

func (p *pausePoint) pass() {
	if ch := p.resume.Swap(nil); ch != nil {
		<-*ch
	}
}

type pausingBackend struct {
	logstore.Backend
	termWrite, logWrite *pausePoint
}

func (b pausingBackend) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, raftquirks.KeyCurrentTerm) {
		b.termWrite.pass()
	}
	return b.Backend.SetUint64(key, value)
}

func (b pausingBackend) StoreLogs(logs []*raft.Log) error {
	b.logWrite.pass()
	return b.Backend.StoreLogs(logs)
}

// heartbeatTarget is an isolated member of a three-node cluster. The test poses as another member
// and sends it requests.
type heartbeatTarget struct {
	*testNode
	fastPath            fastPathTransport
	termWrite, logWrite pausePoint
	sender              raft.RPCHeader
	term                uint64 // the term at the time of isolation
}

func newHeartbeatTarget(t *testing.T, leader bool) *heartbeatTarget {
	t.Helper()
	var targets [3]heartbeatTarget
	c := newThreeNodeCluster(t, func(cfg *Config) {
		h := &targets[cfg.ID[1]-'1']
		h.fastPath.InmemTransport, _ = cfg.Transport.(*raft.InmemTransport)
		cfg.Transport = &h.fastPath
		cfg.wrapLogBackend = func(b logstore.Backend) logstore.Backend { return pausingBackend{b, &h.termWrite, &h.logWrite} }
	})
	c.submitJob(t, "0")
	time.Sleep(time.Second)
	i := c.awaitLeaderIndex(t)
	if !leader {
		i = (i + 1) % 3
	}
	for j := range targets {
		c.isolate(j)
	}
	synctest.Wait()
	h, sender := &targets[i], []byte(dbNodeID((i+2)%3))
	h.testNode, h.sender = c.nodes[i], raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: sender, Addr: sender}
	h.term = h.raft.Load().CurrentTerm()
	return h
}

// send calls deliver with the request in a new goroutine, and waits until all goroutines in the
// synctest bubble are blocked. It returns the channel that receives the response.
func (*heartbeatTarget) send(deliver func(raft.RPC), command any) <-chan raft.RPCResponse {
	response := make(chan raft.RPCResponse, 1)
	go deliver(raft.RPC{Command: command, RespChan: response})
	synctest.Wait()
	return response
}

func (h *heartbeatTarget) sendHeartbeat(term uint64) <-chan raft.RPCResponse {
	return h.send(h.fastPath.handler, &raft.AppendEntriesRequest{RPCHeader: h.sender, Term: term})
}

func (h *heartbeatTarget) sendToMainGoroutine(command any) <-chan raft.RPCResponse {
	return h.send(func(rpc raft.RPC) { h.guardedTransport.acceptedRPCs <- rpc }, command)
}

func (h *heartbeatTarget) requestVote(term uint64) <-chan raft.RPCResponse {
	return h.sendToMainGoroutine(&raft.RequestVoteRequest{RPCHeader: h.sender, Term: term, LastLogTerm: h.term, LastLogIndex: 1000, LeadershipTransfer: true})
}

func assertHeartbeatAccepted(t *testing.T, response <-chan raft.RPCResponse) {
	t.Helper()
	select {
	case got := <-response:
		if r, ok := got.Response.(*raft.AppendEntriesResponse); !ok || !r.Success {
			t.Errorf("got heartbeat response %+v, %v; want success", got.Response, got.Error)
		}
	case <-time.After(100 * time.Millisecond):
		t.Error("no response to the heartbeat")
	}
}

func TestHeartbeatDeposesLeaderBeforeItsNextEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeartbeatTarget(t, true)
		assertHeartbeatAccepted(t, h.sendHeartbeat(h.term+1))
		if err := h.raft.Load().Barrier(0).Error(); err == nil {
			t.Error("the deposed leader committed an entry")
		}
		if last := h.logStore.LastPosition(); last.Term != h.term {
			t.Errorf("the leader of term %d stored entry %d with term %d", h.term, last.Index, last.Term)
		}
	})
}

func TestHeartbeatDoesNotLowerTerm(t *testing.T) {
	t.Parallel()
	for name, candidate := range map[string]bool{"follower": false, "candidate": true} {
		runSynctestCase(t, name, func(t *testing.T) {
			h := newHeartbeatTarget(t, false)
			r, heartbeatTerm := h.raft.Load(), h.term+1
			if candidate { // a candidate that receives a heartbeat becomes a follower, and Raft then writes the unchanged term to its store
				for heartbeatTerm = h.term; r.State() != raft.Candidate; {
					time.Sleep(time.Millisecond)
				}
			}
			resume := h.termWrite.arm()
			h.sendHeartbeat(heartbeatTerm)
			vote := h.requestVote(h.term + 2)
			resume()
			<-vote
			stored, err := h.logStore.Uint64OrZero(raftquirks.KeyCurrentTerm)
			if want := h.term + 2; err != nil || stored != want || r.CurrentTerm() != want {
				t.Errorf("after a vote in term %d, the term is %d in memory and %d on disk, error %v", want, r.CurrentTerm(), stored, err)
			}
		})
	}
}

// TestTermChangeWaitsForHeartbeat makes a follower become a candidate while it is handling a
// heartbeat. The term must not change until the heartbeat has been handled. Otherwise, the
// heartbeat would overwrite the new term with the old one.
func TestTermChangeWaitsForHeartbeat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeartbeatTarget(t, false)
		resume := h.fastPath.decodePeer.arm()
		heartbeat := h.sendHeartbeat(h.term)
		h.sendToMainGoroutine(&raft.TimeoutNowRequest{RPCHeader: h.sender})
		if term := h.raft.Load().CurrentTerm(); term != h.term {
			t.Errorf("the term changed to %d during a heartbeat of term %d", term, h.term)
		}
		resume()
		assertHeartbeatAccepted(t, heartbeat)
		if term := h.raft.Load().CurrentTerm(); term != h.term+1 {
			t.Errorf("got term %d, want %d", term, h.term+1)
		}
	})
}

func TestHeartbeatDoesNotWaitForLogWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHeartbeatTarget(t, false)
		last, term := h.logStore.LastPosition(), h.term+1
		resumeTermWrite := h.termWrite.arm()
		defer h.logWrite.arm()()
		h.sendToMainGoroutine(&raft.AppendEntriesRequest{
			RPCHeader: h.sender, Term: term, PrevLogEntry: last.Index, PrevLogTerm: last.Term,
			Entries: []*raft.Log{{Index: last.Index + 1, Term: term, Type: raft.LogNoop}},
		})
		early := h.sendHeartbeat(term) // sent before the node has learned of the new term
		resumeTermWrite()
		assertHeartbeatAccepted(t, early)
		assertHeartbeatAccepted(t, h.sendHeartbeat(term))
	})
}
