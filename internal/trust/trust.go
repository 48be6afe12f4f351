package trust

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Config says which certificates are believed. The zero value believes in the authorities
// that the machine knows.
type Config struct {
	// CAFile has the certificates of the authorities, PEM, instead of those of the machine.
	CAFile string
	// Pins are keys, "sha256/" and the hash in base64, of which the node, or an authority
	// that it shows, has one. Without CAFile they are all that is believed in: a node with
	// such a key of its own may have any name, and a certificate from nobody.
	Pins []string
}

// TLS returns the configuration for connections to nodes.
func (c Config) TLS() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		text, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("the file with the authority's certificate: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s holds no certificate in PEM form (-----BEGIN CERTIFICATE-----)", c.CAFile)
		}
	}
	if len(c.Pins) == 0 {
		return cfg, nil
	}
	var pins [][]byte
	for _, text := range c.Pins {
		encoded, ok := strings.CutPrefix(text, "sha256/")
		if len(encoded) == base64.StdEncoding.EncodedLen(sha256.Size)+1 {
			encoded = strings.TrimPrefix(encoded, "/") // curl writes sha256//
		}
		sum, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil || len(sum) != sha256.Size || !ok {
			return nil, fmt.Errorf("%q is no pin; it is sha256/ and 44 characters of base64, which a node logs when it starts", text)
		}
		pins = append(pins, sum)
	}
	cfg.InsecureSkipVerify = c.CAFile == "" // the pin is what is verified
	cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyPins(s, pins) }
	return cfg, nil
}

// pinMismatchError is the error of a node with another key.
type pinMismatchError struct{ presentedPin string }

func (e *pinMismatchError) Error() string {
	return "the node has the key " + e.presentedPin + ", which is not pinned"
}

// verifyPins looks for a pinned key: of the node, or of an authority that signed for its name.
func verifyPins(s tls.ConnectionState, pins [][]byte) error {
	leaf := s.PeerCertificates[0]
	if isPinned(leaf, pins) {
		return nil
	}
	for _, chain := range s.VerifiedChains {
		for _, c := range chain {
			if isPinned(c, pins) {
				return nil
			}
		}
	}
	if s.VerifiedChains == nil {
		roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
		found := false
		for _, c := range s.PeerCertificates[1:] {
			if isPinned(c, pins) {
				roots.AddCert(c)
				found = true
			}
			intermediates.AddCert(c)
		}
		if found && s.ServerName == "" {
			return errors.New("a pinned authority vouches for names, and the node was given by its IP address: use its name, name the authority's file (--ca-file), or pin the node's own key")
		}
		if found {
			_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: s.ServerName})
			return err
		}
	}
	return &pinMismatchError{PublicKeyPin(leaf)}
}

func isPinned(c *x509.Certificate, pins [][]byte) bool {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	for _, p := range pins {
		if bytes.Equal(p, sum[:]) {
			return true
		}
	}
	return false
}

// PublicKeyPin is what a certificate's key is known by.
func PublicKeyPin(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return "sha256/" + base64.StdEncoding.EncodeToString(sum[:])
}

// RejectRemotePlaintext refuses to send a token to an address where others can read it.
func RejectRemotePlaintext(addr string) error {
	u, err := url.Parse(addr)
	if err != nil || u.Scheme != "http" || IsLoopback(u.Hostname()) {
		return err
	}
	return fmt.Errorf("everybody on the way to %s could read the token: use https://%s, or allow it with --insecure (Insecure in Go) in a network that nobody else is in", addr, u.Host)
}

// IsLoopback reports whether only this machine has the host. A name counts only when it is
// localhost, because what others resolve to may change.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}

// WithoutRedirects returns a client that follows no redirect: nodes have none, and whoever has one
// must not get the token. A client that decides itself is kept.
func WithoutRedirects(c *http.Client) *http.Client {
	if c.CheckRedirect != nil {
		return c
	}
	d := *c
	d.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &d
}

