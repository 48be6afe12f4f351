package keyring

import (
	"bytes"
	"crypto/tls"
	"errors"
)

// Reasons for refusing the other side of a connection.
var (
	// ErrWrongKey means that its certificate was made with none of the keys here.
	ErrWrongKey = errors.New("the other side has another cluster key")
	// ErrNoCertificate means that it showed none.
	ErrNoCertificate = errors.New("the other side has shown no certificate")
)

// Peer is who is on the other side of a connection.
type Peer struct {
	// NodeID is its id.
	NodeID string
	// KeyID is the name of the key it has shown to have; see Ring.HasKeyID.
	KeyID string
}

// ServerConfig is for accepting connections as that node, over the protocols in alpn.
// Both sides must show a certificate. The configuration follows the ring: each
// handshake uses and accepts the keys of its moment.
func (r *Ring) ServerConfig(node string, alpn ...string) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		ClientAuth:             tls.RequireAnyClientCert, // checked by VerifyConnection
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return r.nodeCert(node) },
		VerifyConnection:       r.verifyPeer,
		NextProtos:             alpn,
		SessionTicketsDisabled: true, // a resumed session would outlive its key
	}
}

// ClientConfig is for connecting as that node, over the protocol alpn. What
// ServerConfig says applies. Whether the other side is the node one looks for, and
// whether it speaks alpn, is for the caller to check.
func (r *Ring) ClientConfig(node, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		InsecureSkipVerify:   true, // checked by VerifyConnection: names are ids here, not hosts
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return r.nodeCert(node) },
		VerifyConnection:     r.verifyPeer,
		NextProtos:           []string{alpn},
	}
}

// nodeCert returns the certificate of a node by the key that is used now.
func (r *Ring) nodeCert(node string) (*tls.Certificate, error) {
	s := r.currentKeys.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.nodeCerts[node]; c != nil {
		return c, nil
	}
	c, err := s.keys[0].issueCert(node)
	if err != nil {
		return nil, err
	}
	s.nodeCerts[node] = c
	return c, nil
}

func (r *Ring) verifyPeer(cs tls.ConnectionState) error {
	_, err := r.AuthenticatePeer(cs)
	return err
}

// AuthenticatePeer tells who is on the other side, by the keys that are accepted now: the same
// connection may be refused after a change. Errors: ErrNoCertificate, ErrWrongKey.
func (r *Ring) AuthenticatePeer(cs tls.ConnectionState) (Peer, error) {
	if len(cs.PeerCertificates) == 0 {
		return Peer{}, ErrNoCertificate
	}
	leaf := cs.PeerCertificates[0]
	for _, k := range r.currentKeys.Load().keys {
		if !bytes.Equal(leaf.AuthorityKeyId, k.caCert.SubjectKeyId) {
			continue
		}
		// The handshake has shown that the other side has the private key of leaf.
		// A node's certificate never signs others.
		if leaf.CheckSignatureFrom(k.caCert) == nil && !leaf.IsCA && leaf.Subject.CommonName != "" {
			return Peer{NodeID: leaf.Subject.CommonName, KeyID: k.id}, nil
		}
	}
	return Peer{}, ErrWrongKey
}
