package trust

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
)

// Fingerprint returns the SHA-256 hash of a DER certificate, in hexadecimal.
func Fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

// ClusterTLS returns a configuration that trusts only the CA whose certificate has the given
// fingerprint. The node must send that certificate in its chain. Host names are not checked, because
// a cluster's CA issues certificates only to the cluster's own nodes.
func ClusterTLS(fingerprint string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies the chain instead
		VerifyConnection: func(s tls.ConnectionState) error {
			roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
			for _, c := range s.PeerCertificates[1:] {
				if Fingerprint(c.Raw) == fingerprint {
					roots.AddCert(c)
				} else {
					intermediates.AddCert(c)
				}
			}
			if _, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
				// Do not wrap err: the usual advice for an unknown CA is to trust the presented key.
				return errors.New("the node's certificate is not valid for the CA in the join token (" + err.Error() + "); " +
					"if the cluster key was rotated, use a new join token; otherwise another server may be impersonating the node")
			}
			return nil
		},
	}
}
