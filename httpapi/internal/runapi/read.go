package runapi

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// RunView converts a workflow run to its API form.
func RunView(run *model.Run) *api.Run {
	return &api.Run{Run: *displayedRun(run).Public(), Title: run.Title()}
}

// visibleRun is like RunView, but omits the labels of the run's agent unless principal may view agents.
func visibleRun(principal access.Principal, run *model.Run) *api.Run {
	view := RunView(run)
	if run.Agent != nil && !principal.CanViewAgents(run.Namespace) {
		view.Agent = &job.RunAgent{ID: run.Agent.ID}
	}
	return view
}

// displayedRun is like run.ClientView, but also shows a finished run as compensating as soon as its
// rollback is acknowledged. A client would otherwise take the earlier result for the rollback's.
func displayedRun(run *model.Run) *model.Run {
	run = run.ClientView()
	if run.State.Ended() && run.HasMessage(model.RunCompensate) {
		run = new(*run)
		run.State = job.RunCompensating
		run.FinishedAt = 0
	}
	return run
}

func (h *Handler) runReadRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/runs",
			OperationID: "listRuns",
			Permission:  access.View,
			Summary:     "List runs",
			Description: "Returns runs newest first. Child runs are listed only if you set the parent parameter.",
			Params: []rest.Param{
				{Name: "workflow", Doc: "Return only runs of this workflow."},
				{Name: "state", Kind: "list", Doc: "Return only runs in one of these states.", Enum: rest.EnumNames[job.RunState]()},
				{Name: "tag", Kind: "list", Doc: "Return only runs that have all of these tags."},
				{Name: "finished_after", Kind: "moment", Doc: "Return only runs that finished at or after this time."},
				{Name: "finished_before", Kind: "moment", Doc: "Return only runs that finished before this time."},
				{Name: "parent", Kind: "integer", Doc: "Return only the child runs of the run with this ID."},
			},
			Paged:       true,
			Returns:     "A page of runs, without step outputs. The Link header with rel=next points to the next page.",
			CurlExample: `"$ORRERY/v1/runs?workflow=deploy-app&state=running,failed"`,
			Handler:     rest.Out(h.listRuns),
		},
		{
			Pattern:     "GET /v1/runs/{id}",
			OperationID: "getRun",
			Permission:  access.View,
			Summary:     "Get a run",
			Params: []rest.Param{
				rest.WaitParam,
				{
					Name: "graph",
					Kind: "boolean",
					Doc:  "Include the graph of all steps in the workflow definition, even those that have not started, and the list of steps that are waiting for an approval or a signal.",
				},
			},
			Returns:     "The run.",
			CurlExample: `"$ORRERY/v1/runs/42?wait=30s"`,
			Handler:     rest.Out(h.getRun),
		},
		{
			Pattern:     "GET /v1/runs/{id}/steps/{step}/items",
			OperationID: "listRunItems",
			Permission:  access.View,
			Summary:     "List the items of a loop step",
			Description: "Lists the items that have started. The list is empty for a step without foreach or agents.",
			Params: []rest.Param{
				{
					Name: "state",
					Kind: "list",
					Doc:  "Return only items in one of these states.",
					Enum: rest.EnumNames[job.RunStepState](),
				},
			},
			Paged:       true,
			Returns:     "A page of items, sorted by item number.",
			CurlExample: `"$ORRERY/v1/runs/42/steps/install/items?state=failed"`,
			Handler:     rest.Out(h.listRunItems),
		},
		{
			Pattern:     "GET /v1/runs/{id}/targets",
			OperationID: "listRunTargets",
			Permission:  access.View,
			Summary:     "List the targets of a rollout",
			Description: "Lists every agent that a step with an agents field has selected, with its state and batch. Returns 404 (step_not_found) if the run has no such step.",
			Params:      []rest.Param{{Name: "step", Doc: "The ID of the step. Defaults to the last agents step that has selected its targets, or else the first."}},
			Returns:     "The step's targets.",
			CurlExample: `$ORRERY/v1/runs/42/targets`,
			Handler:     rest.Out(h.listRunTargets),
		},
		{
			Pattern:     "GET /v1/runs/{id}/explain",
			OperationID: "explainRun",
			Permission:  access.View,
			Summary:     "Explain why a run has not finished",
			Returns:     "The run's state and human-readable reasons for it.",
			CurlExample: `$ORRERY/v1/runs/42/explain`,
			Handler:     rest.Out(h.explainRun),
		},
	}
}

