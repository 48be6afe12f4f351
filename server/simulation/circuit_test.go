package simulation

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// TestCircuitBreakerSurvivesOutage runs two busy job types through an outage and a failover. Only
// the type without a circuit breaker may have dead letters. Parents of both types wait for guarded children.
func TestCircuitBreakerSurvivesOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, 0)
		e.startCluster(3)
		defer e.stop()
		var down atomic.Bool
		e.startGoAgent(agent.Config{ID: mainAgent, Slots: 300}, func(a *agent.Agent) {
			for _, name := range []string{"guarded", "control"} {
				agent.Handle(a, name, func(ctx context.Context, j *agent.Job[any]) (any, error) {
					if j.Args == "parent" {
						return agent.Invoke(ctx, "child", task.Definition[any, any]{Type: "guarded"}.With("child"))
					}
					if time.Sleep(5 * time.Millisecond); down.Load() {
						return nil, errors.New("connection refused")
					}
					return "ok", nil
				})
			}
		})
		submit := func(name string, n int, wait time.Duration) {
			jobs := strings.Join(slices.Repeat([]string{`{"type":"` + name + `"}`}, n), ",")
			e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: "[" + jobs + "]", MustSucceed: true})
			time.Sleep(wait)
		}
		wantJobs := func(name, states string, want int) {
			t.Helper()
			if got := len(listAll[struct{}](e, "", "/v1/jobs?limit=500&type="+name+"&state="+states, "jobs")); got != want {
				t.Errorf("%d %s jobs are %s, want %d", got, name, states, want)
			}
		}
		openSince := func() job.Time {
			var report api.HealthReport
			e.get("", "/v1/health", &report)
			for _, c := range report.Conditions {
				if c.Kind == api.ConditionCircuitOpen && c.Error == "connection refused" {
					return c.Since
				}
			}
			return 0
		}
		e.execute(operation{MethodOrAction: http.MethodPut, Path: "/v1/types/guarded", Body: `{"circuit_breaker":true}`, MustSucceed: true})
		burst := testenv.NormalOrLong(400, 1000) // more than the agent's slots
		submit("guarded", burst, 5*time.Second)

		down.Store(true)
		submit("control", 20, 0)
		submit("guarded", burst, time.Minute)
		const parents = `[{"type":"control","payload":"parent"},{"type":"guarded","payload":"parent"}]`
		opened, minutes := openSince(), testenv.NormalOrLong(3, 30)
		for minute := 1; minute < minutes; minute++ {
			submit("guarded", 17, 0)
			e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: parents, MustSucceed: true})
			if time.Sleep(time.Minute); minute == minutes/2 {
				e.execute(operation{MethodOrAction: doCrash}) // the leader
				time.Sleep(10 * time.Second)
				e.heal()
			}
		}
		if got := openSince(); got == 0 || got != opened {
			t.Errorf("the circuit is open since %v, want since %v", got, opened)
		}

		down.Store(false)
		time.Sleep(time.Minute)
		wantJobs("guarded", "completed", 2*burst+(minutes-1)*20)
		wantJobs("control", "completed", minutes-1)
		wantJobs("control", "failed", 20)
		if openSince() != 0 {
			t.Error("the circuit is still open")
		}
	})
}
