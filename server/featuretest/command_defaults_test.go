package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestCommandHasOneAttempt creates a failing command in every supported way, and counts its executions.
// The CLI and the SDKs apply no defaults of their own, and send these requests.
func TestCommandHasOneAttempt(t *testing.T) {
	t.Parallel()
	const (
		submit   = "POST /v1/jobs "
		schedule = "PUT /v1/schedules/s "
		tick     = "POST /v1/schedules/s/run "
		start    = "POST /v1/workflows/w/runs {}"
		yearly   = schedule + `{"expressions":"@yearly","template":{$JOB}}`
		echoes   = schedule + `{"expressions":"@yearly","template":{"type":"echo"}}`
	)
	workflow := func(fields string) string { return `PUT /v1/workflows/w {"workflow":"w",` + fields + `}` }
	defaults := func(fields string) string { return `PUT /v1/types/exec {"defaults":{` + fields + `}}` }
	expand := strings.NewReplacer(
		"$JOB", `"type":"exec","payload":{"argv":["false"]}`,
		"$STEP", `"job":"exec","with":{"argv":["false"]}`,
	).Replace

	for name, c := range map[string]struct {
		requests []string
		// retries is the number of executions after the first.
		retries int
	}{
		"job":            {requests: []string{submit + `{$JOB}`}},
		"bulk":           {requests: []string{`POST /v1/jobs/batch [{$JOB}]`}},
		"atomic bulk":    {requests: []string{`POST /v1/jobs/batch?atomic=true [{$JOB}]`}},
		"edited job":     {requests: []string{submit + `{$JOB,"delay":"5s"}`, `PATCH /v1/jobs/1 {"priority":7}`}},
		"batch":          {requests: []string{`POST /v1/batches {"jobs":[{$JOB}]}`}},
		"batch callback": {requests: []string{`POST /v1/batches {"jobs":[{"type":"echo"}],"on_complete":{$JOB}}`}},
		"child job":      {requests: []string{submit + `{"type":"parent"}`}},
		"defined type":   {requests: []string{defaults(`"timeout":"1h"`), submit + `{$JOB}`}},
		"error rule":     {requests: []string{`PUT /v1/types/exec {"error_rules":[{"match":"error","action":"retry"}]}`, submit + `{$JOB}`}},

		"schedule":         {requests: []string{schedule + `{"expressions":"1 0 1 1 *","template":{$JOB}}`}},
		"manual tick":      {requests: []string{yearly, tick}},
		"backfill":         {requests: []string{yearly, `POST /v1/schedules/s/backfill {"from":"1998-06-01T00:00:00Z","to":"1999-06-01T00:00:00Z"}`}},
		"patched schedule": {requests: []string{echoes, `PATCH /v1/schedules/s {"template":{$JOB}}`, tick}},
		"edited schedule":  {requests: []string{echoes, schedule + `{"revision":$REV,"expressions":"@yearly","template":{$JOB,"max_attempts":5}}`, tick}},
		"applied schedule": {requests: []string{
			`POST /v1/apply {"files":[{"path":"s.yaml","content":"{kind: schedule, name: s, expressions: '@yearly', template: {type: exec, payload: {argv: [x]}}}"}]}`, tick,
		}},

		"step":          {requests: []string{workflow(`"steps":[{$STEP}]`), start}},
		"computed step": {requests: []string{workflow(`"steps":[{"job":"${{ 'ex' + 'ec' }}","with":{"argv":["false"]}}]`), start}},
		"loop":          {requests: []string{workflow(`"steps":[{"foreach":[1],"steps":[{$STEP}]}]`), start}},
		"finally":       {requests: []string{workflow(`"steps":[{"job":"echo"}],"finally":[{$STEP}]`), start}},
		"compensation":  {requests: []string{workflow(`"on_failure":"compensate","steps":[{"job":"echo","compensate":{$STEP}},{"fail":"no"}]`), start}},
		"webhook":       {requests: []string{workflow(`"triggers":[{"webhook":{"name":"h"}}],"steps":[{$STEP}]`), `POST /v1/hooks/h {}`}},
		"event trigger": {requests: []string{workflow(`"triggers":[{"event":{"type":"job.completed"}}],"steps":[{$STEP}]`), submit + `{"type":"echo"}`}},
		"agents step":   {requests: []string{workflow(`"steps":[{"agents":{"match":"id=a"},$STEP}]`), start}},
		"rollout":       {requests: []string{defaults(`"max_attempts":3`), `POST /v1/rollouts {"match":"id=a","command":["false"]}`}},

		"max_attempts":        {retries: 1, requests: []string{submit + `{$JOB,"max_attempts":2}`}},
		"retry":               {retries: 4, requests: []string{submit + `{$JOB,"retry":{"backoff":"exponential"}}`}},
		"step with retry":     {retries: 4, requests: []string{workflow(`"steps":[{$STEP,"retry":{"on":"error"}}]`), start}},
		"type's max_attempts": {retries: 2, requests: []string{yearly, defaults(`"max_attempts":3`), tick}},
		"type's retry":        {retries: 4, requests: []string{defaults(`"retry":{"initial":"1s"}`), submit + `{$JOB}`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				node := sim.StartStandalone()
				var mu sync.Mutex
				executions := 0
				sim.StartAgent(agent.Config{ID: "a", Outbox: t.TempDir()}, func(a *agent.Agent) {
					agent.Handle(a, "echo", func(context.Context, *agent.Job[any]) (string, error) { return "", nil })
					agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
						return agent.Invoke(ctx, "child", task.Definition[any, any]{Type: "exec"}.With(commandPayload))
					})
					agent.Handle(a, "exec", func(context.Context, *agent.Job[any]) (any, error) {
						mu.Lock()
						defer mu.Unlock()
						executions++
						return nil, errors.New("rejected")
					})
				})

				raw := newRawClient(t, sim, node)
				for _, request := range c.requests {
					if strings.Contains(request, "$REV") {
						request = strings.ReplaceAll(request, "$REV", fmt.Sprint(succeeds(node.Client.Schedules.Get(t.Context(), "s"))(t).Rev))
					}
					parts := strings.SplitN(expand(request), " ", 3)
					if status, response := raw.do(parts[0], parts[1], parts[2]); status >= http.StatusMultipleChoices {
						t.Fatalf("%s: status %d: %s", request, status, response)
					}
				}
				time.Sleep(90 * time.Second)

				mu.Lock()
				defer mu.Unlock()
				equal(t, executions, c.retries+1)
			})
		})
	}
}

