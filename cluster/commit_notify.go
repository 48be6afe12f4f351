package cluster

import (
	"context"
	"runtime"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// methodNotifyCommit is the one-way message that carries the leader's commit index to a follower.
//
// Raft sends the commit index along with the next log entry. If there is no next entry, Raft waits
// 50 to 100 ms. On a quiet cluster, this wait would delay every write through a follower, and every
// linearizable read after a write. The leader therefore notifies the followers as soon as it has
// committed its last entry. If a notification is lost, the follower waits for Raft.
//
// Each follower passes the notification to Raft as a [raftquirks.CommitRequest].
//
// If a follower has forwarded a call, the leader attaches the notification to the response instead.
// The leader does so even if its log has uncommitted entries. Otherwise, the follower's callers
// would have to wait until the next entry has been synced on two nodes.
const methodNotifyCommit = "cluster.commit"

// commitNotifier sends the commit index from the leader to its followers. On a follower, it holds a
// notification until the committed entry is in the local log.
type commitNotifier struct {
	nodeDeps
	wake chan struct{} // signals that an entry was committed; capacity 1

	mu              sync.Mutex
	stateByFollower map[string]*followerNotifyState
	// latestReceived is the latest commit notification that this follower received.
	// awaitingLogEntry is true until the local log contains the entry that the notification refers
	// to.
	latestReceived   commitNotification
	awaitingLogEntry bool
}

// followerNotifyState is the leader's notification state for one follower.
type followerNotifyState struct {
	lastSent               commitNotification // may not have been delivered
	unansweredForwardCount int                // number of requests forwarded by this follower that are in progress
}

// commitNotification is the term and index of a committed entry. Receivers ignore the zero value.
type commitNotification = logstore.Position

func appendCommitNotification(b []byte, n commitNotification) []byte {
	return msgp.AppendUint64(msgp.AppendUint64(b, n.Term), n.Index)
}

func newCommitNotifier(deps nodeDeps) *commitNotifier {
	return &commitNotifier{
		nodeDeps:        deps,
		wake:            make(chan struct{}, 1),
		stateByFollower: map[string]*followerNotifyState{},
	}
}

// onCommit wakes the goroutine that sends notifications.
func (n *commitNotifier) onCommit() {
	chanutil.Notify(n.wake)
}

// run sends notifications until ctx is cancelled.
func (n *commitNotifier) run(ctx context.Context, r *raft.Raft) {
	for chanutil.Wait(ctx, n.wake) {
		// Give callers a chance to propose another entry, which would carry the commit index and save a notification.
		for range 4 {
			runtime.Gosched()
		}

		committed := n.commitPosition(r)
		if committed.Term == 0 || committed.Index != r.LastIndex() || n.nextEntryPending() {
			continue // either this node is not the leader, or a newer entry will carry the commit index to the followers
		}

		for _, other := range membership.RaftServers(r) {
			if other.ID == n.cfg.ID {
				continue
			}
			if n.claimSendIfNeeded(other.ID, committed) {
				n.cfg.Peers.Send(other.ID, methodNotifyCommit, appendCommitNotification(nil, committed))
			}
		}
	}
}

// nextEntryPending reports whether the proposer has more commands, whose entry Raft's last index may
// not include yet.
func (n *commitNotifier) nextEntryPending() bool {
	s := n.node.proposer.Stats()
	return s.QueuedItems > 0 || s.InFlightEntries > 0
}

// commitPosition returns the position of the newest committed entry, or zero if this node is not
// the leader.
func (n *commitNotifier) commitPosition(r *raft.Raft) commitNotification {
	// Check the term again after reading the commit index. If the term changed in between, the
	// index could belong to another leader's entry.
	committed := commitNotification{Term: n.node.activeLeaderTerm.Load(), Index: r.CommitIndex()}
	if committed.Term == 0 || r.CurrentTerm() != committed.Term || n.node.activeLeaderTerm.Load() != committed.Term {
		return commitNotification{}
	}
	return committed
}

// updateFollowerState passes a follower's state to the callback while holding n.mu. It creates the
// state if needed.
func (n *commitNotifier) updateFollowerState(id string, change func(*followerNotifyState)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stateByFollower[id] == nil {
		n.stateByFollower[id] = new(followerNotifyState)
	}
	change(n.stateByFollower[id])
}

// claimSendIfNeeded reports whether the follower needs a commit notification. If so, it marks the
// notification as sent, and the caller must send it.
//
// No notification is needed in these cases:
//   - This position has already been sent to the follower.
//   - The leader is handling a request from the follower. The response will carry the notification.
func (n *commitNotifier) claimSendIfNeeded(id string, committed commitNotification) (needs bool) {
	n.updateFollowerState(id, func(f *followerNotifyState) {
		needs = f.unansweredForwardCount == 0 && f.lastSent.Before(committed)
		if needs {
			f.lastSent = committed
		}
	})
	return needs
}

// withPiggybackedCommit wraps the handler h so that each successful response starts with a commit
// notification. The follower reads the notification in callAndReceiveCommit.
func (n *commitNotifier) withPiggybackedCommit(h Handler) Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		n.updateFollowerState(from, func(f *followerNotifyState) { f.unansweredForwardCount++ })
		resp, err := h(ctx, from, body)

		var committed commitNotification
		n.updateFollowerState(from, func(f *followerNotifyState) {
			f.unansweredForwardCount--
			if err == nil {
				committed = n.commitPosition(n.node.raft.Load())
				f.lastSent = committed
			}
		})

		if err != nil {
			// An error response cannot carry the commit notification, so wake the sender to send it separately.
			n.onCommit()
			return nil, err
		}
		return append(appendCommitNotification(nil, committed), resp...), nil
	}
}

