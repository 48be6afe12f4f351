package keyring

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func mustNewRing(t testing.TB, keys ...string) *Ring {
	t.Helper()
	r, err := New(keys...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestDerivation checks that the values derived from a cluster key never change, because nodes that
// run different versions must derive the same values.
func TestDerivation(t *testing.T) {
	r := mustNewRing(t, "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=")
	ca := sha256.Sum256(r.currentKeys.Load().keys[0].caCert.Raw)
	got := []string{r.KeyIDs()[0], hex.EncodeToString(r.GossipKeys()[0]), hex.EncodeToString(ca[:])}
	want := []string{
		"07f24b0b",
		"5fcea8248fa398cfb46b488879f66d68539cfd17120ea336aa9d8b3ff31e55f0",
		"85e9c96ea13a044a34b195644174a761853705b0e1f81b16a0674a916374c842",
	}
	if !slices.Equal(got, want) {
		t.Errorf("derived %q, want %q; this change would break compatibility between versions", got, want)
	}
}

func TestGenerate(t *testing.T) {
	a, b := GenerateKey(), GenerateKey()
	if a == b {
		t.Error("GenerateKey returned the same key twice")
	}
	r := mustNewRing(t, a, b, a)
	if len(r.KeyIDs()) != 2 || len(r.GossipKeys()) != 2 || len(r.GossipKeys()[0]) != 32 {
		t.Errorf("key IDs = %q, want 2 IDs with 32-byte gossip keys", r.KeyIDs())
	}
	if bytes.Equal(r.GossipKeys()[0], r.GossipKeys()[1]) || strings.Contains(a, r.KeyIDs()[0]) {
		t.Error("two keys have the same gossip key, or a key ID reveals part of the key")
	}
}

// handshake runs a TLS handshake and returns the connection state and error of each side.
func handshake(t *testing.T, server, client *tls.Config) (atServer, atClient tls.ConnectionState, serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		raw, err := l.Accept()
		if err != nil {
			serverErr = err
			return
		}
		defer raw.Close()
		s := tls.Server(raw, server)
		_ = s.SetDeadline(time.Now().Add(time.Minute))
		serverErr = s.Handshake()
		atServer = s.ConnectionState()
		_, _ = s.Write([]byte{1})
		_, _ = s.Read(make([]byte, 1)) // keep the connection open, so that the client can read a TLS alert if one was sent
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c := tls.Client(raw, client)
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if clientErr = c.Handshake(); clientErr == nil {
		_, clientErr = c.Read(make([]byte, 1)) // in TLS 1.3, the client learns that its certificate was rejected only when it reads
	}
	atClient = c.ConnectionState()
	raw.Close()
	<-done
	return atServer, atClient, serverErr, clientErr
}

func TestHandshake(t *testing.T) {
	k1, k2, k3 := GenerateKey(), GenerateKey(), GenerateKey()
	tests := []struct {
		name   string
		server []string
		client []string
		ok     bool
	}{
		{"same key", []string{k1}, []string{k1}, true},
		{"different keys", []string{k1}, []string{k2}, false},
		{"new key added on one side", []string{k1, k2}, []string{k1}, true},
		{"used by one side, accepted by the other", []string{k1, k2}, []string{k2, k1}, true},
		{"old key dropped on one side", []string{k2}, []string{k2, k1}, true},
		{"old key dropped too early", []string{k2}, []string{k1, k2}, false},
		{"client uses a key that the server lacks", []string{k1, k2}, []string{k3, k1, k2}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			server, client := mustNewRing(t, tt.server...), mustNewRing(t, tt.client...)
			atServer, atClient, serverErr, clientErr := handshake(t, server.ServerConfig("n1", "raft"), client.ClientConfig("n2", "raft"))
			if (serverErr == nil && clientErr == nil) != tt.ok {
				t.Fatalf("server: %v, client: %v", serverErr, clientErr)
			}
			if !tt.ok {
				if !errors.Is(serverErr, ErrWrongKey) && !errors.Is(clientErr, ErrWrongKey) {
					t.Errorf("neither side returned ErrWrongKey: server: %v, client: %v", serverErr, clientErr)
				}
				return
			}
			if p, err := server.AuthenticatePeer(atServer); err != nil || p.NodeID != "n2" || p.KeyID != client.KeyIDs()[0] {
				t.Errorf("server authenticated %+v, %v; want n2 with the client's key", p, err)
			}
			if p, err := client.AuthenticatePeer(atClient); err != nil || p.NodeID != "n1" || p.KeyID != server.KeyIDs()[0] {
				t.Errorf("client authenticated %+v, %v; want n1 with the server's key", p, err)
			}
			if atServer.Version != tls.VersionTLS13 || atServer.NegotiatedProtocol != "raft" || atServer.DidResume {
				t.Errorf("connection %+v", atServer)
			}
		})
	}
}

func TestHandshakeRejections(t *testing.T) {
	r := mustNewRing(t, GenerateKey())
	pair := r.currentKeys.Load().keys[0]
	selfSigned := func() *tls.Certificate {
		// The forged certificate has the correct CA in its issuer field, but is signed with another
		// CA's key.
		other := mustNewRing(t, GenerateKey()).currentKeys.Load().keys[0]
		forged := *pair
		forged.caPrivateKey = other.caPrivateKey
		forged.caCert = &x509.Certificate{Subject: pair.caCert.Subject, SubjectKeyId: pair.caCert.SubjectKeyId, RawSubject: pair.caCert.RawSubject, PublicKey: other.caPrivateKey.Public()}
		c, err := forged.issueCert("n2")
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ca := &tls.Certificate{Certificate: [][]byte{pair.caCert.Raw}, PrivateKey: pair.caPrivateKey}
	tests := []struct {
		name   string
		change func(*tls.Config)
	}{
		{"no certificate", func(c *tls.Config) { c.GetClientCertificate = nil }},
		{"forged certificate", func(c *tls.Config) {
			c.GetClientCertificate = nil
			c.Certificates = []tls.Certificate{*selfSigned()}
		}},
		{"CA certificate", func(c *tls.Config) {
			c.GetClientCertificate = nil
			c.Certificates = []tls.Certificate{*ca}
		}},
		{"TLS 1.2", func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS12 }},
		{"unknown protocol", func(c *tls.Config) { c.NextProtos = []string{"h2"} }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			client := r.ClientConfig("n2", "raft")
			tt.change(client)
			if _, _, serverErr, _ := handshake(t, r.ServerConfig("n1", "raft"), client); serverErr == nil {
				t.Error("the server accepted the handshake")
			}
		})
	}
	if _, err := r.AuthenticatePeer(tls.ConnectionState{}); !errors.Is(err, errNoCertificate) {
		t.Errorf("AuthenticatePeer without a certificate = %v, want errNoCertificate", err)
	}
}

