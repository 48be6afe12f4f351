package httpapi

import (
	"errors"
	"net/url"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// jobFilter reads a filter in a body: text of the grammar, or an object with the same
// names, whose values are texts or lists of texts.
func (d *decoder) jobFilter(p fieldPath, raw []byte, now job.Time) job.Filter {
	var q *query
	var err error
	before := len(d.fieldErrors)
	switch raw[0] {
	case '"':
		q, err = parseQuery(d.string(p, raw), jobFilterNames())
	case '{':
		q = d.filterObject(p, raw)
	default:
		d.wrongType(p, "an object or text such as \"type=a&queue=b\"", raw)
		return job.Filter{}
	}
	var f job.Filter
	if len(d.fieldErrors) > before {
		return f
	}
	if err == nil {
		f = q.jobFilter(now)
		err = q.err()
	}
	if wrong, ok := errors.AsType[*httpError](err); ok {
		if len(wrong.fields) == 0 {
			d.fail(wrong.cause.Code, p, "%s", wrong.cause.Message)
		}
		for _, e := range wrong.fields {
			d.fail(wrong.cause.Code, fieldPath{p.String(), e.Pointer[1:]}, "%s", e.Detail)
		}
	}
	return f
}

// filterObject turns a filter that is an object into parameters.
func (d *decoder) filterObject(p fieldPath, raw []byte) *query {
	values := url.Values{}
	known := append(jobFilterNames(), "metadata")
	parent := p.String()
	for key, value := range jsonscan.Members(raw) {
		name, _ := jsonscan.Unquote(key)
		at := fieldPath{parent, name}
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
