package trust

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/internal/shared/textfile"
)

// Config specifies which server certificates a client trusts. The zero value trusts the system's
// certificate authorities (CAs).
type Config struct {
	// CAFile is the path of a PEM file with the CA certificates to trust instead of the system's.
	CAFile string
	// Pins lists the public keys to trust. Each pin is "sha256/" followed by the base64 SHA-256
	// hash of a key. If Pins is not empty, one pin must match the node's own key or the key of a CA
	// in the node's certificate chain.
	//
	// If Pins is set and CAFile is not, the system's CAs are not used. A node whose own key is
	// pinned is then accepted regardless of the name and issuer in its certificate.
	Pins []string
}

// TLS returns the configuration for connections to nodes.
func (c Config) TLS() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		text, err := textfile.Read(c.CAFile, textfile.MaxBytes)
		if err != nil {
			return nil, fmt.Errorf("read the CA file: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("CA file %s contains no PEM certificate (-----BEGIN CERTIFICATE-----)", c.CAFile)
		}
	}
	if len(c.Pins) == 0 {
		return cfg, nil
	}

	pins, err := normalizePins(c.Pins)
	if err != nil {
		return nil, err
	}
	cfg.InsecureSkipVerify = c.CAFile == "" // without a CA file, rely on the pin check instead of the standard verification
	cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyPins(s, pins) }
	return cfg, nil
}

// normalizePins validates pins and converts them to the form that PublicKeyPin returns.
func normalizePins(texts []string) (pins []string, _ error) {
	for _, text := range texts {
		encoded, hasPrefix := strings.CutPrefix(text, "sha256/")
		// Accept curl's prefix "sha256//". Base64 can itself start with a slash, so only the length shows whether
		// there is an extra one.
		if len(encoded) == base64.StdEncoding.EncodedLen(sha256.Size)+1 {
			encoded = strings.TrimPrefix(encoded, "/")
		}

		sum, err := base64.StdEncoding.DecodeString(encoded)
		if !hasPrefix || err != nil || len(sum) != sha256.Size {
			return nil, fmt.Errorf(
				"invalid pin %q; use sha256/ followed by 44 base64 characters; the node logs its pin in this format at startup", text)
		}
		pins = append(pins, "sha256/"+base64.StdEncoding.EncodeToString(sum))
	}
	return pins, nil
}

// pinMismatchError reports that a node's certificate matches none of the pins.
type pinMismatchError struct{ presentedPin string }

func (e *pinMismatchError) Error() string {
	return "the node presented the key " + e.presentedPin + ", which is not pinned"
}

// verifyPins returns nil in two cases:
//   - The node's own key is pinned.
//   - The node's certificate is valid for the server name and chains to a CA whose key is pinned.
func verifyPins(state tls.ConnectionState, pins []string) error {
	leaf := state.PeerCertificates[0]
	isPinned := func(c *x509.Certificate) bool { return slices.Contains(pins, PublicKeyPin(c)) }
	if isPinned(leaf) || slices.ContainsFunc(slices.Concat(state.VerifiedChains...), isPinned) {
		return nil
	}

	// With a CA file, package tls has verified the chains, and none of them has a pinned key. Without one, it
	// has verified nothing. A pinned CA then counts only if a valid chain can be built from the leaf to it.
	issuers := state.PeerCertificates[1:]
	if state.VerifiedChains != nil || !slices.ContainsFunc(issuers, isPinned) {
		return &pinMismatchError{PublicKeyPin(leaf)}
	}
	if state.ServerName == "" {
		return errors.New("a pinned CA can verify only host names, but you are connecting to the node by IP address; " +
			"use the node's host name, pass the CA certificate with --ca-file, or pin the node's own key")
	}

	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	for _, cert := range issuers {
		if isPinned(cert) {
			roots.AddCert(cert)
		}
		intermediates.AddCert(cert)
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: state.ServerName})
	return err
}

