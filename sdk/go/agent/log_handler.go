package agent

import (
	"bytes"
	"context"
	"encoding"
	"fmt"
	"log/slog"
	"reflect"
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
	b = append(b, abridgeIfLarge(r.Message)...)
	b = append(b, h.formattedAttrs...)
	r.Attrs(func(a slog.Attr) bool {
		b = appendAttr(b, h.groupPrefix, a, 0)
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
		b = appendAttr(b, handler.groupPrefix, a, 0)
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

const (
	// maxGroupDepth ends the expansion of a slog.LogValuer whose group contains the LogValuer itself.
	maxGroupDepth = 32
	// droppedAttrsText replaces the attributes that follow the first maxFormattedBytes of a record.
	droppedAttrsText = " (the remaining attributes were dropped)"
)

// appendAttr appends an attribute that is nested in the given number of groups.
func appendAttr(b []byte, prefix string, a slog.Attr, depth int) []byte {
	if len(b) > maxFormattedBytes {
		return append(bytes.TrimSuffix(b, []byte(droppedAttrsText)), droppedAttrsText...)
	}
	v := a.Value.Resolve()
	switch {
	case v.Kind() == slog.KindAny:
		v = slog.StringValue(formatAttrValue(v.Any()))
	case v.Kind() == slog.KindGroup && depth >= maxGroupDepth:
		v = slog.StringValue("(a group that is nested too deeply)")
	}
	if a.Key == "" && v.Kind() != slog.KindGroup {
		if a.Equal(slog.Attr{}) {
			return b
		}
	}
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			prefix += a.Key + "."
		}
		for _, inner := range v.Group() {
			b = appendAttr(b, prefix, inner, depth+1)
		}
		return b
	}
	b = append(b, ' ')
	b = appendQuotedIfNeeded(b, prefix+a.Key)
	b = append(b, '=')
	if v.Kind() == slog.KindTime {
		return v.Time().AppendFormat(b, time.RFC3339Nano)
	}
	return appendQuotedIfNeeded(b, v.String())
}

// formatAttrValue is like formatValue, but prefers MarshalText, as slog.TextHandler does.
func formatAttrValue(v any) (text string) {
	m, ok := v.(encoding.TextMarshaler)
	if !ok {
		return formatValue(v)
	}
	defer func() {
		if recover() == nil {
			return
		}
		text = fmt.Sprintf("(a value of type %T that panics when it is formatted)", v)
		if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer && p.IsNil() {
			text = "<nil>"
		}
	}()
	b, err := m.MarshalText()
	if err != nil {
		return "!ERROR:" + formatValue(err)
	}
	return string(b)
}

// appendQuotedIfNeeded appends s, quoting it if it is empty or contains spaces, quotes, "=" or
// unprintable characters. It abridges a large string first, because quoting can quadruple the size.
func appendQuotedIfNeeded(b []byte, s string) []byte {
	s = abridgeIfLarge(s)
	plain := s != "" && !strings.ContainsAny(s, `"=`) && !strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	if plain {
		return append(b, s...)
	}
	return strconv.AppendQuote(b, s)
}
