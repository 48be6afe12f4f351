package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// keepAliveInterval is how often a stream without news says that it is alive.
	keepAliveInterval = 15 * time.Second
	// streamWriteTimeout bounds how long a client may take to read what was written to it.
	// One that takes longer is cut off; it can resume.
	streamWriteTimeout = 10 * time.Second
	// streamBufferBytes is how much is gathered before it is written, in bytes.
	streamBufferBytes = 64 << 10
)

var errStuckClient = errors.New("the client does not read")

// stream writes server-sent events, NDJSON or plain lines. What it gathers is
// written by flush. It belongs to the request's goroutine.
type stream struct {
	w      *response
	rc     *http.ResponseController
	format string
	buf    bytes.Buffer
	enc    *json.Encoder
	// idSuffix ends the IDs of log lines and output: see restoreSuffix.
	idSuffix string
	// restored reports whether the cluster was restored since the stream began. It may be nil.
	restored func() bool
}

// errRestored ends a stream about a job, whose attempt and line numbers repeat after a restore.
var errRestored = job.Errorf(job.NotFound, "events_trimmed", "the cluster was restored while this stream was open, so what it has sent may have been rolled back").
	WithHint("read the stream again from the start")

// endOnRestore makes every write to s fail with errRestored once the cluster has been restored.
func (a *API) endOnRestore(s *stream) {
	s.idSuffix = a.restoreSuffix()
	base := a.machine.Settings().RestoreIndex
	s.restored = func() bool { return a.machine.Settings().RestoreIndex != base }
}

// newStream begins an answer that goes on. A nil stream means that only the
// headers were asked for.
func newStream(w *response, r *http.Request, format string) *stream {
	s := &stream{w: w, rc: http.NewResponseController(w.ResponseWriter), format: format}
	s.enc = json.NewEncoder(&s.buf)
	s.enc.SetEscapeHTML(false)
	h := w.Header()
	h.Set("Content-Type", format)
	if format == mediaText {
		h.Set("Content-Type", mediaText+"; charset=utf-8")
	}
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	// The write deadline stays on a connection of HTTP/1, so it serves no other request.
	if r.ProtoMajor == 1 {
		h.Set("Connection", "close")
	}
	w.streaming = true
	w.WriteHeader(http.StatusOK)
	w.releaseAll()
	if r.Method == http.MethodHead {
		return nil
	}
	_ = s.rc.Flush()
	return s
}

// event adds one event. In NDJSON and plain text it is a line: v, or text. id and
// name are for server-sent events only; without an id the client's last one stays.
func (s *stream) event(id, name string, v any) error {
	switch s.format {
	case mediaSSE:
		if id != "" {
			s.buf.WriteString("id: ")
			s.buf.WriteString(id)
			s.buf.WriteByte('\n')
		}
		s.buf.WriteString("event: ")
		s.buf.WriteString(name)
		s.buf.WriteString("\ndata: ")
		if err := s.encode(v); err != nil {
			return err
		}
		s.buf.WriteByte('\n')
	case mediaText:
		s.buf.WriteString(fmt.Sprint(v))
		s.buf.WriteByte('\n')
	default:
		if err := s.encode(v); err != nil {
			return err
		}
	}
	if s.buf.Len() >= streamBufferBytes {
		return s.flush()
	}
	return nil
}

// encode adds a value as a line of JSON.
func (s *stream) encode(v any) error {
	if err := s.enc.Encode(v); err != nil {
		return fmt.Errorf("encode event: %w", err)
	}
	return nil
}

// writeChunk adds a part of an output as it is. What is large is not copied.
func (s *stream) writeChunk(c *wire.Chunk) error {
	if len(c.Data) > 0 {
		s.buf.Write(c.Data)
		s.buf.WriteByte('\n')
	} else if len(c.Bytes) < streamBufferBytes/2 {
		s.buf.Write(c.Bytes)
	} else {
		if err := s.flush(); err != nil {
			return err
		}
		return s.write(c.Bytes)
	}
	if s.buf.Len() >= streamBufferBytes {
		return s.flush()
	}
	return nil
}

// keepAlive tells the client, and what stands between, that the stream goes on. The id
// is the last event that was looked at, sent or not, so that a client whose filter
// lets little through resumes close to the end.
func (s *stream) keepAlive(id string) error {
	switch s.format {
	case mediaSSE:
		s.buf.WriteString(": keep-alive\n")
		if id != "" {
			s.buf.WriteString("id: " + id + "\n")
		}
		s.buf.WriteByte('\n')
	case mediaNDJSON:
		s.buf.WriteByte('\n')
	default:
		return nil
	}
	return s.flush()
}

