package rest

import (
	"cmp"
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
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// HTTPError adds HTTP details to a job.Error, such as the invalid fields or a specific status.
type HTTPError struct {
	Cause *job.Error
	// StatusOverride, if not zero, replaces the HTTP status that would be derived from the error
	// kind of Cause.
	StatusOverride int
	FieldErrors    []job.FieldError
	// allowHeaderValue is the value of the Allow header.
	allowHeaderValue string
	// CurrentRevision, if not zero, is sent as the ETag after a failed precondition.
	CurrentRevision uint64
}

// Error returns the message.
func (e *HTTPError) Error() string { return e.Cause.Error() }

// Unwrap returns the underlying job.Error.
func (e *HTTPError) Unwrap() error { return e.Cause }

// statusForKind maps an error kind to its HTTP status. No other code maps error kinds to statuses.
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

// defaultHints holds hints for the errors that have none of their own, by code.
var defaultHints = map[string]job.Advice{
	job.ErrJobNotFound.Code: job.Advisef(
		"the job may be in another namespace, and finished jobs are deleted after their retention period; list jobs with %s",
		job.ActionListJobs.Action()),
	job.ErrAgentNotFound.Code: job.Advisef("list agents with %s", job.ActionListAgents.Action()),
	job.ErrQueueNotFound.Code: job.Advisef(
		"a queue is created when its first job is submitted; list queues with %s",
		job.ActionListQueues.Action()),
	job.ErrTypeNotFound.Code: job.Advisef(
		"list defined job types with %s; a type does not need a definition for its jobs to run",
		job.ActionListTypes.Action()),
	job.ErrScheduleNotFound.Code: job.Advisef("list schedules with %s", job.ActionListSchedules.Action()),
	job.ErrBatchNotFound.Code: job.Advisef(
		"the batch may be in another namespace, and finished batches are deleted after their retention period; list batches with %s",
		job.ActionListBatches.Action()),
	job.ErrOperationNotFound.Code: job.Advisef(
		"operations are deleted a week after they finish; list the remaining operations with %s",
		job.ActionListOperations.Action()),
	"events_trimmed": job.Advisef("resume with after=oldest, and fetch the jobs directly to recover the state that you missed"),
}

// BadRequest returns a 400 error.
func BadRequest(code, format string, args ...any) *HTTPError {
	return &HTTPError{Cause: job.Errorf(job.Invalid, code, format, args...)}
}

// InvalidFields returns a 400 error for one or more validation errors.
func InvalidFields(code string, fields []job.FieldError) *HTTPError {
	detail := FormatFieldError(fields[0])
	others := len(fields) - 1
	switch {
	case len(fields) == MaxFieldErrors: // the decoder may have dropped further errors
		detail += fmt.Sprintf(" (and at least %d more errors)", others)
	case others == 1:
		detail += " (and 1 more error)"
	case others > 1:
		detail += fmt.Sprintf(" (and %d more errors)", others)
	}
	return &HTTPError{Cause: job.Errorf(job.Invalid, code, "%s", detail), FieldErrors: fields}
}

// FormatFieldError returns the text of a validation error, prefixed with the name of the field. An
// example is "priority is 10; it must be 0 to 9".
func FormatFieldError(e job.FieldError) string {
	if field := strings.TrimLeft(e.Pointer, "/?"); field != "" {
		return field + " " + e.Detail
	}
	return e.Detail
}

// AboutBody makes the request body the subject of e's message, and returns e. It is for an error
// with an empty pointer and a detail such as "must be an object".
func (e *HTTPError) AboutBody() *HTTPError {
	e.Cause.Message = "the body " + e.Cause.Message
	return e
}

// TooLarge returns a 413 error for the field at the given JSON pointer, or for the whole body if
// the pointer is empty.
func TooLarge(pointer, detail string) *HTTPError {
	field := job.FieldError{Pointer: pointer, Detail: detail}
	return &HTTPError{
		Cause:       job.Errorf(job.TooLarge, "too_large", "%s", FormatFieldError(field)),
		FieldErrors: []job.FieldError{field},
	}
}

// RouteNotFound returns the 404 error for an unknown path. If a suggestion is given, the error's hint
// includes it.
func RouteNotFound(method, path, suggestion string) *HTTPError {
	e := job.Errorf(job.NotFound, "route_not_found", "route %s %s not found", method, textutil.Excerpt(path))
	if suggestion != "" {
		e = e.WithHint("did you mean %s? GET /openapi.json lists every route", suggestion)
	} else {
		e = e.WithHint("see GET /openapi.json for a list of routes, or /docs for the documentation")
	}
	return &HTTPError{Cause: e}
}

// MethodNotAllowed returns a 405 error. The allow argument becomes the value of the Allow header.
// If putPath is not empty, the hint suggests creating an item with a PUT request to it.
func MethodNotAllowed(method, path, allow, putPath string) *HTTPError {
	hint := "allowed methods: " + allow
	if putPath != "" {
		hint = "to create one, use PUT " + putPath + "; this path allows only " + allow
	}

	cause := job.Errorf(job.Invalid, "method_not_allowed", "method %s is not allowed for %s",
		textutil.Excerpt(method), textutil.Excerpt(path))
	return &HTTPError{
		Cause:            cause.WithHint("%s", hint),
		StatusOverride:   http.StatusMethodNotAllowed,
		allowHeaderValue: allow,
	}
}

func errNotAcceptable(offers []string) *HTTPError {
	cause := job.Errorf(job.Invalid, "not_acceptable", "the response is not available in any media type that the Accept header allows").
		WithHint("available media types: %s", strings.Join(offers, ", "))
	return WithStatus(http.StatusNotAcceptable, cause)
}

func errUnsupportedMediaType(got string, want []string) *HTTPError {
	detail := fmt.Sprintf("unsupported Content-Type %s", textutil.Excerpt(got))
	if got == "" {
		detail = "the request has no Content-Type header"
	}
	cause := job.Errorf(job.Invalid, "unsupported_media_type", "%s", detail).
		WithHint("send Content-Type: %s; with curl, use --json instead of -d", strings.Join(want, " or "))
	return WithStatus(http.StatusUnsupportedMediaType, cause)
}

func errUnsupportedEncoding(got string) *HTTPError {
	cause := job.Errorf(job.Invalid, "unsupported_content_encoding", "unsupported Content-Encoding %s", textutil.Excerpt(got)).
		WithHint("send the body uncompressed, without a Content-Encoding header")
	return WithStatus(http.StatusUnsupportedMediaType, cause)
}

// ProblemFromError converts err to a response body. It returns false if err is an internal error,
// because the text of such an error must not reach a client.
func ProblemFromError(err error) (*api.Problem, bool) {
	cause, ok := errors.AsType[*job.Error](err)
	if !ok {
		isContextErr := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
		if !isContextErr {
			return nil, false
		}
		cause = job.Errorf(job.Unavailable, "timeout", "the request timed out").
			WithHint("retry with the same Orrery-Request-Id or idempotency key")
	}
	if cause.Kind == job.Internal {
		return nil, false
	}

	problem := &api.Problem{
		Status: statusForKind(cause.Kind),
		Code:   cmp.Or(cause.Code, "error"),
		Detail: cause.Message,
		Job:    cause.Job,
	}
	if httpErr, ok := errors.AsType[*HTTPError](err); ok {
		problem.Errors = httpErr.FieldErrors
		problem.Status = cmp.Or(httpErr.StatusOverride, problem.Status)
	}
	setTypeAndTitle(problem)

	hint := cause.Advice()
	if hint.Text == "" {
		hint = defaultHints[problem.Code]
	}
	problem.Hint = hint.Text
	problem.HintParts = hint.Parts
	return problem, true
}

func setTypeAndTitle(p *api.Problem) {
	p.Type = "urn:orrery:problem:" + p.Code
	p.Title = http.StatusText(p.Status)
}

// logAndHideInternalError logs err together with a random reference code. The returned problem
// contains the reference code but not the text of err. An operator can use the code to find the
// details in the log.
func (x *Exchange) logAndHideInternalError(ctx context.Context, err error, attrs ...any) *api.Problem {
	problem := &api.Problem{
		Status:    http.StatusInternalServerError,
		Code:      "internal",
		Reference: strings.ToLower(rand.Text()[:10]),
	}
	problem.Detail = "internal error; for details, search the node's log for reference " + problem.Reference
	setTypeAndTitle(problem)

	common := []any{slog.String("reference", problem.Reference), obs.Err(err), traceparent.LogAttr(x.Traceparent)}
	x.server.log.ErrorContext(ctx, "request failed", append(common, attrs...)...)
	return problem
}

// ToProblem converts any error to a response body. If err is an internal error, ToProblem logs it
// and leaves its text out of the response.
func (x *Exchange) ToProblem(ctx context.Context, err error) *api.Problem {
	if p, ok := ProblemFromError(err); ok {
		return p
	}
	return x.logAndHideInternalError(ctx, err)
}

// retryAfterSeconds is the value of the Retry-After header in 429 and 503 responses.
const retryAfterSeconds = "1"

// WriteError responds with err as application/problem+json (RFC 9457). If the response has already
// started, WriteError only logs the error.
func (x *Exchange) WriteError(err error) {
	if x.Context().Err() != nil && errors.Is(err, context.Canceled) {
		// The client has disconnected, so there is no need to write a response.
		x.Status = StatusClientGone
		return
	}
	if x.Status != 0 {
		// The status has already been sent, so the error can only be logged.
		x.server.log.DebugContext(x.Context(), "response aborted", obs.Err(err), traceparent.LogAttr(x.Traceparent))
		return
	}

	// Revoking a token cancels the reads that are waiting with it. Report the revocation, not the cancellation.
	isCancelledRead := errors.Is(err, context.Canceled) && x.Request.Method == http.MethodGet
	if revoked := x.CheckNotRevoked(); revoked != nil && isCancelledRead {
		err = revoked
	}
	if x.Committed {
		err = errorAfterCommit(x.Request.Method, err)
	}

	problem, ok := ProblemFromError(err)
	if !ok {
		problem = x.logAndHideInternalError(x.Context(), err, MethodAttr(x.Request.Method), URLPathAttr(x.Request.URL.Path))
	}
	x.Audit.ErrorCode = problem.Code
	if problem.Code == access.CodeDenied {
		x.Audit.Denial = problem.Detail
	}

	setErrorHeaders(x.Header(), problem.Status, err)
	x.writeProblem(problem)
}

// setErrorHeaders replaces the headers that the handler has set for a successful response.
func setErrorHeaders(header http.Header, status int, err error) {
	switch status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		header.Set("Retry-After", retryAfterSeconds)
	case http.StatusUnauthorized:
		header.Set("WWW-Authenticate", `Bearer realm="orrery"`)
	}

	for _, name := range []string{"Content-Encoding", "Cache-Control", "ETag", "Last-Modified", "Link", "Location", "Preference-Applied"} {
		header.Del(name)
	}
	if e, isHTTPError := errors.AsType[*HTTPError](err); isHTTPError {
		if e.allowHeaderValue != "" {
			header.Set("Allow", e.allowHeaderValue)
		}
		if e.CurrentRevision != 0 {
			header.Set("ETag", fmt.Sprintf(`"%d"`, e.CurrentRevision))
		}
	}
	header.Set("Content-Type", "application/problem+json")
}

