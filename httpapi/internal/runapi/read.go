package runapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// RunView converts a workflow run to its API form.
func RunView(r *model.Run) *api.Run {
	return &api.Run{Run: *displayedRun(r).Public()}
}

// visibleRun is like RunView, but omits the labels of the run's agent unless p may view agents.
func visibleRun(p access.Principal, r *model.Run) *api.Run {
	view := RunView(r)
	if r.Agent != nil && !p.CanViewAgents(r.Namespace) {
		view.Agent = &job.RunAgent{ID: r.Agent.ID}
	}
	return view
}

// displayedRun is like r.ClientView, but also shows a finished run as compensating as soon as its
// rollback is acknowledged. A client would otherwise take the earlier result for the rollback's.
func displayedRun(r *model.Run) *model.Run {
	if r = r.ClientView(); r.State.Ended() && r.HasMessage(model.RunCompensate) {
		r = new(*r)
		r.State, r.FinishedAt = job.RunCompensating, 0
	}
	return r
}

func (h *Handler) runReadRoutes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/runs", OperationID: "listRuns", Tag: "runs", Permission: access.View,
			Summary:     "List runs",
			Description: "Returns runs newest first. Child runs are listed only if you set the parent parameter.",
			Params: slices.Concat([]rest.Param{
				{Name: "workflow", Kind: "string", Doc: "Return only runs of this workflow."},
				{Name: "state", Kind: "list", Doc: "Return only runs in one of these states.", Enum: rest.EnumNames[job.RunState]()},
				{Name: "tag", Kind: "list", Doc: "Return only runs that have all of these tags."},
				{Name: "parent", Kind: "integer", Doc: "Return only the child runs of the run with this ID."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of runs, without step outputs. The Link header with rel=next points to the next page.", JSONBodyType: reflect.TypeFor[api.RunList]()}},
			CurlExample:      `"$ORRERY/v1/runs?workflow=deploy-app&state=running,failed"`,
			Handle:           h.listRuns,
		},
		{
			Method: http.MethodGet, Path: "/v1/runs/{id}", OperationID: "getRun", Tag: "runs", Permission: access.View,
			Summary: "Get a run",
			Params: slices.Concat([]rest.Param{
				{Name: "wait", Kind: "duration", Doc: "Wait up to this long for the run to finish, and then return its current state. The maximum is 10m.", Example: "30s"},
				{Name: "graph", Kind: "boolean", DefaultValue: false, Doc: "Include the graph of all steps in the workflow definition, even those that have not started, and the list of steps that are waiting for an approval or a signal."},
			}, backend.ConsistencyParams()),
			SuccessResponses: runResponseSpecs(), ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `"$ORRERY/v1/runs/42?wait=30s"`,
			Handle:      h.getRun,
		},
		{
			Method: http.MethodGet, Path: "/v1/runs/{id}/steps/{step}/items", OperationID: "listRunItems", Tag: "runs", Permission: access.View,
			Summary:     "List the items of a loop step",
			Description: "Lists the items that have started. The list is empty for a step without foreach or agents.",
			Params: slices.Concat([]rest.Param{
				{Name: "state", Kind: "list", Doc: "Return only items in one of these states.", Enum: rest.EnumNames[job.RunStepState]()},
				{Name: "after", Kind: "integer", Doc: "Return only items whose number is greater than this value. Use the next_after value from the previous page."},
				{Name: "limit", Kind: "integer", Doc: "The maximum number of items to return, from 1 to 1,000. Defaults to 50."},
			}, backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of items, sorted by item number.", JSONBodyType: reflect.TypeFor[api.RunItems]()}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `"$ORRERY/v1/runs/42/steps/install/items?state=failed"`,
			Handle:      h.listRunItems,
		},
		{
			Method: http.MethodGet, Path: "/v1/runs/{id}/targets", OperationID: "listRunTargets", Tag: "runs", Permission: access.View,
			Summary:     "List the targets of a rollout",
			Description: "Lists every agent that a step with an agents field has selected, with its state and batch. Returns 404 (step_not_found) if the run has no such step.",
			Params: slices.Concat([]rest.Param{
				{Name: "step", Kind: "string", Doc: "The ID of the step. Defaults to the last agents step that has selected its targets, or else the first."},
			}, backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The step's targets.", JSONBodyType: reflect.TypeFor[api.RolloutTargets]()}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/runs/42/targets`,
			Handle:      h.listRunTargets,
		},
		{
			Method: http.MethodGet, Path: "/v1/runs/{id}/explain", OperationID: "explainRun", Tag: "runs", Permission: access.View,
			Summary:          "Explain why a run has not finished",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The run's state and human-readable reasons for it.", JSONBodyType: reflect.TypeFor[api.RunExplanation]()}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/runs/42/explain`,
			Handle:      h.explainRun,
		},
	}
}

func runResponseSpecs() []rest.ResponseSpec {
	return []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The run.", JSONBodyType: reflect.TypeFor[api.Run]()}}
}

func (h *Handler) listRuns(response *rest.Response, r *http.Request, q *rest.Query) error {
	f := query.RunFilter{
		Namespace: response.Namespace, Workflow: q.NonEmptyString("workflow", job.MaxNameBytes), Parent: job.ID(q.Integer("parent", 0, 1, 1<<62)), Tags: q.List("tag"),
	}
	f.States = rest.ParseEnumListParam[job.RunState](q, "state")
	p := q.ParsePage("runs")
	if err := h.Backend.PrepareJSONReadWithFlush(response, r, q); err != nil {
		return err
	}
	rows, next, err := h.Machine.Query().Runs(r.Context(), f, p.AfterID, p.Limit)
	if err != nil {
		return err
	}
	list := api.RunList{Runs: make([]*api.Run, len(rows))}
	for i, row := range rows {
		brief := *row
		brief.Steps = StepsWithoutOutputs(row.Steps)
		list.Runs[i] = visibleRun(response.Principal, &brief)
	}
	if next != 0 {
		list.NextCursor = response.LinkNextPage(r, next, p.CursorScope)
	}
	return response.WriteJSON(http.StatusOK, &list)
}

// StepsWithoutOutputs returns a copy of steps for use in list responses. The copy omits each step's
// output and the forms that were submitted with approval votes.
func StepsWithoutOutputs(steps []model.RunStep) []model.RunStep {
	short := append([]model.RunStep{}, steps...) // the slice must not be nil, because a nil slice is encoded as JSON null
	for i := range short {
		short[i].Output, short[i].Votes = nil, slices.Clone(short[i].Votes)
		for k := range short[i].Votes {
			short[i].Votes[k].Form = nil
		}
	}
	return short
}

// pathRunID parses the run ID in the path.
func pathRunID(r *http.Request) (job.ID, error) { return rest.ParsePathID(r, "a run ID") }

// FindRun returns a workflow run in the request's namespace. If the run is missing, this node may
// be lagging, so FindRun catches up with the leader and looks once more.
func (h *Handler) FindRun(ctx context.Context, r *rest.Response, id job.ID) (*model.Run, error) {
	for caughtUp := false; ; caughtUp = true {
		run, err := h.Machine.WorkflowRun(ctx, id)
		if err == nil && run.Namespace != r.Namespace {
			err = fsm.ErrNoRun(id)
		}
		if job.KindOf(err) != job.NotFound || caughtUp {
			return run, err
		}
		if err := h.Backend.CatchUpOnce(ctx, r); err != nil {
			return nil, err
		}
	}
}

// runFromRequest returns the run in the URL path, read at the requested consistency level.
func (h *Handler) runFromRequest(response *rest.Response, r *http.Request, q *rest.Query) (*model.Run, error) {
	id, err := pathRunID(r)
	if err != nil {
		return nil, err
	}
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return nil, err
	}
	return h.FindRun(r.Context(), response, id)
}

func (h *Handler) getRun(response *rest.Response, r *http.Request, q *rest.Query) error {
	wait, graph := q.WaitDuration(), q.Boolean("graph", false)
	run, err := h.runFromRequest(response, r, q)
	if err == nil && wait > 0 {
		run, err = h.AwaitRunFinished(r.Context(), response, run.ID, wait)
	}
	if err != nil {
		return err
	}
	return h.WriteRun(response, r, http.StatusOK, run, graph)
}

// AwaitRunFinished waits for a workflow run to finish and returns the run. If the run has not
// finished within the given duration, AwaitRunFinished returns the run in its current state.
func (h *Handler) AwaitRunFinished(ctx context.Context, response *rest.Response, id job.ID, wait time.Duration) (*model.Run, error) {
	run, err := backend.AwaitRow(ctx, h.Backend, response, id, wait, true, h.Machine.WorkflowRun, func(r *model.Run) (bool, error) { return r.State.Ended() && len(r.Inbox) == 0, nil })
	applied, _ := h.Machine.AppliedPosition()
	response.SetIndexHeader(applied)
	return run, err
}

// WriteRun responds with a workflow run. If the graph argument is true, the response also includes
// the graph of all steps in the workflow's definition.
func (h *Handler) WriteRun(response *rest.Response, r *http.Request, status int, run *model.Run, graph bool) error {
	shown := *run
	shown.Steps = h.withJobStepSummaries(run.Steps)
	if size := shown.Msgsize(); !response.TryReserveEncodingMemory(size) {
		// Drop the reference to the workflow run while waiting for memory, and read the run again
		// afterward. Any number of requests can be waiting here. If each request kept a large run
		// in memory, memory use would be unbounded.
		id := run.ID
		if err := response.ReserveEncodingMemory(r, size); err != nil {
			return err
		}
		reloaded, err := h.Machine.WorkflowRun(r.Context(), id)
		if err != nil {
			return err
		}
		applied, _ := h.Machine.AppliedPosition()
		response.RaiseIndexHeader(applied)
		return h.WriteRun(response, r, status, reloaded, graph)
	}
	x := visibleRun(response.Principal, &shown)
	if graph {
		if d, err := h.Definitions.ForRun(r.Context(), run); err == nil {
			x.Graph, x.Unavailable = d.Graph(), h.unavailableActions(r.Context(), d, run)
			// Ignore a not-found error. The run may be deleted while WaitingSteps is reading it,
			// and a deleted run has no waiting steps.
			if x.Waiting, err = h.Definitions.WaitingSteps(r.Context(), d, run); err != nil && job.KindOf(err) != job.NotFound {
				return err
			}
		}
	}
	return response.WriteJSON(status, x)
}

// withJobStepSummaries returns a copy of a workflow run's steps, with summaries added to the
// running steps. The job that executes a workflow step can record durable steps of its own. The
// summary describes these durable steps.
func (h *Handler) withJobStepSummaries(steps []model.RunStep) []model.RunStep {
	all := append(make([]model.RunStep, 0, len(steps)), steps...)
	for i := range all {
		if s := &all[i]; s.State == job.StepRunning && s.Job != 0 {
			if j := h.Machine.JobInMemory(s.Job); j != nil {
				s.JobSteps = model.SummarizeSteps(j.Steps)
			}
		}
	}
	return all
}

func (h *Handler) listRunItems(response *rest.Response, r *http.Request, q *rest.Query) error {
	step := r.PathValue("step")
	states, after, limit := rest.ParseEnumListParam[job.RunStepState](q, "state"), q.Integer("after", 0, 0, 1<<62), int(q.Integer("limit", 50, 1, 1000))
	run, err := h.runFromRequest(response, r, q)
	if err != nil {
		return err
	}
	if run.Step(step) == nil {
		return errStepNotStarted(run, step)
	}
	if err := h.Machine.Flush(r.Context()); err != nil {
		return err
	}
	items, more, err := h.Machine.Query().RunItems(r.Context(), run.ID, step, states, after, limit)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(items, func(it *model.RunItem) bool { return !isLoopItem(run.Step(step), it) }); i >= 0 {
		items, more = items[:i], false
	}
	list := api.RunItems{Items: append([]*job.RunItem{}, model.ToPublicSlice(items)...)}
	if more {
		list.NextAfter = items[len(items)-1].Item
	}
	return response.WriteJSON(http.StatusOK, &list)
}

// isLoopItem reports whether a stored item row belongs to the current execution of a loop step. It
// returns false if the step is not a loop, because the rows of such a step are internal. It also
// returns false for a row that is left over from before the loop was restarted.
func isLoopItem(st *model.RunStep, it *model.RunItem) bool {
	return st.Loop != nil && (it.Item < st.Loop.NextItem || strings.HasPrefix(st.ID, job.CompensationPrefix))
}

func errStepNotStarted(run *model.Run, step string) error {
	return job.Errorf(job.NotFound, "step_not_found", "step %q has not started in run %d", textutil.Excerpt(step), run.ID).
		WithHint("list all steps of the workflow with GET /v1/runs/%d?graph=true", run.ID)
}

func (h *Handler) listRunTargets(response *rest.Response, r *http.Request, q *rest.Query) error {
	step, _ := q.String("step")
	run, err := h.runFromRequest(response, r, q)
	if err != nil {
		return err
	}
	targets, err := h.Definitions.RolloutTargets(r.Context(), run, step)
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, targets)
}

func (h *Handler) explainRun(response *rest.Response, r *http.Request, q *rest.Query) error {
	run, err := h.runFromRequest(response, r, q)
	if err != nil {
		return err
	}
	reasons, err := h.Definitions.ExplainRun(r.Context(), run)
	if err != nil {
		return err
	}
	run = displayedRun(run)
	switch {
	case h.DiskLow == nil || !h.DiskLow() || run.State.Ended():
	case run.HasMessage(model.RunCancel):
		reasons = slices.Insert(reasons, 0, "The run was cancelled, but the cancellation may not take effect until more disk space is free. "+
			"Delete artifacts, finished jobs and runs, or add disk space; `orrery cluster status` shows which nodes are low on space.")
	default:
		reasons = slices.Insert(reasons, 0, "Disk space is low, so the run may be paused and may not have processed its latest signals and results. "+
			"Cancel and delete runs, delete artifacts and finished jobs, or add disk space; `orrery cluster status` shows which nodes are low on space.")
	}
	return response.WriteJSON(http.StatusOK, &api.RunExplanation{State: run.State, Reasons: reasons})
}
