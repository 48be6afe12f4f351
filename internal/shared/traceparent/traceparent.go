package traceparent

import (
	"encoding/hex"
	"log/slog"
	"strings"
)

// Header is the name of the HTTP header, in canonical form.
const Header = "Traceparent"

const (
	encodedLength = 55
	sampledFlag   = 1
)

// Context identifies a span in a trace. The zero value means no trace.
type Context struct {
	TraceID [16]byte
	SpanID  [8]byte
	Flags   byte
}

// Parse decodes "version-traceid-spanid-flags". It returns the zero Context if s is malformed.
func Parse(s string) Context {
	if len(s) != encodedLength {
		return Context{}
	}
	hasSeparators := s[2] == '-' && s[35] == '-' && s[52] == '-'
	if !hasSeparators || strings.ContainsAny(s, "ABCDEF") {
		return Context{}
	}

	decoded, err := hex.DecodeString(s[:2] + s[3:35] + s[36:52] + s[53:])
	if err != nil || decoded[0] == 0xff { // the standard forbids version ff
		return Context{}
	}

	c := Context{TraceID: [16]byte(decoded[1:]), SpanID: [8]byte(decoded[17:]), Flags: decoded[25]}
	if !c.IsValid() {
		return Context{}
	}
	return c
}

// IsValid reports whether c has a trace ID and a span ID.
func (c Context) IsValid() bool { return c.TraceID != [16]byte{} && c.SpanID != [8]byte{} }

// IsSampled reports whether the spans of the trace are recorded.
func (c Context) IsSampled() bool { return c.Flags&sampledFlag != 0 }

// WithSampled returns a copy of c with the sampled flag set or cleared.
func (c Context) WithSampled(sampled bool) Context {
	c.Flags &^= sampledFlag
	if sampled {
		c.Flags |= sampledFlag
	}
	return c
}

// String returns the header's value, or "" if c is not valid.
func (c Context) String() string {
	if !c.IsValid() {
		return ""
	}

	b := append(make([]byte, 0, encodedLength), "00-"...)
	b = append(hex.AppendEncode(b, c.TraceID[:]), '-')
	b = append(hex.AppendEncode(b, c.SpanID[:]), '-')
	return string(hex.AppendEncode(b, []byte{c.Flags}))
}

// Sanitize returns s if it is well formed, and otherwise "". The standard requires ignoring a
// malformed header.
func Sanitize(s string) string {
	if !Parse(s).IsValid() {
		return ""
	}
	return s
}

// TraceID returns the trace ID in s as 32 hexadecimal digits, or "" if s is malformed.
func TraceID(s string) string {
	if Sanitize(s) == "" {
		return ""
	}
	return s[3:35]
}

// LogAttr returns the trace_id log attribute for s. If s is malformed, it returns an empty attribute,
// which log handlers omit.
func LogAttr(s string) slog.Attr {
	if id := TraceID(s); id != "" {
		return slog.String("trace_id", id)
	}
	return slog.Attr{}
}
