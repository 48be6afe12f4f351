package keyring

import (
	"bytes"
	"crypto/tls"
	"errors"
)

// Errors returned when a peer fails authentication.
var (
	// ErrWrongKey means that the peer's certificate was not issued with any key in the ring.
	ErrWrongKey = errors.New("the peer has a different cluster key")
	// errNoCertificate means that the peer did not present a certificate.
	errNoCertificate = errors.New("the peer did not present a certificate")
)

// Peer is the authenticated identity of the remote end of a connection.
type Peer struct {
	// NodeID is the node ID in the peer's certificate.
	NodeID string
	// KeyID identifies the cluster key that issued the peer's certificate; see Ring.HasKeyID.
	KeyID string
}

// ServerConfig returns a mutual TLS configuration for accepting connections as the given node, with
// the ALPN protocols in alpn. Each handshake uses the ring's current keys.
func (r *Ring) ServerConfig(node string, alpn ...string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		ClientAuth:             tls.RequireAnyClientCert, // checked by VerifyConnection
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return r.nodeCert(node) },
		VerifyConnection:       r.verifyPeer,
		NextProtos:             alpn,
		SessionTicketsDisabled: true, // otherwise a peer could resume a session after its cluster key was removed
	}
}

// ClientConfig returns a mutual TLS configuration for dialing other nodes. The node parameter is
// this node's ID. Each handshake uses the ring's current keys. The caller must check that the peer
// is the intended node and that the ALPN protocol alpn was negotiated.
func (r *Ring) ClientConfig(node, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		InsecureSkipVerify:   true, // certificates hold node IDs, not host names, so VerifyConnection checks the peer instead
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return r.nodeCert(node) },
		VerifyConnection:     r.verifyPeer,
		NextProtos:           []string{alpn},
	}
}

// nodeCert returns a certificate for the given node. The ring's first key issues the certificate.
func (r *Ring) nodeCert(node string) (*tls.Certificate, error) {
	current := r.currentKeys.Load()
	current.mu.Lock()
	defer current.mu.Unlock()
	if cert := current.nodeCerts[node]; cert != nil {
		return cert, nil
	}

	cert, err := current.keys[0].issueCert(node)
	if err != nil {
		return nil, err
	}
	current.nodeCerts[node] = cert
	return cert, nil
}

func (r *Ring) verifyPeer(state tls.ConnectionState) error {
	_, err := r.AuthenticatePeer(state)
	return err
}

// AuthenticatePeer identifies the peer of a TLS connection, or returns errNoCertificate or
// ErrWrongKey. It checks the peer's certificate against the ring's current keys. If the peer's key
// has been removed since the handshake, authentication therefore fails.
func (r *Ring) AuthenticatePeer(state tls.ConnectionState) (Peer, error) {
	if len(state.PeerCertificates) == 0 {
		return Peer{}, errNoCertificate
	}

	leaf := state.PeerCertificates[0]
	for _, key := range r.currentKeys.Load().keys {
		if !bytes.Equal(leaf.AuthorityKeyId, key.caCert.SubjectKeyId) {
			continue
		}
		// The handshake has already proved that the peer holds the private key of the leaf
		// certificate. What remains is to check that the cluster's CA signed the certificate.
		// Reject the CA certificate itself, because a real node never presents it as the leaf.
		if leaf.CheckSignatureFrom(key.caCert) == nil && !leaf.IsCA && leaf.Subject.CommonName != "" {
			return Peer{NodeID: leaf.Subject.CommonName, KeyID: key.id}, nil
		}
	}
	return Peer{}, ErrWrongKey
}
