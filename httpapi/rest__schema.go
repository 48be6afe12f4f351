package httpapi

import (
	"fmt"

	"github.com/danielgtaylor/huma/v2"
)

// anyJSON is any JSON value.
type anyJSON struct{}

// Schema implements huma.SchemaProvider.
func (anyJSON) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "Any JSON value."}
}

// timestampSchema is a time.
type timestampSchema struct{}

// Schema implements huma.SchemaProvider.
func (timestampSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "date-time", Examples: []any{"2027-01-31T08:00:00.000Z"}}
}

// durationSchema is a length of time.
type durationSchema struct{}

// Schema implements huma.SchemaProvider.
func (durationSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type: huma.TypeString, Examples: []any{"1h30m"}, Description: "A duration such as 250ms, 30s, 1h30m or 7d.",
		Pattern: `^([0-9]+d)?([0-9.]+(ms|s|m|h|us|µs|ns))*$`,
	}
}

// labelsSchema is an object whose values are strings.
type labelsSchema struct{}

// Schema implements huma.SchemaProvider.
func (labelsSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeString}}
}

// stateCountsSchema counts jobs by state.
type stateCountsSchema struct{}

// Schema implements huma.SchemaProvider.
func (stateCountsSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeInteger, Format: "int64"}}
}

// objectSchema is any JSON object.
type objectSchema struct{}

// Schema implements huma.SchemaProvider.
func (objectSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: true}
}

// enumNames are the words for the values from one to another, both included.
func enumNames[T interface {
	~uint8
	fmt.Stringer
}](from, to T) []string {
	var words []string
	for v := from; v <= to; v++ {
		words = append(words, v.String())
	}
	return words
}

func enumSchema(names []string) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString}
	for _, n := range names {
		s.Enum = append(s.Enum, n)
	}
	return s
}
