// Package rest is the HTTP toolkit that all handlers of the API share.
//
// A handler receives an Exchange, which holds the request's state, and returns its result or an
// error. Only this package maps errors to statuses. Request bodies are
// decoded strictly: unknown fields, duplicate fields and invalid UTF-8 are rejected, and each error
// has a JSON pointer.
//
// Main files:
//
//   - route.go: Route and Resource, from which the router and the OpenAPI document are derived
//   - handler.go: the adapters between typed handlers and HTTP
//   - exchange.go, server.go: state of one request and of all requests
//   - body.go, decode.go, fields.go: reading and decoding request bodies
//   - query.go, path.go, media.go, prefer.go: parameters and headers
//   - errors.go: problem responses (RFC 9457)
//   - paging.go, cursor.go: pagination
//   - etag.go: ETags and preconditions
//   - request_id.go: deduplication of repeated requests
//   - stream.go, long_requests.go: server-sent events and NDJSON
//   - keepalive.go: keep-alives before a slow response
//   - memory.go: memory limits of requests
package rest
