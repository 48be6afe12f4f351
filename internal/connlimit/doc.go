// Package connlimit limits the connections of an HTTP server and gives all unauthenticated
// traffic one small budget, so that it can neither exhaust memory nor lock out other clients.
//
// A connection is anonymous from the moment it is accepted until the handler calls
// [MarkAuthenticated] for one of its requests. The handler calls [ReserveRequest] for every other request.
// Two limits apply: the number of anonymous connections, and the estimated memory held by their
// input, their HTTP/2 streams, their socket buffers (on Linux) and all unauthenticated requests.
// When a limit is reached, an anonymous connection is closed to make room. Authenticated
// connections are never evicted.
//
// A legitimate connection is also anonymous until its first request arrives. New connections
// therefore get a short grace period, during which the listener and the readers wait instead
// of evicting them. A reconnect storm is slowed down, not dropped.
//
// listener.go admits and evicts connections, http.go accounts for requests, and socket.go measures
// kernel buffers.
package connlimit
