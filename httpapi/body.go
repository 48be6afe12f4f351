package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"strings"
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

const (
	mediaJSON   = "application/json"
	mediaNDJSON = "application/x-ndjson"
	mediaSSE    = "text/event-stream"
	mediaText   = "text/plain"
)

// checkContentType checks the type of a body against those that are understood, and
// returns which one it is.
func checkContentType(r *http.Request, want ...string) (string, error) {
	got := r.Header.Get("Content-Type")
	if e := r.Header.Get("Content-Encoding"); e != "" && e != "identity" {
		return "", errEncoding(e)
	}
	for _, t := range want {
		if got == t {
			return t, nil
		}
	}
	media, params, err := mime.ParseMediaType(got)
	if err != nil {
		return "", errMediaType(got, want)
	}
	if c := params["charset"]; c != "" && !strings.EqualFold(c, "utf-8") {
		return "", errMediaType(got, want)
	}
	for _, t := range want {
		if media == t {
			return t, nil
		}
	}
	if media == "application/ndjson" || media == "application/jsonl" {
		for _, t := range want {
			if t == mediaNDJSON {
				return t, nil
			}
		}
	}
	return "", errMediaType(got, want)
}

// readBody reads a body of at most limit bytes. The buffer goes back to a.buffers when
// the caller is done with it.
func (a *API) readBody(w *response, r *http.Request, limit int64) (*bytes.Buffer, error) {
	if r.ContentLength > limit {
		return nil, errTooLarge("", fmt.Sprintf("the body is %d bytes; the limit is %d", r.ContentLength, limit))
	}
	if limit > maxSmallBody && a.memoryExhausted() {
		return nil, errNoMemory
	}
	b := a.buffers.get()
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
		a.buffers.put(b)
		return nil, err
	}
	w.bodyRead = true
	a.hashBody(w, r, b.Bytes())
	return b, nil
}

// decodeBody reads a body of at most limit bytes into the fields that set knows. When optional, no body
// at all is as good as {}.
func (a *API) decodeBody(w *response, r *http.Request, limit int64, optional bool, names []string, set func(d *decoder, p fieldPath, name string, value []byte)) error {
	if optional && r.ContentLength == 0 {
		return nil
	}
	if _, err := checkContentType(r, mediaJSON); err != nil {
		if optional && r.Header.Get("Content-Type") == "" && r.ContentLength < 0 {
			// A chunked body that may turn out to be empty.
			if b, err := a.readBody(w, r, 0); err == nil {
				a.buffers.put(b)
				return nil
			}
		}
		return err
	}
	b, err := a.readBody(w, r, limit)
	if err != nil {
		return err
	}
	defer a.buffers.put(b)
	if optional && len(jsonscan.Trim(b.Bytes())) == 0 {
		return nil
	}
	if f := checkJSON("the body", b.Bytes()); f != nil {
		return f
	}
	var d decoder
	d.object(fieldPath{}, b.Bytes(), names, func(n int, value []byte) {
		set(&d, fieldPath{"", names[n]}, names[n], value)
	})
	return d.err()
}
