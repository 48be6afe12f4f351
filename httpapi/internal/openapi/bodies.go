package openapi

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func buildRequestBody(reg huma.Registry, rt *rest.Route) *huma.RequestBody {
	schema := reg.Schema(rt.RequestBodyType, true, "")
	normalize(schema)

	body := &huma.RequestBody{Required: !rt.BodyOptional, Content: map[string]*huma.MediaType{}}
	for _, media := range rt.RequestMediaTypes {
		switch {
		case media == rest.MediaJSON, media == rest.MediaMergePatch:
			body.Content[media] = &huma.MediaType{Schema: schema}
		case media == rest.MediaNDJSON && schema.Items != nil:
			// With the schema of a line, a generated client could send a single item as JSON.
			body.Content[media] = opaqueContent(media, "One item of the JSON array per line.")
		default:
			body.Content[media] = opaqueContent(media, schema.Description)
		}
	}
	return body
}

// buildResponse describes a successful response. If it has a JSON type, its other formats appear
// only in the description. Generators return the union of all listed formats, and no field of such a
// union is accessible.
func buildResponse(reg huma.Registry, spec rest.ResponseSpec) *huma.Response {
	response := &huma.Response{Description: spec.Doc, Content: map[string]*huma.MediaType{}}
	if spec.JSONBodyType == nil {
		for media, doc := range spec.DocsByMediaType {
			response.Content[media] = opaqueContent(media, doc)
		}
		return response
	}

	response.Content[rest.MediaJSON] = &huma.MediaType{Schema: responseSchema(reg, spec.JSONBodyType)}
	for _, media := range slices.Sorted(maps.Keys(spec.DocsByMediaType)) {
		response.Description += fmt.Sprintf(" With `Accept: %s`: %s", media, spec.DocsByMediaType[media])
	}
	return response
}

func responseSchema(reg huma.Registry, t reflect.Type) *huma.Schema {
	s := reg.Schema(t, true, "")
	components(reg.Map()).allowNewFields(s)
	return s
}

// opaqueContent describes a body whose structure the document does not specify.
func opaqueContent(media, description string) *huma.MediaType {
	s := &huma.Schema{Type: huma.TypeString, Description: description}
	switch media {
	case rest.MediaJSON:
		s.Type = "" // any JSON value, such as a payload
	case rest.MediaBinary:
		s.Format = "binary"
	}
	return &huma.MediaType{Schema: s}
}

func responseHeaders(rt *rest.Route) map[string]*huma.Header {
	if rt.Tag == "node" {
		return nil
	}

	headers := map[string]*huma.Header{
		"Orrery-Index": {
			Description: "The response reflects all writes up to at least this log index.",
			Schema:      &huma.Schema{Type: huma.TypeInteger, Format: "int64"},
		},
	}

	add := func(applies bool, name, schemaType, description string) {
		if applies {
			headers[name] = &huma.Header{Description: description, Schema: &huma.Schema{Type: schemaType}}
		}
	}
	add(rt.Cacheable, "ETag", huma.TypeString, "The value to send in a conditional request.")
	add(rt.IsRead(), rest.StaleHeader, huma.TypeBoolean, "true if the response may omit acknowledged writes.")
	add(rt.NamesLeader(), rest.LeaderHeader, huma.TypeString, "The leader's URL, if the node is a follower.")
	add(rt.HasParam(rest.RequestIDHeader), rest.ReplayedRequestHeader, huma.TypeBoolean,
		"true if this is the stored result of an earlier request with the same Orrery-Request-Id. The request was not applied again.")
	return headers
}
