package main

import (
	"context"
	"time"

	"github.com/hibiken/asynq"
	"golang.org/x/sync/errgroup"
)

const (
	asynqConnections = 64
	// asynqServers is the number of Asynq servers, which are its workers. Each one fetches one job
	// at a time and waits for an fsync, so a single server would be many times slower.
	asynqServers = 50
	// asynqServersForOneCaller is lower, because idle servers poll Redis and take CPU time from the
	// caller. A fetch, like a submission, takes one round trip and one fsync, so these keep up.
	asynqServersForOneCaller = 4
)

func asynqSystem() system {
	return system{
		name:       "asynq",
		title:      "Asynq",
		durability: synced,
		note: func(sh shape) (string, bool) {
			switch {
			case sh.LogLines > 0:
				return "", false
			case sh.Batch > 1:
				return "No batch API; 64 concurrent submissions instead", true
			}
			return "", true
		},
		start: func(ctx context.Context, env *environment) (application, error) {
			addr, err := startRedis(ctx, env, "always")
			if err != nil {
				return nil, err
			}

			redis := asynq.RedisClientOpt{Addr: addr, PoolSize: asynqConnections}
			return startProducer(ctx, env, &asynqQueue{
				env:       env,
				redis:     redis,
				client:    asynq.NewClient(redis),
				inspector: asynq.NewInspector(redis),
			}), nil
		},
	}
}

type asynqQueue struct {
	env       *environment
	redis     asynq.RedisClientOpt
	client    *asynq.Client
	inspector *asynq.Inspector
}

func (a *asynqQueue) Submit(ctx context.Context, _ int, jobs []submission) error {
	if len(jobs) == 1 {
		return a.enqueue(ctx, jobs[0])
	}

	var calls errgroup.Group
	calls.SetLimit(asynqConnections / a.env.shape.Callers)
	for _, j := range jobs {
		calls.Go(func() error { return a.enqueue(ctx, j) })
	}
	return calls.Wait()
}

func (a *asynqQueue) enqueue(ctx context.Context, j submission) error {
	var options []asynq.Option
	if j.key != "" {
		// An ID prevents duplicates only while its task is stored.
		options = []asynq.Option{asynq.TaskID(j.key), asynq.Retention(24 * time.Hour)}
	}
	_, err := a.client.EnqueueContext(ctx, asynq.NewTask(jobType, j.payload), options...)
	return err
}

func (a *asynqQueue) StartWorker(_ context.Context, handle handler) error {
	concurrency := heldJobs
	if a.env.shape.work > 0 {
		concurrency = slots
	}

	servers := asynqServers
	if a.env.shape.Callers == 1 {
		servers = asynqServersForOneCaller
	}

	for range servers {
		server := asynq.NewServer(a.redis, asynq.Config{
			Concurrency:       concurrency / servers,
			LogLevel:          asynq.WarnLevel,
			TaskCheckInterval: 20 * time.Millisecond, // by default, Asynq sleeps for a second when the queue is empty
		})
		err := server.Start(asynq.HandlerFunc(func(_ context.Context, t *asynq.Task) error {
			handle(t.Payload(), nil)
			return nil
		}))
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *asynqQueue) Completed(context.Context) (int, error) {
	info, err := a.inspector.GetQueueInfo("default")
	if err != nil {
		return 0, err
	}
	return info.ProcessedTotal - info.FailedTotal, nil
}
