package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// optionCase declares one option. A job has it if the JSON of the job's field contains the text.
type optionCase struct {
	value       string
	field, text string
}

var optionCases = map[string]optionCase{
	"queue":             {`"intl"`, "queue", "intl"},
	"priority":          {`9`, "priority", "9"},
	"max_attempts":      {`7`, "max_attempts", "7"},
	"retry":             {`{"initial":"3m"}`, "retry", "3m"},
	"timeout":           {`"4m"`, "timeout", "4m"},
	"lease":             {`"2m"`, "lease", "2m"},
	"tags":              {`["red"]`, "tags", "red"},
	"concurrency":       {`[{"key_from":"payload.user","limit":50}]`, "concurrency", `"key":"ada"`},
	"rate":              {`[{"key_from":"payload.user","n":50,"per":"1s"}]`, "rate", `"key":"ada"`},
	"fairness_key":      {`"acme"`, "fairness_key", "acme"},
	"fairness_key_from": {`"payload.user"`, "fairness_key", "ada"},
	"requires":          {`"zone=a"`, "requires", "zone=a"},
	"placement":         {`"pack"`, "placement", "pack"},
	"resources":         {`{"gpu":2}`, "resources", `"gpu":2`},
	"on_failure":        {`"cleanup"`, "on_failure", "cleanup"},
	"retention":         {`"5h"`, "retention", "5h"},
	"secrets":           {`["key"]`, "secrets", "key"},
	"metadata":          {`{"team":"billing"}`, "metadata", "billing"},
	"expires_in":        {`"6h"`, "expires_at", "T06:"},
	"delay":             {`"3h"`, "run_at", "T03:"},
	"ordering_key":      {`"line"`, "ordering_key", "line"},
	"ordering_key_from": {`"payload.user"`, "ordering_key", "ada"},
	"unique":            {`{"by":["/user"]}`, "unique", "/user"},
	"debounce":          {`{"wait":"8m"}`, "debounce", "8m"},
	"collect":           {`{"wait":"9m"}`, "collect", "9m"},
}

// fieldsOfOneJob lists the fields of a submission that a task cannot declare.
var fieldsOfOneJob = []string{
	"type", "payload", "payload_bytes", "run_at", "expires_at", "correlation_id", "traceparent", "idempotency_key",
	"depends_on", "batch", "without",
}

// routeCase submits a job that has only a type and a payload, unless the route is the task's own.
type routeCase struct {
	route  admission.Route
	submit func(r *routeRun, t task.Definition[any, any])
	// warned lists the options that the job lacks with a warning, and dropped those that it lacks without one.
	warned, dropped string
	// refused lists the options for which the submission fails.
	refused string
}

const (
	mergingOptions = "unique debounce collect"
	awaitedOptions = mergingOptions + " ordering_key ordering_key_from"
	userPayload    = `{"user":"ada"}`
)

