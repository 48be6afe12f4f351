package runapi

import (
	"cmp"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// Limits on a request that starts multiple workflow runs.
const (
	MaxRunsPerRequest     = 1000
	maxBulkStartBodyBytes = 4 << 20
)

func (h *Handler) bulkStartRoute() rest.Route {
	return rest.Route{
		Pattern:     "POST /v1/workflows/{name}/runs/batch",
		OperationID: "startRuns",
		Permission:  access.Submit,
		Summary:     "Start multiple runs",
		Description: "Starts up to 1,000 runs independently, so a rejected run does not affect the others. " +
			"The whole request is rejected with 413 if the runs exceed 8 MiB with input defaults applied, " +
			"or if validating them exceeds the work limit of a request.",
		MaxBodyBytes: maxBulkStartBodyBytes,
		Returns:      "The result for each run, in request order.",
		CurlExample:  `$ORRERY/v1/workflows/deploy-app/runs/batch --json '[{"input":{"version":"1.4.2"}},{"input":{"version":"1.4.3"}}]'`,
		Handler:      rest.InOut(h.startRuns),
	}
}

func (h *Handler) startRuns(x *rest.Exchange, body rest.Body[[]api.RunRequest]) (*api.StartRunsResult, error) {
	if err := h.awaitWorkflow(x); err != nil {
		return nil, err
	}
	request, err := x.RequestIDAndDigest()
	if err != nil {
		return nil, err
	}

	resp := api.StartRunsResult{Runs: []api.StartRunResult{}}
	var items []command.Item
	resultByIndex := map[int]command.Result{}
	budget := h.SubmitHandler.NewExpansionBudget(x, "runs", maxBulkStartBodyBytes)

	// addRun returns only the errors that reject the whole request.
	addRun := func(p rest.FieldPath, raw []byte) error {
		if err := x.Context().Err(); err != nil {
			return err
		}
		index := len(resp.Runs)
		resp.Runs = append(resp.Runs, api.StartRunResult{})

		const findExisting = true
		start, rejection := h.decodeStartRun(x, p, raw, findExisting)
		if err := budget.ChargeRun(start, rejection); err != nil {
			return err
		}
		part := rest.ItemPartNumber(index)
		if rejection == nil {
			items = append(items, command.Item{Request: request, RequestPart: part, Command: start})
			return nil
		}

		// An earlier try of this request may have started the run.
		res, found, err := h.RecordedResult(x, part)
		if found {
			resultByIndex[index] = res
		} else {
			resp.Runs[index].Problem = x.ToProblem(x.Context(), rejection)
		}
		return err
	}

	var d rest.Decoder
	var stopErr error
	d.ForEachElement(rest.FieldPath{}, body.RawJSON, "runs", MaxRunsPerRequest, func(p rest.FieldPath, raw []byte) {
		if stopErr == nil {
			stopErr = addRun(p, raw)
		}
	})
	if err := cmp.Or(stopErr, d.Err()); err != nil {
		return nil, err
	}

	results, err := h.ProposeItems(x.Context(), x, items...)
	if err != nil {
		return nil, err
	}
	for i := range results {
		resultByIndex[int(items[i].RequestPart)] = results[i]
	}
	if err := addStartResults(x, &resp, resultByIndex); err != nil {
		return nil, err
	}
	h.ReportAppliedIndex(x)
	return &resp, nil
}

// addStartResults copies the results of the StartRun commands to their positions in resp.
func addStartResults(x *rest.Exchange, resp *api.StartRunsResult, resultByIndex map[int]command.Result) error {
	allReplayed := len(resultByIndex) > 0
	for index, res := range resultByIndex {
		allReplayed = allReplayed && res.Replayed
		err := res.Error()
		switch {
		case err == nil:
			resp.Runs[index].ID = res.Job
			resp.Runs[index].Existing = res.Existing
		case rest.IsRequestIDError(err):
			return err
		default:
			resp.Runs[index].Problem = x.ToProblem(x.Context(), err)
		}
	}
	if allReplayed {
		x.SetReplayedHeader()
	}
	return nil
}
