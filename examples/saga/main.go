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
)

type order struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

func fulfill(ctx context.Context, j *agent.Job[order]) (tracking string, err error) {
	step := func(ctx context.Context, action string) (string, error) {
		return agent.Step(ctx, action, func(ctx context.Context) (string, error) {
			return callService(ctx, j, action, agent.StepKey(ctx))
		}, agent.Timeout(30*time.Second))
	}
	// Deferred functions also run when the job is suspended, but no step starts then.
	compensate := func(action string) {
		if err != nil {
			_, failure := step(agent.Shield(ctx), action)
			err = errors.Join(failure, err)
		}
	}

	if err := agent.AllowCleanup(ctx, time.Hour); err != nil {
		return "", err
	}
	if _, err := step(ctx, "charge"); err != nil {
		return "", err
	}
	defer compensate("refund")
	if _, err := step(ctx, "reserve"); err != nil {
		return "", err
	}
	defer compensate("release")
	if err := agent.Sleep(ctx, "packing", 10*time.Second); err != nil {
		return "", err
	}
	return step(ctx, "ship")
}

// callService stands in for a request to a payment provider, a warehouse or a carrier. A real service uses
// the idempotency key to ignore a repeated request. Pass ctx to the request, so that the step's timeout can end it.
func callService(ctx context.Context, j *agent.Job[order], action, key string) (reference string, err error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if action == "ship" && j.Args.Address == "" {
		return "", agent.Permanent(errors.New("the order has no address"))
	}
	j.Logf("%s order %s with key %s", action, j.Args.ID, key)
	return action + "-" + j.Args.ID, nil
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
	return a.Run(ctx)
}
