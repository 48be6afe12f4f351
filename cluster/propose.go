package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/proposer"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
)

func (n *Node) proposeHandlers() map[string]Handler {
	return map[string]Handler{proposer.MethodPropose: n.commitNotifier.withPiggybackedCommit(n.handleForwardedCalls)}
}

// Propose records items, in this order, and returns one result per item. Items of one
// call go into the log together unless they exceed an entry. The items belong to the
// node from now on, even after Propose has returned an error.
//
// It works on every node: one that doesn't lead forwards the call, and has applied
// what was recorded when Propose returns, unless ctx ends before. While no leader can
// take the call it waits for up to Config.LeaderWaitTimeout. But a call with a context of
// Config.OnLeadership is recorded in that term or not at all.
//
// When nobody can know whether a call was recorded, because its leader has gone, it is made
// again, unless an item of it has no request id: the state machine does nothing twice that
// has one.
//
// Errors: job.ErrNotLeader, job.ErrClosed and the cause of ctx mean that nothing was
// recorded; job.ErrOutcomeUnknown that it may have been, in part or as a whole. Any
// other *job.Error refuses the whole call. A command that was refused is no error of
// Propose but of its Result.
func (n *Node) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	results, err := n.proposeLocal(ctx, items)
	outcomeUnknown := canRetryUnknownOutcome(items, err)
	if err == nil || !outcomeUnknown && !isRetryableOnNewLeader(err) || !n.canRetryElsewhere(ctx) {
		return results, err
	}
	if !n.lifecycle.tryBeginInflightCall() {
		return nil, job.ErrClosed
	}
	defer n.lifecycle.inflightCallsWG.Done()
	var all []command.Result
	for chunk := range splitBySize(items, maxForwardChunkBytes) {
		results, err := n.proposeViaLeader(ctx, chunk)
		rejection, _ := errors.AsType[*job.Error](err)
		switch {
		case err == nil:
			all = append(all, results...)
		case !outcomeUnknown && len(all) > 0 && job.KindOf(err) == job.Overloaded:
			// The outcome is known: the earlier pieces were committed, and the rest was not.
			return append(all, slices.Repeat([]command.Result{{Err: rejection}}, len(items)-len(all))...), nil
		case outcomeUnknown || len(all) > 0:
			return nil, fmt.Errorf("%w: %w", job.ErrOutcomeUnknown, err) // a part was recorded, or may have been
		default:
			return nil, err
		}
	}
	return all, nil
}

// proposeViaLeader has whoever leads record what one request to the leader can carry.
func (n *Node) proposeViaLeader(ctx context.Context, items []command.Item) (results []command.Result, err error) {
	var unknownErr error // of the last try that may have recorded them
	err = n.retryWithLeader(ctx, n.cfg.LeaderWaitTimeout, func(leader string) error {
		proposer.ClearAgentAssignments(items)
		if leader == n.cfg.ID {
			results, err = n.proposeLocal(ctx, items)
		} else {
			var index uint64
			if index, results, err = n.forwarder.Propose(ctx, items); err == nil {
				n.waitAppliedBestEffort(ctx, index)
			}
		}
		if canRetryUnknownOutcome(items, err) && ctx.Err() == nil {
			unknownErr = err
			return job.ErrNotLeader
		}
		return err
	})
	if err != nil && unknownErr != nil {
		err = unknownErr
	}
	return results, err
}

// canRetryUnknownOutcome reports whether err says that items may have been recorded, and they may be
// recorded again because each has a request id.
func canRetryUnknownOutcome(items []command.Item, err error) bool {
	return job.KindOf(err) == job.Unknown &&
		!slices.ContainsFunc(items, func(i command.Item) bool { return i.Request == nil })
}

// maxForwardChunkBytes bounds what of one call goes to the leader at once, in bytes: half of
// what Peers must be able to carry, because the encoding adds to it.
const maxForwardChunkBytes = 4 << 20

// splitBySize divides items into runs of at most so many bytes. One item that is larger is
// a piece of its own.
func splitBySize(items []command.Item, maxBytes int) iter.Seq[[]command.Item] {
	return func(yield func([]command.Item) bool) {
		start, size := 0, 0
		for i := range items {
			if items[i].Command == nil {
				continue // refused with its piece
			}
			n := items[i].MaxEncodedSize()
			if i > start && size+n > maxBytes {
				if !yield(items[start:i]) {
					return
				}
				start, size = i, 0
			}
			size += n
		}
		yield(items[start:])
	}
}

// proposeLocal records items when this node leads.
func (n *Node) proposeLocal(ctx context.Context, items []command.Item) ([]command.Result, error) {
	accepted, size, mergeResults, err := n.admission.filterAndReserveDisk(ctx.Value(leaderTermContextKey{}) != nil, items)
	if err != nil {
		return nil, err
	}
	defer n.admission.unmeasuredWrites.addFinished(size)
	propose := n.proposer.Propose
	if ctx.Value(backgroundContextKey{}) != nil {
		propose = n.proposer.ProposeBackground
	}
	results, err := propose(ctx, accepted)
	if err == nil && mergeResults != nil {
		results = mergeResults(results)
	}
	return results, err
}

