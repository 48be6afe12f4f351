package jobapi

import (
	"errors"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Every route that selects jobs uses the same filter syntax, which is a URL query string:
//
//	state=failed,timed_out&queue=mail&meta.env=prod&created_after=24h
//
// A job must match every parameter in the filter. Each meta key counts as a separate parameter.
//
// A parameter can have several values, either comma-separated or repeated. A job needs to match
// only one of the values. The exception is the "tag" parameter: a job must have all of the listed
// tags.
//
// A time is an RFC 3339 timestamp or a duration. The duration "24h" means 24 hours ago.

// metadataParamPrefix is the prefix of the parameters that filter by metadata.
const metadataParamPrefix = model.MetadataParamPrefix

// jobFilterParamNames returns the names of the filter parameters. A name that ends in * stands for
// all parameters that start with the text before the *.
func jobFilterParamNames() []string {
	return sliceutil.Map(FilterParams(), func(p rest.Param) string { return p.Name })
}

// unindexedFilterDoc is appended to the description of each filter that has no index.
const unindexedFilterDoc = " This filter is not indexed, so it requires a scan. See the scanned field of the response."

// FilterParams documents the query parameters of a job filter.
func FilterParams() []rest.Param {
	return []rest.Param{
		{Name: "state", Kind: "list", Doc: "Only jobs in one of these states.", Enum: rest.EnumNames[job.State](), Example: "failed,timed_out"},
		{Name: "retrying", Enum: []string{"true"}, Doc: "Only jobs that wait for another attempt after a failure. Paused jobs are excluded."},
		{Name: "owned", Enum: []string{"true"}, Doc: "Only unsuccessful jobs that can be retried only through their run or root job."},
		{Name: "queue", Kind: "list", Doc: "Only jobs in one of these queues."},
		{Name: "type", Kind: "list", Doc: "Only jobs of one of these types."},
		{Name: "tag", Kind: "list", Doc: "Only jobs with all of these tags." + unindexedFilterDoc},
		{Name: "agent", Kind: "list", Doc: "Only jobs whose current or last attempt is on one of these agents." + unindexedFilterDoc},
		{Name: "schedule", Kind: "list", Doc: "Only jobs created by one of these schedules."},
		{Name: "batch", Kind: "list", NumericIDs: true, Doc: "Only jobs in one of these batches."},
		{Name: "error", Doc: "Only jobs whose last error contains this string, in any case. Unlike text, it does not search payloads." + unindexedFilterDoc},
		{Name: "error_kind", Kind: "list", Doc: "Only jobs whose last error is of one of these kinds." + unindexedFilterDoc},
		{Name: "error_group", Doc: "Only dead-letter jobs in this error group. An error group contains jobs that failed in a similar way. GET /v1/dead-letters lists the groups."},
		{Name: metadataParamPrefix + "*", Doc: "Only jobs with this metadata value. Put the key after the dot, as in meta.env=prod." + unindexedFilterDoc},
		{Name: "correlation_id", Doc: "Only jobs with this correlation ID."},
		{Name: "ordering_key", Doc: "Only jobs with this ordering key." + unindexedFilterDoc},
		{Name: "pinned_version", Doc: "Only jobs that are pinned to this handler version. Completed jobs are not pinned."},
		{Name: "text", Doc: "Only jobs that contain this string in their type, queue, tags, metadata, correlation ID, error or payload." + unindexedFilterDoc},
		{Name: "created_after", Kind: "moment", Doc: "Only jobs submitted at or after this time. Use an RFC 3339 timestamp, or a duration before now such as 24h."},
		{Name: "created_before", Kind: "moment", Doc: "Only jobs submitted before this time."},
		{Name: "finished_after", Kind: "moment", Doc: "Only jobs that finished at or after this time." + unindexedFilterDoc},
		{Name: "finished_before", Kind: "moment", Doc: "Only jobs that finished before this time." + unindexedFilterDoc},
	}
}

// ParseFilter parses the job filter in a query.
func ParseFilter(q *rest.Query, now job.Time) (f model.JobFilter) {
	f.States = rest.ParseEnumListParam[job.State](q, "state")
	f.Retrying = q.Choice("retrying", "true") != ""
	f.Owned = q.Choice("owned", "true") != ""
	f.Queues = q.ValidatedNames("queue")
	f.Types = q.ValidatedNames("type")
	f.Agents = q.ValidatedNames("agent")
	f.Schedules = q.ValidatedNames("schedule")
	f.Batches = q.IDs("batch", "a batch")
	f.Tags = q.List("tag")
	f.ErrorKinds = q.List("error_kind")
	f.Metadata = parseMetadataFilter(q)
	f.ErrorGroup = q.NonEmptyString("error_group", job.MaxKeyBytes)
	f.CorrelationID = q.NonEmptyString("correlation_id", job.MaxKeyBytes)
	f.OrderingKey = q.NonEmptyString("ordering_key", job.MaxKeyBytes)
	f.PinnedVersion = q.NonEmptyString("pinned_version", model.MaxPinBytes)
	f.Error = q.NonEmptyString("error", rest.MaxSearchTextBytes)
	f.Text = q.NonEmptyString("text", rest.MaxSearchTextBytes)
	f.CreatedAfter = q.Timestamp("created_after", now)
	f.CreatedBefore = q.Timestamp("created_before", now)
	f.FinishedAfter = q.Timestamp("finished_after", now)
	f.FinishedBefore = q.Timestamp("finished_before", now)
	return f
}

func parseMetadataFilter(q *rest.Query) job.Labels {
	metadata := map[string]string{}
	for name := range q.Values {
		key, ok := strings.CutPrefix(name, metadataParamPrefix)
		if !ok || key == "" {
			continue
		}
		if v, ok := q.String(name); ok {
			metadata[key] = v
		}
	}

	labels := job.LabelsOf(metadata)
	for _, e := range validate.Labels("", labels) {
		detail := e.Detail
		if e.Pointer != "" { // the pointer names the key
			detail = e.Error()
		}
		q.AddErrorf("invalid_value", metadataParamPrefix+"*", "%s", detail)
	}
	return labels
}

// DecodeFilter decodes a job filter in a request body. The filter is either a query string or an
// object. In the object form, each value is a string or a list of strings.
func DecodeFilter(d *rest.Decoder, p rest.FieldPath, raw []byte, now job.Time) model.JobFilter {
	var q *rest.Query
	var err error
	errorsBefore := len(d.FieldErrors)
	switch raw[0] {
	case '"':
		q, err = rest.ParseQuery(d.String(p, raw), jobFilterParamNames())
	case '{':
		q = filterObjectToQuery(d, p, raw)
	default:
		d.AddWrongTypeError(p, "an object or a query string such as \"type=a&queue=b\"", raw)
		return model.JobFilter{}
	}

	var filter model.JobFilter
	if len(d.FieldErrors) > errorsBefore {
		return filter
	}
	if err == nil {
		filter = ParseFilter(q, now)
		err = q.Err()
	}

	// Report the query's errors as errors in the body. The pointer "?state" becomes the field "state" under p.
	if httpErr, ok := errors.AsType[*rest.HTTPError](err); ok {
		if len(httpErr.FieldErrors) == 0 {
			d.AddErrorf(httpErr.Cause.Code, p, "%s", httpErr.Cause.Message)
		}
		for _, e := range httpErr.FieldErrors {
			d.AddErrorf(httpErr.Cause.Code, rest.FieldAt(p.String(), e.Pointer[1:]), "%s", e.Detail)
		}
	}
	return filter
}

// filterObjectToQuery converts the object form of a filter to query parameters.
func filterObjectToQuery(d *rest.Decoder, p rest.FieldPath, raw []byte) *rest.Query {
	values := url.Values{}
	known := append(jobFilterParamNames(), "metadata")
	parent := p.String()
	for name, value := range jsonscan.Fields(raw) {
		field := rest.FieldAt(parent, name)
		switch {
		case !rest.MatchesNameOrWildcard(known, name):
			d.AddErrorf("unknown_field", field, "is not a known field%s", rest.SpellingHint(d.FieldErrors, name, known))
		case values[name] != nil:
			d.AddErrorf("duplicate_field", field, "appears more than once")
		case rest.IsNull(value): // null means the same as an omitted field
		case name == "metadata":
			for _, l := range d.Labels(field, value) {
				values[metadataParamPrefix+l.Key] = []string{l.Value}
			}
		case string(value) == "true" && (name == "retrying" || name == "owned"):
			values.Set(name, "true")
		case value[0] == '[':
			d.ForEachElement(field, value, "strings", rest.MaxValuesPerParam, func(p rest.FieldPath, raw []byte) {
				values[name] = append(values[name], d.String(p, raw))
			})
			if values[name] == nil {
				d.AddErrorf("invalid_value", field, "is an empty list; add a value, or omit the field to match all jobs")
			}
		default:
			values[name] = []string{d.String(field, value)}
		}
	}
	return &rest.Query{Values: values}
}

// jobFilterSchema documents a job filter in a request body.
type jobFilterSchema struct{}

// Schema implements huma.SchemaProvider.
func (jobFilterSchema) Schema(huma.Registry) *huma.Schema {
	props := map[string]*huma.Schema{"metadata": rest.LabelsSchema{}.Schema(nil)}
	for _, p := range FilterParams() {
		if strings.HasSuffix(p.Name, "*") {
			continue
		}
		schema := &huma.Schema{Description: p.Doc, Type: huma.TypeString}
		if p.Kind == "list" {
			schema = &huma.Schema{
				Description: p.Doc,
				OneOf: []*huma.Schema{
					{Type: huma.TypeString}, {Type: huma.TypeArray, Items: &huma.Schema{Type: huma.TypeString}},
				},
			}
		}
		props[p.Name] = schema
	}

	return &huma.Schema{
		Description: "The filter parameters of GET /v1/jobs, as an object or as a query string such as type=a&queue=b.",
		OneOf: []*huma.Schema{
			{Type: huma.TypeObject, Properties: props, AdditionalProperties: false},
			{Type: huma.TypeString},
		},
	}
}
