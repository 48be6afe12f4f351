//go:build ignore

// Driver runs the benchmark's cases with the Go SDK. See ../cases/sdks.py for the protocol.
// The cases of the CLI cover the rest of the Go client.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

type payload struct {
	Text string `json:"text"`
	N    int    `json:"n,omitzero"`
}

var echo = task.Definition[payload, string]{Type: "bench.echo"}

func main() {
	ctx := context.Background()
	if os.Args[1] == "agent" {
		log.Fatal(newAgent().Run(ctx))
	}

	c := must(client.New(client.Config{}))
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var request struct {
			Operation string
			Payloads  []payload
			Job       job.ID
		}
		done := must(0, input.Decode(&request))
		switch request.Operation {
		case "enqueue":
			for _, p := range request.Payloads {
				must(echo.Enqueue(ctx, c, p))
				done++
			}
		case "enqueue-many":
			done = len(must(echo.EnqueueMany(ctx, c, request.Payloads)))
		case "list":
			for j, err := range c.Jobs.List(ctx, client.ListOptions{}) {
				must(j, err)
				done++
			}
		case "watch":
			for part, err := range c.Jobs.Watch(ctx, request.Job, client.WatchOptions{}) {
				if must(part, err).Data != nil {
					done++
				}
			}
		}
		fmt.Println(done)
	}
}

func newAgent() *agent.Agent {
	cfg := agent.Config{Slots: 16}
	if os.Getenv("BENCH_GPUS") != "" {
		cfg.Resources = []agent.Resource{{Name: "gpu", Units: 4, Env: "BENCH_GPUS"}}
	}
	a := must(agent.New(cfg))
	agent.Handle(a, "bench.gpu", func(_ context.Context, j *agent.Job[payload]) (string, error) {
		return strings.Join(j.Resources["gpu"], ","), nil
	})
	agent.Handle(a, echo, func(_ context.Context, j *agent.Job[payload]) (string, error) { return j.Args.Text, nil })
	agent.Handle(a, "bench.children", func(ctx context.Context, j *agent.Job[payload]) (int, error) {
		results, err := agent.Map(ctx, "all", echo.Each(slices.Repeat([]payload{j.Args}, j.Args.N)))
		return len(results), err
	})

	repeat := func(name string, action func(context.Context, *agent.Job[payload], int) error) {
		agent.Handle(a, name, func(ctx context.Context, j *agent.Job[payload]) (n int, err error) {
			for ; n < j.Args.N && err == nil; n++ {
				err = action(ctx, j, n)
			}
			return n, err
		})
	}
	repeat("bench.stream", func(_ context.Context, j *agent.Job[payload], _ int) error { return j.Send(j.Args.Text) })
	repeat("bench.steps", func(ctx context.Context, j *agent.Job[payload], i int) error {
		_, err := agent.Step(ctx, fmt.Sprint("step ", i), func(context.Context) (string, error) { return j.Args.Text, nil })
		return err
	})
	agent.Handle(a, "bench.export", export)
	agent.Handle(a, "bench.chat", chat)
	agent.Handle(a, "bench.saga", sagaEndingWith(nil))
	agent.Handle(a, "bench.rollback", sagaEndingWith(errors.New("out of stock")))
	return a
}

// export saves a checkpoint after each row, and fails halfway.
func export(ctx context.Context, j *agent.Job[payload]) (int, error) {
	done, _ := strconv.Atoi(string(j.LastCheckpoint)) // the first attempt has none
	for row := done + 1; row <= j.Args.N; row++ {
		if err := errors.Join(j.Send(j.Args.Text), j.Checkpoint(ctx, []byte(strconv.Itoa(row)))); err != nil {
			return 0, err
		}
		if row == j.Args.N/2 {
			return 0, errors.New("the connection was reset")
		}
	}
	return j.Args.N, nil
}

// chat sends a value before each step, and then waits for an approval.
func chat(ctx context.Context, j *agent.Job[payload]) (int, error) {
	for i := range j.Args.N {
		if err := j.Send(j.Args.Text); err != nil {
			return 0, err
		}
		if _, err := agent.Step(ctx, fmt.Sprint("step ", i), func(context.Context) (string, error) { return j.Args.Text, nil }); err != nil {
			return 0, err
		}
	}
	_, err := agent.WaitFor(ctx, "approval", "approved")
	return j.Args.N, err
}

// sagaEndingWith returns a handler whose block runs compensated steps, and then returns outcome.
func sagaEndingWith(outcome error) func(context.Context, *agent.Job[payload]) (int, error) {
	undo := agent.Compensate(func(text string) task.Child[string] { return echo.With(payload{Text: text}) })
	return func(ctx context.Context, j *agent.Job[payload]) (int, error) {
		err := agent.Saga(ctx, "order", func(ctx context.Context) error {
			for i := range j.Args.N {
				_, err := agent.Step(ctx, fmt.Sprint("step ", i), func(context.Context) (string, error) { return j.Args.Text, nil }, undo)
				if err != nil {
					return err
				}
			}
			return outcome
		})
		if errors.Is(err, outcome) {
			return j.Args.N, nil
		}
		return 0, err
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