// writeProblem sends the response, and then discards the unread part of the request body.
func (x *Exchange) writeProblem(problem *api.Problem) {
	body, err := json.Marshal(problem)
	if err != nil {
		// Unreachable: a Problem contains only strings and numbers.
		body = []byte(`{}`)
	}
	body = append(body, '\n')
	x.Header().Set("Content-Length", strconv.Itoa(len(body)))

	unread := x.hasUnreadBody()
	if unread { // set the deadline first: net/http may read the rest of the request body before it sends the response
		_ = http.NewResponseController(x.ResponseWriter).SetReadDeadline(time.Now().Add(BodyDrainTimeout))
	}
	x.WriteHeader(problem.Status)
	_, _ = x.Write(body)
	if unread {
		x.drainBody()
	}
}

// errorAfterCommit returns the error to report if a request fails with err after one of its commands
// was committed. Clients treat 429 and 503 as proof that a request had no effect, so those errors
// become outcome_unknown. An exceeded quota becomes a 409 instead, because retrying does not help.
func errorAfterCommit(method string, err error) error {
	problem, ok := ProblemFromError(err)
	if !ok {
		return err
	}

	switch {
	case problem.Code == job.CodeQuotaExceeded:
		return job.Errorf(job.Conflict, problem.Code, "part of the request took effect before it reached a quota: %s", problem.Detail).
			WithHint("check what changed; before you send the rest, lower the usage or ask a cluster administrator to raise the quota")
	case problem.Status == http.StatusTooManyRequests, problem.Status == http.StatusServiceUnavailable:
		e := *job.ErrOutcomeUnknown
		e.Message = "some or all of the request took effect before it failed: " + problem.Detail
		return &e
	case problem.Status == http.StatusNotFound && method != http.MethodDelete: // DELETE commits even if the resource never existed
		return job.Errorf(job.NotFound, problem.Code, "%s", problem.Detail).
			WithHint("the request took effect, but the resource no longer exists; do not repeat the request")
	}
	return err
}

