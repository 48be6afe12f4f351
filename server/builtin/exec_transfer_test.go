package builtin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// respond reads the request's body, and returns a response.
func respond(status int, contentType, body string) roundTripFunc {
	return func(r *http.Request) (*http.Response, error) {
		if r.Body != nil {
			_, _ = io.Copy(io.Discard, r.Body)
		}
		w := httptest.NewRecorder()
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		_, _ = w.WriteString(body)
		resp := w.Result()
		resp.Request = r
		return resp, nil
	}
}

func respondWithProblem(status int, code string) roundTripFunc {
	return respond(status, "application/problem+json", fmt.Sprintf(`{"code":%q}`, code))
}

func refuseConnection(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func cutTransfer(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_, _ = r.Body.Read(make([]byte, 2))
		return nil, syscall.ECONNRESET
	}
	body := io.MultiReader(strings.NewReader("da"), iotest.ErrReader(io.ErrUnexpectedEOF))
	return &http.Response{StatusCode: http.StatusOK, ContentLength: 4, Body: io.NopCloser(body)}, nil
}

// runTransfer transfers the content "data" to or from a server that has the fault until the outage ends.
// It returns the number of log lines.
func runTransfer(ctx context.Context, t *testing.T, route string, fault roundTripFunc, outage time.Duration) (int32, error) {
	t.Helper()
	recoversAt := time.Now().Add(outage)
	httpClient := &http.Client{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
		switch {
		case time.Now().Before(recoversAt):
			return fault(r)
		case r.Method == http.MethodPut:
			return respond(http.StatusOK, "application/json", `{}`)(r)
		}
		return respond(http.StatusOK, "application/octet-stream", "data")(r)
	})}
	a, err := agent.New(agent.Config{Addrs: []string{"http://127.0.0.1:1"}, HTTP: httpClient})
	if err != nil {
		t.Fatal(err)
	}
	s := newTestStore(t.TempDir())
	s.agent = a
	s.urlClient = httpClient

	var logLines atomic.Int32
	onWait := func(error) { logLines.Add(1) }
	if route == "upload" {
		w, err := newWorkdir(t.TempDir(), map[string]payloads.Content{"out": payloads.Content("data")}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer w.remove()
		_, err = s.uploadOutput(ctx, "out", w, onWait)
		return logLines.Load(), err
	}

	format := `"sha256:%x"`
	if route == "URL" {
		format = `{"url":"http://h/file","sha256":"%x"}`
	}
	var payload payloads.Exec
	if err := payloads.Decode(fmt.Appendf(nil, `{"argv":["true"],"inputs":{"in":`+format+`}}`, sha256.Sum256([]byte("data"))), &payload); err != nil {
		t.Fatal(err)
	}
	f, err := s.open(ctx, payload.Inputs["in"], onWait)
	if err == nil {
		err = f.Close()
	}
	return logLines.Load(), err
}

var transferRoutes = []string{"URL", "download", "upload"}

func TestTransferIsRepeatedDuringOutage(t *testing.T) {
	faults := map[string]roundTripFunc{
		"refused": refuseConnection,
		"cut":     cutTransfer,
		"502":     respond(http.StatusBadGateway, "text/html", ""),
		"503":     respond(http.StatusServiceUnavailable, "text/html", ""),
		"504":     respond(http.StatusGatewayTimeout, "text/html", ""),
	}
	cases := map[string]struct {
		outage, cancelAfter, wantTook time.Duration
		wantError                     string
	}{
		"recovers":  {outage: 4 * time.Minute, wantTook: 4 * time.Minute},
		"gives up":  {outage: time.Hour, wantTook: 5 * time.Minute, wantError: "no progress for 5m"},
		"cancelled": {outage: time.Hour, cancelAfter: 2 * time.Minute, wantTook: 2 * time.Minute, wantError: "deadline exceeded"},
	}

	for _, route := range transferRoutes {
		for faultName, fault := range faults {
			for name, tt := range cases {
				t.Run(route+"/"+faultName+"/"+name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(tt.cancelAfter, time.Hour))
						defer cancel()
						start := time.Now()
						logLines, err := runTransfer(ctx, t, route, fault, tt.outage)

						if (err == nil) != (tt.wantError == "") || !strings.Contains(fmt.Sprint(err), tt.wantError) {
							t.Errorf("got the error %v, want %q", err, tt.wantError)
						}
						if took := time.Since(start); took.Truncate(time.Minute) != tt.wantTook {
							t.Errorf("took %s, want %s", took, tt.wantTook)
						}
						if logLines != 1 {
							t.Errorf("got %d log lines, want 1", logLines)
						}
					})
				})
			}
		}
	}
}

func TestTransferIsNotRepeatedAfterPermanentError(t *testing.T) {
	faults := map[string]roundTripFunc{
		"not found":     respondWithProblem(http.StatusNotFound, "artifact_not_found"),
		"forbidden":     respondWithProblem(http.StatusForbidden, "forbidden"),
		"quota":         respondWithProblem(http.StatusConflict, "artifact_quota_exceeded"),
		"wrong content": respond(http.StatusOK, "text/plain", "other"),
		"certificate": func(*http.Request) (*http.Response, error) {
			return nil, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
		},
	}
	for _, route := range transferRoutes {
		for name, fault := range faults {
			t.Run(route+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					logLines, err := runTransfer(t.Context(), t, route, fault, time.Second)
					if err == nil || logLines > 0 {
						t.Errorf("got the error %v and %d log lines, want an immediate failure", err, logLines)
					}
				})
			})
		}
	}
}
