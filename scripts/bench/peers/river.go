package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/riverlog"
	"github.com/riverqueue/river/rivermigrate"
)

const riverFetchCooldown = 2 * time.Millisecond

func riverSystem() system {
	return system{
		name:       "river",
		title:      "River",
		durability: synced,
		start:      startRiver,
		note: func(sh shape) (string, bool) {
			switch {
			case sh.Result > 0:
				return "No progress report", true
			case sh.ownConnections:
				return "The callers share a connection pool", true
			}
			return "", true
		},
	}
}

func startRiver(ctx context.Context, env *environment) (application, error) {
	url, err := startPostgres(ctx, env)
	if err != nil {
		return nil, err
	}

	poolSize := min(env.shape.Callers, env.postgresPoolSize())
	pool, err := pgxpool.New(ctx, fmt.Sprintf("%s&pool_min_conns=%d&pool_max_conns=%[2]d", url, poolSize))
	if err != nil {
		return nil, err
	}
	r := &riverQueue{env: env}
	r.workerPool, err = pgxpool.New(ctx, url+"&pool_max_conns=8")
	if err != nil {
		return nil, err
	}

	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: slog.Default()})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, fmt.Errorf("create River's tables: %w", err)
	}

	config := &river.Config{Logger: slog.Default()}
	if env.shape.measuresLatency() {
		// The cooldown also limits a producer's notifications. With the default of 100 ms, most jobs
		// would wait for the next poll.
		config.FetchCooldown = riverFetchCooldown
	}
	r.producer, err = river.NewClient(riverpgxv5.New(pool), config)
	if err != nil {
		return nil, err
	}
	return startProducer(ctx, env, r), nil
}

type riverQueue struct {
	env        *environment
	workerPool *pgxpool.Pool
	producer   *river.Client[pgx.Tx]
}

type riverArgs struct {
	Data json.RawMessage `json:"data"`
	Key  string          `json:"key,omitempty" river:"unique"`
}

func (riverArgs) Kind() string { return jobType }

func (r *riverQueue) Submit(ctx context.Context, _ int, jobs []submission) (err error) {
	options := &river.InsertOpts{UniqueOpts: river.UniqueOpts{ByArgs: r.env.shape.Keys}}
	batch := make([]river.InsertManyParams, len(jobs))
	for i, j := range jobs {
		batch[i] = river.InsertManyParams{Args: riverArgs{j.payload, j.key}, InsertOpts: options}
	}

	switch {
	case len(batch) == 1:
		_, err = r.producer.Insert(ctx, batch[0].Args, options)
	case r.env.shape.Keys: // InsertManyFast cannot skip duplicates
		_, err = r.producer.InsertMany(ctx, batch)
	default:
		_, err = r.producer.InsertManyFast(ctx, batch)
	}
	return err
}

func (r *riverQueue) StartWorker(ctx context.Context, handle handler) error {
	// The number of workers and the intervals are those of River's own benchmark.
	workers := 2000
	if r.env.shape.work > 0 {
		workers = slots
	}
	config := &river.Config{
		Logger:            slog.Default(),
		Workers:           river.NewWorkers(),
		Queues:            map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: workers}},
		FetchCooldown:     riverFetchCooldown,
		FetchPollInterval: 20 * time.Millisecond,
	}
	if r.env.shape.LogLines > 0 {
		newHandler := func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) }
		config.Middleware = append(config.Middleware, riverlog.NewMiddleware(newHandler, nil))
	}

	river.AddWorker(config.Workers, river.WorkFunc(func(ctx context.Context, j *river.Job[riverArgs]) error {
		result := handle(j.Args.Data, func(line string) { riverlog.Logger(ctx).InfoContext(ctx, line) })
		if result == nil {
			return nil
		}
		return river.RecordOutput(ctx, json.RawMessage(result))
	}))

	if r.env.shape.backlog {
		// Autovacuum would have collected statistics while a real backlog grew.
		if _, err := r.workerPool.Exec(ctx, "ANALYZE river_job (state, queue, priority, scheduled_at)"); err != nil {
			return err
		}
	}

	c, err := river.NewClient(riverpgxv5.New(r.workerPool), config)
	if err != nil {
		return err
	}
	return c.Start(ctx)
}

func (r *riverQueue) Completed(ctx context.Context) (n int, err error) {
	err = r.workerPool.QueryRow(ctx, "SELECT count(*) FROM river_job WHERE state = 'completed'").Scan(&n)
	return n, err
}
