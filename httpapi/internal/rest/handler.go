package rest

import (
	"cmp"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/internal/auth/access"
)

// Handler serves a route. InOut, Out and Do adapt a typed handler, which receives a checked body and
// returns its result. The types in its signature become the schemas in the OpenAPI document.
//
// The getters of Query return a default for an invalid parameter, and the adapter then reports that
// parameter instead of the result. Only a handler with side effects has to call Query.Err itself.
type Handler struct {
	in, out reflect.Type
	status  int // zero for a Raw handler
	call    func(*Exchange, RawJSON) (any, error)
}

// InOut adapts a handler that has a request body and a response body.
func InOut[I, O any](f func(*Exchange, Body[I]) (O, error)) Handler {
	call := func(x *Exchange, body RawJSON) (any, error) { return f(x, Body[I]{body}) }
	return Handler{in: reflect.TypeFor[I](), out: reflect.TypeFor[O](), status: http.StatusOK, call: call}
}

// Out adapts a handler that has only a response body, or that reads the Route's RequestBodyType itself.
func Out[O any](f func(*Exchange) (O, error)) Handler {
	call := func(x *Exchange, _ RawJSON) (any, error) { return f(x) }
	return Handler{out: reflect.TypeFor[O](), status: http.StatusOK, call: call}
}

// Do adapts a handler that has no bodies.
func Do(f func(*Exchange) error) Handler {
	h := Raw(f)
	h.status = http.StatusNoContent
	return h
}

// Raw adapts a handler that writes its own response, because it streams or has several formats.
func Raw(f func(*Exchange) error) Handler {
	return Handler{call: func(x *Exchange, _ RawJSON) (any, error) { return nil, f(x) }}
}

// Serve calls the handler for an authorized request, and writes its result. The caller writes an error.
func (rt *Route) Serve(x *Exchange) error {
	body, err := rt.readRequest(x)
	if err := cmp.Or(x.Query.Err(), err); err != nil {
		return err
	}

	result, err := rt.Handler.call(x, body)
	err = cmp.Or(x.Query.Err(), err)
	switch {
	case err != nil:
		return x.preconditionError(err)
	case x.Created && result != nil:
		return x.WriteJSON(http.StatusCreated, result)
	case result != nil:
		return x.WriteJSON(rt.Status, result)
	case rt.Status != 0:
		x.WriteHeader(rt.Status)
	}
	return nil
}

// readRequest checks the request's headers, and returns its body if the handler takes one.
func (rt *Route) readRequest(x *Exchange) (body RawJSON, err error) {
	// Public routes are exempt, because probes and webhook senders send all kinds of Accept headers.
	if rt.Handler.out != nil && rt.Permission != access.Public {
		if _, err := x.Negotiate(MediaJSON); err != nil {
			return nil, err
		}
	}
	if err := x.readPrecondition(); err != nil {
		return nil, err
	}

	switch {
	case rt.Handler.in != nil:
		return x.ReadJSON()
	case rt.RequestBodyType == nil && rt.Method != http.MethodGet:
		err = x.DecodeBody(nil) // accept only an empty object
	}
	return nil, err
}
