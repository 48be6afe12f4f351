// Embedded runs a node, an agent and a client in one process, as an application with a built-in job
// system would. It submits one job, prints the result and exits.
//
//	go run github.com/orrery-io/orrery/examples/embedded@latest
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server"
)

var shout = task.Definition[string, string]{Type: "shout"}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "embedded:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	dataDir, err := os.MkdirTemp("", "embedded-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dataDir)

	node, err := server.New(server.Config{Data: dataDir, HTTP: "127.0.0.1:0"})
	if err != nil {
		return err
	}

	a, err := agent.New(agent.Config{
		Addrs:             []string{node.URL()},
		Log:               slog.New(slog.DiscardHandler),
		IgnoreEnvironment: true,
	})
	if err != nil {
		node.Close()
		return err
	}
	agent.Handle(a, shout, func(_ context.Context, j *agent.Job[string]) (string, error) {
		return strings.ToUpper(j.Args), nil
	})

	// The node and the agent each run until their context is cancelled. They have separate contexts
	// so that the agent can stop first and disconnect cleanly.
	ended := make(chan error, 2)
	nodeCtx, stopNode := context.WithCancel(ctx)
	agentCtx, stopAgent := context.WithCancel(ctx)
	go func() { ended <- node.Run(nodeCtx) }()
	go func() { ended <- a.Run(agentCtx) }()

	err = submitAndWait(ctx, node.URL())
	stopAgent()
	firstErr := <-ended
	stopNode()
	return errors.Join(err, firstErr, <-ended)
}

// submitAndWait stands in for the rest of the application.
func submitAndWait(ctx context.Context, url string) error {
	c, err := client.New(client.Config{Addr: url, IgnoreEnvironment: true})
	if err != nil {
		return err
	}

	j, err := shout.Enqueue(ctx, c, "anybody there?")
	if err != nil {
		return err
	}
	text, err := j.Result(ctx)
	if err != nil {
		return err
	}

	fmt.Printf("job %d: %s\n", j.ID, text)
	return nil
}
