package applyapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

func (h *Handler) getSchema(*rest.Exchange) (api.JSONObject, error) { return h.schema() }

type object = map[string]any

const defsPrefix = "#/$defs/"

// objectSchema holds the keywords that are copied from the schema of a request body.
type objectSchema struct {
	Ref        string   `json:"$ref"`
	Properties object   `json:"properties"`
	Required   []string `json:"required"`
	Defs       object   `json:"$defs"`
}

type openAPI struct {
	Paths map[string]map[string]struct {
		OperationID string `json:"operationId"`
		RequestBody struct {
			Content map[string]struct {
				Schema json.RawMessage `json:"schema"`
			} `json:"content"`
		} `json:"requestBody"`
	} `json:"paths"`
	Components struct {
		Schemas map[string]json.RawMessage `json:"schemas"`
	} `json:"components"`
}

// bodySchema returns the schema of an operation's request body, or an empty schema for an empty ID.
func (o *openAPI) bodySchema(operationID string) json.RawMessage {
	for _, operations := range o.Paths {
		for _, op := range operations {
			if op.OperationID == operationID {
				return op.RequestBody.Content[rest.MediaJSON].Schema
			}
		}
	}
	return json.RawMessage("{}")
}

var schemaRef = regexp.MustCompile(`#/\$defs/(\w+)`)

// copyReferenced adds to defs every component that schema refers to, directly or indirectly.
func (o *openAPI) copyReferenced(defs object, schema []byte) {
	for _, match := range schemaRef.FindAllStringSubmatch(string(schema), -1) {
		if component := o.Components.Schemas[match[1]]; component != nil && defs[match[1]] == nil {
			defs[match[1]] = component
			o.copyReferenced(defs, component)
		}
	}
}

// kindSchema returns the schema for documents of one kind, and adds the definitions that it needs to defs.
func (o *openAPI) kindSchema(k kind, defs object) (object, error) {
	body, fields := o.bodySchema(kinds[k].put), objectSchema{Properties: object{}}
	if k == kindWorkflow {
		body = json.RawMessage(workflow.Schema())
	}
	err := json.Unmarshal(body, &fields)
	// If the body only refers to a component, use that component's schema.
	if name, ok := strings.CutPrefix(fields.Ref, defsPrefix); ok {
		body = o.Components.Schemas[name]
		err = json.Unmarshal(body, &fields)
	}

	maps.Copy(defs, fields.Defs)
	o.copyReferenced(defs, body)
	for _, part := range kinds[k].parts {
		fields.Properties[part.field] = o.bodySchema(part.operationID)
		o.copyReferenced(defs, o.bodySchema(part.operationID))
	}

	fields.Properties["kind"] = object{"const": k.String()}
	fields.Properties["name"] = object{"type": scalarTypes, "description": "The resource's name."}
	if k.isNamespaced() {
		fields.Properties["namespace"] = object{"type": scalarTypes, "description": "Defaults to the namespace in which the files are applied."}
	}

	schema := object{"properties": fields.Properties, "additionalProperties": false}
	switch k {
	case kindSettings:
		for _, setting := range model.AllSettings() {
			if property, ok := fields.Properties[setting.Name].(object); ok && setting.Unit != job.UnitDuration {
				property["type"] = []string{"string", "integer", "null"}
			}
		}
	case kindWorkflow:
		// A workflow is either an ordinary workflow file or a document with a kind and a name.
		schema["anyOf"] = []object{{"required": fields.Required}, {"required": []string{"kind", "name", "steps"}}}
	default:
		schema["required"] = append(fields.Required, "name")
	}
	return schema, err
}

// buildSchema returns the JSON Schema of a document in a resource file.
func buildSchema(openAPIDocument func() ([]byte, error)) ([]byte, error) {
	text, err := openAPIDocument()
	if err != nil {
		return nil, err
	}
	var spec openAPI
	if err := json.Unmarshal(bytes.ReplaceAll(text, []byte("#/components/schemas/"), []byte(defsPrefix)), &spec); err != nil {
		return nil, fmt.Errorf("decode the OpenAPI document: %w", err)
	}

	var cases []object
	defs := object{}
	for k := range kind(len(kinds)) {
		schema, err := spec.kindSchema(k, defs)
		if err != nil {
			return nil, fmt.Errorf("decode the schema of the kind %s: %w", k, err)
		}
		condition := object{"properties": object{"kind": object{"const": k.String()}}}
		// An ordinary workflow file has no kind. Without "required", the condition also holds for a
		// document that omits the kind, so the workflow schema applies to such a document.
		if k != kindWorkflow {
			condition["required"] = []string{"kind"}
		}
		cases = append(cases, object{"if": condition, "then": schema})
	}

	text, err = json.Marshal(object{
		"$schema":    "https://json-schema.org/draft/2020-12/schema",
		"title":      "Orrery resource",
		"type":       "object",
		"properties": object{"kind": object{"enum": kindNames()}},
		"allOf":      cases,
		"$defs":      defs,
	})
	if err != nil {
		return nil, err
	}
	return addShorthands(text)
}
