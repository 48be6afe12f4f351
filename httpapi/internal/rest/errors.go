package rest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/textutil"
)

// HTTPError is an error that knows more than a job.Error: which fields are wrong, or
// a status that belongs to HTTP alone.
type HTTPError struct {
	Cause *job.Error
	// Status overrides the one of the kind; zero means that of the kind.
	Status int
	Fields []job.FieldError
	// allow goes into the Allow header.
	allow string
	// Revision is what the ETag header says of a row that is not as the request wants it;
	// zero is none.
	Revision uint64
}

// Error returns the message.
func (f *HTTPError) Error() string { return f.Cause.Error() }

// Unwrap makes errors.As find the job.Error.
func (f *HTTPError) Unwrap() error { return f.Cause }

// statusForKind is the only place where kinds become HTTP statuses.
func statusForKind(k job.ErrorKind) int {
	switch k {
	case job.Invalid:
		return http.StatusBadRequest
	case job.NotFound:
		return http.StatusNotFound
	case job.Conflict:
		return http.StatusConflict
	case job.IdempotencyMismatch:
		return http.StatusUnprocessableEntity
	case job.TooLarge:
		return http.StatusRequestEntityTooLarge
	case job.Unauthorized:
		return http.StatusUnauthorized
	case job.Forbidden:
		return http.StatusForbidden
	case job.Unavailable:
		return http.StatusServiceUnavailable
	case job.Overloaded:
		return http.StatusTooManyRequests
	case job.Unknown:
		return http.StatusGatewayTimeout
	case job.Internal:
	}
	return http.StatusInternalServerError
}

// defaultHint is what to do next about codes that come from further down, where the
// API is not known.
func defaultHint(code string) string {
	switch code {
	case job.ErrJobNotFound.Code:
		return "jobs are deleted some time after they ended; GET /v1/jobs lists those that there are"
	case job.ErrAgentNotFound.Code:
		return "GET /v1/agents lists those that there are"
	case job.ErrQueueNotFound.Code:
		return "a queue exists from the first job in it; GET /v1/queues lists those that there are"
	case job.ErrTypeNotFound.Code:
		return "GET /v1/types lists those of which something is said; jobs of others run as well"
	case job.ErrScheduleNotFound.Code:
		return "GET /v1/schedules lists those that there are"
	case job.ErrBatchNotFound.Code:
		return "batches are deleted some time after they ended; GET /v1/batches lists those that there are"
	case job.ErrOperationNotFound.Code:
		return "GET /v1/operations lists those that there are"
	case "events_trimmed":
		return "read on with after=oldest, and fetch what you need of the jobs themselves"
	}
	return ""
}

// Invalid is a request that can never succeed as it is.
func Invalid(code, format string, args ...any) *HTTPError {
	return &HTTPError{Cause: job.Errorf(job.Invalid, code, format, args...)}
}

// InvalidFields is a request with mistakes in it. There must be at least one.
func InvalidFields(code string, fields []job.FieldError) *HTTPError {
	detail := FormatFieldError(fields[0])
	switch n := len(fields) - 1; {
	case len(fields) == MaxFieldErrors:
		detail += fmt.Sprintf(" (and at least %d more faults)", n) // the decoder says no more
	case n == 1:
		detail += " (and one more fault)"
	case n > 1:
		detail += fmt.Sprintf(" (and %d more faults)", n)
	}
	return &HTTPError{Cause: job.Errorf(job.Invalid, code, "%s", detail), Fields: fields}
}

// FormatFieldError is a fault together with where it is: "priority is 10; it must be 0 to 9".
func FormatFieldError(e job.FieldError) string {
	switch place := strings.TrimLeft(e.Pointer, "/?"); {
	case place != "":
		return place + " " + e.Detail
	case strings.HasPrefix(e.Detail, "must be "), strings.HasPrefix(e.Detail, "has "):
		return "the body " + e.Detail
	}
	return e.Detail
}

