package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// agentPool is the set of agents that a benchmark starts. The agents run inside the benchmark
// process, so that a job's submission and its execution are measured with the same clock.
type agentPool struct {
	bench *benchmark
	// connectedCount counts the agents that a node has accepted. lostConnections counts the
	// connections that closed unexpectedly.
	connectedCount, lostConnections atomic.Int64
	closing                         atomic.Bool
	mu                              sync.Mutex
	firstDisconnectErr              error

	stopAgents context.CancelFunc
	wg         sync.WaitGroup
	httpClient *http.Client
}

type agentPoolConfig struct {
	agentCount, slotsPerAgent int
	queue                     string
	// idPrefix is the prefix of the agents' IDs.
	idPrefix string
	// connectConcurrency is the number of agents that may be connecting at the same time.
	connectConcurrency int
}

// agentConnectStallTimeout is how long connectAgents waits for the next agent to connect before it
// gives up.
const agentConnectStallTimeout = 30 * time.Second

// connectAgents starts agents, distributes them round-robin across the nodes, and waits until every
// agent is connected. If an error occurs, it disconnects all the agents that it started.
func (b *benchmark) connectAgents(ctx context.Context, cfg agentPoolConfig) (*agentPool, error) {
	agentCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	p := &agentPool{bench: b, stopAgents: end, httpClient: &http.Client{Transport: &http.Transport{DialContext: b.cfg.Dial, MaxIdleConns: 1, TLSClientConfig: b.tlsConfig}}}
	err := p.connectAll(ctx, agentCtx, cfg)
	if err != nil {
		p.disconnectAll()
		return nil, err
	}
	return p, nil
}

