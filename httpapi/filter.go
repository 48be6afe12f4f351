package httpapi

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/textutil"
)

// The filter grammar, the same in every place where jobs are selected. A filter is
// a list of name=value in the form of a URL's query:
//
//	state=failed,timed_out&queue=mail&meta.env=prod&created_after=24h
//
// Values of one name are alternatives, divided by commas or given by repeating the
// name; only tags must all be there. Different names must all fit, and so must
// different keys of meta. Times are RFC 3339, or a duration that is counted back
// from now.

// metaPrefix leads the names that select by metadata.
const metaPrefix = job.MetaPrefix

// jobFilterNames are the names of the grammar; one that ends in * stands for all that
// begin so.
func jobFilterNames() []string {
	names := make([]string, 0, len(jobFilterParams()))
	for _, p := range jobFilterParams() {
		names = append(names, p.name)
	}
	return names
}

// noIndexNote ends the documentation of what no index answers.
const noIndexNote = " No index answers for it: jobs are looked at one by one, see scanned in the answer."

func jobFilterParams() []param {
	return []param{
		{name: "state", kind: "list", doc: "Only jobs in one of these states.", enum: stateNames(), example: "failed,timed_out"},
		{name: "queue", kind: "list", doc: "Only jobs of one of these queues."},
		{name: "type", kind: "list", doc: "Only jobs of one of these types."},
		{name: "tag", kind: "list", doc: "Only jobs with all of these tags." + noIndexNote},
		{name: "agent", kind: "list", doc: "Only jobs that one of these agents has, or had last." + noIndexNote},
		{name: "schedule", kind: "list", doc: "Only jobs that one of these schedules made."},
		{name: "batch", kind: "list", doc: "Only jobs that one of these batches counts."},
		{name: "error_kind", kind: "list", doc: "Only jobs whose last error is of one of these kinds." + noIndexNote},
		{name: "error_group", kind: "string", doc: "Only dead letters that failed alike: error_group of one of them, as GET /v1/dead-letters has it for each group."},
		{name: metaPrefix + "*", kind: "string", doc: "Only jobs whose metadata has this value under the key that follows the dot, as in meta.env=prod." + noIndexNote},
		{name: "correlation_id", kind: "string", doc: "Only jobs with this correlation id."},
		{name: "text", kind: "string", doc: "Only jobs in which this text occurs: in type, queue, tags, metadata, correlation id, error or payload." + noIndexNote},
		{name: "created_after", kind: "moment", doc: "Only jobs submitted at or after this time; a duration such as 24h counts back from now."},
		{name: "created_before", kind: "moment", doc: "Only jobs submitted before this time."},
		{name: "finished_after", kind: "moment", doc: "Only jobs that ended at or after this time." + noIndexNote},
		{name: "finished_before", kind: "moment", doc: "Only jobs that ended before this time." + noIndexNote},
	}
}

func stateNames() []string {
	names := make([]string, len(job.States))
	for i, s := range job.States {
		names[i] = s.String()
	}
	return names
}

// maxSearchText bounds the text that is searched for, in bytes.
const maxSearchText = 200

// jobFilter reads the filter among a request's parameters.
func (q *query) jobFilter(now job.Time) (f fsm.JobFilter) {
	for _, s := range q.list("state") {
		v, err := job.ParseState(s)
		if err != nil {
			q.fail("invalid_value", "state", "%s", errorWithSuggestion(err))
			continue
		}
		f.States = append(f.States, v)
	}
	f.Queues = q.names("queue")
	f.Types = q.names("type")
	f.Agents = q.names("agent")
	f.Schedules = q.names("schedule")
	f.Batches = q.ids("batch", "a batch")
	f.Tags = q.list("tag")
	f.ErrorKinds = q.list("error_kind")
	f.Metadata = q.metadata()
	f.ErrorGroup = q.nonEmptyString("error_group", job.MaxKeyBytes)
	f.CorrelationID = q.nonEmptyString("correlation_id", job.MaxKeyBytes)
	f.Text = q.nonEmptyString("text", maxSearchText)
	f.CreatedAfter = q.timestamp("created_after", now)
	f.CreatedBefore = q.timestamp("created_before", now)
	f.FinishedAfter = q.timestamp("finished_after", now)
	f.FinishedBefore = q.timestamp("finished_before", now)
	return f
}

// names returns a list of names of queues, types or agents.
func (q *query) names(name string) []string {
	all := q.list(name)
	for _, v := range all {
		if detail := job.ValidateName(v); detail != "" {
			q.fail("invalid_value", name, "%q %s", textutil.Excerpt(v), detail)
			return nil
		}
	}
	return all
}

// ids returns a list of ids; what says whose.
func (q *query) ids(name, what string) (ids []job.ID) {
	for _, text := range q.list(name) {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil || id <= 0 {
			q.fail("invalid_value", name, "%q is not the id of %s", textutil.Excerpt(text), what)
			return nil
		}
		ids = append(ids, job.ID(id))
	}
	return ids
}

// nonEmptyString returns a text that is not empty when it is given.
func (q *query) nonEmptyString(name string, most int) string {
	v, ok := q.string(name)
	switch {
	case ok && v == "":
		q.fail("invalid_value", name, "is empty")
	case len(v) > most:
		q.fail("out_of_range", name, "is %d bytes long; the limit is %d", len(v), most)
		return ""
	}
	return v
}

// timestamp returns a time: RFC 3339, or how long before now.
func (q *query) timestamp(name string, now job.Time) job.Time {
	v, ok := q.string(name)
	if !ok {
		return 0
	}
	if d, err := job.ParseDuration(v); err == nil {
		return max(1, now-job.Time(d))
	}
	var t job.Time
	// A + in a query is a blank to the parser, and part of a time zone to people.
	if err := t.UnmarshalText([]byte(strings.Replace(v, " ", "+", 1))); err != nil || t == 0 {
		q.fail("invalid_value", name, "%q is neither a time such as 2027-01-31T08:00:00Z nor a duration such as 24h", textutil.Excerpt(v))
		return 0
	}
	return t
}

func (q *query) metadata() job.Labels {
	m := map[string]string{}
	for name := range q.values {
		key, ok := strings.CutPrefix(name, metaPrefix)
		if !ok || key == "" {
			continue
		}
		if v, ok := q.string(name); ok {
			m[key] = v
		}
	}
	labels := job.LabelsOf(m)
	for _, e := range job.ValidateLabels("", labels) {
		q.fail("invalid_value", metaPrefix+"*", "%s", strings.TrimPrefix(e.Error(), ": "))
	}
	return labels
}

// cursorScope names what a cursor belongs to: the parameters that make the list what it
// is, without where in it the reader stands.
func (q *query) cursorScope(list string) string {
	v := url.Values{}
	for name, values := range q.values {
		switch name {
		case "cursor", "limit", "consistency", "namespace":
		default:
			v[name] = values
		}
	}
	return q.namespace + "/" + list + "?" + v.Encode()
}