func (h *Handler) listRuns(x *rest.Exchange) (*api.RunList, error) {
	params := x.Query
	filter := query.RunFilter{
		Namespace:      x.Namespace,
		Workflow:       params.NonEmptyString("workflow", job.MaxNameBytes),
		Parent:         job.ID(params.Integer("parent", 0, 1, 1<<62)),
		Tags:           params.List("tag"),
		FinishedAfter:  params.Timestamp("finished_after", h.Machine.Now()),
		FinishedBefore: params.Timestamp("finished_before", h.Machine.Now()),
	}
	filter.States = rest.ParseEnumListParam[job.RunState](params, "state")
	page := params.ParsePage("runs")

	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	rows, next, err := h.Machine.Query().Runs(x.Context(), filter, page.AfterID, page.Limit)
	if err != nil {
		return nil, err
	}

	views := []*api.Run{}
	start := time.Now()
	for i, row := range rows {
		// Finding the approvals in a large loop is slow, so end the page early if that takes too long.
		if i > 0 && time.Since(start) >= rest.MaxUnindexedScanTime {
			next = rows[i-1].ID
			break
		}
		brief := *row
		brief.Steps = StepsWithoutOutputs(row.Steps)
		view := visibleRun(x.Principal, &brief)
		view.AwaitingApproval = h.awaitsApproval(x.Context(), row)
		views = append(views, view)
	}

	return &api.RunList{
		Runs:            views,
		IncidentEndedAt: health.RunIncidentEnd(h.Machine, &filter),
		NextCursor:      x.LinkNextPage(next, page.CursorScope),
	}, nil
}

// awaitsApproval reports whether an approval is pending in a run, in its loops or in a workflow that one
// of its steps started. The result is only a label, so a run that cannot be read counts as not waiting.
func (h *Handler) awaitsApproval(ctx context.Context, run *model.Run) bool {
	// Loading the definition and the waiting steps is expensive, so first check whether any step could be waiting.
	mayWait := false
	for i := range run.Steps {
		step := &run.Steps[i]
		if step.State.Ended() {
			continue
		}
		if step.State == job.StepWaiting || step.Loop != nil {
			mayWait = true
		} else if step.Run != 0 {
			child, err := h.Machine.WorkflowRun(ctx, step.Run)
			if err == nil && h.awaitsApproval(ctx, child) {
				return true
			}
		}
	}
	if !mayWait {
		return false
	}

	def, err := h.Definitions.ForRun(ctx, run)
	if err != nil {
		return false
	}
	waiting, err := h.Definitions.WaitingSteps(ctx, def, run)
	isApproval := func(w api.WaitingStep) bool { return w.Signal == "" }
	return err == nil && slices.ContainsFunc(waiting, isApproval)
}

// StepsWithoutOutputs returns a copy of steps for use in list responses. The copy omits each step's
// output and the forms that were submitted with approval votes.
func StepsWithoutOutputs(steps []model.RunStep) []model.RunStep {
	short := append([]model.RunStep{}, steps...) // the slice must not be nil, because a nil slice is encoded as JSON null
	for i := range short {
		short[i].Output = nil
		short[i].Votes = slices.Clone(short[i].Votes)
		for k := range short[i].Votes {
			short[i].Votes[k].Form = nil
		}
	}
	return short
}

