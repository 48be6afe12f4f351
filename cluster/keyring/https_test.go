package keyring

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/shared/trust"
)

func httpsFingerprint(t *testing.T, key string) string {
	t.Helper()
	r, err := New(key)
	if err != nil {
		t.Fatal(err)
	}
	return trust.Fingerprint(r.HTTPSCAs()[0])
}

// A change of the certificate would invalidate every join token.
func TestHTTPSCAIsStable(t *testing.T) {
	const want = "3c3061876d2799731c6d665a79e049dd687dab07b1cbe4ebde279e5ef4f675a0"
	if got := httpsFingerprint(t, strings.Repeat("A", 43)); got != want {
		t.Errorf("got fingerprint %s, want %s", got, want)
	}
}

func TestHTTPSCertIsTrustedThroughEveryKeyInTheRing(t *testing.T) {
	used, accepted, removed := GenerateKey(), GenerateKey(), GenerateKey()
	r, err := New(used, accepted)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := r.IssueHTTPSCert([]string{"localhost"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	var state tls.ConnectionState
	for _, der := range cert.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		state.PeerCertificates = append(state.PeerCertificates, c)
	}
	for key, want := range map[string]bool{used: true, accepted: true, removed: false} {
		if err := trust.ClusterTLS(httpsFingerprint(t, key)).VerifyConnection(state); (err == nil) != want {
			t.Errorf("got error %v, want trusted=%v", err, want)
		}
	}
	if _, err := r.AuthenticatePeer(state); err == nil {
		t.Error("an HTTPS certificate authenticated a node")
	}
	// The CA's certificate is public, so an impostor can add it to its own chain.
	impostor, _ := New(removed)
	forged, _ := impostor.IssueHTTPSCert([]string{"localhost"}, time.Now())
	state.PeerCertificates[0] = forged.Leaf
	if trust.ClusterTLS(httpsFingerprint(t, used)).VerifyConnection(state) == nil {
		t.Error("a certificate from another CA was trusted")
	}
}
