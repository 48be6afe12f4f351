package httpapi

import (
	"encoding"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/spelling"
	"github.com/orrery-io/orrery/internal/textutil"
)

// fieldPath is the place of a field: the JSON pointer of what holds it, and its name.
// It becomes text only when there is something to say about it.
type fieldPath struct{ parent, name string }

// fieldAt returns the path of the field name in the object at the JSON pointer parent.
func fieldAt(parent, name string) fieldPath { return fieldPath{parent, name} }

// String returns the JSON pointer (RFC 6901).
func (p fieldPath) String() string {
	if p.name == "" {
		return p.parent
	}
	name := p.name
	if strings.ContainsAny(name, "~/") {
		name = strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")
	}
	return p.parent + "/" + textutil.Excerpt(name)
}

// decoder reads a body of which checkJSON has said that it is valid JSON, and
// collects everything that is wrong with it. The zero decoder is ready to use.
type decoder struct {
	fieldErrors []job.FieldError
	errorCode   string
	// fieldNoun is what the fields of the object are for people; "" means a field.
	fieldNoun string
}

// maxFieldErrors bounds what one answer says; the rest is seldom news.
const maxFieldErrors = 20

// spellingHint returns a spelling hint for the next error after those reported. It skips the search if
// that error will be dropped.
func spellingHint(reported []job.FieldError, name string, known []string) string {
	if len(reported) >= maxFieldErrors {
		return ""
	}
	return spelling.DidYouMean(name, known)
}

func (d *decoder) fail(code string, p fieldPath, format string, args ...any) {
	d.addError(code, job.FieldError{Pointer: p.String(), Detail: fmt.Sprintf(format, args...)})
}

// addError notes what somebody else has found.
func (d *decoder) addError(code string, e job.FieldError) {
	switch {
	case d.errorCode == "":
		d.errorCode = code
	case d.errorCode != code:
		d.errorCode = "invalid_request"
	}
	if len(d.fieldErrors) < maxFieldErrors {
		d.fieldErrors = append(d.fieldErrors, e)
	}
}

func (d *decoder) wrongType(p fieldPath, want string, raw []byte) {
	d.fail("wrong_type", p, "must be %s, not %s", want, jsonTypeName(raw))
}

// err returns what is wrong, nil when nothing is.
func (d *decoder) err() error {
	if len(d.fieldErrors) == 0 {
		return nil
	}
	return errInvalidFields(d.errorCode, d.fieldErrors)
}

// object hands every field of the object at p to set, by its index in names.
// Unknown and repeated fields are refused; null is as if the field were absent.
func (d *decoder) object(p fieldPath, raw []byte, names []string, set func(name int, value []byte)) {
	raw = jsonscan.Trim(raw)
	if len(raw) == 0 || raw[0] != '{' {
		d.wrongType(p, "an object", raw)
		return
	}
	var seen uint64
	parent := ""
	for key, value := range jsonscan.Members(raw) {
		n := indexOfQuoted(names, key)
		if n < 0 {
			name, err := jsonscan.Unquote(key)
			if n = indexOf(names, name); n < 0 || err != nil {
				if parent == "" {
					parent = p.String()
				}
				d.fail("unknown_field", fieldAt(parent, name), "%s", d.unknownFieldMessage(name, names))
				continue
			}
		}
		if seen&(1<<n) != 0 {
			d.fail("duplicate_field", fieldAt(p.String(), names[n]), "is there twice")
			continue
		}
		seen |= 1 << n
		if !isNull(value) {
			set(n, value)
		}
	}
}

// unknownFieldMessage says that there is no field of a name. Of those that have a word of their own
// all are named when none is near.
func (d *decoder) unknownFieldMessage(name string, names []string) string {
	near := spellingHint(d.fieldErrors, name, names)
	switch {
	case d.fieldNoun == "":
		return "is not a field here" + near
	case near == "":
		near = fmt.Sprintf("; the %ss are %s", d.fieldNoun, strings.Join(names, ", "))
	}
	return "is not a " + d.fieldNoun + near
}

// indexOfQuoted looks for a key that still has its quotes.
func indexOfQuoted(names []string, quoted []byte) int {
	if len(quoted) < 2 {
		return -1
	}
	key := quoted[1 : len(quoted)-1]
	for i, n := range names {
		if n == string(key) {
			return i
		}
	}
	return -1
}

func indexOf(names []string, name string) int {
	for i, n := range names {
		if n == name {
			return i
		}
	}
	return -1
}

// string reads a string.
func (d *decoder) string(p fieldPath, raw []byte) string {
	if raw[0] != '"' {
		d.wrongType(p, "a string", raw)
		return ""
	}
	s, err := jsonscan.Unquote(raw)
	if err != nil {
		d.fail("wrong_type", p, "is not a valid string")
	}
	return s
}

