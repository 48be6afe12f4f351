package logqueue

import (
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"
)

// Wrap returns a logger that passes its records through a queue to the given logger's handler. If
// the given logger already uses a queue, Wrap returns that logger and its queue.
func Wrap(log *slog.Logger) (*slog.Logger, *Queue) {
	next := log.Handler()
	if h, ok := next.(*queuedHandler); ok {
		return log, h.queue
	}

	q := &Queue{writeDropReport: func(dropped int64) error {
		// Write this warning regardless of the configured log level, because the dropped lines may
		// have been errors.
		record := slog.NewRecord(time.Now(), slog.LevelWarn,
			"log lines were dropped because the log destination was blocked or closed", 0)
		record.AddAttrs(slog.Int64("dropped", dropped))
		return next.Handle(context.Background(), record)
	}}
	return slog.New(&queuedHandler{q, next}), q
}

type queuedHandler struct {
	queue *Queue
	next  slog.Handler
}

// Enabled implements slog.Handler.
func (h *queuedHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *queuedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &queuedHandler{h.queue, h.next.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler.
func (h *queuedHandler) WithGroup(name string) slog.Handler {
	return &queuedHandler{h.queue, h.next.WithGroup(name)}
}

// Handle queues a copy of r. If r is at error level or above, Handle waits briefly for r to be
// written.
func (h *queuedHandler) Handle(ctx context.Context, r slog.Record) error {
	record, size := slog.NewRecord(r.Time, r.Level, r.Message, r.PC), len(r.Message)
	r.Attrs(func(a slog.Attr) bool {
		record.AddAttrs(copyAttr(a, &size))
		return true
	})

	h.queue.add(size, func() error { return h.next.Handle(context.WithoutCancel(ctx), record) })
	if r.Level >= slog.LevelError {
		h.queue.waitUntilDrained(urgentLineWait)
	}
	return nil
}

// copyAttr returns a copy of the attribute that shares no mutable memory with the caller, and adds
// its estimated size in bytes to *size. Errors are assumed to be immutable.
func copyAttr(attr slog.Attr, size *int) slog.Attr {
	const attrOverhead = 40
	*size += attrOverhead

	attr.Value = attr.Value.Resolve()
	switch attr.Value.Kind() {
	case slog.KindString:
		*size += len(attr.Value.String())
	case slog.KindGroup:
		var group []slog.Attr
		for _, member := range attr.Value.Group() {
			group = append(group, copyAttr(member, size))
		}
		attr.Value = slog.GroupValue(group...)
	case slog.KindAny:
		switch v := attr.Value.Any().(type) {
		case nil:
		case error:
			*size += len(fmt.Sprint(v))
		default:
			formatted := captureJSONAndText(v)
			*size += len(formatted.text) + len(formatted.json)
			attr.Value = slog.AnyValue(formatted)
		}
	default: // numbers, booleans, times and durations need no deep copy
	}
	return attr
}

// formattedValue is a value that has already been formatted both as text and as JSON, the two forms
// that the standard slog handlers write.
type formattedValue struct {
	text string
	json []byte
}

func captureJSONAndText(v any) (formatted formattedValue) {
	defer func() {
		if recover() != nil { // like slog, tolerate a marshaler that panics on a nil receiver
			formatted = formattedValue{text: fmt.Sprint(v)}
		}
	}()

	formatted.json, _ = json.Marshal(v) // on error, formattedValue.MarshalJSON uses the text form
	if m, ok := v.(encoding.TextMarshaler); ok {
		if text, err := m.MarshalText(); err == nil {
			formatted.text = string(text)
			return formatted
		}
	}
	formatted.text = fmt.Sprintf("%+v", v)
	return formatted
}

// String implements fmt.Stringer.
func (f formattedValue) String() string { return f.text }

// MarshalJSON implements json.Marshaler.
func (f formattedValue) MarshalJSON() ([]byte, error) {
	if f.json == nil {
		return json.Marshal(f.text)
	}
	return f.json, nil
}
