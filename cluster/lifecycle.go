package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Values of lifecycle.shutdownPhase.
const (
	phaseServing   int32 = iota
	phaseResigning       // transferring leadership; new calls go to the next leader
	phaseClosed          // rejecting all calls
)

// lifecycle tracks a node's shutdown phase and fatal errors.
type lifecycle struct {
	nodeDeps
	failureCtx     context.Context //nolint:containedctx // cancelled by fail; lives as long as the node
	fail           context.CancelCauseFunc
	diskHung       chan struct{} // closed by failOnDiskHang
	diskHangOnce   sync.Once
	corruptionOnce sync.Once
	skipLogClose   bool // set if the disk hangs, because closing the log would block

	stallDetector stallDetector
	overdueWrites atomic.Int32 // the log writes for which onDiskHang is waiting
	dispensable   atomic.Bool  // true while the other voters that respond can form a quorum without this node

	shutdownPhase   atomic.Int32
	inflightCallsWG sync.WaitGroup // tracks in-progress calls that might be forwarded to another node

	mu        sync.Mutex
	cancelRun context.CancelFunc // nil unless Run is running
	closed    bool
	done      chan struct{} // closed when Run returns, or by Close if Run was never called
}

func newLifecycle(deps nodeDeps) *lifecycle {
	l := &lifecycle{
		nodeDeps:      deps,
		stallDetector: stallDetector{nodeDeps: deps},
		diskHung:      make(chan struct{}),
		done:          make(chan struct{}),
	}
	l.failureCtx, l.fail = context.WithCancelCause(context.Background())
	return l
}

// failOnDiskHang makes Run return without waiting for the disk.
func (l *lifecycle) failOnDiskHang(err error) {
	l.diskHangOnce.Do(func() {
		l.fail(err)
		close(l.diskHung)
		l.cfg.OnDiskHang(err)
	})
}

// closedOrNotLeaderError returns job.ErrClosed if the node has stopped, and job.ErrNotLeader
// otherwise.
func (l *lifecycle) closedOrNotLeaderError() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.isClosed() {
		return job.ErrClosed
	}
	return job.ErrNotLeader
}

// tryBeginInflightCall registers a call that might be forwarded to another node. It returns false
// if this node has stopped accepting calls. If it returns true, the caller must call
// inflightCallsWG.Done when the call has finished.
func (l *lifecycle) tryBeginInflightCall() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() {
		return false
	}
	l.inflightCallsWG.Add(1)
	return true
}

func (l *lifecycle) isClosed() bool {
	return l.shutdownPhase.Load() == phaseClosed || l.failureCtx.Err() != nil
}

func (l *lifecycle) setPhase(p int32) {
	l.mu.Lock()
	l.shutdownPhase.Store(p)
	l.mu.Unlock()
	l.node.leaderTracker.notifyWaiters()
}

// Shutdown timeouts.
const (
	// resignTimeout is how long a leader tries to transfer leadership. It then stops regardless,
	// and the other nodes hold an election.
	resignTimeout = 2 * time.Second
	// inflightDrainTimeout is how long shutdown waits for calls that were forwarded to another
	// node.
	inflightDrainTimeout = 250 * time.Millisecond
)

// resignAndDrain shuts the node down gracefully when Run ends. If the node is the leader, it first
// finishes its in-flight proposals and transfers leadership. The node then rejects new calls, and
// waits for responses to the calls that it is forwarding to the leader. Every step has a timeout.
//
// The caller closes termDone when this node's term as leader has ended.
func (n *Node) resignAndDrain(r *raft.Raft, termDone <-chan struct{}) {
	// Do not transfer leadership during a restore, because no other node has the backup yet.
	leadsOthers := n.cfg.Peers != nil && r.State() == raft.Leader
	if leadsOthers && n.lifecycle.failureCtx.Err() == nil && !n.applier.RestoringBackup() {
		n.lifecycle.setPhase(phaseResigning)
		resignCtx, cancel := context.WithTimeout(n.lifecycle.failureCtx, resignTimeout)
		n.handOverLeadership(resignCtx, r, termDone)
		cancel()
	}

	n.lifecycle.setPhase(phaseClosed)
	n.proposer.StopAccepting(job.ErrClosed)
	if n.lifecycle.failureCtx.Err() != nil {
		return
	}

	drained := make(chan struct{})
	go func() {
		n.lifecycle.inflightCallsWG.Wait()
		close(drained)
	}()
	select {
	case <-drained:
	case <-time.After(inflightDrainTimeout):
	case <-n.lifecycle.failureCtx.Done():
	}
}

// handOverLeadership waits for in-flight proposals, transfers leadership to another voter and waits
// until there is a new leader.
func (n *Node) handOverLeadership(ctx context.Context, r *raft.Raft, termDone <-chan struct{}) {
	start := time.Now()
	select {
	case <-termDone: // the term has ended, and new proposals are rejected
	case <-ctx.Done():
		return
	}
	if !n.proposer.Drain(ctx) {
		return
	}

	var err error
	if r.State() == raft.Leader {
		err = n.membership.TransferToAnyVoter(ctx, r)
	}
	switch {
	case errors.Is(err, membership.ErrNoTransferTarget):
		n.log.Warn("cannot transfer leadership because no other voter is available")
	case err != nil:
		n.log.Warn("leadership transfer did not finish in time", obs.Elapsed(time.Since(start)))
	default:
		if leader := n.membership.AwaitOtherLeader(ctx, r); leader != "" {
			n.log.Info("transferred leadership", obs.PeerNode(leader), obs.Elapsed(time.Since(start)))
		}
	}
}
