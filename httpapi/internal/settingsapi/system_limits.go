package settingsapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/operationapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// httpRequestLimits are those of requests.
func httpRequestLimits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "body", Value: rest.MaxSubmissionBodyBytes, Unit: job.UnitSize, Description: "The body of a request that submits one job, or sets a schedule."},
		{Name: "body_batch", Value: rest.MaxBulkBodyBytes, Unit: job.UnitSize, Description: "The body of a batch."},
		{Name: "body_batch_atomic", Value: rest.MaxAtomicBodyBytes, Unit: job.UnitSize, Description: "The body of a batch with atomic=true."},
		{Name: "body_small", Value: rest.MaxSmallBodyBytes, Unit: job.UnitSize, Description: "The body of most other requests."},
		{Name: "page", Value: rest.MaxPageItems, Unit: job.UnitCount, Description: "Entries of one page of a list."},
		{Name: "page_size", Value: rest.MaxPageBytes, Unit: job.UnitSize, Description: "About how large a page grows before it ends."},
		{Name: "filter_values", Value: rest.MaxValuesPerParam, Unit: job.UnitCount, Description: "Alternatives of one parameter of a filter."},
		{Name: "filter_text", Value: rest.MaxSearchTextBytes, Unit: job.UnitSize, Description: "A text that is looked for."},
		{Name: "reason", Value: rest.MaxReasonBytes, Unit: job.UnitSize, Description: "Why somebody does something."},
		{Name: "request_id", Value: rest.MaxRequestIDBytes, Unit: job.UnitSize, Description: "An " + rest.RequestIDHeader + "."},
		{Name: "selected", Value: operationapi.MaxDeadLetterIDsPerRequest, Unit: job.UnitCount, Description: "Dead letters of one request."},
		{Name: "wait", Value: int64(job.DurationOf(rest.MaxWait)), Unit: job.UnitDuration, Description: "How long a request waits for a job."},
	}
}

func (h *Handler) systemLimitRoutes() []rest.Route {
	return []rest.Route{{
		Method: http.MethodGet, Path: "/v1/limits/system", OperationID: "getSystemLimits", Tag: "settings", Permission: access.View,
		Summary:          "See the limits that nobody can change",
		Description:      "They bound the work that one request can make. What can be changed is in GET /v1/settings.",
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "All of them.", JSONBodyType: reflect.TypeFor[api.SystemLimits]()}},
		CurlExample:      `$ORRERY/v1/limits/system`,
		Handle: func(response *rest.Response, r *http.Request, _ *rest.Query) error {
			if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
				return err
			}
			all := slices.Concat(model.SystemLimits(), agentconn.Limits(), fsm.SystemLimits(), httpRequestLimits())
			slices.SortFunc(all, func(a, b job.SystemLimit) int { return strings.Compare(a.Name, b.Name) })
			return response.WriteJSON(http.StatusOK, &api.SystemLimits{Limits: all})
		},
	}}
}
