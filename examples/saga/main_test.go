package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

func TestFulfill(t *testing.T) {
	valid := order{ID: "A1", Address: "1 Main St"}
	for want, j := range map[string]agenttest.Job{
		"completed: charge reserve ship":           {Payload: valid},
		"failed: charge reserve release refund":    {Payload: order{ID: "A2"}},
		"cancelled: charge reserve release refund": {Payload: valid, CancelAfter: 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			outcome := agenttest.Run(t, fulfill, j)
			got := []string{outcome.State + ":"}
			for _, line := range outcome.Logs {
				got = append(got, strings.Fields(line.Text)[0])
			}
			if strings.Join(got, " ") != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
