package rest

import (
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
	text, ok := q.String("wait")
	if !ok {
		return 0
	}
	wait, err := parseWait(text)
	if err != nil {
		q.AddErrorf("invalid_value", "wait", "%v", err)
	}
	return wait
}

// parsePreferWait parses "Prefer: wait=30". It ignores invalid values, as RFC 7240 requires.
func parsePreferWait(r *http.Request) (time.Duration, bool) {
	text, ok := preference(r, "wait")
	if !ok {
		return 0, false
	}
	wait, err := parseWait(text)
	return wait, err == nil
}

// WantsRepresentation reports whether the request has "Prefer: return=representation".
func WantsRepresentation(r *http.Request) bool {
	value, _ := preference(r, "return")
	return strings.EqualFold(value, "representation")
}

// ApplyOmitPayload reports whether the request has "Prefer: omit-payload". If so, it adds that
// preference to the Preference-Applied header.
func (x *Exchange) ApplyOmitPayload() bool {
	_, ok := preference(x.Request, "omit-payload")
	if ok {
		x.Header().Add("Preference-Applied", "omit-payload")
	}
	return ok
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

// WaitParam and PreferWaitParam document the parameters that RequestedWait reads.
var (
	WaitParam = Param{
		Name:    "wait",
		Kind:    "duration",
		Example: "30s",
		Doc:     "How long to wait for the work to finish, up to 10m. If the wait times out, the response has the current state. By default, the request does not wait.",
	}
	PreferWaitParam = Param{
		Name:    "Prefer",
		In:      "header",
		Example: "wait=30",
		Doc:     "An alternative to the wait parameter, in seconds. For example, wait=30 waits up to 30 seconds.",
	}
)

// preference returns the value of a preference in the Prefer header (RFC 7240), and whether it is present.
func preference(r *http.Request, want string) (string, bool) {
	isSeparator := func(c rune) bool { return c == ',' || c == ';' }
	for part := range strings.FieldsFuncSeq(strings.Join(r.Header["Prefer"], ","), isSeparator) {
		if name, value, _ := strings.Cut(part, "="); strings.EqualFold(strings.TrimSpace(name), want) {
			return strings.Trim(value, ` "`), true
		}
	}
	return "", false
}

func parseWait(text string) (time.Duration, error) {
	if n, err := strconv.ParseUint(text, 10, 31); err == nil {
		return min(time.Duration(n)*time.Second, MaxWait), nil
	}
	d, err := job.ParseDuration(text)
	return min(d.Duration(), MaxWait), err
}
