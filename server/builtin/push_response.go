package builtin

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	// maxPageBytes is how much of an error page is searched for timeoutText.
	maxPageBytes = 4 << 10
	// maxOpeningBytes is how much of the response to a probe an error quotes.
	maxOpeningBytes = 100
)

var (
	// htmlPage matches a page, but not a PHP notice. Content-Type is no guide, because many frameworks
	// label any text as HTML.
	htmlPage = regexp.MustCompile(`(?i)<(!doctype html|html|head|body|meta|script|form|div|h1)([\s>]|$)`)
	// timeoutText matches the timeouts of Azure App Service (status 500) and AWS Lambda (status 200).
	timeoutText = regexp.MustCompile(`The request timed out|Task timed out after`)
)

// pushResponse holds what was read of a response, or the reason that none arrived.
type pushResponse struct {
	host, path string
	job        *agent.RawJob // nil for a probe
	masker     func() *secret.Masker
	reporter   reporter

	// connected is false if the request was certainly not sent.
	connected bool
	// err is set if the connection failed before the final message.
	err    error
	status int
	header http.Header

	final    *message   // the handler's result, error or snooze
	reports  int        // the number of messages before the final one
	object   jsonObject // the last JSON object
	invalid  error      // why the last malformed object was skipped
	hasText  bool       // the body has text besides JSON objects
	opening  string     // the start of the body; set only for a probe
	isPage   bool       // the body is an HTML page
	isStream bool       // the body is streamed, so it may have been cut without a read error
	timedOut bool       // the body matches timeoutText
}

// read handles the body up to the final message.
func (r *pushResponse) read(ctx context.Context, resp *http.Response) (err error) {
	r.status = resp.StatusCode
	r.isStream = resp.ContentLength < 0 || strings.Contains(resp.Header.Get("Content-Type"), "ndjson")
	r.header = resp.Header
	if r.status == http.StatusNoContent {
		r.final = &message{}
		return nil
	}

	body := resp.Body
	if resp.Header.Get("Content-Encoding") == "gzip" { // despite Accept-Encoding
		body, err = gzip.NewReader(body)
		if err != nil {
			return err
		}
	}

	scanner := &bodyScanner{r: bufio.NewReader(body)}
	for r.final == nil && scanner.scan() {
		if r.job == nil && r.opening == "" {
			r.opening = shorten(string(bytes.TrimSpace(scanner.token)), maxOpeningBytes)
		}
		if scanner.isObject {
			r.handleObject(ctx, scanner.token)
			continue
		}

		canContinue := r.skipText(scanner.token)
		if !canContinue { // the rest of the body matters only if it reports a platform's timeout
			rest, _ := io.ReadAll(io.LimitReader(scanner.r, maxPageBytes))
			r.timedOut = timeoutText.Match(scanner.token) || timeoutText.Match(rest)
			break
		}
	}

	if r.final != nil || errors.Is(scanner.err, io.EOF) {
		return nil
	}
	return scanner.err
}

// skipText handles a line that is not a JSON object, and reports whether messages can follow. They cannot
// follow in an error page or an array, which may quote something that looks like a message.
func (r *pushResponse) skipText(line []byte) bool {
	line = bytes.TrimSpace(line)
	if len(line) == 0 {
		// Blank lines before any content are taken for keep-alives, which show that the response is a stream.
		isKeepAlive := r.object == nil && !r.hasText
		r.isStream = r.isStream || isKeepAlive
		return true
	}

	r.isPage = htmlPage.Match(line)
	if r.isPage || !r.isSuccess() || string(line) == "[" {
		return false
	}

	if !r.hasText {
		r.job.LogLine("warn", "ignoring text in the response that is not a message; see the application's log")
	}
	r.hasText = true
	r.checkLostPart(line, errors.New("it does not start on a new line"))
	return true
}

// checkLostPart fails the attempt's output if the skipped bytes appear to hold one of its parts.
func (r *pushResponse) checkLostPart(skipped []byte, reason error) {
	if bytes.Contains(skipped, []byte(`"part":`)) && r.reporter.outputErr == nil {
		r.reporter.outputErr = newHandlerError("bad_result", "%s sent an invalid part: %s", r.host, reason)
	}
}

// handleObject records a JSON object if it is one of the handler's messages.
func (r *pushResponse) handleObject(ctx context.Context, data []byte) {
	msg, err := parseMessage(data, r.decodeAndKeepObject)
	if err != nil {
		r.invalid = err
		r.checkLostPart(data, err)
		r.job.LogLine("warn", "ignoring an invalid message: "+r.mask(err.Error()))
		return
	}

	// With an error status, an object such as {"error":"Not Found"} may come from a framework or proxy
	// instead of the handler. It counts as a message only if it follows a report or is unmistakable.
	isMessage := msg.isReport() || msg.isFinal()
	isFrameworkError := isMessage && !r.isSuccess() && r.reports == 0 && !r.object.isUnmistakableMessage()
	if !isMessage || isFrameworkError {
		r.timedOut = timeoutText.Match(data)
		return
	}

	for _, text := range []*string{msg.Log, msg.Error, &msg.Message} {
		if text != nil && *text != "" {
			*text = r.mask(*text)
		}
	}
	r.reporter.record(ctx, r.job, &msg)
	if msg.isFinal() {
		r.final = &msg
	} else {
		r.reports++
	}
}

