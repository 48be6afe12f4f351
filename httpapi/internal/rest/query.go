package rest

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Query holds the query parameters of a request. Its getters collect validation errors, which Err
// returns.
type Query struct {
	// Namespace is the request's namespace, whether it came from a parameter or a header.
	Namespace      string
	Values         url.Values
	errorCollector Decoder
}

// ParseQuery parses a query string. It rejects any parameter that is not in the list of known
// names, and invalid UTF-8, which could be mistaken for an encoded fact (see package fact).
func ParseQuery(raw string, known []string) (*Query, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, BadRequest("invalid_query", "the query string is malformed: %s", textutil.Excerpt(err.Error()))
	}

	q := &Query{Values: normalizeDeepObjects(values, known)}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !MatchesNameOrWildcard(known, name) {
			hint := SpellingHint(q.errorCollector.FieldErrors, name, known)
			q.AddErrorf("unknown_parameter", name, "is not a known parameter%s", hint)
		} else if !utf8.ValidString(strings.Join(values[name], ",")) {
			q.AddErrorf("invalid_value", name, "must be valid UTF-8")
		}
	}
	return q, q.Err()
}

// normalizeDeepObjects converts parameter names of the form meta[env] to the form meta.env.
// Generated clients send the bracketed form.
func normalizeDeepObjects(values url.Values, known []string) url.Values {
	for name, entries := range values {
		object, key, ok := strings.Cut(strings.TrimSuffix(name, "]"), "[")
		if ok && strings.HasSuffix(name, "]") && slices.Contains(known, object+".*") {
			delete(values, name)
			dotted := object + "." + key
			values[dotted] = append(values[dotted], entries...)
		}
	}
	return values
}

