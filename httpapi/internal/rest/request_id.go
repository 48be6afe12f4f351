package rest

import (
	"bytes"
	"crypto/sha256"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// RequestIDHeader carries the id by which the cluster recognises a repeated request, and
// repeatedHeader says that an answer is the one of then.
const (
	RequestIDHeader = "Orrery-Request-Id"
	RepeatedHeader  = "Orrery-Repeated"
)

// MaxRequestIDBytes is how long a client's id may be.
const MaxRequestIDBytes = 100

func RequestIDParam() Param {
	return Param{
		Name: RequestIDHeader, In: "header", Kind: "string",
		Doc: "Up to 100 characters that the client chose for this request. Repeated with the same id within " + command.RequestTTL.String() + " of when it was recorded, on any node, it happens once: it gets the first one's result, with Orrery-Repeated: true. Another method, path, query, condition or body with the id is refused (422, request_id_reused). When the cluster can't remember more ids it refuses new ones (429, request_ids_full).",
	}
}

// requestID returns the id of a request, "" when it has none.
func requestID(r *http.Request) (string, error) {
	id := r.Header.Get(RequestIDHeader)
	if len(id) > MaxRequestIDBytes || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c >= 0x7f }) {
		return "", InvalidHeader(RequestIDHeader, "must be 1 to "+strconv.Itoa(MaxRequestIDBytes)+" printable ASCII characters without blanks")
	}
	return id, nil
}

// DedupRequest returns what makes a request repeatable, nil when it has no id. Its body must
// have been read. It is the same request whatever the white space, the order of fields,
// and how long its answer may wait.
func (w *Response) DedupRequest(r *http.Request) (*command.Request, error) {
	id, err := requestID(r)
	if id == "" || err != nil {
		return nil, err
	}
	query := ""
	if r.URL.RawQuery != "" {
		q, _ := url.ParseQuery(r.URL.RawQuery) // the route's own reading refuses mistakes
		q.Del("wait")
		q.Del("namespace") // it belongs to the id
		query = q.Encode() // sorted
	}
	asks := [][]byte{[]byte(r.Method), []byte(r.URL.Path), []byte(query), w.bodyDigest[:]}
	for _, name := range [...]string{"Idempotency-Key", "If-Match", "If-None-Match"} {
		if values := r.Header[name]; len(values) > 0 {
			asks = append(asks, []byte(name), []byte(strings.Join(values, ",")))
		}
	}
	return command.NewRequest(string(w.NamespacedKey(id)), asks...), nil
}

// hashBody keeps the digest of a body, which request needs.
func (w *Response) hashBody(r *http.Request, body []byte) {
	if r.Header.Get(RequestIDHeader) == "" {
		return
	}
	b := GetBuffer()
	defer PutBuffer(b)
	b.Grow(len(body) + len(body)/4)
	text := b.AvailableBuffer()
	if media := r.Header.Get("Content-Type"); strings.Contains(media, "ndjson") || strings.Contains(media, "jsonl") {
		for line := range bytes.Lines(body) {
			if line = jsonscan.Trim(line); len(line) > 0 {
				text = append(jsonscan.AppendCanonical(text, line), '\n')
			}
		}
	} else {
		text = jsonscan.AppendCanonical(text, body)
	}
	w.bodyDigest = sha256.Sum256(text)
}

// MarkRepeated says in the answer that nothing happened now.
func (w *Response) MarkRepeated() { w.Header().Set(RepeatedHeader, "true") }

// CommandItem makes the command of a request that takes only one.
func (w *Response) CommandItem(r *http.Request, c command.Command) (command.Item, error) {
	q, err := w.DedupRequest(r)
	return command.Item{Request: q, Command: c}, err
}

// IsRequestIDError reports whether a whole request is refused because of its id.
func IsRequestIDError(err error) bool {
	e, ok := PublicProblem(err)
	return ok && (e.Code == "request_id_reused" || e.Code == "request_ids_full")
}

// RequestPart is which part of a request the job at a place of a batch is.
func RequestPart(atomic bool, place int) uint32 {
	if atomic {
		return 0
	}
	return uint32(place) //nolint:gosec // at most job.MaxBatch
}
