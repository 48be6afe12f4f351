package featuretest_test

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/featuretest"
	"github.com/orrery-io/orrery/server/simtest"
)

// submitWithToken submits a job on a new connection.
func submitWithToken(t *testing.T, sim *simtest.Cluster, n *simtest.Node) {
	t.Helper()
	raw := newRawClient(t, sim, n).as(tokenA)
	defer raw.transport.CloseIdleConnections()
	raw.want(http.MethodPost, "/v1/jobs", `{"type":"x"}`, http.StatusCreated, "")
}

func TestUnauthenticatedConnectionsDoNotLockOutClients(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		s := sim.StartStandalone(withToken, func(cfg *server.Config) { cfg.MaxConnections = 16 })
		for _, input := range []string{
			"",
			"GET /healthz HTTP/1.1\r\nHost: x\r\n",
			"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n",
			"GET /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n",
			"GET /v1/agents/connect HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nAuthorization: Bearer wrong\r\n\r\n",
		} {
			for range 20 {
				conn, err := sim.Host.DialContext(t.Context(), "tcp", s.Addr())
				mustSucceed(t, err)
				defer conn.Close()
				io.WriteString(conn, input)
			}
			submitWithToken(t, sim, s)
		}
	})
}

func http2Frame(kind, flags byte, stream uint32, payload []byte) []byte {
	head := binary.BigEndian.AppendUint32(nil, uint32(len(payload))<<8|uint32(kind))
	return append(binary.BigEndian.AppendUint32(append(head, flags), stream), payload...)
}

// stalledHTTP2Input returns HTTP/2 input that opens 100 streams with the given header names and
// values, and sends no body. It also sets the flow-control window to zero, so that the server
// cannot send its response bodies.
func stalledHTTP2Input(fields ...string) []byte {
	const headers, settings, endHeaders, initialWindowSize = 1, 4, 4, 4
	var block []byte
	for i, field := range append([]string{":scheme", "https", ":authority", "x"}, fields...) {
		if i%2 == 0 {
			block = append(block, 0) // a literal field that is not indexed
		}
		block = append(append(block, byte(len(field))), field...)
	}
	input := append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), http2Frame(settings, 0, 0, []byte{0, initialWindowSize, 0, 0, 0, 0})...)
	for i := range uint32(100) {
		input = append(input, http2Frame(headers, endHeaders, 2*i+1, block)...)
	}
	return input
}

func TestUnauthenticatedHTTP2StreamsAreBounded(t *testing.T) {
	for name, input := range map[string][]byte{
		"unsent body":       stalledHTTP2Input(":method", "PUT", ":path", "/dashboard/session", "content-type", "application/json", "content-length", "32000"),
		"unread response":   stalledHTTP2Input(":method", "GET", ":path", "/healthz"),
		"malformed request": stalledHTTP2Input(":method", "GET", ":path", "/", "te", "x"), // never reaches the handler
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				s := sim.StartStandalone(withToken, withLittleMemory, func(cfg *server.Config) {
					cfg.TLSCert, cfg.TLSKey = featuretest.WriteCertificate(t, t.TempDir(), 1, time.Hour)
				})
				const conns, mayRemain = 20, 8
				closed := make(chan struct{}, conns)
				for range conns {
					conn, err := dialTLS(t, sim, s, &tls.Config{NextProtos: []string{"h2"}})
					mustSucceed(t, err)
					defer conn.Close()
					conn.Write(input)
					go func() {
						io.Copy(io.Discard, conn)
						closed <- struct{}{}
					}()
				}
				time.Sleep(time.Second)
				if open := conns - len(closed); open > mayRemain {
					t.Fatalf("%d connections are still open, want at most %d", open, mayRemain)
				}
				submitWithToken(t, sim, s)
			})
		})
	}
}
