package keyring

import (
	"crypto"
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

const (
	keySizeBytes  = 32
	keyIDBytes    = 4
	serialBytes   = 16
	p256SeedBytes = 32
)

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
		derived, err := hkdf.Expand(sha256.New, prk, "orrery v1 "+label, size)
		if firstErr == nil {
			firstErr = err
		}
		return derived
	}
	id := expand("id", keyIDBytes)
	gossip := expand("gossip", keySizeBytes)
	seed := expand("ca", ed25519.SeedSize)
	serial := expand("ca serial", serialBytes)
	httpsSeed := expand("https ca", p256SeedBytes)
	httpsSerial := expand("https ca serial", serialBytes)
	if firstErr != nil {
		return nil, firstErr
	}

	key := &clusterKey{id: hex.EncodeToString(id), gossipKey: gossip, caPrivateKey: ed25519.NewKeyFromSeed(seed)}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "Orrery cluster key " + key.id}, MaxPathLenZero: true}
	key.caCert, err = selfSignCA(template, serial, key.caPrivateKey)
	if err != nil {
		return nil, err
	}
	key.https, err = deriveHTTPSCA(key.id, httpsSeed, httpsSerial)
	if err != nil {
		return nil, err
	}
	return key, nil
}

// issueCert generates a key pair for a node and returns it with a certificate signed by k's CA.
func (k *clusterKey) issueCert(node string) (*tls.Certificate, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}

	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: node},
		NotBefore:   certNotBefore,
		NotAfter:    certNotAfter,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	return signLeaf(template, private, k.caCert, k.caPrivateKey)
}

// selfSignCA completes the template of a CA and signs it. Without a random source, the signature is
// deterministic, also for ECDSA (RFC 6979).
func selfSignCA(template *x509.Certificate, serial []byte, key crypto.Signer) (*x509.Certificate, error) {
	serial[0] = serial[0]&0x7f | 0x40 // make the serial number positive and of fixed length
	template.SerialNumber = new(big.Int).SetBytes(serial)
	template.SubjectKeyId = serial
	template.NotBefore = certNotBefore
	template.NotAfter = certNotAfter
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.KeyUsage = x509.KeyUsageCertSign

	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create CA certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// signLeaf issues a certificate for key, with a random serial number.
func signLeaf(template *x509.Certificate, key crypto.Signer, ca *x509.Certificate, caKey crypto.Signer) (*tls.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), caKey)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %s: %w", template.Subject.CommonName, err)
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}
