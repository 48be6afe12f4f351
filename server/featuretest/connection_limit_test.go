package featuretest_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/server"
)

func TestHealthChecksAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	for name, security := range map[string]server.Config{"no token": {}, "token": {Token: tokenA}, "TLS": {Token: tokenA, TLSAuto: true}} {
		t.Run(name, func(t *testing.T) {
			runClusterTest(t, func(t *testing.T, c clusterTest) {
				n := c.StartStandalone(func(cfg *server.Config) {
					cfg.MaxConnections, cfg.Token, cfg.TLSAuto = 4, security.Token, security.TLSAuto
				})
				connect := func(token string) rawClient {
					raw := newRawClient(t, c.Cluster, n)
					if raw.transport.ForceAttemptHTTP2 = false; token == "" {
						return raw
					}
					return raw.as(token)
				}
				var held rawClient
				for range n.Config.MaxConnections {
					held = connect(security.Token)
					held.want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "")
				}
				for _, token := range []string{"", security.Token} {
					connect(token).want(http.MethodGet, "/healthz", "", http.StatusOK, "")
					connect(token).want(http.MethodGet, "/readyz", "", http.StatusOK, "")
				}
				checkLargeRequestIsRejected(c, connect(security.Token), n.Addr())
				connect(security.Token).want(http.MethodGet, "/metrics", "", http.StatusOK, "orrery_server_connections_rejected_total 1\n")
				held.want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "")

				held.transport.CloseIdleConnections()
				settle()
				connect(security.Token).want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "")
			})
		})
	}
}

// checkLargeRequestIsRejected checks that a client receives the rejection even if it writes its whole
// request before it reads.
func checkLargeRequestIsRejected(c clusterTest, raw rawClient, addr string) {
	t := c.t
	c.Net.SetBufferSize(64 << 10)
	req := succeeds(http.NewRequest(http.MethodPost, raw.url+"/v1/jobs", bytes.NewReader(make([]byte, 8<<20))))(t)
	req.Header = raw.header
	conn := succeeds(c.Host.DialContext(t.Context(), "tcp", addr))(t)
	if req.URL.Scheme == "https" {
		conn = tls.Client(conn, raw.transport.TLSClientConfig)
	}
	mustSucceed(t, req.Write(conn))
	resp := succeeds(http.ReadResponse(bufio.NewReader(conn), req))(t)
	body := string(succeeds(io.ReadAll(resp.Body))(t))
	equal(t, resp.StatusCode, http.StatusServiceUnavailable)
	if !resp.Close || resp.Header.Get("Retry-After") == "" || !strings.Contains(body, "too_many_connections") {
		t.Errorf("got the headers %v and the body %s", resp.Header, body)
	}
}
