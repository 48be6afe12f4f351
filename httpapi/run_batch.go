package httpapi

import (
	"cmp"
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// The bounds of one request with many runs.
const (
	maxRunsPerRequest = 1000
	maxRunBatchBody   = 4 << 20 // bytes
)

func (a *API) runBatchRoute() route {
	return route{
		method: http.MethodPost, path: "/v1/workflows/{name}/runs/batch", operationID: "startRuns", tag: "runs", permission: access.Submit,
		summary: "Begin many runs of a workflow",
		doc:     "Up to 1000, each on its own: one that is refused leaves the others alone. The whole request is rejected with 413 if the runs exceed 8 MiB with input defaults applied, or if validating them exceeds the work limit of a request.",
		params:  []param{requestIDParam()}, body: typeOf[[]api.RunRequest](),
		responses:     []responseSpec{{status: http.StatusOK, doc: "What became of each run.", body: typeOf[api.StartRunsResult]()}},
		errorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests, http.StatusGatewayTimeout},
		curl:          `$ORRERY/v1/workflows/deploy-app/runs/batch --json '[{"input":{"version":"1.4.2"}},{"input":{"version":"1.4.3"}}]'`,
		handle:        a.startRuns,
	}
}

func (a *API) startRuns(w *response, r *http.Request, _ *query) error {
	name, err := a.pathWorkflowName(w, r)
	if err != nil {
		return err
	}
	if _, err := checkContentType(r, mediaJSON); err != nil {
		return err
	}
	b, err := a.readBody(w, r, maxRunBatchBody)
	if err != nil {
		return err
	}
	defer a.buffers.put(b)
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return f
	}
	request, err := w.dedupRequest(r)
	if err != nil {
		return err
	}
	var d decoder
	answer := api.StartRunsResult{Runs: []api.StartRunResult{}}
	var items []command.Item
	expanded := a.newExpansionBudget(r.Context(), w, "runs", maxRunBatchBody)
	var stopped error
	d.array(fieldPath{}, b.Bytes(), "runs", maxRunsPerRequest, func(p fieldPath, raw []byte) {
		if stopped = cmp.Or(stopped, r.Context().Err()); stopped != nil {
			return
		}
		place := len(answer.Runs)
		answer.Runs = append(answer.Runs, api.StartRunResult{})
		c, err := a.decodeRun(r.Context(), w, name, p, raw)
		if stopped = expanded.addRun(c, err); stopped != nil {
			return
		}
		if err != nil {
			answer.Runs[place].Problem = a.toProblem(r.Context(), err)
			return
		}
		items = append(items, command.Item{Request: request, Part: requestPart(false, place), Command: c})
	})
	if err := cmp.Or(stopped, d.err()); err != nil {
		return err
	}
	results, err := a.propose(r.Context(), w, items...)
	if err != nil {
		return err
	}
	for i := range results {
		x := &answer.Runs[items[i].Part]
		if e := results[i].Err; e != nil {
			x.Problem = a.toProblem(r.Context(), e)
			continue
		}
		x.ID, x.Existing = results[i].Job, results[i].Existing
	}
	applied, _ := a.machine.Applied()
	w.raiseIndex(applied)
	return a.writeJSON(w, http.StatusOK, &answer)
}
