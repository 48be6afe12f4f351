package main

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	asynqueue "github.com/hibiken/asynq"

	"github.com/orrery-io/orrery/internal/processtest"
)

// asynqSystem describes Asynq on a Redis server that syncs its append-only file before responding.
func asynqSystem() system {
	return system{
		name: "asynq", title: "Asynq + Redis, `appendfsync always`", nodes: 1, durability: "on disk", syncsBeforeAck: true,
		version: func(ctx context.Context, b *bench) (string, error) {
			redis, err := b.programs.version(ctx, "redis-server", "--version")
			return moduleVersion("github.com/hibiken/asynq") + ", Redis " + redis, err
		},
		start: startAsynq,
	}
}

func startAsynq(ctx context.Context, s *serverGroup) (queue, error) {
	data, err := s.makeDataDir("redis", nil)
	if err != nil {
		return nil, err
	}
	ports, err := processtest.FreePorts(1)
	if err != nil {
		return nil, err
	}
	err = s.start(command{program: "redis-server", args: []string{
		"--bind", "127.0.0.1", "--port", ports[0], "--dir", data,
		"--appendonly", "yes", "--appendfsync", "always", "--save", "", // no RDB snapshots; the append-only file is enough
	}})
	if err != nil {
		return nil, err
	}
	a := &asynq{redis: asynqueue.RedisClientOpt{Addr: "127.0.0.1:" + ports[0], PoolSize: callers}, log: s.log}
	a.client = asynqueue.NewClient(a.redis)
	if err := s.retryUntilReady(ctx, func(context.Context) error { return a.client.Ping() }); err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// asynq implements queue and worker. Asynq has no batch API.
type asynq struct {
	redis  asynqueue.RedisClientOpt
	client *asynqueue.Client
	log    *slog.Logger
}

func (a *asynq) Submit(ctx context.Context) error {
	_, err := a.client.EnqueueContext(ctx, asynqueue.NewTask(jobType, payload))
	return err
}

// asynqServerCount is the number of Asynq servers, which are Asynq's equivalent of worker
// processes. The slots are divided among them. Each server fetches one job at a time and waits for
// an fsync on every fetch, so a single server would make Asynq many times slower.
const asynqServerCount = 10

func (a *asynq) RunWorkers(ctx context.Context, slots int, done func()) error {
	redis := a.redis
	redis.PoolSize = slots / asynqServerCount // each of a server's slots needs a Redis connection to report finished jobs
	// Count each job in its handler, because Asynq has no hook that runs after the result is
	// stored. The counter can therefore be ahead by up to one job per slot. This does not distort
	// the rate, because the counter is equally far ahead at the start and at the end of the
	// measurement.
	handler := asynqueue.HandlerFunc(func(context.Context, *asynqueue.Task) error {
		done()
		return nil
	})
	var stopping sync.WaitGroup
	defer stopping.Wait()
	for range asynqServerCount {
		s := asynqueue.NewServer(redis, asynqueue.Config{
			Concurrency: slots / asynqServerCount, Logger: asynqLogger{a.log}, LogLevel: asynqueue.WarnLevel, ShutdownTimeout: time.Second,
			TaskCheckInterval: 20 * time.Millisecond, // by default, Asynq sleeps for a second when the queue is empty
		})
		if err := s.Start(handler); err != nil {
			return err
		}
		defer stopping.Go(s.Shutdown)
	}
	<-ctx.Done()
	return nil
}

func (a *asynq) Close() { _ = a.client.Close() }

// asynqLogger adapts a slog.Logger to Asynq's logger interface.
type asynqLogger struct{ log *slog.Logger }

func (l asynqLogger) Debug(args ...any) { l.log.Debug("asynq", "text", fmt.Sprint(args...)) }
func (l asynqLogger) Info(args ...any)  { l.log.Info("asynq", "text", fmt.Sprint(args...)) }
func (l asynqLogger) Warn(args ...any)  { l.log.Warn("asynq", "text", fmt.Sprint(args...)) }
func (l asynqLogger) Error(args ...any) { l.log.Error("asynq", "text", fmt.Sprint(args...)) }
func (l asynqLogger) Fatal(args ...any) { l.log.Error("asynq", "text", fmt.Sprint(args...)) }