func (h *Handler) getRun(x *rest.Exchange) (*api.Run, error) {
	wait := x.Query.WaitDuration()
	graph := x.Query.Boolean("graph", false)
	run, err := h.FindRun(x, x.ID)
	if err == nil && wait > 0 {
		run, err = h.AwaitRunFinished(x, run.ID, wait)
	}
	if err != nil {
		return nil, err
	}
	return h.runResponse(x, run, graph)
}

// AwaitRunFinished waits for a workflow run to finish and returns the run. If the run has not
// finished within the given duration, AwaitRunFinished returns the run in its current state.
func (h *Handler) AwaitRunFinished(x *rest.Exchange, id job.ID, wait time.Duration) (*model.Run, error) {
	isFinished := func(run *model.Run) bool { return run.State.Ended() && len(run.Inbox) == 0 }
	const terminalOnly = true
	run, err := backend.AwaitRow(h.Backend, x, id, wait, terminalOnly, h.Machine.WorkflowRun, isFinished)
	h.ReportAppliedIndex(x)
	return run, err
}

// runResponse returns the view of a run. If the graph argument is true, the response also includes
// the graph of all steps in the workflow's definition.
func (h *Handler) runResponse(x *rest.Exchange, run *model.Run, graph bool) (*api.Run, error) {
	shown := *run
	shown.Steps = h.withJobStepSummaries(run.Steps)
	if size := shown.Msgsize(); !x.TryReserveEncodingMemory(size) {
		// Drop the reference to the workflow run while waiting for memory, and read the run again
		// afterward. Any number of requests can be waiting here. If each request kept a large run
		// in memory, memory use would be unbounded.
		id := run.ID
		if err := x.ReserveEncodingMemory(size); err != nil {
			return nil, err
		}
		reloaded, err := h.Machine.WorkflowRun(x.Context(), id)
		if err != nil {
			return nil, err
		}
		h.ReportAppliedIndex(x)
		return h.runResponse(x, reloaded, graph)
	}

	view := visibleRun(x.Principal, &shown)
	view.AwaitingApproval = h.awaitsApproval(x.Context(), run)
	if !graph {
		return view, nil
	}

	def, err := h.Definitions.ForRun(x.Context(), run)
	if err != nil {
		return view, nil //nolint:nilerr // a run without a readable definition is shown without its graph
	}
	view.Graph = def.Graph()
	view.Unavailable = h.unavailableActions(x.Context(), def, run)

	// Ignore a not-found error. The run may be deleted while WaitingSteps is reading it,
	// and a deleted run has no waiting steps.
	view.Waiting, err = h.Definitions.WaitingSteps(x.Context(), def, run)
	if err != nil && job.KindOf(err) != job.NotFound {
		return nil, err
	}
	return view, nil
}

// withJobStepSummaries returns a copy of a workflow run's steps, with summaries added to the
// running steps. The job that executes a workflow step can record durable steps of its own. The
// summary describes these durable steps.
func (h *Handler) withJobStepSummaries(steps []model.RunStep) []model.RunStep {
	summarized := append(make([]model.RunStep, 0, len(steps)), steps...)
	for i := range summarized {
		if step := &summarized[i]; step.State == job.StepRunning && step.Job != 0 {
			if j := h.Machine.JobInMemory(step.Job); j != nil {
				step.JobSteps = model.SummarizeSteps(j.Steps)
			}
		}
	}
	return summarized
}