// flush writes the buffer, which the client must read within streamWriteTimeout. It releases a buffer that
// a large event has grown, because an idle stream is not charged for that.
func (s *stream) flush() error {
	if s.restored != nil && s.restored() {
		s.buf.Reset()
		return errRestored
	}
	if s.buf.Len() == 0 {
		return nil
	}
	err := s.write(s.buf.Bytes())
	if s.buf.Reset(); s.buf.Cap() > 4*streamBufferBytes {
		s.buf = bytes.Buffer{}
	}
	return err
}

func (s *stream) write(b []byte) error {
	_ = s.rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	_, err := s.w.Write(b)
	if err == nil {
		err = s.rc.Flush()
	}
	if err != nil {
		return errors.Join(errStuckClient, err)
	}
	return nil
}

// sendRetryHint tells an EventSource how long to wait before it connects again.
func (s *stream) sendRetryHint() {
	if s.format == mediaSSE {
		s.buf.WriteString("retry: 1000\n\n")
	}
}

// failStream ends a stream with the reason, where the format has a place for it.
func (a *API) failStream(ctx context.Context, s *stream, err error) {
	if errors.Is(err, errStuckClient) || ctx.Err() != nil {
		a.log.DebugContext(ctx, "stream ended", obs.Err(err))
		return
	}
	restored := s.restored != nil && s.restored()
	if restored {
		err, s.restored = errRestored, nil
		s.buf.Reset()
	}
	p := a.toProblem(ctx, err)
	if s.format == mediaSSE {
		_ = s.event("", "error", p)
		_ = s.flush()
	} else if restored {
		panic(http.ErrAbortHandler) // shows the client that the response is incomplete
	}
}

// openLongRequest returns a context for something that may last: it ends with the request,
// and when the API closes. The caller calls stop. It is refused when there are so many
// that there is no room for so many bytes.
func (a *API) openLongRequest(ctx context.Context, room int64) (_ context.Context, stop func(), err error) {
	if !a.memory.Streams.Acquire(room) {
		return nil, nil, errTooManyStreams
	}
	ctx, cancel := context.WithCancelCause(ctx)
	forget := a.longRequests.add(cancel)
	return ctx, func() {
		forget()
		cancel(nil)
		a.memory.Streams.Release(room)
	}, nil
}

// openStream is open for an answer that goes on: it ends also when the token is withdrawn
// that the request came with.
func (a *API) openStream(w *response, r *http.Request, room int64) (_ context.Context, stop func(), _ error) {
	ctx, shut, err := a.openLongRequest(r.Context(), room)
	if err != nil || w.grant == nil {
		return ctx, shut, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(w.grant.Valid, func() { cancel(token.ErrRevoked) })
	return ctx, func() {
		forget()
		cancel(nil)
		shut()
	}, nil
}

// openCall is openStream for a call. The context is the only one that a call needs: who has it can end it,
// with a cause.
func (a *API) openCall(w *response, r *http.Request, room int64) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	if !a.memory.Streams.Acquire(room) {
		return nil, nil, nil, errTooManyStreams
	}
	ctx, end := context.WithCancelCause(r.Context())
	forget, keep := a.longRequests.add(end), func() bool { return true }
	if w.grant != nil {
		keep = context.AfterFunc(w.grant.Valid, func() { end(token.ErrRevoked) })
	}
	return ctx, end, func() {
		keep()
		forget()
		end(nil)
		a.memory.Streams.Release(room)
	}, nil
}

// streamSubscription hands the events of sub to each, batch by batch, until ctx ends, each
// has had enough, or the client is stuck. Between batches it flushes, and when
// nothing comes it keeps the stream alive.
func (a *API) streamSubscription(ctx context.Context, s *stream, sub subscription, each func(e *job.Event) (more bool, err error)) error {
	last := ""
	for {
		next, cancel := context.WithTimeout(ctx, keepAliveInterval)
		events, err := sub.Next(next)
		cancel()
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the stream was ended, which is no error
		}
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			if err := s.keepAlive(last); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		}
		more := true
		for i := range events {
			if more, err = each(&events[i]); err != nil {
				return err
			}
			if !more {
				break
			}
		}
		if err := s.flush(); err != nil {
			return err
		}
		if !more {
			return nil
		}
		if n := len(events); n > 0 {
			last = events[n-1].ID.String()
		}
	}
}
