package rest

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/access"
)

// Route describes one endpoint. The router, the check for unknown parameters and the OpenAPI document
// are all derived from it.
type Route struct {
	Method, Path string
	// These fields are the operation's ID, summary, description and tag in the OpenAPI document.
	OperationID, Summary, Description, Tag string
	// Permission is the permission that a client needs in order to use the route. The zero value
	// denies everyone.
	Permission access.Permission
	// ServedWithoutCluster marks routes that work before the node has joined a cluster.
	ServedWithoutCluster bool
	// Namespaced is true if the route operates within a namespace. Normally, the router sets this
	// field for you. The exception is a Resource with Clusterwide set. There, you must set the
	// field on each route that needs a namespace.
	Namespaced bool
	// Params lists the query and header parameters. Other query parameters are rejected, and so is
	// an unlisted Idempotency-Key header in a POST request.
	Params []Param
	// RequestBodyType is the type of the request body, or nil. RequestMediaTypes lists its media types and defaults to
	// application/json.
	RequestBodyType   reflect.Type
	RequestMediaTypes []string
	BodyOptional      bool
	// SuccessResponses lists the successful responses. ErrorStatuses lists the route's error
	// statuses, except for the common statuses that any route can return.
	SuccessResponses []ResponseSpec
	ErrorStatuses    []int
	// CurlExample holds the arguments of an example curl command. In the arguments, $ORRERY stands
	// for the node's address.
	CurlExample string
	Handle      HandlerFunc
}

// Resource is a group of routes with their documentation. It corresponds to an OpenAPI tag.
type Resource struct {
	// Tag groups the routes in the OpenAPI document, and Doc describes the group.
	Tag, Doc string
	// Clusterwide is set if the resource does not belong to a namespace.
	Clusterwide bool
	Routes      []Route
	// SchemaAliases maps types with a custom JSON encoding to the types that document them.
	SchemaAliases map[reflect.Type]reflect.Type
}

// HandlerFunc serves a request. If it returns an error, the router passes the error to WriteError.
type HandlerFunc func(w *Response, r *http.Request, q *Query) error

// Param describes a request parameter. If the In field is empty, the parameter is a query
// parameter.
type Param struct {
	Name, In, Doc string
	// Kind is one of "string", "integer", "boolean", "moment" (a point in time), "duration" and
	// "list".
	Kind         string
	Enum         []string
	DefaultValue any
	Example      any
}

// ResponseSpec describes a successful response.
type ResponseSpec struct {
	Status int
	Doc    string
	// JSONBodyType is the type of the JSON body, or nil. DocsByMediaType describes the other available media types.
	JSONBodyType    reflect.Type
	DocsByMediaType map[string]string
}

// MuxPattern returns the route's http.ServeMux pattern.
func (rt *Route) MuxPattern() string { return rt.Method + " " + rt.Path }

// IsRead reports whether the route reads the replicated state without changing it. That includes dry
// runs, but not the routes that describe the node itself.
func (rt *Route) IsRead() bool {
	if rt.ServedWithoutCluster {
		return rt.OperationID == "whoAmI"
	}
	return rt.Method == http.MethodGet || rt.Permission == access.View
}

// QueryParamNames returns the names of the route's query parameters.
func (rt *Route) QueryParamNames() []string {
	var names []string
	for _, p := range rt.Params {
		if p.In == "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// CheckIdempotencyKey rejects a POST request that has an Idempotency-Key header, unless the route
// lists that header in Params. If the header were ignored, a client that relied on it would create
// duplicates.
func (rt *Route) CheckIdempotencyKey(r *http.Request) error {
	const header = "Idempotency-Key"
	if rt.Method != http.MethodPost || r.Header.Get(header) == "" || rt.hasParam(header) {
		return nil
	}
	fix := "remove the header"
	if rt.hasParam(RequestIDHeader) {
		fix = "to make the request safe to repeat, send the key in the " + RequestIDHeader + " header instead"
	}
	return InvalidHeader(header, "is not supported by "+rt.MuxPattern()+"; "+fix)
}

func (rt *Route) hasParam(name string) bool {
	return slices.ContainsFunc(rt.Params, func(p Param) bool { return p.Name == name })
}

// ReservesListMemory reports whether the router reserves the memory for one page before it calls the
// handler. The result is true for most GET routes, so the author of a new route does not have to
// remember the reservation.
//
// The result is false for a route that can wait or stream, because such a route would hold the
// memory for too long. Its handler must call ReserveEncodingMemory or TryReserveEncodingMemory
// itself.
func (rt *Route) ReservesListMemory() bool {
	names := rt.QueryParamNames()
	switch {
	case rt.Method != http.MethodGet || rt.ServedWithoutCluster || slices.Contains(names, "wait"):
		return false
	case slices.Contains(names, "limit"):
		return true
	}
	return len(rt.SuccessResponses) > 0 && rt.SuccessResponses[0].JSONBodyType != nil && len(rt.SuccessResponses[0].DocsByMediaType) == 0
}

// PathParamNames returns the names of the route's path parameters.
func (rt *Route) PathParamNames() []string {
	var names []string
	for part := range strings.SplitSeq(rt.Path, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok {
			names = append(names, strings.TrimSuffix(name, "}"))
		}
	}
	return names
}

// FillPathParams fills in a route's path parameters with the segments at the same positions in
// requestPath. For example, the route "/v1/jobs/{id}/logs" and the request path "/v1/jobs/42/lgos"
// produce "/v1/jobs/42/logs".
func FillPathParams(route, requestPath string) string {
	parts, segments := strings.Split(route, "/"), strings.Split(requestPath, "/")
	if len(segments) == len(parts)-1 && parts[1] == "v1" {
		segments = append([]string{"", "v1"}, segments[1:]...) // users often omit the /v1 prefix
	}
	for i, part := range parts {
		if strings.HasPrefix(part, "{") && i < len(segments) && segments[i] != "" {
			parts[i] = segments[i]
		}
	}
	return strings.Join(parts, "/")
}