// TestNoTLSSessionResumption checks that every handshake is a full handshake, even if the client
// has a session cache.
func TestNoTLSSessionResumption(t *testing.T) {
	r := mustNewRing(t, GenerateKey())
	client := r.ClientConfig("n2", "raft")
	client.ClientSessionCache = tls.NewLRUClientSessionCache(8)
	client.ServerName = "cluster"
	server := r.ServerConfig("n1", "raft")
	for range 3 {
		_, got, serverErr, clientErr := handshake(t, server, client)
		if serverErr != nil || clientErr != nil || got.DidResume {
			t.Fatalf("resumed = %v, server error %v, client error %v; want a full handshake", got.DidResume, serverErr, clientErr)
		}
	}
}

func TestCertificatesIgnoreClock(t *testing.T) {
	r := mustNewRing(t, GenerateKey())
	for _, now := range []time.Time{{}, time.Unix(0, 0).AddDate(-1, 0, 0), time.Date(9998, 1, 1, 0, 0, 0, 0, time.UTC)} {
		server, client := r.ServerConfig("n1", "raft"), r.ClientConfig("n2", "raft")
		server.Time, client.Time = func() time.Time { return now }, func() time.Time { return now }
		if _, _, serverErr, clientErr := handshake(t, server, client); serverErr != nil || clientErr != nil {
			t.Errorf("at %s: server %v, client %v", now, serverErr, clientErr)
		}
	}
}