// InvalidHeader returns a 400 error for a request header.
func InvalidHeader(name, detail string) error {
	return InvalidFields("invalid_header", []job.FieldError{{Pointer: name, Detail: detail}})
}

// IsRevisionConflict reports whether a command was rejected because the resource that it changes,
// such as a job or a limit, does not have the expected revision.
func IsRevisionConflict(err error) bool {
	return errors.Is(err, errRevisionConflict)
}

var errRevisionConflict = &job.Error{Kind: job.Conflict, Code: "revision_conflict"}

// PrefixFieldErrorPointers prepends p to the JSON pointer of each field error. It modifies the
// slice in place and returns it.
func PrefixFieldErrorPointers(p FieldPath, fields []job.FieldError) []job.FieldError {
	if parent := p.String(); parent != "" {
		for i := range fields {
			fields[i].Pointer = parent + fields[i].Pointer
		}
	}
	return fields
}

// MergeFieldErrors adds the field errors in inner to d and returns nil. If inner is not a
// validation error, MergeFieldErrors returns it unchanged.
func MergeFieldErrors(d *Decoder, inner error) error {
	httpErr, ok := inner.(*HTTPError) //nolint:errorlint // made by the decoder, never wrapped
	if !ok || httpErr.Cause.Kind != job.Invalid {
		return inner
	}
	for _, e := range httpErr.FieldErrors {
		d.AddError(httpErr.Cause.Code, e)
	}
	return nil
}

// MethodAttr returns the log attribute for a request method.
func MethodAttr(m string) slog.Attr { return slog.String("method", m) }

// URLPathAttr returns the log attribute for a request path, without any token in the path.
func URLPathAttr(p string) slog.Attr { return slog.String("url_path", AuditText(p)) }

// InvalidField returns a 400 error for the single field at a JSON pointer.
func InvalidField(code, pointer, detail string) *HTTPError {
	return InvalidFields(code, []job.FieldError{{Pointer: pointer, Detail: detail}})
}

// WithStatus returns an error whose HTTP status does not follow from its kind.
func WithStatus(status int, e *job.Error) *HTTPError {
	return &HTTPError{Cause: e, StatusOverride: status}
}
