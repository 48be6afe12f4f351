package httpapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// settingUnitSchema is what a number counts.
type settingUnitSchema struct{}

// Schema implements huma.SchemaProvider.
func (settingUnitSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.UnitDuration, job.UnitCount))
}

// requestLimits are those of requests.
func requestLimits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "body", Value: maxSubmissionBody, Unit: job.UnitSize, Description: "The body of a request that submits one job, or sets a schedule."},
		{Name: "body_batch", Value: maxBatchBody, Unit: job.UnitSize, Description: "The body of a batch."},
		{Name: "body_batch_atomic", Value: maxAtomicBody, Unit: job.UnitSize, Description: "The body of a batch with atomic=true."},
		{Name: "body_small", Value: maxSmallBody, Unit: job.UnitSize, Description: "The body of most other requests."},
		{Name: "page", Value: maxPageSize, Unit: job.UnitCount, Description: "Entries of one page of a list."},
		{Name: "page_size", Value: maxPageBytes, Unit: job.UnitSize, Description: "About how large a page grows before it ends."},
		{Name: "filter_values", Value: maxListValues, Unit: job.UnitCount, Description: "Alternatives of one parameter of a filter."},
		{Name: "filter_text", Value: maxSearchText, Unit: job.UnitSize, Description: "A text that is looked for."},
		{Name: "reason", Value: maxReasonBytes, Unit: job.UnitSize, Description: "Why somebody does something."},
		{Name: "request_id", Value: maxRequestIDBytes, Unit: job.UnitSize, Description: "An " + requestIDHeader + "."},
		{Name: "selected", Value: maxSelectedIDs, Unit: job.UnitCount, Description: "Dead letters of one request."},
		{Name: "wait", Value: int64(job.DurationOf(maxWait)), Unit: job.UnitDuration, Description: "How long a request waits for a job."},
	}
}

func (h *settingsHandler) systemLimitRoutes() []route {
	return []route{{
		method: http.MethodGet, path: "/v1/limits/system", operationID: "getSystemLimits", tag: "settings", permission: access.View,
		summary:   "See the limits that nobody can change",
		doc:       "They bound the work that one request can make. What can be changed is in GET /v1/settings.",
		responses: []responseSpec{{status: http.StatusOK, doc: "All of them.", body: reflect.TypeFor[api.SystemLimits]()}},
		curl:      `$ORRERY/v1/limits/system`,
		handle: func(w *response, r *http.Request, _ *query) error {
			if _, err := negotiate(r, mediaJSON); err != nil {
				return err
			}
			all := slices.Concat(job.SystemLimits(), agentconn.Limits(), fsm.Bounds(), requestLimits())
			slices.SortFunc(all, func(a, b job.SystemLimit) int { return strings.Compare(a.Name, b.Name) })
			return w.writeJSON(http.StatusOK, &api.SystemLimits{Limits: all})
		},
	}}
}
