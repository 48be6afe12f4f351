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
		Security: []map[string][]string{{"token": {}}, {}},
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
	// The stored schema is raw JSON in Go. It needs the request's type, so that a client can PUT it back.
	schemas["JobType"].Properties["schema"].OneOf = schemas["JobTypeDefinition"].Properties["schema"].OneOf
	for _, body := range patches {
		*body = *schemas.mergePatch(body)
	}
	for _, s := range schemas {
		normalize(s)
	}
	var b bytes.Buffer
	b.Grow(1 << 20) // about the size of the document
	err := writeIndented(&b, "", incrementalJSONObject{
		"openapi": doc.OpenAPI, "info": doc.Info, "servers": doc.Servers, "security": doc.Security, "tags": doc.Tags,
		"paths":      objectOf(doc.Paths),
		"components": incrementalJSONObject{"schemas": objectOf(schemas), "securitySchemes": doc.Components.SecuritySchemes},
	})
	if err != nil {
		return nil, fmt.Errorf("encode the OpenAPI document: %w", err)
	}
	return append(b.Bytes(), '\n'), nil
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

// writeIndented writes the same text as json.MarshalIndent(v, prefix, " ").
func writeIndented(b *bytes.Buffer, prefix string, v any) error {
	o, ok := v.(incrementalJSONObject)
	if !ok || len(o) == 0 {
		memory.CollectSmallHeap()
		text, err := json.Marshal(v)
		if err != nil {
			return err
		}
		return json.Indent(b, text, prefix, " ")
	}
	separator := "{"
	for _, name := range slices.Sorted(maps.Keys(o)) {
		fmt.Fprintf(b, "%s\n%s %q: ", separator, prefix, name)
		if err := writeIndented(b, prefix+" ", o[name]); err != nil {
			return err
		}
		separator = ","
	}
	fmt.Fprintf(b, "\n%s}", prefix)
	return nil
}

// buildOperation returns the OpenAPI operation for a route, and adds the schemas of its bodies to reg.
func buildOperation(reg huma.Registry, rt *rest.Route) *huma.Operation {
	op := &huma.Operation{
		Method:      rt.Method,
		Path:        rt.Path,
		OperationID: rt.OperationID,
		Summary:     rt.Summary,
		Description: rt.Description,
		Tags:        []string{rt.Tag},
		Responses:   map[string]*huma.Response{},
		Extensions:  map[string]any{},
	}
	if rt.CurlExample != "" {
		op.Extensions["x-curl"] = rt.CurlExample
	}
	op.Extensions["x-permission"] = rt.Permission.String()
	if rt.Permission == access.Public {
		op.Security = []map[string][]string{{}}
	}
	for _, name := range rt.PathParamNames() {
		s := &huma.Schema{Type: huma.TypeString}
		if rt.IsNumericID(name) {
			s = idSchema()
		}
		op.Parameters = append(op.Parameters, &huma.Param{Name: name, In: "path", Required: true, Schema: s})
	}
	for _, p := range rt.Params {
		op.Parameters = append(op.Parameters, buildParameter(&p))
	}
	if rt.RequestBodyType != nil {
		op.RequestBody = buildRequestBody(reg, rt)
	}
	for _, resp := range rt.SuccessResponses {
		r := buildResponse(reg, resp)
		r.Headers = responseHeaders(rt)
		op.Responses[strconv.Itoa(resp.Status)] = r
	}
	problem := responseSchema(reg, reflect.TypeFor[api.Problem]())
	addErrorResponse := func(key, text string) {
		op.Responses[key] = &huma.Response{
			Description: text,
			Content:     map[string]*huma.MediaType{"application/problem+json": {Schema: problem}},
		}
	}
	addErrorResponse("default", "An error occurred.")
	for _, status := range allErrorStatuses(rt) {
		addErrorResponse(strconv.Itoa(status), cmp.Or(errorDescriptions[status], http.StatusText(status)))
	}
	return op
}

// allErrorStatuses returns the error statuses of a route. It combines rt.ErrorStatuses with the
// statuses that follow from the route's other properties, such as its permission and parameters.
func allErrorStatuses(rt *rest.Route) []int {
	all := append([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusTooManyRequests}, rt.ErrorStatuses...)
	add := func(applies bool, statuses ...int) {
		if applies {
			all = append(all, statuses...)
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
	add(!rt.ServedWithoutCluster, http.StatusServiceUnavailable)
	return all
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
	d := &huma.Param{
		Name:        p.Name,
		In:          cmp.Or(p.In, "query"),
		Description: p.Doc,
		Example:     p.Example,
		Required:    p.Required,
	}
	s := &huma.Schema{Type: huma.TypeString, Default: p.DefaultValue}
	switch p.Kind {
	case "integer":
		s.Type = huma.TypeInteger
		s.Format = "int64"
	case "boolean":
		s.Type = huma.TypeBoolean
		if !p.NoDefault {
			s.Default = cmp.Or(s.Default, any(false))
		}
	case "list":
		s.Type = huma.TypeArray
		s.Items = &huma.Schema{Type: huma.TypeString}
		if p.NumericIDs {
			s.Items = idSchema()
		}
		d.Style = "form"
		d.Explode = new(false)
		if p.Example != nil {
			d.Example = strings.Split(fmt.Sprint(p.Example), ",")
		}
	}
	if prefix, ok := strings.CutSuffix(p.Name, ".*"); ok {
		// Document a parameter such as meta.* as an object. Clients send each field of the object
		// as a separate parameter, either meta[env]=prod or meta.env=prod.
		d.Name = prefix
		d.Style = "deepObject"
		d.Explode = new(true)
		s = rest.LabelsSchema{}.Schema(nil)
	}
	for _, v := range p.Enum {
		if s.Items != nil {
			s.Items.Enum = append(s.Items.Enum, v)
		} else {
			s.Enum = append(s.Enum, v)
		}
	}
	d.Schema = s
	return d
}

func idSchema() *huma.Schema {
	return &huma.Schema{Type: huma.TypeInteger, Format: "int64", Minimum: new(float64(1))}
}
