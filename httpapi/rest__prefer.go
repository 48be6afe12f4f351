package httpapi

import (
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// maxWait bounds how long a request may wait.
const maxWait = 10 * time.Minute

// wait returns how long the request may wait: text such as "30s", or seconds.
func (q *query) wait() time.Duration {
	v, ok := q.string("wait")
	if !ok {
		return 0
	}
	if n, err := strconv.ParseUint(v, 10, 31); err == nil {
		return min(time.Duration(n)*time.Second, maxWait)
	}
	d, err := job.ParseDuration(v)
	if err != nil {
		q.fail("invalid_value", "wait", "%v", err)
		return 0
	}
	return min(d.Duration(), maxWait)
}

// requestedWait returns how long a request wants to wait for a result. The wait parameter overrides
// the Prefer header; fromHeader reports whether the header was used.
func requestedWait(r *http.Request, q *query) (wait time.Duration, fromHeader bool) {
	if d := q.wait(); d > 0 {
		return d, false
	}
	return preferredWait(r)
}

// confirmWait reports in the Preference-Applied header that "Prefer: wait" was honored.
func (w *response) confirmWait(wait time.Duration) {
	w.Header().Set("Preference-Applied", "wait="+strconv.Itoa(int(wait/time.Second)))
}

// preferredWait reads "Prefer: wait=30" (RFC 7240), in seconds or as a duration.
// What cannot be understood is not honoured, as the RFC wants it.
func preferredWait(r *http.Request) (time.Duration, bool) {
	for name, value := range preferences(r) {
		if !strings.EqualFold(name, "wait") {
			continue
		}
		if n, err := strconv.ParseUint(value, 10, 31); err == nil {
			return min(time.Duration(n)*time.Second, maxWait), true
		}
		if d, err := job.ParseDuration(value); err == nil {
			return min(d.Duration(), maxWait), true
		}
	}
	return 0, false
}

// wantsRepresentation reports whether the header Prefer asks for what a request has made.
func wantsRepresentation(r *http.Request) bool {
	for name, value := range preferences(r) {
		if strings.EqualFold(name, "return") {
			return strings.EqualFold(value, "representation")
		}
	}
	return false
}

// preferences are those of the header Prefer (RFC 7240).
func preferences(r *http.Request) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, line := range r.Header["Prefer"] {
			for part := range strings.FieldsFuncSeq(line, func(c rune) bool { return c == ',' || c == ';' }) {
				name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
				if !yield(strings.TrimSpace(name), strings.Trim(strings.TrimSpace(value), `"`)) {
					return
				}
			}
		}
	}
}
