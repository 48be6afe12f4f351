package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

const unknownFieldDetail = "is not a known field"

// IsUnknownField reports whether the error is about a field that the schema does not allow.
func (e FieldError) IsUnknownField() bool { return e.Detail == unknownFieldDetail }

// describeErrors converts the validator's error tree to a list of readable errors, sorted by JSON
// pointer.
func describeErrors(e *jsonschema.ValidationError) []FieldError {
	errs := collectErrors(nil, e)
	if len(errs) == 0 {
		return []FieldError{{"", "does not match the schema"}}
	}
	slices.SortStableFunc(errs, func(a, b FieldError) int {
		return cmp.Or(strings.Compare(a.Pointer, b.Pointer), strings.Compare(a.Detail, b.Detail))
	})
	return slices.Compact(errs)
}

// collectErrors appends the leaves of the error tree e to errs. An error that lists several fields becomes
// one error for each field. It stops descending once errs has maxErrorWeight errors.
func collectErrors(errs []FieldError, e *jsonschema.ValidationError) []FieldError {
	if e == errOmitted || len(errs) >= maxErrorWeight { //nolint:errorlint // never wrapped
		return errs
	}

	var pointer strings.Builder
	for _, name := range e.InstanceLocation {
		pointer.WriteString("/" + escapePointerToken(name))
	}
	location := pointer.String()

	addFields := func(names []string, detail string) {
		limit := maxErrorWeight / (1 + len(location)/maxQuotedBytes) // list fewer fields at a long location
		for _, name := range sliceutil.First(names, limit) {
			errs = append(errs, FieldError{location + "/" + escapePointerToken(name), detail})
		}
	}

	switch k := e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.AllOf, *kind.Reference:
		for _, cause := range e.Causes {
			errs = collectErrors(errs, cause)
		}
	case *kind.AnyOf:
		return appendNoAlternative(errs, location, e)
	case *kind.OneOf:
		if k.Subschemas == nil { // no alternative matched
			return appendNoAlternative(errs, location, e)
		}
		errs = append(errs, FieldError{location, "matches more than one oneOf alternative, but must match exactly one"})
	case *kind.Required:
		addFields(k.Missing, "is required")
	case *kind.Dependency:
		addFields(k.Missing, "is required together with "+textutil.Truncate(k.Prop, maxQuotedBytes))
	case *kind.DependentRequired:
		addFields(k.Missing, "is required together with "+textutil.Truncate(k.Prop, maxQuotedBytes))
	case *kind.AdditionalProperties:
		addFields(k.Properties, unknownFieldDetail)
	default:
		errs = append(errs, FieldError{location, describeViolation(k)})
	}
	return errs
}

// appendNoAlternative appends the errors for a value that matches no alternative of an anyOf or oneOf.
func appendNoAlternative(errs []FieldError, location string, e *jsonschema.ValidationError) []FieldError {
	errs = append(errs, FieldError{location, "does not match any of the allowed alternatives"})
	return append(errs, closestAlternativeErrors(e.Causes)...)
}