// PublicKeyPin returns the pin of a certificate's public key, in the format of Config.Pins.
func PublicKeyPin(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return "sha256/" + base64.StdEncoding.EncodeToString(sum[:])
}

// RejectRemotePlaintext returns an error if addr is an http URL for a host other than loopback,
// because a token sent there would cross the network unencrypted.
func RejectRemotePlaintext(addr string) error {
	u, err := url.Parse(addr)
	if err != nil || u.Scheme != "http" || IsLoopback(u.Hostname()) {
		return err
	}
	return fmt.Errorf("cannot send the token to %s over unencrypted HTTP; use https://%s, "+
		"or pass --insecure (Insecure in Go) if the network is private and trusted", addr, u.Host)
}

// RequireHTTPS returns an error unless addr is an https URL. A client with a pin calls it, because a
// plain HTTP connection would ignore the pin, even on loopback.
func RequireHTTPS(addr string) error {
	if rest, isPlain := strings.CutPrefix(addr, "http://"); isPlain {
		return fmt.Errorf("cannot verify the pinned key of %s over unencrypted HTTP; use https://%s", addr, rest)
	}
	return nil
}

// IsLoopback reports whether host is a loopback IP address or "localhost". Other names are not
// resolved, because their addresses can change.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}

// WithoutRedirects returns a copy of c that does not follow redirects. Nodes never redirect, and
// following a redirect could leak the token. If c has its own CheckRedirect policy,
// WithoutRedirects returns c unchanged.
func WithoutRedirects(c *http.Client) *http.Client {
	if c.CheckRedirect != nil {
		return c
	}
	client := *c
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &client
}

// ExplainTLSError returns a description of an error in connecting to addr, and a hint for fixing
// it. Both are empty if err is not a recognized TLS problem.
func ExplainTLSError(addr string, err error) (text, hint string) {
	if err == nil {
		return "", ""
	}
	host := addr
	if u, parseErr := url.Parse(addr); parseErr == nil && u.Host != "" {
		host = u.Host
	}

	switch {
	case isTLSAlert(err):
		return fmt.Sprintf("%s requires HTTPS", addr), "use https://" + host
	case strings.HasSuffix(err.Error(), "tls: no application protocol"):
		return fmt.Sprintf("%s accepts TLS but does not serve HTTPS", addr),
			"if this is a node's cluster port, use its --http port instead (7700 by default)"
	case errors.Is(err, http.ErrSchemeMismatch), strings.Contains(err.Error(), "first record does not look like a TLS handshake"):
		return fmt.Sprintf("%s serves plain HTTP, not HTTPS", host),
			"use http://" + host + ", or start the node with --tls-cert and --tls-key"
	}
	return explainCertificateError(addr, err)
}

// explainCertificateError is the part of ExplainTLSError that covers rejected certificates.
func explainCertificateError(addr string, err error) (text, hint string) {
	var authorityErr x509.UnknownAuthorityError
	var nameErr x509.HostnameError
	var invalidErr x509.CertificateInvalidError
	var pinErr *pinMismatchError

	switch {
	case errors.As(err, &pinErr):
		return fmt.Sprintf("%s: %s", addr, pinErr),
			"if the node has a new key, add a pin for it; otherwise another server may be impersonating the node"
	case errors.As(err, &authorityErr):
		text = fmt.Sprintf("the certificate of %s is signed by an unknown certificate authority", addr)
		if authorityErr.Cert != nil {
			return text, "pass the CA certificate with --ca-file, or check that the following pin matches the pin in the node's log " +
				"and pass --pin " + PublicKeyPin(authorityErr.Cert)
		}
		return text, "pass the CA certificate with --ca-file"
	case errors.As(err, &nameErr) && len(nameErr.Certificate.DNSNames)+len(nameErr.Certificate.IPAddresses) == 0:
		return fmt.Sprintf("the certificate of %s lists no host names or IP addresses", addr),
			"if this is a node's cluster port, use its --http port instead (7700 by default); " +
				"otherwise issue a certificate with a subjectAltName"
	case errors.As(err, &nameErr):
		return fmt.Sprintf("the certificate of %s is valid only for other names: %s", addr, certNames(nameErr.Certificate)),
			"connect with one of those names, or issue a certificate whose subjectAltName includes this host"
	case errors.As(err, &invalidErr) && invalidErr.Reason == x509.Expired:
		cert := invalidErr.Cert
		if time.Now().Before(cert.NotBefore) {
			return fmt.Sprintf("the certificate of %s is not valid until %s", addr, cert.NotBefore.UTC().Format(time.RFC3339)),
				"check that this machine's clock is correct"
		}
		return fmt.Sprintf("the certificate of %s expired at %s", addr, cert.NotAfter.UTC().Format(time.RFC3339)),
			"renew the certificate; the node reloads its certificate files automatically"
	}
	return "", ""
}

