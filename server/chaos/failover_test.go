//go:build linux

package chaos

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// runFailovers kills the leader repeatedly and injects no other faults.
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
		if err := ha.healAndCheckRecovery(ctx, "killing the leader"); err != nil {
			return err
		}
		if (i+1)%10 == 0 {
			ha.logf("%d leaders killed", i+1)
		}
	}
	return nil
}

// reportFailoverTimes logs the time from killing a leader until an agent starts a job that the next
// leader dispatched.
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
			// All nodes use this machine's clock, so events with a timestamp after the kill come
			// from the next leader.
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
	ha.logf("time from killing the leader to the next job start: p50 %s, p99 %s over %d of %d kills", p50, p99, len(took), len(ha.leaderKills))
	if ha.mode == "failover" && (p50 > 1500*time.Millisecond || p99 > 3*time.Second) {
		ha.logf("SLOWER than the target of 1.5 s (p50) and 3 s (p99)")
	}
}
