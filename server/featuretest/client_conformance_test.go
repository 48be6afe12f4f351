package featuretest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestClientConformance checks that the Go client has a working method for each operation in
// testdata/client-conformance.json. The Python and Node.js SDKs have the same test.
func TestClientConformance(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		var areas map[string][]struct{ Operation, Method, Path string }
		mustSucceed(t, json.Unmarshal(must(os.ReadFile("../../testdata/client-conformance.json")), &areas))
		sim.StartStandalone()
		sim.StartAgent(agent.Config{ID: "a1", Slots: 4}, func(a *agent.Agent) {
			agent.Handle(a, "ok", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
			agent.Handle(a, "fail", func(context.Context, *agent.Job[any]) (any, error) { return nil, errors.New("failed") })
			agent.Handle(a, "wait", func(ctx context.Context, _ *agent.Job[any]) (job.JSON, error) { return agent.WaitFor(ctx, "w", "go") })
		})
		exercises := map[string]func(*testing.T, *client.Client){
			"artifacts": exerciseArtifacts, "dead-letters": exerciseDeadLetters, "jobs": exerciseJobs, "queues": exerciseQueues,
			"runs": exerciseRuns, "schedules": exerciseSchedules, "twins": exerciseTwins, "workflows": exerciseWorkflows,
		}
		for area, operations := range areas {
			recorder := &routeRecorder{next: sim.Host.Transport()}
			for _, op := range operations {
				recorder.routes.Handle(op.Method+" "+op.Path, http.NotFoundHandler())
			}
			exercises[area](t, sim.NewClient(client.Config{HTTP: &http.Client{Transport: recorder}}))
			for _, op := range operations {
				if _, ok := recorder.succeeded.Load(op.Method + " " + op.Path); !ok {
					t.Errorf("no successful request used the operation %s", op.Operation)
				}
			}
		}
	})
}

// routeRecorder is a transport that records the route patterns of successful requests.
type routeRecorder struct {
	next      http.RoundTripper
	routes    http.ServeMux
	succeeded sync.Map
}

func (r *routeRecorder) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.next.RoundTrip(req)
	if err == nil && resp.StatusCode < 300 {
		_, pattern := r.routes.Handler(req)
		r.succeeded.Store(pattern, true)
	}
	return resp, err
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func count[T any](items iter.Seq2[T, error]) (n int) {
	for item, err := range items {
		must(item, err)
		n++
	}
	return n
}

var always client.Precondition

func exerciseArtifacts(t *testing.T, c *client.Client) {
	ctx, path := t.Context(), filepath.Join(t.TempDir(), "copy")
	digest := must(c.Artifacts.Upload(ctx, strings.NewReader("hello"), 5, client.UploadOptions{})).Digest
	equal(t, must(c.Artifacts.Get(ctx, digest)).Size, 5)
	mustSucceed(t, c.Artifacts.Download(ctx, digest, path, nil))
	equal(t, string(must(os.ReadFile(path))), "hello")
	equal(t, count(c.Artifacts.List(ctx, 0)), 1)
	mustSucceed(t, c.Artifacts.Delete(ctx, digest))
}

func exerciseDeadLetters(t *testing.T, c *client.Client) {
	ctx := t.Context()
	id := must(c.SubmitAndWait(ctx, api.Submission{Type: "fail", MaxAttempts: 1})).ID
	equal(t, must(c.DeadLetters.Summary(ctx, client.DeadLetterOptions{Linearizable: true})).Total, 1)
	equal(t, must(c.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: []job.ID{id}})).Changed, 1)
	equal(t, must(c.Wait(ctx, id)).State, job.Failed)
	equal(t, must(c.DeadLetters.Purge(ctx, client.DeadLetterSelection{IDs: []job.ID{id}})).Changed, 1)
}

func exerciseJobs(t *testing.T, c *client.Client) {
	ctx := t.Context()
	id := must(c.Submit(ctx, api.Submission{Type: "wait"})).ID
	must(c.Jobs.Signal(ctx, id, "go", 7))
	equal(t, string(must(c.Wait(ctx, id)).Result), "7")
}

