package workflow

import (
	_ "embed"
	"encoding/json"
	"maps"
	"sync"
)

//go:embed schema.json
var schemaSource []byte

// Schema returns the JSON Schema of workflow definitions, for use in editors. Parse rejects some
// definitions that the schema allows. The caller must not modify the result.
//
// The source file, schema.json, defines the job fields once and includes them with $ref. Schema
// replaces each of these references with a copy of the fields. The references would require the
// keyword unevaluatedProperties, which some editors do not support.
var Schema = sync.OnceValue(func() []byte {
	var root map[string]any
	if err := json.Unmarshal(schemaSource, &root); err != nil {
		panic(err) // TestSchema verifies that the embedded schema is valid
	}

	object := func(path ...string) map[string]any {
		o := root
		for _, name := range path {
			o, _ = o[name].(map[string]any)
		}
		return o
	}

	usersOfJobFields := []map[string]any{
		object("properties", "defaults"), object("$defs", "step"), object("$defs", "step", "properties", "compensate"),
	}
	for _, definition := range usersOfJobFields {
		own, _ := definition["properties"].(map[string]any)
		properties := maps.Clone(object("$defs", "job", "properties"))
		maps.Copy(properties, own)
		definition["properties"] = properties
		definition["additionalProperties"] = false
		delete(definition, "$ref")
		delete(definition, "unevaluatedProperties")
	}
	delete(object("$defs"), "job")

	text, err := json.Marshal(root)
	if err != nil {
		panic(err)
	}
	return text
})
