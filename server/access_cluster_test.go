package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// securedCluster has three nodes that require a token. The token tokenA has every permission.
type securedCluster struct {
	*testCluster
	secretsKey, secretsKeyFile string
}

func newSecuredCluster(t *testing.T, env ...string) *securedCluster {
	t.Helper()
	c := &securedCluster{newTestCluster(t), secret.GenerateKey(), filepath.Join(t.TempDir(), "secrets.key")}
	writeFile(t, c.secretsKeyFile, c.secretsKey)
	config := fmt.Sprintf(`%s={"Token":%q,"SecretsKeyFile":%q}`, configJSONEnv, tokenA, c.secretsKeyFile)
	for _, n := range c.addNodes(3) {
		n.spawn(append([]string{config, joinEnvFor(c.nodes...), bootstrapExpectEnvFor(3)}, env...)...)
		n.client = n.clientIn("")
	}
	waitForNodesReady(t, c.nodes...)
	return c
}

// clientIn returns an administrator's client for a node of a securedCluster.
func (n *testNode) clientIn(namespace string) *client.Client {
	c, err := client.New(client.Config{Addr: n.httpAddr, Token: tokenA, Namespace: namespace})
	mustSucceed(n.t, err)
	return c
}

func (c *securedCluster) leaderAndFollower() (leader, follower *testNode) {
	leader = c.waitForLeader(c.nodes...)
	return leader, c.nodeOtherThan(leader)
}

func (c *securedCluster) nodeOtherThan(excluded ...*testNode) *testNode {
	return c.nodes[slices.IndexFunc(c.nodes, func(n *testNode) bool { return !slices.Contains(excluded, n) })]
}

func TestEnrollmentAndRevocationThroughDifferentNodes(t *testing.T) {
	t.Parallel()
	c, ctx := newSecuredCluster(t, leaseEnv+"=5m"), timeoutContext(t)
	leader, follower := c.leaderAndFollower()
	admin := c.nodeOtherThan(leader, follower).client
	for id, home := range map[string]*testNode{"on-follower": follower, "on-leader": leader} {
		join, err := admin.CreateJoinToken(ctx, api.JoinTokenRequest{Grant: job.AgentGrant{Types: []string{id}}})
		mustSucceed(t, err)
		cfg := agent.Config{Addrs: []string{"http://" + home.httpAddr}, Token: join.Secret, ID: id, KeyFile: filepath.Join(t.TempDir(), "key")}
		_, disconnected, err := tryAgent(t, cfg, id)
		mustSucceed(t, err)
		if j, err := admin.SubmitAndWait(ctx, api.Submission{Type: id}); err != nil || j.State != job.Completed || len(disconnected) > 0 {
			t.Fatalf("%s: got job %+v and error %v, want it to complete on the first connection", id, j, err)
		}

		mustSucceed(t, admin.RevokeEnrollment(ctx, id))
		select {
		case <-disconnected:
		case <-ctx.Done():
			t.Fatalf("%s is still connected after its revocation", id)
		}
		for _, n := range c.nodes {
			_, err := n.client.Queue(ctx, "default", true) // waits until the node has applied the revocation
			mustSucceed(t, err)
			for code, cfg := range map[string]agent.Config{"enrollment_revoked": cfg, "invalid_join_token": {Token: join.Secret, ID: "second-use"}} {
				cfg.Addrs = []string{"http://" + n.httpAddr}
				_, _, err := tryAgent(t, cfg, id)
				if rejected, ok := errors.AsType[*agent.RejectedError](err); !ok || rejected.Code != code {
					t.Errorf("%s: got error %v, want %s", cfg.ID, err, code)
				}
			}
		}
	}
}

// TestSecretsSurviveKeyRotationAndFailover keeps an attempt running on the leader's agent and on a
// follower's agent while the key is rotated and the leader is killed.
func TestSecretsSurviveKeyRotationAndFailover(t *testing.T) {
	t.Parallel()
	c, ctx := newSecuredCluster(t, leaseEnv+"=1m"), timeoutContext(t)
	leader, follower := c.leaderAndFollower()
	admin := follower.client
	mustSucceed(t, admin.SetSecret(ctx, "CANARY", canary))
	submit := func(queue, jobType string) job.ID {
		j, err := admin.Submit(ctx, api.Submission{Type: jobType, Queue: queue, Secrets: []string{"CANARY"}, MaxAttempts: 1})
		mustSucceed(t, err)
		return j.ID
	}
	wantMasked := func(when string, ids ...job.ID) {
		t.Helper()
		for _, id := range ids {
			j, err := admin.Wait(ctx, id)
			mustSucceed(t, err)
			text, _ := json.Marshal(j)
			for line, err := range admin.Logs(ctx, id, client.LogOptions{}) {
				mustSucceed(t, err)
				text = append(text, line.Text...)
			}
			if string(j.Result) != `{"leak":"***"}` || !strings.Contains(string(text), "plain ***") || strings.Contains(string(text), canaryMarker) {
				t.Fatalf("%s: want a masked result and log; got %s", when, text)
			}
		}
	}

	var started, disconnects atomic.Int32
	release := make(chan struct{})
	for id, n := range map[string]*testNode{"a": leader, "b": follower} {
		a, err := agent.New(agent.Config{
			Addrs: []string{"http://" + n.httpAddr}, Token: createAgentCredential(t, n, "enrolled", "default", id), ID: id, Queues: []string{id}, Slots: 2,
			Log: slog.New(slog.DiscardHandler), Hooks: agent.Hooks{Disconnected: func(string, error) { disconnects.Add(1) }},
		})
		mustSucceed(t, err)
		agent.Handle(a, "leak", leakCanary)
		agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[any]) (any, error) {
			started.Add(1)
			select {
			case <-release:
			case <-ctx.Done():
			}
			return leakCanary(ctx, j)
		})
		t.Cleanup(func() { _ = a.Close() })
		go a.Run(ctx)
	}
	held := []job.ID{submit("a", "hold"), submit("b", "hold")}
	c.eventually("both jobs start", func() (bool, string) { return started.Load() == 2, "" })

	oldKey, newKey := c.secretsKey, secret.GenerateKey()
	for step, keys := range []string{oldKey + "\n" + newKey, newKey + "\n" + oldKey, newKey} {
		if keys == newKey {
			if r, err := admin.RotateSecrets(ctx); err != nil || r.Reencrypted != 1 || len(r.Remaining) > 0 {
				t.Fatalf("rotation: %+v, %v", r, err)
			}
		}
		writeFile(t, c.secretsKeyFile, keys)
		for _, n := range c.nodes {
			c.eventually("the node reloads its keys", func() (bool, string) { return strings.Count(n.stderr.String(), "reloaded a changed") > step, "" })
		}
		wantMasked(fmt.Sprint("rotation step ", step+1), submit("a", "leak"), submit("b", "leak"))
	}
	if disconnects.Load() > 0 {
		t.Error("the rotation disconnected an agent")
	}

	leader.Kill()
	close(release)
	wantMasked("across the failover", held...)
	wantMasked("after the failover", submit("a", "leak"), submit("b", "leak"))
	for _, n := range c.nodes {
		n.Kill()
		if wantNoCanaryInDir(t, n.dataDir); strings.Contains(n.stderr.String(), canaryMarker) {
			t.Errorf("a node logged the canary:\n%s", n.stderr)
		}
	}
}
