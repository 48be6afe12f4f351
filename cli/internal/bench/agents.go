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

// agentPool are those of a measurement. They run in this process, so that one clock
// measures both ends of a job.
type agentPool struct {
	bench *benchmark
	// connectedCount counts the agents that a node has accepted. lostConnections counts the connections that
	// ended unexpectedly.
	connectedCount, lostConnections atomic.Int64
	closing                         atomic.Bool
	mu                              sync.Mutex
	firstDisconnectErr              error

	stopAgents context.CancelFunc
	wg         sync.WaitGroup
	httpClient *http.Client
}

// agentPoolConfig says which agents to connect.
type agentPoolConfig struct {
	agentCount, slotsPerAgent int
	queue                     string
	// idPrefix begins the ids of the agents.
	idPrefix string
	// connectConcurrency is how many connect at the same time.
	connectConcurrency int
}

// agentConnectStallTimeout bounds the time in which no further agent gets connected.
const agentConnectStallTimeout = 30 * time.Second

// connectAgents connects agents, to the nodes in turn, and returns when all are connected.
// After an error none is.
func (b *benchmark) connectAgents(ctx context.Context, cfg agentPoolConfig) (*agentPool, error) {
	agentCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	p := &agentPool{bench: b, stopAgents: end, httpClient: &http.Client{Transport: &http.Transport{MaxIdleConns: 1, TLSClientConfig: b.tlsConfig}}}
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
			return fmt.Errorf("no further agent was connected for %s, with %d of %d connected", agentConnectStallTimeout, p.connectedCount.Load(), cfg.agentCount)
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
	for range cfg.connectConcurrency { // until all have left room
		if err := wait(semaphore); err != nil {
			return err
		}
	}
	return nil
}

func (p *agentPool) newAgent(i int, cfg agentPoolConfig, connected func()) (*agent.Agent, error) {
	b := p.bench
	a, err := agent.New(agent.Config{
		Addrs: []string{b.targetNodes[i%len(b.targetNodes)].baseURL}, Token: b.cfg.Token, Insecure: b.cfg.Insecure,
		ID: fmt.Sprintf("%s-%05d", cfg.idPrefix, i+1), Name: fmt.Sprintf("%s-%05d", cfg.idPrefix, i+1), Group: cfg.queue,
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
	agent.Handle(a, JobType, func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
		b.onJobStart(i, j.RawJob)
		return nil, nil
	})
	return a, nil
}

// onDisconnect counts a connection that ended.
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

// lostConnectionsError is why connections were lost; nil when none was.
func (p *agentPool) lostConnectionsError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.firstDisconnectErr == nil {
		return nil
	}
	return fmt.Errorf("%d connections of agents were lost: %w", p.lostConnections.Load(), p.firstDisconnectErr)
}

// disconnectAll ends all agents, and waits until they have left.
func (p *agentPool) disconnectAll() {
	p.closing.Store(true)
	p.stopAgents()
	p.wg.Wait()
	p.httpClient.CloseIdleConnections()
}

// onJobStart is called by the handler of each job.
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

// onResultRecorded is called when the cluster has recorded a result, as far as the agent can know.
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

// errJobsStalled means that jobs are not executed although somebody could.
var errJobsStalled = errors.New("the cluster has jobs of this measurement that are not executed")

// jobStallTimeout is for how long nothing may be recorded.
const jobStallTimeout = 30 * time.Second

// waitForResults waits until everything that was acknowledged is recorded. When agents were not
// told of every result, the cluster is asked.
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
			return fmt.Errorf("%w: %d of %d are recorded, and none in the last %s", errJobsStalled, done, want, jobStallTimeout)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// finishedJobCount is how many results are recorded, as far as is known here.
func (b *benchmark) finishedJobCount() int64 {
	return b.counters.recordedResults.Load() + b.counters.droppedResults.Load()
}
