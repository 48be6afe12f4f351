package httpapi

import (
	"cmp"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// The bounds of one request with many runs.
const (
	maxRunsPerRequest = 1000
	maxRunBatchBody   = 4 << 20 // bytes
)

func (h *runHandler) runBatchRoute() route {
	return route{
		method: http.MethodPost, path: "/v1/workflows/{name}/runs/batch", operationID: "startRuns", tag: "runs", permission: access.Submit,
		summary: "Begin many runs of a workflow",
		doc:     "Up to 1000, each on its own: one that is refused leaves the others alone. The whole request is rejected with 413 if the runs exceed 8 MiB with input defaults applied, or if validating them exceeds the work limit of a request.",
		params:  []param{requestIDParam()}, body: reflect.TypeFor[[]api.RunRequest](),
		responses:     []responseSpec{{status: http.StatusOK, doc: "What became of each run.", body: reflect.TypeFor[api.StartRunsResult]()}},
		errorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests, http.StatusGatewayTimeout},
		curl:          `$ORRERY/v1/workflows/deploy-app/runs/batch --json '[{"input":{"version":"1.4.2"}},{"input":{"version":"1.4.3"}}]'`,
		handle:        h.startRuns,
	}
}

func (h *runHandler) startRuns(w *response, r *http.Request, _ *query) error {
	name, err := h.pathWorkflowName(w, r)
	if err != nil {
		return err
	}
	b, err := w.readJSON(r, maxRunBatchBody, mediaJSON)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	request, err := w.dedupRequest(r)
	if err != nil {
		return err
	}
	var d decoder
	answer := api.StartRunsResult{Runs: []api.StartRunResult{}}
	var items []command.Item
	expanded := h.submissions.newExpansionBudget(r.Context(), w, "runs", maxRunBatchBody)
	var stopped error
	d.array(fieldPath{}, b.Bytes(), "runs", maxRunsPerRequest, func(p fieldPath, raw []byte) {
		if stopped = cmp.Or(stopped, r.Context().Err()); stopped != nil {
			return
		}
		place := len(answer.Runs)
		answer.Runs = append(answer.Runs, api.StartRunResult{})
		c, err := h.decodeRun(r.Context(), w, name, p, raw)
		if stopped = expanded.addRun(c, err); stopped != nil {
			return
		}
		if err != nil {
			answer.Runs[place].Problem = w.toProblem(r.Context(), err)
			return
		}
		items = append(items, command.Item{Request: request, Part: requestPart(false, place), Command: c})
	})
	if err := cmp.Or(stopped, d.err()); err != nil {
		return err
	}
	results, err := h.backend.propose(r.Context(), w, items...)
	if err != nil {
		return err
	}
	for i := range results {
		x := &answer.Runs[items[i].Part]
		if e := results[i].Err; e != nil {
			x.Problem = w.toProblem(r.Context(), e)
			continue
		}
		x.ID, x.Existing = results[i].Job, results[i].Existing
	}
	applied, _ := h.machine.Applied()
	w.raiseIndex(applied)
	return w.writeJSON(http.StatusOK, &answer)
}
