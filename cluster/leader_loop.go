package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/proposer"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
)

// leaderLoop runs the terms in which this node leads.
type leaderLoop struct{ nodeDeps }

// run follows the leadership until ctx ends: one term at a time, each over before
// the next begins.
func (l *leaderLoop) run(ctx context.Context, r *raft.Raft) {
	end, isLeader := func() {}, false
	defer func() { end() }()
	for {
		var req *restoreRequest
		select {
		case <-ctx.Done():
			return
		case isLeader = <-r.LeaderCh():
		case req = <-l.node.restorer.requests:
		}
		// True after true means lost and won again in between.
		end()
		end = func() {}
		if req != nil {
			l.node.restorer.restoreInProgress.Store(true)
			err := l.node.restorer.runRestoreRequest(ctx, r, req)
			l.node.restorer.restoreInProgress.Store(false)
			req.done <- err
		}
		if isLeader {
			end = l.startTerm(ctx, r)
		}
	}
}

// startTerm runs a term beside the caller, and returns what ends it and waits.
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

func (l *leaderLoop) runTerm(ctx context.Context, r *raft.Raft) error {
	if !l.node.restorer.awaitRestoreCommitted(ctx, r) {
		return nil
	}
	term := r.CurrentTerm()
	if err := l.initializeCluster(ctx, r); err != nil {
		return err
	}
	l.metrics.leaderTermsStarted.Inc()
	l.log.InfoContext(ctx, "this node leads", obs.Term(term))
	defer l.node.membership.StartReconciler(ctx, r)()
	if l.startAcceptingProposals(ctx, term) {
		err := l.cfg.OnLeadership(context.WithValue(ctx, leaderTermContextKey{}, term), term)
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("lead term %d: %w", term, err)
		}
	}
	<-ctx.Done()
	l.log.InfoContext(context.WithoutCancel(ctx), "this node leads no longer", obs.Term(term))
	return nil
}

// startAcceptingProposals opens the proposer, unless the term is over already.
func (l *leaderLoop) startAcceptingProposals(ctx context.Context, term uint64) bool {
	l.node.activeLeaderTerm.Store(term)
	l.node.proposer.StartAccepting()
	l.node.leaderTracker.notifyWaiters()
	if ctx.Err() != nil {
		l.stopAcceptingProposals()
		return false
	}
	return true
}

// stopAcceptingProposals refuses proposals. Whoever ends a term cancels its context first, so that
// startAcceptingProposals cannot open the proposer behind it.
func (l *leaderLoop) stopAcceptingProposals() {
	l.node.activeLeaderTerm.Store(0)
	l.node.proposer.StopAccepting(job.ErrNotLeader)
	l.node.leaderTracker.notifyWaiters()
}

// awaitBarrier waits until everything committed in earlier terms is applied. It reports
// false when the leadership has gone.
func (l *leaderLoop) awaitBarrier(ctx context.Context, r *raft.Raft) bool {
	const pause = 10 * time.Millisecond
	for ctx.Err() == nil {
		err := r.Barrier(0).Error()
		switch {
		case err == nil:
			return ctx.Err() == nil
		case errors.Is(err, raft.ErrLeadershipTransferInProgress):
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		default:
			return false // LeaderCh tells what follows
		}
	}
	return false
}

// initializeCluster gives an empty cluster its schema and its id, before anything else
// is recorded. A node alone also brings an older schema to its own version; with
// others that waits until all of them know it.
func (l *leaderLoop) initializeCluster(ctx context.Context, r *raft.Raft) error {
	var items []command.Item
	empty := l.cfg.Machine.ClusterID() == ""
	single := len(r.GetConfiguration().Configuration().Servers) == 1
	if l.cfg.Machine.SchemaVersion() < l.cfg.newestSchemaVersion && (empty || single) {
		items = append(items, command.Item{Command: &command.Migrate{ToVersion: l.cfg.newestSchemaVersion}})
	}
	if empty {
		id, err := l.node.startupChecker.initialClusterID()
		if err != nil {
			return err
		}
		items = append(items, command.Item{Command: &command.Init{ClusterID: id}})
	}
	if len(items) == 0 {
		return nil
	}
	e := command.Entry{LeaderTime: job.TimeOf(wallclock.Now()), WriterVersion: l.cfg.Version, Items: items}
	data, err := e.Append(nil)
	if err != nil {
		return err
	}
	results, err := proposer.AwaitApply(r.Apply(data, 0))
	if err != nil {
		// The next term sees what became of it.
		l.log.DebugContext(ctx, "cluster not prepared in this term", obs.Err(err))
		<-ctx.Done()
		return nil
	}
	for _, res := range results {
		if res.Err != nil {
			return fmt.Errorf("prepare the cluster: %w", res.Err)
		}
	}
	return nil
}
