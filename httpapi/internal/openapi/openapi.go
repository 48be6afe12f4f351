package openapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// Build returns the OpenAPI 3.1 document for resources, as JSON.
func Build(version string, resources []rest.Resource) ([]byte, error) {
	reg := newSchemaRegistry(resources)
	doc := &huma.OpenAPI{
		OpenAPI: "3.1.0",
		Info: &huma.Info{
			Title:   "Orrery",
			Version: version,
			Description: "The Orrery API submits and manages durable jobs that run on agents. " +
				"Errors are returned as application/problem+json (RFC 9457). Requests with unknown fields are rejected.",
			License: &huma.License{Name: "MIT", Identifier: "MIT"},
		},
		Components: &huma.Components{
			SecuritySchemes: map[string]*huma.SecurityScheme{
				"token": {
					Type:   "http",
					Scheme: "bearer",
					Description: "A token from the node's token file. Remote clients must send it over TLS. " +
						"A node without tokens accepts requests only from its own machine.",
				},
			},
		},
		// A relative URL refers to the node that served the document.
		Servers:  []*huma.Server{{URL: "/"}},
		Security: []map[string][]string{{"token": {}}, {}}, // the empty alternative makes the token optional
	}

	var patches []*huma.Schema
	for _, res := range resources {
		doc.Tags = append(doc.Tags, &huma.Tag{Name: res.Tag, Description: res.Doc})
		for i := range res.Routes {
			op := buildOperation(reg, &res.Routes[i])
			doc.AddOperation(op)
			if res.Routes[i].MergePatch {
				patches = append(patches, op.RequestBody.Content[rest.MediaJSON].Schema)
			}
		}
	}

	schemas := components(reg.Map())
	describeFields(reg)
	// A stored job type holds its schema as raw JSON, which has no documented type. Give it the type that it has
	// in a request, so that a generated client can PUT back what it fetched.
	schemas["JobType"].Properties["schema"].OneOf = schemas["JobTypeDefinition"].Properties["schema"].OneOf
	for _, body := range patches {
		*body = *schemas.mergePatch(body)
	}
	for _, s := range schemas {
		normalize(s)
	}
	return encodeDocument(doc, schemas)
}

func encodeDocument(doc *huma.OpenAPI, schemas components) ([]byte, error) {
	var buf bytes.Buffer
	buf.Grow(1 << 20) // about the size of the document
	err := writeIndented(&buf, "", incrementalJSONObject{
		"openapi":    doc.OpenAPI,
		"info":       doc.Info,
		"servers":    doc.Servers,
		"security":   doc.Security,
		"tags":       doc.Tags,
		"paths":      objectOf(doc.Paths),
		"components": incrementalJSONObject{"schemas": objectOf(schemas), "securitySchemes": doc.Components.SecuritySchemes},
	})
	if err != nil {
		return nil, fmt.Errorf("encode the OpenAPI document: %w", err)
	}
	return append(buf.Bytes(), '\n'), nil
}

// An incrementalJSONObject is a JSON object that writeIndented encodes one member at a time, to save memory. If
// the whole document were encoded in one call, each level of nesting would keep its own copy in
// memory.
type incrementalJSONObject map[string]any

func objectOf[T any](m map[string]T) incrementalJSONObject {
	o := make(incrementalJSONObject, len(m))
	for name, v := range m {
		o[name] = v
	}
	return o
}

// writeIndented writes the same text as json.MarshalIndent(value, prefix, " ").
func writeIndented(buf *bytes.Buffer, prefix string, value any) error {
	object, ok := value.(incrementalJSONObject)
	if !ok || len(object) == 0 {
		memory.CollectSmallHeap()
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		return json.Indent(buf, text, prefix, " ")
	}

	separator := "{"
	for _, name := range slices.Sorted(maps.Keys(object)) {
		fmt.Fprintf(buf, "%s\n%s %q: ", separator, prefix, name)
		if err := writeIndented(buf, prefix+" ", object[name]); err != nil {
			return err
		}
		separator = ","
	}
	fmt.Fprintf(buf, "\n%s}", prefix)
	return nil
}

// buildOperation returns the OpenAPI operation for a route, and adds the schemas of its bodies to reg.
func buildOperation(reg huma.Registry, route *rest.Route) *huma.Operation {
	op := &huma.Operation{
		Method:      route.Method,
		Path:        route.Path,
		OperationID: route.OperationID,
		Summary:     route.Summary,
		Description: route.Description,
		Tags:        []string{route.Tag},
		Responses:   map[string]*huma.Response{},
		Extensions:  map[string]any{},
	}

	if route.CurlExample != "" {
		op.Extensions["x-curl"] = route.CurlExample
	}
	op.Extensions["x-permission"] = route.Permission.String()
	if route.Permission == access.Public {
		op.Security = []map[string][]string{{}}
	}

	for _, name := range route.PathParamNames() {
		s := &huma.Schema{Type: huma.TypeString}
		if route.IsNumericID(name) {
			s = idSchema()
		}
		op.Parameters = append(op.Parameters, &huma.Param{Name: name, In: "path", Required: true, Schema: s})
	}
	for _, p := range route.Params {
		op.Parameters = append(op.Parameters, buildParameter(&p))
	}

	if route.RequestBodyType != nil {
		op.RequestBody = buildRequestBody(reg, route)
	}
	for _, resp := range route.SuccessResponses {
		r := buildResponse(reg, resp)
		r.Headers = responseHeaders(route)
		op.Responses[strconv.Itoa(resp.Status)] = r
	}

	addErrorResponses(reg, op, route)
	return op
}

