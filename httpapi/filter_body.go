package httpapi

import (
	"errors"
	"net/url"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// filter reads a filter in a body: text of the grammar, or an object with the same
// names, whose values are texts or lists of texts.
func (d *decoder) filter(p path, raw []byte, now job.Time) job.Filter {
	var q *query
	var err error
	before := len(d.fields)
	switch raw[0] {
	case '"':
		q, err = parseQuery(d.text(p, raw), filterNames())
	case '{':
		q = d.filterObject(p, raw)
	default:
		d.wrong(p, "an object or text such as \"type=a&queue=b\"", raw)
		return job.Filter{}
	}
	var f job.Filter
	if len(d.fields) > before {
		return f
	}
	if err == nil {
		f = q.filter(now)
		err = q.err()
	}
	if wrong, ok := errors.AsType[*fault](err); ok {
		if len(wrong.fields) == 0 {
			d.fail(wrong.public.Code, p, "%s", wrong.public.Message)
		}
		for _, e := range wrong.fields {
			d.fail(wrong.public.Code, path{p.String(), e.Pointer[1:]}, "%s", e.Detail)
		}
	}
	return f
}

// filterObject turns a filter that is an object into parameters.
func (d *decoder) filterObject(p path, raw []byte) *query {
	values := url.Values{}
	known := append(filterNames(), "metadata")
	parent := p.String()
	for key, value := range jsonscan.Members(raw) {
		name, _ := jsonscan.Unquote(key)
		at := path{parent, name}
		switch {
		case !knows(known, name):
			d.fail("unknown_field", at, "is not a field here%s", suggestion(d.fields, name, known))
		case values[name] != nil:
			d.fail("duplicate_field", at, "is there twice")
		case isNull(value):
		case name == "metadata":
			for _, l := range d.labels(at, value) {
				values[metaPrefix+l.Key] = []string{l.Value}
			}
		case value[0] == '[':
			d.list(at, value, "texts", maxListed, func(p path, raw []byte) {
				values[name] = append(values[name], d.text(p, raw))
			})
		default:
			values[name] = []string{d.text(at, value)}
		}
	}
	return &query{values: values}
}
