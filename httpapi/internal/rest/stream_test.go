package rest

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestStreamReleasesLargeBuffer(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	s := newStream(&Exchange{ResponseWriter: httptest.NewRecorder(), server: new(Server), Request: r}, MediaNDJSON)
	if err := s.WriteEvent("", "data", strings.Repeat("x", 1<<20)); err != nil {
		t.Fatal(err)
	}
	if s.Buf.Cap() > 4*StreamBufferBytes {
		t.Errorf("the idle stream still has a buffer of %d bytes", s.Buf.Cap())
	}
}

func TestInterruptedStreamIsAborted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	w := &Exchange{ResponseWriter: httptest.NewRecorder(), server: &Server{log: slog.New(slog.DiscardHandler)}}
	w.Request = httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	s := newStream(w, MediaNDJSON)
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
			t.Errorf("got %v, want the response to be aborted", err)
		}
	}()
	cancel()
	s.EndWithError(ctx, ctx.Err())
}

// timingOutWriter simulates a client that has stopped reading.
type timingOutWriter struct {
	*httptest.ResponseRecorder
	setDeadlineCalls int
}

func (w *timingOutWriter) Write([]byte) (int, error) { return 0, context.DeadlineExceeded }

func (w *timingOutWriter) SetWriteDeadline(time.Time) error { w.setDeadlineCalls++; return nil }

func (w *timingOutWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return nil, nil, errors.ErrUnsupported
}

func TestStreamStuckClient(t *testing.T) {
	t.Parallel()
	w := &timingOutWriter{ResponseRecorder: httptest.NewRecorder()}
	s := newStream(&Exchange{server: new(Server), ResponseWriter: w, Request: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)}, MediaSSE)
	var err error
	for n := 0; err == nil; n++ {
		if err = s.WriteEvent("1.0", "x", strings.Repeat("x", 1000)); n > 1000 {
			t.Fatal("the stream buffered more than 1000 events for a client that is not reading")
		}
	}
	if !errors.Is(err, ErrClientWriteFailed) || w.setDeadlineCalls == 0 {
		t.Errorf("got error %v and %d write deadlines, want ErrClientWriteFailed and at least 1", err, w.setDeadlineCalls)
	}
}
