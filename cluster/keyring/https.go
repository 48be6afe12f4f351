package keyring

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"time"

	"github.com/orrery-io/orrery/internal/shared/trust"
)

const (
	// httpsCertLifetime stays below the longest lifetime that browsers accept.
	httpsCertLifetime = 365 * 24 * time.Hour
	// httpsCertBackdating allows for clients whose clocks are behind.
	httpsCertBackdating = 24 * time.Hour
)

// httpsCA issues the certificates of the HTTP API. It is separate from the CA for traffic between
// nodes, and uses ECDSA because browsers do not support Ed25519 certificates.
type httpsCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// deriveHTTPSCA derives a CA from a 32-byte seed and a 16-byte serial number. Join tokens contain the hash
// of its certificate, so the certificate must be identical on every node and in every version.
func deriveHTTPSCA(keyID string, seed, serial []byte) (*httpsCA, error) {
	seed[0] &= 0x7f // keep the private key below the order of the curve
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed)
	if err != nil {
		return nil, fmt.Errorf("derive the HTTPS CA's key: %w", err)
	}

	template := &x509.Certificate{Subject: pkix.Name{CommonName: trust.ClusterCAPrefix + keyID}}
	cert, err := selfSignCA(template, serial, key)
	return &httpsCA{cert: cert, key: key}, err
}

// HTTPSCAs returns the DER certificate of each key's CA for the HTTP API, starting with the key in
// use.
func (r *Ring) HTTPSCAs() (certs [][]byte) {
	for _, k := range r.currentKeys.Load().keys {
		certs = append(certs, k.https.cert.Raw)
	}
	return certs
}

// IssueHTTPSCert issues a certificate for the given host names and IP addresses with the first key's
// CA. The CAs of the other keys cross-sign that CA, so during a key rotation, a client can trust the CA
// of any key in the ring. The chain includes every CA's own certificate.
func (r *Ring) IssueHTTPSCert(hosts []string, now time.Time) (*tls.Certificate, error) {
	keys := r.currentKeys.Load().keys
	ca := keys[0].https
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "Orrery node"},
		NotBefore:   now.Add(-httpsCertBackdating),
		NotAfter:    now.Add(httpsCertLifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	cert, err := signLeaf(template, private, ca.cert, ca.key)
	if err != nil {
		return nil, err
	}

	for _, other := range keys[1:] {
		cross := *ca.cert
		cross.SerialNumber = nil // choose a random one
		der, err := x509.CreateCertificate(rand.Reader, &cross, other.https.cert, ca.key.Public(), other.https.key)
		if err != nil {
			return nil, fmt.Errorf("cross-sign the HTTPS CA: %w", err)
		}
		cert.Certificate = append(cert.Certificate, der)
	}

	for _, k := range keys {
		cert.Certificate = append(cert.Certificate, k.https.cert.Raw)
	}
	return cert, nil
}
