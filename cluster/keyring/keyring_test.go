package keyring

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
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

// TestDerivation pins what comes from a key: nodes of different versions must agree.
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
		t.Errorf("a key gives %q, want %q: nodes of different versions would not understand each other", got, want)
	}
}

func TestGenerate(t *testing.T) {
	a, b := GenerateKey(), GenerateKey()
	if a == b {
		t.Error("the same key twice")
	}
	r := mustNewRing(t, a, b, a)
	if len(r.KeyIDs()) != 2 || len(r.GossipKeys()) != 2 || len(r.GossipKeys()[0]) != 32 {
		t.Errorf("keys %q", r.KeyIDs())
	}
	if bytes.Equal(r.GossipKeys()[0], r.GossipKeys()[1]) || strings.Contains(a, r.KeyIDs()[0]) {
		t.Error("what comes from two keys is alike")
	}
}

// handshake lets two sides shake hands, and returns what each learns of the other.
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
		_, _ = s.Read(make([]byte, 1)) // until the client has read why
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c := tls.Client(raw, client)
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if clientErr = c.Handshake(); clientErr == nil {
		_, clientErr = c.Read(make([]byte, 1)) // TLS 1.3: only now it knows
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
		{"added on one side", []string{k1, k2}, []string{k1}, true},
		{"used by one side, accepted by the other", []string{k1, k2}, []string{k2, k1}, true},
		{"one side has dropped what the other still accepts", []string{k2}, []string{k2, k1}, true},
		{"dropped too early", []string{k2}, []string{k1, k2}, false},
		{"nothing in common that is used", []string{k1, k2}, []string{k3, k1, k2}, false},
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
					t.Errorf("neither side says why: server: %v, client: %v", serverErr, clientErr)
				}
				return
			}
			if p, err := server.AuthenticatePeer(atServer); err != nil || p.NodeID != "n2" || p.KeyID != client.KeyIDs()[0] {
				t.Errorf("the server met %+v, %v", p, err)
			}
			if p, err := client.AuthenticatePeer(atClient); err != nil || p.NodeID != "n1" || p.KeyID != server.KeyIDs()[0] {
				t.Errorf("the client met %+v, %v", p, err)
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
		// Says that it comes from the right authority, but is signed by another one.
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
		{"a forged certificate", func(c *tls.Config) {
			c.GetClientCertificate = nil
			c.Certificates = []tls.Certificate{*selfSigned()}
		}},
		{"the authority's own certificate", func(c *tls.Config) {
			c.GetClientCertificate = nil
			c.Certificates = []tls.Certificate{*ca}
		}},
		{"TLS 1.2", func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS12 }},
		{"an unknown protocol", func(c *tls.Config) { c.NextProtos = []string{"h2"} }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			client := r.ClientConfig("n2", "raft")
			tt.change(client)
			if _, _, serverErr, _ := handshake(t, r.ServerConfig("n1", "raft"), client); serverErr == nil {
				t.Error("accepted")
			}
		})
	}
	if _, err := r.AuthenticatePeer(tls.ConnectionState{}); !errors.Is(err, ErrNoCertificate) {
		t.Errorf("a connection without a certificate: %v", err)
	}
}

// TestNoTLSSessionResumption shows that a handshake is always a whole one, even for a client that
// would like to save it.
func TestNoTLSSessionResumption(t *testing.T) {
	r := mustNewRing(t, GenerateKey())
	client := r.ClientConfig("n2", "raft")
	client.ClientSessionCache = tls.NewLRUClientSessionCache(8)
	client.ServerName = "cluster"
	server := r.ServerConfig("n1", "raft")
	for range 3 {
		_, got, serverErr, clientErr := handshake(t, server, client)
		if serverErr != nil || clientErr != nil || got.DidResume {
			t.Fatalf("resumed %v, %v, %v", got.DidResume, serverErr, clientErr)
		}
	}
}

