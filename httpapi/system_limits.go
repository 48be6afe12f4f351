package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// SystemLimits are the limits that nobody can change.
type SystemLimits struct {
	Limits []job.SystemLimit `json:"limits" doc:"By name."`
}

// unitText is what a number counts.
type unitText struct{}

// Schema implements huma.SchemaProvider.
func (unitText) Schema(huma.Registry) *huma.Schema {
	return oneOf(wordsOf(job.UnitDuration, job.UnitCount))
}

// bounds are those of requests.
func bounds() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "body", Value: maxSubmission, Unit: job.UnitSize, Description: "The body of a request that submits one job, or sets a schedule."},
		{Name: "body_batch", Value: maxBatch, Unit: job.UnitSize, Description: "The body of a batch."},
		{Name: "body_batch_atomic", Value: maxAtomic, Unit: job.UnitSize, Description: "The body of a batch with atomic=true."},
		{Name: "body_small", Value: maxSmall, Unit: job.UnitSize, Description: "The body of most other requests."},
		{Name: "page", Value: maxPage, Unit: job.UnitCount, Description: "Entries of one page of a list."},
		{Name: "page_size", Value: maxPageBytes, Unit: job.UnitSize, Description: "About how large a page grows before it ends."},
		{Name: "filter_values", Value: maxListed, Unit: job.UnitCount, Description: "Alternatives of one parameter of a filter."},
		{Name: "filter_text", Value: maxText, Unit: job.UnitSize, Description: "A text that is looked for."},
		{Name: "reason", Value: maxReason, Unit: job.UnitSize, Description: "Why somebody does something."},
		{Name: "request_id", Value: maxRequestID, Unit: job.UnitSize, Description: "An " + requestHeader + "."},
		{Name: "selected", Value: maxSelected, Unit: job.UnitCount, Description: "Dead letters of one request."},
		{Name: "wait", Value: int64(job.DurationOf(maxWait)), Unit: job.UnitDuration, Description: "How long a request waits for a job."},
	}
}

func (a *API) systemLimitRoutes() []route {
	return []route{{
		method: http.MethodGet, path: "/v1/limits/system", id: "getSystemLimits", tag: "settings", permission: access.View,
		summary: "See the limits that nobody can change",
		doc:     "They bound the work that one request can make. What can be changed is in GET /v1/settings.",
		answers: []answer{{status: http.StatusOK, doc: "All of them.", body: typeOf[SystemLimits]()}},
		curl:    `$ORRERY/v1/limits/system`,
		handle: func(w *response, r *http.Request, _ *query) error {
			if _, err := accept(r, typeJSON); err != nil {
				return err
			}
			all := slices.Concat(job.SystemLimits(), agentconn.Bounds(), fsm.Bounds(), bounds())
			slices.SortFunc(all, func(a, b job.SystemLimit) int { return strings.Compare(a.Name, b.Name) })
			return a.reply(w, http.StatusOK, &SystemLimits{Limits: all})
		},
	}}
}