var routeCases = map[string]routeCase{
	"own": {submit: func(r *routeRun, d task.Definition[any, any]) {
		_, err := d.Enqueue(r.t.Context(), r.client, json.RawMessage(userPayload))
		failOnError(r.t, err)
	}},
	"by-name": {submit: func(r *routeRun, d task.Definition[any, any]) {
		_, err := r.client.Submit(r.t.Context(), api.Submission{Type: d.Type, Payload: json.RawMessage(userPayload)})
		failOnError(r.t, err)
	}},
	"curl": {submit: requests(`POST /v1/jobs $job`)},
	"cli": {submit: func(r *routeRun, d task.Definition[any, any]) {
		runCommandLine(r.t, r.sim, r.node, "job submit "+d.Type+" --payload "+userPayload, "")
	}},
	"batch": {submit: requests(`POST /v1/batches {"jobs":[$job]}`), refused: mergingOptions},
	// The relay is a separate module. It sends each message in a bulk request, with an idempotency key.
	// TestMessagesTakeTaskOptions in that module runs the relay itself.
	"relay": {
		submit: func(r *routeRun, d task.Definition[any, any]) {
			message := api.Submission{Type: d.Type, Payload: json.RawMessage(userPayload), IdempotencyKey: d.Type}
			_, err := r.client.SubmitBatch(r.t.Context(), []api.Submission{message}, client.BatchOptions{})
			failOnError(r.t, err)
		},
		warned: "debounce collect",
	},
	"tick": {
		route:  admission.Tick,
		submit: requests(`PUT /v1/schedules/$type {"expressions":["@every 1m"],"template":$job}`),
		warned: "debounce collect",
	},
	"manual-tick": {
		route:  admission.Tick,
		submit: requests(`PUT /v1/schedules/$type {"expressions":["@yearly"],"template":$job}`, `POST /v1/schedules/$type/run {}`),
		warned: "debounce collect",
	},
	"backfill": {
		route: admission.Backfill,
		submit: requests(`PUT /v1/schedules/$type {"expressions":["@yearly"],"overlap":"allow","template":$job}`,
			`POST /v1/schedules/$type/backfill {"from":"1997-06-01T00:00:00Z","to":"1999-06-01T00:00:00Z"}`),
		warned: mergingOptions,
	},
	"step": {
		route:  admission.Step,
		submit: requests(putStepWorkflow, `POST /v1/workflows/$type/runs {}`),
		warned: mergingOptions,
	},
	"callback": {
		route:  admission.Callback,
		submit: requests(`POST /v1/batches {"jobs":[{"type":"parent","payload":{}}],"on_complete":$job}`),
		warned: mergingOptions,
	},
	"failure-handler": {
		route:   admission.FailureHandler,
		submit:  requests(`POST /v1/jobs {"type":"doomed","payload":` + userPayload + `,"on_failure":"$type"}`),
		warned:  mergingOptions,
		dropped: "on_failure",
	},
	"awaited-step": {route: admission.AwaitedStep, submit: requests(putStepWorkflow, parentRequest("run")), warned: awaitedOptions},
	"child":        {route: admission.AwaitedChild, submit: requests(parentRequest("invoke")), warned: mergingOptions},
	"detached":     {submit: requests(parentRequest("detach"))},
	"compensation": {
		route:   admission.Compensation,
		submit:  requests(parentRequest("compensate")),
		dropped: mergingOptions + " delay expires_in",
	},
}

const putStepWorkflow = `PUT /v1/workflows/$type {"workflow":"$type","steps":[{"job":"$type","with":` + userPayload + `}]}`

func parentRequest(action string) string {
	return `POST /v1/jobs {"type":"parent","payload":{"action":"` + action + `","type":"$type"}}`
}

// requests returns a function that sends each "METHOD PATH BODY", with $type and $job replaced.
func requests(lines ...string) func(*routeRun, task.Definition[any, any]) {
	return func(r *routeRun, d task.Definition[any, any]) {
		replacer := strings.NewReplacer("$type", d.Type, "$job", fmt.Sprintf(`{"type":%q,"payload":%s}`, d.Type, userPayload))
		for _, line := range lines {
			sendRequest(r.t, r.sim, r.node, replacer.Replace(line))
		}
	}
}

type routeRun struct {
	t      *testing.T
	sim    *simtest.Cluster
	node   *simtest.Node
	client *client.Client
}

type parentPlan struct{ Action, Type string }

func runParent(ctx context.Context, j *agent.Job[parentPlan]) (result any, err error) {
	payload := json.RawMessage(userPayload)
	child := task.Definition[any, any]{Type: j.Args.Type}.With(payload)
	switch j.Args.Action {
	case "invoke":
		return agent.Invoke(ctx, "child", child)
	case "detach":
		return agent.Detach(ctx, "child", child)
	case "run":
		return agent.Invoke(ctx, "child", agent.Workflow[any](j.Args.Type, nil))
	case "compensate":
		err = agent.Saga(ctx, "saga", func(ctx context.Context) error {
			undo := agent.Compensate(func(int) task.Child[any] { return child })
			if _, err := agent.Step(ctx, "work", func(context.Context) (int, error) { return 1, nil }, undo); err != nil {
				return err
			}
			return agent.Permanent(context.Canceled)
		})
	}
	return nil, err
}

