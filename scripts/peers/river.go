package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/orrery-io/orrery/internal/processtest"
	riverqueue "github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// riverSystem describes River on PostgreSQL with the default settings, which sync every commit.
func riverSystem() system {
	return system{
		name: "river", title: "River + PostgreSQL", nodes: 1, durability: "on disk", syncsBeforeAck: true,
		version: func(ctx context.Context, b *bench) (string, error) {
			postgres, err := b.programs.version(ctx, "postgres", "--version")
			return moduleVersion("github.com/riverqueue/river") + ", PostgreSQL " + postgres, err
		},
		start: startRiver,
	}
}

// postgresUser returns the user to run PostgreSQL as. PostgreSQL refuses to run as root, so a
// different user is needed if this process runs as root. Otherwise the result is nil, which means
// the current user.
func postgresUser() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.ParseUint(u.Uid, 10, 32)
		gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(err, err2)
	}
	return nil, errors.New("PostgreSQL cannot run as root, and the users postgres and nobody do not exist; run this as another user")
}

// riverConns is the size of River's connection pool. A larger pool, with one connection per caller,
// was slower on a machine with two cores. PostgreSQL starts a process for each connection, and
// those processes competed for CPU time.
const riverConns = 16

func startRiver(ctx context.Context, s *serverGroup) (queue, error) {
	owner, err := postgresUser()
	if err != nil {
		return nil, err
	}
	data, err := s.makeDataDir("postgres", owner)
	if err != nil {
		return nil, err
	}
	err = s.runCommand(ctx, command{program: "initdb", user: owner, args: []string{"--pgdata", data, "--username", "bench", "--auth", "trust", "--encoding", "UTF8", "--no-locale", "--no-sync"}})
	if err != nil {
		return nil, err
	}
	ports, err := processtest.FreePorts(1)
	if err != nil {
		return nil, err
	}
	err = s.start(command{
		program: "postgres", user: owner,
		args:       []string{"-D", data, "-h", "127.0.0.1", "-p", ports[0], "-c", "unix_socket_directories="},
		stopSignal: syscall.SIGQUIT, // SIGKILL would leave PostgreSQL's shared memory behind
	})
	if err != nil {
		return nil, err
	}
	return connectRiver(ctx, s, fmt.Sprintf("postgres://bench@127.0.0.1:%s/postgres?sslmode=disable&pool_max_conns=%d", ports[0], riverConns))
}

func connectRiver(ctx context.Context, s *serverGroup, url string) (_ queue, err error) {
	pool, err := pgxpool.New(ctx, url)
	if err != nil {
		return nil, err
	}
	r := &river{pool: pool, log: s.log}
	defer func() {
		if err != nil {
			r.Close()
		}
	}()
	if err := s.retryUntilReady(ctx, pool.Ping); err != nil {
		return nil, err
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: s.log})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, fmt.Errorf("create River's tables: %w", err)
	}
	r.client, err = riverqueue.NewClient(riverpgxv5.New(pool), &riverqueue.Config{Logger: s.log})
	return r, err
}

type river struct {
	pool   *pgxpool.Pool
	log    *slog.Logger
	client *riverqueue.Client[pgx.Tx] // used only to submit jobs
}

func (r *river) Submit(ctx context.Context) error {
	_, err := r.client.Insert(ctx, riverJob{}, nil)
	return err
}

func (r *river) SubmitBatch(ctx context.Context, jobs int) error {
	batch := make([]riverqueue.InsertManyParams, jobs)
	for i := range batch {
		batch[i].Args = riverJob{}
	}
	_, err := r.client.InsertManyFast(ctx, batch)
	return err
}

func (r *river) RunWorkers(ctx context.Context, slots int, done func()) error {
	workers := riverqueue.NewWorkers()
	riverqueue.AddWorker(workers, &riverWorker{})
	c, err := riverqueue.NewClient(riverpgxv5.New(r.pool), &riverqueue.Config{
		Logger: r.log, Workers: workers,
		Queues: map[string]riverqueue.QueueConfig{riverqueue.QueueDefault: {MaxWorkers: slots}},
		// Use the same values as River's own benchmark. With the defaults, River is many times
		// slower.
		FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	// Count completed jobs using the event that River emits after it records a job's completion.
	// River drops events if the channel is full, so make the channel large enough for every job in
	// flight.
	events, unsubscribe := c.SubscribeConfig(&riverqueue.SubscribeConfig{
		Kinds: []riverqueue.EventKind{riverqueue.EventKindJobCompleted}, ChanSize: 2 * maxBacklogJobs,
	})
	defer unsubscribe()
	if err := c.Start(context.WithoutCancel(ctx)); err != nil { // ignore ctx here, because StopAndCancel below stops the client
		return err
	}
	for {
		select {
		case <-events:
			done()
		case <-ctx.Done():
			end, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
			defer cancel()
			return c.StopAndCancel(end)
		}
	}
}

func (r *river) Close() { r.pool.Close() }

// riverJob is a River job whose JSON encoding is the same payload that all the other systems use.
type riverJob struct{}

func (riverJob) Kind() string { return jobType }

func (riverJob) MarshalJSON() ([]byte, error) { return payload, nil }

func (*riverJob) UnmarshalJSON(b []byte) error {
	var args struct {
		Data string `json:"data"`
	}
	return json.Unmarshal(b, &args)
}

type riverWorker struct {
	riverqueue.WorkerDefaults[riverJob]
}

func (*riverWorker) Work(context.Context, *riverqueue.Job[riverJob]) error { return nil }