// describeViolation describes an error in a single message, and ignores its causes.
func describeViolation(e jsonschema.ErrorKind) string {
	number := func(r *big.Rat) string { return strings.TrimSuffix(strings.TrimRight(r.FloatString(6), "0"), ".") }
	switch k := e.(type) {
	case nil:
		return "does not match the schema"
	case *kind.Type:
		return fmt.Sprintf("must be %s, not %s", describeTypes(k.Want...), describeTypes(k.Got))
	case *kind.FalseSchema:
		return "is not allowed"
	case *kind.PropertyNames:
		return fmt.Sprintf("has a field name that is not allowed: %q", textutil.Truncate(k.Property, maxQuotedBytes))
	case *kind.Format:
		if err, ok := errors.AsType[valueError](k.Err); ok {
			return err.Error()
		}
		if example := formatExamples[k.Want]; example != "" {
			return "must have the format " + k.Want + ", such as " + example
		}
		return "must have the format " + k.Want
	case *kind.Pattern:
		return "must match the pattern " + textutil.Truncate(k.Want, maxQuotedBytes)
	case *kind.Minimum:
		return "must be at least " + number(k.Want)
	case *kind.Maximum:
		return "must be at most " + number(k.Want)
	case *kind.ExclusiveMinimum:
		return "must be greater than " + number(k.Want)
	case *kind.ExclusiveMaximum:
		return "must be less than " + number(k.Want)
	case *kind.MultipleOf:
		return "must be a multiple of " + number(k.Want)
	case *kind.MinLength:
		return fmt.Sprintf("has %d characters; it must have at least %d", k.Got, k.Want)
	case *kind.MaxLength:
		return fmt.Sprintf("has %d characters; it must have at most %d", k.Got, k.Want)
	case *kind.MinItems:
		return fmt.Sprintf("has %d items; it must have at least %d", k.Got, k.Want)
	case *kind.MaxItems:
		return fmt.Sprintf("has %d items; it must have at most %d", k.Got, k.Want)
	case *kind.MinProperties:
		return fmt.Sprintf("has %d fields; it must have at least %d", k.Got, k.Want)
	case *kind.MaxProperties:
		return fmt.Sprintf("has %d fields; it must have at most %d", k.Got, k.Want)
	case *kind.Enum:
		// Only the metaschema produces this error. An enum in a user's schema produces a valueError.
		return describeEnum(k.Want)
	case *kind.Const:
		return describeEnum([]any{k.Want})
	case *kind.UniqueItems:
		return fmt.Sprintf("has duplicate items at indexes %d and %d", k.Duplicates[0], k.Duplicates[1])
	}
	return "does not satisfy the schema keyword " + strings.Join(e.KeywordPath(), "/")
}

// closestAlternativeErrors picks the anyOf or oneOf alternative that has the fewest errors, and
// returns those errors.
func closestAlternativeErrors(alternatives []*jsonschema.ValidationError) (best []FieldError) {
	for i, alternative := range alternatives {
		errs := collectErrors(nil, alternative)
		isCloser := len(errs) > 0 && len(errs) < len(best)
		if i == 0 || isCloser {
			best = errs
		}
	}
	return best
}

// describeTypes formats JSON Schema type names for an error message, as in "a string or null".
func describeTypes(types ...string) string {
	words := make([]string, len(types))
	for i, t := range types {
		switch t {
		case "null":
			words[i] = "null"
		case "integer", "object", "array":
			words[i] = "an " + t
		default:
			words[i] = "a " + t
		}
	}
	return textutil.FormatChoices(words)
}

// maxListedEnumValues is the size of the largest enum that an error message lists in full.
const maxListedEnumValues = 10

func describeEnum(list []any) string {
	var values []string
	for _, v := range list {
		text, _ := json.Marshal(v) // the value was decoded from JSON, so this cannot fail
		values = append(values, fmt.Sprintf("%.40s", text))
	}
	if n := len(values); n > maxListedEnumValues {
		return fmt.Sprintf("must be one of %d values, such as %s", n, strings.Join(values[:3], ", "))
	}
	return "must be " + textutil.FormatChoices(values)
}

// formatExamples has a valid value for each format that is checked.
var formatExamples = map[string]string{
	"date-time": "2027-01-31T08:00:00Z", "date": "2027-01-31", "time": "08:00:00Z", "duration": "PT1H30M",
	"period": "2027-01-31T08:00:00Z/PT1H", "email": "ann@example.com", "hostname": "db.example.com", "ipv4": "192.0.2.1",
	"ipv6": "2001:db8::1", "uri": "https://example.com/a", "iri": "https://example.com/a", "uri-reference": "/a?b=c",
	"iri-reference": "/a?b=c", "uri-template": "https://example.com/{id}", "json-pointer": "/a/0", "relative-json-pointer": "1/a",
	"uuid": "123e4567-e89b-42d3-a456-426614174000", "semver": "1.2.3", "regex": "^[a-z]+$",
}
