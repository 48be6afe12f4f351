package rest

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// Route describes one endpoint. The router, the check for unknown parameters and the OpenAPI document
// are all derived from it.
type Route struct {
	// Pattern is the method and the path, as for http.ServeMux. Complete splits it into Method and Path.
	Pattern, Method, Path string
	// These fields are the operation's ID, summary, description and tag in the OpenAPI document. The tag
	// defaults to the Resource's.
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
	// Complete adds the parameters that many routes share.
	Params []Param
	// Paged adds the limit and cursor parameters, and Cacheable adds If-None-Match.
	Paged, Cacheable bool
	// NoRequestID marks a write that the cluster does not deduplicate by its request ID.
	NoRequestID bool
	// PollsByIndex marks a read whose handler interprets min_index if the request also has wait.
	PollsByIndex bool
	// Revision makes a write conditional. It returns the current revision of the resource in the path, or
	// zero if there is none. The handler must copy Exchange.Precondition into its command.
	Revision func(*Exchange) uint64

	// RequestBodyType documents a body that the handler reads itself. For other handlers, Complete sets it.
	RequestBodyType reflect.Type
	// MergePatch documents the body as a JSON merge patch for RequestBodyType.
	MergePatch bool
	// RequestMediaTypes defaults to JSON, and for PATCH also to a merge patch.
	RequestMediaTypes []string
	// MaxBodyBytes defaults to MaxSmallBodyBytes.
	MaxBodyBytes int64
	// ValueLimit is set if MaxBodyBytes is derived from a limit other than that of a payload.
	ValueLimit   ValueLimit
	BodyOptional bool

	// Returns describes the response of a typed handler. Its Status defaults to 200, or 204 without a body.
	// Created describes a 201 that the handler can select instead.
	Returns, Created string
	Status           int
	// SuccessResponses describes the responses of a Raw handler. For other handlers, Complete sets it.
	SuccessResponses []ResponseSpec
	// ErrorStatuses lists the statuses that do not follow from the other fields.
	ErrorStatuses []int
	// CurlExample holds the arguments of an example curl command. In the arguments, $ORRERY stands
	// for the node's address.
	CurlExample string
	Handler     Handler

	pathParams []pathParam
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

// Param describes a request parameter. If the In field is empty, the parameter is a query
// parameter.
type Param struct {
	Name, In, Doc string
	// Kind is "" for a string, or else one of "integer", "boolean", "moment" (a point in time), "duration" and
	// "list".
	Kind string
	Enum []string
	// NumericIDs marks a list of IDs such as those of jobs.
	NumericIDs bool
	// Required documents that the handler rejects a request without the parameter.
	Required bool
	// DefaultValue is false for a boolean, unless NoDefault is set.
	DefaultValue any
	NoDefault    bool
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

// IsRead reports whether the route reads the replicated state without changing it. That includes dry
// runs, but not the routes that describe the node itself.
func (rt *Route) IsRead() bool {
	if rt.ServedWithoutCluster {
		return rt.OperationID == "whoAmI"
	}
	return rt.Method == http.MethodGet || rt.Permission == access.View
}

// NamesLeader reports whether a follower's response has LeaderHeader. Public routes reveal no node's address.
func (rt *Route) NamesLeader() bool {
	return rt.Method == http.MethodPost && !rt.IsRead() && !rt.ServedWithoutCluster && rt.Permission != access.Public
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
	if rt.Method != http.MethodPost || r.Header.Get(header) == "" || rt.HasParam(header) {
		return nil
	}
	fix := "remove the header"
	if rt.HasParam(RequestIDHeader) {
		fix = "to make the request safe to repeat, send the key in the " + RequestIDHeader + " header instead"
	}
	return InvalidHeader(header, "is not supported by "+rt.Pattern+"; "+fix)
}

// HasParam reports whether the route has the named query or header parameter.
func (rt *Route) HasParam(name string) bool {
	return slices.ContainsFunc(rt.Params, func(p Param) bool { return p.Name == name })
}

// BuildsPage reports whether the router calls Exchange.StartPage before it calls the
// handler. The result is true for most GET routes, so the author of a new route does not have to
// think about memory.
//
// The result is false for a route that can wait or stream, because such a route would hold its
// turn for too long. Its handler must call ReserveEncodingMemory or TryReserveEncodingMemory
// itself.
func (rt *Route) BuildsPage() bool {
	names := rt.QueryParamNames()
	switch {
	case rt.Method != http.MethodGet || rt.ServedWithoutCluster || slices.Contains(names, "wait"):
		return false
	case slices.Contains(names, "limit"):
		return true
	}

	// Any other route qualifies only if it always responds with JSON. A further media type means that it may stream.
	if len(rt.SuccessResponses) == 0 {
		return false
	}
	response := rt.SuccessResponses[0]
	return response.JSONBodyType != nil && len(response.DocsByMediaType) == 0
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
	for i, part := range parts {
		if strings.HasPrefix(part, "{") && i < len(segments) && segments[i] != "" {
			parts[i] = segments[i]
		}
	}
	return strings.Join(parts, "/")
}

// consistencyParams documents the parameters with which every read selects how current its data must be.
func consistencyParams() []Param {
	return []Param{
		{
			Name: "consistency",
			Enum: []string{"stale", "linearizable"},
			Doc: "By default, the response includes every write that any node acknowledged before the request, or else has the Orrery-Stale header. " +
				"With linearizable, the request fails instead of returning stale data. With stale, the node does not contact the leader.",
		},
		{
			Name: "min_index",
			Kind: "integer",
			Doc: "Wait until the node has applied this log index, usually the Orrery-Index header of an earlier response. " +
				"Returns 503 (node_lagging) if the node does not catch up within 5 seconds.",
		},
	}
}

// namespaceParams returns the parameters that select the namespace of a request.
func namespaceParams() []Param {
	return []Param{
		// Some generated clients would send a DefaultValue, which could conflict with the header.
		{Name: "namespace", Doc: "The namespace that the request applies to, or else `default`. Resources in other namespaces are not accessible."},
		{
			Name: job.NamespaceHeader,
			In:   "header",
			Doc:  "An alternative to the namespace query parameter. If you set both, they must match.",
		},
	}
}

// Complete fills in the defaults and the derived fields of the resource's routes.
func (r *Resource) Complete() {
	for i := range r.Routes {
		rt := &r.Routes[i]
		rt.Method, rt.Path, _ = strings.Cut(rt.Pattern, " ")
		rt.Tag = cmp.Or(rt.Tag, r.Tag)
		rt.Namespaced = rt.Namespaced || !r.Clusterwide
		rt.pathParams = pathParamsOf(rt.Path)
		rt.addSharedParams()
		rt.describeBodies()
	}
}

func (rt *Route) addSharedParams() {
	add := func(applies bool, params ...Param) {
		if applies {
			rt.Params = slices.Concat(rt.Params, params)
		}
	}

	add(rt.Paged, pageParams()...)
	add(rt.IsRead(), consistencyParams()...)
	add(rt.Cacheable, ifNoneMatchParam)
	add(rt.Revision != nil && rt.Method == http.MethodPut && !rt.HasParam(CreateOnlyParam.Name), CreateOnlyParam)
	add(rt.Revision != nil, IfMatchParam)
	add(rt.Method != http.MethodGet && !rt.IsRead() && !rt.NoRequestID, requestIDParam())
	add(rt.Namespaced, namespaceParams()...)
}

func (rt *Route) describeBodies() {
	rt.RequestBodyType = cmp.Or(rt.RequestBodyType, rt.Handler.in)
	rt.MaxBodyBytes = cmp.Or(rt.MaxBodyBytes, MaxSmallBodyBytes)
	switch {
	case rt.Method == http.MethodPatch:
		rt.RequestMediaTypes = []string{MediaMergePatch, MediaJSON}
	case rt.RequestMediaTypes == nil:
		rt.RequestMediaTypes = []string{MediaJSON}
	}

	rt.Status = cmp.Or(rt.Status, rt.Handler.status)
	if rt.Status != 0 { // a Raw handler has no status, and lists its own responses
		rt.SuccessResponses = []ResponseSpec{{Status: rt.Status, Doc: rt.Returns, JSONBodyType: rt.Handler.out}}
	}
	if rt.Created != "" {
		rt.SuccessResponses = append(rt.SuccessResponses, ResponseSpec{
			Status:       http.StatusCreated,
			Doc:          rt.Created,
			JSONBodyType: rt.Handler.out,
		})
	}
	if rt.Cacheable {
		rt.SuccessResponses = append(rt.SuccessResponses, NotModifiedResponse())
	}
}
