// Saga is an agent that fulfills orders. If an order fails or is cancelled, it rolls back the steps
// that have completed.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

type order struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

type refundArgs struct {
	Payment string `json:"payment"`
}

type releaseArgs struct {
	Reservation string `json:"reservation"`
}

var (
	refundTask  = task.Definition[refundArgs, string]{Type: "order.refund"}
	releaseTask = task.Definition[releaseArgs, string]{Type: "order.release"}
)

func fulfill(ctx context.Context, j *agent.Job[order]) (tracking string, err error) {
	undoCharge := agent.Compensate(func(payment string) task.Child[string] {
		return refundTask.With(refundArgs{payment})
	})
	undoReserve := agent.Compensate(func(reservation string) task.Child[string] {
		return releaseTask.With(releaseArgs{reservation})
	})

	err = agent.Saga(ctx, "order", func(ctx context.Context) (err error) {
		if _, err := agent.Step(ctx, "charge", request(j, "charge", j.Args.ID), undoCharge); err != nil {
			return err
		}
		if _, err := agent.Step(ctx, "reserve", request(j, "reserve", j.Args.ID), undoReserve); err != nil {
			return err
		}
		if err := agent.Sleep(ctx, "packing", 10*time.Second); err != nil {
			return err
		}

		tracking, err = agent.Step(ctx, "ship", func(ctx context.Context) (string, error) {
			if j.Args.Address == "" {
				return "", agent.Permanent(errors.New("the order has no address"))
			}
			return request(j, "ship", j.Args.ID)(ctx)
		}, agent.Timeout(30*time.Second))
		return err
	})
	return tracking, err
}

func refund(ctx context.Context, j *agent.Job[refundArgs]) (string, error) {
	return agent.Step(ctx, "refund", request(j, "refund", j.Args.Payment))
}

func release(ctx context.Context, j *agent.Job[releaseArgs]) (string, error) {
	return agent.Step(ctx, "release", request(j, "release", j.Args.Reservation))
}

// request returns a function that stands in for a request to a payment provider, a warehouse or a carrier. A real
// service uses the idempotency key to ignore a repeated request.
func request[Args any](j *agent.Job[Args], action, subject string) func(context.Context) (string, error) {
	return func(ctx context.Context) (reference string, err error) {
		j.Logf("%s %s with key %s", action, subject, agent.StepKey(ctx))
		return action + "-" + subject, nil
	}
}

func handleCompensations(a *agent.Agent) {
	agent.Handle(a, refundTask, refund)
	agent.Handle(a, releaseTask, release)
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "saga:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	a, err := agent.New(agent.Config{}) // connects to ORRERY_ADDR
	if err != nil {
		return err
	}
	agent.Handle(a, "order.fulfill", fulfill)
	handleCompensations(a)
	return a.Run(ctx)
}
