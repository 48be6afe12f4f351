//go:build linux

package chaos

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

func newAgentWorkloads(load *jobWorkload, workers []*agentProcess, f *violationLog) agentWorkloads {
	var agents []string
	for _, w := range workers {
		agents = append(agents, w.config.ID)
	}
	h := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8, DialContext: (&net.Dialer{Timeout: 2 * time.Second}).DialContext}}
	return agentWorkloads{
		calls:   &callWorkload{jobs: load, http: h, agents: agents},
		outputs: &outputWorkload{jobs: load, violations: f},
		twins:   &twinWorkload{jobs: load, agents: agents, perWriterCounters: map[[2]string]*counterBounds{}, sharedCounters: map[[2]string]*counterBounds{}},
	}
}

// startAgentWorkloads has agents called, followed and told what to be until ctx ends. Streams are read until
// watching ends.
func (e *harness) startAgentWorkloads(ctx, streamCtx context.Context, all *sync.WaitGroup) {
	for workerID := range uint64(5) {
		all.Go(func() { e.calls.run(ctx, e.seed, workerID) })
	}
	for workerID := range uint64(3) {
		all.Go(func() { e.twins.run(ctx, e.seed, workerID) })
	}
	all.Go(func() { e.outputs.submit(ctx, streamCtx, e.seed) })
}

// streamTimeout is how long streams may take to end after their jobs.
const streamTimeout = 30 * time.Second

// settleAgentWorkloads waits until all streams have ended, and all agents are as desired.
func (e *harness) settleAgentWorkloads(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		e.outputs.streamReaders.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(streamTimeout): // whoever still reads says so when it is ended
	case <-ctx.Done():
	}
	if e.mode == "failover" {
		return
	}
	if err := e.changeTwinWhileOffline(ctx); err != nil {
		e.violations.add(19, "%v", err)
		return
	}
	e.settleTwins(ctx)
}

// checkAgentWorkloads looks at what came of calls, streams and twins.
func (e *harness) checkAgentWorkloads(ctx context.Context) {
	if e.mode == "failover" {
		return
	}
	activity, err := e.readActivity()
	if err != nil {
		e.violations.add(17, "%v", err)
		return
	}
	live := map[int]bool{}
	for _, w := range e.agents {
		live[w.process().pid()] = true
	}
	answers := checkCalls(e.calls.calls, activity, live, e.violations)
	e.logf("%d calls with %d answers; %d streams, %d KiB read and %d KiB missing", len(e.calls.calls), answers, e.outputs.streams, e.outputs.bytesRead>>10, e.outputs.bytesMissing>>10)
	e.checkTwins(ctx, activity)
}
