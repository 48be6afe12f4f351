package rest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textfile"
)

// Maximum sizes of request bodies, in bytes.
const (
	// MaxSmallBodyBytes is the maximum size of a body that has only a few fields.
	MaxSmallBodyBytes = 64 << 10
	// MaxSubmissionBodyBytes limits the body of a single submission. The limit leaves room for the
	// largest payload (job.MaxPayloadBytes) in base64, plus the job's other fields.
	MaxSubmissionBodyBytes = job.MaxPayloadBytes*4/3 + 256<<10
	// MaxBulkBodyBytes is the maximum size of the body of a bulk submission.
	MaxBulkBodyBytes = 16 << 20
	// MaxAtomicBodyBytes is the maximum size of the body of an atomic bulk submission, which must
	// fit in one Raft log entry.
	MaxAtomicBodyBytes = 4 << 20
)

// BodyTimeout is the time a client has to send a request. The http.Server must use it as its
// ReadTimeout. Routes that stream their request body override the resulting read deadline.
const BodyTimeout = time.Minute

// ReadBody reads a request body and charges it to the memory budget. The limit is the maximum size
// of the body in bytes. The caller must pass the buffer to PutBuffer when it is done.
func (x *Exchange) ReadBody(limit int64) (*bytes.Buffer, error) {
	if x.Request.ContentLength > limit {
		return nil, x.bodyTooLarge(limit)
	}
	if limit > MaxSmallBodyBytes && x.HeapNearLimit() {
		return nil, ErrNoMemory
	}

	// Read one byte more than the limit, to detect a larger body that has no Content-Length.
	buf, err := x.readWithReservation(GetBuffer(), io.LimitReader(x.Request.Body, limit+1), x.Request.ContentLength, limit)
	switch {
	case errors.Is(err, ErrNoMemory): // returned unchanged
	case errors.Is(err, os.ErrDeadlineExceeded):
		timeout := BodyTimeout
		if x.AuthError != nil {
			timeout = AnonymousBodyTimeout
		}
		err = BadRequest("body_timeout", "the request body was not received within %s", timeout)
	case err != nil:
		err = BadRequest("incomplete_body", "the request body is incomplete")
	case int64(buf.Len()) > limit:
		err = x.bodyTooLarge(limit)
	default:
		err = x.CheckNotRevoked() // the token may have been revoked while the client was sending the body
	}
	if err != nil {
		PutBuffer(buf)
		return nil, err
	}

	x.BodyFullyRead = true
	x.storeRequestBodyDigest(buf.Bytes())
	return buf, nil
}

// ValueLimit is the size limit of the main value in a request body. The limit of the body itself is higher, to
// allow for encoding. An error reports the value's limit, because that is the one that the client must meet.
type ValueLimit struct {
	Noun  string
	Bytes int
}

func (x *Exchange) bodyTooLarge(limit int64) error {
	size := "the body is too large"
	if n := x.Request.ContentLength; n > limit {
		size = fmt.Sprintf("the body is %d bytes", n)
	}

	if x.Route != nil && x.Route.ValueLimit.Bytes > 0 {
		value := x.Route.ValueLimit
		return TooLarge("", fmt.Sprintf("%s; the limit for %s is %d bytes", size, value.Noun, value.Bytes))
	}
	if limit == MaxSubmissionBodyBytes || limit == job.MaxPayloadBytes {
		return largeDataError("", fmt.Sprintf("%s; the limit for a payload or input is %d bytes (1 MiB)", size, job.MaxPayloadBytes))
	}
	return TooLarge("", fmt.Sprintf("%s; the limit is %d", size, limit))
}

// PayloadTooLarge rejects a payload of the given size in bytes.
func PayloadTooLarge(pointer string, size int) *HTTPError {
	return largeDataError(pointer, fmt.Sprintf("is %d bytes; the limit is %d", size, job.MaxPayloadBytes))
}

func largeDataError(pointer, detail string) *HTTPError {
	e := TooLarge(pointer, detail)
	e.Cause = e.Cause.WithHint(job.LargeDataHint)
	return e
}

// AnonymousBodyTimeout replaces BodyTimeout for requests without valid credentials.
const AnonymousBodyTimeout = 10 * time.Second

// RawJSON is a request body that CheckJSON has accepted, without surrounding white space. It is empty if
// an optional body was omitted.
type RawJSON []byte

// Body is a JSON request body whose schema is that of T.
type Body[T any] struct{ RawJSON }

// Decode decodes a JSON object into the given fields, and rejects any other field.
func (b RawJSON) Decode(fields Fields) error {
	var d Decoder
	if len(b) > 0 {
		d.Object(FieldPath{}, b, fields)
	}
	return d.Err()
}

// ReadBytes reads a body that has one of the given media types, and returns the body and its type.
// Unless the body is binary, it may start with a byte order mark, which is removed.
func (x *Exchange) ReadBytes(limit int64, mediaTypes ...string) (body []byte, media string, err error) {
	media, err = CheckContentType(x.Request, mediaTypes...)
	if err != nil {
		return nil, "", err
	}
	buf, err := x.ReadBody(limit)
	if err != nil {
		return nil, "", err
	}

	body = buf.Bytes()
	if media != MediaBinary {
		body = textfile.Decode(body)
	}

	if buf.Cap() > maxLargeBufferBytes {
		return body, media, nil // no pool would keep the buffer
	}
	defer PutBuffer(buf)
	return bytes.Clone(body), media, nil
}

// ReadJSON reads a JSON body, with the size limit and media types of the route. If the request has no route,
// the body is required and limited to MaxSmallBodyBytes.
func (x *Exchange) ReadJSON() (RawJSON, error) {
	limit := int64(MaxSmallBodyBytes)
	mediaTypes := []string{MediaJSON}
	optional := false
	if rt := x.Route; rt != nil {
		limit = rt.MaxBodyBytes
		mediaTypes = rt.RequestMediaTypes
		optional = rt.BodyOptional || rt.RequestBodyType == nil
	}

	if optional && x.hasNoBody() {
		return RawJSON{}, nil
	}

	body, _, err := x.ReadBytes(limit, mediaTypes...)
	if err != nil {
		return nil, err
	}
	trimmed := jsonscan.Trim(body)
	if optional && len(trimmed) == 0 {
		return nil, nil
	}
	return trimmed, CheckJSON("the body", body)
}

// hasNoBody reports whether the body is known to be empty. To find out, it reads a chunked body that has
// no Content-Type.
func (x *Exchange) hasNoBody() bool {
	if r := x.Request; r.ContentLength >= 0 || r.Header.Get("Content-Type") != "" {
		return r.ContentLength == 0
	}
	_, err := x.ReadBody(0) // with a limit of zero, only an empty body succeeds
	return err == nil
}

// DecodeBody calls ReadJSON and decodes the result.
func (x *Exchange) DecodeBody(fields Fields) error {
	body, err := x.ReadJSON()
	if err != nil {
		return err
	}
	return body.Decode(fields)
}
