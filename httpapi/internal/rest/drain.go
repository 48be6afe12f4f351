package rest

import (
	"io"
	"net/http"
	"time"
)

// These constants limit draining, which is reading and discarding the rest of a request body after
// an error response.
//
// The server can reject a request before it has read the body. Closing a connection with unread
// data causes a TCP reset. Without draining, a client that sends its whole request before reading
// would get that reset instead of the error response.
const (
	// maxDrainBytes limits how much of a body the server discards. It is larger than the largest
	// valid request body.
	maxDrainBytes = MaxBulkBodyBytes + 1<<20
	// BodyDrainTimeout limits the time that the server spends discarding a body. Without
	// this limit, a client could keep a connection open by announcing a body and never sending it.
	BodyDrainTimeout = 5 * time.Second
)

// drainBody discards the rest of the request body. The caller must first write the response and set
// a read deadline.
func (x *Exchange) drainBody() {
	x.Memory.Release()
	_ = http.NewResponseController(x.ResponseWriter).Flush()
	_, _ = io.CopyN(io.Discard, x.Request.Body, maxDrainBytes)
}

// hasUnreadBody reports whether the client may still be sending a body that has not been read.
func (x *Exchange) hasUnreadBody() bool {
	hasBody := x.Request.Body != nil && x.Request.Body != http.NoBody
	return hasBody && !x.BodyFullyRead && x.Request.Header.Get("Expect") == ""
}
