package rest

import (
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// MaxWait limits how long a request may wait for a result.
const MaxWait = 10 * time.Minute

// WaitDuration returns the value of the "wait" parameter, capped at MaxWait. The parameter can be a
// duration or a number of seconds.
func (q *Query) WaitDuration() time.Duration {
	v, ok := q.String("wait")
	if !ok {
		return 0
	}
	if n, err := strconv.ParseUint(v, 10, 31); err == nil {
		return min(time.Duration(n)*time.Second, MaxWait)
	}
	d, err := job.ParseDuration(v)
	if err != nil {
		q.AddErrorf("invalid_value", "wait", "%v", err)
		return 0
	}
	return min(d.Duration(), MaxWait)
}

// parsePreferWait parses "Prefer: wait=30". It ignores invalid values, as RFC 7240 requires.
func parsePreferWait(r *http.Request) (time.Duration, bool) {
	for name, value := range preferHeaderPairs(r) {
		if !strings.EqualFold(name, "wait") {
			continue
		}
		if n, err := strconv.ParseUint(value, 10, 31); err == nil {
			return min(time.Duration(n)*time.Second, MaxWait), true
		}
		if d, err := job.ParseDuration(value); err == nil {
			return min(d.Duration(), MaxWait), true
		}
	}
	return 0, false
}

// WantsRepresentation reports whether the request has "Prefer: return=representation".
func WantsRepresentation(r *http.Request) bool {
	for name, value := range preferHeaderPairs(r) {
		if strings.EqualFold(name, "return") {
			return strings.EqualFold(value, "representation")
		}
	}
	return false
}

// ApplyOmitPayload reports whether the request has "Prefer: omit-payload". If so, it adds that
// preference to the Preference-Applied header.
func (x *Exchange) ApplyOmitPayload() bool {
	const preference = "omit-payload"
	for name := range preferHeaderPairs(x.Request) {
		if strings.EqualFold(name, preference) {
			x.Header().Add("Preference-Applied", preference)
			return true
		}
	}
	return false
}

// preferHeaderPairs yields the names and values in the Prefer header (RFC 7240).
func preferHeaderPairs(r *http.Request) iter.Seq2[string, string] {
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

// RequestedWait returns how long a request wants to wait for a result. The "wait" query parameter
// overrides the Prefer header, whose use is reported in the Preference-Applied header.
func (x *Exchange) RequestedWait() time.Duration {
	if wait := x.Query.WaitDuration(); wait > 0 {
		return wait
	}
	wait, ok := parsePreferWait(x.Request)
	if ok {
		x.Header().Set("Preference-Applied", "wait="+strconv.Itoa(int(wait/time.Second)))
	}
	return wait
}
