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

// fail ends a stream with the reason, where the format has a place for it.
func (s *stream) fail(ctx context.Context, err error) {
	if errors.Is(err, errStuckClient) || ctx.Err() != nil {
		s.w.server.log.DebugContext(ctx, "stream ended", obs.Err(err))
		return
	}
	restored := s.restored != nil && s.restored()
	if restored {
		err, s.restored = errRestored, nil
		s.buf.Reset()
	}
	p := s.w.toProblem(ctx, err)
	if s.format == mediaSSE {
		_ = s.event("", "error", p)
		_ = s.flush()
	} else if restored {
		panic(http.ErrAbortHandler) // shows the client that the response is incomplete
	}
}

func newKeepAliveTicker() *time.Ticker { return time.NewTicker(keepAliveInterval) }

// waitWithKeepAlive waits until something wakes a stream that has sent all there is, and
// keeps it alive meanwhile. more is false when the stream is to end.
func waitWithKeepAlive(ctx context.Context, s *stream, wake <-chan struct{}, alive <-chan time.Time, id string) (more bool, err error) {
	for {
		select {
		case <-ctx.Done():
			return false, nil
		case <-wake:
			return true, nil
		case <-alive:
			if err := s.keepAlive(id); err != nil {
				return false, err
			}
		}
	}
}
