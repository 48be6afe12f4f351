package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/wallclock"
)

const (
	// methodTime is the RPC that returns a node's vote on the time.
	methodTime        = "cluster.time"
	clockSyncInterval = 2 * time.Second
	// clockSyncTimeout also bounds the error of a measurement.
	clockSyncTimeout = wallclock.Tolerance / 2
)

func (n *Node) serveTime(context.Context, string, struct{}) (time.Time, error) {
	return n.cfg.Clock.Local.Now(), nil
}

// runClockSync keeps Config.Clock in step with the other nodes until ctx is done.
func (n *Node) runClockSync(ctx context.Context) {
	var previous time.Duration
	for {
		n.syncClock(ctx)
		skew := n.cfg.Clock.Skew()
		if skew != 0 && previous == 0 {
			n.log.WarnContext(ctx, "ignoring the system clock, because it jumped or differs from the other nodes' clocks",
				slog.Duration("skew", skew))
		}
		previous = skew
		if !ctxutil.Sleep(ctx, clockSyncInterval) {
			return
		}
	}
}

// syncClock sets Config.Clock to a time on which a majority of this node and the voters agree. Without
// such a majority, the clock continues from the last agreed time.
func (n *Node) syncClock(ctx context.Context) {
	var others []string
	if n.cfg.Peers != nil {
		others = n.withoutSelf(n.voterIDs())
	}

	start := time.Now()
	readings := []wallclock.Reading{wallclock.ReadingOf(n.cfg.Clock.Local.Now())}
	if len(others) == 0 {
		n.cfg.Clock.Set(readings[0])
	}

	quorum := (len(others)+1)/2 + 1
	for vote := range callEach[time.Time](ctx, n, clockSyncTimeout, others, methodTime, nil) {
		if vote.err == nil && time.Since(start) <= clockSyncTimeout { // this process may have been suspended
			readings = append(readings, wallclock.ReadingOf(vote.value))
		}
		if agreed, ok := wallclock.Majority(readings, quorum); ok {
			n.cfg.Clock.Set(agreed)
			return
		}
	}
}
