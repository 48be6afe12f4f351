package rest

import (
	"bytes"
	"crypto/sha256"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// RequestIDHeader carries a client-chosen ID, which lets the cluster recognize a repeated request.
// ReplayedRequestHeader is set on the response to a repeated request.
const (
	RequestIDHeader       = "Orrery-Request-Id"
	ReplayedRequestHeader = "Orrery-Replayed"
)

// MaxRequestIDBytes limits the length of a request ID.
const MaxRequestIDBytes = 100

// requestIDParam documents the request ID header.
func requestIDParam() Param {
	return Param{
		Name: RequestIDHeader,
		In:   "header",
		Doc: "A unique ID of up to 100 characters that makes the request safe to retry. If you repeat the request with the same ID on any node within " +
			command.RequestTTL.String() +
			" after the cluster recorded the ID, the request is not applied again, and you get the original result with Orrery-Replayed: true. " +
			"Reusing the ID with a different method, path, query, precondition or body returns 422 (request_id_reused). " +
			"If the cluster cannot store more IDs, requests with a new ID return 429 (request_ids_full).",
	}
}

// requestID returns the validated ID of a request, or "" if it has none.
func requestID(r *http.Request) (string, error) {
	id := r.Header.Get(RequestIDHeader)
	if len(id) > MaxRequestIDBytes || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c >= 0x7f }) {
		return "", InvalidHeader(RequestIDHeader,
			"must be 1 to "+strconv.Itoa(MaxRequestIDBytes)+" printable ASCII characters without spaces")
	}
	return id, nil
}

// RequestIDAndDigest returns the request's ID together with a digest of the request's contents. It
// returns nil if the request has no ID. The caller must read the body first.
//
// The digest ignores white space, the order of fields and the "wait" parameter.
func (x *Exchange) RequestIDAndDigest() (*command.IdempotentRequest, error) {
	r := x.Request
	id, err := requestID(r)
	if id == "" || err != nil {
		return nil, err
	}

	query := ""
	if r.URL.RawQuery != "" {
		q, _ := url.ParseQuery(r.URL.RawQuery) // rest.ParseQuery has already rejected a malformed query
		q.Del("wait")
		q.Del("namespace") // request IDs are stored per namespace, so the digest can omit the namespace
		query = q.Encode() // Encode sorts by key
	}

	parts := [][]byte{[]byte(r.Method), []byte(r.URL.Path), []byte(query), x.requestBodyDigest[:]}
	for _, name := range [...]string{"Idempotency-Key", "If-Match", "If-None-Match"} {
		if values := r.Header[name]; len(values) > 0 {
			parts = append(parts, []byte(name), []byte(strings.Join(values, ",")))
		}
	}
	if x.Principal.HasStoredIdentity() { // keep one identity from reading another's result by repeating its request
		parts = append(parts, []byte("identity"), []byte(x.Principal.Name))
	}
	return command.NewIdempotentRequest(string(x.NamespacedKey(id)), parts...), nil
}

// storeRequestBodyDigest stores the digest of the body for RequestIDAndDigest.
func (x *Exchange) storeRequestBodyDigest(body []byte) {
	if x.Request.Header.Get(RequestIDHeader) == "" {
		return
	}

	buf := getBufferFor(len(body) + len(body)/4)
	defer PutBuffer(buf)
	canonical := appendCanonicalBody(buf.AvailableBuffer(), body, x.Request.Header.Get("Content-Type"))
	x.requestBodyDigest = sha256.Sum256(canonical)
}

// appendCanonicalBody appends a form of body that does not depend on white space or the order of fields.
// A body with one JSON value per line is converted line by line.
func appendCanonicalBody(dst, body []byte, media string) []byte {
	hasValuePerLine := strings.Contains(media, "ndjson") || strings.Contains(media, "jsonl")
	if !hasValuePerLine {
		return jsonscan.AppendCanonical(dst, body)
	}

	for line := range bytes.Lines(body) {
		line = jsonscan.Trim(line)
		if len(line) > 0 {
			dst = append(jsonscan.AppendCanonical(dst, line), '\n')
		}
	}
	return dst
}

// ReplaceBodyDigest sets the digest that stands for the body in RequestIDAndDigest. The cluster stores
// the request's digest, so a body that holds a secret needs a keyed one.
func (x *Exchange) ReplaceBodyDigest(digest [sha256.Size]byte) { x.requestBodyDigest = digest }

// SetReplayedHeader marks the response as the stored result of an earlier request with the same ID.
func (x *Exchange) SetReplayedHeader() { x.Header().Set(ReplayedRequestHeader, "true") }

// IsRequestIDError reports whether err means that the request ID was reused for a different
// request, or that the cluster cannot store more request IDs. Such an error rejects a whole bulk
// request, not just one item.
func IsRequestIDError(err error) bool {
	p, ok := ProblemFromError(err)
	return ok && (p.Code == "request_id_reused" || p.Code == "request_ids_full")
}

// ItemPartNumber returns the part number for the item at the given index of a non-atomic bulk
// request. The cluster deduplicates each part of a request separately.
func ItemPartNumber(index int) uint32 {
	return uint32(index) // at most job.MaxBatchJobs
}
