package rest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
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
func (re *Response) ReadBody(r *http.Request, limit int64) (*bytes.Buffer, error) {
	if r.ContentLength > limit {
		return nil, TooLarge("", fmt.Sprintf("the body is %d bytes; the limit is %d", r.ContentLength, limit))
	}
	if limit > MaxSmallBodyBytes && re.MemoryExhausted() {
		return nil, ErrNoMemory
	}
	b, err := re.readWithReservation(GetBuffer(), io.LimitReader(r.Body, limit+1), r.ContentLength, limit)
	switch n := int64(b.Len()); {
	case errors.Is(err, ErrNoMemory):
	case err != nil && errors.Is(err, os.ErrDeadlineExceeded):
		timeout := BodyTimeout
		if re.AuthError != nil {
			timeout = AnonymousBodyTimeout
		}
		err = BadRequest("body_timeout", "the request body was not received within %s", timeout)
	case err != nil:
		err = BadRequest("incomplete_body", "the request body is incomplete")
	case n > limit:
		err = TooLarge("", fmt.Sprintf("the body exceeds the limit of %d bytes", limit))
	default:
		err = re.CheckNotRevoked()
	}
	if err != nil {
		PutBuffer(b)
		return nil, err
	}
	re.BodyFullyRead = true
	re.storeRequestBodyDigest(r, b.Bytes())
	return b, nil
}

// DecodeBody decodes a request body that is a JSON object into the given fields, and rejects any
// other field. The limit is the maximum size of the body in bytes. If optional is true, a missing
// body is treated as {}.
func (re *Response) DecodeBody(r *http.Request, limit int64, optional bool, fields Fields) error {
	if optional && r.ContentLength == 0 {
		return nil
	}
	if _, err := CheckContentType(r, MediaJSON); err != nil {
		if optional && r.Header.Get("Content-Type") == "" && r.ContentLength < 0 {
			// The body is chunked, so it has to be read to find out whether it is empty.
			if b, err := re.ReadBody(r, 0); err == nil {
				PutBuffer(b)
				return nil
			}
		}
		return err
	}
	b, err := re.ReadBody(r, limit)
	if err != nil {
		return err
	}
	defer PutBuffer(b)
	if optional && len(jsonscan.Trim(b.Bytes())) == 0 {
		return nil
	}
	if e := CheckJSON("the body", b.Bytes()); e != nil {
		return e
	}
	var d Decoder
	d.Object(FieldPath{}, b.Bytes(), fields)
	return d.Err()
}

// ReadJSONBody reads a request body and checks that it is valid JSON. The body must have one of the
// given media types and must not exceed the limit, in bytes. The caller must pass the buffer to
// PutBuffer when it is done.
func (re *Response) ReadJSONBody(r *http.Request, limit int64, mediaTypes ...string) (*bytes.Buffer, error) {
	if _, err := CheckContentType(r, mediaTypes...); err != nil {
		return nil, err
	}
	b, err := re.ReadBody(r, limit)
	if err != nil {
		return nil, err
	}
	if e := CheckJSON("the body", b.Bytes()); e != nil {
		PutBuffer(b)
		return nil, e
	}
	return b, nil
}

// RequireEmptyBody accepts a missing body or an empty JSON object, and rejects anything else.
func (re *Response) RequireEmptyBody(r *http.Request) error {
	return re.DecodeBody(r, MaxSmallBodyBytes, true, nil)
}

// AnonymousBodyTimeout replaces BodyTimeout for requests without valid credentials.
const AnonymousBodyTimeout = 10 * time.Second
