package secrets

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// Certificate is the reloadable TLS certificate of the HTTP API. It is safe for concurrent use.
type Certificate struct {
	certFile, keyFile string
	issue             func() (*tls.Certificate, error) // nil if the certificate comes from files
	mu                sync.Mutex
	keyPair           atomic.Pointer[tls.Certificate]
	reloadFailures    prometheus.Counter
}

// NewCertificate registers the certificate's metrics. It does not read the files.
func NewCertificate(certFile, keyFile string, reg prometheus.Registerer) *Certificate {
	c := &Certificate{certFile: certFile, keyFile: keyFile}
	c.reloadFailures = metric.Counter(reg, "orrery_server_certificate_reload_failures_total",
		"Failed attempts to reload the TLS certificate. The previous certificate stays in use.")
	metric.GaugeFunc(reg, "orrery_server_certificate_expiry_timestamp_seconds",
		"Expiry time of the API's TLS certificate, in seconds since the Unix epoch.", func() float64 {
			if pair := c.keyPair.Load(); pair != nil {
				return float64(pair.Leaf.NotAfter.Unix())
			}
			return 0
		})
	return c
}

// reload reads the files and reports whether the certificate has changed. After an error, the
// previous certificate stays in use.
func (c *Certificate) reload() (changed bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	pair, err := trust.LoadKeyPair(c.certFile, c.keyFile)
	old := c.keyPair.Load()
	if err == nil && old != nil {
		err = validateCertificate(pair.Leaf, time.Now())
	}
	if err != nil {
		c.reloadFailures.Inc()
		return false, fmt.Errorf("cannot use the certificate %s with the key %s: %w", c.certFile, c.keyFile, err)
	}

	if old != nil && slices.EqualFunc(old.Certificate, pair.Certificate, bytes.Equal) {
		return false, nil
	}
	c.keyPair.Store(&pair)
	return true, nil
}

// validateCertificate returns an error if no client would accept the certificate.
func validateCertificate(leaf *x509.Certificate, now time.Time) error {
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("it expired at %s; renew it", leaf.NotAfter.UTC().Format(time.RFC3339))
	case len(leaf.DNSNames) == 0 && len(leaf.IPAddresses) == 0:
		return errors.New("it has no DNS name or IP address in subjectAltName; create a certificate for the names and addresses of this node")
	}
	return nil
}

// TLSConfig returns a server configuration that always uses the current certificate. The
// configuration offers HTTP/2. It also offers HTTP/1.1, which agents need for their WebSocket
// connections.
func (c *Certificate) TLSConfig() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current(), nil },
	}
}

// Expiry returns when the current certificate expires.
func (c *Certificate) Expiry() time.Time { return c.current().Leaf.NotAfter }
