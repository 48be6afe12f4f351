package rest

import (
	"io"
	"net/http"
	"time"
)

// A request can be refused before its body was read. When a connection is closed on bytes
// that nobody has read, the system tells the client that it broke, and a client that writes
// all before it reads anything never sees why it was refused. So the answer is sent, and
// what is still coming is read and thrown away, for as much and as long as this.
const (
	// maxDrainBytes lets the largest body through that a client sends in good faith.
	maxDrainBytes = MaxBatchBody + 1<<20
	// DefaultDrainTimeout is also how long a client may hold its connection by announcing a body
	// that does not come.
	DefaultDrainTimeout = 5 * time.Second
)

// drainBody is called with the answer written. Before, the read deadline was set; the server
// sets it anew for the next request.
func (w *Response) drainBody(r *http.Request) {
	w.ReleaseBody()
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	_, _ = io.CopyN(io.Discard, r.Body, maxDrainBytes)
}

// hasUnreadBody reports whether there may be something of the body that was not read and that the
// client sends without being told to.
func (w *Response) hasUnreadBody(r *http.Request) bool {
	return !w.BodyRead && r.Body != nil && r.Body != http.NoBody && r.Header.Get("Expect") == ""
}