// WithBackgroundPriority returns a context for proposals that must not crowd out clients and the scheduler. On
// the leader they share a small part of the proposer's queue, and wait while it is in use.
func WithBackgroundPriority(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundContextKey{}, true)
}

type backgroundContextKey struct{}

// leaderTermContextKey marks the contexts of a term of leadership.
type leaderTermContextKey struct{}

// canRetryElsewhere reports whether a call that failed here may be answered by another node, or by
// this one later.
func (n *Node) canRetryElsewhere(ctx context.Context) bool {
	return n.cfg.Peers != nil && ctx.Err() == nil && ctx.Value(leaderTermContextKey{}) == nil && !n.lifecycle.isClosed()
}

// isRetryableOnNewLeader reports whether err says that nothing was recorded because the node that was
// asked doesn't lead, is stopping, or was not reached.
func isRetryableOnNewLeader(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Kind == job.Unavailable &&
		(e.Code == job.ErrNotLeader.Code || e.Code == job.ErrClosed.Code || e.Code == codeUnreachable)
}

// codeUnreachable is the code with which Peers say that nothing reached the other node.
const codeUnreachable = "node_unreachable"

// Bounds of the pauses between two attempts while nothing else tells that another one
// makes sense.
const (
	minRetryBackoff = 5 * time.Millisecond
	maxRetryBackoff = 250 * time.Millisecond
)

// retryWithLeader calls try with the leader, again and again while it is refused, for up to
// wait; with zero, once at most. try is given this node's own id while it takes proposals.
func (n *Node) retryWithLeader(ctx context.Context, wait time.Duration, try func(leader string) error) error {
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	backoff := minRetryBackoff
	for {
		leader, changed := n.leaderTracker.current()
		err := error(job.ErrNotLeader)
		if n.activeLeaderTerm.Load() != 0 {
			leader = n.cfg.ID
		}
		if leader != "" && (leader != n.cfg.ID || n.activeLeaderTerm.Load() != 0) {
			if err = try(leader); !isRetryableOnNewLeader(err) {
				return err
			}
		}
		retryTimer := time.NewTimer(backoff)
		select {
		case <-changed:
			backoff = minRetryBackoff
		case <-retryTimer.C:
			backoff = min(2*backoff, maxRetryBackoff)
		case <-timeout.C:
			retryTimer.Stop()
			return err
		case <-ctx.Done():
			retryTimer.Stop()
			return context.Cause(ctx)
		case <-n.lifecycle.done:
			retryTimer.Stop()
			return job.ErrClosed
		}
		retryTimer.Stop()
		if n.lifecycle.isClosed() {
			return job.ErrClosed
		}
	}
}

// waitAppliedBestEffort waits until index is applied here. What was recorded stays recorded: it only
// makes the caller see it.
func (n *Node) waitAppliedBestEffort(ctx context.Context, index uint64) {
	if applied, _ := n.cfg.Machine.AppliedPosition(); applied >= index {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.LeaderWaitTimeout)
	defer cancel()
	defer context.AfterFunc(n.lifecycle.failureCtx, cancel)()
	if err := n.cfg.Machine.WaitApplied(ctx, index); err != nil {
		n.log.DebugContext(ctx, "this node has not applied yet what the leader has recorded", obs.LogIndex(index), obs.Err(err))
	}
}

// handleForwardedCalls records what another node has forwarded.
func (n *Node) handleForwardedCalls(ctx context.Context, _ string, body []byte) ([]byte, error) {
	calls, err := proposer.DecodeCalls(body, n.cfg.Version)
	if err != nil {
		return nil, err
	}
	if err := n.awaitLeaderReady(ctx); err != nil {
		return nil, err
	}
	var admitted int64
	callResults, err := n.proposer.ProposeForwarded(ctx, calls, func(items []command.Item) ([]command.Item, func([]command.Result) []command.Result, error) {
		accepted, size, mergeResults, err := n.admission.filterAndReserveDisk(false, items)
		admitted += size
		return accepted, mergeResults, err
	})
	n.admission.unmeasuredWrites.addFinished(admitted)
	if err != nil {
		return nil, err
	}
	return proposer.AppendCallResults(nil, n.applier.LastCommandIndex(), callResults)
}

// awaitLeaderReady waits while this node has been elected but doesn't take proposals yet,
// so that those who know it already need not come again.
func (n *Node) awaitLeaderReady(ctx context.Context) error {
	limit := time.NewTimer(n.cfg.LeaderWaitTimeout)
	defer limit.Stop()
	for {
		leader, changed := n.leaderTracker.current()
		switch {
		case n.activeLeaderTerm.Load() != 0:
			return nil
		case leader != n.cfg.ID || n.lifecycle.shutdownPhase.Load() != phaseServing:
			return n.lifecycle.closedOrNotLeaderError()
		}
		select {
		case <-changed:
		case <-limit.C:
			return job.ErrNotLeader
		case <-n.lifecycle.done:
			return job.ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
