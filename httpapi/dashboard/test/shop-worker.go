//go:build ignore

// Shop-worker is an agent for the browser tests and screenshots. An order is a tree of three jobs,
// of which the last panics if the address has no postal code.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

type order struct {
	Number  int    `json:"order"`
	Address string `json:"address"`
}

var (
	fulfillTask = task.Definition[order, string]{Type: "order.fulfill"}
	shipTask    = task.Definition[order, string]{Type: "order.ship"}
	labelTask   = task.Definition[order, string]{Type: "label.print", MaxAttempts: 1}
	confirmTask = task.Definition[order, job.JSON]{Type: "order.confirm"}
	tryTask     = task.Definition[order, bool]{Type: "label.try"}
	labelsTask  = task.Definition[[]order, []string]{Type: "label.batch"}
)

func main() {
	a, err := agent.New(agent.Config{ID: "shop-1", Log: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}

	agent.Handle(a, fulfillTask, fulfill)
	agent.Handle(a, shipTask, ship)
	agent.Handle(a, labelTask, printLabel)
	agent.Handle(a, confirmTask, func(ctx context.Context, _ *agent.Job[order]) (job.JSON, error) {
		return agent.WaitFor(ctx, "confirmation", "confirmed")
	})
	agent.Handle(a, labelsTask, func(ctx context.Context, j *agent.Job[[]order]) ([]string, error) {
		return agent.Map(ctx, "labels", labelTask.Each(j.Args))
	})
	agent.Handle(a, tryTask, func(ctx context.Context, j *agent.Job[order]) (bool, error) {
		results, err := agent.MapSettled(ctx, "label", labelTask.Each([]order{j.Args}))
		return len(results) > 0, err
	})
	log.Fatal(a.Run(context.Background()))
}

func fulfill(ctx context.Context, j *agent.Job[order]) (string, error) {
	if err := work(ctx, "reserve", "shelf 14"); err != nil {
		return "", err
	}
	if err := work(ctx, "charge", fmt.Sprint("ch_", j.Args.Number)); err != nil {
		return "", err
	}
	return agent.Invoke(ctx, "ship", shipTask.With(j.Args))
}

func ship(ctx context.Context, j *agent.Job[order]) (string, error) {
	j.Logf("packing order %d", j.Args.Number)
	if err := work(ctx, "pack", "small box"); err != nil {
		return "", err
	}
	return agent.Invoke(ctx, "label", labelTask.With(j.Args))
}

func printLabel(_ context.Context, j *agent.Job[order]) (string, error) {
	j.Logf("printing the label of order %d", j.Args.Number)
	postalCode := strings.Split(j.Args.Address, ", ")[1]
	return "label for " + postalCode, nil
}

// work runs a durable step that takes long enough to show on a timeline.
func work(ctx context.Context, step, result string) error {
	_, err := agent.Step(ctx, step, func(context.Context) (string, error) {
		time.Sleep(200 * time.Millisecond)
		return result, nil
	})
	return err
}
