package raftquirks

import (
	"bytes"
	"errors"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// observedStore passes each write of entries or of the term to a callback before it stores it.
type observedStore struct {
	*raft.InmemStore
	onEntries func([]*raft.Log)
	onTerm    func(uint64)
}

func observe(n *node) *observedStore {
	s := &observedStore{InmemStore: n.store, onEntries: func([]*raft.Log) {}, onTerm: func(uint64) {}}
	n.logs = s
	n.stable = s
	return s
}

func (s *observedStore) StoreLogs(logs []*raft.Log) error {
	s.onEntries(logs)
	return s.InmemStore.StoreLogs(logs)
}

func (s *observedStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, KeyCurrentTerm) {
		s.onTerm(value)
	}
	return s.InmemStore.SetUint64(key, value)
}

// watchWrites returns the result of CommitNeedsFollower for the latest write of entries.
func watchWrites(n *node) *atomic.Bool {
	var needsFollower atomic.Bool
	observe(n).onEntries = func(logs []*raft.Log) { needsFollower.Store(CommitNeedsFollower(n.running.Load(), "a", logs)) }
	return &needsFollower
}

func acceptAll(*raft.AppendEntriesRequest) bool { return true }

// leadTwoVoters starts a sole voter and adds "b" as a second one.
func (n *node) leadTwoVoters(t *testing.T, accept func(*raft.AppendEntriesRequest) bool) {
	t.Helper()
	n.lead(t)
	n.replicateTo(t, accept)
	must(t, n.AddVoter("b", "b", 0, 0).Error())
	time.Sleep(timeout)
}

// holdingTransport holds responses until release is closed, if they acknowledge the index in from.
type holdingTransport struct {
	*raft.InmemTransport
	pipelines bool
	from      atomic.Uint64 // zero holds nothing
	release   chan struct{}
	err       error // the result of a hold; set before release is closed
}

func (h *holdingTransport) hold(req *raft.AppendEntriesRequest) error {
	if from := h.from.Load(); from == 0 || AcknowledgedIndex(req) < from {
		return nil
	}
	<-h.release
	return h.err
}

func (h *holdingTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return errors.Join(h.InmemTransport.AppendEntries(id, addr, req, resp), h.hold(req))
}

func (h *holdingTransport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	if !h.pipelines {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	p, err := h.InmemTransport.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	return HoldResponses(p, func(f raft.AppendFuture) error { return h.hold(f.Request()) }), nil
}

// Heartbeats and leadership checks pass while the acknowledgment is held, and must not commit the entry.
func TestOnlyAnAcknowledgmentCommitsAnEntry(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		pipelines bool
		err       error
	}{
		"plain":                 {},
		"pipelined":             {pipelines: true},
		"plain, hold fails":     {err: errors.New("the write failed")},
		"pipelined, hold fails": {pipelines: true, err: errors.New("the write failed")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, soleVoter)
				transport := &holdingTransport{InmemTransport: n.local, pipelines: tc.pipelines, release: make(chan struct{}), err: tc.err}
				n.transport = transport
				n.leadTwoVoters(t, acceptAll)
				want := n.CommitIndex()
				transport.from.Store(want + 1)

				n.Apply(nil, 0)
				time.Sleep(5 * timeout)
				must(t, n.VerifyLeader().Error())
				if got := n.CommitIndex(); got != want {
					t.Errorf("Raft committed entry %d while its acknowledgment was held", got)
				}

				close(transport.release)
				time.Sleep(5 * timeout)
				if tc.err == nil {
					want++
				}
				if got := n.CommitIndex(); got != want {
					t.Errorf("got commit index %d after the hold, want %d", got, want)
				}
			})
		})
	}
}

// The follower acknowledges no command, so Raft commits one exactly if it needs no follower.
func TestCommitNeedsFollowerMatchesTheQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		needsFollower := watchWrites(n)
		var ignoring atomic.Bool
		check := func(cluster string, want bool) {
			t.Helper()
			ignoring.Store(true)
			n.Apply(nil, 0)
			synctest.Wait()
			waits := n.CommitIndex() < n.LastIndex()
			if needsFollower.Load() != want || waits != want {
				t.Errorf("%s: CommitNeedsFollower is %t, and the commit waits: %t; want %t", cluster, needsFollower.Load(), waits, want)
			}
			ignoring.Store(false)
			time.Sleep(5 * timeout)
		}

		n.lead(t)
		check("a sole voter", false)
		n.replicateTo(t, func(req *raft.AppendEntriesRequest) bool { return IsHeartbeat(req) || !ignoring.Load() })
		check("a voter and a non-voter", false)
		must(t, n.AddVoter("b", "b", 0, 0).Error())
		check("two voters", true)

		ignoring.Store(true)
		must(t, n.DemoteVoter("b", 0, 0).Error())
		if needsFollower.Load() {
			t.Error("CommitNeedsFollower is true for a configuration that Raft committed alone")
		}
		check("a voter and a demoted voter", false)
	})
}