// TestLostCommandWaitsForItsLease crashes the agent of a command that has just started.
func TestLostCommandWaitsForItsLease(t *testing.T) {
	t.Parallel()
	const command = "job: exec, with: {argv: [export]}"
	const agents = "agents: {match: id=a, unreachable_after: 40s}, "
	for name, c := range map[string]struct {
		step, schedule string
		want           time.Duration
	}{
		"default":        {step: command, want: 5 * time.Minute},
		"explicit lease": {step: agents + command + ", lease: 90s", want: 90 * time.Second},
		"schedule":       {step: command, schedule: "@every 1m", want: time.Minute},
		"target":         {step: agents + command, want: 40 * time.Second},
		"nested step":    {step: agents + "steps: [{foreach: [1], steps: [{" + command + "}]}]", want: 40 * time.Second},
		"child run":      {step: agents + "workflow: child", want: 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				ctx, cl := t.Context(), sim.StartStandalone().Client
				x := newExclusiveJob(t)
				a := sim.StartAgent(agent.Config{ID: "a"}, x.register)
				succeeds(cl.Workflows.Put(ctx, "child", []byte("workflow: child\nsteps: [{"+command+"}]"), client.Precondition{}))(t)
				succeeds(cl.Workflows.Put(ctx, "w", []byte("workflow: w\nsteps: [{"+c.step+"}]"), client.Precondition{}))(t)
				if c.schedule == "" {
					succeeds(cl.Runs.Start(ctx, "w", nil, client.RunOptions{}))(t)
				} else {
					succeeds(cl.Schedules.Put(ctx, "s", api.ScheduleDefinition{Expressions: []string{c.schedule}, Workflow: "w"}, client.Precondition{}))(t)
					succeeds(cl.Schedules.Run(ctx, "s", ""))(t)
					succeeds(cl.Schedules.Pause(ctx, "s", "", time.Time{}))(t)
				}
				receive(t, x.started)
				time.Sleep(2 * time.Second)
				a.Crash()
				crashedAt := time.Now()

				j := succeeds(cl.Wait(ctx, jobsOfType(t, cl, "exec")[0].ID))(t)
				if wait := time.Since(crashedAt); j.State != job.Failed || (wait-c.want).Abs() > 6*time.Second {
					t.Fatalf("the job is %s after %s, want failed after %s", j.State, wait, c.want)
				}
				wantParts(t, j.Error.Message, "the lease expired", "was not repeated", "max_attempts")
			})
		})
	}
}

func jobsOfType(t *testing.T, c *client.Client, jobType string) (jobs []*job.Job) {
	t.Helper()
	for j, err := range c.Jobs.List(t.Context(), client.ListOptions{Filter: client.Filter{Types: []string{jobType}}}) {
		mustSucceed(t, err)
		jobs = append(jobs, j)
	}
	return jobs
}

func TestRunShowsWarningsAndKeepsJobs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		ctx, c := t.Context(), sim.StartStandalone().Client
		changeSetting(t, c, "retention_completed", "1m")
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "warn", func(_ context.Context, j *agent.Job[string]) (string, error) {
				j.SetWarning(j.Args)
				return "", nil
			})
		})
		succeeds(c.Workflows.Put(ctx, "child", []byte("workflow: child\nsteps: [{id: inner, job: warn, with: c}]"), client.Precondition{}))(t)
		id := startWorkflow(t, c, `retention: 10m
steps:
  - {id: first, job: warn, with: a}
  - {foreach: [1, 2], steps: [{id: item, job: warn, with: b}]}
  - {workflow: child}`)

		var got []string
		for _, w := range succeeds(c.Runs.Wait(ctx, id))(t).Warnings {
			equal(t, succeeds(c.Jobs.Get(ctx, w.Job))(t).Warning, w.Message)
			got = append(got, fmt.Sprint(w.Step, " ", w.Message, " ", w.Repeated))
		}
		equal(t, strings.Join(got, ", "), "first a false, item b true, inner c false")

		time.Sleep(9 * time.Minute)
		equal(t, len(jobsOfType(t, c, "warn")), 4)
		time.Sleep(5 * time.Minute)
		equal(t, len(jobsOfType(t, c, "warn")), 0)
	})
}
