package httpapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// route is everything there is to know about one route. Handler and documentation
// are made from the same value, see the package comment.
type route struct {
	method, path string
	// operationID names the operation in the OpenAPI document, summary and doc describe it,
	// tag groups it.
	operationID, summary, doc, tag string
	// permission is what it takes to use the route; without one nobody may.
	permission access.Permission
	// servedWithoutCluster means that a node answers that belongs to no cluster yet: what is asked is
	// about the node itself.
	servedWithoutCluster bool
	// namespaced is set for the routes of a resource that belongs to namespaces.
	namespaced bool
	// params are the query and header parameters, and those of the path. A query
	// parameter that is not among them is refused.
	params []param
	// body is the type of the request's body, nil for none; bodyTypes are its media
	// types, application/json when empty.
	body         reflect.Type
	bodyTypes    []string
	bodyOptional bool
	// responses are the successes; refusals are the statuses of problems besides
	// those that every route may answer with.
	responses     []responseSpec
	errorStatuses []int
	// curl is an example: what follows "curl" and a blank, with $ORRERY for the
	// node's address.
	curl   string
	handle handlerFunc
}

// resource is everything that the API has of one kind of thing. A new one is one more line
// in API.resources.
type resource struct {
	// tag groups its routes in the OpenAPI document, and doc describes it there.
	tag, doc string
	// clusterwide means that it belongs to the whole cluster instead of to a namespace.
	clusterwide bool
	routes      []route
	fieldDocs   fieldDocs
	// schemaAliases stand in the document for types of other packages that encode themselves.
	schemaAliases map[reflect.Type]reflect.Type
}

// fieldDocs are what the document says of the fields of types of other packages: by
// schema, then by field. Types of this package say it in their tags.
type fieldDocs map[string]map[string]string

// handlerFunc answers a request. An error that it returns becomes a problem.
type handlerFunc func(w *response, r *http.Request, q *query) error

// param is one parameter. The zero in means query.
type param struct {
	name, in, doc string
	// kind is string, integer, boolean, moment, duration or list.
	kind         string
	enum         []string
	defaultValue any
	example      any
}

// responseSpec is one success.
type responseSpec struct {
	status int
	doc    string
	// body is the type of the JSON body; nil for none. media are other media types
	// in which the answer is available, and what they hold.
	body  reflect.Type
	media map[string]string
}

func (rt *route) pattern() string { return rt.method + " " + rt.path }

// queryNames are the names for parseQuery.
func (rt *route) queryNames() []string {
	var names []string
	for _, p := range rt.params {
		if p.in == "" {
			names = append(names, p.name)
		}
	}
	return names
}

// reservesMemory reports whether a request gets listMemory before its handler runs. That is the default
// for reads, so that a new route cannot forget it. A route that can wait or stream would hold the
// memory for too long, so it must call reserveResponse or tryReserveResponse itself.
func (rt *route) reservesMemory() bool {
	names := rt.queryNames()
	switch {
	case rt.method != http.MethodGet || rt.servedWithoutCluster || slices.Contains(names, "wait"):
		return false
	case slices.Contains(names, "limit"):
		return true
	}
	return len(rt.responses) > 0 && rt.responses[0].body != nil && len(rt.responses[0].media) == 0
}

// pathParams are the names in braces.
func (rt *route) pathParams() []string {
	var names []string
	for part := range strings.SplitSeq(rt.path, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok {
			names = append(names, strings.TrimSuffix(name, "}"))
		}
	}
	return names
}

// fillPathParams puts the ids and names of a path that was asked for into a route's path, so that
// what is near to /v1/jobs/42/log is /v1/jobs/42/logs.
func fillPathParams(route, asked string) string {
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
