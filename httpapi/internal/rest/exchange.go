package rest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// Exchange is one request and its response. It is the http.ResponseWriter, and it holds the request's
// state, such as its client, namespace and memory reservation. Only the request's goroutine may use it.
type Exchange struct {
	http.ResponseWriter
	Request *http.Request
	// Route is nil if the request is not for a route of the API, such as a dashboard sign-in.
	Route *Route
	Query *Query
	// ID and Name identify the resource in the URL path; see ParsePath.
	ID   job.ID
	Name string
	// Precondition holds the If-Match and If-None-Match headers if the route has a Revision.
	Precondition command.Precondition
	// DefinitionOnly makes Put reject read-only fields, because the body comes from a resource file.
	DefinitionOnly bool
	// BodyWasFetched is set by Put if the body has a revision, and so derives from a response.
	BodyWasFetched bool
	// Created makes a typed handler's response a 201.
	Created bool

	// Memory is the charge for the request's body, and later for its response.
	Memory     memory.Charge
	buildsPage bool // see StartPage
	server     *Server
	// Status is the HTTP status of the response, or 0 if the response has not started.
	Status int
	// IsLongRunning excludes the request from the duration metric.
	IsLongRunning bool
	// indexHeaderValue is the value of the Orrery-Index header, or zero if the header has not been
	// set.
	indexHeaderValue uint64
	// requestBodyDigest is the digest of the request body, if the request has an ID.
	requestBodyDigest [32]byte

	// Principal is the authenticated client.
	Principal access.Principal
	// Audit holds what the audit log needs to know about the request.
	Audit AuditState
	// AuthError explains why the client is not authenticated. It is nil if the client is.
	AuthError error

	// Namespace is the request's namespace. It is "" for the default one.
	Namespace string
	// Traceparent is the trace context for the work that the request starts, or "".
	Traceparent string
	// StreamNamespace is the namespace whose quota a stream counts toward if its route has no Namespace.
	StreamNamespace string
	// TokenGrant represents the client's validated token and signals its revocation. It is nil if
	// the client has no valid token.
	TokenGrant *tokenset.Grant
	// WatchToken is the ID of the request's watch token, or "". Watchers have their own limits.
	WatchToken string
	// OnStreamStart, if not nil, is called once the headers of a streamed response have been sent.
	OnStreamStart func()

	// etagRevision is the revision to put in the ETag header. The header is sent only if
	// hasETagRevision is set.
	etagRevision    uint64
	hasETagRevision bool

	// BodyFullyRead is set when the request body has been read completely.
	BodyFullyRead bool
	// CaughtUpWithLeader is set once this node has applied every write that was acknowledged before
	// this request started.
	CaughtUpWithLeader bool
	// Stale is set if the request is a read for which this node tried and failed to catch up.
	Stale bool
	// Committed is set once a command of this request is known to have been committed and accepted.
	// From then on, WriteError never reports that the request had no effect.
	Committed bool
	// AdmissionWorkBudget limits the work spent on validating the jobs of a bulk request. It is nil
	// for other requests.
	AdmissionWorkBudget *budget.Budget
}

// StaleHeader marks a response that may omit acknowledged writes.
const StaleHeader = "Orrery-Stale"

// LeaderHeader holds the URL of the leader's API, in a follower's response to a POST request that changes state.
const LeaderHeader = "Orrery-Leader"

// StatusClientGone is the status recorded in metrics and logs if the client disconnects before the
// response is written. This status is never sent to a client.
const StatusClientGone = 499

// Require returns an error that names the permission unless the client has it for the target.
func (x *Exchange) Require(required access.Permission, t access.Target) error {
	// Check returns a pointer type. Returning a nil one directly would produce a non-nil error.
	if err := x.Principal.Check(required, t); err != nil {
		return err
	}
	return nil
}

