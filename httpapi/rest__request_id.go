package httpapi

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

// requestIDHeader carries the id by which the cluster recognises a repeated request, and
// repeatedHeader says that an answer is the one of then.
const (
	requestIDHeader = "Orrery-Request-Id"
	repeatedHeader  = "Orrery-Repeated"
)

// maxRequestIDBytes is how long a client's id may be.
const maxRequestIDBytes = 100

func requestIDParam() param {
	return param{
		name: requestIDHeader, in: "header", kind: "string",
		doc: "Up to 100 characters that the client chose for this request. Repeated with the same id within " + command.RequestTTL.String() + " of when it was recorded, on any node, it happens once: it gets the first one's result, with Orrery-Repeated: true. Another method, path, query, condition or body with the id is refused (422, request_id_reused). When the cluster can't remember more ids it refuses new ones (429, request_ids_full).",
	}
}

// requestID returns the id of a request, "" when it has none.
func requestID(r *http.Request) (string, error) {
	id := r.Header.Get(requestIDHeader)
	if len(id) > maxRequestIDBytes || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c >= 0x7f }) {
		return "", errInvalidHeader(requestIDHeader, "must be 1 to "+strconv.Itoa(maxRequestIDBytes)+" printable ASCII characters without blanks")
	}
	return id, nil
}

// dedupRequest returns what makes a request repeatable, nil when it has no id. Its body must
// have been read. It is the same request whatever the white space, the order of fields,
// and how long its answer may wait.
func (w *response) dedupRequest(r *http.Request) (*command.Request, error) {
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
	return command.NewRequest(string(w.namespacedKey(id)), asks...), nil
}

// hashBody keeps the digest of a body, which request needs.
func (w *response) hashBody(r *http.Request, body []byte) {
	if r.Header.Get(requestIDHeader) == "" {
		return
	}
	b := getBuffer()
	defer putBuffer(b)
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

// markRepeated says in the answer that nothing happened now.
func (w *response) markRepeated() { w.Header().Set(repeatedHeader, "true") }

// commandItem makes the command of a request that takes only one.
func (w *response) commandItem(r *http.Request, c command.Command) (command.Item, error) {
	q, err := w.dedupRequest(r)
	return command.Item{Request: q, Command: c}, err
}

// isRequestIDError reports whether a whole request is refused because of its id.
func isRequestIDError(err error) bool {
	e, ok := publicProblem(err)
	return ok && (e.Code == "request_id_reused" || e.Code == "request_ids_full")
}

// requestPart is which part of a request the job at a place of a batch is.
func requestPart(atomic bool, place int) uint32 {
	if atomic {
		return 0
	}
	return uint32(place) //nolint:gosec // at most job.MaxBatch
}
