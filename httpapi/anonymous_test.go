package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/nettest"
	"github.com/orrery-io/orrery/internal/token"
)

const socketBufferBytes = 1024

// serveAPIWithConnLimits starts an API that requires a token. The returned function opens a new
// in-memory connection to that API, writes raw input to it and returns the connection.
func serveAPIWithConnLimits(t *testing.T, budget MemoryBudget) (send func(input string) net.Conn) {
	t.Helper()
	api := New(Config{Tokens: token.NewSet(), MemoryBudget: budget})
	api.mux.HandleFunc("POST /webhook", func(rw http.ResponseWriter, r *http.Request) {
		if _, err := unwrapResponseWriter(rw).ReadBody(r, rest.MaxSubmissionBodyBytes); err != nil {
			unwrapResponseWriter(rw).WriteError(r, err)
		}
	})
	network := nettest.New(0)
	network.SetBufferSize(socketBufferBytes)
	host := network.Host("127.0.0.1")
	l, err := host.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: api}
	connlimit.ConfigureServer(srv)
	go srv.Serve(connlimit.NewListener(l, connlimit.Config{MaxAuthenticatedConns: 10, MaxAnonymousConns: 10, MaxAnonymousBytes: 1 << 20}))
	t.Cleanup(func() { srv.Close(); api.Close(); time.Sleep(time.Minute) })
	return func(input string) net.Conn {
		client, err := host.DialContext(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		go io.WriteString(client, input)
		return client
	}
}

func TestAnonymousRequestsHaveDeadlines(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		send := serveAPIWithConnLimits(t, MemoryBudget{})
		for _, line := range []string{"GET /healthz", "GET /", "GET //redirected", "OPTIONS *", "PUT /dashboard/session", "POST /webhook", "POST /v1/jobs"} {
			for _, body := range []string{"Content-Length: 1", "Transfer-Encoding: chunked", "Content-Length: 1\r\nExpect: 100-continue"} {
				conn := send(line + " HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n" + body + "\r\n\r\n")
				conn.SetDeadline(time.Now().Add(rest.AnonymousBodyTimeout + rest.BodyDrainTimeout + time.Second))
				if _, err := io.Copy(io.Discard, conn); err != nil {
					t.Errorf("%s with %q and no body: the connection stayed open: %v", line, body, err)
				}
			}
		}
		conn := send("GET /docs HTTP/1.1\r\nHost: x\r\n\r\n")
		time.Sleep(rest.ResponseTimeout + time.Second)
		if _, err := io.CopyN(io.Discard, conn, socketBufferBytes+1); err == nil {
			t.Error("the server kept waiting for a client that does not read")
		}
	})
}

func TestAnonymousBodiesUseTheirOwnBudget(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		bodies := memory.NewPool("request_bodies", 64<<20)
		send := serveAPIWithConnLimits(t, MemoryBudget{RequestBodies: bodies})
		upload := func(size, sent int) net.Conn {
			return send(fmt.Sprintf("POST /webhook HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", size, strings.Repeat(" ", sent)))
		}
		stalled := upload(300<<10, 299<<10)
		synctest.Wait()
		if n := bodies.UsedBytes(); n != 0 {
			t.Errorf("an unauthenticated body holds %d bytes of the pool for authenticated ones", n)
		}
		// This body is too large for a pooled buffer, which would need no reservation.
		resp, err := http.ReadResponse(bufio.NewReader(upload(260<<10, 260<<10)), nil)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("got %v, %v; want status 200", resp, err)
		}
		if n, _ := stalled.Read(make([]byte, 1)); n > 0 {
			t.Error("the stalled upload was not evicted")
		}
	})
}
