package openapi

import (
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// components holds the named schemas.
type components map[string]*huma.Schema

// children returns the schemas that s contains. It does not follow a reference.
func children(s *huma.Schema) []*huma.Schema {
	nested := slices.AppendSeq(slices.Clone(s.OneOf), maps.Values(s.Properties))
	if s.Items != nil {
		nested = append(nested, s.Items)
	}
	if values, ok := s.AdditionalProperties.(*huma.Schema); ok {
		nested = append(nested, values)
	}
	return nested
}

// allowNewFields permits additional properties in the named schemas that a response refers to,
// because later versions may add fields.
func (c components) allowNewFields(s *huma.Schema) {
	if s.Ref != "" {
		s = c[path.Base(s.Ref)]
		if s.AdditionalProperties == nil {
			return // already visited
		}
		s.AdditionalProperties = nil
	}
	for _, child := range children(s) {
		c.allowNewFields(child)
	}
}

// mergePatch returns the schema of a JSON merge patch (RFC 7396) for s, which must not be recursive.
// Every field can be omitted, and null removes an optional field. An array is replaced as a whole, so
// its items keep their schema. The patch of a named schema is added to c with the suffix "Patch".
func (c components) mergePatch(s *huma.Schema) *huma.Schema {
	patch := *s
	patch.Required = nil
	patch.Default = nil

	if s.Ref != "" {
		patch.Ref += "Patch"
		c[path.Base(patch.Ref)] = c.mergePatch(c[path.Base(s.Ref)])
	}
	if values, ok := s.AdditionalProperties.(*huma.Schema); ok {
		patch.AdditionalProperties = orNull(c.mergePatch(values))
	}
	if len(s.Properties) == 0 {
		return &patch
	}

	patch.AdditionalProperties = false
	patch.Properties = map[string]*huma.Schema{}
	for name, field := range s.Properties {
		switch {
		case field.ReadOnly:
		case slices.Contains(s.Required, name):
			patch.Properties[name] = c.mergePatch(field)
		default:
			patch.Properties[name] = orNull(c.mergePatch(field))
		}
	}
	return &patch
}

func orNull(s *huma.Schema) *huma.Schema {
	if s.Type == "" && s.Ref == "" && s.OneOf == nil {
		return s // any JSON value
	}

	value := *s
	value.Description = ""
	value.Nullable = false
	return &huma.Schema{Description: s.Description, OneOf: []*huma.Schema{&value, {Type: "null"}}}
}

// normalize corrects the keywords that huma derives from the Go types.
func normalize(s *huma.Schema) {
	s.Description = appendDefaultToDescription(s.Description, s.Default)
	s.Default = nil
	if s.Type == huma.TypeArray {
		s.Nullable = false // the API encodes an empty list as []
	}
	slices.Sort(s.Required)
	for _, child := range children(s) {
		normalize(child)
	}
}

// appendDefaultToDescription appends a field's default value to the field's description.
//
// The schema's "default" keyword is deliberately not used. Client generators assume that a field
// with that keyword is always present, so they would make the field required in requests.
func appendDefaultToDescription(text string, defaultValue any) string {
	if defaultValue == nil {
		return text
	}

	formatted := fmt.Sprint(reflect.Indirect(reflect.ValueOf(defaultValue)))
	if s, ok := defaultValue.(string); ok {
		formatted = strconv.Quote(s)
	}
	return strings.TrimSpace(text + " Defaults to " + formatted + ".")
}
