package rest

import (
	"bufio"
	"context"
	"errors"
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
	s := NewStream(&Response{ResponseWriter: httptest.NewRecorder(), memoryReservation: memoryReservation{budget: new(MemoryBudget)}}, r, MediaNDJSON)
	if err := s.WriteEvent("", "data", strings.Repeat("x", 1<<20)); err != nil {
		t.Fatal(err)
	}
	if s.Buf.Cap() > 4*StreamBufferBytes {
		t.Errorf("the idle stream keeps %d bytes", s.Buf.Cap())
	}
}

// timingOutWriter is a client that does not read.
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
	s := NewStream(&Response{ResponseWriter: w}, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody), MediaSSE)
	var err error
	for n := 0; err == nil; n++ {
		if err = s.WriteEvent("1.0", "x", strings.Repeat("x", 1000)); n > 1000 {
			t.Fatal("what is not read is gathered without bound")
		}
	}
	if !errors.Is(err, ErrClientWriteFailed) || w.setDeadlineCalls == 0 {
		t.Errorf("%v, %d deadlines", err, w.setDeadlineCalls)
	}
}
