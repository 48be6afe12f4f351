package payloads

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// MaxResponseBodyBytes limits the size of a response body. The limit is half the maximum result
// size, because the result also needs room for the headers and for encoding overhead.
const MaxResponseBodyBytes = job.MaxPayloadBytes / 2

// HTTP is the payload of http.
type HTTP struct {
	URL     URL               `json:"url"`
	Method  string            `json:"method"`
	Headers map[string]Scalar `json:"headers"`
	// SecretHeaders holds the headers whose values come from the job's secrets.
	SecretHeaders map[string]SecretHeader `json:"secret_headers"`
	// JSON or Body is the request body. At most one may be set.
	JSON json.RawMessage `json:"json"`
	Body Content         `json:"body"`
	// ExpectedStatus lists the status codes that count as success. It defaults to 200-299.
	ExpectedStatus []StringOrNumber `json:"expected_status"`
	MaxRedirects   *int             `json:"max_redirects"`
	MaxBody        Size             `json:"max_body"`
	Timeout        job.Duration     `json:"timeout"`
}

// RequestMethod returns the method, which defaults to POST if there is a body, and to GET otherwise.
func (p *HTTP) RequestMethod() string {
	switch {
	case p.Method != "":
		return strings.ToUpper(p.Method)
	case p.JSON != nil || p.Body != nil:
		return "POST"
	}
	return "GET"
}

func (p *HTTP) validate(d *decoder) {
	p.URL.validateAt(d, "/url")
	if p.Method != "" && !isToken(p.Method) {
		d.reject("/method", "is %.64q; use an HTTP method such as POST", p.Method)
	}
	if p.JSON != nil && p.Body != nil {
		d.reject("", "has both json and body; use only one of them")
	}

	for _, name := range slices.Sorted(maps.Keys(p.Headers)) {
		if !isToken(name) {
			d.reject("/headers", "has the invalid header name %.64q", name)
		} else if !IsHeaderValue(string(p.Headers[name])) {
			d.reject(member("/headers", name), "contains a line break or another control character")
		}
	}
	p.validateSecretHeaders(d)

	for i, text := range p.ExpectedStatus {
		if low, high := statusRange(text); low < 100 || high > 599 || low > high {
			d.reject(element("/expected_status", i), `is %.64q; use a status code or a range such as "200-299"`, text)
		}
	}
	if p.MaxBody > MaxResponseBodyBytes {
		d.reject("/max_body", "is %s, but the limit is %s", p.MaxBody, Size(MaxResponseBodyBytes))
	}
}

// IsHeaderValue reports whether s has no control characters other than tabs.
func IsHeaderValue(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f })
}

// isToken reports whether s is a token as defined by RFC 9110, section 5.6.2.
func isToken(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return r <= ' ' || r >= 0x7f || strings.ContainsRune(`()<>@,;:\"/[]?={}`, r)
	})
}

// ExpectsStatus reports whether a response with this status code counts as success.
func (p *HTTP) ExpectsStatus(code int) bool {
	if len(p.ExpectedStatus) == 0 {
		return code/100 == 2
	}
	return slices.ContainsFunc(p.ExpectedStatus, func(text StringOrNumber) bool {
		low, high := statusRange(text)
		return low <= code && code <= high
	})
}

// statusRange parses a status code or a range such as "200-299". A bound that is not a number is 0.
func statusRange(text StringOrNumber) (low, high int) {
	from, to, isRange := strings.Cut(string(text), "-")
	if !isRange {
		to = from
	}
	low, _ = strconv.Atoi(from)
	high, _ = strconv.Atoi(to)
	return low, high
}

// URL is an HTTP or HTTPS URL. Errors never include it, because it may contain secrets.
type URL struct{ Parsed *url.URL }

// UnmarshalText implements encoding.TextUnmarshaler. It drops a parse error, which would quote the URL.
// Parsed is then nil, which validateAt rejects.
func (u *URL) UnmarshalText(text []byte) error {
	u.Parsed, _ = url.Parse(EscapeURL(string(text)))
	return nil
}

// EscapeURL percent-encodes the spaces and non-ASCII bytes in a URL. In a query, net/http would send
// them unchanged, which makes the request invalid.
func EscapeURL(text string) string {
	escaped := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if c == ' ' || c > 0x7f {
			escaped = fmt.Appendf(escaped, "%%%02X", c)
		} else {
			escaped = append(escaped, c)
		}
	}
	return string(escaped)
}

func (u *URL) validateAt(d *decoder, pointer string) {
	isHTTP := u.Parsed != nil && (u.Parsed.Scheme == "http" || u.Parsed.Scheme == "https")
	if !isHTTP || u.Parsed.Host == "" {
		d.reject(pointer, "must be an http or https URL, such as https://example.org/")
	}
}
