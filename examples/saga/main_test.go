package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

func TestFulfill(t *testing.T) {
	valid := order{ID: "A1", Address: "1 Main St"}
	for want, j := range map[string]agenttest.Job{
		"completed []":               {Payload: valid},
		"failed [reserve charge]":    {Payload: order{ID: "A2"}},
		"cancelled [reserve charge]": {Payload: valid, CancelAfter: 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			j.Children = handleCompensations
			outcome := agenttest.Run(t, fulfill, j)
			if got := fmt.Sprint(outcome.State, " ", outcome.Undone); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
