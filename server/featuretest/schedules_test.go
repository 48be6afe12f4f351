package featuretest_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/simtest"
)

func (c rawClient) putSchedule(t *testing.T, name, template string) string {
	t.Helper()
	status, response := c.do("PUT", "/v1/schedules/"+name, `{"expressions": "@every 10s", "overlap": "skip", "template": {`+template+`}}`)
	if status >= 300 {
		t.Fatalf("got status %d: %s", status, response)
	}
	return response
}

func TestUniqueTickWithOtherMetadataIsRejected(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := newRawClient(t, sim, sim.StartStandalone())
		isRejected := func(name, tenant string) bool {
			c.putSchedule(t, name, `"type": "t", "unique": {}, "metadata": {"tenant": "`+tenant+`"}`)
			time.Sleep(15 * time.Second)
			return strings.Contains(c.want("GET", "/v1/schedules/"+name+"/ticks", "", 200, ""), "different metadata")
		}
		equal(t, isRejected("holder", "a"), false)
		equal(t, isRejected("same", "a"), false)
		equal(t, isRejected("other", "b"), true)
	})
}

func TestCorrectedScheduleRunsItsBlockedJobs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone()
		c := newRawClient(t, sim, n)
		var runs atomic.Int64
		sim.StartAgent(agent.Config{Addrs: []string{n.URL()}, Queues: []string{"default"}}, func(a *agent.Agent) {
			agent.Handle(a, "t", func(context.Context, *agent.Job[any]) (any, error) { return runs.Add(1), nil })
		})
		for _, tc := range []struct {
			wrong, right string
			manualRuns   int64
		}{
			{`"type": "typo"`, `"type": "t"`, 0},
			{`"type": "t", "queue": "typo"`, `"type": "t"`, 0},
			{`"type": "t", "requires": "host=typo"`, `"type": "t"`, 2},
			{`"type": "t", "requires": "host=typo", "unique": {}`, `"type": "t", "unique": {}`, 0},
		} {
			t.Log(tc.wrong)
			c.putSchedule(t, "s", tc.wrong)
			time.Sleep(23 * time.Second)
			for range tc.manualRuns {
				c.do("POST", "/v1/schedules/s/run", "{}")
			}
			equal(t, runs.Load(), 0)
			c.putSchedule(t, "s", tc.right)
			time.Sleep(2 * time.Second)
			equal(t, runs.Swap(0), 1+tc.manualRuns)
			time.Sleep(10 * time.Second)
			equal(t, runs.Swap(0), 1)
			c.do("DELETE", "/v1/schedules/s", "")
		}
	})
}

func TestScheduleEditKeepsJobThatItCannotReplace(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ options, method, path, body string }{
		"unique period":   {options: `, "unique": {"period": "1h"}`},
		"edited payload":  {"", "PATCH", "/v1/jobs/ID", `{"payload": 1}`},
		"dependent job":   {"", "POST", "/v1/jobs", `{"type": "t", "depends_on": [ID]}`},
		"paused schedule": {"", "POST", "/v1/schedules/s/pause", "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				n := sim.StartStandalone()
				c := newRawClient(t, sim, n)
				c.putSchedule(t, "s", `"type": "t", "queue": "typo"`+tc.options)
				time.Sleep(15 * time.Second)
				id := succeeds(n.Client.Schedules.Get(t.Context(), "s"))(t).OpenJobs[0].String()
				if tc.method != "" {
					withID := strings.NewReplacer("ID", id).Replace
					status, _ := c.do(tc.method, withID(tc.path), withID(tc.body))
					equal(t, status/100, 2)
				}
				response := c.putSchedule(t, "s", `"type": "t"`+tc.options)
				equal(t, strings.Contains(response, "pending job "+id), true)
			})
		})
	}
}

func TestScheduleEditKeepsStartedJob(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone()
		c := newRawClient(t, sim, n)
		sim.StartAgent(agent.Config{Addrs: []string{n.URL()}}, func(a *agent.Agent) {
			agent.Handle(a, "t", func(context.Context, *agent.Job[any]) (any, error) { return nil, errors.New("failed") })
		})
		c.putSchedule(t, "s", `"type": "t", "max_attempts": 20`)
		time.Sleep(11 * time.Second)
		c.want("POST", "/v1/queues/default/pause", "{}", 200, "")
		time.Sleep(time.Minute)
		warns := func(template string) bool {
			return strings.Contains(c.putSchedule(t, "s", template), "orrery job cancel ")
		}
		equal(t, warns(`"type": "other"`), true)
		equal(t, warns(`"type": "t", "queue": "other"`), true)
		equal(t, warns(`"type": "t", "requires": "host=other"`), true)
		equal(t, warns(`"type": "t", "payload": 1`), false)
	})
}
