package featuretest

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// freeFormOperations send or return JSON whose structure the user or another specification defines.
var freeFormOperations = []string{
	"callAgent", "callAgents", "getJobCheckpoint", "getJobPayload", "getJobResult", "getResourceSchema",
	"getWorkflowSchema", "openapi", "patchDesired", "patchReported", "patchTwins", "putDesired", "putReported",
	"receiveWebhook", "sendMessage", "signalJob", "signalRun", "validateWorkflow",
}

// TestOpenAPISuitsGenerators rejects valid constructs from which generators derive unusable types.
// sdk/node/test/openapi tests an actual generated client.
func TestOpenAPISuitsGenerators(t *testing.T) {
	t.Parallel()
	text, err := sharedOpenAPIDocument()
	if err != nil {
		t.Fatal(err)
	}
	var doc openAPIDocument
	var raw any
	for _, target := range []any{&doc, &raw} {
		if err := json.Unmarshal(text, target); err != nil {
			t.Fatal(err)
		}
	}
	c := typeChecker{t, lookupJSONPath(raw, "components", "schemas")}
	for route, item := range doc.Paths {
		for method, op := range item {
			c.checkResponses(&op)
			c.checkRequestBody(method, &op)
			collection, _, _ := strings.Cut(route, "/{id}")
			resource := doc.Paths[collection+"/{id}"]["get"].Responses["200"].Content[rest.MediaJSON].Schema
			c.checkParameters(&op, lookupJSONPath(c.resolve(resource), "properties", "id")["type"])
		}
	}
}

type typeChecker struct {
	*testing.T
	schemas map[string]any
}

func (c typeChecker) resolve(s map[string]any) map[string]any {
	if ref, ok := s["$ref"].(string); ok {
		return lookupJSONPath(c.schemas, path.Base(ref))
	}
	return s
}

// walk visits root and every schema that it contains or refers to.
func (c typeChecker) walk(at string, root map[string]any, visit func(at string, s map[string]any)) {
	seen := map[string]bool{}
	var descend func(at string, v any)
	descend = func(at string, v any) {
		s, ok := v.(map[string]any)
		if !ok {
			return
		}
		visit(at, s)
		if ref, ok := s["$ref"].(string); ok && !seen[ref] {
			seen[ref] = true
			descend(at, c.resolve(s))
		}
		for name, field := range lookupJSONPath(s, "properties") {
			descend(at+"."+name, field)
		}
		oneOf, _ := s["oneOf"].([]any)
		for _, alternative := range oneOf {
			descend(at, alternative)
		}
		descend(at+"[]", s["items"])
		descend(at+".*", s["additionalProperties"])
	}
	descend(at, root)
}

func (c typeChecker) checkJSONBody(op *openAPIOperation, body map[string]any) {
	hasFields := false
	c.walk(op.OperationID, body, func(at string, s map[string]any) {
		hasFields = hasFields || s["properties"] != nil
		if s["type"] == "object" && s["properties"] == nil && s["additionalProperties"] == nil {
			c.Errorf("%s: an object without properties or additionalProperties accepts no field", at)
		}
		if s["anyOf"] != nil {
			c.Errorf("%s: OpenAPI Generator can turn anyOf into Java code that does not compile", at)
		}
		if s["default"] != nil {
			c.Errorf("%s: a default makes the field required", at)
		}
	})
	if !hasFields && !slices.Contains(freeFormOperations, op.OperationID) {
		c.Errorf("%s: a JSON body has no fields", op.OperationID)
	}
}

func (c typeChecker) checkRequestBody(method string, op *openAPIOperation) {
	if op.RequestBody == nil || op.RequestBody.Content[rest.MediaJSON].Schema == nil {
		return
	}
	body := op.RequestBody.Content[rest.MediaJSON].Schema
	c.checkJSONBody(op, body)
	c.walk(op.OperationID, body, func(at string, s map[string]any) {
		if method == "patch" && s["required"] != nil && !strings.Contains(at, "[]") {
			c.Errorf("%s: a patch requires %v", at, s["required"])
		}
	})
}

func (c typeChecker) checkResponses(op *openAPIOperation) {
	types := map[string]bool{}
	hasNamedType := false
	for status, response := range op.Responses {
		if status[0] != '2' {
			continue
		}
		for _, content := range response.Content {
			types[fmt.Sprint(content.Schema)] = true
		}
		body := response.Content[rest.MediaJSON].Schema
		if body == nil {
			continue
		}
		hasNamedType = hasNamedType || body["$ref"] != nil
		c.checkJSONBody(op, body)
		c.walk(op.OperationID, body, func(at string, s map[string]any) {
			if s["additionalProperties"] == false {
				c.Errorf("%s: a client would reject a field that a later version adds", at)
			}
		})
	}
	if hasNamedType && len(types) > 1 {
		c.Errorf("%s returns a union of %q", op.OperationID, slices.Sorted(maps.Keys(types)))
	}
}

// checkParameters takes the type of the id field of the resource in the path, or nil.
func (c typeChecker) checkParameters(op *openAPIOperation, idType any) {
	for _, p := range op.Parameters {
		if p.In == "path" && p.Name == "id" && idType != nil && p.Schema["type"] != idType {
			c.Errorf("%s: the ID is of type %s in the path, but %s in the resource", op.OperationID, p.Schema["type"], idType)
		}
	}
}
