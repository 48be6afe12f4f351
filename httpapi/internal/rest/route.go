package rest

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// Route is everything there is to know about one route. Handler and documentation
// are made from the same value, see the package comment.
type Route struct {
	Method, Path string
	// OperationID names the operation in the OpenAPI document, summary and doc describe it,
	// tag groups it.
	OperationID, Summary, Doc, Tag string
	// Permission is what it takes to use the route; without one nobody may.
	Permission access.Permission
	// ServedWithoutCluster means that a node answers that belongs to no cluster yet: what is asked is
	// about the node itself.
	ServedWithoutCluster bool
	// Namespaced is set for the routes of a resource that belongs to namespaces.
	Namespaced bool
	// Params are the query and header parameters, and those of the path. A query
	// parameter that is not among them is refused.
	Params []Param
	// Body is the type of the request's body, nil for none; bodyTypes are its media
	// types, application/json when empty.
	Body         reflect.Type
	BodyTypes    []string
	BodyOptional bool
	// Responses are the successes; refusals are the statuses of problems besides
	// those that every route may answer with.
	Responses     []ResponseSpec
	ErrorStatuses []int
	// Curl is an example: what follows "curl" and a blank, with $ORRERY for the
	// node's address.
	Curl   string
	Handle HandlerFunc
}

// Resource is everything that the API has of one kind of thing. A new one is one more line
// in API.resources.
type Resource struct {
	// Tag groups its routes in the OpenAPI document, and doc describes it there.
	Tag, Doc string
	// Clusterwide means that it belongs to the whole cluster instead of to a namespace.
	Clusterwide bool
	Routes      []Route
	FieldDocs   FieldDocs
	// SchemaAliases stand in the document for types of other packages that encode themselves.
	SchemaAliases map[reflect.Type]reflect.Type
}

// FieldDocs are what the document says of the fields of types of other packages: by
// schema, then by field. Types of this package say it in their tags.
type FieldDocs map[string]map[string]string

// HandlerFunc answers a request. An error that it returns becomes a problem.
type HandlerFunc func(w *Response, r *http.Request, q *Query) error

// Param is one parameter. The zero in means query.
type Param struct {
	Name, In, Doc string
	// Kind is string, integer, boolean, moment, duration or list.
	Kind         string
	Enum         []string
	DefaultValue any
	Example      any
}

// ResponseSpec is one success.
type ResponseSpec struct {
	Status int
	Doc    string
	// Body is the type of the JSON body; nil for none. media are other media types
	// in which the answer is available, and what they hold.
	Body  reflect.Type
	Media map[string]string
}

func (rt *Route) Pattern() string { return rt.Method + " " + rt.Path }

// QueryNames are the names for parseQuery.
func (rt *Route) QueryNames() []string {
	var names []string
	for _, p := range rt.Params {
		if p.In == "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// ReservesMemory reports whether a request gets listMemory before its handler runs. That is the default
// for reads, so that a new route cannot forget it. A route that can wait or stream would hold the
// memory for too long, so it must call reserveResponse or tryReserveResponse itself.
func (rt *Route) ReservesMemory() bool {
	names := rt.QueryNames()
	switch {
	case rt.Method != http.MethodGet || rt.ServedWithoutCluster || slices.Contains(names, "wait"):
		return false
	case slices.Contains(names, "limit"):
		return true
	}
	return len(rt.Responses) > 0 && rt.Responses[0].Body != nil && len(rt.Responses[0].Media) == 0
}

// PathParams are the names in braces.
func (rt *Route) PathParams() []string {
	var names []string
	for part := range strings.SplitSeq(rt.Path, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok {
			names = append(names, strings.TrimSuffix(name, "}"))
		}
	}
	return names
}

// FillPathParams puts the ids and names of a path that was asked for into a route's path, so that
// what is near to /v1/jobs/42/log is /v1/jobs/42/logs.
func FillPathParams(route, asked string) string {
	parts, given := strings.Split(route, "/"), strings.Split(asked, "/")
	if len(given) == len(parts)-1 && parts[1] == "v1" {
		given = append([]string{"", "v1"}, given[1:]...) // the prefix is what people forget
	}
	for i, part := range parts {
		if strings.HasPrefix(part, "{") && i < len(given) && given[i] != "" {
			parts[i] = given[i]
		}
	}
	return strings.Join(parts, "/")
}
