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

// terms runs the terms in which this node leads.
type terms struct{ shared }

// lead follows the leadership until ctx ends: one term at a time, each over before
// the next begins.
func (t *terms) lead(ctx context.Context, r *raft.Raft) {
	end, leads := func() {}, false
	defer func() { end() }()
	for {
		var req *restoration
		select {
		case <-ctx.Done():
			return
		case leads = <-r.LeaderCh():
		case req = <-t.node.restorer.waiting:
		}
		// True after true means lost and won again in between.
		end()
		end = func() {}
		if req != nil {
			t.node.restorer.running.Store(true)
			err := t.node.restorer.restore(ctx, r, req)
			t.node.restorer.running.Store(false)
			req.done <- err
		}
		if leads {
			end = t.startTerm(ctx, r)
		}
	}
}

// startTerm runs a term beside the caller, and returns what ends it and waits.
func (t *terms) startTerm(ctx context.Context, r *raft.Raft) (end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := t.runTerm(ctx, r); err != nil && ctx.Err() == nil {
			t.node.life.fail(err)
		}
	}()
	return func() {
		cancel(job.ErrNotLeader)
		t.leaveTerm()
		t.node.life.stalls.endingTerm.enter()
		<-done
		t.node.life.stalls.endingTerm.leave()
	}
}

func (t *terms) runTerm(ctx context.Context, r *raft.Raft) error {
	if !t.node.restorer.confirmRestored(ctx, r) {
		return nil
	}
	term := r.CurrentTerm()
	if err := t.prepareCluster(ctx, r); err != nil {
		return err
	}
	t.metrics.terms.Inc()
	t.log.InfoContext(ctx, "this node leads", obs.Term(term))
	defer t.node.members.StartReconciler(ctx, r)()
	if t.enterTerm(ctx, term) {
		err := t.cfg.OnLeadership(context.WithValue(ctx, termKey{}, term), term)
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("lead term %d: %w", term, err)
		}
	}
	<-ctx.Done()
	t.log.InfoContext(context.WithoutCancel(ctx), "this node leads no longer", obs.Term(term))
	return nil
}

// enterTerm opens the proposer, unless the term is over already.
func (t *terms) enterTerm(ctx context.Context, term uint64) bool {
	t.node.term.Store(term)
	t.node.proposer.Open()
	t.node.leaders.touch()
	if ctx.Err() != nil {
		t.leaveTerm()
		return false
	}
	return true
}

// leaveTerm refuses proposals. Whoever ends a term cancels its context first, so that
// enterTerm cannot open the proposer behind it.
func (t *terms) leaveTerm() {
	t.node.term.Store(0)
	t.node.proposer.Close(job.ErrNotLeader)
	t.node.leaders.touch()
}

// barrier waits until everything committed in earlier terms is applied. It reports
// false when the leadership has gone.
func (t *terms) barrier(ctx context.Context, r *raft.Raft) bool {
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

// prepareCluster gives an empty cluster its schema and its id, before anything else
// is recorded. A node alone also brings an older schema to its own version; with
// others that waits until all of them know it.
func (t *terms) prepareCluster(ctx context.Context, r *raft.Raft) error {
	var items []command.Item
	empty := t.cfg.Machine.ClusterID() == ""
	single := len(r.GetConfiguration().Configuration().Servers) == 1
	if t.cfg.Machine.SchemaVersion() < t.cfg.newest && (empty || single) {
		items = append(items, command.Item{Command: &command.Migrate{To: t.cfg.newest}})
	}
	if empty {
		id, err := t.node.startup.foundedAs()
		if err != nil {
			return err
		}
		items = append(items, command.Item{Command: &command.Init{ClusterID: id}})
	}
	if len(items) == 0 {
		return nil
	}
	e := command.Entry{Time: job.TimeOf(wallclock.Now()), Version: t.cfg.Version, Items: items}
	data, err := e.Append(nil)
	if err != nil {
		return err
	}
	results, err := proposer.Await(r.Apply(data, 0))
	if err != nil {
		// The next term sees what became of it.
		t.log.DebugContext(ctx, "cluster not prepared in this term", obs.Err(err))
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
