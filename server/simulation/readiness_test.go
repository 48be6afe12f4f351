package simulation

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

var errRefused = errors.New("connection refused")

// outage is a dependency that fails its probes while down is set.
type outage struct {
	down   atomic.Bool
	probes atomic.Int64
}

func (o *outage) probe(context.Context) error {
	o.probes.Add(1)
	if o.down.Load() {
		return errRefused
	}
	return nil
}

// handleWithOutages registers runJobScript. The outcomes "refused" and "unanswered" cause a short outage.
func handleWithOutages(a *agent.Agent, typ string) {
	var down atomic.Bool
	r := a.NewReadiness(func(context.Context) error {
		if down.Swap(false) {
			return errRefused
		}
		return nil
	}, typ)
	agent.Handle(a, typ, func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
		switch outcome := parseJobScript(j.Payload).Outcome; {
		case outcome == "refused" && j.Attempt == 1:
			return nil, r.NotStarted(errRefused)
		case outcome == "unanswered" && j.Attempt == 1:
			down.Store(true)
			r.Doubt(errRefused)
			return nil, errRefused
		}
		return runJobScript(ctx, j)
	})
}

func TestReadiness_backlogWaitsOutOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, 0)
		e.startCluster(3)
		defer e.stop()
		var o outage
		o.down.Store(true)
		e.startGoAgent(agent.Config{ID: mainAgent, Slots: 4}, func(a *agent.Agent) {
			a.NewReadiness(o.probe, "email.*")
			agent.Handle(a, "*", runJobScript)
			agent.Handle(a, "email.*", func(_ context.Context, j *agent.Job[any]) (any, error) {
				if o.down.Load() || j.Attempt != 1 {
					t.Errorf("job %d was dispatched during the outage", j.ID)
				}
				return "ok", nil
			})
		})
		expect := func(after time.Duration, completed int, want ...string) {
			t.Helper()
			time.Sleep(after)
			var r api.HealthReport
			e.get("", "/v1/health", &r)
			var got []string
			for _, c := range r.Conditions {
				if c.Type != "" {
					got = append(got, c.Severity+": "+c.Error)
				}
			}
			n := len(listAll[struct{}](e, "", "/v1/jobs?state=completed", "jobs"))
			if n != completed || !slices.Equal(got, want) {
				t.Errorf("got %d completed jobs and %q, want %d and %q", n, got, completed, want)
			}
		}
		expect(time.Minute, 0, "info: connection refused")
		if n := o.probes.Load(); n != 1 {
			t.Errorf("%d probes without jobs, want 1", n)
		}
		batch := encodeJSON(slices.Repeat([]jsonObject{{"type": "email.send", "max_attempts": 1}, {"type": "other"}}, 20))
		e.execute(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/batch", Body: batch, MustSucceed: true})
		expect(time.Minute, 20, "warning: connection refused")
		e.execute(operation{MethodOrAction: doCrash}) // the leader
		expect(30*time.Second, 20, "warning: connection refused")
		e.agents[mainAgent].injectFault(doDisconnect)
		expect(10*time.Second, 20, "warning: connection refused")
		o.down.Store(false)
		expect(9*time.Second, 40)
	})
}
