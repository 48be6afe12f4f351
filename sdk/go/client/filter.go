package client

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Filter selects jobs. Values of one field are alternatives; fields add up. The
// zero Filter selects every job.
type Filter struct {
	States []job.State
	Queues []string
	Types  []string
	Tags   []string
	Agents []string
	// Schedules are the names of those that made the jobs.
	Schedules []string
	// Batches are those that count the jobs.
	Batches []job.ID
	// Metadata must all be equal.
	Metadata      map[string]string
	CorrelationID string
	ErrorKinds    []string
	// ErrorGroup is that of dead letters which failed alike, see DeadLetterGroup.
	ErrorGroup string
	// Text is looked for in what the job says of itself.
	Text string
	// These bound when the job was submitted and when it ended; zero means no bound.
	CreatedAfter, CreatedBefore   time.Time
	FinishedAfter, FinishedBefore time.Time
	// Query is more of the filter as text in the grammar of the API, such as
	// "state=failed&meta.customer=17&created_after=24h".
	Query string
}

// query writes the filter in the grammar that the API has everywhere.
func (f Filter) query() url.Values {
	q, _ := url.ParseQuery(f.Query) // what can't be read the node misses, or refuses
	set := func(key, value string) {
		if value != "" {
			q.Add(key, value)
		}
	}
	set("state", strings.Join(stringsOf(f.States), ","))
	set("queue", strings.Join(f.Queues, ","))
	set("type", strings.Join(f.Types, ","))
	set("tag", strings.Join(f.Tags, ","))
	set("agent", strings.Join(f.Agents, ","))
	set("schedule", strings.Join(f.Schedules, ","))
	set("batch", strings.Join(stringsOf(f.Batches), ","))
	set("error_kind", strings.Join(f.ErrorKinds, ","))
	set("error_group", f.ErrorGroup)
	for k, v := range f.Metadata {
		q.Add("meta."+k, v)
	}
	set("correlation_id", f.CorrelationID)
	set("text", f.Text)
	set("created_after", job.TimeOf(f.CreatedAfter).String())
	set("created_before", job.TimeOf(f.CreatedBefore).String())
	set("finished_after", job.TimeOf(f.FinishedAfter).String())
	set("finished_before", job.TimeOf(f.FinishedBefore).String())
	return q
}

// body is the filter as it stands in a request's body: an object, or text when some names
// are there more than once.
func (f Filter) body() any {
	q := f.query()
	m := make(map[string]string, len(q))
	for k, values := range q {
		if len(values) > 1 {
			return q.Encode()
		}
		m[k] = values[0]
	}
	return m
}

// stringsOf returns what each of items is called.
func stringsOf[T fmt.Stringer](items []T) []string {
	out := make([]string, len(items))
	for i, x := range items {
		out[i] = x.String()
	}
	return out
}
