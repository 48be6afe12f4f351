package httpapi

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// query holds the query parameters of a request. Its getters collect what is
// wrong; err returns that.
type query struct {
	// namespace is the one that the request is about, however it was named.
	namespace   string
	values      url.Values
	fieldErrors []job.FieldError
	errorCode   string
}

// parseQuery refuses parameters that the route does not know. A known name that
// ends in * stands for everything that begins so.
func parseQuery(raw string, known []string) (*query, error) {
	if raw == "" {
		return &query{}, nil
	}
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, errInvalid("invalid_query", "the query is not well formed: %s", textutil.Excerpt(err.Error()))
	}
	q := &query{values: normalizeDeepObjects(values, known)}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !isKnownName(known, name) {
			q.fail("unknown_parameter", name, "is not a parameter here%s", spellingHint(q.fieldErrors, name, known))
		}
	}
	return q, q.err()
}

// normalizeDeepObjects writes meta[env], which is how clients made from the OpenAPI document say it, as
// meta.env.
func normalizeDeepObjects(values url.Values, known []string) url.Values {
	for name, all := range values {
		object, key, ok := strings.Cut(strings.TrimSuffix(name, "]"), "[")
		if ok && strings.HasSuffix(name, "]") && slices.Contains(known, object+".*") {
			delete(values, name)
			dot := object + "." + key
			values[dot] = append(values[dot], all...)
		}
	}
	return values
}

func isKnownName(known []string, name string) bool {
	for _, k := range known {
		if k == name {
			return true
		}
		if prefix, ok := strings.CutSuffix(k, "*"); ok && len(name) > len(prefix) && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// fail notes what is wrong with a parameter. In the answer its place is "?name".
func (q *query) fail(code, name, format string, args ...any) {
	var d decoder
	d.fail(code, fieldPath{}, format, args...)
	switch {
	case q.errorCode == "":
		q.errorCode = code
	case q.errorCode != code:
		q.errorCode = "invalid_request"
	}
	if len(q.fieldErrors) < maxFieldErrors {
		q.fieldErrors = append(q.fieldErrors, job.FieldError{Pointer: "?" + textutil.Excerpt(name), Detail: d.fieldErrors[0].Detail})
	}
}

func (q *query) err() error {
	if len(q.fieldErrors) == 0 {
		return nil
	}
	return errInvalidFields(q.errorCode, q.fieldErrors)
}

// string returns a parameter that may be given once.
func (q *query) string(name string) (string, bool) {
	all, ok := q.values[name]
	if !ok {
		return "", false
	}
	if len(all) > 1 {
		q.fail("duplicate_parameter", name, "is there %d times", len(all))
		return "", false
	}
	return all[0], true
}

// list returns the values of a parameter that may be repeated, and may hold
// several values with commas between them.
func (q *query) list(name string) []string {
	var out []string
	for _, v := range q.values[name] {
		for part := range strings.SplitSeq(v, ",") {
			if part = strings.TrimSpace(part); part != "" {
				out = append(out, part)
			} else {
				q.fail("invalid_value", name, "has an empty entry")
			}
		}
	}
	if len(out) > maxListValues {
		q.fail("out_of_range", name, "has %d entries; the limit is %d", len(out), maxListValues)
		return nil
	}
	return out
}

// maxListValues bounds the values of one parameter.
const maxListValues = 100

// integer returns a whole number from least to most; or, when it is not given.
func (q *query) integer(name string, or, least, most int64) int64 {
	v, ok := q.string(name)
	if !ok {
		return or
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < least || n > most {
		q.fail("out_of_range", name, "is %q; it must be a whole number from %d to %d", textutil.Excerpt(v), least, most)
		return or
	}
	return n
}

// boolean returns true or false; "?name" alone is true.
func (q *query) boolean(name string, or bool) bool {
	v, ok := q.string(name)
	if !ok {
		return or
	}
	switch v {
	case "true", "1", "":
		return true
	case "false", "0":
		return false
	}
	q.fail("invalid_value", name, "is %q; it must be true or false", textutil.Excerpt(v))
	return or
}

// maxSearchText bounds the text that is searched for, in bytes.
const maxSearchText = 200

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

// enumList reads a parameter with states; the first that is none is a fault of the query.
func enumList[S any, P interface {
	*S
	UnmarshalText(text []byte) error
}](q *query, name string) (list []S) {
	for _, text := range q.list(name) {
		var s S
		if err := P(&s).UnmarshalText([]byte(text)); err != nil {
			q.fail("invalid_value", name, "%s", errorWithSuggestion(err))
			continue
		}
		list = append(list, s)
	}
	return list
}
