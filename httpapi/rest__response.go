package httpapi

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

// response is the ResponseWriter of one request; it remembers what was answered.
// It belongs to the request's goroutine.
type response struct {
	http.ResponseWriter
	reservation
	server *Server
	// status is 0 until the answer begins.
	status int
	size   int64
	// streaming means that how long the request took says nothing.
	streaming bool
	// appliedIndex is the index that was stated last; zero for none.
	appliedIndex uint64
	// bodyDigest is the digest of the request's body, if the request has an id.
	bodyDigest [32]byte
	// principal is whom the request comes from, and grant the token that says so; nil means none.
	principal access.Principal
	// namespace is the one that the request is about; "" is the default one.
	namespace string
	grant     *token.Grant
	// revision stands in the ETag, which only a tagged answer has; unless is If-None-Match
	// of a GET.
	revision    uint64
	hasRevision bool
	ifNoneMatch []string
	// bodyRead means that the request's body was read to its end.
	bodyRead bool
	// caughtUp means that this node knows what was acknowledged before the request.
	caughtUp bool
	// workBudget is the budget for admitting the items of a batch request. It is nil for other requests.
	workBudget *budget.Budget
}

// statusClientGone is what is counted when the client left before the answer. It
// is never sent.
const statusClientGone = 499

// WriteHeader implements http.ResponseWriter.
func (w *response) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *response) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	n, err := w.ResponseWriter.Write(b)
	w.size += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController and a WebSocket upgrade get through.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Hijack implements http.Hijacker, for an agent's connection: it ends when the token that
// it was opened with is withdrawn.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil && w.grant != nil {
		c := &revocableConn{Conn: conn, valid: w.grant.Valid}
		c.stop = context.AfterFunc(w.grant.Valid, func() { _ = c.Conn.Close() })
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

// setIndex states how fresh the answer is: the log index that it includes at least.
func (w *response) setIndex(i uint64) {
	w.appliedIndex = i
	w.Header().Set("Orrery-Index", strconv.FormatUint(i, 10))
}

// raiseIndex raises the index that index has stated.
func (w *response) raiseIndex(i uint64) {
	if i > w.appliedIndex {
		w.setIndex(i)
	}
}

// writeJSON answers with v as JSON.
func (w *response) writeJSON(status int, v any) error {
	b := getBuffer()
	defer putBuffer(b)
	if err := encodeJSON(b, v); err != nil {
		return err
	}
	w.writeBody(status, mediaJSON, b)
	return nil
}

// writeBody answers with a whole body.
func (w *response) writeBody(status int, media string, b *bytes.Buffer) {
	w.releaseBody()
	w.shrinkResponse(int64(b.Cap()))
	h := w.Header()
	if w.hasRevision && w.writeNotModified(b.Bytes()) {
		return
	}
	h.Set("Content-Type", media)
	h.Set("Content-Length", strconv.Itoa(b.Len()))
	w.WriteHeader(status)
	if b.Len() <= socketBufferBytes {
		_, _ = w.Write(b.Bytes())
		return
	}
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(responseTimeout))
	_, _ = w.Write(b.Bytes())
	_ = rc.SetWriteDeadline(time.Time{})
}

const (
	// socketBufferBytes is what the kernel takes without the client reading, in bytes.
	socketBufferBytes = 32 << 10
	// responseTimeout bounds how long a client may take to read an answer that is larger.
	responseTimeout = time.Minute
)

// encodeJSON appends v as JSON and a newline, without turning <, > and & into
// escapes: payloads stay as users wrote them.
func encodeJSON(b *bytes.Buffer, v any) error {
	enc := json.NewEncoder(b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	return nil
}

// namespacedURL is a path with the namespace in which it means what the answer is about.
func (w *response) namespacedURL(path string) string {
	if w.namespace == "" {
		return path
	}
	return path + "?namespace=" + w.namespace
}

// namespacedKey is that of something in the namespace that the request is about.
func (w *response) namespacedKey(name string) job.Key { return job.KeyOf(w.namespace, name) }
