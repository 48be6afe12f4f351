package api

import "github.com/orrery-io/orrery/api/job"

// EventList is a page of the event feed.
type EventList struct {
	Events []job.Event `json:"events"`
	Next   string      `json:"next" doc:"Where the next page begins: give it as after." example:"1234.0"`
}

// Changes summarizes the events since the previous message of GET /v1/changes.
type Changes struct {
	At             job.Time            `json:"at" doc:"The clock of the node."`
	Index          uint64              `json:"index" doc:"The log index up to which the node knows everything."`
	Leader         string              `json:"leader" doc:"Which node leads; empty for none."`
	Events         map[string]int64    `json:"events" doc:"How many events there were, by type."`
	Changed        map[string][]string `json:"changed" doc:"The names or ids of what events were about, by kind of resource, newest last."`
	TruncatedKinds []string            `json:"partial,omitempty" doc:"Kinds of which more has changed than is named."`
}
