package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

func (h *scheduleHandler) scheduleReadRoutes() []route {
	notFound := []int{http.StatusNotFound}
	return []route{
		{
			method: http.MethodGet, path: "/v1/schedules", operationID: "listSchedules", tag: "schedules", permission: access.View,
			summary: "List schedules, by name",
			doc:     "All parameters of the filter must fit; values of one parameter, divided by commas, are alternatives.",
			params: slices.Concat([]param{
				{name: "state", kind: "list", doc: "Only schedules in one of these states.", enum: scheduleStates(), example: "active,paused"},
				{name: "prefix", kind: "string", doc: "Only schedules whose name begins so."},
				{name: "text", kind: "string", doc: "Only schedules in whose name, description or type of job this text occurs."},
				{name: "type", kind: "list", doc: "Only schedules that make jobs of one of these types."},
				{name: "queue", kind: "list", doc: "Only schedules that make jobs in one of these queues."},
				{name: "tag", kind: "list", doc: "Only schedules whose jobs have all of these tags."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.ScheduleList]()}},
			curl:      `"$ORRERY/v1/schedules?state=paused"`,
			handle:    h.listSchedules,
		},
		{
			method: http.MethodGet, path: "/v1/schedules/{name}", operationID: "getSchedule", tag: "schedules", permission: access.View,
			summary:   "Get a schedule",
			params:    append(consistencyParams(), ifNoneMatchParam()),
			responses: append(scheduleResponses("The schedule. ETag begins with its revision."), notModifiedResponse()), errorStatuses: notFound,
			curl:   `$ORRERY/v1/schedules/nightly`,
			handle: h.getSchedule,
		},
		{
			method: http.MethodGet, path: "/v1/schedules/{name}/next", operationID: "getNextTicks", tag: "schedules", permission: access.View,
			summary: "See when a schedule fires next",
			params: slices.Concat([]param{
				{name: "n", kind: "integer", defaultValue: 10, doc: "How many planned times at most, 1 to 1000."},
				{name: "from", kind: "moment", doc: "Begin at this time instead of now; a duration such as 24h counts from now on.", example: "2027-03-27T00:00:00Z"},
			}, consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "The planned times.", body: reflect.TypeFor[api.NextTicks]()}}, errorStatuses: []int{http.StatusNotFound, http.StatusUnprocessableEntity},
			curl:   `"$ORRERY/v1/schedules/nightly/next?n=3"`,
			handle: h.getNextTicks,
		},
		{
			method: http.MethodGet, path: "/v1/schedules/{name}/ticks", operationID: "listTicks", tag: "schedules", permission: access.View,
			summary:   "See what the ticks of a schedule did and why, newest first",
			doc:       "The newest 200 entries are kept. Ticks in a row that came to the same are one entry.",
			params:    slices.Concat(pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.TickList]()}}, errorStatuses: notFound,
			curl:   `"$ORRERY/v1/schedules/nightly/ticks?limit=10"`,
			handle: h.listTicks,
		},
	}
}

func (h *scheduleHandler) getSchedule(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a schedule")
	if err != nil {
		return err
	}
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	if _, err := h.findSchedule(r.Context(), w, name); err != nil {
		return err
	}
	return h.writeSchedule(w, r, http.StatusOK, name)
}

// scheduleFilter selects schedules. The zero filter selects all.
type scheduleFilter struct {
	states              []string
	prefix, text        string
	types, queues, tags []string
}

func parseScheduleFilter(q *query) (f scheduleFilter) {
	for _, s := range q.list("state") {
		if !slices.Contains(scheduleStates(), s) {
			q.fail("invalid_value", "state", "%s", errorWithSuggestion(&job.EnumError{Value: s, Description: "a state of a schedule", Known: scheduleStates()}))
		}
		f.states = append(f.states, s)
	}
	f.prefix = q.nonEmptyString("prefix", job.MaxName)
	f.text = strings.ToLower(q.nonEmptyString("text", maxSearchText))
	f.types, f.queues, f.tags = q.names("type"), q.names("queue"), q.list("tag")
	return f
}

func (f *scheduleFilter) matches(s *job.Schedule) bool {
	t := &s.Template
	any := func(list []string, v string) bool { return len(list) == 0 || slices.Contains(list, v) }
	for _, tag := range f.tags {
		if !slices.Contains(t.Tags, tag) {
			return false
		}
	}
	in := func(s string) bool { return strings.Contains(strings.ToLower(s), f.text) }
	return strings.HasPrefix(s.Name, f.prefix) && any(f.types, t.Type) && any(f.queues, t.Queue) &&
		(len(f.states) == 0 || slices.Contains(f.states, scheduleState(s))) &&
		(f.text == "" || in(s.Name) || in(s.Description) || in(t.Type))
}

