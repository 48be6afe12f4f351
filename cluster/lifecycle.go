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
	"github.com/orrery-io/orrery/internal/obs"
)

// The phases of a node.
const (
	phaseServing   int32 = iota
	phaseResigning       // it hands the leadership over, and sends what comes in to the next leader
	phaseClosed          // it takes nothing any more
)

// lifecycle is how a node's life goes on and ends.
type lifecycle struct {
	nodeDeps
	failureCtx     context.Context //nolint:containedctx // the life of the node itself: ends with fail
	fail           context.CancelCauseFunc
	diskHung       chan struct{} // closed by failOnDiskHang
	diskHangOnce   sync.Once
	corruptionOnce sync.Once
	skipLogClose   bool // the disk hangs: Run must not touch the log again

	stallDetector stallDetector

	shutdownPhase   atomic.Int32
	inflightCallsWG sync.WaitGroup // calls that another node answers

	mu        sync.Mutex
	cancelRun context.CancelFunc // nil unless Run is running
	closed    bool
	done      chan struct{} // closed when Run has returned, or Close without it
}

func newLifecycle(deps nodeDeps) *lifecycle {
	l := &lifecycle{nodeDeps: deps, stallDetector: stallDetector{nodeDeps: deps}, diskHung: make(chan struct{}), done: make(chan struct{})}
	l.failureCtx, l.fail = context.WithCancelCause(context.Background())
	return l
}

// failOnDiskHang ends Run without waiting for the disk.
func (l *lifecycle) failOnDiskHang(err error) {
	l.diskHangOnce.Do(func() {
		l.fail(err)
		close(l.diskHung)
		l.cfg.OnDiskHang(err)
	})
}

// closedOrNotLeaderError says why this node answers nothing: it has ended, or doesn't lead.
func (l *lifecycle) closedOrNotLeaderError() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.isClosed() {
		return job.ErrClosed
	}
	return job.ErrNotLeader
}

// tryBeginInflightCall registers a call that another node may serve. The caller must call inflightCallsWG.Done
// afterward. It reports false if this node has stopped accepting calls.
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

// Bounds on stopping.
const (
	// resignTimeout is how long a leader tries to hand over. Then it stops anyway: the
	// others elect a leader without it.
	resignTimeout = time.Second
	// inflightDrainTimeout is how long calls that another node answers are waited for.
	inflightDrainTimeout = 250 * time.Millisecond
)

// resignAndDrain shuts the node down gracefully when Run ends. A leader finishes its in-flight
// proposals and transfers leadership, and calls that this node has accepted get their responses
// from the next leader. termDone is closed when the term has ended. Every step has a timeout.
func (n *Node) resignAndDrain(r *raft.Raft, termDone <-chan struct{}) {
	// While a backup is being restored nobody else could lead with it.
	if n.lifecycle.failureCtx.Err() == nil && n.cfg.Peers != nil && r.State() == raft.Leader && !n.applier.RestoringBackup() {
		n.lifecycle.setPhase(phaseResigning)
		limit, cancel := context.WithTimeout(n.lifecycle.failureCtx, resignTimeout)
		n.handOverLeadership(limit, r, termDone)
		cancel()
	}
	n.lifecycle.setPhase(phaseClosed)
	n.proposer.StopAccepting(job.ErrClosed)
	if n.lifecycle.failureCtx.Err() != nil {
		return
	}
	drained := make(chan struct{})
	go func() { n.lifecycle.inflightCallsWG.Wait(); close(drained) }()
	limit := time.NewTimer(inflightDrainTimeout)
	defer limit.Stop()
	select {
	case <-drained:
	case <-limit.C:
	case <-n.lifecycle.failureCtx.Done():
	}
}

// handOverLeadership hands the leadership to another voter once everything in flight is answered, and
// waits until one leads.
func (n *Node) handOverLeadership(ctx context.Context, r *raft.Raft, termDone <-chan struct{}) {
	start := time.Now()
	select {
	case <-termDone: // the term is over, and the proposer is closed
	case <-ctx.Done():
		return
	}
	if !n.proposer.Drain(ctx) {
		return
	}
	var err error
	if r.State() == raft.Leader {
		err = n.membership.Resign(ctx, r)
	}
	switch {
	case errors.Is(err, membership.ErrNoTransferTarget):
		n.log.Warn("there is no other node that could lead")
	case err != nil:
		n.log.Warn("the leadership could not be handed over in time", obs.Elapsed(time.Since(start)))
	default:
		if leader := n.membership.AwaitOtherLeader(ctx, r); leader != "" {
			n.log.Info("the leadership was handed over", obs.Node(leader), obs.Elapsed(time.Since(start)))
		}
	}
}
