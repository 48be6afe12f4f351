// Package connlimit limits the connections of an HTTP server, so that unauthenticated traffic can
// neither exhaust memory nor lock out other clients.
//
// A connection is anonymous until the handler calls [MarkAuthenticated]. Three counts are limited:
//
//   - Authenticated connections. They are never evicted; a request over the limit gets an error.
//   - Anonymous connections.
//   - Heavy anonymous connections: those with large headers or open HTTP/2 streams, which can hold a
//     megabyte or two before any handler runs. One in heavyConnRatio may be heavy.
//
// When one of the last two is at its limit, a newcomer waits until the oldest connection has had a
// grace period to authenticate, and then evicts it. Many clients that reconnect at the same time
// are therefore slowed down but not dropped.
package connlimit
