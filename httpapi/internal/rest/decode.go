package rest

import (
	"cmp"
	"encoding"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// FieldPath locates a field in a request body. It stores the field's name and the JSON pointer of
// the field's parent separately, so that the full pointer is built only when it is needed. The zero
// value refers to the whole body.
type FieldPath struct{ ParentPointer, Name string }

// FieldAt returns the path of the named field. The parent argument is the JSON pointer of the
// object that contains the field.
func FieldAt(parent, name string) FieldPath { return FieldPath{parent, name} }

// String returns the JSON pointer (RFC 6901).
func (p FieldPath) String() string {
	if p.Name == "" {
		return p.ParentPointer
	}
	name := p.Name
	if strings.ContainsAny(name, "~/") {
		name = strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")
	}
	return p.ParentPointer + "/" + textutil.Excerpt(name)
}

// Decoder decodes JSON that CheckJSON has already accepted. It collects all validation errors; call
// Err to get them. The zero value is ready to use.
type Decoder struct {
	FieldErrors []job.FieldError
	errorCode   string
	// FieldNoun, if set, replaces the word "field" in "unknown field" errors. An example is
	// "setting".
	FieldNoun string
}

// MaxFieldErrors is the maximum number of validation errors in one response.
const MaxFieldErrors = 20

// SpellingHint returns a "did you mean" suffix for an unknown name, or "" if no known name is
// similar. If MaxFieldErrors errors have already been reported, SpellingHint returns "" without
// searching, because the new error will be dropped anyway.
func SpellingHint(reported []job.FieldError, name string, known []string) string {
	if len(reported) >= MaxFieldErrors {
		return ""
	}
	if field, ok := fieldSynonyms[name]; ok && slices.Contains(known, field) {
		if name == "retries" {
			return `; use "max_attempts", which also counts the first attempt`
		}
		name = field
	}
	return textutil.DidYouMean(name, known)
}

// fieldSynonyms maps field names that are common in other tools to the equivalent field names in
// Orrery.
var fieldSynonyms = map[string]string{
	"args": "payload", "kwargs": "payload", "data": "payload",
	"backoff": "retry", "retries": "max_attempts", "attempts": "max_attempts",
	"cron": "expressions", "tz": "timezone",
	"status": "state", "page": "cursor", "offset": "cursor",
}

// AddErrorf records a validation error for the field at p.
func (d *Decoder) AddErrorf(code string, p FieldPath, format string, args ...any) {
	d.AddError(code, job.FieldError{Pointer: p.String(), Detail: fmt.Sprintf(format, args...)})
}

// AddError records a validation error that the caller has already constructed. The response has only one
// code, so errors with different codes are reported together as invalid_request.
func (d *Decoder) AddError(code string, e job.FieldError) {
	switch {
	case d.errorCode == "":
		d.errorCode = code
	case d.errorCode != code:
		d.errorCode = "invalid_request"
	}
	if len(d.FieldErrors) < MaxFieldErrors {
		d.FieldErrors = append(d.FieldErrors, e)
	}
}

// AddWrongTypeError records that the value in raw has the wrong JSON type. The want argument
// describes the expected type, such as "a string".
func (d *Decoder) AddWrongTypeError(p FieldPath, want string, raw []byte) {
	d.AddErrorf("wrong_type", p, "must be %s, not %s", want, JSONTypeName(raw))
}

// Err returns the recorded errors as one error, or nil.
func (d *Decoder) Err() error {
	if len(d.FieldErrors) == 0 {
		return nil
	}
	err := InvalidFields(d.errorCode, d.FieldErrors)
	if d.FieldErrors[0].Pointer == "" {
		return err.AboutBody()
	}
	return err
}

// ForEachFieldIndex calls the callback for each field of a JSON object. The names slice lists the
// allowed fields, and the callback receives the field's index in that slice. Unknown and duplicate
// fields are recorded as errors. Fields whose value is null are skipped.
func (d *Decoder) ForEachFieldIndex(p FieldPath, raw []byte, names []string, set func(name int, value []byte)) {
	raw = jsonscan.Trim(raw)
	if len(raw) == 0 || raw[0] != '{' {
		d.AddErrorf("wrong_type", p, "must be an object, not %s%s", JSONTypeName(raw), d.validFieldsHint(names))
		return
	}

	var seen uint64 // bit i is set once names[i] has appeared
	for key, value := range jsonscan.Members(raw) {
		// Most keys have no escapes and match byte for byte. Unquote a key, which allocates, only if it does not match.
		index := indexOfQuoted(names, key)
		if index < 0 {
			name, err := jsonscan.Unquote(key)
			index = slices.Index(names, name)
			if index < 0 || err != nil {
				d.AddErrorf("unknown_field", FieldAt(p.String(), name), "%s", d.unknownFieldMessage(name, names))
				continue
			}
		}

		if seen&(1<<index) != 0 {
			d.AddErrorf("duplicate_field", FieldAt(p.String(), names[index]), "appears more than once")
			continue
		}
		seen |= 1 << index
		if !IsNull(value) {
			set(index, value)
		}
	}
}

// unknownFieldMessage returns the error text for an unknown field. If a valid name is similar, the
// text suggests that name. Otherwise, the text lists all valid names.
func (d *Decoder) unknownFieldMessage(name string, names []string) string {
	suggestion := SpellingHint(d.FieldErrors, name, names)
	if suggestion == "" {
		suggestion = d.validFieldsHint(names)
	}
	return "is not a " + cmp.Or(d.FieldNoun, "known field") + suggestion
}

// validFieldsHint returns a suffix that lists names, or "" if the error will be dropped anyway.
func (d *Decoder) validFieldsHint(names []string) string {
	if len(names) == 0 || len(d.FieldErrors) >= MaxFieldErrors {
		return ""
	}
	return fmt.Sprintf("; valid %ss are %s", cmp.Or(d.FieldNoun, "field"), strings.Join(names, ", "))
}

// indexOfQuoted returns the index of a JSON key in names, or -1 if the key is not found. The key is
// passed with its surrounding quotes, which are removed before the comparison.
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

// String reads a string.
func (d *Decoder) String(p FieldPath, raw []byte) string {
	if raw[0] != '"' {
		d.AddWrongTypeError(p, "a string", raw)
		return ""
	}
	s, err := jsonscan.Unquote(raw)
	if err != nil {
		d.AddErrorf("wrong_type", p, "is not a valid string")
	}
	return s
}

// Name decodes a string that job.ValidateName accepts.
func (d *Decoder) Name(p FieldPath, raw []byte) string {
	name := d.String(p, raw)
	if detail := job.ValidateName(name); detail != "" && raw[0] == '"' { // d.String has reported any other JSON type
		d.AddErrorf("invalid_value", p, "%s", detail)
	}
	return name
}

// Integer decodes an integer between minimum and maximum, inclusive.
func (d *Decoder) Integer(p FieldPath, raw []byte, minimum, maximum int64) int64 {
	if JSONTypeName(raw) != "a number" {
		d.AddWrongTypeError(p, "an integer", raw)
		return minimum
	}

	n, err := strconv.ParseInt(string(raw), 10, 64)
	if err != nil {
		number, floatErr := strconv.ParseFloat(string(raw), 64)
		switch {
		case floatErr == nil && number != math.Trunc(number):
			d.AddErrorf("wrong_type", p, "is %s; it must be an integer", textutil.Excerpt(string(raw)))
			return minimum
		case floatErr != nil || number < float64(minimum) || number > float64(maximum):
			d.AddErrorf("out_of_range", p, "is %s; it must be %d to %d", textutil.Excerpt(string(raw)), minimum, maximum)
			return minimum
		}
		n = int64(number) // an integer in another notation, such as 1e2 or 4.0
	}

	if n < minimum || n > maximum {
		d.AddErrorf("out_of_range", p, "is %d; it must be %d to %d", n, minimum, maximum)
		return minimum
	}
	return n
}

// Float reads a number.
func (d *Decoder) Float(p FieldPath, raw []byte) float64 {
	if JSONTypeName(raw) != "a number" {
		d.AddWrongTypeError(p, "a number", raw)
		return 0
	}
	f, err := strconv.ParseFloat(string(raw), 64)
	if err != nil {
		d.AddErrorf("out_of_range", p, "is %s, which is too large", textutil.Excerpt(string(raw)))
	}
	return f
}

// Boolean reads true or false.
func (d *Decoder) Boolean(p FieldPath, raw []byte) bool {
	if JSONTypeName(raw) != "a boolean" {
		d.AddWrongTypeError(p, "true or false", raw)
		return false
	}
	return raw[0] == 't'
}

// Duration decodes a string such as "1h30m". It rejects a zero duration unless allowZero is true.
func (d *Decoder) Duration(p FieldPath, raw []byte, allowZero bool) job.Duration {
	if raw[0] != '"' {
		d.AddWrongTypeError(p, `a duration such as "250ms", "30s" or "1h30m"`, raw)
		return 0
	}

	duration, err := job.ParseDuration(d.String(p, raw))
	switch {
	case err != nil:
		d.AddErrorf("invalid_value", p, "%v", err)
	case duration == 0 && !allowZero:
		d.AddErrorf("out_of_range", p, "must be greater than zero")
	}
	return duration
}

// Timestamp decodes an RFC 3339 timestamp.
func (d *Decoder) Timestamp(p FieldPath, raw []byte) job.Time {
	if raw[0] != '"' {
		d.AddWrongTypeError(p, `a timestamp such as "2027-01-31T08:00:00Z"`, raw)
		return 0
	}
	var t job.Time
	d.DecodeTextValue(p, raw, &t)
	return t
}

// DecodeTextValue decodes a JSON string and passes it to the destination's UnmarshalText method.
func (d *Decoder) DecodeTextValue(p FieldPath, raw []byte, dst encoding.TextUnmarshaler) {
	if raw[0] != '"' {
		d.AddWrongTypeError(p, "a string", raw)
		return
	}
	if err := dst.UnmarshalText([]byte(d.String(p, raw))); err != nil {
		d.AddErrorf("invalid_value", p, "%s", ErrorTextWithSuggestion(err))
	}
}

// ErrorTextWithSuggestion returns the text of err. If err reports an unknown enum value, the text
// also suggests the most similar valid value.
func ErrorTextWithSuggestion(err error) string {
	if e, ok := errors.AsType[*job.EnumError](err); ok {
		return e.MessageWithSuggestion(textutil.ClosestMatch(e.Value, e.Known))
	}
	return err.Error()
}

// Base64 decodes a base64-encoded string.
func (d *Decoder) Base64(p FieldPath, raw []byte) []byte {
	if raw[0] != '"' {
		d.AddWrongTypeError(p, "a base64-encoded string", raw)
		return nil
	}
	text := d.String(p, raw)
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		d.AddErrorf("invalid_value", p, "is not valid padded base64 (RFC 4648)")
	}
	return b
}

