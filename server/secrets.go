package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/token"
	"github.com/orrery-io/orrery/internal/trust"
	"github.com/prometheus/client_golang/prometheus"
)

// loadSecrets reads the tokens and the certificate, and has them read again.
func (s *Server) loadSecrets(ctx context.Context) (err error) {
	cfg := &s.cfg
	switch {
	case cfg.TokenFile != "":
		if s.tokens, err = token.Load(cfg.TokenFile); err != nil {
			return err
		}
		s.warnOpen(ctx, "the token file", cfg.TokenFile)
		s.onChange("token file", s.readTokens, cfg.TokenFile)
	case cfg.Token != "":
		s.tokens = token.NewSet(token.Token{Name: "default", Secret: cfg.Token})
	}
	switch {
	case cfg.TLSCert == "" && cfg.TLSKey == "":
		return nil
	case cfg.TLSCert == "" || cfg.TLSKey == "":
		return configErrorf("a certificate needs its key, and a key its certificate: give both --tls-cert FILE and --tls-key FILE")
	}
	c := newCertificate(cfg.TLSCert, cfg.TLSKey, s.metrics)
	if _, err = c.read(); err != nil {
		return err
	}
	s.certs = c
	s.warnOpen(ctx, "the key of the certificate", cfg.TLSKey)
	leaf := c.pair.Load().Leaf
	s.log.InfoContext(ctx, "the API speaks https", obs.Path(cfg.TLSCert), obs.Pin(trust.Pin(leaf)), obs.Expires(leaf.NotAfter))
	if err := validateCertificate(leaf, time.Now()); err != nil {
		// The cluster needs the node nevertheless.
		s.log.ErrorContext(ctx, "nobody will accept the certificate", obs.Path(cfg.TLSCert), obs.Err(err))
	}
	s.onChange("TLS certificate", c.read, cfg.TLSCert, cfg.TLSKey)
	return nil
}

// readTokens reads the tokens again, and logs who may come now.
func (s *Server) readTokens() (changed bool, err error) {
	if changed, err = s.tokens.Reload(); changed {
		s.log.Info("tokens changed", obs.Tokens(s.tokens.Names()))
		s.warnOpen(context.Background(), "the token file", s.cfg.TokenFile)
	}
	return changed, err
}

func (s *Server) warnOpen(ctx context.Context, what, path string) {
	if token.IsWorldAccessible(path) {
		s.log.WarnContext(ctx, "everybody on this machine may read "+what+", or write it; take that away with chmod 600", obs.Path(path)) //nolint:sloglint // one sentence for each kind of file
	}
}

// certificate is what the API proves itself with. Safe for concurrent use.
type certificate struct {
	certFile, keyFile string
	reading           sync.Mutex
	pair              atomic.Pointer[tls.Certificate]
	failures          prometheus.Counter
}

func newCertificate(certFile, keyFile string, reg prometheus.Registerer) *certificate {
	c := &certificate{certFile: certFile, keyFile: keyFile, failures: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "orrery_server_certificate_reload_failures_total", Help: "How often the files of the certificate were there and could not be used, so that the old one stayed.",
	})}
	reg.MustRegister(c.failures, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "orrery_server_certificate_expiry_timestamp_seconds", Help: "When the certificate of the API expires, in seconds since 1970.",
	}, func() float64 {
		if p := c.pair.Load(); p != nil {
			return float64(p.Leaf.NotAfter.Unix())
		}
		return 0
	}))
	return c
}

// read reads the files again, and reports whether they hold another certificate. After
// an error the old one stays.
func (c *certificate) read() (changed bool, err error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	old := c.pair.Load()
	if err == nil && old != nil {
		err = validateCertificate(pair.Leaf, time.Now())
	}
	if err != nil {
		c.failures.Inc()
		return false, fmt.Errorf("the certificate %s with the key %s can't be used: %w", c.certFile, c.keyFile, err)
	}
	if old != nil && sameChain(old, &pair) {
		return false, nil
	}
	c.pair.Store(&pair)
	return true, nil
}

// validateCertificate returns why nobody would accept the certificate.
func validateCertificate(leaf *x509.Certificate, now time.Time) error {
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("it expired at %s; renew it", leaf.NotAfter.UTC().Format(time.RFC3339))
	case len(leaf.DNSNames) == 0 && len(leaf.IPAddresses) == 0:
		return errors.New("it has no name and no address (subjectAltName); make one that names those at which the node is reached")
	}
	return nil
}

// sameChain reports whether two have the same certificates, and so the same key.
func sameChain(a, b *tls.Certificate) bool {
	if len(a.Certificate) != len(b.Certificate) {
		return false
	}
	for i := range a.Certificate {
		if string(a.Certificate[i]) != string(b.Certificate[i]) {
			return false
		}
	}
	return true
}

// config serves HTTP/2, and HTTP/1.1 for the agents' WebSockets.
func (c *certificate) config() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.pair.Load(), nil },
	}
}
