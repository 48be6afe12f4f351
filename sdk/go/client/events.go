package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// EventOptions holds the starting position and filters for [EventsService.List].
type EventOptions struct {
	// After makes the stream start after the event with this ID. If After is nil, the stream
	// contains only new events. If After points to the zero EventID, the stream starts at the
	// oldest retained event.
	After *job.EventID
	// Types selects events of these built-in or custom types. An empty list selects all types.
	Types []job.EventType
	// Kinds, Namespaces and Subjects select events by the resource that each event is about. Kinds
	// matches the kind of resource, such as "schedule". Namespaces matches the resource's
	// namespace. Subjects matches the resource's name or ID. An empty list does not filter.
	Kinds, Namespaces, Subjects []string
	// Queues selects events about these queues and their jobs. Jobs selects events about the jobs
	// with these IDs, and JobTypes selects events about jobs of these types. Schedules selects
	// events about the schedules with these names and their jobs and runs. An empty list does not filter.
	Queues    []string
	Jobs      []job.ID
	JobTypes  []string
	Schedules []string
	// NoFollow makes the stream end instead of waiting for new events. The stream ends after the
	// newest event at the time of the call.
	NoFollow bool
}

const (
	cursorOldest = "oldest"
	cursorLatest = "latest"
)

// query encodes the options as URL query parameters. It omits the starting position, o.After.
func (o EventOptions) query() url.Values {
	q := params{
		"types":     stringsOf(o.Types),
		"kind":      o.Kinds,
		"namespace": o.Namespaces,
		"subject":   o.Subjects,
		"queue":     o.Queues,
		"job":       stringsOf(o.Jobs),
		"job_type":  o.JobTypes,
		"schedule":  o.Schedules,
	}.encode()
	if o.NoFollow {
		q.Set("follow", "false")
	}
	return q
}

// CodeEventsTrimmed is the error code returned when a stream cannot start at [EventOptions.After],
// because some later events are no longer retained.
const CodeEventsTrimmed = "events_trimmed"

// List returns an iterator over the cluster's event feed. Events have the same order on every
// node, and each event is yielded once.
//
// If the connection is lost, List tries to reconnect for up to a minute, to another node if
// necessary. It then resumes after the last event that it yielded. The iterator stops after
// yielding an error. If opts.After is older than the retained events, the error's code is
// [CodeEventsTrimmed].
func (s *EventsService) List(ctx context.Context, opts EventOptions) iter.Seq2[job.Event, error] {
	return func(yield func(job.Event, error) bool) {
		if opts.NoFollow && opts.After == nil {
			return // these options select only future events but do not wait for them, so there is nothing to yield
		}
		if err := s.follow(ctx, opts, yield); err != nil {
			yield(job.Event{}, err)
		}
	}
}

// Emit adds a custom event to the feed and returns its ID. Workflow triggers and wait steps in
// the client's namespace can react to the event. See [job.ValidateCustomEventType] for the valid
// types. The client's automatic retries never emit the event twice.
func (s *EventsService) Emit(ctx context.Context, e api.EventRequest) (job.EventID, error) {
	var emitted api.EmittedEvent
	err := s.client.do(ctx, post("/v1/events", e), &emitted)
	return emitted.ID, err
}

// follow passes each event in the stream to the yield function.
func (s *EventsService) follow(ctx context.Context, opts EventOptions, yield func(job.Event, error) bool) error {
	var lastID job.EventID
	q := opts.query()
	if opts.After == nil {
		// Fetch the feed's current position first, and start the stream there. Otherwise, if the
		// connection dropped before the first event, the client would have no position to resume
		// from. It would restart at the end of the feed and miss the events in between.
		q.Set("after", cursorLatest)
		page, err := fetch[api.EventList](ctx, s.client, get("/v1/events", q))
		if err != nil {
			return err
		}
		for _, event := range page.Events {
			lastID = event.ID
			if !yield(event, nil) {
				return nil
			}
		}
		q.Set("after", page.ResumeAfter)
	} else {
		lastID = *opts.After
		q.Set("after", formatEventCursor(lastID))
	}

	onEvent := func(message sseEvent) (bool, error) {
		if message.Name == "end" {
			return false, nil
		}
		var event job.Event
		if err := json.Unmarshal(message.Data, &event); err != nil {
			return false, unreadableStreamError(err)
		}

		if !lastID.Less(event.ID) {
			return true, nil // skip an event that is not newer than the last one, such as a repeat after a reconnect
		}
		lastID = event.ID
		return yield(event, nil), nil
	}
	return s.client.followSSE(ctx, get("/v1/events", q), onEvent)
}

// formatEventCursor returns the value of the "after" parameter for id.
func formatEventCursor(id job.EventID) string {
	if id == (job.EventID{}) {
		return cursorOldest
	}
	return id.String()
}

// decodeErrorEvent converts the data of an "error" event to an *Error.
func decodeErrorEvent(data []byte) error {
	e := &Error{}
	if err := json.Unmarshal(data, e); err != nil {
		return unreadableStreamError(err)
	}
	return e
}
