package operationapi

import (
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// DeadLetterResource returns the routes and documentation for the dead-letter queue.
func (h *Handler) DeadLetterResource() rest.Resource {
	return rest.Resource{
		Tag:    "dead-letters",
		Doc:    "List, retry and purge jobs in the dead-letter queue.",
		Routes: h.deadLetterRoutes(),
	}
}

func (h *Handler) deadLetterRoutes() []rest.Route {
	dryRunParams := []rest.Param{{
		Name: "dry_run",
		Kind: "boolean",
		Doc:  "Count the matching jobs without changing them.",
	}}
	responses := []rest.ResponseSpec{
		{
			Status:       http.StatusOK,
			Doc:          "The number of jobs that matched and the number that changed.",
			JSONBodyType: reflect.TypeFor[api.DeadLetterResult](),
		},
		{
			Status:       http.StatusAccepted,
			Doc:          "The filter matches more than 2,000 jobs, so a bulk operation was started to process them in the background.",
			JSONBodyType: reflect.TypeFor[api.DeadLetterResult](),
		},
	}
	return []rest.Route{
		{
			Pattern:     "GET /v1/dead-letters",
			OperationID: "listDeadLetters",
			Permission:  access.View,
			Summary:     "List dead letters",
			Description: "Dead letters are jobs that failed or timed out and have no attempts left.",
			Params:      jobapi.FilterParams(),
			Paged:       true,
			Returns:     "Up to 200 groups of jobs with similar errors, and a page of individual jobs.",
			CurlExample: `"$ORRERY/v1/dead-letters?queue=default"`,
			Handler:     rest.Out(h.listDeadLetters),
		},
		{
			Pattern:     "POST /v1/dead-letters/retry",
			OperationID: "retryDeadLetters",
			Permission:  access.Operate,
			Summary:     "Retry dead letters",
			Description: "Returns the jobs to the pending state with a full set of attempts. You can also replace their payload and queue. " +
				"You cannot replace the payload of a job that has saved durable steps or a checkpoint (409, job_has_progress).",
			Params:           dryRunParams,
			MaxBodyBytes:     rest.MaxSubmissionBodyBytes,
			RequestBodyType:  reflect.TypeFor[api.DeadLetterRetryRequest](),
			SuccessResponses: responses,
			CurlExample:      `"$ORRERY/v1/dead-letters/retry?dry_run=true" --json '{"filter":{"type":"email.send"}}'`,
			Handler:          rest.Raw(h.retryDeadLetters),
		},
		{
			Pattern:          "POST /v1/dead-letters/purge",
			OperationID:      "purgeDeadLetters",
			Permission:       access.Operate,
			Summary:          "Permanently delete dead letters",
			Params:           dryRunParams,
			MaxBodyBytes:     rest.MaxSubmissionBodyBytes,
			RequestBodyType:  reflect.TypeFor[api.PurgeRequest](),
			SuccessResponses: responses,
			CurlExample:      `$ORRERY/v1/dead-letters/purge --json '{"ids":[42]}'`,
			Handler:          rest.Raw(h.purgeDeadLetters),
		},
	}
}

// restrictToDeadLetters makes sure that the filter f selects only dead letters. If f lists no
// states, it sets f.States to the dead-letter states. It returns false if f lists any other state.
func restrictToDeadLetters(f *model.JobFilter) bool {
	if len(f.States) == 0 {
		f.States = []job.State{job.Failed, job.TimedOut}
	}
	for _, s := range f.States {
		if !s.DeadLetter() {
			return false
		}
	}
	return true
}

func (h *Handler) listDeadLetters(x *rest.Exchange) (*api.DeadLetters, error) {
	filter := jobapi.ParseFilter(x.Query, h.Machine.Now())
	filter.Namespace = x.Namespace
	page := x.Query.ParsePage("dead-letters")
	if !restrictToDeadLetters(&filter) {
		x.Query.AddErrorf("invalid_value", "state", "must be failed or timed_out, which are the only dead-letter states")
	}
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}

	start := time.Now()
	groups, err := h.Machine.Query().DeadLetterGroups(x.Context(), filter, rest.MaxUnindexedScanTime)
	if err != nil {
		return nil, err
	}
	list := api.DeadLetters{
		Total:             groups.Total,
		Owned:             groups.Owned,
		TotalIsLowerBound: groups.TotalIsLowerBound,
		Groups:            []api.DeadLetterGroup{},
		Scanned:           groups.ScannedJobCount,
	}
	list.IncidentEndedAt = health.IncidentEnd(h.Machine, &filter)

	shown := sliceutil.First(groups.Groups, maxDeadLetterGroups)
	list.OmittedGroupCount = len(groups.Groups) - len(shown)
	hour := record.StartOfStep(h.Machine.Now(), job.Hour)
	list.TrendSince = hour.Add(-(record.ErrorTrendHours - 1) * job.Hour)
	for i, group := range shown {
		var summary string
		if i < maxSummarizedGroups {
			// A group stores no exception class. Its newest job may have been retried or deleted since.
			if j, err := h.Machine.Job(x.Context(), group.NewestJob); err == nil && j.Error != nil && j.ErrorGroup == group.ID {
				summary = record.TruncateEventDetail(j.Error.Summary())
			}
		}

		trend := record.ShiftTrend(group.Trend[:], group.LastFailedAt, hour)
		slices.Reverse(trend[:]) // the stored trend is newest first, but the response starts at TrendSince
		list.Groups = append(list.Groups, api.DeadLetterGroup{
			ErrorGroup: group.ID,
			Type:       group.Type,
			Title:      group.Title,
			ErrorKind:  group.ErrorKind,
			Message:    group.NewestMessage,
			Summary:    summary,
			Count:      group.Count,
			Oldest:     group.FirstFailedAt,
			Newest:     group.LastFailedAt,
			Owned:      group.Owned,
			Trend:      trend[:],
		})
	}

	found, err := h.Machine.Query().ListJobs(x.Context(), filter, page.AfterID, page.Limit, rest.MaxUnindexedScanTime)
	if err != nil {
		return nil, err
	}
	rest.SetSearchTiming(x, start)
	list.Jobs = sliceutil.Map(found.Jobs, (*model.Job).Public)
	list.Scanned = max(list.Scanned, found.ScannedJobCount)
	list.NextCursor = x.LinkNextPage(found.NextAfterID, page.CursorScope)
	return &list, nil
}

// maxDeadLetterGroups is the maximum number of error groups in a response.
const maxDeadLetterGroups = 200

// maxSummarizedGroups limits the jobs that are read to summarize the errors of their groups.
const maxSummarizedGroups = 50