func addErrorResponses(reg huma.Registry, op *huma.Operation, route *rest.Route) {
	problem := responseSchema(reg, reflect.TypeFor[api.Problem]())
	addErrorResponse := func(key, text string) {
		op.Responses[key] = &huma.Response{
			Description: text,
			Content:     map[string]*huma.MediaType{"application/problem+json": {Schema: problem}},
		}
	}
	addErrorResponse("default", "An error occurred.")
	for _, status := range allErrorStatuses(route) {
		addErrorResponse(strconv.Itoa(status), cmp.Or(errorDescriptions[status], http.StatusText(status)))
	}
}

// allErrorStatuses returns the error statuses of a route. It combines rt.ErrorStatuses with the
// statuses that follow from the route's other properties, such as its permission and parameters.
func allErrorStatuses(rt *rest.Route) []int {
	result := append([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusTooManyRequests}, rt.ErrorStatuses...)
	add := func(applies bool, statuses ...int) {
		if applies {
			result = append(result, statuses...)
		}
	}

	needsToken := rt.Permission != access.Public
	hasResponseBody := rt.SuccessResponses[0].JSONBodyType != nil || len(rt.SuccessResponses[0].DocsByMediaType) > 0
	add(needsToken, http.StatusUnauthorized)
	add(rt.Namespaced || len(rt.PathParamNames()) > 0, http.StatusNotFound)
	add(needsToken && hasResponseBody, http.StatusNotAcceptable)
	add(rt.Method != http.MethodGet, http.StatusConflict)
	add(rt.HasParam("If-Match"), http.StatusPreconditionFailed)
	add(rt.RequestBodyType != nil, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType)
	add(rt.HasParam(rest.RequestIDHeader), http.StatusUnprocessableEntity, http.StatusGatewayTimeout)
	add(!rt.ServedWithoutCluster || rt.IsRead(), http.StatusServiceUnavailable)
	return result
}

// errorDescriptions documents the error statuses.
var errorDescriptions = map[int]string{
	http.StatusBadRequest:            "The request is invalid. The errors field lists any validation errors.",
	http.StatusUnauthorized:          "The token is missing or invalid.",
	http.StatusForbidden:             "The token lacks the required permission, the request is cross-origin, or the Host header is not allowed.",
	http.StatusNotFound:              "The resource was not found.",
	http.StatusNotAcceptable:         "The response is not available in any media type that the Accept header allows.",
	http.StatusConflict:              "The request conflicts with the current state of the resource.",
	http.StatusPreconditionFailed:    "The If-Match or If-None-Match precondition failed.",
	http.StatusRequestEntityTooLarge: "The request body or one of its fields is too large.",
	http.StatusUnsupportedMediaType:  "The Content-Type or Content-Encoding of the request is not supported.",
	http.StatusUnprocessableEntity:   "The request ID or idempotency key was already used for a different request.",
	http.StatusUpgradeRequired:       "The request is not a WebSocket upgrade.",
	http.StatusTooManyRequests:       "The node or cluster is overloaded. Retry after the number of seconds in the Retry-After header.",
	http.StatusServiceUnavailable: "The node is temporarily unavailable, for example because there is no leader, or the node is lagging or out of capacity. " +
		"Retry after the number of seconds in the Retry-After header.",
	http.StatusGatewayTimeout: "The request may or may not have been applied. Retry it with the same request ID or idempotency key.",
}

func buildParameter(p *rest.Param) *huma.Param {
	param := &huma.Param{
		Name:        p.Name,
		In:          cmp.Or(p.In, "query"),
		Description: p.Doc,
		Example:     p.Example,
		Required:    p.Required,
	}

	schema := &huma.Schema{Type: huma.TypeString, Default: p.DefaultValue}
	switch p.Kind {
	case "integer":
		schema.Type = huma.TypeInteger
		schema.Format = "int64"
	case "boolean":
		schema.Type = huma.TypeBoolean
		if !p.NoDefault {
			schema.Default = cmp.Or(schema.Default, any(false))
		}
	case "list":
		schema.Type = huma.TypeArray
		schema.Items = &huma.Schema{Type: huma.TypeString}
		if p.NumericIDs {
			schema.Items = idSchema()
		}
		param.Style = "form"
		param.Explode = new(false)
		if p.Example != nil {
			param.Example = strings.Split(fmt.Sprint(p.Example), ",")
		}
	}

	if prefix, ok := strings.CutSuffix(p.Name, ".*"); ok {
		// Document a parameter such as meta.* as an object. Clients send each field of the object
		// as a separate parameter, either meta[env]=prod or meta.env=prod.
		param.Name = prefix
		param.Style = "deepObject"
		param.Explode = new(true)
		schema = rest.LabelsSchema{}.Schema(nil)
	}

	for _, v := range p.Enum {
		if schema.Items != nil {
			schema.Items.Enum = append(schema.Items.Enum, v)
		} else {
			schema.Enum = append(schema.Enum, v)
		}
	}
	param.Schema = schema
	return param
}

func idSchema() *huma.Schema {
	return &huma.Schema{Type: huma.TypeInteger, Format: "int64", Minimum: new(float64(1))}
}
