package featuretest_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/featuretest"
	"github.com/orrery-io/orrery/server/simtest"
)

// reloadDelay is long enough for a node to notice that a file has changed.
const reloadDelay = 2500 * time.Millisecond

// dialTLS connects to a node without verifying its certificate.
func dialTLS(t *testing.T, sim *simtest.Cluster, n *simtest.Node, cfg *tls.Config) (*tls.Conn, error) {
	cfg.InsecureSkipVerify = true
	conn := tls.Client(succeeds(sim.Host.DialContext(t.Context(), "tcp", n.Addr()))(t), cfg)
	return conn, conn.HandshakeContext(t.Context())
}

func TestTLS(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		dir := t.TempDir()
		n := sim.StartStandalone(func(cfg *server.Config) {
			cfg.TLSCert, cfg.TLSKey = featuretest.WriteCertificate(t, dir, 1, 24*time.Hour)
		})
		equal(t, n.URL(), "https://"+n.Addr())
		equal(t, n.AdvertisedURL, n.URL())
		raw := newRawClient(t, sim, n)
		equal(t, raw.open(http.MethodGet, "/healthz", "").ProtoMajor, 2)
		if _, err := dialTLS(t, sim, n, &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}); err == nil {
			t.Error("the node accepted TLS 1.1")
		}
		plain := raw
		plain.url = "http://" + n.Addr()
		plain.want(http.MethodGet, "/healthz", "", http.StatusBadRequest, "HTTPS")

		// An unusable certificate is ignored, and a valid certificate replaces the one in use.
		wantSerial := func(want int64) {
			t.Helper()
			time.Sleep(reloadDelay)
			cert := succeeds(dialTLS(t, sim, n, &tls.Config{}))(t).ConnectionState().PeerCertificates[0]
			equal(t, cert.SerialNumber.Int64(), want)
			raw.want(http.MethodGet, "/metrics", "", http.StatusOK, fmt.Sprintf("orrery_server_certificate_expiry_timestamp_seconds %g", float64(cert.NotAfter.Unix())))
		}
		writeFile(t, n.Config.TLSCert, "nonsense")
		wantSerial(1)
		featuretest.WriteCertificate(t, dir, 2, -time.Hour)
		wantSerial(1)
		featuretest.WriteCertificate(t, dir, 3, time.Hour)
		wantSerial(3)
	})
}

// Tokens can be rotated without downtime. Revoking a token closes the connections that use it.
func TestTokenFileRotation(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		const lineA, lineB = "a: " + tokenA + "\n", "b: " + tokenB + "\n"
		n := sim.StartStandalone(func(cfg *server.Config) { cfg.TokenFile = tempFile(t, lineA) })
		raw := newRawClient(t, sim, n)
		a, b := raw.as(tokenA), raw.as(tokenB)
		_, disconnected, err := tryAgent(t, agent.Config{Addrs: sim.URLs(), HTTP: sim.Host.HTTPClient(), Token: tokenA})
		mustSucceed(t, err)
		_, streamEnded := a.followEvents()
		for _, tokens := range []string{lineA + lineB, ""} { // an empty file is ignored
			writeFile(t, n.Config.TokenFile, tokens)
			time.Sleep(reloadDelay)
			a.want(http.MethodGet, "/v1/jobs", "", http.StatusOK, "")
			stream, _ := b.followEvents()
			stream.Close()
			if len(disconnected)+len(streamEnded) > 0 {
				t.Fatalf("the tokens %q closed a connection", tokens)
			}
		}

		writeFile(t, n.Config.TokenFile, lineB)
		receive(t, disconnected)
		receive(t, streamEnded)
		settle()
		a.want(http.MethodGet, "/v1/jobs", "", http.StatusUnauthorized, "")
		b.want(http.MethodGet, "/metrics", "", http.StatusOK, `orrery_agentconn_closed_total{reason="token_revoked"} 1`)
	})
}
