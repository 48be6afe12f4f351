package compat

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// A node of version 0.2.0 would drop the options that a callback turns off, and fail to parse a step that does.
func TestCallbackAndStepWithoutOptionsNeedVersion3(t *testing.T) {
	t.Parallel()
	release := filepath.Join(releasesDir, "0.1.0")
	runWithNode(t, release, unpackData(t, release), func(t *testing.T, c *simtest.Cluster) {
		wantTooOld := func(what string, err error) {
			if !isTooOldFor(err, `"without"`) {
				t.Errorf("%s: got %v, want schema_too_old for without", what, err)
			}
		}

		batch := api.BatchDefinition{Jobs: []api.Submission{{Type: "echo"}}, OnComplete: &api.ScheduleTemplate{Type: "echo", Without: []string{"unique"}}}
		_, err := c.Client().Batches.Create(t.Context(), batch, client.Attempt{})
		wantTooOld("a callback", err)

		for _, fields := range []string{
			`steps: [{job: a, without: [ordering_key]}]`,
			`steps: [{foreach: [1], steps: [{job: a, without: [delay]}]}]`,
			`on_failure: compensate, steps: [{job: a, compensate: {job: b, without: [delay]}}]`,
		} {
			_, err := c.Client().Workflows.Put(t.Context(), "plain", []byte("{workflow: plain, "+fields+"}"), client.Precondition{})
			wantTooOld(fields, err)
		}

		// Earlier versions accepted a zero delay, which now implies "without".
		body := strings.NewReader(`{"jobs":[{"type":"echo"}],"on_complete":{"type":"echo","delay":"0s"}}`)
		resp, err := c.Host.HTTPClient().Post(c.Leader().URL()+"/v1/batches", "application/json", body)
		check(t, err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusCreated {
			t.Errorf("a callback with a zero delay: got %s", resp.Status)
		}
	})
}

// startDeclaredLoad submits jobs by name to a worker whose task declares a priority and an ordering key. Every
// job must complete with that priority. The returned function waits for a job that also has the key.
func (c *rollingCluster) startDeclaredLoad() (waitForKey, stop func()) {
	t := c.t
	ledger := task.Definition[any, int]{Type: "ledger", Priority: new(9), OrderingKey: "account"}
	var worker *agent.Agent
	stopAgent := startAgent(t, agent.Config{Addrs: c.urls, ID: "declaring"}, func(a *agent.Agent) {
		worker = a
		agent.Handle(a, ledger, func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
	})
	waitFor(t, "the worker to connect", worker.Ready) // an ordered job fails if it precedes its task's first worker

	var stopping, hasKey atomic.Bool
	var running sync.WaitGroup
	submitter := newClient(t, c.urls...)
	running.Go(func() {
		for !stopping.Load() {
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			j, err := submitter.SubmitAndWait(ctx, api.Submission{Type: ledger.Type})
			cancel()
			if err != nil {
				t.Errorf("submit a declared task: %v", err)
				return
			}
			if j.State != job.Completed || j.Priority != *ledger.Priority {
				t.Errorf("job %d is %s with the priority %d and the error %+v", j.ID, j.State, j.Priority, j.Error)
				return
			}
			hasKey.Store(j.OrderingKey == ledger.OrderingKey)
			time.Sleep(50 * time.Millisecond)
		}
	})

	waitForKey = func() { waitFor(t, "a job to get its task's ordering key", hasKey.Load) }
	return waitForKey, func() {
		stopping.Store(true)
		running.Wait()
		stopAgent()
	}
}