// WriteHeader implements http.ResponseWriter.
func (x *Exchange) WriteHeader(status int) {
	x.EndPage()
	if x.Status == 0 {
		x.Status = status
	}
	x.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (x *Exchange) Write(b []byte) (int, error) {
	if x.Status == 0 {
		x.Status = http.StatusOK
	}
	if err := x.checkMaySendData(x.Status); err != nil {
		return 0, err
	}
	return x.ResponseWriter.Write(b)
}

// Unwrap returns the underlying writer, for http.ResponseController and WebSocket upgrades.
func (x *Exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Hijack implements http.Hijacker for agent connections. The returned connection is closed if the
// client's token is revoked.
func (x *Exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(x.ResponseWriter).Hijack()
	grant := x.TokenGrant
	if err != nil || grant == nil {
		return conn, rw, err
	}

	// The connection is a user of the grant until it is closed or revoked. Whichever happens first removes that user.
	grant.AddUsers(1)
	revocable := &revocableConn{Conn: conn, grant: grant}
	revocable.stopRevocationWatch = context.AfterFunc(grant.RevocationCtx, func() {
		grant.AddUsers(-1)
		_ = conn.Close()
	})
	return revocable, rw, nil
}

// revocableConn is a connection that is closed when its token is revoked.
type revocableConn struct {
	net.Conn
	grant               *tokenset.Grant
	stopRevocationWatch func() bool
}

// TokenRevoked reports whether the connection's token has been revoked. Agent sessions use it to
// report why a read or write failed.
func (c *revocableConn) TokenRevoked() bool { return c.grant.RevocationCtx.Err() != nil }

// Close implements net.Conn.
func (c *revocableConn) Close() error {
	if c.stopRevocationWatch() {
		c.grant.AddUsers(-1)
	}
	return c.Conn.Close()
}

// SetIndexHeader sets the Orrery-Index header. The header promises that the response reflects
// all log entries up to that index.
func (x *Exchange) SetIndexHeader(index uint64) {
	x.indexHeaderValue = index
	x.Header().Set("Orrery-Index", strconv.FormatUint(index, 10))
}

// RaiseIndexHeader calls SetIndexHeader if index is higher than the one that is already set.
func (x *Exchange) RaiseIndexHeader(index uint64) {
	if index > x.indexHeaderValue {
		x.SetIndexHeader(index)
	}
}

// WriteJSON responds with v as JSON.
func (x *Exchange) WriteJSON(status int, v any) error {
	b := GetBuffer()
	defer PutBuffer(b)
	if err := AppendJSONLine(b, v); err != nil {
		return err
	}
	x.WriteBody(status, MediaJSON, b)
	return nil
}

// WriteBody responds with the contents of body. If the response's ETag matches the request's
// If-None-Match header, WriteBody responds with 304 Not Modified instead.
func (x *Exchange) WriteBody(status int, media string, body *bytes.Buffer) {
	var err error
	if x.buildsPage && status == http.StatusOK {
		err = x.ReserveEncodingMemory(body.Len())
	}
	err = cmp.Or(err, x.checkMaySendData(status))
	if err != nil {
		x.WriteError(err)
		return
	}

	x.Memory.Shrink(int64(body.Cap())) // the response is encoded, so only its buffer is still in use
	header := x.Header()
	if x.hasETagRevision && x.Write304IfETagMatches(body.Bytes()) {
		return
	}

	header.Set("Content-Type", media)
	header.Set("Content-Length", strconv.Itoa(body.Len()))
	x.WriteHeader(status)
	if body.Len() <= SocketBufferBytes {
		_, _ = x.ResponseWriter.Write(body.Bytes())
		return
	}

	rc := http.NewResponseController(x.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(ResponseTimeout))
	_, _ = x.ResponseWriter.Write(body.Bytes())
	_ = rc.SetWriteDeadline(time.Time{})
}

// If a client stops reading, a write that does not fit into the socket buffer blocks. These
// constants limit how long such a write may block.
const (
	// SocketBufferBytes is the number of bytes that the kernel is assumed to buffer while the
	// client is not reading.
	SocketBufferBytes = 32 << 10
	// ResponseTimeout limits how long a client may take to read a response that is larger than
	// SocketBufferBytes.
	ResponseTimeout = time.Minute
)

// AppendJSONLine appends the JSON encoding of v to b, followed by a newline. It does not escape HTML
// characters, so payloads stay as users wrote them.
func AppendJSONLine(b *bytes.Buffer, v any) error {
	enc := json.NewEncoder(b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	return nil
}

// NamespacedURL adds the request's namespace to path as a query parameter. For the default
// namespace, it returns path unchanged.
func (x *Exchange) NamespacedURL(path string) string {
	if x.Namespace == "" {
		return path
	}
	return path + "?namespace=" + x.Namespace
}

// NamespacedKey returns the key of the named resource in the request's namespace.
func (x *Exchange) NamespacedKey(name string) model.Key { return model.KeyOf(x.Namespace, name) }

// Context returns the request's context.
func (x *Exchange) Context() context.Context { return x.Request.Context() }

// Key returns the key of the resource that the URL path names.
func (x *Exchange) Key() model.Key { return x.NamespacedKey(x.Name) }

// Locate reports the path of the resource that the request has created, or has found to exist already.
func (x *Exchange) Locate(path string, existing bool) {
	header := "Content-Location"
	x.Created = !existing
	if x.Created {
		header = "Location"
	}
	x.Header().Set(header, x.NamespacedURL(path))
}
