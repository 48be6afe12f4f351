//go:build linux

package chaos

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// rootToken is the token in the nodes' token file. The setup, the faults and the checkers use it, but
// the workloads and agents do not.
const rootToken = "a-word-for-the-chaos-suite"

// clusterKey is the nodes' cluster key, from which they derive their HTTPS CA.
var clusterKey = keyring.GenerateKey()

// credentials holds the tokens that the cluster issued. They are set before any workload or agent
// starts.
var credentials struct {
	submitter, operator, approver, viewer, misbehavingAgent, joinToken string
}

// issueCredentials creates the identities of the workloads and the agents' join token.
func (ha *harness) issueCredentials(ctx context.Context) error {
	c := newClient(client.Config{Addr: ha.nodes[0].httpAddr})
	for secret, role := range map[*string]job.RoleBinding{
		&credentials.submitter:        {Role: "submitter", Types: []string{"work", "exec", callJobType, outputJobType, valuesJobType, uniqueJobType}},
		&credentials.operator:         {Role: "operator"},
		&credentials.approver:         {Role: "approver", Workflows: []string{"flow-approval"}},
		&credentials.viewer:           {Role: "viewer", Namespace: "*"},
		&credentials.misbehavingAgent: {Role: "agent", Types: []string{"work"}},
	} {
		role.Namespace = cmp.Or(role.Namespace, job.DefaultNamespace)
		if _, err := c.Identities.Put(ctx, role.Role, api.IdentityRequest{Roles: []job.RoleBinding{role}}); err != nil {
			return fmt.Errorf("create the identity %s: %w", role.Role, err)
		}
		created, err := c.Tokens.Create(ctx, api.TokenRequest{Identity: role.Role})
		if err != nil {
			return fmt.Errorf("create a token for %s: %w", role.Role, err)
		}
		*secret = created.Secret
	}
	join, err := c.JoinTokens.Create(ctx, api.JoinTokenRequest{MaxUses: 10_000, ExpiresIn: job.DurationOf(24 * time.Hour), Grant: job.AgentGrant{Types: []string{
		"work", "exec", "misbehave", sagaJobType, "undo", callJobType, outputJobType, valuesJobType, tickJobType, noopJobType, workflowJobType, callbackJobType, concurrencyLimitedType, rateLimitedType, orderedJobType,
	}}})
	if err != nil {
		return fmt.Errorf("create a join token: %w", err)
	}
	credentials.joinToken = join.Secret
	return nil
}

// waitForEnrollment waits until every agent has connected with its own key.
func (ha *harness) waitForEnrollment(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c := newClient(client.Config{Addr: ha.nodes[0].httpAddr})
	for _, p := range ha.agents {
		for {
			if a, err := c.Agents.Get(ctx, p.config.ID); err == nil && a.Identity == "agent:default/"+p.config.ID {
				break
			}
			if !ctxutil.Sleep(ctx, 50*time.Millisecond) {
				return fmt.Errorf("%s did not enroll; its log ends with: %s", p.config.ID, lastLines(p.logFile, 5))
			}
		}
	}
	return nil
}

var clusterCA = sync.OnceValue(func() *x509.CertPool {
	ring, err := keyring.New(clusterKey)
	if err != nil {
		panic(err)
	}
	ca, err := x509.ParseCertificate(ring.HTTPSCAs()[0])
	if err != nil {
		panic(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(ca)
	return pool
})

// newTLSConfig trusts the nodes at any address, including that of a proxy.
func newTLSConfig() *tls.Config { return &tls.Config{RootCAs: clusterCA(), ServerName: "localhost"} }

// newHTTPClient returns a client that trusts the cluster's CA and records denied requests.
func newHTTPClient(t *http.Transport) *http.Client {
	t.TLSClientConfig, t.TLSHandshakeTimeout = newTLSConfig(), 10*time.Second
	t.DialContext = (&net.Dialer{Timeout: 2 * time.Second}).DialContext
	return &http.Client{Transport: denialRecorder{t}}
}

// deniedRequests is the set of requests that returned 401 or 403. The workloads tolerate errors, so a
// lost token or role would otherwise go unnoticed.
var deniedRequests sync.Map

type denialRecorder struct{ *http.Transport }

func (d denialRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := d.Transport.RoundTrip(r)
	if err == nil && (resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden) {
		deniedRequests.Store(fmt.Sprintf("%s %s: %s", r.Method, r.URL, resp.Status), nil)
	}
	return resp, err
}

// newClient returns a client that uses HTTPS. Its default token is rootToken. It panics if cfg is
// invalid, which is a bug in the suite.
func newClient(cfg client.Config) *client.Client {
	if cfg.Token == "" {
		cfg.Token = rootToken
	}
	if cfg.Addr != "" && !strings.HasPrefix(cfg.Addr, "https://") {
		cfg.Addr = "https://" + cfg.Addr
	}
	if cfg.HTTP == nil {
		cfg.HTTP = newHTTPClient(&http.Transport{ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second})
	}
	cfg.EnqueueTimeout = cmp.Or(cfg.EnqueueTimeout, cfg.Timeout, 30*time.Second)
	cfg.IgnoreEnvironment = true
	c, err := client.New(cfg)
	if err != nil {
		panic(err)
	}
	return c
}

// agentCredentials returns the environment variables with which an agent can connect and submit jobs.
func (ha *harness) agentCredentials(ctx context.Context, c *client.Client) ([]string, error) {
	roles := []job.RoleBinding{{Role: "agent", Namespace: job.DefaultNamespace}, {Role: "submitter", Namespace: job.DefaultNamespace}}
	if _, err := c.Identities.Put(ctx, "handlers", api.IdentityRequest{Roles: roles}); err != nil {
		return nil, err
	}
	token, err := c.Tokens.Create(ctx, api.TokenRequest{Identity: "handlers"})
	if err != nil {
		return nil, err
	}
	ring, err := keyring.New(clusterKey)
	if err != nil {
		return nil, err
	}
	caFile := filepath.Join(ha.workDir, "ca.pem")
	err = os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ring.HTTPSCAs()[0]}), 0o600)
	return []string{"ORRERY_TOKEN=" + token.Secret, "ORRERY_CA_FILE=" + caFile}, err
}
