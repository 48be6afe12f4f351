package httpapi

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

// The limits on bodies, in bytes.
const (
	// maxSmallBody is for bodies of a few fields.
	maxSmallBody = 64 << 10
	// maxSubmissionBody lets a payload of job.MaxPayload through, in base64 too, with
	// everything around it.
	maxSubmissionBody = job.MaxPayload*4/3 + 256<<10
	// maxBatchBody is for many submissions.
	maxBatchBody = 16 << 20
	// maxAtomicBody is for those that become one command, and so one entry of the log.
	maxAtomicBody = 4 << 20
)

// BodyTimeout is the time a client has to send a request. The server must use it as its
// ReadTimeout. Routes that stream their request body replace the deadline.
const BodyTimeout = time.Minute

// readBody reads a body of at most limit bytes. The buffer goes back to a.buffers when
// the caller is done with it.
func (w *response) readBody(r *http.Request, limit int64) (*bytes.Buffer, error) {
	if r.ContentLength > limit {
		return nil, errTooLarge("", fmt.Sprintf("the body is %d bytes; the limit is %d", r.ContentLength, limit))
	}
	if limit > maxSmallBody && w.memoryExhausted() {
		return nil, errNoMemory
	}
	b := getBuffer()
	var err error
	if body := io.LimitReader(r.Body, limit+1); r.ContentLength > 0 && r.ContentLength <= unmeteredBodyBytes {
		b.Grow(int(r.ContentLength) + bytes.MinRead)
		_, err = b.ReadFrom(body)
	} else {
		b, err = w.readMetered(b, body, r.ContentLength, limit)
	}
	switch n := int64(b.Len()); {
	case errors.Is(err, errNoMemory):
	case err != nil && errors.Is(err, os.ErrDeadlineExceeded):
		timeout := BodyTimeout
		if w.anonymous != nil {
			timeout = anonymousBodyTimeout
		}
		err = errInvalid("slow_body", "the body did not arrive within %s", timeout)
	case err != nil:
		err = errInvalid("broken_body", "the body ended early")
	case n > limit:
		err = errTooLarge("", fmt.Sprintf("the body is longer than the limit of %d bytes", limit))
	}
	if err != nil {
		putBuffer(b)
		return nil, err
	}
	w.bodyRead = true
	w.hashBody(r, b.Bytes())
	return b, nil
}

// decodeBody reads a body of at most limit bytes into the fields that set knows. When optional, no body
// at all is as good as {}.
func (w *response) decodeBody(r *http.Request, limit int64, optional bool, names []string, set func(d *decoder, p fieldPath, name string, value []byte)) error {
	if optional && r.ContentLength == 0 {
		return nil
	}
	if _, err := checkContentType(r, mediaJSON); err != nil {
		if optional && r.Header.Get("Content-Type") == "" && r.ContentLength < 0 {
			// A chunked body that may turn out to be empty.
			if b, err := w.readBody(r, 0); err == nil {
				putBuffer(b)
				return nil
			}
		}
		return err
	}
	b, err := w.readBody(r, limit)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	if optional && len(jsonscan.Trim(b.Bytes())) == 0 {
		return nil
	}
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return f
	}
	var d decoder
	d.object(fieldPath{}, b.Bytes(), names, func(n int, value []byte) {
		set(&d, fieldAt("", names[n]), names[n], value)
	})
	return d.err()
}

// readJSON reads a request body that has one of the given media types and at most limit bytes, and
// checks that it is valid JSON. The caller passes the buffer to PutBuffer when it is done.
func (w *response) readJSON(r *http.Request, limit int64, mediaTypes ...string) (*bytes.Buffer, error) {
	if _, err := checkContentType(r, mediaTypes...); err != nil {
		return nil, err
	}
	b, err := w.readBody(r, limit)
	if err != nil {
		return nil, err
	}
	if f := checkJSON("the body", b.Bytes()); f != nil {
		putBuffer(b)
		return nil, f
	}
	return b, nil
}

// requireEmptyBody accepts a missing body or an empty JSON object, and rejects anything else.
func (w *response) requireEmptyBody(r *http.Request) error {
	return w.decodeBody(r, maxSmallBody, true, nil, func(*decoder, fieldPath, string, []byte) {})
}

// anonymousBodyTimeout replaces BodyTimeout for requests without valid credentials.
const anonymousBodyTimeout = 10 * time.Second
