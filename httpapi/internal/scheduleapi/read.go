package scheduleapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) scheduleReadRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/schedules",
			OperationID: "listSchedules",
			Permission:  access.View,
			Summary:     "List schedules",
			Description: "Returns schedules sorted by name. A schedule must match all of the filter parameters that you set. " +
				"Separate multiple values of one parameter with commas.",
			Params:      filterParams(),
			Paged:       true,
			Returns:     "A page of schedules. The Link header with rel=next points to the next page.",
			CurlExample: `"$ORRERY/v1/schedules?state=paused"`,
			Handler:     rest.Out(h.listSchedules),
		},
		{
			Pattern:     "GET /v1/schedules/{name}",
			OperationID: "getSchedule",
			Permission:  access.View,
			Summary:     "Get a schedule",
			Cacheable:   true,
			Returns:     "The schedule. The ETag starts with its revision.",
			CurlExample: `$ORRERY/v1/schedules/nightly`,
			Handler:     rest.Out(h.getSchedule),
		},
		{
			Pattern:     "GET /v1/schedules/{name}/next",
			OperationID: "getNextTicks",
			Permission:  access.View,
			Summary:     "List a schedule's upcoming ticks",
			Params: []rest.Param{
				{
					Name:         "n",
					Kind:         "integer",
					DefaultValue: 10,
					Doc:          "The maximum number of planned times to return, from 1 to 1,000.",
				},
				{
					Name:    "from",
					Kind:    "moment",
					Doc:     "Start at this time instead of now. Use an RFC 3339 timestamp, or a duration from now such as 24h.",
					Example: "2027-03-27T00:00:00Z",
				},
			},
			Returns:       "The upcoming planned times.",
			ErrorStatuses: []int{http.StatusUnprocessableEntity},
			CurlExample:   `"$ORRERY/v1/schedules/nightly/next?n=3"`,
			Handler:       rest.Out(h.getNextTicks),
		},
		{
			Pattern:     "GET /v1/schedules/{name}/ticks",
			OperationID: "listTicks",
			Permission:  access.View,
			Summary:     "List a schedule's tick history",
			Description: "Returns past ticks, newest first, with the outcome of each tick and the reason for that outcome. The 200 most recent entries are retained. " +
				"Consecutive ticks with the same outcome are combined into one entry.",
			Paged:       true,
			Returns:     "A page of entries. The Link header with rel=next points to the next page.",
			CurlExample: `"$ORRERY/v1/schedules/nightly/ticks?limit=10"`,
			Handler:     rest.Out(h.listTicks),
		},
	}
}

func (h *Handler) getSchedule(x *rest.Exchange) (*api.Schedule, error) {
	row, err := h.Machine.Schedule(x.Key())
	if err != nil {
		return nil, err
	}

	h.ReportAppliedIndex(x)
	if err := x.ReserveEncodingMemory(row.Msgsize()); err != nil {
		return nil, err
	}
	x.SetETagRevision(row.Rev)
	const withWarnings = true
	return h.scheduleView(x.Principal, row, h.newFailingTest(x), h.Machine.Now(), withWarnings), nil
}

// emptyScheduleSize is the size that Schedule.Msgsize reports for an empty schedule. listSchedules
// subtracts it from each schedule's size when it estimates the size of a page, because a response
// omits empty fields.
var emptyScheduleSize = new(model.Schedule).Msgsize()

func (h *Handler) listSchedules(x *rest.Exchange) (*api.ScheduleList, error) {
	filter := parseScheduleFilter(x.Query)
	page := x.Query.ParsePage("schedules")

	const withWarnings = false
	const viewOverheadBytes = 1024
	list := api.ScheduleList{Schedules: []*api.Schedule{}}
	size := 0
	now := h.Machine.Now()
	isFailing := h.newFailingTest(x)
	for row := range h.matchingSchedules(x, &filter, isFailing, page.After) {
		if n := len(list.Schedules); n == page.Limit || size >= rest.MaxPageBytes {
			list.NextCursor = x.LinkNextNamePage(list.Schedules[n-1].Name, page.CursorScope)
			break
		}
		list.Schedules = append(list.Schedules, h.scheduleView(x.Principal, row, isFailing, now, withWarnings))
		size += viewOverheadBytes + row.Msgsize() - row.Template.Msgsize() + h.effectiveTemplate(row).Msgsize() - emptyScheduleSize
	}
	return &list, nil
}

// maxNextTicks is the maximum number of planned times in a response.
const maxNextTicks = 1000

func (h *Handler) getNextTicks(x *rest.Exchange) (*api.NextTicks, error) {
	now := h.Machine.Now()
	count := int(x.Query.Integer("n", 10, 1, maxNextTicks))
	from := parseFutureTimestamp(x.Query, "from", now)

	row, err := h.Machine.Schedule(x.Key())
	if err != nil {
		return nil, err
	}
	rule, err := compileCronRule(row)
	if err != nil {
		return nil, err
	}

	after := max(now, row.TickCursor)
	if from != 0 {
		after = from - 1 // include a tick that falls exactly at the "from" time
	}
	list := api.NextTicks{Paused: row.Paused, PausedUntil: row.PausedUntil}
	if row.Paused {
		after = max(after, row.PausedUntil)
	}
	list.Next, err = nextTicks(rule, row.Key(), &row.ScheduleSpec, after.Time(), count, nextTicksSearchTimeout)
	if err != nil {
		return nil, err
	}
	return &list, nil
}

// parseFutureTimestamp parses a query parameter that is either an RFC 3339 timestamp or a duration.
// A duration is added to now.
func parseFutureTimestamp(q *rest.Query, name string, now job.Time) job.Time {
	if v, ok := q.String(name); ok {
		if d, err := job.ParseDuration(v); err == nil {
			return now.Add(d)
		}
	}
	return q.Timestamp(name, now)
}

func (h *Handler) listTicks(x *rest.Exchange) (*api.TickList, error) {
	// The suffix invalidates cursors from before a restore, because a restore can reuse tick sequence numbers.
	page := x.Query.ParsePage("ticks/" + x.Name + h.RestoreIndexSuffix())
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	if _, err := h.Machine.Schedule(x.Key()); err != nil {
		return nil, err
	}
	// Read one entry more than the limit, to find out whether there is a next page.
	ticks, err := h.Machine.Query().Ticks(x.Context(), x.Key(), int64(page.AfterID), page.Limit+1)
	if err != nil {
		return nil, err
	}

	list := api.TickList{Ticks: []*api.Tick{}}
	for i, tick := range ticks {
		if i == page.Limit {
			list.NextCursor = x.LinkNextPage(job.ID(ticks[i-1].Seq), page.CursorScope)
			break
		}

		entry := api.Tick{Tick: *tick.Public()}
		if tick.Action.Fires() {
			entry.Late = max(0, tick.At.Sub(tick.Planned))
		}
		list.Ticks = append(list.Ticks, &entry)
	}
	return &list, nil
}
