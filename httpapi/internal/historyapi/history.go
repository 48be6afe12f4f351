package historyapi

import (
	"cmp"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
)

const (
	defaultSeries, maxSeries = 20, 500
	maxRange                 = 64 * job.Day
)

// Handler serves /v1/history.
type Handler struct {
	*backend.Backend
}

// Route returns the route for GET /v1/history, which is part of the stats resource.
func (h *Handler) Route() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/history",
		OperationID: "getHistory",
		Permission:  access.View,
		Summary:     "Get job counts and durations over time",
		Description: "Returns counts, and percentiles of wait and run time, for up to 64 days. " +
			"The history is the same on every node, and includes jobs that have since been deleted.",
		Params: []rest.Param{
			{Name: "since", Kind: "moment", Doc: "The start of the range: an RFC 3339 timestamp, or a duration before now such as 7d. The default is one hour before the end. The range is widened to whole steps."},
			{Name: "until", Kind: "moment", Doc: "The end of the range. The default is now."},
			{Name: "step", Kind: "duration", Doc: "The minimum width of a point. It is rounded up to a multiple of the resolution that is stored for the range."},
			{Name: "type", Kind: "list", Doc: "Only jobs of one of these types."},
			{Name: "queue", Kind: "list", Doc: "Only jobs in one of these queues."},
			{Name: "schedule", Kind: "list", Doc: "Only the jobs or workflow runs that one of these schedules started."},
			{Name: "group_by", Enum: query.HistoryGroups(), Doc: "Return one series for each type, queue or schedule."},
			{Name: "max_series", Kind: "integer", DefaultValue: defaultSeries, Doc: "The maximum number of named series, up to 500. Fewer are returned if they would have more than 20,000 points in total."},
			{Name: "compare", Kind: "boolean", Doc: "Also return each series' totals for the preceding range of the same length."},
			{Name: "points", Kind: "boolean", DefaultValue: true, Doc: "Set to false to return only totals."},
		},
		Returns:     "The history.",
		CurlExample: `"$ORRERY/v1/history?since=7d&group_by=type&compare=true"`,
		Handler:     rest.Out(h.getHistory),
	}
}

func (h *Handler) getHistory(x *rest.Exchange) (*api.History, error) {
	request := parseQuery(x.Query, h.Machine.Now())
	request.Namespace = x.Namespace
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	if status := h.Node.Status(); status.Leader != "" {
		request.LeaderTerm = status.Term
	}
	found, err := h.Machine.Query().History(x.Context(), request)
	if err != nil {
		return nil, err
	}
	return toResponse(found, request.GroupBy != ""), nil
}

func parseQuery(q *rest.Query, now job.Time) *query.HistoryQuery {
	request := &query.HistoryQuery{
		Types:     q.ValidatedNames("type"),
		Queues:    q.ValidatedNames("queue"),
		Schedules: q.ValidatedNames("schedule"),
		Now:       now,
		Limit:     int(q.Integer("max_series", defaultSeries, 1, maxSeries)),
		Compare:   q.Boolean("compare", false),
		Points:    q.Boolean("points", true),
	}

	latestUntil := now + 1 // the end is exclusive, and the range may include the present moment
	request.Until = min(cmp.Or(q.Timestamp("until", now), latestUntil), latestUntil)
	request.Since = cmp.Or(q.Timestamp("since", now), request.Until.Add(-job.Hour))
	switch {
	case request.Since < 0 || request.Since >= request.Until:
		q.AddErrorf("invalid_value", "since", "is %s, but must be after 1970, in the past and earlier than until", request.Since)
	case job.Duration(request.Until-request.Since) > maxRange+job.Minute:
		q.AddErrorf("invalid_value", "since", "gives a range of more than %s, which is how long history is kept", maxRange)
	}

	request.Step = job.DurationOf(q.Duration("step", 0, time.Millisecond, maxRange.Duration()))
	if q.Values.Get("group_by") != "" {
		request.GroupBy = q.Choice("group_by", query.HistoryGroups()...)
	}
	return request
}

func toResponse(history *query.History, grouped bool) *api.History {
	response := &api.History{
		Since:      history.Since,
		Until:      history.Until,
		Step:       history.Step,
		Incomplete: history.Incomplete,
		Series:     []api.HistorySeries{},
		Gaps:       []api.HistoryGap{},
	}
	for _, gap := range history.Gaps {
		response.Gaps = append(response.Gaps, api.HistoryGap(gap))
	}

	for _, s := range history.Series {
		series := api.HistorySeries{Name: s.Name, Other: grouped && s.Name == "", Total: toStats(&s.Total)}
		if history.HasPrevious {
			series.Previous = new(toStats(&s.Previous))
		}
		for i := range s.Points {
			series.Points = append(series.Points, api.HistoryPoint{
				At:           history.Since.Add(job.Duration(i) * history.Step),
				NoData:       !history.HasData[i],
				HistoryStats: toStats(&s.Points[i]),
			})
		}
		response.Series = append(response.Series, series)
	}
	return response
}

func toStats(s *record.HistoryStats) api.HistoryStats {
	return api.HistoryStats{
		Submitted:      s.Submitted,
		Completed:      s.Completed,
		Failed:         s.Failed,
		Expired:        s.Expired,
		FailedAttempts: s.FailedAttempts,
		Wait:           toDurationStats(&s.Wait),
		Run:            toDurationStats(&s.Run),
	}
}

func toDurationStats(h *record.Histogram) *api.DurationStats {
	if h.Count == 0 {
		return nil
	}
	return &api.DurationStats{
		Count: h.Count,
		Mean:  h.Sum / job.Duration(h.Count),
		P50:   h.Percentile(50),
		P95:   h.Percentile(95),
		P99:   h.Percentile(99),
		Max:   h.Max,
	}
}