func (p *agentPool) connectAll(ctx, agentCtx context.Context, cfg agentPoolConfig) error {
	failed := make(chan error, cfg.agentCount)
	semaphore := make(chan struct{}, cfg.connectConcurrency)
	progress := time.NewTimer(agentConnectStallTimeout)
	defer progress.Stop()
	wait := func(c chan<- struct{}) error {
		progress.Reset(agentConnectStallTimeout)
		select {
		case c <- struct{}{}:
			return nil
		case err := <-failed:
			return err
		case <-progress.C:
			return fmt.Errorf("no new agent has connected for %s (%d of %d connected)", agentConnectStallTimeout, p.connectedCount.Load(), cfg.agentCount)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for i := range cfg.agentCount {
		if err := wait(semaphore); err != nil {
			return err
		}
		a, err := p.newAgent(i, cfg, sync.OnceFunc(func() {
			p.connectedCount.Add(1)
			<-semaphore
		}))
		if err != nil {
			return err
		}
		p.wg.Go(func() {
			if err := a.Run(agentCtx); err != nil {
				failed <- err
			}
		})
	}
	for range cfg.connectConcurrency { // wait for the agents that are still connecting, by acquiring every slot of the semaphore
		if err := wait(semaphore); err != nil {
			return err
		}
	}
	return nil
}

func (p *agentPool) newAgent(i int, cfg agentPoolConfig, connected func()) (*agent.Agent, error) {
	b := p.bench
	token, group := b.cfg.Token, cfg.queue
	if b.cfg.AgentToken != "" {
		token, group = b.cfg.AgentToken, "" // a join token determines the group
	}
	a, err := agent.New(agent.Config{
		Addrs: []string{b.targetNodes[i%len(b.targetNodes)].baseURL}, Token: token, Insecure: b.cfg.Insecure,
		ID: fmt.Sprintf("%s-%05d", cfg.idPrefix, i+1), Name: fmt.Sprintf("%s-%05d", cfg.idPrefix, i+1), Group: group,
		Queues: []string{cfg.queue}, Slots: cfg.slotsPerAgent, DrainTimeout: 5 * time.Second, HTTP: p.httpClient, Log: b.cfg.Log,
		Hooks: agent.Hooks{
			Connected:    func(string) { connected() },
			Disconnected: func(_ string, err error) { p.onDisconnect(err) },
			Recorded: func(j *agent.RawJob, accepted bool) {
				if !accepted {
					b.counters.rejectedResults.Add(1)
					return
				}
				b.counters.recordedResults.Add(1)
				b.onResultRecorded(i, j)
			},
			Dropped: func(j *agent.RawJob) {
				b.counters.droppedResults.Add(1)
				b.onResultRecorded(i, j)
			},
		},
	})
	if err != nil {
		return nil, err
	}
	agent.Handle(a, JobType, func(ctx context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
		b.onJobStart(i, j.RawJob)
		return b.executeJob(ctx, j.RawJob), nil
	})
	return a, nil
}

// onDisconnect records a lost connection, unless the pool is shutting down.
func (p *agentPool) onDisconnect(err error) {
	if p.closing.Load() {
		return
	}
	p.lostConnections.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.firstDisconnectErr == nil {
		p.firstDisconnectErr = err
	}
}

// lostConnectionsError returns an error that describes the lost connections, or nil if there were
// none.
func (p *agentPool) lostConnectionsError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.firstDisconnectErr == nil {
		return nil
	}
	return fmt.Errorf("lost %d agent connections: %w", p.lostConnections.Load(), p.firstDisconnectErr)
}

// disconnectAll stops all agents and waits for them to exit.
func (p *agentPool) disconnectAll() {
	p.closing.Store(true)
	p.stopAgents()
	p.wg.Wait()
	p.httpClient.CloseIdleConnections()
}

// onJobStart records the start of a job's handler on agent i.
func (b *benchmark) onJobStart(i int, j *agent.RawJob) {
	now := b.elapsed()
	c := b.counters
	if j.Attempt > 1 {
		c.repeatedAttempts.Add(1)
		return
	}
	if due, ok := parsePayloadTimestamp(j.Payload); ok && b.measuredInterval.contains(due) {
		b.handlerStartLatency.add(i, now-due)
	}
}

// onResultRecorded is called when the cluster acknowledges a result from agent i or asks the agent
// to discard it.
func (b *benchmark) onResultRecorded(i int, j *agent.RawJob) {
	now := b.elapsed()
	c := b.counters
	c.lastResultOffsetNanos.Store(int64(now))
	if b.measuredInterval.contains(now) {
		c.measuredRecordedResults.Add(1)
	}
	if due, ok := parsePayloadTimestamp(j.Payload); ok && b.measuredInterval.contains(due) {
		b.resultLatency.add(i, now-due)
	}
	b.inflightLimiter.release(1)
}

// errJobsStalled means that jobs stopped finishing even though agents are connected.
var errJobsStalled = errors.New("the benchmark's jobs are not being executed")

// jobStallTimeout is how long the benchmark waits for the next result before it gives up.
const jobStallTimeout = 30 * time.Second

// waitForResults waits until every successfully submitted job has a result that the cluster has
// responded to.
//
// The cluster either records a result or tells the agent to discard it. A discarded result may
// leave its job unfinished. If any result was discarded, waitForResults therefore also waits until
// the queue has no unfinished jobs.
func (b *benchmark) waitForResults(ctx context.Context) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	last, since := int64(-1), time.Now()
	for {
		done, want := b.finishedJobCount(), b.counters.ackedJobs.Load()
		if done >= want {
			if b.counters.droppedResults.Load() == 0 {
				return nil
			}
			if remaining, _, err := b.countUnfinishedJobs(ctx); err != nil || remaining == 0 {
				return err
			}
		}
		switch {
		case done != last:
			last, since = done, time.Now()
		case time.Since(since) > jobStallTimeout:
			return fmt.Errorf("%w: %d of %d results recorded, none in the last %s", errJobsStalled, done, want, jobStallTimeout)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// finishedJobCount returns the number of results that the cluster has acknowledged, plus the number
// of results that the cluster told agents to discard.
func (b *benchmark) finishedJobCount() int64 {
	return b.counters.recordedResults.Load() + b.counters.droppedResults.Load()
}
