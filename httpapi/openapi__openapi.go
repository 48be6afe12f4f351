package httpapi

import (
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
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// buildOpenAPI makes the document (OpenAPI 3.1, JSON) of all resources.
func buildOpenAPI(version string, resources []resource) ([]byte, error) {
	reg := newSchemaRegistry(resources)
	doc := &huma.OpenAPI{
		OpenAPI: "3.1.0",
		Info: &huma.Info{
			Title:       "Orrery",
			Version:     version,
			Description: "Durable jobs on a mesh of agents. Every answer that is not a success is application/problem+json (RFC 9457). Fields that are not known are refused.",
			License:     &huma.License{Name: "MIT", Identifier: "MIT"},
		},
		Components: &huma.Components{
			SecuritySchemes: map[string]*huma.SecurityScheme{
				"token": {Type: "http", Scheme: "bearer", Description: "One of the tokens in the node's token file. A node without one takes requests from its own machine only. From elsewhere the token comes over TLS."},
			},
		},
		// The node that gave the document.
		Servers:  []*huma.Server{{URL: "/"}},
		Security: []map[string][]string{{"token": {}}, {}},
	}
	requests := map[string]bool{}
	docs := problemDocs()
	for _, res := range resources {
		doc.Tags = append(doc.Tags, &huma.Tag{Name: res.tag, Description: res.doc})
		maps.Copy(docs, res.fieldDocs)
		for i := range res.routes {
			doc.AddOperation(buildOperation(reg, &res.routes[i], requests))
		}
	}
	schemas := reg.Map()
	doc.Components.Schemas = reg
	annotateSchemas(schemas, requests, docs)
	b, err := json.MarshalIndent(doc, "", " ")
	if err != nil {
		return nil, fmt.Errorf("make the OpenAPI document: %w", err)
	}
	return append(b, '\n'), nil
}

// buildOperation makes the documentation of a route. The names of schemas that stand in
// requests are added to requests.
func buildOperation(reg huma.Registry, rt *route, requests map[string]bool) *huma.Operation {
	op := &huma.Operation{
		Method: rt.method, Path: rt.path, OperationID: rt.operationID,
		Summary: rt.summary, Description: rt.doc, Tags: []string{rt.tag},
		Responses:  map[string]*huma.Response{},
		Extensions: map[string]any{},
	}
	if rt.curl != "" {
		op.Extensions["x-curl"] = rt.curl
	}
	op.Extensions["x-permission"] = rt.permission.String()
	if rt.permission == access.Public {
		op.Security = []map[string][]string{{}}
	}
	for _, name := range rt.pathParams() {
		s := &huma.Schema{Type: huma.TypeString}
		if name == "id" && (strings.HasPrefix(rt.path, "/v1/jobs/") || strings.HasPrefix(rt.path, "/v1/batches/")) {
			s = &huma.Schema{Type: huma.TypeInteger, Format: "int64", Minimum: new(float64(1))}
		}
		op.Parameters = append(op.Parameters, &huma.Param{Name: name, In: "path", Required: true, Schema: s})
	}
	for _, p := range rt.params {
		op.Parameters = append(op.Parameters, buildParameter(&p))
	}
	if rt.body != nil {
		media := rt.bodyTypes
		if len(media) == 0 {
			media = []string{mediaJSON}
		}
		before := schemaNames(reg.Map())
		s := reg.Schema(rt.body, true, rt.operationID+"Request")
		for name := range reg.Map() {
			if !before[name] {
				requests[name] = true
			}
		}
		op.RequestBody = &huma.RequestBody{Required: !rt.bodyOptional, Content: map[string]*huma.MediaType{}}
		for _, m := range media {
			one := s
			if m == mediaNDJSON && s.Items != nil {
				one = s.Items // one job on each line
			}
			op.RequestBody.Content[m] = &huma.MediaType{Schema: one}
		}
	}
	repeatable := slices.ContainsFunc(rt.params, func(p param) bool { return p.name == requestIDHeader })
	for _, ans := range rt.responses {
		r := &huma.Response{Description: ans.doc}
		if rt.tag != "node" {
			r.Headers = map[string]*huma.Header{"Orrery-Index": {Description: "A log index that the answer includes.", Schema: &huma.Schema{Type: huma.TypeInteger, Format: "int64"}}}
		}
		if repeatable {
			r.Headers[repeatedHeader] = &huma.Header{Description: "true when the request was recorded before with this Orrery-Request-Id: nothing happened now.", Schema: &huma.Schema{Type: huma.TypeBoolean}}
		}
		if ans.body != nil || len(ans.media) > 0 {
			r.Content = map[string]*huma.MediaType{}
		}
		if ans.body != nil {
			r.Content[mediaJSON] = &huma.MediaType{Schema: reg.Schema(ans.body, true, rt.operationID+"Answer")}
		}
		for m, what := range ans.media {
			s := &huma.Schema{Type: huma.TypeString, Description: what}
			if m == mediaJSON {
				s.Type = "" // any JSON value, such as a payload
			}
			r.Content[m] = &huma.MediaType{Schema: s}
		}
		op.Responses[strconv.Itoa(ans.status)] = r
	}
	problem := reg.Schema(reflect.TypeFor[api.Problem](), true, "Problem")
	refuse := func(key, text string) {
		op.Responses[key] = &huma.Response{
			Description: text,
			Content:     map[string]*huma.MediaType{"application/problem+json": {Schema: problem}},
		}
	}
	refuse("default", "What went wrong.")
	for _, status := range allErrorStatuses(rt) {
		refuse(strconv.Itoa(status), errorDescription(status))
	}
	return op
}

// allErrorStatuses are the statuses of the problems that a route may answer with: its own, and
// those that follow from what it takes.
func allErrorStatuses(rt *route) []int {
	all := append([]int{http.StatusBadRequest, http.StatusForbidden}, rt.errorStatuses...)
	if rt.permission != access.Public {
		all = append(all, http.StatusUnauthorized)
	}
	if !rt.servedWithoutCluster {
		all = append(all, http.StatusServiceUnavailable)
	}
	if slices.ContainsFunc(rt.params, func(p param) bool { return p.name == requestIDHeader }) {
		all = append(all, http.StatusUnprocessableEntity, http.StatusTooManyRequests)
	}
	if slices.ContainsFunc(rt.responses, func(a responseSpec) bool { return a.body != nil }) && rt.method == http.MethodGet && rt.permission != access.Public {
		all = append(all, http.StatusNotAcceptable)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// errorDescription says when a status is the answer.
func errorDescription(status int) string {
	switch status {
	case http.StatusBadRequest:
		return "The request is wrong; errors names each fault."
	case http.StatusUnauthorized:
		return "The node wants a token, and this was none or another."
	case http.StatusForbidden:
		return "The token does not allow this, or the request comes from a page of another origin or by a name that the node does not answer to."
	case http.StatusNotFound:
		return "There is none."
	case http.StatusNotAcceptable:
		return "The Accept header wants another format."
	case http.StatusConflict:
		return "It does not fit the state that things are in now."
	case http.StatusPreconditionFailed:
		return "If-Match or If-None-Match does not hold."
	case http.StatusRequestEntityTooLarge:
		return "The body, or a part of it, is too large."
	case http.StatusUnsupportedMediaType:
		return "The body is of another type than is understood here."
	case http.StatusUnprocessableEntity:
		return "The id or key of the request belongs to another request."
	case http.StatusTooManyRequests:
		return "There is too much to do; Retry-After says when to try again."
	case http.StatusServiceUnavailable:
		return "The node cannot answer now: no leader, behind it, or no room. Retry-After says when to try again."
	case http.StatusGatewayTimeout:
		return "Whether it happened is not known; repeat it with the same request id or idempotency key."
	}
	return http.StatusText(status)
}

func schemaNames(m map[string]*huma.Schema) map[string]bool {
	names := make(map[string]bool, len(m))
	for n := range m {
		names[n] = true
	}
	return names
}

func buildParameter(p *param) *huma.Param {
	in := p.in
	if in == "" {
		in = "query"
	}
	d := &huma.Param{Name: p.name, In: in, Description: p.doc, Example: p.example}
	s := &huma.Schema{Type: huma.TypeString, Default: p.defaultValue}
	switch p.kind {
	case "integer":
		s.Type, s.Format = huma.TypeInteger, "int64"
	case "boolean":
		s.Type = huma.TypeBoolean
	case "list":
		s.Type = huma.TypeArray
		s.Items = &huma.Schema{Type: huma.TypeString}
		d.Style, d.Explode = "form", new(false)
		if p.example != nil {
			d.Example = strings.Split(fmt.Sprint(p.example), ",")
		}
	}
	if prefix, ok := strings.CutSuffix(p.name, ".*"); ok {
		// Each field of the object is a parameter: meta[env]=prod, or meta.env=prod.
		d.Name, d.Style, d.Explode = prefix, "deepObject", new(true)
		s = labelsSchema{}.Schema(nil)
	}
	for _, v := range p.enum {
		if s.Items != nil {
			s.Items.Enum = append(s.Items.Enum, v)
		} else {
			s.Enum = append(s.Enum, v)
		}
	}
	d.Schema = s
	return d
}

// annotateSchemas adds what the Go types do not say.
func annotateSchemas(schemas map[string]*huma.Schema, requests map[string]bool, docs fieldDocs) {
	for name, s := range schemas {
		if !requests[name] {
			// Answers may get more fields in later versions.
			s.AdditionalProperties = nil
		}
		for field, f := range s.Properties {
			if text := docs[name][field]; text != "" {
				f.Description = text
			}
			if requests[name] {
				f.Description, f.Default = describeDefault(f.Description, f.Default), nil
			}
			// Empty lists are [], never null.
			if f.Type == huma.TypeArray {
				f.Nullable = false
			}
		}
		slices.Sort(s.Required)
	}
}

// describeDefault tells the default in words: generators of clients take a field with one for
// one that is always there, and want it in requests.
func describeDefault(text string, def any) string {
	if def == nil {
		return text
	}
	word := fmt.Sprint(reflect.Indirect(reflect.ValueOf(def)))
	if s, ok := def.(string); ok {
		word = strconv.Quote(s)
	}
	return strings.TrimSpace(text + " " + word + " by default.")
}

// problemDocs documents what is part of a Problem.
func problemDocs() fieldDocs {
	return fieldDocs{
		"FieldError": {
			"pointer":  "A JSON pointer into the body, ?name for a query parameter, or the name of a header.",
			"detail":   "What is wrong there.",
			"position": "Where in the field's text it is, in characters counted from 1; absent when it is about the field as a whole.",
		},
	}
}
