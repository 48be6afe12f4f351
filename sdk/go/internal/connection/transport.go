package connection

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/shared/trust"
)

// Transport is an http.RoundTripper that follows changes to a CA file, and reports a proxy's refusal to
// open a tunnel as a *ProxyError. It is safe for concurrent use.
type Transport struct {
	caFile *watchedFile
	// pool opens and keeps the connections. It is replaced to stop using them, which is the only way to
	// leave a busy HTTP/2 connection. mu is held during the replacement.
	pool atomic.Pointer[http.Transport]
	mu   sync.Mutex
}

// NewTransport returns a transport with the settings of template, which it takes over. It trusts the
// given CAs and pins, unless template has a TLS configuration.
func NewTransport(template *http.Transport, trusted trust.Config) (*Transport, error) {
	if template.TLSClientConfig == nil {
		var err error
		template.TLSClientConfig, err = trusted.TLS()
		if err != nil {
			return nil, err
		}
	}
	template.ForceAttemptHTTP2 = true
	template.OnProxyConnectResponse = checkTunnelResponse

	t := new(Transport)
	t.pool.Store(template)
	var loaded []byte
	t.caFile = newWatchedFile(trusted.CAFile, func() error {
		text, err := textfile.Read(trusted.CAFile, textfile.MaxBytes)
		if err != nil {
			return err
		}
		if bytes.Equal(text, loaded) {
			return nil
		}

		roots := x509.NewCertPool()
		if roots.AppendCertsFromPEM(text) && !roots.Equal(t.pool.Load().TLSClientConfig.RootCAs) {
			t.replacePool(func(next *http.Transport) { next.TLSClientConfig.RootCAs = roots })
		}
		loaded = text
		return nil
	})
	return t, nil
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	t.caFile.rereadIfDue(req.Context())
	resp, err := tunnelIfNeeded(t.pool.Load(), req).RoundTrip(req)
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		_ = t.caFile.reread(req.Context()) // for the caller's next try
	}
	return resp, err
}

// CloseIdleConnections makes later requests use new connections. Requests in flight continue.
func (t *Transport) CloseIdleConnections() { t.replacePool(func(*http.Transport) {}) }

func (t *Transport) replacePool(change func(*http.Transport)) {
	t.mu.Lock()
	old := t.pool.Load()
	next := old.Clone()
	change(next)
	t.pool.Store(next)
	t.mu.Unlock()

	old.CloseIdleConnections()
}
