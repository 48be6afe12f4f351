package agent

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// jobLogHandler is a slog.Handler that writes to a job's log. It formats a record as the message
// followed by key=value attributes, with group names as dotted key prefixes.
type jobLogHandler struct {
	sink handlerSink
	// formattedAttrs holds the attributes added by WithAttrs, already formatted as text.
	// groupPrefix is the key prefix built from calls to WithGroup.
	formattedAttrs string
	groupPrefix    string
}

// Enabled reports whether level is slog.LevelDebug or higher.
func (h *jobLogHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelDebug
}

// Handle logs a record as one line, or as several if the message contains newlines.
func (h *jobLogHandler) Handle(_ context.Context, r slog.Record) error {
	b := make([]byte, 0, 128)
	b = append(b, r.Message...)
	b = append(b, h.formattedAttrs...)
	r.Attrs(func(a slog.Attr) bool {
		b = appendAttr(b, h.groupPrefix, a)
		return true
	})
	at := r.Time
	if at.IsZero() {
		at = time.Now()
	}
	h.sink.writeLogLines(at, levelName(r.Level), string(b))
	return nil
}

// WithAttrs returns a handler that adds attrs to each record.
func (h *jobLogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	handler := *h
	b := []byte(handler.formattedAttrs)
	for _, a := range attrs {
		b = appendAttr(b, handler.groupPrefix, a)
	}
	handler.formattedAttrs = string(b)
	return &handler
}

// WithGroup returns a handler that prefixes subsequent keys with name.
func (h *jobLogHandler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	handler := *h
	handler.groupPrefix += name + "."
	return &handler
}

func levelName(l slog.Level) string {
	switch {
	case l < slog.LevelInfo:
		return "debug"
	case l < slog.LevelWarn:
		return "info"
	case l < slog.LevelError:
		return "warn"
	default:
		return "error"
	}
}

// appendAttr appends an attribute in the format of slog.TextHandler.
func appendAttr(b []byte, prefix string, a slog.Attr) []byte {
	v := a.Value.Resolve()
	switch {
	case v.Kind() == slog.KindGroup:
		if a.Key != "" {
			prefix += a.Key + "."
		}
		for _, inner := range v.Group() {
			b = appendAttr(b, prefix, inner)
		}
		return b
	case a.Equal(slog.Attr{}):
		return b
	}
	b = appendQuotedIfNeeded(append(b, ' '), prefix+a.Key)
	return appendQuotedIfNeeded(append(b, '='), formatValue(v.Any()))
}

// appendQuotedIfNeeded appends s, quoting it if it is empty or contains spaces, quotes, "=" or
// unprintable characters.
func appendQuotedIfNeeded(b []byte, s string) []byte {
	plain := s != "" && !strings.ContainsAny(s, `"=`) && !strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	if plain {
		return append(b, s...)
	}
	return strconv.AppendQuote(b, s)
}
