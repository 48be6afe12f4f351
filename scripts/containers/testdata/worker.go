// This worker has no connection settings, so it depends on those from the Helm chart.
package main

import (
	"context"
	"log"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

func main() {
	a, err := agent.New(agent.Config{})
	if err != nil {
		log.Fatal(err)
	}
	agent.Handle(a, "go", func(context.Context, *agent.Job[any]) (any, error) { return "done", nil })
	log.Fatal(a.Run(context.Background()))
}