func TooLarge(pointer, detail string) *HTTPError {
	return &HTTPError{
		Cause:  job.Errorf(job.TooLarge, "too_large", "%s", FormatFieldError(job.FieldError{Pointer: pointer, Detail: detail})),
		Fields: []job.FieldError{{Pointer: pointer, Detail: detail}},
	}
}

func NoRoute(method, path, near string) *HTTPError {
	e := job.Errorf(job.NotFound, "no_such_route", "there is no %s %s", method, textutil.Excerpt(path))
	if near != "" {
		e = e.WithHint("did you mean %s? GET /openapi.json lists every route", near)
	} else {
		e = e.WithHint("GET /openapi.json lists every route, /docs shows them")
	}
	return &HTTPError{Cause: e}
}

func MethodNotAllowed(method, path, allow string) *HTTPError {
	return &HTTPError{
		Cause:  job.Errorf(job.Invalid, "method_not_allowed", "%s cannot be used with %s", textutil.Excerpt(method), textutil.Excerpt(path)).WithHint("allowed: %s", allow),
		Status: http.StatusMethodNotAllowed,
		allow:  allow,
	}
}

func errNotAcceptable(offers []string) *HTTPError {
	return &HTTPError{
		Cause:  job.Errorf(job.Invalid, "not_acceptable", "this is not available in any format of the Accept header").WithHint("available: %s", strings.Join(offers, ", ")),
		Status: http.StatusNotAcceptable,
	}
}

func errMediaType(got string, want []string) *HTTPError {
	detail := fmt.Sprintf("a body of type %s is not understood here", textutil.Excerpt(got))
	if got == "" {
		detail = "the request does not say what type its body has"
	}
	return &HTTPError{
		Cause:  job.Errorf(job.Invalid, "unsupported_media_type", "%s", detail).WithHint("send Content-Type: %s; with curl, use --json instead of -d", strings.Join(want, " or ")),
		Status: http.StatusUnsupportedMediaType,
	}
}

func errEncoding(got string) *HTTPError {
	return &HTTPError{
		Cause:  job.Errorf(job.Invalid, "unsupported_content_encoding", "a body in the encoding %s is not understood", textutil.Excerpt(got)).WithHint("send it without Content-Encoding"),
		Status: http.StatusUnsupportedMediaType,
	}
}

// PublicProblem makes the public form of err. The second result is false for a fault
// of our own, whose text must not reach a client.
func PublicProblem(err error) (*api.Problem, bool) {
	p := &api.Problem{}
	f, isFault := errors.AsType[*HTTPError](err)
	e, ok := errors.AsType[*job.Error](err)
	switch {
	case ok:
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		e = job.Errorf(job.Unavailable, "timeout", "the request was not done in time").WithHint("try again, with the same Orrery-Request-Id or idempotency key")
	default:
		return nil, false
	}
	if e.Kind == job.Internal {
		return nil, false
	}
	p.Status, p.Code, p.Detail, p.Hint, p.Job = statusForKind(e.Kind), e.Code, e.Message, e.Hint, e.Job
	if isFault {
		p.Errors = f.Fields
		if f.Status != 0 {
			p.Status = f.Status
		}
	}
	if p.Code == "" {
		p.Code = "error"
	}
	if p.Hint == "" {
		p.Hint = defaultHint(p.Code)
	}
	setTypeAndTitle(p)
	return p, true
}

func setTypeAndTitle(p *api.Problem) {
	p.Type = "urn:orrery:problem:" + p.Code
	p.Title = http.StatusText(p.Status)
}

// internalProblem logs err under a new reference and returns what the client is told.
func (w *Response) internalProblem(ctx context.Context, err error, attrs ...any) *api.Problem {
	p := &api.Problem{
		Status:    http.StatusInternalServerError,
		Code:      "internal",
		Reference: strings.ToLower(rand.Text()[:10]),
	}
	p.Detail = "something went wrong inside the node; its log says more under reference " + p.Reference
	setTypeAndTitle(p)
	w.server.log.ErrorContext(ctx, "request failed", append([]any{referenceAttr(p.Reference), obs.Err(err)}, attrs...)...)
	return p
}

