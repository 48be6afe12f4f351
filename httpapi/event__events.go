package httpapi

import (
	"context"
	"errors"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
)

// eventHandler serves /v1/events and /v1/changes.
type eventHandler struct {
	backend *Backend
	machine *fsm.Machine
	node    Node
}

// eventResource is all of the API that is about the feed of events.
func (h *eventHandler) eventResource() resource {
	return resource{
		clusterwide: true,
		tag:         "events", doc: "The ordered feed of everything that happens.",
		routes: append(h.eventRoutes(), h.changesRoute()),
		schemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.EventType](): reflect.TypeFor[eventTypeSchema](),
			reflect.TypeFor[job.EventID]():   reflect.TypeFor[eventIDSchema](),
		},
		fieldDocs: fieldDocs{
			"Event": {
				"id":       "The place in the feed, the same on every node.",
				"time":     "The leader's clock.",
				"type":     "What happened.",
				"subject":  "Which resource it is about.",
				"job":      "The job that it is about, or that the subject has made.",
				"job_type": "The job's type.",
				"queue":    "The job's queue.",
				"state":    "The job's after the event.",
				"attempt":  "Which attempt it is about.",
				"agent":    "Which agent the attempt was given to.",
				"detail":   "A sentence for people: an error message, a reason.",
			},
			"Subject": {
				"kind":      "What sort of resource it is.",
				"namespace": "Where it is; absent for what belongs to the whole cluster.",
				"name":      "What it is called; absent for what has an id.",
				"id":        "Its id; absent for what has a name.",
			},
		},
	}
}

func (h *eventHandler) eventRoutes() []route {
	return []route{{
		method: http.MethodGet, path: "/v1/events", operationID: "listEvents", tag: "events", permission: access.View,
		summary: "Read or follow the feed of everything that happens",
		doc:     "The order and the ids are the same on every node, so a listener resumes on any of them. With Accept: text/event-stream or application/x-ndjson it is a stream. Without after, a stream that is followed begins with what happens next, and a page with the oldest event that is kept.",
		params: slices.Concat([]param{
			{name: "after", kind: "string", doc: "Begin after this event; oldest or latest.", example: "1234.0"},
			{name: "types", kind: "list", doc: "Only these types; job.* stands for all that begin so.", example: "job.completed,job.failed"},
			{name: "kind", kind: "list", doc: "Only events about resources of these kinds.", enum: job.EventKinds()},
			{name: "namespace", kind: "list", doc: "Only events about resources of these namespaces, which need not be there any more. What belongs to the whole cluster is in none."},
			{name: "subject", kind: "list", doc: "Only events about the resources with these names or ids.", example: "nightly"},
			{name: "queue", kind: "list", doc: "Only events of jobs of these queues, and of the queues themselves."},
			{name: "job", kind: "list", doc: "Only events of these jobs."},
			{name: "job_type", kind: "list", doc: "Only events of jobs of these types."},
			{name: "schedule", kind: "list", doc: "Only events of these schedules: what their ticks did, and who changed them."},
			{name: "limit", kind: "integer", doc: "How many events a page has at most, 1 to 5000; 100 by default as JSON, all that there are as a stream."},
			{name: "follow", kind: "boolean", doc: "Go on with what happens. By default only as text/event-stream."},
			{name: "Last-Event-ID", in: "header", kind: "string", doc: "The same as after, as an EventSource sends it."},
		}, consistencyParams()),
		responses: []responseSpec{{
			status: http.StatusOK, doc: "The events.", body: reflect.TypeFor[api.EventList](),
			media: map[string]string{mediaSSE: "One server-sent event each: id, event = its type, data = the event.", mediaNDJSON: "One event on each line; empty lines keep the connection alive."},
		}},
		errorStatuses: []int{http.StatusNotFound},
		curl:          `-N -H 'Accept: text/event-stream' "$ORRERY/v1/events?types=job.*"`,
		handle:        h.listEvents,
	}}
}

// eventFilter selects events. The zero eventFilter selects all.
type eventFilter struct {
	types      []bool // by job.EventType, the kind of the subject included; nil is all
	namespaces []string
	subjects   []string // names
	ids        []job.ID // of subjects that have no name
	queues     []string
	jobTypes   []string
	schedules  []string
	jobs       []job.ID
}

func (f *eventFilter) matches(e *job.Event) bool {
	if f.types != nil && (int(e.Type) >= len(f.types) || !f.types[e.Type]) {
		return false
	}
	return (len(f.jobs) == 0 || slices.Contains(f.jobs, e.Job)) &&
		(len(f.jobTypes) == 0 || slices.Contains(f.jobTypes, e.JobType)) &&
		(len(f.queues) == 0 || slices.Contains(f.queues, e.Queue) || subjectMatches(&e.Subject, job.KindQueue, f.queues)) &&
		(len(f.schedules) == 0 || subjectMatches(&e.Subject, job.KindSchedule, f.schedules)) &&
		(len(f.namespaces) == 0 || slices.Contains(f.namespaces, e.Subject.Namespace)) &&
		(len(f.subjects) == 0 || slices.Contains(f.subjects, e.Subject.Name) || slices.Contains(f.ids, e.Subject.ID))
}

