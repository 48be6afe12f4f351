//go:build linux

package chaos

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
)

// runFailovers kills the leader again and again, and nothing else.
func (ha *harness) runFailovers(ctx context.Context) error {
	for i := range ha.leaderKillCount {
		if !ctxutil.Sleep(ctx, 2*time.Second) {
			return context.Cause(ctx)
		}
		n, err := ha.waitForLeader(ctx)
		if err != nil {
			return err
		}
		ha.faultCounts["kill-leader"]++
		ha.recordLeaderKill()
		ha.killNode(n)
		ha.debugLog.write("killed", n.name)
		if !ctxutil.Sleep(ctx, 4*time.Second) {
			return context.Cause(ctx)
		}
		if err := ha.healAndCheckRecovery(ctx, "the death of the leader"); err != nil {
			return err
		}
		if (i+1)%10 == 0 {
			ha.logf("%d leaders killed", i+1)
		}
	}
	return nil
}

// reportFailoverTimes tells how long it took from the death of a leader until an agent began a
// job that the next one had given it.
func (ha *harness) reportFailoverTimes(events []job.Event, records []executionRecord) {
	if len(ha.leaderKills) == 0 {
		return
	}
	startTimes := map[attemptKey]int64{}
	for _, r := range records {
		k := attemptKey{r.Job, r.Fence}
		if at, ok := startTimes[k]; r.Phase == "begin" && (!ok || r.MonotonicNanos < at) {
			startTimes[k] = r.MonotonicNanos
		}
	}
	var took []time.Duration
	for i, k := range ha.leaderKills {
		until := int64(1<<63 - 1)
		if i+1 < len(ha.leaderKills) {
			until = ha.leaderKills[i+1].monotonicNanos
		}
		best := int64(0)
		for _, ev := range events {
			// The leader's clock is this machine's: what has a later time than the
			// death comes from the next one.
			if ev.Type != job.JobDispatched || !ev.Time.Time().After(k.wallTime.Add(2*time.Millisecond)) {
				continue
			}
			at, ok := startTimes[attemptKey{int64(ev.Job), uint64(ev.Fence)}]
			if ok && at > k.monotonicNanos && at < until && (best == 0 || at < best) {
				best = at
			}
			if best != 0 && ev.Time.Time().After(k.wallTime.Add(30*time.Second)) {
				break
			}
		}
		if best != 0 {
			took = append(took, time.Duration(best-k.monotonicNanos))
		}
	}
	p50, p99 := medianAndP99(took)
	ha.logf("leader killed → an agent begins what the next one dispatched: p50 %s, p99 %s over %d of %d kills", p50, p99, len(took), len(ha.leaderKills))
	if ha.mode == "failover" && (p50 > 1500*time.Millisecond || p99 > 3*time.Second) {
		ha.logf("SLOWER than the goal of 1.5 s and 3 s")
	}
}
