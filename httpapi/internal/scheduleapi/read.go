package scheduleapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) scheduleReadRoutes() []rest.Route {
	notFound := []int{http.StatusNotFound}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/schedules", OperationID: "listSchedules", Tag: "schedules", Permission: access.View,
			Summary: "List schedules",
			Description: "Returns schedules sorted by name. A schedule must match all of the filter parameters that you set. " +
				"Separate multiple values of one parameter with commas.",
			Params: slices.Concat([]rest.Param{
				{Name: "state", Kind: "list", Doc: "Return only schedules in one of these states.", Enum: scheduleStates(), Example: "active,paused"},
				{Name: "prefix", Kind: "string", Doc: "Return only schedules whose name starts with this prefix."},
				{Name: "text", Kind: "string", Doc: "Return only schedules whose name, description, job type or workflow contains this string, ignoring case."},
				{Name: "type", Kind: "list", Doc: "Return only schedules that create jobs of one of these types."},
				{Name: "queue", Kind: "list", Doc: "Return only schedules that create jobs in one of these queues."},
				{Name: "tag", Kind: "list", Doc: "Return only schedules whose jobs have all of these tags."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of schedules. The Link header with rel=next points to the next page.", JSONBodyType: reflect.TypeFor[api.ScheduleList]()}},
			CurlExample:      `"$ORRERY/v1/schedules?state=paused"`,
			Handle:           h.listSchedules,
		},
		{
			Method: http.MethodGet, Path: "/v1/schedules/{name}", OperationID: "getSchedule", Tag: "schedules", Permission: access.View,
			Summary:          "Get a schedule",
			Params:           append(backend.ConsistencyParams(), rest.IfNoneMatchParam()),
			SuccessResponses: append(scheduleResponseSpecs("The schedule. The ETag starts with its revision."), rest.NotModifiedResponse()), ErrorStatuses: notFound,
			CurlExample: `$ORRERY/v1/schedules/nightly`,
			Handle:      rest.WithPathParam(pathScheduleName, h.getSchedule),
		},
		{
			Method: http.MethodGet, Path: "/v1/schedules/{name}/next", OperationID: "getNextTicks", Tag: "schedules", Permission: access.View,
			Summary: "List a schedule's upcoming ticks",
			Params: slices.Concat([]rest.Param{
				{Name: "n", Kind: "integer", DefaultValue: 10, Doc: "The maximum number of planned times to return, from 1 to 1,000."},
				{Name: "from", Kind: "moment", Doc: "Start at this time instead of now. Use an RFC 3339 timestamp, or a duration from now such as 24h.", Example: "2027-03-27T00:00:00Z"},
			}, backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The upcoming planned times.", JSONBodyType: reflect.TypeFor[api.NextTicks]()}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusUnprocessableEntity},
			CurlExample: `"$ORRERY/v1/schedules/nightly/next?n=3"`,
			Handle:      rest.WithPathParam(pathScheduleName, h.getNextTicks),
		},
		{
			Method: http.MethodGet, Path: "/v1/schedules/{name}/ticks", OperationID: "listTicks", Tag: "schedules", Permission: access.View,
			Summary: "List a schedule's tick history",
			Description: "Returns past ticks, newest first, with the outcome of each tick and the reason for that outcome. The 200 most recent entries are retained. " +
				"Consecutive ticks with the same outcome are combined into one entry.",
			Params:           slices.Concat(rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of entries. The Link header with rel=next points to the next page.", JSONBodyType: reflect.TypeFor[api.TickList]()}}, ErrorStatuses: notFound,
			CurlExample: `"$ORRERY/v1/schedules/nightly/ticks?limit=10"`,
			Handle:      rest.WithPathParam(pathScheduleName, h.listTicks),
		},
	}
}

func (h *Handler) getSchedule(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	if _, err := h.findSchedule(response, name); err != nil {
		return err
	}
	return h.writeSchedule(response, r, http.StatusOK, name)
}

// scheduleFilter selects schedules. The zero value matches all schedules.
type scheduleFilter struct {
	states                 []string
	namePrefix, searchText string
	jobTypes, queues, tags []string
}

func parseScheduleFilter(q *rest.Query) (f scheduleFilter) {
	for _, s := range q.List("state") {
		if !slices.Contains(scheduleStates(), s) {
			q.AddErrorf("invalid_value", "state", "%s", rest.ErrorTextWithSuggestion(&job.EnumError{Value: s, Description: "a schedule state", Known: scheduleStates()}))
		}
		f.states = append(f.states, s)
	}
	f.namePrefix = q.NonEmptyString("prefix", job.MaxNameBytes)
	f.searchText = strings.ToLower(q.NonEmptyString("text", rest.MaxSearchTextBytes))
	f.jobTypes, f.queues, f.tags = q.ValidatedNames("type"), q.ValidatedNames("queue"), q.List("tag")
	return f
}

func (f *scheduleFilter) matches(s *model.Schedule) bool {
	t := &s.Template
	allows := func(list []string, v string) bool { return len(list) == 0 || slices.Contains(list, v) }
	for _, tag := range f.tags {
		if !slices.Contains(t.Tags, tag) {
			return false
		}
	}
	in := func(s string) bool { return strings.Contains(strings.ToLower(s), f.searchText) }
	return strings.HasPrefix(s.Name, f.namePrefix) && allows(f.jobTypes, t.Type) && allows(f.queues, t.Queue) &&
		(len(f.states) == 0 || slices.Contains(f.states, scheduleState(s))) &&
		(f.searchText == "" || in(s.Name) || in(s.Description) || in(t.Type) || in(s.Workflow))
}

// emptyScheduleSize is the size that Schedule.Msgsize reports for an empty schedule. listSchedules
// subtracts it from each schedule's size when it estimates the size of a page, because a response
// omits empty fields.
var emptyScheduleSize = new(model.Schedule).Msgsize()

func (h *Handler) listSchedules(response *rest.Response, r *http.Request, q *rest.Query) error {
	f := parseScheduleFilter(q)
	limit, scope := int(q.Integer("limit", 50, 1, rest.MaxPageItems)), q.CursorScope("schedules")
	after := q.ParseNameCursor(scope)
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list := api.ScheduleList{Schedules: []*api.Schedule{}}
	now, size := h.Machine.Now(), 0
	for row := range h.Machine.SchedulesFrom(response.NamespacedKey(after)) {
		if row.Namespace != response.Namespace {
			break
		}
		if row.Name == after || !f.matches(row) {
			continue
		}
		if n := len(list.Schedules); n == limit || size >= rest.MaxPageBytes {
			list.NextCursor = response.LinkNextNamePage(r, list.Schedules[n-1].Name, scope)
			break
		}
		list.Schedules = append(list.Schedules, h.scheduleView(response.Principal, row, now, false))
		size += 1024 + h.withTypeDefaults(row).Msgsize() - emptyScheduleSize
	}
	return response.WriteJSON(http.StatusOK, &list)
}

// maxNextTicks is the maximum number of planned times in a response.
const maxNextTicks = 1000

func (h *Handler) getNextTicks(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	now := h.Machine.Now()
	n, from := int(q.Integer("n", 10, 1, maxNextTicks)), parseFutureTimestamp(q, "from", now)
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	row, err := h.findSchedule(response, name)
	if err != nil {
		return err
	}
	rule, err := compileCronRule(row)
	if err != nil {
		return err
	}
	after := max(now, row.TickCursor)
	if from != 0 {
		after = from - 1 // include a tick that falls exactly at the "from" time
	}
	list := api.NextTicks{Paused: row.Paused, PausedUntil: row.PausedUntil}
	if row.Paused {
		after = max(after, row.PausedUntil)
	}
	if list.Next, err = nextTicks(rule, row.Key(), &row.ScheduleSpec, after.Time(), n, nextTicksSearchTimeout); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &list)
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

func (h *Handler) listTicks(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	p := q.ParsePage("ticks/" + name + h.Backend.RestoreIndexSuffix()) // the suffix invalidates cursors from before a restore, because a restore can reuse tick sequence numbers
	if err := h.Backend.PrepareJSONReadWithFlush(response, r, q); err != nil {
		return err
	}
	if _, err := h.findSchedule(response, name); err != nil {
		return err
	}
	ticks, err := h.Machine.Query().Ticks(r.Context(), response.NamespacedKey(name), int64(p.AfterID), p.Limit+1)
	if err != nil {
		return err
	}
	list := api.TickList{Ticks: []*api.Tick{}}
	for i, t := range ticks {
		if i == p.Limit {
			list.NextCursor = response.LinkNextPage(r, job.ID(ticks[i-1].Seq), p.CursorScope)
			break
		}
		entry := api.Tick{Tick: *t.Public()}
		if t.Action == job.TickFired || t.Action == job.TickCaughtUp {
			entry.Late = max(0, t.At.Sub(t.Planned))
		}
		list.Ticks = append(list.Ticks, &entry)
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) findSchedule(r *rest.Response, name string) (*model.Schedule, error) {
	row, err := h.Machine.Schedule(r.NamespacedKey(name))
	return row, wrapScheduleNotFound(name, err)
}

// wrapScheduleNotFound adds the schedule's name to job.ErrScheduleNotFound. It returns other errors
// unchanged.
func wrapScheduleNotFound(name string, err error) error {
	return rest.ReplaceNotFoundMessage(err, job.ErrScheduleNotFound, "schedule %q not found", name)
}