// subjectMatches reports whether s is a resource of that kind with one of the names.
func subjectMatches(s *job.Subject, kind string, names []string) bool {
	return s.Kind == kind && slices.Contains(names, s.Name)
}

func parseEventFilter(q *query) eventFilter {
	f := eventFilter{
		queues: q.names("queue"), jobTypes: q.names("job_type"), schedules: q.names("schedule"),
		namespaces: q.names("namespace"), subjects: q.names("subject"),
	}
	for _, text := range f.subjects {
		if id, err := strconv.ParseInt(text, 10, 64); err == nil && id > 0 {
			f.ids = append(f.ids, job.ID(id))
		}
	}
	for _, text := range q.list("job") {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil || id <= 0 {
			q.fail("invalid_value", "job", "%q is not a job's id", textutil.Excerpt(text))
		}
		f.jobs = append(f.jobs, job.ID(id))
	}
	f.types = parseEventTypes(q)
	return f
}

// parseEventTypes reads which types of events are wanted, by types and by the kind of their
// subjects; nil is all.
func parseEventTypes(q *query) []bool {
	names, kinds := job.EventTypes(), q.list("kind")
	var types []bool
	for _, text := range q.list("types") {
		if types == nil {
			types = make([]bool, len(names)+1)
		}
		prefix, isPrefix := strings.CutSuffix(text, "*")
		found := false
		for i, n := range names {
			if n == text || isPrefix && strings.HasPrefix(n, prefix) {
				types[i+1], found = true, true
			}
		}
		if !found {
			q.fail("invalid_value", "types", "%s", errorWithSuggestion(&job.EnumError{Value: text, Description: "an event type", Known: names}))
		}
	}
	if len(kinds) == 0 {
		return types
	}
	for _, kind := range kinds {
		if known := job.EventKinds(); !slices.Contains(known, kind) {
			q.fail("invalid_value", "kind", "%s", errorWithSuggestion(&job.EnumError{Value: kind, Description: "a kind of resource", Known: known}))
		}
	}
	all := types == nil
	if all {
		types = make([]bool, len(names)+1)
	}
	for i := range names {
		t := job.EventType(i + 1) //nolint:gosec // there are few
		types[t] = (all || types[t]) && slices.Contains(kinds, t.Kind())
	}
	return types
}

// startPosition reads where to begin.
func (h *eventHandler) startPosition(r *http.Request, q *query, follow bool) (job.EventID, error) {
	if text := r.Header.Get("Last-Event-ID"); text != "" {
		id, err := job.ParseEventID(text)
		if err != nil {
			return id, errInvalidHeader("Last-Event-ID", err.Error())
		}
		return id, nil
	}
	text, _ := q.string("after")
	switch text {
	case "latest":
		return h.machine.LastEvent(), nil
	case "oldest":
		return h.machine.FirstEvent(), nil
	case "":
		if follow {
			return h.machine.LastEvent(), nil
		}
		return h.machine.FirstEvent(), nil
	}
	id, err := job.ParseEventID(text)
	if err != nil {
		q.fail("invalid_value", "after", "%v", err)
	}
	return id, nil
}

