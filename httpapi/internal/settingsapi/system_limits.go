package settingsapi

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/operationapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// httpRequestLimits returns the system limits that the HTTP API enforces.
func httpRequestLimits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "body", Value: rest.MaxSubmissionBodyBytes, Unit: job.UnitSize, Description: "The maximum body size of a request that submits one job or saves a schedule."},
		{Name: "body_batch", Value: rest.MaxBulkBodyBytes, Unit: job.UnitSize, Description: "The maximum body size of a bulk submission."},
		{Name: "body_batch_atomic", Value: rest.MaxAtomicBodyBytes, Unit: job.UnitSize, Description: "The maximum body size of a bulk submission with atomic=true."},
		{Name: "body_small", Value: rest.MaxSmallBodyBytes, Unit: job.UnitSize, Description: "The maximum body size of most other requests."},
		{Name: "page", Value: rest.MaxPageItems, Unit: job.UnitCount, Description: "The maximum number of entries per page in a list response."},
		{Name: "page_size", Value: rest.MaxPageBytes, Unit: job.UnitSize, Description: "The approximate maximum size of each page in a list response."},
		{Name: "filter_values", Value: rest.MaxValuesPerParam, Unit: job.UnitCount, Description: "The maximum number of values for one filter parameter."},
		{Name: "filter_text", Value: rest.MaxSearchTextBytes, Unit: job.UnitSize, Description: "The maximum length of a search string."},
		{Name: "reason", Value: rest.MaxReasonBytes, Unit: job.UnitSize, Description: "The maximum length of the reason given for an action."},
		{Name: "request_id", Value: rest.MaxRequestIDBytes, Unit: job.UnitSize, Description: "The maximum length of the " + rest.RequestIDHeader + " header."},
		{Name: "selected", Value: operationapi.MaxDeadLetterIDsPerRequest, Unit: job.UnitCount, Description: "The maximum number of job IDs in a request to retry or purge dead letters."},
		{Name: "wait", Value: int64(job.DurationOf(rest.MaxWait)), Unit: job.UnitDuration, Description: "The maximum time that a request can wait for a job."},
	}
}

func (h *Handler) systemLimitRoutes() []rest.Route {
	return []rest.Route{{
		Pattern:     "GET /v1/limits/system",
		OperationID: "getSystemLimits",
		Permission:  access.Authenticated,
		Summary:     "List system limits",
		Description: "Returns the fixed limits on the work that one request can cause. For configurable values, see GET /v1/settings.",
		Returns:     "All system limits, sorted by name.",
		CurlExample: `$ORRERY/v1/limits/system`,
		Handler: rest.Out(func(*rest.Exchange) (*api.SystemLimits, error) {
			limits := slices.Concat(model.SystemLimits(), agentconn.SystemLimits(), fsm.SystemLimits(), httpRequestLimits())
			slices.SortFunc(limits, func(a, b job.SystemLimit) int { return strings.Compare(a.Name, b.Name) })
			return &api.SystemLimits{Limits: limits}, nil
		}),
	}}
}
