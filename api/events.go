package api

import "github.com/orrery-io/orrery/api/job"

// EventList is a page of the event feed.
type EventList struct {
	Events    []job.Event `json:"events"`
	NextAfter string      `json:"next_after" doc:"Pass this value as the after parameter to get the next page." example:"1234.0"`
	More      bool        `json:"more,omitempty" doc:"True if the page is full, so more events may follow. A page is full when it contains the maximum number of events (the limit parameter) or 1 MiB of custom event data."`
}

// EventRequest is the body of a request to emit a custom event.
type EventRequest struct {
	Type    string `json:"type" doc:"The event type: two or more lowercase words separated by dots. It must not start with the prefix of a built-in type, such as job." example:"order.paid" maxLength:"200"`
	Subject string `json:"subject,omitempty" doc:"The name or ID of the thing that the event is about. You can filter events by subject." maxLength:"200"`
	Data    any    `json:"data,omitempty" doc:"Any JSON value of up to 16 KiB."`
}

// EmittedEvent identifies a custom event that was added to the feed.
type EmittedEvent struct {
	ID job.EventID `json:"id" doc:"The event's position in the feed."`
}

// ChangeSummary summarizes the events since the previous message of GET /v1/changes.
type ChangeSummary struct {
	At             job.Time            `json:"at" doc:"The node's current time."`
	Index          uint64              `json:"index" doc:"The Raft log index that the summary has reached. The summary is complete up to this index."`
	Leader         string              `json:"leader" doc:"The ID of the leader. Empty while there is no leader."`
	Events         map[string]int64    `json:"events" doc:"The number of events of each built-in type. Custom events are counted together, under the key custom."`
	Changed        map[string][]string `json:"changed" doc:"The names or IDs of the changed resources, by resource kind. The most recent change is last."`
	TruncatedKinds []string            `json:"partial,omitempty" doc:"The resource kinds for which the 'changed' field lists only some of the changed resources."`
}
