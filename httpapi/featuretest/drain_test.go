package featuretest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// postFullBodyThenRead sends the entire request body before it reads the response, as simple
// clients do.
func postFullBodyThenRead(t *testing.T, conn net.Conn, path string, body int) (*http.Response, api.Problem, error) {
	t.Helper()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", path, body); err != nil {
		t.Fatal(err)
	}
	var p api.Problem
	if _, err := io.WriteString(conn, strings.Repeat(" ", body)); err != nil {
		return nil, p, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, p, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&p)
	return resp, p, err
}

func TestErrorReachesClientWithUnreadBody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a, inFlight := newLowMemoryTestAPI(t)
		defer fill(inFlight, memory.Input)()
		for _, test := range []struct {
			path   string
			body   int
			status int
			code   string
		}{
			{"/v1/jobs/batch", rest.MaxBulkBodyBytes, 429, "memory_full"}, // rejected while the body is being read
			{"/v1/jobs", rest.MaxBulkBodyBytes, 413, "too_large"},         // rejected because of its Content-Length
			{"/v1/nothing", rest.MaxBulkBodyBytes, 404, "not_found"},      // rejected regardless of the body
			{"/v1/nothing", 100, 404, "not_found"},
		} {
			resp, p, err := postFullBodyThenRead(t, a.dial(), test.path, test.body)
			if err != nil {
				t.Errorf("%s with %d bytes: %v", test.path, test.body, err)
				continue
			}
			if resp.StatusCode != test.status || p.Code == "" || resp.ContentLength <= 0 {
				t.Errorf("%s with %d bytes: %s, %+v", test.path, test.body, resp.Status, p)
			}
		}
	})
}

// If a client announces a request body but never sends it, the client still gets a response, and
// the server closes the connection soon afterward.
func TestBodyDrainTimesOut(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, size := range []int{1000, rest.MaxBulkBodyBytes} {
			conn := a.dial()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			if _, err := fmt.Fprintf(conn, "POST /v1/nothing HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n ", size); err != nil {
				t.Fatal(err)
			}
			all, err := io.ReadAll(conn)
			if err != nil || !strings.HasPrefix(string(all), "HTTP/1.1 404 ") || !strings.Contains(string(all), "Connection: close") {
				t.Errorf("Content-Length %d: got %q, %v; want 404 and a closed connection", size, all, err)
			}
		}
	})
}

// endlessBody is an infinite request body that counts the bytes read.
type endlessBody struct{ bytesRead int64 }

func (e *endlessBody) Read(p []byte) (int, error) {
	e.bytesRead += int64(len(p))
	return len(p), nil
}

func (*endlessBody) Close() error { return nil }

func TestBodyDrainIsBounded(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		body := new(endlessBody)
		r := httptest.NewRequest(http.MethodPost, "http://127.0.0.1/v1/nothing", body)
		a.API.ServeHTTP(httptest.NewRecorder(), r)
		if body.bytesRead < rest.MaxBulkBodyBytes || body.bytesRead > rest.MaxBulkBodyBytes+2<<20 {
			t.Errorf("%d bytes were read, want slightly more than MaxBulkBodyBytes", body.bytesRead)
		}
		waits := new(endlessBody)
		r = httptest.NewRequest(http.MethodPost, "http://127.0.0.1/v1/nothing", waits)
		r.Header.Set("Expect", "100-continue")
		if a.API.ServeHTTP(httptest.NewRecorder(), r); waits.bytesRead != 0 {
			t.Errorf("%d bytes were read from a client that is waiting for 100 Continue, want none", waits.bytesRead)
		}
	})
}
