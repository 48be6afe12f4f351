package scheduler

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// confirmQueue holds the responses that may be sent only if this node is still the leader.
//
// A leader can be deposed without knowing it, after a partition or a pause of its process. So lease
// renewals, welcomes, orders to drop attempts and rejections of results wait until a majority has
// confirmed the leadership, after the agent's message was read. Without a confirmation nothing is
// sent and the leases expire. A command that was committed in this term needs no confirmation.
//
// The queue is limited by what agents can send before a leader without a majority steps down.
type confirmQueue struct {
	waiting []func(now time.Duration, fx *effects)
	kick    chan struct{}
}

func newConfirmQueue() *confirmQueue { return &confirmQueue{kick: newKick()} }

// add arranges for f to be called under the mutex after the next confirmation.
func (cq *confirmQueue) add(f func(now time.Duration, fx *effects)) {
	cq.waiting = append(cq.waiting, f)
	kick(cq.kick)
}

// take removes and returns the waiting functions.
func (cq *confirmQueue) take() []func(now time.Duration, fx *effects) {
	waiting := cq.waiting
	cq.waiting = nil
	return waiting
}

// confirmInterval is the least time between two rounds, which gathers what comes meanwhile.
const confirmInterval = 10 * time.Millisecond

// confirmLoop requests one confirmation for each batch of waiting responses.
func (t *term) confirmLoop(ctx context.Context) error {
	refused := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.confirms.kick:
		}
		t.mu.Lock()
		waiting := t.confirms.take()
		t.mu.Unlock()
		for len(waiting) > 0 && t.s.cfg.Confirm != nil {
			err := t.s.cfg.Confirm(ctx, t.raftTerm)
			if ctx.Err() != nil {
				return nil //nolint:nilerr // the term is over
			}
			if err == nil {
				break
			}
			if !refused {
				refused = true
				t.log.WarnContext(ctx, "no majority confirms this leader; agents get no answer", obs.Count(len(waiting)), obs.Err(err))
			}
			if !ctxutil.Sleep(ctx, retryDelay) {
				return nil
			}
		}
		refused = false
		t.withLock(ctx, func(fx *effects) {
			now := t.clock.now()
			for _, f := range waiting {
				f(now, fx)
			}
		})
		if t.s.cfg.Confirm != nil && !ctxutil.Sleep(ctx, confirmInterval) {
			return nil
		}
	}
}