// A background write reads the entries after StoreLogs has returned.
func TestStoredEntriesDoNotChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		var batches [][]*raft.Log
		var copies []raft.Log
		observe(n).onEntries = func(logs []*raft.Log) {
			batches = append(batches, logs)
			for _, l := range logs {
				entry := *l
				entry.Data = bytes.Clone(l.Data)
				copies = append(copies, entry)
			}
		}
		n.leadTwoVoters(t, acceptAll)
		for i := range byte(10) {
			must(t, n.Apply([]byte{i}, 0).Error())
		}

		var got []raft.Log
		for _, logs := range batches {
			for _, l := range logs {
				got = append(got, *l)
			}
		}
		if !reflect.DeepEqual(got, copies) {
			t.Errorf("the entries are now %v, but were stored as %v", got, copies)
		}
	})
}

// The log store delays the term until a background write has finished. The entry that the new leader
// sends is then on disk, although Raft does not store it again.
func TestFormerLeaderStoresTheTermBeforeItResponds(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]func(last *raft.Log) any{
		"entries": func(last *raft.Log) any {
			return &raft.AppendEntriesRequest{
				RPCHeader: header("b", "b"), Term: last.Term + 1, PrevLogEntry: last.Index - 1, PrevLogTerm: last.Term, Entries: []*raft.Log{last},
			}
		},
		"vote": func(last *raft.Log) any {
			return &raft.RequestVoteRequest{
				RPCHeader: header("b", "b"), Term: last.Term + 1, LastLogIndex: last.Index, LastLogTerm: last.Term, LeadershipTransfer: true,
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, soleVoter)
				var holding, responded atomic.Bool
				release := make(chan struct{})
				observe(n).onTerm = func(uint64) {
					if holding.Load() {
						<-release
					}
				}
				n.leadTwoVoters(t, acceptAll)
				var last raft.Log
				must(t, n.store.GetLog(n.LastIndex(), &last))

				holding.Store(true)
				go func() {
					switch req := request(&last).(type) {
					case *raft.AppendEntriesRequest:
						var resp raft.AppendEntriesResponse
						responded.Store(n.peer.AppendEntries("a", "a", req, &resp) == nil && resp.Success)
					case *raft.RequestVoteRequest:
						var resp raft.RequestVoteResponse
						responded.Store(n.peer.RequestVote("a", "a", req, &resp) == nil && resp.Granted)
					}
				}()
				synctest.Wait()
				if responded.Load() {
					t.Error("the node responded before it stored the term")
				}
				close(release)
				synctest.Wait()
				if !responded.Load() {
					t.Error("the node rejected the request")
				}
			})
		})
	}
}

// A follower's acknowledgment is not held, so its write must block.
func TestLeaderStepsDownBeforeItStoresAnotherLeadersEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		needsFollower := watchWrites(n)
		n.leadTwoVoters(t, acceptAll)
		must(t, n.Apply(nil, 0).Error())

		last, term := n.LastIndex(), n.CurrentTerm()
		accepted := n.accepts(t, &raft.AppendEntriesRequest{
			RPCHeader: header("b", "b"), Term: term + 1, PrevLogEntry: last, PrevLogTerm: term,
			Entries: []*raft.Log{{Index: last + 1, Term: term + 1, Type: raft.LogCommand}},
		})
		if !accepted || needsFollower.Load() {
			t.Errorf("accepted: %t, CommitNeedsFollower: %t; want true and false", accepted, needsFollower.Load())
		}
	})
}

// A leader that crashes can lose an entry that a follower has. It must not reuse the index and term.
func TestRestartedLeaderWritesOnlyInANewTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.lead(t)
		lost, term := n.LastIndex(), n.CurrentTerm()
		must(t, n.Shutdown().Error())
		must(t, n.store.DeleteRange(lost, lost))

		n.lead(t)
		var entry raft.Log
		must(t, n.store.GetLog(lost, &entry))
		if entry.Term <= term {
			t.Errorf("entry %d has term %d again", lost, entry.Term)
		}
	})
}

// After a background write has failed, the transport rejects all requests. The node can stop only when
// the pending entries have failed too.
func TestLeaderThatCannotSendFailsItsEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.leadTwoVoters(t, acceptAll)
		n.local.DisconnectAll()
		if err := n.Apply(nil, 0).Error(); !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("got %v, want ErrLeadershipLost", err)
		}
	})
}
