package httpapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"time"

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

func (h *runHandler) runReadRoutes() []route {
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
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.RunList]()}},
			curl:      `"$ORRERY/v1/runs?workflow=deploy-app&state=running,failed"`,
			handle:    h.listRuns,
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
			handle: h.getRun,
		},
		{
			method: http.MethodGet, path: "/v1/runs/{id}/steps/{step}/items", operationID: "listRunItems", tag: "runs", permission: access.View,
			summary: "List the items of a step that does something for many",
			params: slices.Concat([]param{
				{name: "state", kind: "list", doc: "Only items in one of these states.", enum: enumNames(job.StepRunning, job.StepTimedOut)},
				{name: "after", kind: "integer", doc: "Begin after this item."},
				{name: "limit", kind: "integer", doc: "How many items a page has at most, 1 to 1000; 50 by default."},
			}, consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page, in the order of the items.", body: reflect.TypeFor[api.RunItems]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/runs/42/steps/install/items?state=failed"`,
			handle: h.listRunItems,
		},
		{
			method: http.MethodGet, path: "/v1/runs/{id}/explain", operationID: "explainRun", tag: "runs", permission: access.View,
			summary:   "Say why a run has not ended",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "In sentences.", body: reflect.TypeFor[api.RunExplanation]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/runs/42/explain`,
			handle: h.explainRun,
		},
	}
}

func runResponses() []responseSpec {
	return []responseSpec{{status: http.StatusOK, doc: "The run as it is now.", body: reflect.TypeFor[api.Run]()}}
}

func (h *runHandler) listRuns(w *response, r *http.Request, q *query) error {
	f := fsm.RunFilter{
		Namespace: w.namespace, Workflow: q.nonEmptyString("workflow", job.MaxName), Parent: job.ID(q.integer("parent", 0, 1, 1<<62)), Tags: q.list("tag"),
	}
	f.States = enumList[job.RunState](q, "state")
	p := q.page("runs")
	if err := h.backend.prepareList(w, r, q); err != nil {
		return err
	}
	rows, next, err := h.machine.Runs(r.Context(), f, p.after, p.limit)
	if err != nil {
		return err
	}
	list := api.RunList{Runs: make([]*api.Run, len(rows))}
	for i, row := range rows {
		list.Runs[i] = runView(row)
		list.Runs[i].Steps = briefSteps(row.Steps)
	}
	if next != 0 {
		list.NextCursor = w.linkNextPage(r, next, p.scope)
	}
	return w.writeJSON(http.StatusOK, &list)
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

// pathRunID parses the run ID in the path.
func pathRunID(r *http.Request) (job.ID, error) { return pathID(r, "a run's id") }

// findRun returns a run as this node knows it. That there is none is said only after the leader was
// asked how far the log has come.
func (h *runHandler) findRun(ctx context.Context, w *response, id job.ID) (*job.Run, error) {
	for asked := false; ; asked = true {
		run, err := h.machine.WorkflowRun(ctx, id)
		if err == nil && run.Namespace != w.namespace {
			err = fsm.ErrNoRun(id)
		}
		if job.KindOf(err) != job.NotFound || asked {
			return run, err
		}
		if err := h.backend.catchUp(ctx); err != nil {
			return nil, err
		}
	}
}

// requestedRun returns the run that a request to read names.
func (h *runHandler) requestedRun(w *response, r *http.Request, q *query) (*job.Run, error) {
	id, err := pathRunID(r)
	if err != nil {
		return nil, err
	}
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return nil, err
	}
	return h.findRun(r.Context(), w, id)
}

func (h *runHandler) getRun(w *response, r *http.Request, q *query) error {
	wait, graph := q.wait(), q.boolean("graph", false)
	run, err := h.requestedRun(w, r, q)
	if err == nil && wait > 0 {
		run, err = h.awaitRun(r.Context(), w, run.ID, wait)
	}
	if err != nil {
		return err
	}
	return h.writeRun(w, r, http.StatusOK, run, graph)
}