func certNames(c *x509.Certificate) string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return strings.Join(names, ", ")
}

// isTLSAlert reports whether err indicates that a plain HTTP request received a TLS alert or
// handshake record. Some HTTPS servers respond that way instead of with an HTTP error. Such a record starts
// with its type (0x15 or 0x16) and the major version 3, which net/http quotes in its error.
func isTLSAlert(err error) bool {
	_, response, ok := strings.Cut(err.Error(), `malformed HTTP response "`)
	return ok && (strings.HasPrefix(response, `\x15\x03`) || strings.HasPrefix(response, `\x16\x03`))
}

// maxResponseSummaryBytes is the maximum length of the line that PlainTextFirstLine returns.
const maxResponseSummaryBytes = 200

// PlainTextFirstLine returns the first line of a text/plain response body. Such a response comes
// from a server that is not a node, such as a proxy. The line may help the user to identify that
// server.
//
// The result is "" if the content type is different, the line is too long, or the line is not valid
// UTF-8.
func PlainTextFirstLine(contentType string, body []byte) string {
	kind, _, _ := strings.Cut(contentType, ";")
	line, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
	if strings.TrimSpace(kind) != "text/plain" || len(line) > maxResponseSummaryBytes || !utf8.ValidString(line) {
		return ""
	}
	return strings.TrimSpace(line)
}

// IsHTTPSRequiredResponse reports whether a response looks like the error that an HTTPS server
// returns for a plain HTTP request.
func IsHTTPSRequiredResponse(status int, body []byte) bool {
	text := strings.ToLower(string(body[:min(len(body), 1024)]))
	namesBothSchemes := strings.Contains(text, "http request") && strings.Contains(text, "to") && strings.Contains(text, "https")
	isJSON := strings.HasPrefix(strings.TrimSpace(text), "{")
	return status == http.StatusBadRequest && namesBothSchemes && !isJSON
}

// LacksPort reports whether addr is a URL without a port, which implies port 80 or 443.
func LacksPort(addr string) bool {
	u, err := url.Parse(addr)
	return err == nil && u.Host != "" && u.Port() == ""
}

// ExplainRefusedConnection returns the message for a refused connection to the URL addr.
func ExplainRefusedConnection(addr string) string {
	text := "no node is listening at " + addr
	if LacksPort(addr) {
		text += "; the address has no port, and nodes listen on port 7700 by default"
	}
	return text
}

// ExplainProxyError returns a description of a failure to reach the HTTP proxy for addr, and a hint
// for fixing it. Both are empty for any other error.
func ExplainProxyError(addr string, err error) (text, hint string) {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != "proxyconnect" {
		return "", ""
	}
	return fmt.Sprintf("cannot connect to the proxy for %s: %s", addr, op.Err),
		"check HTTP_PROXY and HTTPS_PROXY, or add the node's host to NO_PROXY"
}

// LoadKeyPair is like [tls.LoadX509KeyPair], but reads the files with package textfile.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := textfile.Read(certFile, textfile.MaxBytes)
	key, keyErr := textfile.Read(keyFile, textfile.MaxBytes)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