func exerciseQueues(t *testing.T, c *client.Client) {
	ctx := t.Context()
	mustSucceed(t, c.Queues.SetLimit(ctx, "mail", client.LimitChange{Concurrency: new(2)}))
	equal(t, *must(c.Queues.Get(ctx, "mail", true)).Limit, api.QueueLimit{Key: "queue:mail", Concurrency: 2})
	mustSucceed(t, c.Queues.Pause(ctx, "mail", "maintenance"))
	equal(t, must(c.Queues.Get(ctx, "mail", true)).Paused, true)
	must(c.Queues.SetRetention(ctx, "mail", api.RetentionPolicy{Failed: time.Hour}))
	equal(t, must(c.Queues.SetRetention(ctx, "mail", api.RetentionPolicy{Completed: time.Hour})).Retention.Failed, job.Hour)
	equal(t, must(c.Queues.SetRetention(ctx, "mail", api.RetentionPolicy{})).Retention, nil)
	mustSucceed(t, c.Queues.Resume(ctx, "mail"))
	before := len(must(c.Queues.List(ctx)))
	mustSucceed(t, c.Queues.Delete(ctx, "mail"))
	equal(t, len(must(c.Queues.List(ctx))), before-1)
}

func exerciseSchedules(t *testing.T, c *client.Client) {
	ctx, name := t.Context(), "leap-day"
	d := api.ScheduleDefinition{Expressions: []string{"0 0 29 2 *"}, Template: api.ScheduleTemplate{Type: "ok"}}
	equal(t, len(must(c.Schedules.Preview(ctx, d, client.PreviewOptions{N: 2})).Next), 2)
	must(c.Schedules.Put(ctx, name, d, always))
	must(c.Schedules.Patch(ctx, name, map[string]any{"timezone": "Asia/Tokyo"}, always))
	equal(t, must(c.Schedules.Get(ctx, name)).Timezone, "Asia/Tokyo")
	equal(t, must(c.Schedules.Pause(ctx, name, "", time.Time{})).Paused, true)
	equal(t, must(c.Schedules.Resume(ctx, name)).Paused, false)
	maintenance := client.MaintenanceOptions{Filter: client.ScheduleOptions{Names: []string{name}}}
	equal(t, must(c.Schedules.PauseMany(ctx, maintenance, "", time.Time{})).Changed, 1)
	equal(t, must(c.Schedules.ResumeMany(ctx, maintenance)).Changed, 1)
	for row, err := range c.Schedules.Timeline(ctx, maintenance.Filter) {
		equal(t, must(row, err).Name, name)
	}
	equal(t, len(must(c.Schedules.NextTicks(ctx, name, 2, time.Time{})).Next), 2)
	equal(t, must(c.Schedules.Run(ctx, name, "")).Job.Type, "ok")
	from := time.Date(1996, 1, 1, 0, 0, 0, 0, time.UTC)
	equal(t, must(c.Schedules.Backfill(ctx, name, api.BackfillRequest{From: from, To: from.AddDate(1, 0, 0)})).Count, 1)
	equal(t, count(c.Schedules.Ticks(ctx, name, client.TickOptions{Linearizable: true})), 2)
	equal(t, count(c.Schedules.List(ctx, client.ScheduleOptions{})), 1)
	mustSucceed(t, c.Schedules.Delete(ctx, name, always))
}

func exerciseTwins(t *testing.T, c *client.Client) {
	ctx := t.Context()
	type state map[string]int
	must(c.Twins.PutDesired(ctx, "a1", state{"a": 1}, always))
	must(c.Twins.PatchDesired(ctx, "a1", state{"b": 2}, always))
	must(c.Agents.Matching("id=a1").PatchDesired(ctx, state{"c": 3}))
	must(c.Twins.PutReported(ctx, "a1", state{"a": 1}, always))
	must(c.Twins.PatchReported(ctx, "a1", state{"b": 2}, always))
	equal(t, string(must(c.Twins.Get(ctx, "a1")).Difference), `{"c":3}`)
	equal(t, len(must(c.Twins.List(ctx))), 1)
	mustSucceed(t, c.Twins.Delete(ctx, "a1"))
}

