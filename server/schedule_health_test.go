package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestScheduleConditions causes and fixes each condition in real time. Package simulation covers more
// causes in virtual time.
func TestScheduleConditions(t *testing.T) {
	t.Parallel()
	ctx, cfg := timeoutContext(t), Config{Data: newDataDir(t)}
	s := newNode(t, cfg)
	stop := runNode(t, s)
	c := newClient(t, s.Addr())
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put := func(name, jobType string, d api.ScheduleDefinition) {
		d.Template = api.ScheduleTemplate{Type: jobType, MaxAttempts: 1}
		must(c.PutSchedule(ctx, name, d, client.Precondition{}))
	}
	await := func(want map[string]string) {
		t.Helper()
		(&testCluster{t: t}).eventually(fmt.Sprint("the conditions are ", want), func() (bool, string) {
			report, err := c.HealthReport(ctx, "")
			must(nil, err)
			got := map[string]string{}
			for _, condition := range report.Conditions {
				if condition.Schedule != "" {
					got[condition.Schedule] += condition.Kind
				}
			}
			return len(report.Unchecked) == 0 && maps.Equal(got, want), fmt.Sprintf("%+v", report)
		})
	}
	// The node is down during the first tick.
	tick := time.Now().Add(5 * time.Second).UTC().Truncate(time.Second)
	put("late", "ok", api.ScheduleDefinition{Expressions: api.Expressions{"@at " + tick.Format(time.RFC3339), "@every 24h"}, CatchUp: api.CatchUpConfig{Window: time.Second}})
	stop()
	time.Sleep(time.Until(tick.Add(1100 * time.Millisecond)))
	s = startNode(t, cfg)
	c = newClient(t, s.Addr())

	blocked, unblock := context.WithCancel(ctx)
	defer unblock()
	runAgent(t, c, s.URL(), "worker", func(a *agent.Agent) {
		agent.Handle(a, "ok", func(context.Context, *agent.Job[any]) (bool, error) { return true, nil })
		agent.Handle(a, "fail", func(context.Context, *agent.Job[any]) (bool, error) { return false, errors.New("on purpose") })
	})
	runAgent(t, c, s.URL(), "stuck", func(a *agent.Agent) {
		agent.Handle(a, "block", func(context.Context, *agent.Job[any]) (struct{}, error) { return <-blocked.Done(), nil })
	})
	daily := api.ScheduleDefinition{Expressions: api.Expressions{"@every 24h"}}
	put("broken", "fail", daily)
	must(c.RunSchedule(ctx, "broken", ""))
	put("slow", "block", api.ScheduleDefinition{Expressions: api.Expressions{"@every 1s"}, Overlap: job.OverlapSkip})
	await(map[string]string{"late": api.ConditionScheduleMissed, "broken": api.ConditionScheduleFailing, "slow": api.ConditionScheduleOverrunning})

	unblock()
	put("broken", "ok", daily)
	must(c.RunSchedule(ctx, "broken", ""))
	must(c.RunSchedule(ctx, "late", ""))
	await(nil)
}
