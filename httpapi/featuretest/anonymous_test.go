package featuretest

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

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/nettest"
)

const socketBufferBytes = 1024

// serveAPIWithConnLimits starts an API that requires a token. The returned function opens a new
// in-memory connection to that API, writes raw input to it and returns the connection.
func serveAPIWithConnLimits(t *testing.T, budget httpapi.MemoryBudget) (send func(input string) net.Conn) {
	t.Helper()
	api := httpapi.New(httpapi.Config{Tokens: tokenset.New(), MemoryBudget: budget})
	api.Internals().Handle("POST /webhook", func(x *rest.Exchange) error {
		_, err := x.ReadBody(rest.MaxSubmissionBodyBytes)
		return err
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
	go srv.Serve(connlimit.NewListener(l, connlimit.Config{MaxAuthenticatedConns: 10, MaxAnonymousConns: 10}))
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
		send := serveAPIWithConnLimits(t, httpapi.MemoryBudget{})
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

func TestAnonymousBodiesLeaveRoomForOthers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		inFlight := memory.NewSemaphore(2 << 20)
		send := serveAPIWithConnLimits(t, httpapi.MemoryBudget{InFlight: inFlight})
		upload := func(size, sent int) net.Conn {
			return send(fmt.Sprintf("POST /webhook HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", size, strings.Repeat(" ", sent)))
		}
		upload(450<<10, 449<<10)
		synctest.Wait()
		for size, want := range map[int]int{100 << 10: http.StatusTooManyRequests, 4 << 10: http.StatusOK} {
			if resp, err := http.ReadResponse(bufio.NewReader(upload(size, size)), nil); err != nil || resp.StatusCode != want {
				t.Errorf("%d bytes: got %v, %v; want status %d", size, resp, err, want)
			}
		}
		if n := inFlight.Used(); n >= inFlight.Limit(memory.Input) {
			t.Errorf("unauthenticated bodies hold %d bytes, which leaves nothing for authenticated ones", n)
		}
	})
}
