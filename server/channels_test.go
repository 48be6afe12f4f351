package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/sdk/go/client"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func applyAndStartWorkflow(ctx context.Context, t *testing.T, c *client.Client, body string) job.ID {
	t.Helper()
	_, err := c.PutWorkflow(ctx, "w", []byte("workflow: w\n"+body), client.Precondition{})
	mustSucceed(t, err)
	run, err := c.StartRun(ctx, "w", nil, client.RunOptions{})
	mustSucceed(t, err)
	return run.ID
}

// This test covers two features, because starting and breaking a cluster is slow.
func TestWebhookAndHeartbeatSurviveFailover(t *testing.T) {
	t.Parallel()
	const key = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	verifier, err := standardwebhooks.NewWebhook(key)
	mustSucceed(t, err)
	var heartbeats [3]atomic.Int64
	ids := make(chan string, 100)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if node, ok := strings.CutPrefix(r.URL.Path, "/heartbeat/"); ok {
			heartbeats[node[0]-'0'].Add(1)
			return
		}
		body, _ := io.ReadAll(r.Body)
		if err := verifier.Verify(body, r.Header); err != nil || !strings.Contains(string(body), `"data":{"n":1234567890123456789}`) {
			t.Errorf("got the webhook %s: %v", body, err)
		}
		ids <- r.Header.Get("webhook-id")
		if r.URL.Path == "/hang" {
			<-r.Context().Done()
		}
	}))
	t.Cleanup(receiver.Close)

	c, ctx, dir := &securedCluster{testCluster: newTestCluster(t)}, timeoutContext(t), t.TempDir()
	writeFile(t, filepath.Join(dir, "key"), secret.GenerateKey())
	env, sent := map[*testNode][]string{}, map[*testNode]*atomic.Int64{}
	for i, n := range c.addNodes(3) {
		urlFile := filepath.Join(dir, fmt.Sprint(i))
		writeFile(t, urlFile, fmt.Sprint(receiver.URL, "/heartbeat/", i))
		config := fmt.Sprintf(`%s={"SecretsKeyFile":%q,"HeartbeatURLFile":%q,"HeartbeatEvery":20000000,"NotifyAllow":["127.0.0.1"]}`, configJSONEnv, filepath.Join(dir, "key"), urlFile)
		env[n], sent[n] = []string{config, joinEnvFor(c.nodes...), bootstrapExpectEnvFor(3)}, &heartbeats[i]
		n.spawn(env[n]...)
	}
	waitForNodesReady(t, c.nodes...)
	waitForHeartbeats := func(nodes ...*testNode) (leader *testNode) {
		for _, n := range nodes {
			sent[n].Store(0)
		}
		c.eventually("the leader sends heartbeats", func() (bool, string) {
			for _, leader = range nodes {
				if sent[leader].Load() >= 2 {
					return true, ""
				}
			}
			return false, "no node has sent two heartbeats"
		})
		return leader
	}
	first := waitForHeartbeats(c.waitForLeader(c.nodes...))
	other := c.nodeOtherThan(first)
	setPath := func(path string) {
		mustSucceed(t, other.client.SetChannel(ctx, "ops", job.ChannelSpec{Type: job.ChannelWebhook, URL: receiver.URL + path, SigningSecret: "KEY"}))
	}
	mustSucceed(t, other.client.SetSecret(ctx, "KEY", key))
	setPath("/hang")
	const step = "{notify: {channel: ops, title: t, data: {n: 1234567890123456789}}, timeout: 5m, retry: {max_attempts: 9, initial: 10ms}}"
	id := applyAndStartWorkflow(ctx, t, other.client, "steps: ["+step+", "+step+"]")
	c.eventually("the first attempt arrives", func() (bool, string) { return len(ids) > 0, "" })
	setPath("/fixed")
	first.Kill()
	second := waitForHeartbeats(other, c.nodeOtherThan(first, other))
	_, err = second.client.WaitRun(ctx, id)
	mustSucceed(t, err)
	var got []string
	for len(ids) > 0 {
		got = append(got, <-ids)
	}
	if len(got) < 3 || got[0] != got[1] || got[0] == got[len(got)-1] {
		t.Errorf("got the IDs %v, want the first step's twice and then another", got)
	}

	c.nodeOtherThan(first, second).Kill()
	before := sent[second].Load()
	c.eventually("the leader steps down", func() (bool, string) {
		info, err := fetchClusterInfoOnce(t, second)
		return err == nil && info.Leader == "", fmt.Sprint(err)
	})
	if n := sent[second].Load() - before; n > 1 { // one may have been in flight
		t.Errorf("got %d heartbeats without a quorum", n)
	}
	first.spawn(env[first]...)
	waitForHeartbeats(first, second)
}

