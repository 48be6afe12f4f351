package rest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Limits of streamed responses.
const (
	// KeepAliveInterval is the time between keep-alive messages on an idle stream. Clients rely on
	// them to detect a frozen node.
	KeepAliveInterval = 5 * time.Second
	// textKeepAliveAfter is how long a text stream must be idle to get a keep-alive, which its reader can see.
	textKeepAliveAfter = 20 * time.Second
	// streamWriteTimeout limits how long a write to the client may block. If a write takes longer,
	// the client is disconnected. The client can then reconnect and resume the stream.
	streamWriteTimeout = 10 * time.Second
	// StreamBufferBytes is the flush threshold: a stream is flushed once it has buffered this many
	// bytes.
	StreamBufferBytes = 64 << 10
)

// ErrClientWriteFailed wraps the error of a failed write to a client.
var ErrClientWriteFailed = errors.New("write to client failed")

// Stream writes a response as server-sent events, NDJSON or lines of text. It buffers the output
// until Flush is called or the buffer is full. It is not safe for concurrent use.
type Stream struct {
	w         *Exchange
	rc        *http.ResponseController
	lastWrite time.Time
	MediaType string
	Buf       bytes.Buffer
	// KeepAliveDue has a value whenever it is time to call SendKeepAlive.
	KeepAliveDue <-chan time.Time
	// EventIDSuffix is appended to each event ID in a stream of job logs or output. It identifies
	// the cluster's last restore, so that an ID from before that restore can be rejected. See
	// Backend.RestoreIndexSuffix.
	EventIDSuffix string
	// ClusterRestored reports whether the cluster was restored since the stream began. It may be nil.
	ClusterRestored func() bool
}

// errClusterRestored ends a stream of a job's log or output when the cluster is restored. The
// stream cannot continue, because a restore can cause attempt numbers and log line numbers to be
// reused.
var errClusterRestored = job.Errorf(job.NotFound, "events_trimmed",
	"the cluster was restored while this stream was open, so the data already sent may have been rolled back").
	WithHint("read the stream again from the start")

// newStream sends the headers of a streamed response. The format argument is the response's media
// type. newStream returns nil for a HEAD request.
func newStream(x *Exchange, format string) *Stream {
	s := &Stream{w: x, rc: http.NewResponseController(x.ResponseWriter), MediaType: format, lastWrite: time.Now()}
	setStreamHeaders(x.Header(), format, x.Request.ProtoMajor == 1)

	x.IsLongRunning = true
	x.WriteHeader(http.StatusOK)
	if x.Request.Method == http.MethodHead {
		return nil
	}

	_ = s.rc.Flush()
	if x.OnStreamStart != nil {
		x.OnStreamStart()
	}
	return s
}

func setStreamHeaders(h http.Header, format string, isHTTP1 bool) {
	h.Set("Content-Type", format)
	if format == MediaText {
		h.Set("Content-Type", MediaText+"; charset=utf-8")
	}
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	// Do not reuse an HTTP/1 connection after a stream. The stream's write deadline would remain
	// set on the connection and could break a later response.
	if isHTTP1 {
		h.Set("Connection", "close")
	}
}

// WriteEvent writes v as one event or line. The id and name arguments are used only for server-sent
// events. If id is empty, the client keeps the ID of the previous event.
func (s *Stream) WriteEvent(id, name string, v any) (err error) {
	switch s.MediaType {
	case MediaSSE:
		if id != "" {
			s.Buf.WriteString("id: " + id + "\n")
		}
		s.Buf.WriteString("event: " + name + "\ndata: ")
		err = AppendJSONLine(&s.Buf, v)
		s.Buf.WriteByte('\n')
	case MediaText:
		fmt.Fprintln(&s.Buf, v)
	default:
		err = AppendJSONLine(&s.Buf, v)
	}

	if err == nil && s.Buf.Len() >= StreamBufferBytes {
		return s.Flush()
	}
	return err
}

// WriteOutputChunk writes a chunk of job output unchanged. It does not copy large chunks.
func (s *Stream) WriteOutputChunk(chunk *wire.Chunk) error {
	switch {
	case len(chunk.Data) > 0:
		s.Buf.Write(chunk.Data)
		s.Buf.WriteByte('\n')
	case len(chunk.Bytes) < StreamBufferBytes/2:
		s.Buf.Write(chunk.Bytes)
	default:
		if err := s.Flush(); err != nil {
			return err
		}
		return s.writeToClient(chunk.Bytes)
	}

	if s.Buf.Len() >= StreamBufferBytes {
		return s.Flush()
	}
	return nil
}

// SendKeepAlive keeps an idle connection open.
//
// Pass the ID of the last event that the handler examined, even if the client's filter excluded
// that event. That way, a client that reconnects resumes near the end of the feed, even if its
// filter matches few events.
func (s *Stream) SendKeepAlive(id string) error {
	switch s.MediaType {
	case MediaSSE:
		s.Buf.WriteString(": keep-alive\n")
		if id != "" {
			s.Buf.WriteString("id: " + id + "\n")
		}
		s.Buf.WriteByte('\n')
	case MediaNDJSON:
		s.Buf.WriteByte('\n')
	case MediaText:
		if time.Since(s.lastWrite) >= textKeepAliveAfter {
			s.Buf.WriteByte('\n')
		}
	default:
		return nil // raw bytes have no room for a keep-alive
	}
	return s.Flush()
}

