package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func orrerySystem(name string, nodes int) system {
	return newOrrerySystem(name, "Orrery", nodes, nodes)
}

// balancedOrrerySystem gives each client one node's address. As behind a load balancer, it cannot prefer the leader.
func balancedOrrerySystem(name string, nodes int) system {
	sys := newOrrerySystem(name, "Orrery, one address for each client", nodes, 1)
	sys.isVariant = true
	return sys
}

func newOrrerySystem(name, title string, nodes, addrsPerClient int) system {
	sys := system{name: name, title: title, durability: synced}
	if nodes > 1 {
		sys.durability = syncedMajority
	}

	sys.start = func(ctx context.Context, env *environment) (application, error) {
		urls, err := startOrrery(ctx, env, nodes)
		if err != nil {
			return nil, err
		}

		o := &orrery{env: env, urls: urls, clients: make([]*client.Client, clientCount(env.shape, nodes))}
		for i := range o.clients {
			o.clients[i], err = client.New(client.Config{
				Addrs:             rotated(urls, i)[:addrsPerClient],
				EnqueueTimeout:    30 * time.Second,
				IgnoreEnvironment: true,
			})
			if err != nil {
				return nil, err
			}
		}
		return startProducer(ctx, env, o), nil
	}
	return sys
}

// clientCount returns the number of clients among which the callers are divided.
func clientCount(sh shape, nodes int) int {
	if sh.ownConnections {
		return sh.Callers
	}
	return nodes
}

// rotated returns all addresses, starting with the one that spreads client i evenly.
func rotated(addrs []string, i int) []string {
	first := i % len(addrs)
	return slices.Concat(addrs[first:], addrs[:first])
}

// startOrrery starts a cluster with the default settings and returns the URLs of its nodes.
func startOrrery(ctx context.Context, env *environment, size int) (urls []string, err error) {
	program := os.Getenv("ORRERY_BINARY")
	nodes, err := processtest.PrepareCluster(ctx, program, env.dir, size)
	if err != nil {
		return nil, err
	}

	for _, node := range nodes {
		if err := env.start(command{program: program, args: node.Args}); err != nil {
			return nil, err
		}
		urls = append(urls, node.URL)
	}

	for _, url := range urls {
		err := retryUntilReady(ctx, func(ctx context.Context) error { return processtest.CheckReady(ctx, url) })
		if err != nil {
			return nil, err
		}
	}
	return urls, nil
}

type orrery struct {
	env     *environment
	urls    []string
	clients []*client.Client
}

func (o *orrery) Submit(ctx context.Context, caller int, jobs []submission) error {
	c := o.clients[caller%len(o.clients)]
	batch := make([]api.Submission, len(jobs))
	for i, j := range jobs {
		batch[i] = api.Submission{Type: jobType, Payload: job.JSON(j.payload), IdempotencyKey: j.key}
	}

	if len(batch) == 1 {
		_, err := c.Submit(ctx, batch[0])
		return err
	}

	result, err := c.SubmitBatch(ctx, batch, client.BatchOptions{})
	if err != nil {
		return err
	}
	if result.Rejected > 0 {
		return fmt.Errorf("%d of %d jobs were rejected", result.Rejected, len(jobs))
	}
	return nil
}

func (o *orrery) StartWorker(ctx context.Context, handle handler) error {
	worker, err := agent.New(agent.Config{Addrs: o.urls, Slots: slots, Log: slog.Default(), IgnoreEnvironment: true})
	if err != nil {
		return err
	}

	agent.Handle(worker, jobType, func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
		if o.env.shape.Result > 0 {
			j.Progress(50, "")
		}
		return handle(j.Args, func(line string) { j.LogLine("info", line) }), nil
	})

	go func() { o.env.fail(worker.Run(ctx)) }()
	return nil
}

func (o *orrery) Completed(ctx context.Context) (int, error) {
	q, err := o.clients[0].Queues.Get(ctx, "default", true)
	if err != nil {
		return 0, err
	}
	return int(q.Counts[job.Completed]), nil
}
