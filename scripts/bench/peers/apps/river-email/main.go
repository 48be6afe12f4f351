// River-email is examples/email written for River. To compare their sizes, run
// "go test -v ./examples/email" in the repository's root.
//
// It takes River's shortest route: it uses the default queue and a function as the worker, expects a
// migrated database, and writes to the process's log instead of the job's. River has no progress
// field, so the handler stores an interim output.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/robfig/cron/v3"
)

type email struct {
	To string `json:"to"`
}

func (email) Kind() string { return "email.send" }

func send(ctx context.Context, j *river.Job[email]) error {
	log.Println("sending to", j.Args.To)
	_, _ = river.ClientFromContext[pgx.Tx](ctx).JobUpdate(ctx, j.ID, &river.JobUpdateParams{Output: "50% rendered"})
	return river.RecordOutput(ctx, "sent to "+j.Args.To)
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()

	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(send))
	c, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		Workers:         workers,
		Queues:          map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 8}},
		SoftStopTimeout: 30 * time.Second,
	})
	if err != nil {
		return err
	}
	_, errNow := c.Insert(ctx, email{To: "ada@example.org"}, nil)
	_, errLater := c.Insert(ctx, email{To: "bob@example.org"}, &river.InsertOpts{ScheduledAt: time.Now().Add(time.Hour)})
	weekly, errCron := cron.ParseStandard("0 9 * * MON")
	if err := errors.Join(errNow, errLater, errCron); err != nil {
		return err
	}
	c.PeriodicJobs().Add(river.NewPeriodicJob(weekly, func() (river.JobArgs, *river.InsertOpts) { return email{To: "team@example.org"}, nil }, nil))

	if err := c.Start(ctx); err != nil {
		return err
	}
	<-c.Stopped()
	return nil
}