// decodeAndKeepObject decodes a message, and stores all of its fields in r.object.
func (r *pushResponse) decodeAndKeepObject(data []byte) (msg message, err error) {
	r.object, err = decodeObject(data)
	msg = r.object.message()
	return msg, cmp.Or(err, msg.validateUTF8())
}

func (r *pushResponse) mask(text string) string { return r.masker().Text(text, secret.Edges{}) }

func (r *pushResponse) isSuccess() bool { return r.status/100 == 2 }

func (r *pushResponse) isReady() bool { return r.isSuccess() && string(r.object["ready"]) == "true" }

func (r *pushResponse) hasResult() bool {
	return r.final != nil && r.final.Error == nil && r.final.Snooze == nil
}

// acceptLooseResult accepts a response that ends with {"Result":...}, because .NET capitalizes names.
// It rejects {}, which JavaScript sends for an undefined error as well as for an undefined result.
func (r *pushResponse) acceptLooseResult() {
	isIntact := r.err == nil && r.invalid == nil && !r.isPage && r.object != nil
	if r.final != nil || !isIntact || !r.isSuccess() || r.status == http.StatusAccepted {
		return
	}

	msg := jsonObject{"result": r.object["Result"], "error": r.object["Error"], "snooze": r.object["Snooze"]}.message()
	if msg.isSuccess() && msg.validateUTF8() == nil {
		r.final = &msg
	}
}

// isUnreachable reports whether the connection failed, or has a status with which proxies and timeout
// middleware abandon a request.
func (r *pushResponse) isUnreachable() bool {
	const clientClosedRequest = 499
	return r.err != nil ||
		r.status == http.StatusRequestTimeout || r.status == clientClosedRequest || r.status >= http.StatusBadGateway
}

// mayStillRun reports whether the handler may have outlived a response without a final message. That is
// so if the connection failed or timed out, if the status is 202 Accepted, or if the body may have been cut.
//
// A cut does not always cause a read error. A proxy that uses HTTP/1.0 upstream, as nginx does by
// default, ends a broken stream cleanly.
func (r *pushResponse) mayStillRun() bool {
	isOpenEnded := r.isStream || errors.Is(r.invalid, io.ErrUnexpectedEOF)
	mayBeCut := r.reports > 0 || (r.isSuccess() && isOpenEnded)
	return r.connected && (r.isUnreachable() || r.timedOut || mayBeCut || r.status == http.StatusAccepted)
}

// outcome converts the final message to the handler's return values.
func (r *pushResponse) outcome() (any, error) {
	if r.status == http.StatusNoContent {
		return nil, nil // the job has no result
	}
	result, err := r.final.outcome()
	if err == nil {
		return result, r.reporter.outputErr
	}

	if e, ok := errors.AsType[*agent.Error](err); ok {
		e.HTTPStatus = r.status
		if e.Kind == wire.KindNotStarted { // the job waits for a deployment, as it does with an SDK
			e.Kind = "bad_payload"
			err = &wire.NotStartedError{Err: err}
		}
	}
	if r.final.RetryAfter != nil || r.final.Snooze != nil { // the message's own delay takes precedence over the Retry-After header
		return nil, err
	}
	return nil, withRetryAfter(err, r.header)
}

// failure returns the error for a response without a final message.
func (r *pushResponse) failure() *agent.Error {
	failure := &agent.Error{Kind: "status", Message: r.describe(), HTTPStatus: r.status}
	if r.isSuccess() && r.err == nil {
		failure.Kind = "bad_result"
		failure.Message += `; the response must end with {"result":...} or {"error":"..."} on a line of its own`
		if r.object != nil && len(r.object) == 0 {
			failure.Message += "; it was {}, so send null instead of an undefined result"
		}
	}
	if r.mayStillRun() {
		failure.Kind = "unknown_outcome"
	}
	return failure
}

// describe summarizes the response. It names only the host, because the rest of the URL may contain credentials.
func (r *pushResponse) describe() string {
	if r.err != nil {
		return fmt.Sprintf("the request to %s failed: %s", r.host, responseExcerpt.ReplaceAllString(r.err.Error(), "…"))
	}

	text := strings.TrimSpace(fmt.Sprintf("%s returned %d %s", r.host, r.status, http.StatusText(r.status)))
	reason := r.object.reason()
	switch {
	case r.isPage:
		return text + " with an HTML page"
	case r.invalid != nil:
		return text + " with an invalid message: " + r.excerpt(r.invalid.Error())
	case reason != "" && r.object["progress"] == nil:
		return text + ": " + r.excerpt(reason)
	case r.isSuccess() && r.opening != "": // an error's body may hold a stack trace or request headers
		return text + ": " + r.excerpt(r.opening)
	}
	return text
}
