package scheduler

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// leaderConfirmQueue holds responses to agents until a quorum confirms that this node is still the
// leader.
//
// After a network partition or a process pause, a leader may not know that it has been replaced.
// Such a node must not renew leases, welcome agents, tell agents to drop attempts, or reject
// results. These responses therefore wait in the queue. The quorum check must start after the
// agent's message was read. If the check fails, no response is sent and the agents' leases expire.
//
// A response does not have to wait if it results from a command that was committed in this term.
//
// The queue has no size limit. It stays small because a leader without a quorum soon steps down.
type leaderConfirmQueue struct {
	callbacks []func(now time.Duration, fx *deferredEffects)
	wakeup    chan struct{}
}

func newConfirmQueue() *leaderConfirmQueue { return &leaderConfirmQueue{wakeup: newWakeChannel()} }

// afterConfirmation arranges for f to be called under the mutex after the next confirmation.
func (cq *leaderConfirmQueue) afterConfirmation(f func(now time.Duration, fx *deferredEffects)) {
	cq.callbacks = append(cq.callbacks, f)
	chanutil.Notify(cq.wakeup)
}

// takeCallbacks removes and returns the queued callbacks.
func (cq *leaderConfirmQueue) takeCallbacks() []func(now time.Duration, fx *deferredEffects) {
	waiting := cq.callbacks
	cq.callbacks = nil
	return waiting
}

// leaderConfirmInterval is the minimum time between confirmations. Responses that are queued during
// this time share the next confirmation.
const leaderConfirmInterval = 10 * time.Millisecond

// confirmLeadershipLoop confirms this node's leadership for the callbacks that are waiting in
// leaderConfirmQueue. One confirmation serves all the callbacks that were queued before it was
// requested.
func (t *leaderTerm) confirmLeadershipLoop(ctx context.Context) {
	for chanutil.Wait(ctx, t.leaderConfirmQueue.wakeup) {
		t.mu.Lock()
		waiting := t.leaderConfirmQueue.takeCallbacks()
		t.mu.Unlock()
		if !t.awaitConfirmation(ctx, len(waiting)) {
			return
		}

		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
			now := t.clock.now()
			for _, f := range waiting {
				f(now, fx)
			}
		})

		if t.scheduler.cfg.ConfirmLeadership != nil && !ctxutil.Sleep(ctx, leaderConfirmInterval) {
			return
		}
	}
}

// awaitConfirmation retries until a quorum confirms this node's leadership, unless no responses are waiting. It
// returns false if ctx is done.
func (t *leaderTerm) awaitConfirmation(ctx context.Context, responses int) bool {
	confirm := t.scheduler.cfg.ConfirmLeadership
	if responses == 0 || confirm == nil {
		return true
	}

	hasWarned := false
	for {
		err := confirm(ctx, t.raftTerm)
		if ctx.Err() != nil {
			return false
		}
		if err == nil {
			return true
		}

		if !hasWarned {
			hasWarned = true
			t.log.WarnContext(ctx, "cannot confirm leadership with a quorum; withholding responses to agents",
				obs.Count(responses), obs.Err(err))
		}
		if !ctxutil.Sleep(ctx, transientErrorRetryDelay) {
			return false
		}
	}
}