// Flush sends the buffered data. The client must read the data within streamWriteTimeout.
//
// Flush frees a large buffer, so that an idle stream holds little memory.
func (s *Stream) Flush() error {
	if s.ClusterRestored != nil && s.ClusterRestored() {
		s.Buf.Reset()
		return errClusterRestored
	}

	if s.Buf.Len() == 0 {
		return nil
	}
	err := s.writeToClient(s.Buf.Bytes())
	s.Buf.Reset()
	if s.Buf.Cap() > memory.FreeBytes {
		s.Buf = bytes.Buffer{}
	}
	return err
}

// writeToClient writes and flushes b. A slow client keeps b, and the data from which it was encoded, in memory
// for as long as the write blocks. The memory budget is charged for that time, and the write fails if it is full.
func (s *Stream) writeToClient(b []byte) error {
	unsent := s.w.NewCharge()
	priority := memory.Unread
	if s.w.WatchToken != "" {
		priority = memory.Watcher
	}
	if !unsent.Grow(priority, EncodingCopies*int64(len(b))) {
		return errors.Join(ErrClientWriteFailed, ErrNoMemory)
	}
	defer unsent.Release()

	_ = s.rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	_, err := s.w.Write(b)
	if err == nil {
		err = s.rc.Flush()
	}
	s.lastWrite = time.Now()
	if s.w.Request.ProtoMajor > 1 { // HTTP/2 resets a stream at its deadline, even if no write is in progress
		_ = s.rc.SetWriteDeadline(time.Time{})
	}

	if err != nil {
		return errors.Join(ErrClientWriteFailed, err)
	}
	return nil
}

// WriteReconnectDelay sets the reconnection delay of an EventSource client.
func (s *Stream) WriteReconnectDelay() {
	if s.MediaType == MediaSSE {
		s.Buf.WriteString("retry: 1000\n\n")
	}
}

// EndWithError ends the stream. A stream of server-sent events reports err to the client as an
// "error" event. The other formats cannot report it, so their response is aborted.
func (s *Stream) EndWithError(ctx context.Context, err error) {
	if s.ClusterRestored != nil && s.ClusterRestored() {
		err = errClusterRestored
		s.ClusterRestored = nil // otherwise, Flush would discard the error event too
		s.Buf.Reset()
	}

	if errors.Is(err, ErrClientWriteFailed) || ctx.Err() != nil {
		s.w.server.log.DebugContext(ctx, "stream ended", obs.Err(err), traceparent.LogAttr(s.w.Traceparent))
	} else {
		problem := s.w.ToProblem(ctx, err) // logs an internal error, so call it for every format
		if s.MediaType == MediaSSE {
			_ = s.WriteEvent("", "error", problem)
		}
		_ = s.Flush()
	}

	if s.MediaType != MediaSSE {
		panic(http.ErrAbortHandler)
	}
}

// CheckAbortable returns an error if the client could not tell an aborted response from a complete one, as in
// HTTP/1.0. Call it before a response that has neither a Content-Length nor a final part.
func (x *Exchange) CheckAbortable() error {
	if x.Request.ProtoAtLeast(1, 1) {
		return nil
	}
	return job.Errorf(job.Invalid, "http_1_1_required",
		"cannot stream this response over HTTP/1.0, because a failure would look like success").
		WithHint("make your client and any proxy use HTTP/1.1; in nginx, set proxy_http_version 1.1")
}

// Stream responds with what write writes, and then ends the stream. It does not call write for a HEAD request.
func (x *Exchange) Stream(ctx context.Context, format string, write func(*Stream) error) {
	s := newStream(x, format)
	if s == nil {
		return
	}

	keepAlive := time.NewTicker(KeepAliveInterval)
	defer keepAlive.Stop()
	s.KeepAliveDue = keepAlive.C

	err := write(s)
	if err == nil {
		err = s.Flush()
	}
	if err != nil {
		s.EndWithError(ctx, err)
	}
}

// WriteSSE writes an event that only a stream of server-sent events includes.
func (s *Stream) WriteSSE(name string, v any) error {
	if s.MediaType != MediaSSE {
		return nil
	}
	return s.WriteEvent("", name, v)
}

// Send writes an event without an ID, and flushes it.
func (s *Stream) Send(name string, v any) error {
	if err := s.WriteEvent("", name, v); err != nil {
		return err
	}
	return s.Flush()
}

// Wait flushes the stream, and then sends keep-alives with the given ID until wake has a value. It
// returns false if ctx is done or a write fails.
func (s *Stream) Wait(ctx context.Context, wake <-chan struct{}, id string) (more bool, err error) {
	err = s.Flush()
	for err == nil {
		select {
		case <-ctx.Done():
			return false, nil
		case <-wake:
			return true, nil
		case <-s.KeepAliveDue:
			err = s.SendKeepAlive(id)
		}
	}
	return false, err
}

// NegotiateFollow chooses between JSON and the given stream formats, and parses the "follow" parameter.
func (x *Exchange) NegotiateFollow(streams ...string) (format string, follow bool, err error) {
	q := x.Query
	format, err = x.Negotiate(append([]string{MediaJSON}, streams...)...)
	follow = q.Boolean("follow", format == MediaSSE)
	if follow && format == MediaJSON {
		q.AddErrorf("invalid_value", "follow", "requires Accept: %s", textutil.FormatChoices(streams))
	}
	if follow && q.Values.Has("limit") {
		q.AddErrorf("invalid_value", "limit", "cannot be combined with follow")
	}
	return format, follow, cmp.Or(err, q.Err())
}
