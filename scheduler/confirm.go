package scheduler

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// A leader may have been deposed without knowing it: cut off from the others, or
// stopped for a while with messages waiting in its sockets. What an agent builds upon is
// therefore said only when a majority has confirmed this node, after the agent's message
// was read: that the lease is renewed, that the agent is registered, that it does not
// own what it has, that its result is refused. A leader that gets no confirmation says
// nothing, and leases end as they should. What the log has recorded in this term needs
// none: its commitment was one.

// confirmInterval is the least time between two rounds, which gathers what comes meanwhile.
const confirmInterval = 10 * time.Millisecond

// confirmations are what may be said only if this node still leads.
type confirmations struct {
	unconfirmed []func(now time.Duration, fx *effects)
	confirmKick chan struct{} // see kick
}

// whenConfirmed has f called, under the mutex, once it is certain that this node still
// led after now. What waits is bounded by what agents say until a leader without a
// majority is deposed.
func (t *term) whenConfirmed(f func(now time.Duration, fx *effects)) {
	t.unconfirmed = append(t.unconfirmed, f)
	kick(t.confirmKick)
}

// confirmLoop asks once for all that waits.
func (t *term) confirmLoop(ctx context.Context) error {
	refused := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.confirmKick:
		}
		t.mu.Lock()
		waiting := t.unconfirmed
		t.unconfirmed = nil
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
			if !leader.Sleep(ctx, retryDelay) {
				return nil
			}
		}
		refused = false
		t.withLock(ctx, func(fx *effects) {
			now := t.now()
			for _, f := range waiting {
				f(now, fx)
			}
		})
		if t.s.cfg.Confirm != nil && !leader.Sleep(ctx, confirmInterval) {
			return nil
		}
	}
}
