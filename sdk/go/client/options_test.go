package client_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestCallOutlastsTheRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(29 * time.Second)
			respondWith(http.StatusOK, `{"replies":[{"outcome":"completed","result":7}],"end":{}}`)(w, r)
		}))
		c, err := client.New(client.Config{Addr: node.URL, HTTP: node.Client(), Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}

		if got, err := client.Invoke[int](t.Context(), c, "slow", nil, client.CallOptions{}); got != 7 || err != nil {
			t.Errorf("Invoke: got %d, %v; want 7", got, err)
		}
		if _, err := client.Broadcast[int](t.Context(), c, "slow", nil, client.CallOptions{}); err != nil {
			t.Errorf("Broadcast: %v", err)
		}
	})
}

func TestUnusableOptionsAreRejected(t *testing.T) {
	ctx := t.Context()
	c, err := client.New(client.Config{Addr: "healthy:1", HTTP: &http.Client{Transport: new(frozenNodeTransport)}})
	if err != nil {
		t.Fatal(err)
	}
	second := func(_ any, err error) error { return err }
	invoke := func(o client.CallOptions) error { return second(client.Invoke[any](ctx, c, "t", nil, o)) }
	broadcast := func(o client.CallOptions) error { return second(client.Broadcast[any](ctx, c, "t", nil, o)) }
	logs := func(o client.LogOptions) error {
		for _, err := range c.Jobs.Logs(ctx, 1, o) {
			return err
		}
		return nil
	}

	for option, err := range map[string]error{
		"Selector":       invoke(client.CallOptions{Agent: "a", Selector: "env=prod"}),
		"Target":         broadcast(client.CallOptions{Agent: "a", Target: "3"}),
		"FireAndForget":  invoke(client.CallOptions{FireAndForget: true}),
		"MaxReplies":     invoke(client.CallOptions{MaxReplies: 2}),
		"IdleTimeout":    broadcast(client.CallOptions{FireAndForget: true, IdleTimeout: time.Second}),
		"Timeout":        invoke(client.CallOptions{Timeout: -time.Second}),
		"Limit":          logs(client.LogOptions{Follow: true, Limit: 1}),
		"OnProgress":     logs(client.LogOptions{OnProgress: func(job.Progress) {}}),
		"PageSize":       second(c.Schedules.ResumeMany(ctx, client.MaintenanceOptions{Filter: client.ScheduleOptions{PageSize: 1}})),
		"EnqueueTimeout": second(client.New(client.Config{EnqueueTimeout: -time.Second})),
		"Dial":           second(client.New(client.Config{HTTP: http.DefaultClient, Dial: nettest.New(1).Host("127.0.0.1").DialContext})),
	} {
		if err == nil || !strings.Contains(err.Error(), option) {
			t.Errorf("got %v, want an error about %s", err, option)
		}
	}
}
