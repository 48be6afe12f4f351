package client

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Filter selects jobs. A job must match every field that is set. If a field is a list, the job must
// match at least one of its values. The exception is Tags, where the job must have every listed
// tag. The zero Filter selects every job.
type Filter struct {
	States []job.State
	Queues []string
	Types  []string
	Tags   []string
	Agents []string
	// Retrying selects jobs that wait for another attempt after a failure.
	Retrying bool
	// Schedules selects jobs that were created by the schedules with these names.
	Schedules []string
	// Batches selects jobs that belong to these batches.
	Batches []job.ID
	// Metadata selects jobs whose metadata contains all of these key-value pairs.
	Metadata      map[string]string
	CorrelationID string
	OrderingKey   string
	ErrorKinds    []string
	// Error selects jobs whose last error contains this string. The search ignores case.
	Error string
	// ErrorGroup selects one group of dead letters with similar errors. [DeadLettersService.Summary] lists
	// the groups.
	ErrorGroup string
	// PinnedVersion selects the jobs that are pinned to this handler version.
	PinnedVersion string
	// Text selects jobs that contain this string in their type, queue, tags, metadata, correlation
	// ID, error or payload. The search ignores case.
	Text string
	// These fields select jobs by submission time or finish time. CreatedAfter and FinishedAfter
	// are inclusive. CreatedBefore and FinishedBefore are exclusive. A zero time is ignored.
	CreatedAfter, CreatedBefore   time.Time
	FinishedAfter, FinishedBefore time.Time
	// Query holds additional conditions in the API's query string syntax, such as
	// "state=failed&meta.customer=17&created_after=24h". A malformed query is an error.
	Query string
}

// query returns the filter as URL query parameters. If a condition cannot be encoded, query returns
// an error. Omitting the condition instead would select more jobs than intended.
func (f Filter) query() (url.Values, error) {
	query, err := url.ParseQuery(f.Query)
	if err != nil {
		return nil, fmt.Errorf("invalid filter query %q: %w", f.Query, err)
	}

	set := func(key, value string) {
		if value != "" {
			query.Add(key, value)
		}
	}
	setList := func(key string, values []string) {
		if slices.Contains(values, "") {
			err = fmt.Errorf("invalid filter: %s contains an empty value", key)
		}
		set(key, strings.Join(values, ","))
	}

	setList("state", stringsOf(f.States))
	setList("queue", f.Queues)
	setList("type", f.Types)
	setList("tag", f.Tags)
	setList("agent", f.Agents)
	setList("schedule", f.Schedules)
	setList("batch", stringsOf(f.Batches))
	setList("error_kind", f.ErrorKinds)

	if f.Retrying {
		set("retrying", "true")
	}
	set("error", f.Error)
	set("error_group", f.ErrorGroup)
	for key, value := range f.Metadata {
		query.Add("meta."+key, value)
	}

	set("correlation_id", f.CorrelationID)
	set("ordering_key", f.OrderingKey)
	set("pinned_version", f.PinnedVersion)
	set("text", f.Text)
	set("created_after", job.TimeOf(f.CreatedAfter).String())
	set("created_before", job.TimeOf(f.CreatedBefore).String())
	set("finished_after", job.TimeOf(f.FinishedAfter).String())
	set("finished_before", job.TimeOf(f.FinishedBefore).String())
	return query, err
}

// body returns the filter for use in a request body, normally as a JSON object. If the filter has
// several values for one query parameter, body returns a query string instead, because a JSON
// object cannot repeat a key.
func (f Filter) body() (any, error) {
	q, err := f.query()
	if err != nil {
		return nil, err
	}

	object := make(map[string]string, len(q))
	for key, values := range q {
		if len(values) > 1 {
			return q.Encode(), nil
		}
		object[key] = values[0]
	}
	return object, nil
}

func stringsOf[T fmt.Stringer](items []T) []string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = item.String()
	}
	return texts
}
