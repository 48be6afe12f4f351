// Orrery-relay submits a job for each message in a PostgreSQL outbox table, a Redis stream, a
// RabbitMQ queue or a Kafka topic. See docs/guides/relay.md.
//
// The loop is in relay.go, message.go derives jobs and their idempotency keys, and submit.go decides
// which errors make a message invalid. Each source has its own file.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/pflag"
)

const usage = `orrery-relay submits an Orrery job for each message in a database or broker.
It acknowledges a message only after the cluster has stored the job.

Usage:
  orrery-relay postgres --url postgres://HOST/DATABASE [--table NAME]
  orrery-relay redis    --url redis://HOST --stream NAME
  orrery-relay rabbitmq --url amqp://HOST --queue NAME
  orrery-relay kafka    --url kafka://HOST:9092 --topic NAME
  orrery-relay schema   [--table NAME]     print the SQL that creates the outbox table

A message is the JSON body of POST /v1/jobs, such as {"type":"echo","payload":1}.
With --type, a message is the job's payload. You can run several relays at once.

Run "orrery-relay COMMAND --help" to list the flags.
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal ends the process, unless it is a launcher's duplicate of the first.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "orrery-relay:", err)
		os.Exit(2)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 || slices.Contains([]string{"help", "--help", "-h"}, args[0]) {
		fmt.Print(usage)
		return nil
	}

	command := args[0]
	cfg, err := parseConfig(command, args[1:])
	if err != nil {
		return err
	}
	if command == "schema" {
		sql, err := outboxSchema(cfg.name)
		fmt.Print(sql)
		return err
	}

	r := &relay{format: cfg.format, limitsDeliveries: cfg.limitsDeliveries}
	r.connect, err = cfg.newConnector(cfg)
	if err != nil {
		return err
	}
	cfg.cluster.OnThrottled = r.onThrottled
	cfg.cluster.OnStale = func(string) { r.readWasStale.Store(true) }
	r.client, err = cfg.newClient()
	if err != nil {
		return err
	}

	if cfg.healthAddr != "" {
		stop, err := r.status.serve(cfg.healthAddr)
		if err != nil {
			return err
		}
		defer stop()
	}

	slog.Info("relay started", "source", command, "name", cfg.name, "nodes", r.client.Addrs())
	r.Run(ctx)
	return nil
}
