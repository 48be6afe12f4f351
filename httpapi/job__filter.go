package httpapi

import (
	"errors"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/jsonscan"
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

// parseJobFilter reads the filter among a request's parameters.
func parseJobFilter(q *query, now job.Time) (f fsm.JobFilter) {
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
	f.Metadata = parseMetadataFilter(q)
	f.ErrorGroup = q.nonEmptyString("error_group", job.MaxKeyBytes)
	f.CorrelationID = q.nonEmptyString("correlation_id", job.MaxKeyBytes)
	f.Text = q.nonEmptyString("text", maxSearchText)
	f.CreatedAfter = q.timestamp("created_after", now)
	f.CreatedBefore = q.timestamp("created_before", now)
	f.FinishedAfter = q.timestamp("finished_after", now)
	f.FinishedBefore = q.timestamp("finished_before", now)
	return f
}

func parseMetadataFilter(q *query) job.Labels {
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

// decodeJobFilter reads a filter in a body: text of the grammar, or an object with the same
// names, whose values are texts or lists of texts.
func decodeJobFilter(d *decoder, p fieldPath, raw []byte, now job.Time) job.Filter {
	var q *query
	var err error
	before := len(d.fieldErrors)
	switch raw[0] {
	case '"':
		q, err = parseQuery(d.string(p, raw), jobFilterNames())
	case '{':
		q = filterObjectToQuery(d, p, raw)
	default:
		d.wrongType(p, "an object or text such as \"type=a&queue=b\"", raw)
		return job.Filter{}
	}
	var f job.Filter
	if len(d.fieldErrors) > before {
		return f
	}
	if err == nil {
		f = parseJobFilter(q, now)
		err = q.err()
	}
	if wrong, ok := errors.AsType[*httpError](err); ok {
		if len(wrong.fields) == 0 {
			d.fail(wrong.cause.Code, p, "%s", wrong.cause.Message)
		}
		for _, e := range wrong.fields {
			d.fail(wrong.cause.Code, fieldAt(p.String(), e.Pointer[1:]), "%s", e.Detail)
		}
	}
	return f
}

// filterObjectToQuery turns a filter that is an object into parameters.
func filterObjectToQuery(d *decoder, p fieldPath, raw []byte) *query {
	values := url.Values{}
	known := append(jobFilterNames(), "metadata")
	parent := p.String()
	for key, value := range jsonscan.Members(raw) {
		name, _ := jsonscan.Unquote(key)
		at := fieldAt(parent, name)
		switch {
		case !isKnownName(known, name):
			d.fail("unknown_field", at, "is not a field here%s", spellingHint(d.fieldErrors, name, known))
		case values[name] != nil:
			d.fail("duplicate_field", at, "is there twice")
		case isNull(value):
		case name == "metadata":
			for _, l := range d.labels(at, value) {
				values[metaPrefix+l.Key] = []string{l.Value}
			}
		case value[0] == '[':
			d.array(at, value, "texts", maxListValues, func(p fieldPath, raw []byte) {
				values[name] = append(values[name], d.string(p, raw))
			})
		default:
			values[name] = []string{d.string(at, value)}
		}
	}
	return &query{values: values}
}

// jobFilterSchema is a filter in a body.
type jobFilterSchema struct{}

// Schema implements huma.SchemaProvider.
func (jobFilterSchema) Schema(huma.Registry) *huma.Schema {
	props := map[string]*huma.Schema{"metadata": labelsSchema{}.Schema(nil)}
	for _, p := range jobFilterParams() {
		if strings.HasSuffix(p.name, "*") {
			continue
		}
		s := &huma.Schema{Description: p.doc, Type: huma.TypeString}
		if p.kind == "list" {
			s = &huma.Schema{Description: p.doc, OneOf: []*huma.Schema{
				{Type: huma.TypeString}, {Type: huma.TypeArray, Items: &huma.Schema{Type: huma.TypeString}},
			}}
		}
		props[p.name] = s
	}
	return &huma.Schema{
		Description: "The parameters of GET /v1/jobs: as an object, or as text in the form of a query (type=a&queue=b).",
		OneOf: []*huma.Schema{
			{Type: huma.TypeObject, Properties: props, AdditionalProperties: false},
			{Type: huma.TypeString},
		},
	}
}
