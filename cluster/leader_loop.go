package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/proposer"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// leaderLoop starts and stops the leader's work as this node gains and loses leadership.
type leaderLoop struct{ nodeDeps }

// run handles leadership changes and restore requests until ctx is cancelled. Each term's work
// stops before the next one starts.
func (l *leaderLoop) run(ctx context.Context, r *raft.Raft) {
	// endTerm stops the leader's work. It does nothing while that work is not running.
	endTerm, isLeader := func() {}, false
	defer func() { endTerm() }()

	for {
		var req *restoreRequest
		select {
		case <-ctx.Done():
			return
		case isLeader = <-r.LeaderCh():
		case req = <-l.node.restorer.requests:
		}

		// Stop the leader's work after every event, even if this node is still the leader. LeaderCh
		// can deliver true twice in a row. That means that the node lost and regained leadership,
		// so the work must restart for the new term.
		endTerm()
		endTerm = func() {}

		if req != nil {
			l.node.restorer.restoreInProgress.Store(true)
			err := l.node.restorer.runRestoreRequest(ctx, r, req)
			l.node.restorer.restoreInProgress.Store(false)
			req.done <- err
		}
		if isLeader {
			endTerm = l.startTerm(ctx, r)
		}
	}
}

// startTerm runs the leader's work in a new goroutine. The returned function stops it and waits for
// it to exit.
func (l *leaderLoop) startTerm(ctx context.Context, r *raft.Raft) (end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := l.runTerm(ctx, r); err != nil && ctx.Err() == nil {
			l.node.lifecycle.fail(err)
		}
	}()

	return func() {
		cancel(job.ErrNotLeader)
		l.stopAcceptingProposals()
		l.node.lifecycle.stallDetector.termShutdownActivity.enter()
		<-done
		l.node.lifecycle.stallDetector.termShutdownActivity.leave()
	}
}

// runTerm waits until the entries of earlier terms are applied, and then runs the leader's services
// until ctx is cancelled. An error is fatal to the node.
func (l *leaderLoop) runTerm(ctx context.Context, r *raft.Raft) error {
	if !l.node.restorer.awaitRestoreCommitted(ctx, r) {
		return nil
	}

	term := r.CurrentTerm()
	l.node.syncClock(ctx) // this node may have just started with a wrong clock
	if err := l.initializeCluster(ctx, r); err != nil {
		return err
	}

	l.metrics.leaderTermsStarted.Inc()
	l.log.InfoContext(ctx, "this node became the leader", obs.Term(term))
	stopReconciler := l.node.membership.StartReconciler(ctx, r)
	defer stopReconciler()
	if l.startAcceptingProposals(ctx, term) {
		err := l.cfg.OnLeadership(ctx, term)
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("run leader services in term %d: %w", term, err)
		}
	}

	<-ctx.Done()
	l.log.InfoContext(context.WithoutCancel(ctx), "this node is no longer the leader", obs.Term(term))
	return nil
}

// startAcceptingProposals makes the proposer accept proposals. It returns false if the term has
// already ended.
func (l *leaderLoop) startAcceptingProposals(ctx context.Context, term uint64) bool {
	l.node.activeLeaderTerm.Store(term)
	l.node.proposer.StartAccepting()
	l.node.leaderTracker.notifyWaiters()
	// If the term ended just before the lines above, they have undone its stopAcceptingProposals call.
	if ctx.Err() != nil {
		l.stopAcceptingProposals()
		return false
	}
	return true
}

// stopAcceptingProposals makes the proposer reject new proposals.
//
// The caller must cancel the term's context first. Otherwise, a concurrent call to
// startAcceptingProposals could turn the proposer back on and leave it on. That method undoes its
// change only if the context is cancelled.
func (l *leaderLoop) stopAcceptingProposals() {
	l.node.activeLeaderTerm.Store(0)
	l.node.proposer.StopAccepting(job.ErrNotLeader)
	l.node.leaderTracker.notifyWaiters()
}

// awaitBarrier waits until all entries from earlier terms are applied. It returns false if
// leadership is lost or ctx is cancelled.
func (l *leaderLoop) awaitBarrier(ctx context.Context, r *raft.Raft) bool {
	const pause = 10 * time.Millisecond
	for ctx.Err() == nil {
		err := r.Barrier(0).Error()
		switch {
		case err == nil:
			return ctx.Err() == nil
		case errors.Is(err, raft.ErrLeadershipTransferInProgress):
			ctxutil.Sleep(ctx, pause)
		default:
			return false // LeaderCh reports the next leadership change
		}
	}
	return false
}

// initializeCluster commits the schema version and cluster ID of a new cluster, before any other
// command is committed. If the cluster already exists and has only one node, initializeCluster
// migrates its schema to the newest version. A cluster with several nodes is migrated separately,
// once all of its nodes support the new version.
func (l *leaderLoop) initializeCluster(ctx context.Context, r *raft.Raft) error {
	var items []command.Item
	isNew := l.cfg.Machine.ClusterID() == ""
	isSingleNode := len(r.GetConfiguration().Configuration().Servers) == 1
	if l.cfg.Machine.SchemaVersion() < l.cfg.newestSchemaVersion && (isNew || isSingleNode) {
		items = append(items, command.Item{Command: &command.Migrate{ToVersion: l.cfg.newestSchemaVersion}})
	}
	if isNew {
		id, err := l.node.startupReconciler.initialClusterID()
		if err != nil {
			return err
		}
		initCluster := &command.InitCluster{ClusterID: id, DefaultRetentionBytes: l.cfg.DefaultRetentionBytes}
		items = append(items, command.Item{Command: initCluster})
	}
	if len(items) == 0 {
		return nil
	}

	entry := command.Entry{LeaderTime: job.TimeOf(l.cfg.Clock.Now()), WriterVersion: l.cfg.Version, Items: items}
	data, err := entry.Append(nil)
	if err != nil {
		return err
	}
	results, err := proposer.AwaitApply(r.Apply(data, 0))
	if err != nil {
		// The entry may or may not have been committed, so just wait for this term to end. The next
		// leader checks whether the cluster is initialized, and tries again if necessary.
		l.log.DebugContext(ctx, "could not initialize the cluster in this term", obs.Err(err))
		<-ctx.Done()
		return nil
	}

	for _, res := range results {
		if res.Err != nil {
			return fmt.Errorf("initialize the cluster: %w", res.Err)
		}
	}
	return nil
}