// emptyScheduleSize is the fixed part of Schedule.Msgsize. Most of it is omitted from the encoding.
var emptyScheduleSize = new(job.Schedule).Msgsize()

func (h *scheduleHandler) listSchedules(w *response, r *http.Request, q *query) error {
	f := parseScheduleFilter(q)
	limit, scope := int(q.integer("limit", 50, 1, maxPageSize)), q.cursorScope("schedules")
	after := q.nameCursor(scope)
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list := api.ScheduleList{Schedules: []*api.Schedule{}}
	now, size := job.TimeOf(time.Now()), 0
	for row := range h.machine.SchedulesFrom(w.namespacedKey(after)) {
		if row.Namespace != w.namespace {
			break
		}
		if row.Name == after || !f.matches(row) {
			continue
		}
		if n := len(list.Schedules); n == limit || size >= maxPageBytes {
			list.NextCursor = w.linkNextNamePage(r, list.Schedules[n-1].Name, scope)
			break
		}
		shown := h.scheduleView(row, now, false)
		list.Schedules = append(list.Schedules, shown)
		size += 1024 + shown.Msgsize() - emptyScheduleSize
	}
	return w.writeJSON(http.StatusOK, &list)
}

// maxNextTicks bounds how many planned times one answer lists.
const maxNextTicks = 1000

func (h *scheduleHandler) getNextTicks(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a schedule")
	if err != nil {
		return err
	}
	now := job.TimeOf(time.Now())
	n, from := int(q.integer("n", 10, 1, maxNextTicks)), parseFutureTimestamp(q, "from", now)
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	row, err := h.findSchedule(r.Context(), w, name)
	if err != nil {
		return err
	}
	rule, err := cronRule(row)
	if err != nil {
		return err
	}
	after := max(now, row.Cursor)
	if from != 0 {
		after = from - 1 // a tick at this very time counts
	}
	list := api.NextTicks{Paused: row.Paused, PausedUntil: row.PausedUntil}
	if row.Paused {
		after = max(after, row.PausedUntil)
	}
	if list.Next, err = nextTicks(rule, row.Key(), &row.ScheduleSpec, after.Time(), n, maxPlannedSearch); err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, &list)
}

// parseFutureTimestamp returns a time: RFC 3339, or how long after now.
func parseFutureTimestamp(q *query, name string, now job.Time) job.Time {
	if v, ok := q.string(name); ok {
		if d, err := job.ParseDuration(v); err == nil {
			return now.Add(d)
		}
	}
	return q.timestamp(name, now)
}

func (h *scheduleHandler) listTicks(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a schedule")
	if err != nil {
		return err
	}
	p := q.page("ticks/" + name + h.backend.restoreSuffix()) // a restore reuses the sequence numbers of ticks
	if err := h.backend.prepareList(w, r, q); err != nil {
		return err
	}
	if _, err := h.findSchedule(r.Context(), w, name); err != nil {
		return err
	}
	ticks, err := h.machine.Ticks(r.Context(), w.namespacedKey(name), int64(p.after), p.limit+1)
	if err != nil {
		return err
	}
	list := api.TickList{Ticks: []*api.Tick{}}
	for i, t := range ticks {
		if i == p.limit {
			list.NextCursor = w.linkNextPage(r, job.ID(ticks[i-1].Seq), p.scope)
			break
		}
		entry := api.Tick{Tick: *t}
		if t.Action == job.TickFired || t.Action == job.TickCaughtUp {
			entry.Late = max(0, t.At.Sub(t.Planned))
		}
		list.Ticks = append(list.Ticks, &entry)
	}
	return w.writeJSON(http.StatusOK, &list)
}

// findSchedule returns a schedule as this node knows it. That there is none is said
// only after the leader was asked how far the log has come.
func (h *scheduleHandler) findSchedule(ctx context.Context, w *response, name string) (*job.Schedule, error) {
	row, err := h.machine.Schedule(w.namespacedKey(name))
	if !errors.Is(err, job.ErrScheduleNotFound) {
		return row, err
	}
	if err := h.backend.catchUp(ctx); err != nil {
		return nil, err
	}
	row, err = h.machine.Schedule(w.namespacedKey(name))
	return row, wrapScheduleNotFound(name, err)
}

// wrapScheduleNotFound says which schedule it is that does not exist.
func wrapScheduleNotFound(name string, err error) error {
	if errors.Is(err, job.ErrScheduleNotFound) {
		e := *job.ErrScheduleNotFound
		e.Message = fmt.Sprintf("there is no schedule %q", name)
		return &e
	}
	return err
}