// MatchesNameOrWildcard reports whether a name is in the list of known names. An entry that ends in
// * matches every name that starts with the text before the *.
func MatchesNameOrWildcard(known []string, name string) bool {
	for _, pattern := range known {
		if pattern == name {
			return true
		}
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok && len(name) > len(prefix) && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// AddErrorf records a validation error for a query parameter. The response identifies the parameter
// with a leading "?", for example "pointer": "?limit".
func (q *Query) AddErrorf(code, name, format string, args ...any) {
	q.errorCollector.AddError(code, job.FieldError{Pointer: "?" + textutil.Excerpt(name), Detail: fmt.Sprintf(format, args...)})
}

// Err returns the recorded errors as one error, or nil.
func (q *Query) Err() error { return q.errorCollector.Err() }

// String returns the value of a parameter and whether it is present. It records an error if the
// parameter is repeated.
func (q *Query) String(name string) (string, bool) {
	values, ok := q.Values[name]
	if !ok {
		return "", false
	}
	if len(values) > 1 {
		q.AddErrorf("duplicate_parameter", name, "appears %d times; specify it only once", len(values))
		return "", false
	}
	return values[0], true
}

// List returns the values of a parameter that may be repeated or comma-separated.
func (q *Query) List(name string) []string {
	var entries []string
	for _, v := range q.Values[name] {
		for part := range strings.SplitSeq(v, ",") {
			part = strings.TrimSpace(part)
			if part != "" {
				entries = append(entries, part)
			} else {
				q.AddErrorf("invalid_value", name, "has an empty entry")
			}
		}
	}

	if len(entries) > MaxValuesPerParam {
		q.AddErrorf("out_of_range", name, "has %d entries; the limit is %d", len(entries), MaxValuesPerParam)
		return nil
	}
	return entries
}

// MaxValuesPerParam is the maximum number of values that one parameter may have.
const MaxValuesPerParam = 100

// Integer returns an integer between minimum and maximum, inclusive, or fallback if the parameter is
// absent.
func (q *Query) Integer(name string, fallback, minimum, maximum int64) int64 {
	text, ok := q.String(name)
	if !ok {
		return fallback
	}

	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < minimum || n > maximum {
		q.AddErrorf("out_of_range", name, "is %q; it must be an integer from %d to %d", textutil.Excerpt(text), minimum, maximum)
		return fallback
	}
	return n
}

// Boolean returns a boolean parameter, or fallback if it is absent. A parameter without a value, as
// in "?name", is true.
func (q *Query) Boolean(name string, fallback bool) bool {
	text, ok := q.String(name)
	if !ok {
		return fallback
	}

	switch text {
	case "true", "1", "":
		return true
	case "false", "0":
		return false
	}
	q.AddErrorf("invalid_value", name, "is %q; it must be true or false", textutil.Excerpt(text))
	return fallback
}

// MaxSearchTextBytes limits the length of a search string, in bytes.
const MaxSearchTextBytes = 200

// ValidatedNames parses a query parameter as a list of queue, job type or agent names. If a name is
// invalid, it records an error and returns nil.
func (q *Query) ValidatedNames(name string) []string {
	names := q.List(name)
	for _, v := range names {
		if detail := job.ValidateName(v); detail != "" {
			q.AddErrorf("invalid_value", name, "%q %s", textutil.Excerpt(v), detail)
			return nil
		}
	}
	return names
}

// IDs parses a parameter that is a list of IDs. Pass a description such as "a batch", which appears
// in the error message: "abc" is not a valid ID for a batch.
func (q *Query) IDs(name, description string) (ids []job.ID) {
	for _, text := range q.List(name) {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil || id <= 0 {
			q.AddErrorf("invalid_value", name, "%q is not a valid ID for %s", textutil.Excerpt(text), description)
			return nil
		}
		ids = append(ids, job.ID(id))
	}
	return ids
}

// NonEmptyString returns the value of a parameter, or "" if the parameter is absent. If the
// parameter is present, its length must be between 1 and maxBytes bytes.
func (q *Query) NonEmptyString(name string, maxBytes int) string {
	text, ok := q.String(name)
	switch {
	case ok && text == "":
		q.AddErrorf("invalid_value", name, "is empty")
	case len(text) > maxBytes:
		q.AddErrorf("out_of_range", name, "is %d bytes long; the limit is %d", len(text), maxBytes)
		return ""
	}
	return text
}

var spaceBeforeOffset = regexp.MustCompile(`(:\S+) `)

// Timestamp returns the value of a time parameter, or 0 if the parameter is absent. The parameter
// can be a time (see job.ParseTime) or a duration. A duration is subtracted from now, so "24h" means 24 hours
// ago.
func (q *Query) Timestamp(name string, now job.Time) job.Time {
	text, ok := q.String(name)
	if !ok {
		return 0
	}
	if d, err := job.ParseDuration(text); err == nil {
		return max(1, now-job.Time(d)) // zero would mean that the parameter is absent
	}

	// Restore the + of a time zone offset. If the client did not escape the + in the query string,
	// it was decoded as a space.
	t, err := job.ParseTime(spaceBeforeOffset.ReplaceAllString(text, "$1+"), time.UTC)
	if err != nil {
		q.AddErrorf("invalid_value", name, "%q must be a timestamp such as 2027-01-31T08:00:00Z or a duration such as 24h",
			textutil.Excerpt(text))
		return 0
	}
	return t
}

// ParseEnumListParam parses a list of enum values, such as states.
func ParseEnumListParam[S any, P EnumPtrConstraint[S]](q *Query, name string) (list []S) {
	for _, text := range q.List(name) {
		var value S
		if err := P(&value).UnmarshalText([]byte(text)); err != nil {
			q.AddErrorf("invalid_value", name, "%s", ErrorTextWithSuggestion(err))
			continue
		}
		list = append(list, value)
	}
	return list
}

// Duration returns a duration between minimum and maximum, inclusive, or fallback if the parameter is absent.
func (q *Query) Duration(name string, fallback, minimum, maximum time.Duration) time.Duration {
	text, ok := q.String(name)
	if !ok {
		return fallback
	}

	d, err := job.ParseDuration(text)
	if err != nil || d.Duration() < minimum || d.Duration() > maximum {
		q.AddErrorf("invalid_value", name, "is %q; it must be a duration from %s to %s",
			textutil.Excerpt(text), job.DurationOf(minimum), job.DurationOf(maximum))
		return fallback
	}
	return d.Duration()
}

// Choice returns a parameter that must be one of the given values, or "" if it is absent.
func (q *Query) Choice(name string, choices ...string) string {
	text, ok := q.String(name)
	if ok && !slices.Contains(choices, text) {
		q.AddErrorf("invalid_value", name, "is %q; it must be %s", textutil.Excerpt(text), textutil.FormatChoices(choices))
		return ""
	}
	return text
}

// Choices returns a list whose values must be known. The description is a phrase such as "a schedule state".
func (q *Query) Choices(name, description string, known []string) []string {
	list := q.List(name)
	for _, v := range list {
		if !slices.Contains(known, v) {
			unknown := &job.EnumError{Value: v, Description: description, Known: known}
			q.AddErrorf("invalid_value", name, "%s", ErrorTextWithSuggestion(unknown))
		}
	}
	return list
}
