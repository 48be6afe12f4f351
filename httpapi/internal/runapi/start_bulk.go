package runapi

import (
	"cmp"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// The bounds of one request with many runs.
const (
	MaxRunsPerRequest = 1000
	maxRunBatchBody   = 4 << 20 // bytes
)

func (h *Handler) runBatchRoute() rest.Route {
	return rest.Route{
		Method: http.MethodPost, Path: "/v1/workflows/{name}/runs/batch", OperationID: "startRuns", Tag: "runs", Permission: access.Submit,
		Summary: "Begin many runs of a workflow",
		Doc:     "Up to 1000, each on its own: one that is refused leaves the others alone. The whole request is rejected with 413 if the runs exceed 8 MiB with input defaults applied, or if validating them exceeds the work limit of a request.",
		Params:  []rest.Param{rest.RequestIDParam()}, Body: reflect.TypeFor[[]api.RunRequest](),
		Responses:     []rest.ResponseSpec{{Status: http.StatusOK, Doc: "What became of each run.", Body: reflect.TypeFor[api.StartRunsResult]()}},
		ErrorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests, http.StatusGatewayTimeout},
		Curl:          `$ORRERY/v1/workflows/deploy-app/runs/batch --json '[{"input":{"version":"1.4.2"}},{"input":{"version":"1.4.3"}}]'`,
		Handle:        h.startRuns,
	}
}

func (h *Handler) startRuns(w *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := h.PathWorkflowName(w, r)
	if err != nil {
		return err
	}
	b, err := w.ReadJSON(r, maxRunBatchBody, rest.MediaJSON)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	request, err := w.DedupRequest(r)
	if err != nil {
		return err
	}
	var d rest.Decoder
	answer := api.StartRunsResult{Runs: []api.StartRunResult{}}
	var items []command.Item
	expanded := h.Submissions.NewExpansionBudget(r.Context(), w, "runs", maxRunBatchBody)
	var stopped error
	d.Array(rest.FieldPath{}, b.Bytes(), "runs", MaxRunsPerRequest, func(p rest.FieldPath, raw []byte) {
		if stopped = cmp.Or(stopped, r.Context().Err()); stopped != nil {
			return
		}
		place := len(answer.Runs)
		answer.Runs = append(answer.Runs, api.StartRunResult{})
		c, err := h.decodeRun(r.Context(), w, name, p, raw)
		if stopped = expanded.AddRun(c, err); stopped != nil {
			return
		}
		if err != nil {
			answer.Runs[place].Problem = w.ToProblem(r.Context(), err)
			return
		}
		items = append(items, command.Item{Request: request, Part: rest.RequestPart(false, place), Command: c})
	})
	if err := cmp.Or(stopped, d.Err()); err != nil {
		return err
	}
	results, err := h.Backend.Propose(r.Context(), w, items...)
	if err != nil {
		return err
	}
	for i := range results {
		x := &answer.Runs[items[i].Part]
		if e := results[i].Err; e != nil {
			x.Problem = w.ToProblem(r.Context(), e)
			continue
		}
		x.ID, x.Existing = results[i].Job, results[i].Existing
	}
	applied, _ := h.Machine.Applied()
	w.RaiseIndex(applied)
	return w.WriteJSON(http.StatusOK, &answer)
}