// ForEachElement calls the callback for each element of a JSON array. The array may have at most
// maxItems elements. Error messages describe the elements with the given plural noun, such as
// "jobs".
func (d *Decoder) ForEachElement(p FieldPath, raw []byte, noun string, maxItems int, each func(p FieldPath, raw []byte)) {
	if raw[0] != '[' {
		d.AddWrongTypeError(p, "an array of "+noun, raw)
		return
	}

	count := 0
	for range jsonscan.Elements(raw) {
		count++
	}
	if count > maxItems {
		d.AddErrorf("out_of_range", p, "has %d entries; the limit is %d", count, maxItems)
		return
	}

	parent := p.String()
	for i, value := range jsonscan.Elements(raw) {
		path := FieldAt(parent, strconv.Itoa(i))
		if IsNull(value) {
			d.AddWrongTypeError(path, "one of the "+noun, value)
			continue
		}
		each(path, value)
	}
}

// Strings reads an array of strings.
func (d *Decoder) Strings(p FieldPath, raw []byte, maxItems int) []string {
	var values []string
	d.ForEachElement(p, raw, "strings", maxItems, func(p FieldPath, raw []byte) { values = append(values, d.String(p, raw)) })
	return values
}

// Labels reads an object whose values are strings.
func (d *Decoder) Labels(p FieldPath, raw []byte) job.Labels {
	if raw[0] != '{' {
		d.AddWrongTypeError(p, "an object whose values are strings", raw)
		return nil
	}

	count := 0
	for range jsonscan.Members(raw) {
		count++
	}
	if count > job.MaxLabels {
		d.AddErrorf("out_of_range", p, "has %d entries; the limit is %d", count, job.MaxLabels)
		return nil
	}

	labels := make(map[string]string, count)
	parent := p.String()
	for key, value := range jsonscan.Members(raw) {
		name, err := jsonscan.Unquote(key)
		if err != nil {
			d.AddErrorf("wrong_type", p, "has a key that is not a valid string")
			continue
		}

		path := FieldAt(parent, name)
		if _, duplicate := labels[name]; duplicate {
			d.AddErrorf("duplicate_field", path, "appears more than once")
			continue
		}
		labels[name] = d.String(path, value)
	}
	return job.LabelsOf(labels)
}

// AddInvalid records the errors that a validation function has found in the value at p.
func (d *Decoder) AddInvalid(p FieldPath, errs []job.FieldError) {
	for _, e := range PrefixFieldErrorPointers(p, errs) {
		d.AddError("invalid_value", e)
	}
}