func (h *Handler) listRunItems(x *rest.Exchange) (*api.RunItems, error) {
	step := x.Request.PathValue("step")
	states := rest.ParseEnumListParam[job.RunStepState](x.Query, "state")
	page := x.Query.ParsePage(x.Request.URL.Path)
	run, err := h.FindRun(x, x.ID)
	if err != nil {
		return nil, err
	}
	if run.Step(step) == nil {
		return nil, errStepNotStarted(run, step)
	}

	if err := h.Machine.Flush(x.Context()); err != nil {
		return nil, err
	}
	items, more, err := h.Machine.Query().RunItems(x.Context(), run.ID, step, states, page.AfterNumber, page.Limit)
	if err != nil {
		return nil, err
	}

	isForeign := func(item *model.RunItem) bool { return !isLoopItem(run.Step(step), item) }
	if i := slices.IndexFunc(items, isForeign); i >= 0 {
		items, more = items[:i], false
	}
	list := api.RunItems{Items: sliceutil.Map(items, (*model.RunItem).Public)}
	if more {
		list.NextCursor = x.LinkNextNumberPage(items[len(items)-1].Item, page.CursorScope)
	}
	return &list, nil
}

// isLoopItem reports whether a stored item row belongs to the current execution of a loop step. It
// returns false if the step is not a loop, because the rows of such a step are internal. It also
// returns false for a row that is left over from before the loop was restarted.
func isLoopItem(step *model.RunStep, item *model.RunItem) bool {
	return step.Loop != nil && (item.Item < step.Loop.NextItem || strings.HasPrefix(step.ID, job.CompensationPrefix))
}

func errStepNotStarted(run *model.Run, step string) error {
	return job.Errorf(job.NotFound, "step_not_found", "step %q has not started in run %d", textutil.Excerpt(step), run.ID).
		WithHint("list all steps of the workflow with GET /v1/runs/%d?graph=true", run.ID)
}

func (h *Handler) listRunTargets(x *rest.Exchange) (*api.RolloutTargets, error) {
	step, _ := x.Query.String("step")
	run, err := h.FindRun(x, x.ID)
	if err != nil {
		return nil, err
	}
	return h.Definitions.RolloutTargets(x.Context(), run, step)
}

func (h *Handler) explainRun(x *rest.Exchange) (*api.RunExplanation, error) {
	run, err := h.FindRun(x, x.ID)
	if err != nil {
		return nil, err
	}

	reasons, err := h.Definitions.ExplainRun(x.Context(), run)
	if err != nil {
		return nil, err
	}

	for _, j := range health.ReleasableJobsOfRun(x.Context(), h.Machine, run) {
		reasons = append(reasons, releasableJobReason(j))
	}
	if hang, hung := health.FindHungRun(x.Context(), h.Machine, h.Definitions, run); hung {
		reasons = append(reasons, api.Reasonf(api.ReasonHung, "The run may be hung. It %s.", hang.Describe(h.Machine.Now())))
	}

	run = displayedRun(run)
	isDiskLow := h.DiskLow != nil && h.DiskLow()
	if isDiskLow && !run.State.Ended() {
		reasons = slices.Insert(reasons, 0, lowDiskReason(run))
	}
	return &api.RunExplanation{State: run.State, Reasons: reasons}, nil
}

func releasableJobReason(j *model.Job) api.Reason {
	release := job.ActionReleaseJob.On(j.ID)
	if j.HeldOutcome == nil {
		return api.Reasonf(api.ReasonLeaseWait,
			"Job %d waits for the lease of its lost agent to expire. If that work has stopped, %s ends the attempt now.",
			j.ID, release)
	}
	return api.Reasonf(api.ReasonHeld,
		"Job %d is held until %s, because its last attempt may still be running. If that work has stopped, %s ends the hold.",
		j.ID, j.HeldUntil, release)
}

func lowDiskReason(run *model.Run) api.Reason {
	if run.HasMessage(model.RunCancel) {
		return api.Reasonf(api.ReasonDiskFull,
			"The run was cancelled, but the cancellation may not take effect until more disk space is free. "+
				"Delete artifacts, finished jobs and runs, or add disk space; `orrery cluster status` shows which nodes are low on space.")
	}
	return api.Reasonf(api.ReasonDiskFull,
		"Disk space is low, so the run may be paused and may not have processed its latest signals and results. "+
			"Cancel and delete runs, delete artifacts and finished jobs, or add disk space; `orrery cluster status` shows which nodes are low on space.")
}
