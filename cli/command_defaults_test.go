package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestWaysToRunACommand runs a failing command in every supported way, and checks the time limits, attempts
// and background processes in the table of docs/reference/builtin-handlers.md.
func TestWaysToRunACommand(t *testing.T) {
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
		// requests holds HTTP requests and command lines. A command's stdin is the previous one's stdout.
		requests []string
		// limit is the time limit of each execution, or zero for none.
		limit           time.Duration
		keepsBackground bool
		// retries is the number of executions after the first.
		retries int
	}{
		"orrery exec":       {limit: 24 * time.Hour, keepsBackground: true, requests: []string{"orrery exec -- false"}},
		"exec with a limit": {limit: time.Minute, keepsBackground: true, requests: []string{"orrery exec --timeout 1m -- false"}},
		"exec that waits":   {limit: 24 * time.Hour, keepsBackground: true, requests: []string{"orrery exec --offline wait -- false"}},
		"fire and forget":   {limit: 24 * time.Hour, keepsBackground: true, requests: []string{"orrery exec --fire-and-forget -- false"}},
		"orrery call":       {limit: 30 * time.Second, requests: []string{`orrery call exec --payload {"argv":["false"]}`}},
		"call with input":   {limit: 24 * time.Hour, requests: []string{`orrery call exec --input - --payload {"argv":["false"]}`}},
		"HTTP call":         {limit: 30 * time.Second, requests: []string{`POST /v1/call/exec {"argv":["false"]}`}},
		"call step":         {limit: 30 * time.Second, requests: []string{workflow(`"steps":[{"call":"exec","with":{"argv":["false"]}}]`), start}},

		"job submit":      {requests: []string{"orrery job submit exec -- false"}},
		"schedule create": {requests: []string{"orrery schedule create s @yearly -- false", tick}},
		"crontab":         {keepsBackground: true, requests: []string{"orrery import crontab - --host h --timezone UTC --dialect debian", "orrery apply -f -"}},
		"rollout start":   {keepsBackground: true, requests: []string{"orrery rollout start --on id=a -- false"}},
		"rollback":        {keepsBackground: true, requests: []string{"orrery rollout start --on id=a --rollback false -- ignored"}},

		"job":            {requests: []string{submit + `{$JOB}`}},
		"bulk":           {requests: []string{`POST /v1/jobs/batch [{$JOB}]`}},
		"atomic bulk":    {requests: []string{`POST /v1/jobs/batch?atomic=true [{$JOB}]`}},
		"edited job":     {requests: []string{submit + `{$JOB,"delay":"5s"}`, `PATCH /v1/jobs/1 {"priority":7}`}},
		"batch":          {requests: []string{`POST /v1/batches {"jobs":[{$JOB}]}`}},
		"batch callback": {requests: []string{`POST /v1/batches {"jobs":[{"type":"echo"}],"on_complete":{$JOB}}`}},
		"child job":      {requests: []string{submit + `{"type":"parent"}`}},
		"defined type":   {limit: time.Hour, requests: []string{defaults(`"timeout":"1h"`), submit + `{$JOB}`}},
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
		"rollout":       {keepsBackground: true, requests: []string{defaults(`"max_attempts":3`), `POST /v1/rollouts {"match":"id=a","command":["false"]}`}},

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
				var recorder commandRecorder
				sim.StartAgent(agent.Config{ID: "a", Labels: map[string]string{"host": "h"}}, recorder.register)

				piped := "1 0 1 1 * false\n" // a crontab that fires a minute after the simulation starts
				for _, request := range c.requests {
					if strings.Contains(request, "$REV") {
						s, err := node.Client.Schedules.Get(t.Context(), "s")
						failOnError(t, err)
						request = strings.ReplaceAll(request, "$REV", fmt.Sprint(s.Rev))
					}
					if line, ok := strings.CutPrefix(request, "orrery "); ok {
						piped = runCommandLine(t, sim, node, line, piped)
					} else {
						sendRequest(t, sim, node, expand(request))
					}
				}
				time.Sleep(90 * time.Second)

				recorder.mu.Lock()
				defer recorder.mu.Unlock()
				want := slices.Repeat([]commandExecution{{c.limit, c.keepsBackground}}, c.retries+1)
				if !slices.Equal(recorder.executions, want) {
					t.Errorf("got the executions %+v, want %+v", recorder.executions, want)
				}
			})
		})
	}
}

type commandExecution struct {
	limit           time.Duration
	keepsBackground bool
}

// commandRecorder fails every command, and records all but the program "ignored".
type commandRecorder struct {
	mu         sync.Mutex
	executions []commandExecution
}

func (r *commandRecorder) register(a *agent.Agent) {
	agent.Handle(a, "echo", func(context.Context, *agent.Job[any]) (string, error) { return "", nil })
	agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
		return agent.Invoke(ctx, "child", task.Definition[any, any]{Type: "exec"}.With(map[string]any{"argv": []string{"false"}}))
	})
	agent.Handle(a, "exec", func(_ context.Context, j *agent.Job[any]) (any, error) {
		var payload payloads.Exec
		if payloads.Decode(j.Payload, &payload) == nil && payload.Argv[0] != "ignored" {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.executions = append(r.executions, commandExecution{j.Timeout.Round(time.Second), payload.RequestsKeepBackground()})
		}
		return nil, errors.New("rejected")
	})
}

// runCommandLine runs orrery against node and returns its stdout, whatever its exit code.
func runCommandLine(t *testing.T, sim *simtest.Cluster, node *simtest.Node, line, stdin string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	variables := map[string]string{"ORRERY_ADDR": node.URL()}
	env := Env{
		In:     strings.NewReader(stdin),
		Out:    &stdout,
		Err:    &stderr,
		Getenv: func(name string) string { return variables[name] },
	}
	code := runOnHost(t.Context(), sim.Net.Host("127.0.0.1"), env, strings.Fields(line))
	t.Logf("orrery %s: exit code %d: %s", line, code, &stderr)
	return stdout.String()
}

// sendRequest sends "METHOD PATH BODY" to node, and fails the test if the node rejects it.
func sendRequest(t *testing.T, sim *simtest.Cluster, node *simtest.Node, request string) {
	t.Helper()
	parts := strings.SplitN(request, " ", 3)
	req, err := http.NewRequestWithContext(t.Context(), parts[0], node.URL()+parts[1], strings.NewReader(parts[2]))
	failOnError(t, err)
	req.Header.Set("Content-Type", "application/json")

	resp, err := sim.Host.Transport().RoundTrip(req)
	failOnError(t, err)
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s: status %d: %s", request, resp.StatusCode, body)
	}
}
