//go:build linux

package chaos

import (
	"context"
	"net/http"
	"sync"
	"time"
)

func newAgentWorkloads(load *jobWorkload, workers []*agentProcess, l *violationLog) agentWorkloads {
	var agents []string
	for _, p := range workers {
		agents = append(agents, p.config.ID)
	}
	h := newHTTPClient(&http.Transport{MaxIdleConnsPerHost: 8})
	return agentWorkloads{
		callWorkload:         &callWorkload{jobWorkload: load, http: h, agentIDs: agents},
		outputWorkload:       &outputWorkload{jobWorkload: load, violations: l},
		storedOutputWorkload: &storedOutputWorkload{jobWorkload: load, violations: l},
		twinWorkload:         &twinWorkload{jobWorkload: load, agentIDs: agents, perWriterCounters: map[[2]string]*counterBounds{}, sharedCounters: map[[2]string]*counterBounds{}},
	}
}

// startAgentWorkloads runs the call, output and twin workloads until ctx ends. Streams are read
// until streamCtx ends.
func (ha *harness) startAgentWorkloads(ctx, streamCtx context.Context, all *sync.WaitGroup) {
	for workerID := range uint64(5) {
		all.Go(func() { ha.callWorkload.run(ctx, ha.seed, workerID) })
	}
	for workerID := range uint64(3) {
		all.Go(func() { ha.twinWorkload.run(ctx, ha.seed, workerID) })
	}
	all.Go(func() { ha.outputWorkload.submitAndFollowLoop(ctx, streamCtx, ha.seed) })
	all.Go(func() { ha.storedOutputWorkload.submitAndFollowLoop(ctx, streamCtx, ha.seed) })
}

// streamEndTimeout is how long an output stream may stay open after its job has finished.
const streamEndTimeout = 30 * time.Second

// settleAgentWorkloads waits until all output streams have ended and every agent has applied its
// desired state.
func (ha *harness) settleAgentWorkloads(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		ha.outputWorkload.streamReaderWG.Wait()
		ha.storedOutputWorkload.liveReaderWG.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(streamEndTimeout): // stop waiting; a stream that is still open becomes a violation when its reader is cancelled
	case <-ctx.Done():
	}
	if ha.mode == "failover" {
		return
	}
	if err := ha.changeTwinWhileOffline(ctx); err != nil {
		ha.violations.add(19, "%v", err)
		return
	}
	ha.settleTwins(ctx)
}

// checkAgentWorkloads checks the results of the call, stored output and twin workloads, and logs statistics.
func (ha *harness) checkAgentWorkloads(ctx context.Context) {
	if ha.mode == "failover" {
		return
	}
	activity, err := ha.readActivity()
	if err != nil {
		ha.violations.add(17, "%v", err)
		return
	}
	live := map[int]bool{}
	for _, p := range ha.agents {
		live[p.process().PID()] = true
	}
	answers := checkCalls(ha.callWorkload.callRecords, activity, live, ha.violations)
	ha.logf("%d calls with %d replies; %d streams, %d KiB read and %d KiB missing", len(ha.callWorkload.callRecords), answers, ha.outputWorkload.finishedStreamCount, ha.outputWorkload.bytesRead>>10, ha.outputWorkload.bytesMissing>>10)
	ha.checkStoredOutputs(ctx)
	ha.checkTwins(ctx, activity)
}