func exerciseWorkflows(t *testing.T, c *client.Client) {
	ctx, source := t.Context(), "workflow: greet\nsteps:\n- log: hello\n"
	equal(t, must(c.Workflows.Validate(ctx, []byte(source))).Valid, true)
	must(c.Workflows.Put(ctx, "greet", []byte(source), always))
	must(c.Workflows.Put(ctx, "greet", []byte(source+"- log: bye\n"), always))
	equal(t, must(c.Workflows.Get(ctx, "greet", 1)).Source, source)
	equal(t, len(must(c.Workflows.Versions(ctx, "greet"))), 2)
	equal(t, strings.Contains(must(c.Workflows.Diff(ctx, "greet", 1, 0)).Diff, "+- log: bye"), true)
	equal(t, len(must(c.Runs.Plan(ctx, "greet", nil, 0))), 2)
	before := count(c.Workflows.List(ctx))
	mustSucceed(t, c.Workflows.Delete(ctx, "greet", always))
	equal(t, count(c.Workflows.List(ctx)), before-1)
}

const releaseWorkflow = `workflow: release
steps:
  - {id: build, foreach: [1, 2], job: ok}
  - {id: review, approval: {message: "Release?", allow_self: true}}
  - {id: window, wait: {signal: open}}
  - {id: deploy, agents: id=a1, steps: [{job: ok, compensate: {job: ok}}]}
`

func exerciseRuns(t *testing.T, c *client.Client) {
	ctx := t.Context()
	must(c.Workflows.Put(ctx, "release", []byte(releaseWorkflow), always))
	id := must(c.Runs.Start(ctx, "release", nil, client.RunOptions{})).ID
	awaitReview := func() {
		time.Sleep(time.Second)
		equal(t, len(must(c.Runs.Get(ctx, id)).Waiting), 1)
	}
	awaitReview()
	equal(t, count(c.Runs.Items(ctx, id, "build")), 2)
	equal(t, strings.Contains(fmt.Sprint(must(c.Runs.Explain(ctx, id))), "review"), true)
	must(c.Runs.Pause(ctx, id, ""))
	must(c.Runs.Resume(ctx, id))
	must(c.Runs.Reject(ctx, id, "review", api.VoteRequest{}))
	equal(t, must(c.Runs.Wait(ctx, id)).State, job.RunFailed)
	must(c.Runs.Retry(ctx, id, api.RetryRunRequest{}))
	awaitReview()
	must(c.Runs.Approve(ctx, id, "review", api.VoteRequest{Request: must(c.Runs.Get(ctx, id)).Waiting[0].Request}))
	must(c.Runs.Signal(ctx, id, "open", nil))
	equal(t, must(c.Runs.Wait(ctx, id)).State, job.RunCompleted)
	equal(t, len(must(c.Runs.Targets(ctx, id, "deploy")).Targets), 1)

	others, err := c.Runs.StartMany(ctx, "release", []api.RunRequest{{}, {}, {}, {Tags: []string{""}}})
	if rejected, ok := errors.AsType[*client.ItemsRejectedError](err); !ok || len(rejected.Problems) != 1 || rejected.Problems[3] == nil {
		t.Fatalf("got the error %v, want only the last run rejected", err)
	}
	for i, stop := range []func(context.Context, job.ID, string) (*api.Run, error){c.Runs.Cancel, c.Runs.Terminate, c.Runs.RollBack} {
		must(stop(ctx, others[i].ID, ""))
		equal(t, must(c.Runs.Wait(ctx, others[i].ID)).State, job.RunCancelled)
	}
	mustSucceed(t, c.Runs.Delete(ctx, id))
	equal(t, count(c.Runs.List(ctx, client.RunListOptions{Linearizable: true, States: []job.RunState{job.RunCancelled}})), 3)
}