// TestCertificatesIgnoreClock shows that what a clock says doesn't matter.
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
			t.Fatalf("changed %v, %v", did, err)
		}
		select {
		case <-changed:
		default:
			t.Error("nobody was told of the change")
		}
		if did, err := r.SetKeys(keys...); err != nil || did {
			t.Errorf("the same again: changed %v, %v", did, err)
		}
	}
	works := func(want string) {
		t.Helper()
		at, _, serverErr, clientErr := handshake(t, server, client)
		if serverErr != nil || clientErr != nil {
			t.Fatalf("server %v, client %v", serverErr, clientErr)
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
		t.Errorf("keys %q", a.KeyIDs())
	}
	set(b, old)
	if _, _, serverErr, clientErr := handshake(t, server, client); serverErr == nil && clientErr == nil {
		t.Error("a dropped key is accepted")
	}
	if _, err := a.SetKeys("garbage"); err == nil || a.KeyIDs()[0] != freshName {
		t.Errorf("after a bad change: %v, keys %q", err, a.KeyIDs())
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
		{"without the padding", strings.TrimRight(k1, "=") + "\n", []string{n1}, ""},
		{"a byte order mark", "\xef\xbb\xbf" + k1 + "\n", []string{n1}, ""},
		{"empty", "", nil, "there is no key in"},
		{"only comments", "# " + k1 + "\n", nil, "there is no key in"},
		{"garbage", k1 + "\nhello, world\n", nil, "line 2 of the cluster key file"},
		{"too short", "# key:\nAAAA\n", nil, "line 2 of the cluster key file"},
		{"too long", k1[:40] + k1[:40], nil, "line 1 of the cluster key file"},
		{"two keys on a line", k1 + " " + k2, nil, "line 1 of the cluster key file"},
		{"large", strings.Repeat("#\n", 40<<10), nil, "larger than"},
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
					t.Errorf("the error tells what may be a key: %v", err)
				}
				return
			}
			if err != nil || !slices.Equal(r.KeyIDs(), tt.want) {
				t.Errorf("keys %q, %v; want %q", r.KeyIDs(), err, tt.want)
			}
		})
	}
	if _, err := Load(filepath.Join(t.TempDir(), "none")); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("a missing file: %v", err)
	}
	if _, err := Load(t.TempDir()); err == nil {
		t.Error("a folder is no key file")
	}
	if _, err := New(); err == nil {
		t.Error("a ring without keys")
	}
}

// replaceFile replaces a file at once: whoever reads it meanwhile finds no half of it.
func replaceFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func TestWatch(t *testing.T) {
	k1, k2 := GenerateKey(), GenerateKey()
	path := filepath.Join(t.TempDir(), "cluster.key")
	replaceFile(t, path, k1+"\n")
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		r, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.Watch(ctx, slog.New(slog.NewTextHandler(&log, nil)))
		}()
		changed := r.Changed()
		synctest.Wait() // it has looked
		replaceFile(t, path, "oops\n")
		time.Sleep(5 * keyFilePollInterval)
		synctest.Wait()
		if got := strings.Count(log.String(), "level=ERROR"); got != 1 || !strings.Contains(log.String(), "line 1") {
			t.Errorf("%d complaints about a wrong file:\n%s", got, log.String())
		}
		replaceFile(t, path, k2+"\n"+k1+"\n")
		<-changed
		synctest.Wait()
		if want := mustNewRing(t, k2, k1).KeyIDs(); !slices.Equal(r.KeyIDs(), want) {
			t.Errorf("keys %q, want %q", r.KeyIDs(), want)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * keyFilePollInterval)
		synctest.Wait()
		replaceFile(t, path, "oops\n")
		time.Sleep(2 * keyFilePollInterval)
		cancel()
		<-done
		text := log.String()
		if got := strings.Count(text, "level=ERROR"); got != 3 {
			t.Errorf("%d complaints, want 3:\n%s", got, text)
		}
		if runtime.GOOS != "windows" && !strings.Contains(text, "chmod 600") {
			t.Errorf("no warning about a file that everybody may read:\n%s", text)
		}
		for _, secret := range []string{k1[:10], k2[:10], "oops"} {
			if strings.Contains(text, secret) {
				t.Errorf("the log tells what may be a key:\n%s", text)
			}
		}
	})
}

// TestWatch_withoutFile waits, and changes nothing.
func TestWatch_withoutFile(t *testing.T) {
	r := mustNewRing(t, GenerateKey())
	if changed, err := r.Reload(); changed || err != nil {
		t.Errorf("changed %v, %v", changed, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.Watch(ctx, slog.New(slog.DiscardHandler))
}

// FuzzKeyFile reads any file as a key file.
func FuzzKeyFile(f *testing.F) {
	f.Add([]byte(GenerateKey() + "\n# comment\n" + GenerateKey()))
	f.Add([]byte("\xef\xbb\xbf\n#"))
	f.Add([]byte("AAAA"))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseFile("f", data)
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("%d keys, %v", len(keys), err)
		}
		for _, k := range keys {
			if len(k.gossipKey) != 32 || len(k.caPrivateKey) != ed25519.PrivateKeySize {
				t.Fatalf("key %+v", k)
			}
		}
	})
}