func TestEveryOptionAndRouteHasACase(t *testing.T) {
	t.Parallel()
	for _, field := range api.SubmissionFields() {
		_, hasCase := optionCases[field.Name]
		if hasCase == slices.Contains(fieldsOfOneJob, field.Name) || hasCase != (model.OptionNamed(field.Name) != 0) {
			t.Errorf("list %s in optionCases if a task can declare it, and otherwise in fieldsOfOneJob", field.Name)
		}
	}

	covered := map[admission.Route]bool{}
	for _, c := range routeCases {
		covered[c.route] = true
	}
	for route := range admission.RouteCount {
		if !covered[route] {
			t.Errorf("add route %d to routeCases", route)
		}
	}
}

// TestTaskOptionsOnEveryRoute pauses the tasks' types, so that no hand-back can supply an option.
func TestTaskOptionsOnEveryRoute(t *testing.T) {
	t.Parallel()
	for routeName, route := range routeCases {
		t.Run(routeName, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				r := &routeRun{t: t, sim: sim, node: sim.StartStandalone()}
				r.client = r.node.Client
				tasks := r.declareTasks()
				for option, definition := range tasks {
					if !slices.Contains(strings.Fields(route.refused), option) {
						route.submit(r, definition)
					}
				}

				time.Sleep(90 * time.Second)
				for option, definition := range tasks {
					r.checkJob(route, option, definition.Type)
				}
			})
		})
	}
}

// declareTasks starts an agent with one task for each option, and returns the tasks by option.
func (r *routeRun) declareTasks() map[string]task.Definition[any, any] {
	tasks := map[string]task.Definition[any, any]{}
	for option, c := range optionCases {
		var s api.Submission
		failOnError(r.t, json.Unmarshal(fmt.Appendf(nil, `{"type":"t-%s",%q:%s}`, option, option, c.value), &s))
		tasks[option] = task.Definition[any, any](s)
		sendRequest(r.t, r.sim, r.node, "POST /v1/types/"+s.Type+"/pause {}")
	}

	r.sim.StartAgent(agent.Config{ID: "worker", Slots: 8}, func(a *agent.Agent) {
		agent.Handle(a, "parent", runParent)
		agent.Handle(a, "doomed", func(context.Context, *agent.Job[any]) (any, error) { return nil, agent.Permanent(context.Canceled) })
		agent.HandleCollected(a, tasks["collect"], func(context.Context, *agent.Job[[]any]) (any, error) { return 0, nil })
		for option, definition := range tasks {
			if option != "collect" {
				agent.Handle(a, definition, func(context.Context, *agent.Job[any]) (any, error) { return 0, nil })
			}
		}
	})
	return tasks
}

func (r *routeRun) checkJob(route routeCase, option, jobType string) {
	lists := func(names string) bool { return slices.Contains(strings.Fields(names), option) }
	if lists(route.refused) {
		batch := api.BatchDefinition{Jobs: []api.Submission{{Type: jobType, Payload: json.RawMessage(userPayload)}}}
		_, err := r.client.Batches.Create(r.t.Context(), batch, client.Attempt{})
		if want := "the task " + jobType + " declares " + option; err == nil || !strings.Contains(err.Error(), want) {
			r.t.Errorf("%s: the error is %v, want one with %q", option, err, want)
		}
		return
	}

	var j *job.Job
	for listed, err := range r.client.Jobs.List(r.t.Context(), client.ListOptions{Filter: client.Filter{Types: []string{jobType}}}) {
		failOnError(r.t, err)
		j = listed
	}
	if j == nil {
		r.t.Errorf("%s: no job was created", option)
		return
	}

	text, err := json.Marshal(j)
	failOnError(r.t, err)
	var fields map[string]json.RawMessage
	failOnError(r.t, json.Unmarshal(text, &fields))

	c := optionCases[option]
	has, want := strings.Contains(string(fields[c.field]), c.text), !lists(route.warned) && !lists(route.dropped)
	isWarned := strings.Contains(j.Warning, "declares "+strings.TrimSuffix(option, "_from"))
	if has != want || isWarned != lists(route.warned) || j.State.Terminal() {
		r.t.Errorf("%s: want the option %t and a warning %t, got %s", option, want, lists(route.warned), text)
	}
}
