package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/proposer"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Propose commits items in order and returns one result per item. The items go into a single log
// entry unless they exceed the entry limits. Propose takes ownership of the items, even if it
// returns an error.
//
// Propose works on any node. A follower forwards the call to the leader. The follower then waits
// until it has applied the commands itself, unless ctx is cancelled first. If no leader is
// available, Propose waits for up to Config.LeaderWaitTimeout.
//
// A leader failure can leave the outcome unknown. In that case, Propose retries the call only if
// every item has a request ID. The state machine uses these IDs to detect duplicates.
//
// The error shows whether anything was committed:
//   - job.ErrNotLeader, job.ErrClosed or context.Cause(ctx): nothing was committed.
//   - job.ErrOutcomeUnknown: some or all items may have been committed.
//   - Any other *job.Error: the whole call was rejected.
//
// If an individual command is rejected, the rejection is reported in that command's Result.
func (n *Node) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	// Try the local proposer first. On the leader, that is normally all that is needed.
	results, err := n.proposeLocal(ctx, fromClient, items)
	outcomeUnknown := canRetryUnknownOutcome(items, err)
	isRetryable := outcomeUnknown || isRetryableOnNewLeader(err)
	if !isRetryable || !n.canRetryElsewhere(ctx) {
		return results, err
	}

	if !n.lifecycle.tryBeginInflightCall() {
		if outcomeUnknown {
			return nil, err // job.ErrClosed would promise that nothing was committed
		}
		return nil, job.ErrClosed
	}
	defer n.lifecycle.inflightCallsWG.Done()

	// Send the items to the leader in chunks that each fit into one request.
	var committed []command.Result
	for len(committed) < len(items) {
		rest := items[len(committed):]
		count, _ := proposer.PrefixWithin(rest, maxForwardChunkBytes)
		chunkResults, err := n.proposeViaLeader(ctx, rest[:count])
		rejection, _ := errors.AsType[*job.Error](err)
		switch {
		case err == nil:
			committed = append(committed, chunkResults...)
		case !outcomeUnknown && len(committed) > 0 && job.KindOf(err) == job.Overloaded:
			// The leader rejected this chunk because it is overloaded, but the earlier chunks were
			// committed. The outcome of every item is known, so return the earlier results and mark
			// the remaining items as rejected.
			return append(committed, slices.Repeat([]command.Result{{Err: rejection}}, len(rest))...), nil
		case outcomeUnknown || len(committed) > 0:
			return nil, fmt.Errorf("%w: %w", job.ErrOutcomeUnknown, err) // some items may already have been committed
		default:
			return nil, err
		}
	}
	return committed, nil
}

// ProposeInTerm is Propose for the leader's services. The call is never forwarded or retried, so with
// the context of Config.OnLeadership, it is committed in that term or not at all.
func (n *Node) ProposeInTerm(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	return n.proposeLocal(ctx, fromService, items)
}

// ProposeBackground is ProposeInTerm for work that must not delay clients or the scheduler. All
// background proposals share a small part of the proposer's queue, and wait while that part is full.
func (n *Node) ProposeBackground(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	return n.proposeLocal(ctx, fromBackgroundService, items)
}

// origin is the source of a proposal. It selects the admission rules and the priority.
type origin int

const (
	fromClient origin = iota
	fromService
	fromBackgroundService
)

// proposeViaLeader proposes items through the current leader. The items must fit into one request.
func (n *Node) proposeViaLeader(ctx context.Context, items []command.Item) (results []command.Result, err error) {
	var unknownErr error // the error from the most recent attempt that may or may not have been committed
	err = n.retryWithLeader(ctx, n.cfg.LeaderWaitTimeout, func(leader string) error {
		// An earlier try may have attached decisions that were valid only for its own log entry.
		proposer.ClearPrepared(items)
		if leader == n.cfg.ID {
			results, err = n.proposeLocal(ctx, fromClient, items)
		} else {
			var index uint64
			index, results, err = n.forwarder.Propose(ctx, items)
			if err == nil {
				n.waitAppliedBestEffort(ctx, index)
			}
		}

		if canRetryUnknownOutcome(items, err) && ctx.Err() == nil {
			unknownErr = err
			return job.ErrNotLeader // makes retryWithLeader try again
		}
		return err
	})

	// A retry that fails cleanly does not prove that the earlier try was not committed.
	if err != nil && unknownErr != nil {
		err = unknownErr
	}
	return results, err
}

// canRetryUnknownOutcome reports whether a call with an unknown outcome can safely be proposed
// again. It returns true if err is an unknown outcome and every item has a request ID.
func canRetryUnknownOutcome(items []command.Item, err error) bool {
	return job.KindOf(err) == job.Unknown &&
		!slices.ContainsFunc(items, func(i command.Item) bool { return i.Request == nil })
}

// maxForwardChunkBytes is the maximum total size of the items that Propose forwards to the leader
// in one chunk. Peers must support messages of twice this size, which leaves space for encoding
// overhead.
const maxForwardChunkBytes = 4 << 20

