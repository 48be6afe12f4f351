package applyapi

import (
	"encoding/json"
	"slices"
	"unicode"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"go.yaml.in/yaml/v3"
)

// scalarTypes are the types of a field in which a file may omit the quotes around a number or boolean.
var scalarTypes = []any{"string", "number", "boolean"}

// addShorthands extends the resource schema with the forms that files may use but that the OpenAPI
// document omits.
func addShorthands(schema []byte) ([]byte, error) {
	var root object
	if err := json.Unmarshal(schema, &root); err != nil {
		return nil, err
	}

	defs := subschema(root, "$defs")
	policies := subschema(defs, "CatchUpConfig", "properties", "policy")["enum"]
	for _, name := range []string{"ScheduleTemplate", "TypeDefaults", "step"} {
		allowUnquotedText(subschema(defs, name))
	}

	cases, _ := root["allOf"].([]any)
	for k := range kind(len(kinds)) {
		s := subschema(cases[k], "then")
		if k == kindWorkflow {
			allowUnquotedText(subschema(s, "properties", "defaults"))
		} else {
			allowUnquotedText(s)
			allowNullAndZero(s)
		}
	}

	for name := range defs {
		if unicode.IsUpper(rune(name[0])) { // the others describe workflows, which have their own parser
			allowNullAndZero(subschema(defs, name))
			subschema(defs, name)["additionalProperties"] = false // even if responses share the schema
		}
	}

	defs["CatchUpConfig"] = object{"anyOf": []any{defs["CatchUpConfig"], object{"enum": policies}}}
	defs["UniquePolicy"] = object{"anyOf": []any{defs["UniquePolicy"], object{"const": true}}}
	return json.Marshal(root)
}

// subschema returns the object at a path in v, or nil.
func subschema(v any, path ...string) object {
	s, _ := v.(object)
	for _, key := range path {
		s, _ = s[key].(object)
	}
	return s
}

// allowUnquotedText allows any scalar in the properties that yamldoc.StringifyJobFields converts.
func allowUnquotedText(s object) {
	for name, property := range subschema(s, "properties") {
		sample := &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{stringNode(name), {Kind: yaml.ScalarNode, Tag: "!!int"}}}
		if yamldoc.StringifyJobFields(sample).Content[1].Tag != "!!str" {
			continue
		}
		for _, value := range []object{subschema(property), subschema(property, "items"), subschema(property, "additionalProperties")} {
			if value["type"] == "string" {
				value["type"] = scalarTypes
			}
		}
	}
}

// allowNullAndZero allows null for optional properties, and "0" without a unit for durations.
func allowNullAndZero(schema object) {
	if pattern := (rest.DurationSchema{}).Schema(nil).Pattern; schema["pattern"] == pattern {
		schema["pattern"] = "^0$|" + pattern
	}

	if items := subschema(schema, "items"); items != nil {
		allowNullAndZero(items)
	}
	alternatives, _ := schema["oneOf"].([]any)
	for _, a := range alternatives {
		allowNullAndZero(subschema(a))
	}

	required, _ := schema["required"].([]any)
	required = append([]any{"kind", "name", "namespace"}, required...)
	properties := subschema(schema, "properties")
	for name, property := range properties {
		allowNullAndZero(subschema(property))
		if !slices.Contains(required, any(name)) {
			properties[name] = nullable(subschema(property))
		}
	}
}

// nullable returns a schema that also accepts null. It may modify schema.
func nullable(schema object) object {
	switch t := schema["type"].(type) {
	case string:
		schema["type"] = []any{t, "null"}
	case []any:
		if !slices.Contains(t, "null") {
			schema["type"] = append(slices.Clone(t), "null")
		}
	default:
		return object{"anyOf": []any{schema, object{"type": "null"}}}
	}

	if values, ok := schema["enum"].([]any); ok {
		schema["enum"] = append(slices.Clone(values), nil)
	}
	return schema
}