// awaitRun returns a run once it has ended, or as it is when the time has passed.
func (h *runHandler) awaitRun(ctx context.Context, w *response, id job.ID, wait time.Duration) (*job.Run, error) {
	run, err := awaitRow(ctx, h.backend, w, id, wait, true, h.machine.WorkflowRun, func(r *job.Run) (bool, error) { return r.State.Ended() && len(r.Inbox) == 0, nil })
	applied, _ := h.machine.Applied()
	w.setIndex(applied)
	return run, err
}

func (h *runHandler) writeRun(w *response, r *http.Request, status int, run *job.Run, graph bool) error {
	x := runView(run)
	x.Steps = h.withDurableSteps(run.Steps)
	if size := x.Msgsize(); size > unmeteredResponseBytes && !w.tryReserveResponse(3*int64(size)) {
		// Drop the run while waiting and read it again, because any number of requests can wait.
		id := run.ID
		if err := w.reserveResponse(r, size); err != nil {
			return err
		}
		again, err := h.machine.WorkflowRun(r.Context(), id)
		if err != nil {
			return err
		}
		applied, _ := h.machine.Applied()
		w.raiseIndex(applied)
		return h.writeRun(w, r, status, again, graph)
	}
	if graph {
		if d, err := h.definitions.ForRun(r.Context(), run); err == nil {
			x.Graph = d.Graph()
		}
	}
	return w.writeJSON(status, x)
}

// withDurableSteps returns the steps of a run, those that are being done with what their jobs have done in steps.
func (h *runHandler) withDurableSteps(steps []job.RunStep) []job.RunStep {
	all := append(make([]job.RunStep, 0, len(steps)), steps...)
	for i := range all {
		if s := &all[i]; s.State == job.StepRunning && s.Job != 0 {
			if j := h.machine.JobInMemory(s.Job); j != nil {
				s.JobSteps = j.Steps.Summary()
			}
		}
	}
	return all
}

func (h *runHandler) listRunItems(w *response, r *http.Request, q *query) error {
	step := r.PathValue("step")
	states, after, limit := enumList[job.RunStepState](q, "state"), q.integer("after", 0, 0, 1<<62), int(q.integer("limit", 50, 1, 1000))
	run, err := h.requestedRun(w, r, q)
	if err != nil {
		return err
	}
	if run.Step(step) == nil {
		return errNoStep(run, step)
	}
	if err := h.machine.Flush(r.Context()); err != nil {
		return err
	}
	items, more, err := h.machine.RunItems(r.Context(), run.ID, step, states, after, false, limit)
	if err != nil {
		return err
	}
	list := api.RunItems{Items: append([]*job.RunItem{}, items...)}
	if more {
		list.Next = items[len(items)-1].Item
	}
	return w.writeJSON(http.StatusOK, &list)
}

func errNoStep(run *job.Run, step string) error {
	return job.Errorf(job.NotFound, "step_not_found", "no step %q has begun in run %d", textutil.Excerpt(step), run.ID).
		WithHint("GET /v1/runs/%d?graph=true has all steps of the definition", run.ID)
}

func (h *runHandler) explainRun(w *response, r *http.Request, q *query) error {
	run, err := h.requestedRun(w, r, q)
	if err != nil {
		return err
	}
	reasons, err := h.definitions.Explain(r.Context(), run)
	if err != nil {
		return err
	}
	switch {
	case h.diskLow == nil || !h.diskLow() || run.State.Ended():
	case run.HasMessage(job.RunCancel):
		reasons = slices.Insert(reasons, 0, "The run was cancelled, and the cancellation may be waiting for disk space. "+
			"Delete finished jobs and runs or add disk space; `orrery cluster status` names the nodes.")
	default:
		reasons = slices.Insert(reasons, 0, "Disk space is low, so the run may be paused with signals and results that it has not processed yet. "+
			"Cancel and delete runs, delete finished jobs or add disk space; `orrery cluster status` names the nodes.")
	}
	return w.writeJSON(http.StatusOK, &api.RunExplanation{State: run.State, Reasons: reasons})
}
