package rest

import (
	"bufio"
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEnvelopeStartsAfterTheUploadAndKeepsTheStatus(t *testing.T) {
	for name, tt := range map[string]struct {
		work       time.Duration
		keepAlives int
	}{"fast": {time.Second, 0}, "slow": {3*KeepAliveInterval + time.Second, 3}} {
		synctest.Test(t, func(t *testing.T) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("upload"))
			r.Header.Set("Prefer", "keep-alive")
			w := httptest.NewRecorder()
			x := NewServer(MemoryBudget{}, slog.New(slog.DiscardHandler)).NewExchange(w, r)
			stop := x.KeepAliveIfPreferred()
			time.Sleep(time.Minute)
			_, _ = io.ReadFull(x.Request.Body, make([]byte, r.ContentLength))
			time.Sleep(tt.work)
			x.WriteBody(http.StatusConflict, MediaJSON, bytes.NewBufferString("{}"))
			stop()

			resp, message := w.Result(), strings.TrimLeft(w.Body.String(), "\n")
			if got := w.Body.Len() - len(message); got != tt.keepAlives {
				t.Fatalf("%s: got %d keep-alives, want %d", name, got, tt.keepAlives)
			}
			if resp.Header.Get("Content-Type") == mediaHTTP {
				var err error
				if resp, err = http.ReadResponse(bufio.NewReader(strings.NewReader(message)), r); err != nil {
					t.Fatal(err)
				}
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil || resp.StatusCode != http.StatusConflict || resp.Header.Get("Content-Type") != MediaJSON || string(body) != "{}" {
				t.Errorf("%s: got %s %v %q, %v; want the handler's response", name, resp.Status, resp.Header, body, err)
			}
		})
	}
}