// ToProblem makes the public form of any error.
func (w *Response) ToProblem(ctx context.Context, err error) *api.Problem {
	if p, ok := PublicProblem(err); ok {
		return p
	}
	return w.internalProblem(ctx, err)
}

// retryAfterSeconds is how many seconds a client is asked to wait before it tries again.
const retryAfterSeconds = "1"

// WriteError answers with err.
func (w *Response) WriteError(r *http.Request, err error) {
	if r.Context().Err() != nil && errors.Is(err, context.Canceled) {
		// The client is gone: nobody reads an answer.
		w.Status = statusClientGone
		return
	}
	if w.Status != 0 {
		// The answer has begun; all that is left is to end it.
		w.server.log.DebugContext(r.Context(), "answer broke off", obs.Err(err))
		return
	}
	p, ok := PublicProblem(err)
	if !ok {
		p = w.internalProblem(r.Context(), err, MethodAttr(r.Method), URLPathAttr(r.URL.Path))
	}
	h := w.Header()
	switch p.Status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		h.Set("Retry-After", retryAfterSeconds)
	case http.StatusUnauthorized:
		h.Set("WWW-Authenticate", `Bearer realm="orrery"`)
	}
	for _, name := range []string{"Content-Encoding", "Cache-Control", "ETag", "Last-Modified"} {
		h.Del(name)
	}
	if f, isFault := errors.AsType[*HTTPError](err); isFault {
		if f.allow != "" {
			h.Set("Allow", f.allow)
		}
		if f.Revision != 0 {
			h.Set("ETag", fmt.Sprintf(`"%d"`, f.Revision))
		}
	}
	h.Set("Content-Type", "application/problem+json")
	body, err := json.Marshal(p)
	if err != nil {
		// A Problem holds strings and a number: this cannot happen.
		body = []byte(`{}`)
	}
	body = append(body, '\n')
	h.Set("Content-Length", strconv.Itoa(len(body)))
	unread := w.hasUnreadBody(r)
	if unread { // the server itself reads on before it sends the header
		_ = http.NewResponseController(w.ResponseWriter).SetReadDeadline(time.Now().Add(w.server.DrainTimeout))
	}
	w.WriteHeader(p.Status)
	_, _ = w.Write(body)
	if unread {
		w.drainBody(r)
	}
}

func InvalidHeader(name, detail string) error {
	return InvalidFields("invalid_header", []job.FieldError{{Pointer: name, Detail: detail}})
}

func IsRevisionConflict(err error) bool {
	return errors.Is(err, &job.Error{Kind: job.Conflict, Code: "revision_conflict"})
}

// PrefixPointers moves faults to where what they are about stands.
func PrefixPointers(p FieldPath, fields []job.FieldError) []job.FieldError {
	if parent := p.String(); parent != "" {
		for i := range fields {
			fields[i].Pointer = parent + fields[i].Pointer
		}
	}
	return fields
}

// MergeFieldErrors takes over what is wrong with the template. What is not about its fields is
// returned.
func MergeFieldErrors(d *Decoder, inner error) error {
	f, ok := inner.(*HTTPError) //nolint:errorlint // made by the decoder, never wrapped
	if !ok || f.Cause.Kind != job.Invalid {
		return inner
	}
	for _, e := range f.Fields {
		d.AddError(f.Cause.Code, e)
	}
	return nil
}

// The attributes of log records that only the API has.
func MethodAttr(m string) slog.Attr { return slog.String("method", m) }

func URLPathAttr(p string) slog.Attr { return slog.String("url_path", p) }

func referenceAttr(ref string) slog.Attr { return slog.String("reference", ref) }
