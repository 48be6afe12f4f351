package secrets

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/server/internal/reload"
	"github.com/prometheus/client_golang/prometheus"
)

func TestTLSNames(t *testing.T) {
	t.Parallel()
	keyFile := filepath.Join(t.TempDir(), "cluster.key")
	if err := os.WriteFile(keyFile, []byte(keyring.GenerateKey()), 0o600); err != nil {
		t.Fatal(err)
	}
	load := func(auto bool, names ...string) (*Secrets, error) {
		log := slog.New(slog.DiscardHandler)
		return Load(t.Context(), Config{
			TLSAuto: auto, TLSNames: names, ClusterKeyFile: keyFile,
			Reloader: reload.NewRegistry(log), Log: log, Registerer: prometheus.NewRegistry(),
		})
	}

	s, err := load(true, "orrery.jobs.svc", "*.example.com", "2001:db8::1")
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"orrery.jobs.svc", "a.example.com", "2001:db8::1", "localhost"} {
		if err := s.Certificate.current().Leaf.VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"", "https://example.com", "example.com:7700", "a b", "a..b"} {
		if _, err := load(true, name); err == nil || !strings.Contains(err.Error(), "--tls-names contains") {
			t.Errorf("got error %v for %q, want the name to be rejected", err, name)
		}
	}
	if _, err := load(false, "example.com"); err == nil || !strings.Contains(err.Error(), "add --tls-auto") {
		t.Errorf("got error %v, want --tls-auto to be required", err)
	}
}
