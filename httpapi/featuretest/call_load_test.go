package featuretest

import (
	"context"
	"maps"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// slowCaller counts the calls to each agent. Its agents reply one after another, each after slowCallTime.
type slowCaller struct {
	mu    sync.Mutex
	calls map[string]int
}

const slowCallTime = 20 * time.Second

func (c *slowCaller) CallAgents(_ context.Context, req *agentconn.CallAgentsRequest, onMessage func(model.Key, *wire.Message) error) error {
	for _, a := range req.Agents {
		c.mu.Lock()
		c.calls[a.ID]++
		c.mu.Unlock()

		time.Sleep(slowCallTime)
		if err := onMessage(a.Key(), &wire.Message{Reply: &wire.Reply{Outcome: "completed", Result: req.Call.Payload}}); err != nil {
			return err
		}
	}
	return nil
}

func TestCallPlacementCountsRunningCalls(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		caller := &slowCaller{calls: map[string]int{}}
		a := newCallTestAPI(t, func(c *httpapi.Config) { c.Caller = caller })
		a.agentLoads["a1"] = api.AgentLoad{Gauges: map[string]float64{"gpu": 1, "heat": 90}}
		a.agentLoads["a2"] = api.AgentLoad{Gauges: map[string]float64{"gpu": 2, "heat": 100}}
		a.agentLoads["a3"] = api.AgentLoad{Gauges: map[string]float64{"gpu": 3}, Assigned: 3}

		var calls sync.WaitGroup
		start := func(n int, path string, want map[string]int) {
			t.Helper()
			for range n {
				calls.Go(func() { a.post(path, `1`).wantStatus(200) })
			}
			synctest.Wait()

			caller.mu.Lock()
			defer caller.mu.Unlock()
			if !maps.Equal(caller.calls, want) {
				t.Errorf("%s: the agents received %v, want %v", path, caller.calls, want)
			}
			clear(caller.calls)
		}
		placed := func(placement string) string {
			return "/v1/call/echo?timeout=1m&placement=" + url.PathEscape(placement)
		}

		for path, want := range map[string]map[string]int{
			placed("lowest gpu"):                   {"a1": 5, "a2": 4, "a3": 3},
			placed("lowest gpu") + "&offline=wait": {"a1": 5, "a2": 4, "a3": 3},
			placed("highest gpu"):                  {"a1": 3, "a2": 4, "a3": 5},
			placed("lowest heat"):                  {"a1": 6, "a2": 6},
			placed("least_loaded"):                 {"a1": 5, "a2": 5, "a3": 2},
		} {
			start(12, path, want)
			calls.Wait()
		}

		for range 3 { // calls that do not overlap
			start(1, placed("lowest heat"), map[string]int{"a1": 1})
			calls.Wait()
		}

		// A call to a named agent counts too, until the gauge can show it.
		start(1, "/v1/agents/a1/call/echo?timeout=1m", map[string]int{"a1": 1})
		start(1, placed("lowest heat"), map[string]int{"a2": 1})
		calls.Wait()
		start(1, "/v1/agents/a1/call/echo?timeout=1m", map[string]int{"a1": 1})
		time.Sleep(slowCallTime - time.Second)
		start(1, placed("lowest heat"), map[string]int{"a1": 1})
		calls.Wait()

		// A call to several agents stops counting on each one that has replied.
		start(1, placed("lowest heat")+"&target=2", map[string]int{"a1": 1})
		time.Sleep(slowCallTime + time.Second)
		start(1, placed("least_loaded"), map[string]int{"a1": 1, "a2": 1})
		calls.Wait()
	})
}
