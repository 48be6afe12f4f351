package rest

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"
)

// mediaHTTP is the media type of a body that holds another HTTP response (RFC 9112, section 10.1).
const mediaHTTP = "message/http"

// KeepAliveIfPreferred applies "Prefer: keep-alive", which protects a slow response from the idle timeout
// of a proxy. Call it before the handler, and call stop when the handler returns or panics.
//
// A response cannot send data before its status is known, and common proxies mishandle the status 102.
// So if the response has not started within KeepAliveInterval, the node starts an envelope: a response with
// the status 200 whose body is a newline for each interval, followed by the actual response.
func (x *Exchange) KeepAliveIfPreferred() (stop func()) {
	r := x.Request
	_, isPreferred := preference(r, "keep-alive")
	isEligible := x.AuthError == nil && r.Method != http.MethodHead && r.Header.Get("Upgrade") == ""
	if !isPreferred || !isEligible {
		return func() {}
	}

	w := &envelopeWriter{outer: x.ResponseWriter, header: x.Header().Clone(), isHTTP1: r.ProtoMajor == 1}
	x.ResponseWriter = w
	if r.ContentLength == 0 {
		w.startTimer()
		return w.stopTimer
	}

	// A response that starts early would end the upload, so start the timer only when the body has been read.
	// Wrap the body in a copy of the request, because net/http inspects the body of the original.
	x.Request = r.WithContext(r.Context())
	x.Request.Body = &watchedBody{ReadCloser: r.Body, remaining: r.ContentLength, onEnd: w.startTimer}
	return w.stopTimer
}

// envelopeWriter writes a response directly, or inside an envelope if its timer has fired first.
type envelopeWriter struct {
	outer       http.ResponseWriter
	header      http.Header // the handler's own map, because the timer uses that of outer concurrently
	isHTTP1     bool
	wroteHeader bool

	mu        sync.Mutex // held while the timer uses outer
	timer     *time.Timer
	stopped   bool
	enveloped bool // constant once stopped is set
}

func (w *envelopeWriter) startTimer() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil && !w.stopped {
		w.timer = time.AfterFunc(KeepAliveInterval, w.sendKeepAlive)
	}
}

func (w *envelopeWriter) stopTimer() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	if w.timer != nil {
		w.timer.Stop()
	}
}

func (w *envelopeWriter) sendKeepAlive() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return
	}

	if !w.enveloped {
		w.enveloped = true
		setStreamHeaders(w.outer.Header(), mediaHTTP, w.isHTTP1)
	}

	rc := http.NewResponseController(w.outer)
	_ = rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	_, _ = io.WriteString(w.outer, "\n") // a failure cancels the request's context
	_ = rc.Flush()
	_ = rc.SetWriteDeadline(time.Time{})
	w.timer.Reset(KeepAliveInterval)
}

// Header implements http.ResponseWriter.
func (w *envelopeWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *envelopeWriter) WriteHeader(status int) {
	if w.wroteHeader {
		return
	}
	w.wroteHeader = true
	w.stopTimer()

	if !w.enveloped {
		clear(w.outer.Header())
		maps.Copy(w.outer.Header(), w.header)
		w.outer.WriteHeader(status)
		return
	}

	// The envelope has used up the real status line and headers, so write these as the start of its body.
	_, _ = fmt.Fprintf(w.outer, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	_ = w.header.Write(w.outer)
	_, _ = io.WriteString(w.outer, "\r\n")
}

// Write implements http.ResponseWriter.
func (w *envelopeWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.outer.Write(b)
}

// FlushError is called by http.ResponseController.
func (w *envelopeWriter) FlushError() error {
	w.WriteHeader(http.StatusOK)
	return http.NewResponseController(w.outer).Flush()
}

// Unwrap returns the underlying writer, so that http.ResponseController can set deadlines.
func (w *envelopeWriter) Unwrap() http.ResponseWriter { return w.outer }

// watchedBody calls onEnd, possibly more than once, when a request body has been read completely.
type watchedBody struct {
	io.ReadCloser
	remaining int64 // negative if the size is unknown
	onEnd     func()
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.remaining -= int64(n)
	if b.remaining == 0 || err == io.EOF {
		b.onEnd()
	}
	return n, err
}
