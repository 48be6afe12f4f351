package secrets

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/auth/tokenset"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/server/internal/configerr"
	"github.com/orrery-io/orrery/server/internal/reload"
	"github.com/prometheus/client_golang/prometheus"
)

// Config specifies the secrets to load. Token, TokenFile, TLSCert, TLSKey and the fields of the secrets
// key are documented in server.Config.
type Config struct {
	Token, TokenFile string
	TLSCert, TLSKey  string
	SecretsKeyFile   string
	CreateSecretsKey bool
	DataDir          string
	TLSAuto          bool
	TLSNames         []string
	ClusterKeyFile   string
	Addresses        []string // the addresses and URLs that an automatic certificate must cover
	Reloader         *reload.Registry
	Log              *slog.Logger
	Registerer       prometheus.Registerer
}

// Secrets holds the credentials of the HTTP API. They are reloaded when their files change.
type Secrets struct {
	// Keys is nil if the node has no secrets key file.
	Keys *secret.Keyring
	// Tokens is nil if the API requires no token.
	Tokens *tokenset.Set
	// Certificate is nil if the API uses plain HTTP.
	Certificate *Certificate
	// ClusterCAs returns the CA certificates of automatic TLS. It is nil unless TLSAuto is set.
	ClusterCAs func() [][]byte
	// ClusterCAIDs returns the key ID of each of ClusterCAs. It is nil unless TLSAuto is set.
	ClusterCAIDs func() []string

	cfg Config
}

// Load reads the secrets. Its errors are written for the operator.
func Load(ctx context.Context, cfg Config) (*Secrets, error) {
	s := &Secrets{cfg: cfg}
	if err := s.loadKeys(ctx); err != nil {
		return nil, err
	}
	if err := s.loadTokens(ctx); err != nil {
		return nil, err
	}
	if err := s.loadCertificate(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// loadTokens reads the tokens, and registers their file for reloading.
func (s *Secrets) loadTokens(ctx context.Context) (err error) {
	cfg := &s.cfg
	switch {
	case cfg.TokenFile != "":
		s.Tokens, err = tokenset.Load(cfg.TokenFile)
		if err != nil {
			return err
		}
		s.warnIfWorldAccessible(ctx, "the token file", cfg.TokenFile)
		cfg.Reloader.Add("token file", s.reloadTokens, cfg.TokenFile)
	case cfg.Token != "":
		s.Tokens = tokenset.New(token.Token{Name: "default", Secret: cfg.Token})
	}
	return nil
}

// loadCertificate reads or issues the certificate, if there is one, and registers its files for reloading.
func (s *Secrets) loadCertificate(ctx context.Context) error {
	cfg := &s.cfg
	switch {
	case len(cfg.TLSNames) > 0 && !cfg.TLSAuto:
		return configerr.Errorf("--tls-names applies only to automatic certificates; add --tls-auto or remove --tls-names")
	case cfg.TLSAuto:
		return s.loadAutoTLS(ctx)
	case cfg.TLSCert == "" && cfg.TLSKey == "":
		return nil
	case cfg.TLSCert == "" || cfg.TLSKey == "":
		return configerr.Errorf("TLS needs a certificate and its key; set both --tls-cert FILE and --tls-key FILE")
	}

	cert := NewCertificate(cfg.TLSCert, cfg.TLSKey, cfg.Registerer)
	if _, err := cert.reload(); err != nil {
		return err
	}
	s.Certificate = cert
	s.warnIfWorldAccessible(ctx, "the TLS key", cfg.TLSKey)

	leaf := cert.keyPair.Load().Leaf
	s.cfg.Log.InfoContext(ctx, "the API is using HTTPS",
		obs.Path(cfg.TLSCert), obs.CertificatePin(trust.PublicKeyPin(leaf)), obs.CertificateExpiry(leaf.NotAfter))
	if err := validateCertificate(leaf, time.Now()); err != nil {
		// Log the invalid certificate but start anyway, because the cluster still needs this node.
		s.cfg.Log.ErrorContext(ctx, "clients will reject the TLS certificate", obs.Path(cfg.TLSCert), obs.Err(err))
	}

	cfg.Reloader.Add("TLS certificate", cert.reload, cfg.TLSCert, cfg.TLSKey)
	return nil
}

// reloadTokens reads the token file again, and logs the token names if they have changed.
func (s *Secrets) reloadTokens() (changed bool, err error) {
	changed, err = s.Tokens.Reload()
	if changed {
		s.cfg.Log.Info("tokens changed", obs.TokenNames(s.Tokens.Names()))
		s.warnIfWorldAccessible(context.Background(), "the token file", s.cfg.TokenFile)
	}
	return changed, err
}

func (s *Secrets) warnIfWorldAccessible(ctx context.Context, description, path string) {
	if token.IsWorldAccessible(path) {
		s.cfg.Log.WarnContext(ctx, "every user on this machine can read or write "+description+"; restrict access with chmod 600", obs.Path(path)) //nolint:sloglint // the message is constant for each kind of file
	}
}