// ExplainTLSError says what is wrong with a connection to addr, and what to do; "" for what is
// not about TLS.
func ExplainTLSError(addr string, err error) (text, hint string) {
	host := addr
	if u, perr := url.Parse(addr); perr == nil && u.Host != "" {
		host = u.Host
	}
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var pin *pinMismatchError
	switch {
	case err != nil && isTLSAlert(err):
		return fmt.Sprintf("%s speaks https", addr), "use https://" + host
	case err != nil && strings.HasSuffix(err.Error(), "tls: no application protocol"):
		return fmt.Sprintf("%s speaks TLS, but not https", addr), "when it is the cluster port of a node, use the port of --http, 7700 by default"
	case errors.Is(err, http.ErrSchemeMismatch), err != nil && strings.Contains(err.Error(), "first record does not look like a TLS handshake"):
		return fmt.Sprintf("%s speaks plain http, not https", host), "use http://" + host + ", or give the node --tls-cert and --tls-key"
	case errors.As(err, &pin):
		return fmt.Sprintf("%s: %s", addr, pin), "when the node has a new key, pin that one, too; when it has not, this is somebody else"
	case errors.As(err, &unknown):
		text = fmt.Sprintf("the certificate of %s is from an authority that is not known here", addr)
		if unknown.Cert != nil {
			return text, "name the authority's file with --ca-file, or, once you have compared it with the log of the node, pin the key with --pin " + PublicKeyPin(unknown.Cert)
		}
		return text, "name the authority's file with --ca-file"
	case errors.As(err, &name) && len(name.Certificate.DNSNames)+len(name.Certificate.IPAddresses) == 0:
		return fmt.Sprintf("the certificate of %s has no names", addr), "when it is the cluster port of a node, use the port of --http, 7700 by default; else make a certificate that has one (subjectAltName)"
	case errors.As(err, &name):
		return fmt.Sprintf("the certificate of %s is for other names: %s", addr, certNames(name.Certificate)), "use one of them, or make a certificate that has this one (subjectAltName)"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		c := invalid.Cert
		if time.Now().Before(c.NotBefore) {
			return fmt.Sprintf("the certificate of %s is valid only from %s", addr, c.NotBefore.UTC().Format(time.RFC3339)), "look whether the clock of this machine is right"
		}
		return fmt.Sprintf("the certificate of %s expired at %s", addr, c.NotAfter.UTC().Format(time.RFC3339)), "renew it; the node reads its files again by itself"
	}
	return "", ""
}

func certNames(c *x509.Certificate) string {
	all := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	return strings.Join(all, ", ")
}

// isTLSAlert reports whether the answer to a plain request is an alert of TLS, as some
// programs send instead of words.
func isTLSAlert(err error) bool {
	_, response, ok := strings.Cut(err.Error(), `malformed HTTP response "`)
	return ok && (strings.HasPrefix(response, `\x15\x03`) || strings.HasPrefix(response, `\x16\x03`))
}

// maxResponseSummaryBytes bounds what is shown of what a stranger says, in bytes.
const maxResponseSummaryBytes = 200

// PlainTextFirstLine returns the first line of an answer in plain text, for what answers is no node and
// may say what it is; "" for any other answer.
func PlainTextFirstLine(contentType string, body []byte) string {
	kind, _, _ := strings.Cut(contentType, ";")
	line, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
	if strings.TrimSpace(kind) != "text/plain" || len(line) > maxResponseSummaryBytes || !utf8.ValidString(line) {
		return ""
	}
	return strings.TrimSpace(line)
}

// IsHTTPSRequiredResponse reports whether the answer to a plain request is that of a port for https.
func IsHTTPSRequiredResponse(status int, body []byte) bool {
	text := strings.ToLower(string(body[:min(len(body), 1024)]))
	return status == http.StatusBadRequest && strings.Contains(text, "http request") && strings.Contains(text, "to") &&
		strings.Contains(text, "https") && !strings.HasPrefix(strings.TrimSpace(text), "{")
}
