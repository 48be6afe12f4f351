package secrets

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/server/internal/configerr"
)

// renewBefore is how long before its expiry an automatic certificate is replaced.
const renewBefore = 180 * 24 * time.Hour

// dnsName matches a host name with an optional leading wildcard.
var dnsName = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*$`)

// loadAutoTLS issues the API's certificate from the cluster key.
func (s *Secrets) loadAutoTLS(ctx context.Context) error {
	cfg := &s.cfg
	switch {
	case cfg.TLSCert != "" || cfg.TLSKey != "":
		return configerr.Errorf("--tls-auto cannot be combined with --tls-cert or --tls-key; use one or the other")
	case cfg.ClusterKeyFile == "":
		return configerr.Errorf("--tls-auto issues the certificate from the cluster key; set --cluster-key-file FILE, " +
			"and if no node has a key yet, create it with `orrery cluster key --out FILE`")
	}
	for _, name := range cfg.TLSNames {
		if net.ParseIP(name) == nil && !dnsName.MatchString(name) {
			return configerr.Errorf("--tls-names contains %q; use a host name or IP address without a scheme or port, such as orrery.example.com", name)
		}
	}

	ring, err := keyring.Load(cfg.ClusterKeyFile)
	if err != nil {
		return err
	}
	hosts := append(certificateHosts(cfg.Addresses), cfg.TLSNames...)
	cert := NewCertificate("", "", cfg.Registerer)
	cert.issue = func() (*tls.Certificate, error) { return ring.IssueHTTPSCert(hosts, time.Now()) }
	if err := cert.reissue(); err != nil {
		return err
	}

	s.Certificate = cert
	s.ClusterCAs = ring.HTTPSCAs
	s.ClusterCAIDs = ring.KeyIDs

	s.warnIfWorldAccessible(ctx, "the cluster key file", cfg.ClusterKeyFile)
	cfg.Log.InfoContext(ctx, "the API is using HTTPS with a certificate from the cluster's CA; `orrery cluster ca` prints the CA's certificate",
		obs.Path(cfg.ClusterKeyFile))
	cfg.Reloader.Add("HTTPS CA", func() (bool, error) {
		changed, err := ring.Reload()
		if changed {
			err = cert.reissue()
		}
		return changed, err
	}, cfg.ClusterKeyFile)
	return nil
}

func (c *Certificate) reissue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	pair, err := c.issue()
	if err != nil {
		c.reloadFailures.Inc()
		return err
	}
	c.keyPair.Store(pair)
	return nil
}

// current returns the certificate, after renewing it if it is automatic and either close to its
// expiry or issued while the clock was ahead.
func (c *Certificate) current() *tls.Certificate {
	leaf := c.keyPair.Load().Leaf
	needsRenewal := c.issue != nil && (time.Until(leaf.NotAfter) < renewBefore || time.Now().Before(leaf.NotBefore))
	if needsRenewal {
		_ = c.reissue() // a failure is counted, and the previous certificate stays in use
	}
	return c.keyPair.Load()
}

// certificateHosts returns the hosts in the given addresses and URLs, and this machine's host name and
// IP addresses.
func certificateHosts(addresses []string) []string {
	name, _ := os.Hostname()
	hosts := []string{"localhost", "127.0.0.1", "::1", name}
	for _, addr := range addresses {
		if !strings.Contains(addr, "://") {
			addr = "https://" + addr
		}
		if u, err := url.Parse(addr); err == nil {
			hosts = append(hosts, u.Hostname())
		}
	}

	local, _ := net.InterfaceAddrs()
	for _, addr := range local {
		if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			hosts = append(hosts, network.IP.String())
		}
	}

	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool {
		isASCII := !strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII })
		return host == "" || net.ParseIP(host).IsUnspecified() || !isASCII
	})
}
