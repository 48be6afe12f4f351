package server

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/trust"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// tryAgent runs an agent that handles the given job types until the test ends. It returns the error
// that rejected the agent, or a channel that receives a value when the agent is disconnected.
func tryAgent(t *testing.T, cfg agent.Config, types ...string) (*agent.Agent, <-chan struct{}, error) {
	t.Helper()
	connected, disconnected := make(chan struct{}, 1), make(chan struct{}, 1)
	cfg.Log = slog.New(slog.DiscardHandler)
	cfg.Hooks = agent.Hooks{Connected: func(string) { chanutil.Notify(connected) }, Disconnected: func(string, error) { chanutil.Notify(disconnected) }}
	a, err := agent.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range types {
		agent.Handle(a, name, func(context.Context, *agent.Job[any]) (any, error) { return 1, nil })
	}
	t.Cleanup(func() { _ = a.Close() })
	ended := make(chan error, 1)
	go func() { ended <- a.Run(t.Context()) }()
	select {
	case <-connected:
	case err = <-ended:
	case <-time.After(testTimeout):
		t.Fatal("the agent was neither accepted nor rejected")
	}
	return a, disconnected, err
}

func TestAgentEnrollsOverAutomaticTLS(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const root = "0123456789abcdef0123456789abcdef"
	ctx, dir := t.Context(), t.TempDir()
	clusterKey, keyFile := filepath.Join(dir, "cluster.key"), filepath.Join(dir, "agent.key")
	check(os.WriteFile(clusterKey, []byte(keyring.GenerateKey()), 0o600))
	s := startNode(t, Config{Token: root, TLSAuto: true, ClusterKeyFile: clusterKey})
	addrs, caFile := []string{s.URL()}, filepath.Join(dir, "ca.pem")
	pinned, err := client.New(client.Config{Addrs: addrs, HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: trust.ClusterTLS(trust.Fingerprint(s.secrets.ClusterCAs()[0]))}}})
	check(err)
	cas, err := pinned.CertificateAuthorities(ctx)
	check(err)
	check(os.WriteFile(caFile, []byte(cas.Certificates[0]), 0o600))
	c, err := client.New(client.Config{Addrs: addrs, Token: root, CAFile: caFile})
	check(err)

	join, err := c.CreateJoinToken(ctx, api.JoinTokenRequest{MaxUses: 9, Grant: job.AgentGrant{
		Labels: job.LabelsOf(map[string]string{"env": "test"}), Group: "web", Queues: []string{"default"}, Types: []string{"work"},
	}})
	check(err)
	enrolled, disconnected, err := tryAgent(t, agent.Config{Addrs: addrs, Token: join.Secret, ID: "w", Name: "db", KeyFile: keyFile}, "work", "echo")
	check(err)
	row, err := c.Agent(ctx, "w")
	check(err)
	if env, _ := row.Labels.Get("env"); env != "test" || row.Group != "web" || row.Name != "w" || len(row.Capabilities) != 1 || row.Identity != "agent:default/w" {
		t.Errorf("got agent %+v, want it to match the grant", row.Agent)
	}
	key, _, err := enrolled.Credentials(ctx)
	check(err)
	if info, err := os.Stat(keyFile); err != nil || info.Mode().Perm() != 0o600 || !strings.HasPrefix(key, "orr_agent_") {
		t.Errorf("got key file %v (%v), want a private file with the agent's own key", info, err)
	}

	_, err = c.SetIdentity(ctx, "fleet", api.IdentityRequest{Roles: []job.RoleBinding{{Role: "agent", Namespace: "default"}}})
	check(err)
	fleet, err := c.CreateToken(ctx, api.TokenRequest{Identity: "fleet"})
	check(err)
	_, _, err = tryAgent(t, agent.Config{Addrs: addrs, Token: root, CAFile: caFile, ID: "plain"}, "work")
	check(err)
	wantRejected := func(name, code, jobType string, cfg agent.Config) {
		t.Helper()
		cfg.Addrs, cfg.CAFile = addrs, caFile
		_, _, err := tryAgent(t, cfg, jobType)
		if rejected, ok := errors.AsType[*agent.RejectedError](err); !ok || rejected.Code != code {
			t.Errorf("%s: got error %v, want %s", name, err, code)
		}
	}
	wantRejected("label", "permission_denied", "work", agent.Config{Token: key, ID: "w", Labels: map[string]string{"env": "prod"}})
	wantRejected("group", "permission_denied", "work", agent.Config{Token: key, ID: "w", Group: "db"})
	wantRejected("queue", "permission_denied", "work", agent.Config{Token: key, ID: "w", Queues: []string{"default", "pay"}})
	wantRejected("type", "permission_denied", "pay", agent.Config{Token: key, ID: "w"})
	wantRejected("label with an API token", "permission_denied", "work", agent.Config{Token: fleet.Secret, ID: "f", Labels: map[string]string{"env": "prod"}})
	wantRejected("group with an API token", "permission_denied", "work", agent.Config{Token: fleet.Secret, ID: "f", Group: "db"})
	wantRejected("unused ID", "permission_denied", "work", agent.Config{Token: key, ID: "x"})
	wantRejected("enrolled ID", "agent_id_taken", "work", agent.Config{Token: root, ID: "w"})
	wantRejected("connected ID", "agent_id_taken", "work", agent.Config{Token: fleet.Secret, ID: "plain"})

	_, _, err = tryAgent(t, agent.Config{Addrs: []string{strings.Replace(addrs[0], "https", "http", 1)}, Token: join.Secret}, "work")
	if err == nil || !strings.Contains(err.Error(), "pins the cluster's CA") {
		t.Errorf("got %v for a pinned join token over plain HTTP, want a refusal", err)
	}

	denials := 0
	for _, err := range c.AuditEntries(ctx, client.AuditOptions{Identity: "fleet", Result: job.AuditDenied}) {
		check(err)
		denials++
	}
	if denials != 3 {
		t.Errorf("the audit log has %d denied claims of fleet, want 3", denials)
	}

	check(c.RevokeEnrollment(ctx, "w"))
	select {
	case <-disconnected:
	case <-time.After(testTimeout):
		t.Fatal("the revoked agent is still connected")
	}
	wantRejected("revoked", "enrollment_revoked", "work", agent.Config{Token: join.Secret, ID: "w", KeyFile: keyFile})
}
