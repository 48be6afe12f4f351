package runapi

import (
	"cmp"
	"context"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// Limits on a request that starts multiple workflow runs.
const (
	MaxRunsPerRequest     = 1000
	maxBulkStartBodyBytes = 4 << 20
)

func (h *Handler) bulkStartRoute() rest.Route {
	return rest.Route{
		Method: http.MethodPost, Path: "/v1/workflows/{name}/runs/batch", OperationID: "startRuns", Tag: "runs", Permission: access.Submit,
		Summary: "Start multiple runs",
		Description: "Starts up to 1,000 runs independently, so a rejected run does not affect the others. " +
			"The whole request is rejected with 413 if the runs exceed 8 MiB with input defaults applied, " +
			"or if validating them exceeds the work limit of a request.",
		Params: []rest.Param{rest.RequestIDParam()}, RequestBodyType: reflect.TypeFor[[]api.RunRequest](),
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The result for each run, in request order.", JSONBodyType: reflect.TypeFor[api.StartRunsResult]()}},
		ErrorStatuses:    []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests, http.StatusGatewayTimeout},
		CurlExample:      `$ORRERY/v1/workflows/deploy-app/runs/batch --json '[{"input":{"version":"1.4.2"}},{"input":{"version":"1.4.3"}}]'`,
		Handle:           h.startRuns,
	}
}

func (h *Handler) startRuns(response *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := h.PathWorkflowName(response, r)
	if err != nil {
		return err
	}
	b, err := response.ReadJSONBody(r, maxBulkStartBodyBytes, rest.MediaJSON)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	request, err := response.RequestIDAndDigest(r)
	if err != nil {
		return err
	}
	var d rest.Decoder
	resp := api.StartRunsResult{Runs: []api.StartRunResult{}}
	var items []command.Item
	resultByIndex := map[int]command.Result{}
	budget := h.SubmitHandler.NewExpansionBudget(r.Context(), response, "runs", maxBulkStartBodyBytes)
	var stopErr error
	d.ForEachElement(rest.FieldPath{}, b.Bytes(), "runs", MaxRunsPerRequest, func(p rest.FieldPath, raw []byte) {
		if stopErr = cmp.Or(stopErr, r.Context().Err()); stopErr != nil {
			return
		}
		index := len(resp.Runs)
		resp.Runs = append(resp.Runs, api.StartRunResult{})
		c, err := h.decodeStartRun(r.Context(), response, name, p, raw)
		if stopErr = budget.ChargeRun(c, err); stopErr != nil {
			return
		}
		part := rest.ItemPartNumber(index)
		if err == nil || h.isRepeatedStart(response, r, c) {
			items = append(items, command.Item{Request: request, RequestPart: part, Command: c})
			return
		}
		res, found, lookupErr := h.Backend.RecordedResult(response, r, part)
		if stopErr = lookupErr; found {
			resultByIndex[index] = res
		} else {
			resp.Runs[index].Problem = response.ToProblem(r.Context(), err)
		}
	})
	if err := cmp.Or(stopErr, d.Err()); err != nil {
		return err
	}
	results, err := h.Backend.ProposeItems(r.Context(), response, items...)
	if err != nil {
		return err
	}
	for i := range results {
		resultByIndex[int(items[i].RequestPart)] = results[i]
	}
	if err := addStartResults(r.Context(), response, &resp, resultByIndex); err != nil {
		return err
	}
	applied, _ := h.Machine.AppliedPosition()
	response.RaiseIndexHeader(applied)
	return response.WriteJSON(http.StatusOK, &resp)
}

// addStartResults copies the results of the StartRun commands to their positions in resp.
func addStartResults(ctx context.Context, r *rest.Response, resp *api.StartRunsResult, resultByIndex map[int]command.Result) error {
	allReplayed := len(resultByIndex) > 0
	for index, res := range resultByIndex {
		allReplayed = allReplayed && res.Replayed
		switch err := res.Error(); {
		case err == nil:
			resp.Runs[index].ID, resp.Runs[index].Existing = res.Job, res.Existing
		case rest.IsRequestIDError(err):
			return err
		default:
			resp.Runs[index].Problem = r.ToProblem(ctx, err)
		}
	}
	if allReplayed {
		r.SetReplayedHeader()
	}
	return nil
}
