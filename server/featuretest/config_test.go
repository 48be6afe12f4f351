package featuretest_test

import (
	"cmp"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/featuretest"
)

func TestInvalidConfigIsRejected(t *testing.T) {
	t.Parallel()
	key, dir := tempFile(t, keyring.GenerateKey()), t.TempDir()
	certFile, keyFile := featuretest.WriteCertificate(t, dir, 1, time.Hour)
	for _, tt := range []struct {
		name string
		cfg  server.Config
		want string
	}{
		{"no key", server.Config{BootstrapExpect: 1}, "needs the cluster key"},
		{"missing key file", server.Config{BootstrapExpect: 1, ClusterKeyFile: key + "x"}, "key"},
		{"bootstrap and join", server.Config{BootstrapExpect: 1, Join: []string{"127.0.0.1:7701"}, ClusterKeyFile: key}, "one of the two"},
		{"negative node count", server.Config{BootstrapExpect: -1, ClusterKeyFile: key}, "must not be negative"},
		{"no node to join", server.Config{ClusterKeyFile: key}, "no other node to contact"},
		{"an address without a port", server.Config{Join: []string{"foo"}, ClusterKeyFile: key}, `--join "foo" is not a valid cluster address`},
		{"an address without a host", server.Config{Join: []string{":7701"}, ClusterKeyFile: key}, `--join ":7701" is not a valid cluster address`},
		{"invalid advertised URL", server.Config{BootstrapExpect: 1, ClusterKeyFile: key, HTTPAdvertise: "10.0.0.5:7700"}, "is not a valid URL"},
		{"no TLS key", server.Config{TLSCert: certFile}, "set both"},
		{"no certificate", server.Config{TLSKey: keyFile}, "set both"},
		{"missing file", server.Config{TLSCert: certFile + "x", TLSKey: keyFile}, "cannot use the certificate"},
		{"swapped", server.Config{TLSCert: keyFile, TLSKey: certFile}, "cannot use the certificate"},
		{"http advertised", server.Config{TLSCert: certFile, TLSKey: keyFile, HTTPAdvertise: "http://node:7700", ClusterKeyFile: key, BootstrapExpect: 1}, "advertise https://node:7700"},
		{"a password in the URL", server.Config{HTTPAdvertise: "http://me:pw@node:7700", ClusterKeyFile: key, BootstrapExpect: 1}, "is not a valid URL"},
		{"secrets key with the data", server.Config{Data: dir, SecretsKeyFile: filepath.Join(dir, "key"), CreateSecretsKey: true}, "is in the data directory"},
		{"public profiles", server.Config{PprofAddr: "0.0.0.0:0"}, "--pprof-addr 0.0.0.0:0"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.cfg.Data, tt.cfg.HTTP, tt.cfg.Cluster = cmp.Or(tt.cfg.Data, t.TempDir()), "127.0.0.1:0", "127.0.0.1:0"
			s, err := server.New(tt.cfg)
			if err == nil {
				s.Close()
				t.Fatal("New succeeded, want an error")
			}
			if !strings.Contains(err.Error(), tt.want) {
				t.Errorf("unexpected error %q", err)
			}
		})
	}
}