func (h *eventHandler) listEvents(w *response, r *http.Request, q *query) error {
	format, err := negotiate(r, mediaJSON, mediaSSE, mediaNDJSON)
	if err != nil {
		return err
	}
	follow := q.boolean("follow", format == mediaSSE)
	if follow && format == mediaJSON {
		q.fail("invalid_value", "follow", "needs Accept: %s or %s", mediaSSE, mediaNDJSON)
	}
	filter := parseEventFilter(q)
	limit := int(q.integer("limit", 100, 1, 5000))
	_, limited := q.values["limit"]
	if follow && limited {
		q.fail("invalid_value", "limit", "is for pages; a stream that is followed has none")
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	after, err := h.startPosition(r, q, follow)
	if err != nil {
		return err
	}
	if err := q.err(); err != nil {
		return err
	}
	if err := h.checkEventID(r.Context(), after); err != nil {
		return err
	}
	if follow {
		return h.followEvents(w, r, format, after, filter)
	}
	if format == mediaJSON {
		list := api.EventList{Events: []job.Event{}}
		list.Next, err = h.forEachEvent(r.Context(), after, filter, limit, func(e *job.Event) error {
			list.Events = append(list.Events, *e)
			return nil
		})
		if err != nil {
			return err
		}
		return w.writeJSON(http.StatusOK, &list)
	}
	if !limited {
		limit = math.MaxInt
	}
	return h.streamStoredEvents(w, r, format, after, filter, limit)
}

// checkEventID rejects an event ID that is beyond the end of the log. Such an ID is from another
// cluster, and a consumer that waited for it would silently miss events.
func (h *eventHandler) checkEventID(ctx context.Context, after job.EventID) error {
	if applied, _ := h.machine.Applied(); after.Index <= applied {
		return nil
	}
	if err := h.backend.catchUp(ctx); err != nil {
		return err
	}
	if applied, _ := h.machine.Applied(); after.Index > applied {
		return job.Errorf(job.NotFound, "events_trimmed", "event %s is not from this cluster, whose log ends at %d", formatEventPosition(after), applied).
			WithHint("read the current state, and begin again with after=oldest or after=latest")
	}
	return nil
}

// streamStoredEvents streams what there is now.
func (h *eventHandler) streamStoredEvents(w *response, r *http.Request, format string, after job.EventID, filter eventFilter, limit int) error {
	ctx, stop, err := w.openStream(r, streamMemory)
	if err != nil {
		return err
	}
	defer stop()
	// Until the first event, an error can still be a problem.
	var s *stream
	next, err := h.forEachEvent(ctx, after, filter, limit, func(e *job.Event) error {
		if s == nil {
			if s = newStream(w, r, format); s == nil {
				return errHeadersOnly
			}
		}
		return s.event(e.ID.String(), e.Type.String(), e)
	})
	switch {
	case errors.Is(err, errHeadersOnly):
		return nil
	case err != nil && s == nil:
		return err
	case err != nil:
		s.fail(ctx, err)
		return nil
	case s == nil:
		if s = newStream(w, r, format); s == nil {
			return nil
		}
	}
	if format == mediaSSE {
		if err := s.event("", "end", struct {
			Next string `json:"next"`
		}{next}); err != nil {
			return err
		}
	}
	return s.flush()
}

var errHeadersOnly = errors.New("only headers were asked for")

// followEvents streams until the client leaves or the API closes.
func (h *eventHandler) followEvents(w *response, r *http.Request, format string, after job.EventID, filter eventFilter) error {
	ctx, stop, err := w.openStream(r, streamMemory)
	if err != nil {
		return err
	}
	defer stop()
	sub := h.machine.SubscribeWithoutRows(after)
	s := newStream(w, r, format)
	if s == nil {
		return nil
	}
	s.sendRetryHint()
	err = streamSubscription(ctx, s, sub, func(e *job.Event) (bool, error) {
		if !filter.matches(e) {
			return true, nil
		}
		return true, s.event(e.ID.String(), e.Type.String(), e)
	})
	if err != nil {
		s.fail(ctx, err)
	}
	return nil
}

// pageWaitTimeout bounds how long a page waits for an event that its end promises:
// between two ids there may be none.
const pageWaitTimeout = 250 * time.Millisecond

// forEachEvent calls each for up to limit events that there are now, and returns where
// to go on.
func (h *eventHandler) forEachEvent(ctx context.Context, after job.EventID, filter eventFilter, limit int, each func(*job.Event) error) (place string, err error) {
	end := h.machine.LastEvent()
	sub := h.machine.SubscribeWithoutRows(after)
	for n := 0; after.Less(end); {
		next, cancel := context.WithTimeout(ctx, pageWaitTimeout)
		events, err := sub.Next(next)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			break
		}
		if err != nil {
			return "", err
		}
		for i := range events {
			after = events[i].ID
			if !filter.matches(&events[i]) {
				continue
			}
			if err := each(&events[i]); err != nil {
				return "", err
			}
			if n++; n == limit {
				return formatEventPosition(after), nil
			}
		}
	}
	return formatEventPosition(after), nil
}

// formatEventPosition writes an id; one that is behind all events of its entry as the
// entry's index alone, which ParseEventID takes for just that.
func formatEventPosition(id job.EventID) string {
	if id.N == math.MaxUint32 {
		return strconv.FormatUint(id.Index, 10)
	}
	return id.String()
}

// eventTypeSchema is what happened.
type eventTypeSchema struct{}

// Schema implements huma.SchemaProvider.
func (eventTypeSchema) Schema(huma.Registry) *huma.Schema { return enumSchema(job.EventTypes()) }

// eventIDSchema is the place of an event in the feed.
type eventIDSchema struct{}

// Schema implements huma.SchemaProvider.
func (eventIDSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Examples: []any{"1234.0"}, Description: "The index of the log entry, and which of its events it is."}
}

// streamSubscription hands the events of sub to each, batch by batch, until ctx ends, each
// has had enough, or the client is stuck. Between batches it flushes, and when
// nothing comes it keeps the stream alive.
func streamSubscription(ctx context.Context, s *stream, sub subscription, each func(e *job.Event) (more bool, err error)) error {
	last := ""
	for {
		next, cancel := context.WithTimeout(ctx, keepAliveInterval)
		events, err := sub.Next(next)
		cancel()
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the stream was ended, which is no error
		}
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			if err := s.keepAlive(last); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		}
		more := true
		for i := range events {
			if more, err = each(&events[i]); err != nil {
				return err
			}
			if !more {
				break
			}
		}
		if err := s.flush(); err != nil {
			return err
		}
		if !more {
			return nil
		}
		if n := len(events); n > 0 {
			last = events[n-1].ID.String()
		}
	}
}
