package install

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/jsonsyntax"
)

// The names of the files that the operator keeps.
const (
	SetupFile = "setup.json"
	TokenFile = "admin.token"
	CAFile    = "ca.pem"
)

const (
	httpPort    = "7700"
	clusterPort = "7701"
)

// Setup holds everything that the nodes of a cluster share. It contains secrets.
type Setup struct {
	// Nodes are the IP addresses or DNS names of the initial nodes.
	Nodes        []string `json:"nodes"`
	ClusterKey   string   `json:"cluster_key"`
	SecretsKey   string   `json:"secrets_key"`
	AdminToken   string   `json:"admin_token"`
	HeartbeatURL string   `json:"heartbeat_url,omitempty"`
}

// NewSetup generates the keys for a cluster. The heartbeat URL is optional.
func NewSetup(nodes []string, heartbeatURL string) (*Setup, error) {
	s := &Setup{
		Nodes:        nodes,
		ClusterKey:   keyring.GenerateKey(),
		SecretsKey:   secret.GenerateKey(),
		AdminToken:   rand.Text(),
		HeartbeatURL: heartbeatURL,
	}
	return s, s.validate()
}

// ParseSetup decodes and validates a setup file.
func ParseSetup(data []byte) (*Setup, error) {
	if err := jsonsyntax.Check(data); err != nil {
		return nil, err
	}

	var s Setup
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&s); err != nil {
		return nil, err
	}
	return &s, s.validate()
}

func (s *Setup) validate() error {
	if n := len(s.Nodes); n%2 == 0 || n > 7 {
		return fmt.Errorf("%d nodes are listed; list 1, 3, 5 or 7 (three nodes tolerate one failure, and five tolerate two)", n)
	}
	for i, host := range s.Nodes {
		if err := checkHost(host); err != nil {
			return err
		}
		if containsHost(s.Nodes[:i], host) {
			return fmt.Errorf("node %s is listed twice", host)
		}
	}

	if s.HeartbeatURL != "" {
		u, err := url.Parse(s.HeartbeatURL)
		isHTTP := err == nil && u.Host != "" && (u.Scheme == "https" || u.Scheme == "http")
		if !isHTTP {
			return errors.New("the heartbeat URL must be a single https:// or http:// URL")
		}
	}

	if s.SecretsKey == "" || s.AdminToken == "" {
		return errors.New("secrets_key and admin_token are required")
	}
	_, err := keyring.New(s.ClusterKey)
	return err
}

// containsHost reports whether hosts contains host, in any of its spellings.
func containsHost(hosts []string, host string) bool {
	ip := net.ParseIP(host)
	return slices.ContainsFunc(hosts, func(h string) bool {
		return strings.EqualFold(h, host) || ip != nil && ip.Equal(net.ParseIP(h))
	})
}

// dnsName requires a letter in the last label, so that a mistyped IP address does not match.
var dnsName = regexp.MustCompile(`^(\w[\w-]*\.)*(\w[\w-]*)?[A-Za-z][\w-]*$`)

func checkHost(host string) error {
	ip, err := netip.ParseAddr(host)
	isUsableIP := err == nil && !ip.IsUnspecified() && ip.Zone() == ""
	if isUsableIP || dnsName.MatchString(host) {
		return nil
	}
	if strings.HasPrefix(host, "[") {
		return fmt.Errorf("invalid node address %q; write an IPv6 address without brackets or a port, such as fd00::1", host)
	}
	return fmt.Errorf("invalid node address %q; use the machine's IP address or DNS name, without a scheme or port", host)
}

// URLs returns the addresses of the initial nodes' HTTP APIs.
func (s *Setup) URLs() []string {
	return sliceutil.Map(s.Nodes, nodeURL)
}

func nodeURL(host string) string { return "https://" + net.JoinHostPort(host, httpPort) }

// OperatorFiles returns the setup file, followed by the files that a client needs.
func (s *Setup) OperatorFiles() ([]File, error) {
	ring, err := keyring.New(s.ClusterKey)
	if err != nil {
		return nil, err
	}

	text, err := json.MarshalIndent(s, "", "  ")
	caPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ring.HTTPSCAs()[0]})
	return []File{
		{Name: SetupFile, Text: string(text) + "\n"},
		{Name: TokenFile, Text: s.AdminToken + "\n"},
		{Name: CAFile, Text: string(caPEM), Public: true},
	}, err
}