// integer reads a whole number from least to most.
func (d *decoder) integer(p fieldPath, raw []byte, least, most int64) int64 {
	if jsonTypeName(raw) != "a number" {
		d.wrongType(p, "a whole number", raw)
		return least
	}
	n, err := strconv.ParseInt(string(raw), 10, 64)
	if err != nil {
		f, ferr := strconv.ParseFloat(string(raw), 64)
		switch {
		case ferr == nil && f != math.Trunc(f):
			d.fail("wrong_type", p, "is %s; it must be a whole number", textutil.Excerpt(string(raw)))
			return least
		case ferr != nil || f < float64(least) || f > float64(most):
			d.fail("out_of_range", p, "is %s; it must be %d to %d", textutil.Excerpt(string(raw)), least, most)
			return least
		}
		n = int64(f) // 1e2, 4.0
	}
	if n < least || n > most {
		d.fail("out_of_range", p, "is %d; it must be %d to %d", n, least, most)
		return least
	}
	return n
}

// float reads a number.
func (d *decoder) float(p fieldPath, raw []byte) float64 {
	if jsonTypeName(raw) != "a number" {
		d.wrongType(p, "a number", raw)
		return 0
	}
	f, err := strconv.ParseFloat(string(raw), 64)
	if err != nil {
		d.fail("out_of_range", p, "is %s, which is too large", textutil.Excerpt(string(raw)))
	}
	return f
}

// boolean reads true or false.
func (d *decoder) boolean(p fieldPath, raw []byte) bool {
	if jsonTypeName(raw) != "a boolean" {
		d.wrongType(p, "true or false", raw)
		return false
	}
	return raw[0] == 't'
}

// duration reads text such as "1h30m". It must be longer than zero unless zero is
// allowed.
func (d *decoder) duration(p fieldPath, raw []byte, zero bool) job.Duration {
	if raw[0] != '"' {
		d.wrongType(p, `a duration such as "250ms", "30s" or "1h30m"`, raw)
		return 0
	}
	v, err := job.ParseDuration(d.string(p, raw))
	switch {
	case err != nil:
		d.fail("invalid_value", p, "%v", err)
	case v == 0 && !zero:
		d.fail("out_of_range", p, "must be longer than zero")
	}
	return v
}

// timestamp reads an RFC 3339 time.
func (d *decoder) timestamp(p fieldPath, raw []byte) job.Time {
	if raw[0] != '"' {
		d.wrongType(p, `a time such as "2027-01-31T08:00:00Z"`, raw)
		return 0
	}
	var t job.Time
	d.unmarshalText(p, raw, &t)
	return t
}

// unmarshalText reads a string that its type understands.
func (d *decoder) unmarshalText(p fieldPath, raw []byte, to encoding.TextUnmarshaler) {
	if raw[0] != '"' {
		d.wrongType(p, "a string", raw)
		return
	}
	if err := to.UnmarshalText([]byte(d.string(p, raw))); err != nil {
		d.fail("invalid_value", p, "%s", errorWithSuggestion(err))
	}
}

// errorWithSuggestion says what is wrong with a value, and which word was probably meant.
func errorWithSuggestion(err error) string {
	if e, ok := errors.AsType[*job.EnumError](err); ok {
		return e.MessageWithSuggestion(spelling.Nearest(e.Value, e.Known))
	}
	return err.Error()
}

// base64 reads base64.
func (d *decoder) base64(p fieldPath, raw []byte) []byte {
	if raw[0] != '"' {
		d.wrongType(p, "a string of base64", raw)
		return nil
	}
	text := d.string(p, raw)
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		d.fail("invalid_value", p, "is not base64 with padding (RFC 4648)")
	}
	return b
}

// array hands every element of an array to each, up to most of them.
func (d *decoder) array(p fieldPath, raw []byte, what string, most int, each func(p fieldPath, raw []byte)) {
	if raw[0] != '[' {
		d.wrongType(p, "an array of "+what, raw)
		return
	}
	count := 0
	for range jsonscan.Elements(raw) {
		count++
	}
	if count > most {
		d.fail("out_of_range", p, "has %d entries; the limit is %d", count, most)
		return
	}
	parent := p.String()
	for n, value := range jsonscan.Elements(raw) {
		at := fieldAt(parent, strconv.Itoa(n))
		if isNull(value) {
			d.wrongType(at, "one of the "+what, value)
			continue
		}
		each(at, value)
	}
}

// strings reads an array of strings.
func (d *decoder) strings(p fieldPath, raw []byte, most int) []string {
	var out []string
	d.array(p, raw, "strings", most, func(p fieldPath, raw []byte) { out = append(out, d.string(p, raw)) })
	return out
}

// labels reads an object whose values are strings.
func (d *decoder) labels(p fieldPath, raw []byte) job.Labels {
	if raw[0] != '{' {
		d.wrongType(p, "an object whose values are strings", raw)
		return nil
	}
	count := 0
	for range jsonscan.Members(raw) {
		count++
	}
	if count > job.MaxLabels {
		d.fail("out_of_range", p, "has %d entries; the limit is %d", count, job.MaxLabels)
		return nil
	}
	m := make(map[string]string, count)
	parent := p.String()
	for key, value := range jsonscan.Members(raw) {
		name, err := jsonscan.Unquote(key)
		if err != nil {
			d.fail("wrong_type", p, "has a key that is not a valid string")
			continue
		}
		at := fieldAt(parent, name)
		if _, twice := m[name]; twice {
			d.fail("duplicate_field", at, "is there twice")
			continue
		}
		m[name] = d.string(at, value)
	}
	return job.LabelsOf(m)
}