func TestTLSConfigsUseCurrentKeys(t *testing.T) {
	old, fresh := GenerateKey(), GenerateKey()
	a, b := mustNewRing(t, old), mustNewRing(t, old)
	server, client := a.ServerConfig("n1", "raft"), b.ClientConfig("n2", "raft")
	set := func(r *Ring, keys ...string) {
		t.Helper()
		changed := r.Changed()
		if did, err := r.SetKeys(keys...); err != nil || !did {
			t.Fatalf("SetKeys = %v, %v; want a change", did, err)
		}
		select {
		case <-changed:
		default:
			t.Error("the Changed channel was not closed")
		}
		if did, err := r.SetKeys(keys...); err != nil || did {
			t.Errorf("SetKeys with the same keys = %v, %v; want no change", did, err)
		}
	}
	works := func(want string) {
		t.Helper()
		at, _, serverErr, clientErr := handshake(t, server, client)
		if serverErr != nil || clientErr != nil {
			t.Fatalf("handshake failed: server: %v, client: %v", serverErr, clientErr)
		}
		if p, err := a.AuthenticatePeer(at); err != nil || p.KeyID != want {
			t.Errorf("peer %+v, %v; want key %s", p, err, want)
		}
	}
	oldName, freshName := mustNewRing(t, old).KeyIDs()[0], mustNewRing(t, fresh).KeyIDs()[0]
	works(oldName)
	set(a, old, fresh)
	works(oldName)
	set(b, old, fresh)
	set(b, fresh, old)
	works(freshName)
	set(a, fresh, old)
	set(a, fresh)
	works(freshName)
	set(b, fresh)
	works(freshName)
	if a.HasKeyID(oldName) || !a.HasKeyID(freshName) {
		t.Errorf("key IDs = %q, want only the new key", a.KeyIDs())
	}
	set(b, old)
	if _, _, serverErr, clientErr := handshake(t, server, client); serverErr == nil && clientErr == nil {
		t.Error("a dropped key was accepted")
	}
	if _, err := a.SetKeys("garbage"); err == nil || a.KeyIDs()[0] != freshName {
		t.Errorf("SetKeys with an invalid key = %v, keys %q; want an error and unchanged keys", err, a.KeyIDs())
	}
}

func TestLoad(t *testing.T) {
	k1, k2 := GenerateKey(), GenerateKey()
	n1, n2 := mustNewRing(t, k1).KeyIDs()[0], mustNewRing(t, k2).KeyIDs()[0]
	tests := []struct {
		name, content string
		want          []string
		err           string
	}{
		{"one key", k1 + "\n", []string{n1}, ""},
		{"no newline at the end", k1, []string{n1}, ""},
		{"two keys", k2 + "\n" + k1 + "\n", []string{n2, n1}, ""},
		{"comments and empty lines", "# the cluster key\n\n  " + k1 + "  # since May\r\n\t\n" + k2, []string{n1, n2}, ""},
		{"the same key twice", k1 + "\n" + k1 + "\n", []string{n1}, ""},
		{"no padding", strings.TrimRight(k1, "=") + "\n", []string{n1}, ""},
		{"byte order mark", "\xef\xbb\xbf" + k1 + "\n", []string{n1}, ""},
		{"empty", "", nil, "there is no key in"},
		{"only comments", "# " + k1 + "\n", nil, "there is no key in"},
		{"garbage", k1 + "\nhello, world\n", nil, "line 2 of the cluster key file"},
		{"too short", "# key:\nAAAA\n", nil, "line 2 of the cluster key file"},
		{"too long", k1[:40] + k1[:40], nil, "line 1 of the cluster key file"},
		{"two keys on a line", k1 + " " + k2, nil, "line 1 of the cluster key file"},
		{"large", strings.Repeat("#\n", 40<<10), nil, "too large"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "cluster.key")
			replaceFile(t, path, tt.content)
			r, err := Load(path)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) || !strings.Contains(err.Error(), path) {
					t.Errorf("got %v, want %q", err, tt.err)
				}
				if err != nil && (strings.Contains(err.Error(), k1[:8]) || strings.Contains(err.Error(), "hello")) {
					t.Errorf("the error may reveal a key: %v", err)
				}
				return
			}
			if err != nil || !slices.Equal(r.KeyIDs(), tt.want) {
				t.Errorf("keys %q, %v; want %q", r.KeyIDs(), err, tt.want)
			}
		})
	}
	if _, err := Load(filepath.Join(t.TempDir(), "none")); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("Load of a missing file = %v, want a does not exist error", err)
	}
	if _, err := Load(t.TempDir()); err == nil {
		t.Error("Load accepted a directory")
	}
	if _, err := New(); err == nil {
		t.Error("New succeeded without keys")
	}
}

// replaceFile replaces a file atomically, so that a concurrent reader never sees partial content.
func replaceFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func FuzzKeyFile(f *testing.F) {
	f.Add([]byte(GenerateKey() + "\n# comment\n" + GenerateKey()))
	f.Add([]byte("\xef\xbb\xbf\n#"))
	f.Add([]byte("AAAA"))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseFile("f", data)
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("parseFile returned %d keys and error %v, want either keys or an error", len(keys), err)
		}
		for _, k := range keys {
			if len(k.gossipKey) != 32 || len(k.caPrivateKey) != ed25519.PrivateKeySize {
				t.Fatalf("key %+v", k)
			}
		}
	})
}
