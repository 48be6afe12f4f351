package keyring

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
)

const keySizeBytes = 32

// Certificates are valid from the Unix epoch to the latest time that X.509 can represent.
var (
	certNotBefore = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC)
	certNotAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// GenerateKey returns a new cluster key: 32 random bytes in base64, without a newline.
func GenerateKey() string {
	secret := make([]byte, keySizeBytes)
	_, _ = rand.Read(secret) // never fails
	return base64.StdEncoding.EncodeToString(secret)
}

// clusterKey holds the values derived from one cluster key.
type clusterKey struct {
	id           string // identifies the key in logs without revealing it
	gossipKey    []byte
	caCert       *x509.Certificate
	caPrivateKey ed25519.PrivateKey
	https        *httpsCA
}

// parseKey parses a key in the format of GenerateKey. Its error messages are sentence fragments,
// such as "is not a valid cluster key", and the caller adds the subject, such as "key 2". The
// messages never include the input, which may be secret.
func parseKey(text string) (*clusterKey, error) {
	secret, err := base64.RawStdEncoding.Strict().DecodeString(strings.TrimRight(text, "="))
	switch {
	case err != nil:
		return nil, errors.New("is not a valid cluster key: it is not base64")
	case len(secret) != keySizeBytes:
		return nil, fmt.Errorf("is not a valid cluster key: it is %d bytes long instead of %d", len(secret), keySizeBytes)
	}
	return deriveClusterKey(secret)
}

// deriveClusterKey derives the key ID, the gossip key and the CA from secret. The result must be identical
// on every node and in every version, so deriveClusterKey uses neither randomness nor the clock. Each
// output has its own HKDF label.
func deriveClusterKey(secret []byte) (*clusterKey, error) {
	prk, err := hkdf.Extract(sha256.New, secret, []byte("orrery cluster key"))
	if err != nil {
		return nil, err
	}
	var firstErr error
	expand := func(label string, size int) []byte {
		out, err := hkdf.Expand(sha256.New, prk, "orrery v1 "+label, size)
		if firstErr == nil {
			firstErr = err
		}
		return out
	}
	id, gossip := expand("id", 4), expand("gossip", keySizeBytes)
	seed, serial := expand("ca", ed25519.SeedSize), expand("ca serial", 16)
	httpsSeed, httpsSerial := expand("https ca", 32), expand("https ca serial", 16)
	if firstErr != nil {
		return nil, firstErr
	}
	serial[0] = serial[0]&0x7f | 0x40 // make the serial number positive and of fixed length
	k := &clusterKey{id: hex.EncodeToString(id), gossipKey: gossip, caPrivateKey: ed25519.NewKeyFromSeed(seed)}
	template := &x509.Certificate{
		SerialNumber:          new(big.Int).SetBytes(serial),
		Subject:               pkix.Name{CommonName: "Orrery cluster key " + k.id},
		SubjectKeyId:          serial,
		NotBefore:             certNotBefore,
		NotAfter:              certNotAfter,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	// Ed25519 signatures need no randomness, so the random source can be nil.
	der, err := x509.CreateCertificate(nil, template, template, k.caPrivateKey.Public(), k.caPrivateKey)
	if err != nil {
		return nil, fmt.Errorf("create CA certificate: %w", err)
	}
	if k.caCert, err = x509.ParseCertificate(der); err != nil {
		return nil, fmt.Errorf("parse CA certificate: %w", err)
	}
	if k.https, err = deriveHTTPSCA(k.id, httpsSeed, httpsSerial); err != nil {
		return nil, err
	}
	return k, nil
}

// issueCert generates a key pair for a node and returns it with a certificate signed by k's CA.
func (k *clusterKey) issueCert(node string) (*tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	serial := make([]byte, 16)
	_, _ = rand.Read(serial) // never fails
	serial[0] = serial[0]&0x7f | 0x40
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		Subject:      pkix.Name{CommonName: node},
		NotBefore:    certNotBefore,
		NotAfter:     certNotAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, k.caCert, public, k.caPrivateKey)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for node %s: %w", node, err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for node %s: %w", node, err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}, nil
}
