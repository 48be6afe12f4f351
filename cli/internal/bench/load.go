package bench

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	// A payload is a JSON string that starts with its due time, in nanoseconds since benchmark.epoch.
	timestampDigits = 16
	// MinPayloadBytes is the size of a payload that holds only its due time.
	MinPayloadBytes = timestampDigits + 2 // the two quotes
	// concurrentConnects is the number of agents that connect at the same time.
	concurrentConnects = 64
)

// submit sends jobs until ctx is done or Config.Jobs have been sent. It then waits for the requests
// in flight, until requests is done.
func (b *benchmark) submit(ctx, requests context.Context) error {
	clients := make([]*client.Client, b.Connections) // a shared client would combine the submitters' requests
	for i := range clients {
		cfg := b.Client
		cfg.Addrs = b.addrsFor(i)
		var err error
		clients[i], err = client.New(cfg)
		if err != nil {
			return err
		}
	}

	return b.driver.Run(ctx, func(_ context.Context, r workload.Request) error {
		err := b.send(requests, clients[r.Caller], r.Jobs, r.Due)
		b.ackLatency.Add(time.Since(r.Due))
		return err
	})
}

// addrsFor returns the nodes' addresses in the order in which submitter or agent i tries them.
func (b *benchmark) addrsFor(i int) []string {
	addrs := b.client.Addrs()
	i %= len(addrs)
	return slices.Concat(addrs[i:], addrs[:i])
}

func (b *benchmark) send(ctx context.Context, c *client.Client, count int64, due time.Time) error {
	content := workload.New(rand.Uint64())
	jobs := make([]api.Submission, count)
	for i := range jobs {
		payload := job.JSON(content.NumberedJSON(int(b.PayloadBytes), timestampDigits, int64(due.Sub(b.epoch))))
		jobs[i] = api.Submission{Type: jobType, Queue: b.queue, Payload: payload, Retention: b.retention()}
		if b.Keys {
			jobs[i].IdempotencyKey = content.Key()
		}
	}

	if b.Batch == 1 {
		_, err := c.Submit(ctx, jobs[0])
		return err
	}

	_, err := c.SubmitBatch(ctx, jobs, client.BatchOptions{})
	return err
}

// connectAgents starts agents and waits until they are connected. They run until lifetime is done.
func (b *benchmark) connectAgents(ctx, lifetime context.Context, count, slots int) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentConnects)
	for i := 0; i < count && groupCtx.Err() == nil; i++ {
		group.Go(func() error { return b.connectAgent(groupCtx, lifetime, i, slots) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func (b *benchmark) connectAgent(ctx, lifetime context.Context, i, slots int) error {
	id := fmt.Sprintf("%s-%05d", b.queue, i+1)
	outcome := make(chan error, 2) // one for the first connection, and one for the end of Run
	connected := sync.OnceFunc(func() {
		b.connectedAgents.Add(1)
		outcome <- nil
	})

	benchAgent, err := agent.New(agent.Config{
		Addrs:             b.addrsFor(i)[:1],
		Token:             b.Client.Token,
		TokenFile:         b.Client.TokenFile,
		Insecure:          b.Client.Insecure,
		HTTP:              b.http,
		Namespace:         b.Client.Namespace,
		ID:                id,
		Name:              id,
		Group:             b.queue,
		Queues:            []string{b.queue},
		Slots:             slots,
		IgnoreEnvironment: true,
		DrainTimeout:      5 * time.Second,
		Log:               slog.New(slog.DiscardHandler),
		Hooks: agent.Hooks{
			Connected:    func(string) { connected() },
			Disconnected: func(string, error) { b.lostConnections.Add(1) },
			// If an attempt is dropped, its result was usually recorded before the agent reconnected, so count it too.
			Dropped: b.countResult,
			Recorded: func(j *agent.RawJob, accepted bool) {
				if accepted {
					b.countResult(j)
				}
			},
		},
	})
	if err != nil {
		return err
	}

	agent.Handle(benchAgent, jobType, b.handle)
	b.background.Go(func() { outcome <- benchAgent.Run(lifetime) })

	select {
	case err := <-outcome:
		return err
	case <-time.After(stallTimeout):
		return fmt.Errorf("agent %d did not connect within %s; check the node's log, and the limits on open files and ports",
			i+1, stallTimeout)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (b *benchmark) handle(ctx context.Context, j *agent.Job[job.JSON]) (result job.JSON, _ error) {
	b.startLatency.Add(b.age(j.RawJob))

	content := workload.New(rand.Uint64())
	for range b.LogLines {
		j.LogLine("info", content.LogLine())
	}
	if b.Progress {
		j.Progress(50, "processing")
	}

	if b.Work > 0 && !b.stopped.Load() { // the remaining jobs do not sleep, so that they drain quickly
		start := time.Now()
		ctxutil.Sleep(ctx, b.Work)
		b.busy.Add(int64(time.Since(start)))
	}

	if b.ResultBytes > 0 {
		result = content.JSON(int(b.ResultBytes))
	}
	return result, nil
}

// countResult counts a job once, although a dropped attempt and its retry both have a result.
func (b *benchmark) countResult(j *agent.RawJob) {
	if isNew := b.counted.add(j.ID); !isNew {
		return
	}

	b.resultLatency.Add(b.age(j))
	b.recorded.Add(1)
	b.driver.Allow(1)
}

// age returns the time since a job was due, or 0 if the benchmark did not submit it.
func (b *benchmark) age(j *agent.RawJob) time.Duration {
	due, err := workload.Number(j.Payload, timestampDigits)
	if err != nil {
		return 0
	}
	return time.Since(b.epoch) - time.Duration(due)
}
