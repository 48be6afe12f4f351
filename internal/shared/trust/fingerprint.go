package trust

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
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
		InsecureSkipVerify: true, // VerifyConnection verifies the chain instead
		VerifyConnection: func(state tls.ConnectionState) error {
			roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
			for _, cert := range state.PeerCertificates[1:] {
				if Fingerprint(cert.Raw) == fingerprint {
					roots.AddCert(cert)
				} else {
					intermediates.AddCert(cert)
				}
			}

			opts := x509.VerifyOptions{Roots: roots, Intermediates: intermediates}
			if _, err := state.PeerCertificates[0].Verify(opts); err != nil {
				// Do not wrap err: the usual advice for an unknown CA is to trust the presented key.
				return errors.New("the node's certificate is not valid for the CA in the join token (" + err.Error() + "); " +
					"if the cluster has a new key, restart the agent with a token from `orrery agent join-token create`; otherwise another server may be impersonating the node")
			}
			return nil
		},
	}
}

// ClusterCAPrefix starts the common name of a cluster's CA. The ID of the cluster key follows it.
const ClusterCAPrefix = "Orrery HTTPS CA "

// TrustedClusterCAs returns the key IDs of the cluster CAs through which a client verified a
// connection. Pass the client's Config.Pins, and the fingerprint that it gave to ClusterTLS, if any.
func TrustedClusterCAs(state *tls.ConnectionState, pins []string, fingerprint string) []string {
	var roots, pinned []*x509.Certificate
	for _, chain := range state.VerifiedChains {
		roots = append(roots, chain[len(chain)-1])
	}

	for _, cert := range state.PeerCertificates {
		hash := strings.TrimPrefix(PublicKeyPin(cert), "sha256/") // a pin may have curl's prefix
		if Fingerprint(cert.Raw) == fingerprint || strings.Contains(strings.Join(pins, " "), hash) {
			pinned = append(pinned, cert)
		}
	}

	// A client with both a CA file and pins is limited by the narrower of the two.
	if ids := clusterKeyIDs(roots); len(ids) == 1 || len(pinned) == 0 {
		return ids
	}
	return clusterKeyIDs(pinned)
}

func clusterKeyIDs(certs []*x509.Certificate) (ids []string) {
	for _, cert := range certs {
		if id, ok := strings.CutPrefix(cert.Subject.CommonName, ClusterCAPrefix); ok && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
