package httpapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
)

// runView returns the run with the input that counts.
func runView(r *job.Run) *api.Run {
	shown := &api.Run{Run: *r}
	shown.RunSpec.Input = r.EffectiveInput()
	return shown
}

type (
	runStateSchema     struct{}
	runStepStateSchema struct{}
)

// Schema implements huma.SchemaProvider.
func (runStateSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.RunPending, job.RunTimedOut))
}

// Schema implements huma.SchemaProvider.
func (runStepStateSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.StepRunning, job.StepTimedOut))
}

// runResource is all of the API that is about runs.
func (a *API) runResource() resource {
	return resource{
		tag: "runs", doc: "Executions of workflows.",
		routes: slices.Concat(a.runReadRoutes(), a.runWriteRoutes(), a.runControlRoutes()),
		schemaAliases: map[reflect.Type]reflect.Type{
			typeOf[job.RunState]():     typeOf[runStateSchema](),
			typeOf[job.RunStepState](): typeOf[runStepStateSchema](),
		},
		fieldDocs: runDocs(),
	}
}

func (a *API) runReadRoutes() []route {
	return []route{
		{
			method: http.MethodGet, path: "/v1/runs", operationID: "listRuns", tag: "runs", permission: access.View,
			summary: "List runs, newest first",
			doc:     "Runs that are a part of another one are only listed with parent.",
			params: slices.Concat([]param{
				{name: "workflow", kind: "string", doc: "Only runs of this workflow."},
				{name: "state", kind: "list", doc: "Only runs in one of these states.", enum: enumNames(job.RunPending, job.RunTimedOut)},
				{name: "tag", kind: "list", doc: "Only runs with all of these tags."},
				{name: "parent", kind: "integer", doc: "Only runs that this run has begun."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: typeOf[api.RunList]()}},
			curl:      `"$ORRERY/v1/runs?workflow=deploy-app&state=running,failed"`,
			handle:    a.listRuns,
		},
		{
			method: http.MethodGet, path: "/v1/runs/{id}", operationID: "getRun", tag: "runs", permission: access.View,
			summary: "Get a run with its steps, now or when it has ended",
			params: slices.Concat([]param{
				{name: "wait", kind: "duration", doc: "Wait for the end of the run for up to this long, at most 10m; then it comes as it is.", example: "30s"},
				{name: "graph", kind: "boolean", defaultValue: false, doc: "With all steps of the definition, also those that have not begun."},
			}, consistencyParams()),
			responses: runResponses(), errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/runs/42?wait=30s"`,
			handle: a.getRun,
		},
		{
			method: http.MethodGet, path: "/v1/runs/{id}/steps/{step}/items", operationID: "listRunItems", tag: "runs", permission: access.View,
			summary: "List the items of a step that does something for many",
			params: slices.Concat([]param{
				{name: "state", kind: "list", doc: "Only items in one of these states.", enum: enumNames(job.StepRunning, job.StepTimedOut)},
				{name: "after", kind: "integer", doc: "Begin after this item."},
				{name: "limit", kind: "integer", doc: "How many items a page has at most, 1 to 1000; 50 by default."},
			}, consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page, in the order of the items.", body: typeOf[api.RunItems]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/runs/42/steps/install/items?state=failed"`,
			handle: a.listRunItems,
		},
		{
			method: http.MethodGet, path: "/v1/runs/{id}/explain", operationID: "explainRun", tag: "runs", permission: access.View,
			summary:   "Say why a run has not ended",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "In sentences.", body: typeOf[api.RunExplanation]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/runs/42/explain`,
			handle: a.explainRun,
		},
	}
}

func runResponses() []responseSpec {
	return []responseSpec{{status: http.StatusOK, doc: "The run as it is now.", body: typeOf[api.Run]()}}
}

func (a *API) listRuns(w *response, r *http.Request, q *query) error {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	f := fsm.RunFilter{
		Namespace: w.namespace, Workflow: q.nonEmptyString("workflow", job.MaxName), Parent: job.ID(q.integer("parent", 0, 1, 1<<62)), Tags: q.list("tag"),
	}
	f.States = enumList[job.RunState](q, "state")
	p := q.page("runs")
	if err := a.ensureFresh(r.Context(), w, q, true); err != nil {
		return err
	}
	rows, next, err := a.machine.Runs(r.Context(), f, p.after, p.limit)
	if err != nil {
		return err
	}
	list := api.RunList{Runs: make([]*api.Run, len(rows))}
	for i, row := range rows {
		list.Runs[i] = runView(row)
		list.Runs[i].Steps = briefSteps(row.Steps)
	}
	if next != 0 {
		list.NextCursor = encodeCursor(next, p.scope)
		setNextLink(w, r, list.NextCursor)
	}
	return a.writeJSON(w, http.StatusOK, &list)
}

// briefSteps returns the steps without their outputs and forms, for lists.
func briefSteps(steps []job.RunStep) []job.RunStep {
	short := append([]job.RunStep{}, steps...) // never nil, which would be encoded as null
	for i := range short {
		short[i].Output, short[i].Votes = nil, slices.Clone(short[i].Votes)
		for k := range short[i].Votes {
			short[i].Votes[k].Form = nil
		}
	}
	return short
}

// enumList reads a parameter with states; the first that is none is a fault of the query.
func enumList[S any, P interface {
	*S
	UnmarshalText(text []byte) error
}](q *query, name string) (list []S) {
	for _, text := range q.list(name) {
		var s S
		if err := P(&s).UnmarshalText([]byte(text)); err != nil {
			q.fail("invalid_value", name, "%s", errorWithSuggestion(err))
			continue
		}
		list = append(list, s)
	}
	return list
}

// pathRunID reads a run's id from the path.
func pathRunID(r *http.Request) (job.ID, error) {
	text := r.PathValue("id")
	id, err := strconv.ParseInt(text, 10, 64)
	if err != nil || id <= 0 || text[0] == '+' {
		return 0, errInvalid("invalid_id", "%q is not a run's id; ids are whole numbers such as 42", textutil.Excerpt(text))
	}
	return job.ID(id), nil
}

// findRun returns a run as this node knows it. That there is none is said only after the leader was
// asked how far the log has come.
func (a *API) findRun(ctx context.Context, w *response, id job.ID) (*job.Run, error) {
	for asked := false; ; asked = true {
		run, err := a.machine.WorkflowRun(ctx, id)
		if err == nil && run.Namespace != w.namespace {
			err = fsm.ErrNoRun(id)
		}
		if job.KindOf(err) != job.NotFound || asked {
			return run, err
		}
		if err := a.catchUp(ctx); err != nil {
			return nil, err
		}
	}
}

// requestedRun returns the run that a request to read names.
func (a *API) requestedRun(w *response, r *http.Request, q *query) (*job.Run, error) {
	id, err := pathRunID(r)
	if err != nil {
		return nil, err
	}
	if _, err := negotiate(r, mediaJSON); err != nil {
		return nil, err
	}
	if err := a.ensureFresh(r.Context(), w, q, false); err != nil {
		return nil, err
	}
	return a.findRun(r.Context(), w, id)
}

func (a *API) getRun(w *response, r *http.Request, q *query) error {
	wait, graph := q.wait(), q.boolean("graph", false)
	run, err := a.requestedRun(w, r, q)
	if err == nil && wait > 0 {
		run, err = a.awaitRun(r.Context(), w, run.ID, wait)
	}
	if err != nil {
		return err
	}
	return a.writeRun(w, r, http.StatusOK, run, graph)
}

// awaitRun returns a run once it has ended, or as it is when the time has passed.
func (a *API) awaitRun(ctx context.Context, w *response, id job.ID, wait time.Duration) (*job.Run, error) {
	run, err := awaitRow(ctx, a, id, wait, true, a.machine.WorkflowRun, func(r *job.Run) (bool, error) { return r.State.Ended() && len(r.Inbox) == 0, nil })
	applied, _ := a.machine.Applied()
	w.setIndex(applied)
	return run, err
}

func (a *API) writeRun(w *response, r *http.Request, status int, run *job.Run, graph bool) error {
	x := runView(run)
	x.Steps = a.withDurableSteps(run.Steps)
	if size := x.Msgsize(); size > unmeteredResponseBytes && !w.tryReserveResponse(3*int64(size)) {
		// Drop the run while waiting and read it again, because any number of requests can wait.
		id := run.ID
		if err := w.reserveResponse(r, size); err != nil {
			return err
		}
		again, err := a.machine.WorkflowRun(r.Context(), id)
		if err != nil {
			return err
		}
		applied, _ := a.machine.Applied()
		w.raiseIndex(applied)
		return a.writeRun(w, r, status, again, graph)
	}
	if graph {
		if d, err := a.definitions.ForRun(r.Context(), run); err == nil {
			x.Graph = d.Graph()
		}
	}
	return a.writeJSON(w, status, x)
}

// withDurableSteps returns the steps of a run, those that are being done with what their jobs have done in steps.
func (a *API) withDurableSteps(steps []job.RunStep) []job.RunStep {
	all := append(make([]job.RunStep, 0, len(steps)), steps...)
	for i := range all {
		if s := &all[i]; s.State == job.StepRunning && s.Job != 0 {
			if j := a.machine.JobInMemory(s.Job); j != nil {
				s.JobSteps = j.Steps.Summary()
			}
		}
	}
	return all
}

func (a *API) listRunItems(w *response, r *http.Request, q *query) error {
	step := r.PathValue("step")
	states, after, limit := enumList[job.RunStepState](q, "state"), q.integer("after", 0, 0, 1<<62), int(q.integer("limit", 50, 1, 1000))
	run, err := a.requestedRun(w, r, q)
	if err != nil {
		return err
	}
	if run.Step(step) == nil {
		return errNoStep(run, step)
	}
	if err := a.machine.Flush(r.Context()); err != nil {
		return err
	}
	items, more, err := a.machine.RunItems(r.Context(), run.ID, step, states, after, false, limit)
	if err != nil {
		return err
	}
	list := api.RunItems{Items: append([]*job.RunItem{}, items...)}
	if more {
		list.Next = items[len(items)-1].Item
	}
	return a.writeJSON(w, http.StatusOK, &list)
}

func errNoStep(run *job.Run, step string) error {
	return job.Errorf(job.NotFound, "step_not_found", "no step %q has begun in run %d", textutil.Excerpt(step), run.ID).
		WithHint("GET /v1/runs/%d?graph=true has all steps of the definition", run.ID)
}

func (a *API) explainRun(w *response, r *http.Request, q *query) error {
	run, err := a.requestedRun(w, r, q)
	if err != nil {
		return err
	}
	reasons, err := a.definitions.Explain(r.Context(), run)
	if err != nil {
		return err
	}
	switch {
	case a.diskLow == nil || !a.diskLow() || run.State.Ended():
	case run.HasMessage(job.RunCancel):
		reasons = slices.Insert(reasons, 0, "The run was cancelled, and the cancellation may be waiting for disk space. "+
			"Delete finished jobs and runs or add disk space; `orrery cluster status` names the nodes.")
	default:
		reasons = slices.Insert(reasons, 0, "Disk space is low, so the run may be paused with signals and results that it has not processed yet. "+
			"Cancel and delete runs, delete finished jobs or add disk space; `orrery cluster status` names the nodes.")
	}
	return a.writeJSON(w, http.StatusOK, &api.RunExplanation{State: run.State, Reasons: reasons})
}

// runDocs documents the fields of runs.
func runDocs() fieldDocs {
	return fieldDocs{
		"Run": {
			"id":              "Lower than the ids of its jobs.",
			"namespace":       "Where it is, and its jobs with it; absent for the default one.",
			"workflow":        "What it does.",
			"version":         "The definition that it keeps to its end.",
			"body":            "The step whose steps the run does once, for one item of it; absent for a whole workflow.",
			"input":           "With its defaults.",
			"parent":          "The step of another run that has begun it; absent when none has.",
			"cause":           "What has begun it; absent when somebody asked for it.",
			"key":             "What it shares with the runs that it takes turns with.",
			"tags":            "Words to find it by.",
			"retention":       "How long it is kept after its end, if that is not what the cluster does with completed jobs.",
			"state":           "pending waits for runs with the same key; paused begins no steps; stopping waits for what it has begun; compensating undoes what was done.",
			"outcome":         "The state in which it will end, once that is decided.",
			"output":          "What it returned.",
			"error":           "Why it did not complete.",
			"started_at":      "When its first step could begin.",
			"ended_at":        "When it ended last.",
			"deadline":        "When it times out; absent for never.",
			"paused_at":       "Since when it has been paused.",
			"paused_by":       "The name of the token with which it was paused.",
			"reason":          "Why it is paused, or was cancelled.",
			"signals":         "Those that no step has waited for yet.",
			"steps":           "Those that have begun or were skipped, in this order. A step ~ID undoes the step ID.",
			"created_at":      "When it was asked for.",
			"created_by":      "The name of the token with which that was done.",
			"idempotency_key": "The one with which it was begun.",
		},
		"RunStep": {
			"id": "That of the definition.", "state": "waiting is for a time, a signal, an event or an approval.", "job": "The job that does it.", "run": "The run that does it.",
			"times": "How often it was begun.", "started_at": "When it began.", "ended_at": "When it ended.", "until": "When it goes on or times out.", "output": "What it hands on.",
			"error": "Why it did not complete.", "reason": "Why it was skipped, or what it waits for.", "items": "How far it is with its items.", "votes": "The answers to an approval.", "steps": "The latest durable steps of its job (about 70 at most), without results, and what the job is waiting for.",
		},
		"RunCause":     {"kind": "schedule, event, webhook or run.", "name": "The name of the schedule or trigger, or the ID of the step.", "id": "Which tick, event or delivery it was."},
		"StepRef":      {"run": "The run.", "step": "The step.", "item": "The item, from 1; absent when it has none."},
		"RunError":     {"step": "The step that failed.", "item": "Its item.", "kind": "A word for programs.", "message": "For people."},
		"LoopProgress": {"total": "How many items there are.", "running": "Being done.", "completed": "Have completed.", "failed": "Have not.", "targets": "The items, when they were looked up at the start."},
		"Vote":         {"by": "The name of the token with which it was given.", "at": "When.", "approve": "Yes or no.", "reason": "Why.", "form": "What was filled in."},
		"RunItem":      {"run": "The run.", "step": "The step.", "item": "From 1.", "state": "Where it stands.", "job": "The job that does it.", "child": "The run that does it.", "output": "What it hands on.", "error": "Why it did not complete.", "ended_at": "When it ended."},
	}
}
