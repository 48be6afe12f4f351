package featuretest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io/fs"
	"maps"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// WatchTree returns a function that fails the test if anything in dir has changed. It is exported
// for package featuretest_test.
func WatchTree(t *testing.T, dir string) (checkUnchanged func()) {
	t.Helper()
	before := hashTree(t, dir)
	return func() {
		t.Helper()
		if after := hashTree(t, dir); !maps.Equal(before, after) {
			t.Fatalf("the directory changed:\nbefore: %v\nafter:  %v", before, after)
		}
	}
}

// hashTree returns the modification time and content hash of dir and everything in it, by path.
func hashTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	tree, root := map[string]string{}, os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		var content []byte
		if err == nil && !entry.IsDir() {
			content, err = fs.ReadFile(root, path)
		}
		if err == nil {
			tree[path] = fmt.Sprintf("%d/%x", info.ModTime().UnixNano(), sha256.Sum256(content))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// WriteCertificate writes a self-signed certificate for 127.0.0.1 and its key. It is exported for
// package featuretest_test.
func WriteCertificate(t *testing.T, dir string, serial int64, expires time.Duration, changes ...func(*x509.Certificate)) (certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(expires), IsCA: true, BasicConstraintsValid: true,
	}
	for _, change := range changes {
		change(tmpl)
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	writeFile(t, certFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	writeFile(t, keyFile, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})))
	return certFile, keyFile
}
