package notify

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/retryafter"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/builtin"
)

const (
	// BytesPerRequest is the memory to reserve for a request in flight, apart from its payload. A
	// request passes through these phases, each of which needs less than this amount:
	//
	//   - The TLS handshake buffers a certificate message of up to 256 KiB.
	//   - The response headers are parsed, which can take 25 times their size.
	//   - The body is read and encoded, and the output waits to be committed.
	BytesPerRequest = 512 << 10
	// maxResponseHeaderBytes is the maximum size of a response's status line and headers.
	maxResponseHeaderBytes = 16 << 10
	// maxResponseBytes limits the response body, both as it is read and after JSON encoding.
	maxResponseBytes = 128 << 10
)

// Sender sends the requests and messages of notify steps. It is safe for concurrent use.
type Sender struct {
	network          sockets.Network
	restrictedDialer *net.Dialer
	// mailRootCAs verifies mail servers. It is nil, which selects the system's CAs, except in tests.
	mailRootCAs *x509.CertPool
}

// NewSender returns a Sender that connects only to public addresses and to the addresses and
// networks in the allow list.
func NewSender(network sockets.Network, allow []string) (*Sender, error) {
	dialer, err := builtin.PublicDialer(allow)
	if err != nil {
		return nil, err
	}

	check := dialer.Control
	dialer.Control = func(network, address string, c syscall.RawConn) error {
		if check(network, address, c) != nil { // that error's advice is for agents
			return fmt.Errorf("%s is not a public address; to allow it, start every node with --notify-allow %[1]s", address)
		}
		return nil
	}
	return &Sender{network: network, restrictedDialer: dialer}, nil
}

func (s *Sender) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return s.network.Dial(ctx, s.restrictedDialer, addr)
}

// Send sends one request and returns the step's output. The caller must limit the number of
// requests in flight.
func (s *Sender) Send(ctx context.Context, request *workflow.NotifyRequest) (job.JSON, *job.RunError) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout.Duration())
	defer cancel()

	var output job.JSON
	var err error
	if request.Message != nil {
		output, err = s.sendToChannel(ctx, request.Message, request.SecretValues)
	} else {
		output, err = roundTrip(ctx, newSingleUseClient(ctx, s.dial), request)
	}
	if err == nil {
		return output, nil
	}

	masked := maskError(err, request.SecretValues)
	return nil, &job.RunError{
		Kind:       masked.kind,
		Message:    masked.message,
		HTTPStatus: masked.httpStatus,
		RetryAfter: job.DurationOf(masked.retryAfter),
	}
}

// newSingleUseClient returns a client for a single request. The client's sockets are closed when
// ctx ends.
//
// Each request has its own transport, so that limiting the number of requests also limits the
// number of file descriptors. A shared transport could keep sockets open after a request ended, for
// an unfinished dial or an unfinished TLS handshake.
//
// The client uses neither HTTP/2 nor compression. They gain little for one small response, and
// their buffers would not fit into BytesPerRequest.
func newSingleUseClient(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if err == nil {
					context.AfterFunc(ctx, func() { _ = conn.Close() })
				}
				return conn, err
			},
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxResponseHeaderBytes,
		},
		// Do not follow redirects. The request may contain secrets, so it must go only to the URL
		// in the workflow definition.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// The error kinds of a step whose destination returned an error, or could not be reached.
const (
	rejectedKind    = "rejected"
	unreachableKind = "unreachable"
)

// errIncompleteSuccess means that the status was 2xx, but the body did not arrive.
var errIncompleteSuccess = errors.New("read the response")

// sendError is a failure with a known error kind.
type sendError struct {
	kind, message string
	httpStatus    int
	retryAfter    time.Duration
	accepted      []string
}

func (e *sendError) Error() string { return e.message }

// RetryAfter returns the delay that the receiver requested, or zero.
func (e *sendError) RetryAfter() time.Duration { return e.retryAfter }

// Accepted returns the email recipients or PagerDuty events that were accepted, or nil if the attempt failed as a whole.
func (e *sendError) Accepted() []string { return e.accepted }

// maskError removes secrets from an error, which can quote any part of a response.
func maskError(err error, secrets map[string]string) *sendError {
	masked := &sendError{kind: unreachableKind}
	if e, ok := errors.AsType[*sendError](err); ok {
		*masked = *e
	}
	masked.message = err.Error()
	if len(secrets) > 0 {
		masked.message = new(secret.Masker).With(secrets).Text(masked.message, secret.Edges{})
	}
	return masked
}

