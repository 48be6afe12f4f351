package schema

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// maxUnionTagBytes limits the length of the property that selects the alternative in a taggedUnion.
// The limit applies to the property's name and to its value, so that the lookup takes constant
// time.
const maxUnionTagBytes = 256

// taggedUnion is a oneOf or anyOf in which one property, called the tag, determines which
// alternative applies. Each alternative requires a different constant value for the tag. For
// example, one alternative may require "kind" to be "circle", and another may require it to be
// "square".
//
// If an object's tag has one of these values, validation checks only the corresponding alternative.
// Its cost therefore does not grow with the number of alternatives.
type taggedUnion struct {
	tagProperty string
	// schemaByTag maps each tag value to a copy of the union's schema. The copy's oneOf or anyOf
	// list contains only the alternative for that tag value.
	schemaByTag map[any]*jsonschema.Schema
}

// taggedUnionOf returns the tagged union that x defines with oneOf or anyOf, or nil if x defines
// none. It must be called before meterSubschemas, which overwrites the subschemas of x.
func taggedUnionOf(x *jsonschema.Schema) *taggedUnion {
	alternatives := x.OneOf
	if len(alternatives) == 0 {
		alternatives = x.AnyOf
	}
	if len(alternatives) < 2 {
		return nil
	}

	for _, tag := range slices.Sorted(maps.Keys(declaredProperties(alternatives[0]))) {
		positions := alternativeIndexByTag(alternatives, tag)
		if positions == nil {
			continue
		}

		union := &taggedUnion{tagProperty: tag, schemaByTag: make(map[any]*jsonschema.Schema)}
		for constant, i := range positions {
			narrowed := *x
			if len(x.OneOf) > 0 {
				narrowed.OneOf = alternatives[i : i+1]
			} else {
				narrowed.AnyOf = alternatives[i : i+1]
			}
			union.schemaByTag[constant] = &narrowed
		}
		return union
	}
	return nil
}

// alternativeIndexByTag treats the named property as the tag of a union, and maps each tag value to
// the index of the alternative that allows it. It returns nil if the property cannot be the tag. To
// qualify, the property must have exactly one allowed value in each alternative, and these values
// must all differ.
func alternativeIndexByTag(alternatives []*jsonschema.Schema, name string) map[any]int {
	if len(name) > maxUnionTagBytes {
		return nil
	}

	positions := make(map[any]int)
	for i, alternative := range alternatives {
		var constant any
		property := declaredProperties(alternative)[name]
		switch {
		case property == nil:
			return nil
		case property.Const != nil:
			constant = *property.Const
		case property.Enum != nil && len(property.Enum.Values) == 1:
			constant = property.Enum.Values[0]
		}
		if !isTagValue(constant) {
			return nil
		}

		if _, isDuplicate := positions[constant]; isDuplicate {
			return nil
		}
		positions[constant] = i
	}
	return positions
}

// declaredProperties returns the properties that x declares. If x is a reference with no properties
// of its own, it returns the properties of the reference's target.
func declaredProperties(x *jsonschema.Schema) map[string]*jsonschema.Schema {
	if x.Ref != nil && len(x.Properties) == 0 {
		x = x.Ref
	}
	if x.Ref != nil && x.DraftVersion < 2019 { // drafts before 2019 ignore keywords next to $ref
		return nil
	}
	return x.Properties
}

// isTagValue reports whether v can be the tag of a tagged union. A tag must be a short string, or a
// short integer without a decimal point or exponent.
//
// Other numbers are excluded because tags are used as Go map keys. For example, JSON Schema
// considers 1 and 1.0 equal, but they would be different map keys.
func isTagValue(v any) bool {
	switch v := v.(type) {
	case string:
		return len(v) <= maxUnionTagBytes
	case json.Number:
		return len(v) <= maxUnionTagBytes && v != "-0" && !strings.ContainsAny(string(v), ".eE")
	}
	return false
}

// schemaFor reads the tag of the object v and returns the schema that contains only the matching
// alternative. It returns nil if no alternative has that tag, if v is not an object, or if u is
// nil.
func (u *taggedUnion) schemaFor(v any) *jsonschema.Schema {
	if object, ok := v.(map[string]any); ok && u != nil && isTagValue(object[u.tagProperty]) {
		return u.schemaByTag[object[u.tagProperty]]
	}
	return nil
}
