package rest

import (
	"encoding"
	"errors"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api/job"
)

// AnyJSONSchema documents an arbitrary JSON value.
//
// The huma library cannot derive a schema from a type that has a custom JSON encoding.
// AnyJSONSchema and the other schema types in this file stand in for such types.
type AnyJSONSchema struct{}

// Schema implements huma.SchemaProvider.
func (AnyJSONSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "Any JSON value."}
}

// TimestampSchema documents an RFC 3339 time.
type TimestampSchema struct{}

// Schema implements huma.SchemaProvider.
func (TimestampSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "date-time", Examples: []any{"2027-01-31T08:00:00.000Z"}}
}

// DurationSchema documents a duration string.
type DurationSchema struct{}

// Schema implements huma.SchemaProvider.
func (DurationSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeString,
		Examples:    []any{"1h30m"},
		Description: "A duration such as 250ms, 30s, 1h30m or 7d.",
		Pattern:     `^([0-9]+d)?([0-9.]+(ms|s|m|h|us|µs|ns))*$`,
	}
}

// LabelsSchema documents an object with string values.
type LabelsSchema struct{}

// Schema implements huma.SchemaProvider.
func (LabelsSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeString}}
}

// StateCountsSchema documents an object with a count for each state.
type StateCountsSchema struct{}

// Schema implements huma.SchemaProvider.
func (StateCountsSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeInteger, Format: "int64"}}
}

// ObjectSchema documents an arbitrary JSON object.
type ObjectSchema struct{}

// Schema implements huma.SchemaProvider.
func (ObjectSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: true}
}

// EnumPtrConstraint is a type constraint for pointers to the enum types in package job.
type EnumPtrConstraint[T any] interface {
	*T
	encoding.TextUnmarshaler
}

// EnumNames returns the valid names of an enum type of package job, in order. It obtains the names
// by parsing an invalid name, because the resulting error lists all valid names.
func EnumNames[T any, P EnumPtrConstraint[T]]() []string {
	e, _ := errors.AsType[*job.EnumError](P(new(T)).UnmarshalText(nil))
	return e.Known
}