// callAndReceiveCommit is like Peers.Call, but for a method whose handler is wrapped by
// withPiggybackedCommit. It processes the commit notification at the start of the response and
// returns the remaining bytes.
func (n *commitNotifier) callAndReceiveCommit(ctx context.Context, leader, method string, body []byte) ([]byte, error) {
	resp, err := n.cfg.Peers.Call(ctx, leader, method, body)
	if err != nil {
		return nil, err
	}
	resp, err = n.receiveNotification(leader, resp)
	if err != nil {
		return nil, job.ErrOutcomeUnknown
	}
	return resp, nil
}

// handleCommit handles a notification that is not attached to a response.
func (n *commitNotifier) handleCommit(_ context.Context, from string, body []byte) ([]byte, error) {
	_, err := n.receiveNotification(from, body)
	return nil, err
}

// receiveNotification processes the commit notification at the start of b and returns the remaining
// bytes.
func (n *commitNotifier) receiveNotification(from string, b []byte) (rest []byte, err error) {
	var notification commitNotification
	notification.Term, b, err = msgp.ReadUint64Bytes(b)
	if err == nil {
		notification.Index, rest, err = msgp.ReadUint64Bytes(b)
	}
	if err != nil {
		return nil, job.Errorf(job.Invalid, "malformed_notice", "cannot decode the commit notification")
	}

	// Ignore the notification unless it advances the commit index and is from the current leader.
	r := n.node.raft.Load()
	advancesCommit := r != nil && r.CurrentTerm() == notification.Term && r.CommitIndex() < notification.Index
	if !advancesCommit {
		return rest, nil
	}
	if addr, id := r.LeaderWithID(); string(id) != from || addr == "" {
		return rest, nil
	}

	n.mu.Lock()
	if n.latestReceived.Before(notification) {
		n.latestReceived = notification
		n.awaitingLogEntry = true
	}
	n.mu.Unlock()

	// This is safe even if the entry is still being written: Raft finishes the write before it handles the notification.
	n.onLogStored(n.node.logStore.LastPosition().Index)
	return rest, nil
}

// onLogStored is called with the local log's last index. A commit notification can arrive before
// the entry that it refers to. Once the log contains that entry, onLogStored passes the
// notification to Raft. It is called from several goroutines, including Raft's own.
func (n *commitNotifier) onLogStored(last uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()

	notification := n.latestReceived
	if !n.awaitingLogEntry || notification.Index > last {
		return
	}

	n.awaitingLogEntry = false
	addr, id := n.node.raft.Load().LeaderWithID()
	if addr == "" || string(id) == n.cfg.ID || n.node.guardedTransport == nil {
		return
	}
	n.node.guardedTransport.injectRPC(raftquirks.CommitRequest(id, addr, notification.Term, notification.Index))
}
