package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestNotify(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/ok":
			_, _ = w.Write([]byte(`{"got":` + string(body) + `,"from":"` + r.Header.Get("X-From") + `"}`))
		case "/away":
			http.Redirect(w, r, "/ok", http.StatusTemporaryRedirect)
		default:
			http.Error(w, "not today", http.StatusTeapot)
		}
	}))
	defer s.Close()
	sender, err := NewSender(sockets.System, []string{strings.TrimPrefix(s.URL, "http://")})
	if err != nil {
		t.Fatal(err)
	}
	n := &workflow.NotifyRequest{URL: s.URL + "/ok", Method: "POST", Headers: job.Labels{{Key: "x-from", Value: "orrery"}}, Body: job.JSON(`[1]`), Timeout: job.Minute}
	if got, failed := sender.Send(t.Context(), n); failed != nil || string(got) != `{"status":200,"body":{"got":[1],"from":"orrery"}}` {
		t.Errorf("got %s, %+v", got, failed)
	}
	for path, want := range map[string]string{"/tea": "418 I'm a teapot: not today", "/away": "307"} {
		n.URL = s.URL + path
		if _, failed := sender.Send(t.Context(), n); failed == nil || failed.Kind != "rejected" || !strings.Contains(failed.Message, want) || strconv.Itoa(failed.HTTPStatus) != want[:3] {
			t.Errorf("%s: %+v", path, failed)
		}
	}
	strict, err := NewSender(sockets.System, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, failed := strict.Send(t.Context(), n); failed == nil || failed.Kind != "unreachable" {
		t.Errorf("an address that is not public was reached: %+v", failed)
	}
	if _, err := NewSender(sockets.System, []string{"nowhere"}); err == nil {
		t.Error("NewSender accepted an invalid address")
	}
}

func TestNotifyClosesAStalledHandshake(t *testing.T) {
	t.Parallel()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sender, err := NewSender(sockets.System, []string{l.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go sender.Send(ctx, &workflow.NotifyRequest{URL: "https://" + l.Addr().String(), Method: "POST", Timeout: job.Minute})
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection outlived its request")
	}
}

func TestEncodedOutputIsLimited(t *testing.T) {
	const limit = maxResponseBytes + len(`{"status":200,"body_truncated":""}`)
	bodies := []string{`"` + strings.Repeat("<", maxResponseBytes-2) + `"`}
	for _, s := range []string{"a", "<", "é", "\x01", "\n", `"`, "\xff", "\u2028"} {
		bodies = append(bodies, strings.Repeat(s, maxResponseBytes/len(s)))
	}
	for _, body := range bodies {
		output, err := encodeOutput(200, []byte(body), []byte(body), true)
		if err != nil || !json.Valid(output) || len(output) > limit || len(output) < maxResponseBytes {
			t.Errorf("%.4q: the output has %d bytes and the error is %v, want valid JSON of nearly %d bytes", body, len(output), err, limit)
		}
	}
}

func liveHeapBytes() int64 {
	runtime.GC()
	runtime.GC() // empties sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// stalledConn returns a fixed response once a request has been written. It then signals stalled,
// and blocks until it is closed.
type stalledConn struct {
	net.Conn
	response *strings.Reader
	stalled  chan struct{}
	written  chan struct{}
}

func (c *stalledConn) Write(p []byte) (int, error) {
	chanutil.Notify(c.written)
	return len(p), nil
}

func (c *stalledConn) Read(p []byte) (int, error) {
	if int64(c.response.Len()) == c.response.Size() {
		<-c.written
	}
	if c.response.Len() > 0 {
		return c.response.Read(p)
	}
	chanutil.Notify(c.stalled)
	return c.Conn.Read(p)
}

func TestStalledRequestFitsItsReservation(t *testing.T) {
	var headers strings.Builder
	for i := int64(0); headers.Len() < maxResponseHeaderBytes-100; i++ {
		headers.WriteString(strconv.FormatInt(i, 36) + ":\n")
	}
	start := "HTTP/1.1 200 OK\nContent-Length: 999999\n" + headers.String()
	// The TLS records hold a server hello, and then all but the end of a 256 KiB certificate message.
	serverHello := "\x16\x03\x03\x00\x2a\x02\x00\x00\x26\x03\x03" + strings.Repeat("r", 32) + "\x00\xc0\x2f\x00"
	certificate := "\x16\x03\x03\x00\x04\x0b\x04\x00\x00" + strings.Repeat("\x16\x03\x03\x3f\xff"+strings.Repeat("a", 0x3fff), 16)
	for name, c := range map[string]struct{ scheme, response string }{
		"handshake": {"https", serverHello + certificate},
		"headers":   {"http", start},
		"body":      {"http", start + "\n" + strings.Repeat("a", maxResponseBytes-1)},
	} {
		t.Run(name, func(t *testing.T) {
			const requests = 20
			var all sync.WaitGroup
			defer all.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			stalled := make(chan struct{}, requests)
			dial := func(context.Context, string, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return &stalledConn{conn, strings.NewReader(c.response), stalled, make(chan struct{}, 1)}, nil
			}
			before := liveHeapBytes()
			for range requests {
				all.Go(func() {
					_, err := roundTrip(ctx, newSingleUseClient(ctx, dial), &workflow.NotifyRequest{URL: c.scheme + "://example.com", Method: "GET"})
					if ctx.Err() == nil {
						t.Errorf("the request ended early: %v", err)
						cancel()
					}
				})
				select {
				case <-stalled:
				case <-ctx.Done():
					t.Fatal("the response was not read")
				}
			}
			each := (liveHeapBytes() - before) / requests
			t.Logf("each request holds %d KiB", each>>10)
			if each > BytesPerRequest {
				t.Errorf("want at most %d KiB", BytesPerRequest>>10)
			}
		})
	}
}

func TestChangedBodyIsRenamed(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("1", maxResponseBytes+1)
	for _, tt := range []struct{ received, masked, want string }{
		{"", "", `"body":""`},
		{`{"a":1}`, `{"a":1}`, `"body":{"a":1}`},
		{`["hunter2"]`, `["***"]`, `"body_altered":["***"]`},
		{"M\xfcller", "M\xfcller", `"body_altered":"M`},
		{long, long, `"body_truncated":"111`},
	} {
		output, err := encodeOutput(200, []byte(tt.received), []byte(tt.masked), true)
		if err != nil || !strings.HasPrefix(string(output), `{"status":200,`+tt.want) {
			t.Errorf("%.20q: got %.60s, %v; want %s", tt.received, output, err, tt.want)
		}
	}
}
