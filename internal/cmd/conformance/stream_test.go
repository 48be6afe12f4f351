package main

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// streamAction is an element of the payload of conformance.stream.
type streamAction struct {
	Send                     any
	Step, Signal, Checkpoint string
	MS                       int
}

func runStreamActions(ctx context.Context, j *agent.Job[struct{ Actions []streamAction }]) (_ any, err error) {
	for _, action := range j.Args.Actions {
		switch {
		case action.Step != "":
			_, err = agent.Step(ctx, action.Step, func(context.Context) (any, error) { return nil, j.Send(action.Send) })
		case action.Signal != "":
			_, err = agent.WaitFor(ctx, action.Signal, action.Signal)
		case action.Checkpoint != "":
			err = j.Checkpoint(ctx, []byte(action.Checkpoint))
		case action.MS > 0:
			time.Sleep(time.Duration(action.MS) * time.Millisecond)
		default:
			err = j.Send(action.Send)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}