// newHTTPRequest builds a request with its headers and signature.
func newHTTPRequest(ctx context.Context, request *workflow.NotifyRequest) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, request.Method, request.URL, bytes.NewReader(request.Body))
	if err != nil {
		return nil, err
	}

	if len(request.Body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	req.Header.Set("User-Agent", "orrery")
	if request.Traceparent != "" {
		req.Header.Set(traceparent.Header, request.Traceparent)
	}
	for _, header := range request.Headers {
		req.Header.Set(header.Key, header.Value)
	}
	for _, header := range request.SecretHeaders {
		req.Header.Set(header.Key, payloads.SecretHeader(header.Value).Expand(request.SecretValues))
	}

	if request.SigningSecret != "" {
		mac := hmac.New(sha256.New, []byte(request.SecretValues[request.SigningSecret]))
		_, _ = mac.Write(request.Body)
		req.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	}
	return req, nil
}

// roundTrip sends one request, and returns the status and body of the response as JSON.
func roundTrip(ctx context.Context, client *http.Client, request *workflow.NotifyRequest) (job.JSON, error) {
	req, err := newHTTPRequest(ctx, request)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	retryAfter := retryafter.Parse(resp.Header)
	hasJSONType := payloads.IsJSONContentType(resp.Header.Get("Content-Type"))
	resp.Header, resp.Trailer = nil, nil // free the headers, because the body may be slow to arrive
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err != nil {
		if resp.StatusCode/100 == 2 {
			err = fmt.Errorf("%w: %w", errIncompleteSuccess, err)
		}
		return nil, err
	}

	body, isJSON := decodeBody(body, hasJSONType) // before masking, which does not recognize UTF-16
	received := body
	if len(request.SecretValues) > 0 {
		body = bytes.Clone(received) // the masker works in place
		masker := new(secret.Masker).With(request.SecretValues)
		if len(body) > maxResponseBytes { // the body may have been cut in the middle of a secret
			masker.Overwrite(body, secret.Edges{End: true})
		}
		body = masker.JSON(body) // also masks a body that is not JSON
	}

	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		if strings.HasPrefix(http.DetectContentType(body), "text/html") { // a debug page can reveal the receiver's secrets
			body = []byte("an HTML page")
		}
		return nil, &sendError{
			kind:       rejectedKind,
			httpStatus: resp.StatusCode,
			retryAfter: retryAfter,
			message:    fmt.Sprintf("the request was rejected with status %s: %.200s", resp.Status, body),
		}
	}
	return encodeOutput(resp.StatusCode, received, body, isJSON)
}

// decodeBody returns the JSON in a response without its byte order mark, or else the unchanged body. Without a
// JSON content type, only an object or an array counts as JSON, because text such as 1.10 or true may be a string.
func decodeBody(body []byte, hasJSONType bool) (_ []byte, isJSON bool) {
	text := textfile.Decode(body)
	if len(body) > maxResponseBytes || !job.JSON(text).Valid() {
		return body, false
	}
	if first := jsonscan.Trim(text)[0]; hasJSONType || first == '{' || first == '[' {
		return text, true
	}
	return body, false
}

// encodeOutput returns the output of a step that received a successful response.
// The masked body is embedded as JSON if isJSON is set and it is still valid, and otherwise as a string. If it
// differs from the received body, its field gets a suffix, so that an expression that reads "body" fails.
func encodeOutput(status int, received, masked []byte, isJSON bool) (job.JSON, error) {
	body := any(json.RawMessage(masked))
	isTruncated := len(received) > maxResponseBytes
	if raw := job.JSON(masked); !isJSON || isTruncated || !raw.Valid() || raw.Depth() > job.MaxJSONDepth {
		// Replace invalid UTF-8 here, because its encoded size depends on the version of Go.
		text := string(bytes.Runes(masked))
		prefix := truncateToEncodedSize(text, maxResponseBytes)
		isTruncated = isTruncated || len(prefix) < len(text)
		body = prefix
	}

	output := struct {
		Status        int `json:"status"`
		Body          any `json:"body,omitempty"`
		BodyTruncated any `json:"body_truncated,omitempty"`
		BodyAltered   any `json:"body_altered,omitempty"`
	}{Status: status}
	switch {
	case isTruncated:
		output.BodyTruncated = body
	case !bytes.Equal(masked, received) || !utf8.Valid(received):
		output.BodyAltered = body
	default:
		output.Body = body
	}
	return encodeJSON(output)
}

func encodeJSON(v any) (job.JSON, error) {
	var buf bytes.Buffer
	encoder := json.NewEncoder(&buf)
	encoder.SetEscapeHTML(false) // escaping could make a JSON body six times larger
	if err := encoder.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSpace(buf.Bytes()), nil
}

// truncateToEncodedSize returns a prefix of s, which is valid UTF-8, that takes at most limit bytes inside a JSON string.
func truncateToEncodedSize(s string, limit int) string {
	for i, r := range s {
		switch {
		case strings.ContainsRune("\"\\\b\f\n\r\t", r):
			limit -= len(`\n`)
		case r < ' ', r == '\u2028', r == '\u2029':
			limit -= len(`\u0000`)
		default:
			limit -= utf8.RuneLen(r)
		}
		if limit < 0 {
			return s[:i]
		}
	}
	return s
}