func TestChannelsProtectSecrets(t *testing.T) {
	t.Parallel()
	keyFile := filepath.Join(t.TempDir(), "key")
	writeFile(t, keyFile, secret.GenerateKey())
	n, ctx := newCanaryNode(t, keyFile), timeoutContext(t)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), "accept") {
			w.WriteHeader(http.StatusGone)
		}
		fmt.Fprint(w, "archived ", r.URL)
	}))
	defer receiver.Close()
	n.must(n.SetSecret(ctx, "CANARY", receiver.URL+"/services/"+canaryMarker))
	n.must(n.SetChannel(ctx, "ops", job.ChannelSpec{Type: job.ChannelSlack, URLSecret: "CANARY"}))
	if err := n.SetChannel(ctx, "typo", job.ChannelSpec{Type: job.ChannelSlack, URLSecret: canaryMarker}); err == nil || containsCanary([]byte(err.Error())) {
		t.Errorf("using a value as the name of a secret: %v", err)
	}
	result, err := n.TestChannel(ctx, "ops")
	n.must(err)
	if data, _ := json.Marshal(result); result.Delivered || !strings.Contains(result.Error, "410 Gone: archived") || containsCanary(data) {
		t.Errorf("got the test result %s", data)
	}
	for _, c := range []struct{ granted, message, want string }{
		{"CANARY", "channel: ops, title: accept", `"id":"msg_`},
		{"CANARY", "channel: ops, title: t", "410 Gone"},
		{"CANARY", "channel: missing, title: t", "channel_not_found"},
		{"OTHER", `channel: "${{ run.id > 0 ? 'ops' : '' }}", title: accept`, "may not use the step's secrets"},
	} {
		_, err := n.SetIdentity(ctx, "ci", api.IdentityRequest{Roles: []job.RoleBinding{
			{Role: "submitter", Namespace: "default", Types: []string{"http"}, Workflows: []string{"w"}, Secrets: []string{c.granted}},
		}})
		n.must(err)
		id := applyAndStartWorkflow(ctx, t, n.Client, "run_as: ci\nsteps: [{notify: {"+c.message+"}}]")
		_, err = n.WaitRun(ctx, id)
		n.must(err)
		n.wantResponse("/v1/runs/"+id.String(), c.want)
	}
	for jobType, want := range map[string]string{"http": "lists the secret", "mail": "a notify step needs"} {
		_, err := n.SetIdentity(ctx, "ci", api.IdentityRequest{Roles: []job.RoleBinding{{Role: "submitter", Namespace: "default", Types: []string{jobType}, Workflows: []string{"w"}}}})
		n.must(err)
		_, err = n.PutWorkflow(ctx, "w", []byte("{workflow: w, run_as: ci, steps: [{notify: {channel: ops, title: t}}]}"), client.Precondition{})
		if problem, _ := json.Marshal(err); !strings.Contains(fmt.Sprint(err, string(problem)), want) {
			t.Errorf("saving with the type %s: got %v, want %q", jobType, err, want)
		}
	}
	for _, action := range []string{"putChannel", "testChannel", "useSecrets"} {
		n.wantResponse("/v1/audit", action)
	}
	n.wantResponse("/v1/channels", `"url_secret":"CANARY"`)
	n.stop()
	n.wantNoCanaryInFiles()
}
