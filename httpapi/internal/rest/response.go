package rest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/token"
)

// Response is the ResponseWriter of one request; it remembers what was answered.
// It belongs to the request's goroutine.
type Response struct {
	http.ResponseWriter
	reservation
	server *Server
	// Status is 0 until the answer begins.
	Status int
	size   int64
	// Streaming means that how long the request took says nothing.
	Streaming bool
	// appliedIndex is the index that was stated last; zero for none.
	appliedIndex uint64
	// bodyDigest is the digest of the request's body, if the request has an id.
	bodyDigest [32]byte
	// Principal is whom the request comes from, and grant the token that says so; nil means none.
	Principal access.Principal
	// Namespace is the one that the request is about; "" is the default one.
	Namespace string
	Grant     *token.Grant
	// revision stands in the ETag, which only a tagged answer has; unless is If-None-Match
	// of a GET.
	revision    uint64
	hasRevision bool
	IfNoneMatch []string
	// BodyRead means that the request's body was read to its end.
	BodyRead bool
	// CaughtUp means that this node knows what was acknowledged before the request.
	CaughtUp bool
	// WorkBudget is the budget for admitting the items of a batch request. It is nil for other requests.
	WorkBudget *budget.Budget
}

// statusClientGone is what is counted when the client left before the answer. It
// is never sent.
const statusClientGone = 499

// WriteHeader implements http.ResponseWriter.
func (w *Response) WriteHeader(status int) {
	if w.Status == 0 {
		w.Status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *Response) Write(b []byte) (int, error) {
	if w.Status == 0 {
		w.Status = http.StatusOK
	}
	n, err := w.ResponseWriter.Write(b)
	w.size += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController and a WebSocket upgrade get through.
func (w *Response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Hijack implements http.Hijacker, for an agent's connection: it ends when the token that
// it was opened with is withdrawn.
func (w *Response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil && w.Grant != nil {
		c := &revocableConn{Conn: conn, valid: w.Grant.Valid}
		c.stop = context.AfterFunc(w.Grant.Valid, func() { _ = c.Conn.Close() })
		conn = c
	}
	return conn, rw, err
}

// revocableConn is a connection that is closed when its token is withdrawn.
type revocableConn struct {
	net.Conn
	valid context.Context //nolint:containedctx // it is the life of the token
	stop  func() bool
}

// Read implements net.Conn. Its error is token.ErrRevoked when that is why nothing more
// comes.
func (c *revocableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && c.valid.Err() != nil {
		err = context.Cause(c.valid)
	}
	return n, err
}

// Close implements net.Conn.
func (c *revocableConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// NetConn returns the connection below, for its options.
func (c *revocableConn) NetConn() net.Conn { return c.Conn }

// SetIndex states how fresh the answer is: the log index that it includes at least.
func (w *Response) SetIndex(i uint64) {
	w.appliedIndex = i
	w.Header().Set("Orrery-Index", strconv.FormatUint(i, 10))
}

// RaiseIndex raises the index that index has stated.
func (w *Response) RaiseIndex(i uint64) {
	if i > w.appliedIndex {
		w.SetIndex(i)
	}
}

// WriteJSON answers with v as JSON.
func (w *Response) WriteJSON(status int, v any) error {
	b := GetBuffer()
	defer PutBuffer(b)
	if err := EncodeJSON(b, v); err != nil {
		return err
	}
	w.WriteBody(status, MediaJSON, b)
	return nil
}

// WriteBody answers with a whole body.
func (w *Response) WriteBody(status int, media string, b *bytes.Buffer) {
	w.ReleaseBody()
	w.ShrinkResponse(int64(b.Cap()))
	h := w.Header()
	if w.hasRevision && w.WriteNotModified(b.Bytes()) {
		return
	}
	h.Set("Content-Type", media)
	h.Set("Content-Length", strconv.Itoa(b.Len()))
	w.WriteHeader(status)
	if b.Len() <= SocketBufferBytes {
		_, _ = w.Write(b.Bytes())
		return
	}
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(ResponseTimeout))
	_, _ = w.Write(b.Bytes())
	_ = rc.SetWriteDeadline(time.Time{})
}

const (
	// SocketBufferBytes is what the kernel takes without the client reading, in bytes.
	SocketBufferBytes = 32 << 10
	// ResponseTimeout bounds how long a client may take to read an answer that is larger.
	ResponseTimeout = time.Minute
)

// EncodeJSON appends v as JSON and a newline, without turning <, > and & into
// escapes: payloads stay as users wrote them.
func EncodeJSON(b *bytes.Buffer, v any) error {
	enc := json.NewEncoder(b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	return nil
}

// NamespacedURL is a path with the namespace in which it means what the answer is about.
func (w *Response) NamespacedURL(path string) string {
	if w.Namespace == "" {
		return path
	}
	return path + "?namespace=" + w.Namespace
}

// NamespacedKey is that of something in the namespace that the request is about.
func (w *Response) NamespacedKey(name string) job.Key { return job.KeyOf(w.Namespace, name) }