// proposeLocal applies admission control and passes items to this node's proposer. It fails unless
// this node is the leader.
func (n *Node) proposeLocal(ctx context.Context, from origin, items []command.Item) ([]command.Result, error) {
	accepted, size, mergeResults, err := n.admission.filterAndReserveDisk(from != fromClient, items)
	if err != nil {
		return nil, err
	}
	defer n.admission.unmeasuredWrites.addFinished(size)

	propose := n.proposer.Propose
	if from == fromBackgroundService {
		propose = n.proposer.ProposeBackground
	}
	results, err := propose(ctx, accepted)
	if err == nil && mergeResults != nil {
		results = mergeResults(results)
	}
	return results, err
}

// canRetryElsewhere reports whether a call that failed on this node may be forwarded to the current
// or next leader. The result is false if the node is standalone or closed, or if ctx is done.
func (n *Node) canRetryElsewhere(ctx context.Context) bool {
	return n.cfg.Peers != nil && ctx.Err() == nil && !n.lifecycle.isClosed()
}

// isRetryableOnNewLeader reports whether err means that nothing was committed because the target
// node was not the leader, was stopping or was unreachable.
func isRetryableOnNewLeader(err error) bool {
	return job.KindOf(err) == job.Unavailable && model.HasErrorCode(err, job.ErrNotLeader.Code, job.ErrClosed.Code, codeUnreachable)
}

// codeUnreachable is the error code that Peers returns if a request did not reach the other node.
const codeUnreachable = "node_unreachable"

// The shortest and longest delay between retries in retryWithLeader. A leader change triggers a
// retry immediately.
const (
	minRetryBackoff = 5 * time.Millisecond
	maxRetryBackoff = 250 * time.Millisecond
)

// retryWithLeader calls the "try" function with the leader's ID. It retries for up to the given
// duration in two cases:
//   - No leader is known.
//   - The function returns an error for which isRetryableOnNewLeader is true.
//
// If this node has just won the election, retryWithLeader first waits until the node accepts
// proposals.
func (n *Node) retryWithLeader(ctx context.Context, wait time.Duration, try func(leader string) error) error {
	timeout := time.NewTimer(wait)
	defer timeout.Stop()

	backoff := minRetryBackoff
	for {
		leader, changed := n.leaderTracker.current()
		err := error(job.ErrNotLeader) // returned on a timeout if there was no leader to try
		if n.activeLeaderTerm.Load() != 0 {
			leader = n.cfg.ID
		}
		mayAcceptProposals := leader != "" && (leader != n.cfg.ID || n.activeLeaderTerm.Load() != 0)
		if mayAcceptProposals {
			err = try(leader)
			if !isRetryableOnNewLeader(err) {
				return err
			}
		}

		select {
		case <-changed:
			backoff = minRetryBackoff
		case <-time.After(backoff):
			backoff = min(2*backoff, maxRetryBackoff)
		case <-timeout.C:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.lifecycle.done:
			return job.ErrClosed
		}
		if n.lifecycle.isClosed() {
			return job.ErrClosed
		}
	}
}

// waitAppliedBestEffort waits until this node has applied index, so that the caller can read its
// own write. Failures are ignored, because the write is already committed.
func (n *Node) waitAppliedBestEffort(ctx context.Context, index uint64) {
	if applied, _ := n.cfg.Machine.AppliedPosition(); applied >= index {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, n.cfg.LeaderWaitTimeout)
	defer cancel()
	defer context.AfterFunc(n.lifecycle.failureCtx, cancel)()
	if err := n.cfg.Machine.WaitApplied(ctx, index); err != nil {
		n.log.DebugContext(ctx, "stopped waiting for a committed entry to be applied locally", obs.LogIndex(index), obs.Err(err))
	}
}

// handleForwardedCalls proposes the calls that a follower has forwarded.
func (n *Node) handleForwardedCalls(ctx context.Context, _ string, body []byte) ([]byte, error) {
	if err := n.awaitLeaderReady(ctx); err != nil {
		return nil, err
	}

	var admitted int64
	defer func() { n.admission.unmeasuredWrites.addFinished(admitted) }()
	admit := func(items []command.Item) ([]command.Item, func([]command.Result) []command.Result, error) {
		const isService = false
		accepted, size, mergeResults, err := n.admission.filterAndReserveDisk(isService, items)
		admitted += size
		return accepted, mergeResults, err
	}
	return n.proposer.ServeForwarded(ctx, body, admit, n.applier.LastCommandIndex)
}

// awaitLeaderReady blocks during the short time in which this node has won an election but does not
// accept proposals yet. Followers may already send requests to the new leader during that time.
// Without the wait, those requests would fail and need a retry.
func (n *Node) awaitLeaderReady(ctx context.Context) error {
	timeout := time.NewTimer(n.cfg.LeaderWaitTimeout)
	defer timeout.Stop()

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
		case <-timeout.C:
			return job.ErrNotLeader
		case <-n.lifecycle.done:
			return job.ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
