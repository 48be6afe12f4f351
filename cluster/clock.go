package cluster

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/wallclock"
)

const (
	// methodTime is the RPC that returns a node's vote on the time, in Unix milliseconds.
	methodTime        = "cluster.time"
	clockSyncInterval = 2 * time.Second
	// clockSyncTimeout also bounds the error of a measurement.
	clockSyncTimeout = wallclock.Tolerance / 2
)

func (n *Node) serveTime(context.Context, string, struct{}) (int64, error) {
	return n.cfg.Clock.Local.Now().UnixMilli(), nil
}

// runClockSync keeps Config.Clock in step with the other nodes until ctx is done.
func (n *Node) runClockSync(ctx context.Context, r *raft.Raft) {
	var previous time.Duration
	for {
		n.syncClock(ctx, r)
		skew := n.cfg.Clock.Skew()
		if skew != 0 && previous == 0 {
			n.log.WarnContext(ctx, "ignoring the system clock, because it jumped or differs from the other nodes' clocks", slog.Duration("skew", skew))
		}
		previous = skew
		if !ctxutil.Sleep(ctx, clockSyncInterval) {
			return
		}
	}
}

// syncClock sets Config.Clock to a time on which a majority of this node and the voters agree. Without
// such a majority, the clock continues from the last agreed time.
func (n *Node) syncClock(ctx context.Context, r *raft.Raft) {
	others := slices.DeleteFunc(membership.RaftServers(r), func(s api.Server) bool {
		return n.cfg.Peers == nil || !s.Voter || s.ID == n.cfg.ID
	})
	ctx, cancel := context.WithTimeout(ctx, clockSyncTimeout)
	defer cancel()
	votes := make(chan *wallclock.Reading, len(others)+1)
	votes <- new(wallclock.ReadingOf(n.cfg.Clock.Local.Now()))
	for _, s := range others {
		go func() { votes <- n.fetchTime(ctx, s.ID) }()
	}
	var readings []wallclock.Reading
	for range cap(votes) {
		if vote := <-votes; vote != nil {
			readings = append(readings, *vote)
		}
		if agreed, ok := wallclock.Majority(readings, cap(votes)/2+1); ok {
			n.cfg.Clock.Set(agreed)
			return
		}
	}
}

// fetchTime returns another node's vote, or nil if it does not arrive in time.
func (n *Node) fetchTime(ctx context.Context, id string) *wallclock.Reading {
	start := time.Now()
	millis, err := peers.CallJSON[int64](ctx, n.cfg.Peers, id, methodTime, struct{}{})
	if err != nil || time.Since(start) > clockSyncTimeout { // this process may have been suspended
		return nil
	}
	return new(wallclock.ReadingOf(time.UnixMilli(millis)))
}
