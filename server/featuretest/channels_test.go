package featuretest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func TestWebhookKeepsItsIDAcrossFailover(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		const key = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
		verifier, err := standardwebhooks.NewWebhook(key)
		mustSucceed(t, err)
		ids := make(chan string, 100)
		receiver := sim.Host.StartServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if err := verifier.Verify(body, r.Header); err != nil || !strings.Contains(string(body), `"data":{"n":1234567890123456789}`) {
				t.Errorf("got the webhook %s: %v", body, err)
			}
			ids <- r.Header.Get("webhook-id")
			if r.URL.Path == "/hang" {
				<-r.Context().Done()
			}
		}))

		sim.Start(3, withLocalWebhooks, withSecretsKey(tempFile(t, secret.GenerateKey())))
		ctx, leader := t.Context(), sim.Leader()
		other := leader.Others()[0]
		setPath := func(path string) {
			succeeds(other.Client.Channels.Put(ctx, "ops", job.ChannelSpec{Type: job.ChannelWebhook, URL: receiver.URL + path, SigningSecret: "KEY"}))(t)
		}
		succeeds(other.Client.Secrets.Put(ctx, "KEY", key))(t)
		setPath("/hang")
		const step = "{notify: {channel: ops, title: t, data: {n: 1234567890123456789}}, timeout: 5m, retry: {max_attempts: 9, initial: 10ms}}"
		id := startWorkflow(t, other.Client, "steps: ["+step+", "+step+"]")
		first := receive(t, ids)
		setPath("/fixed")
		leader.Crash()
		if again, next := receive(t, ids), receive(t, ids); again != first || next == first {
			t.Errorf("got the IDs %s, %s and %s, want the first step's twice and then another", first, again, next)
		}
		equal(t, succeeds(other.Client.Runs.Wait(ctx, id))(t).State, job.RunCompleted)
	})
}

func TestHeartbeatsNeedAQuorum(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		senders := make(chan string, 1000)
		monitor := sim.Host.StartServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { senders <- r.URL.Path[1:] }))
		sim.Start(3, withLocalWebhooks, func(cfg *server.Config) {
			// The interval is shorter than the time that a leader takes to step down.
			cfg.HeartbeatURLFile, cfg.HeartbeatEvery = tempFile(t, monitor.URL+"/"+cfg.HTTP), 100*time.Millisecond
		})
		discardHeartbeats := func() {
			for settle(); len(senders) > 0; {
				<-senders
			}
		}
		wantHeartbeats := func() *simtest.Node {
			leader := sim.Leader()
			discardHeartbeats()
			for range 2 {
				equal(t, receive(t, senders), leader.Addr())
			}
			return leader
		}
		first := wantHeartbeats()
		first.Crash()
		wantHeartbeats().Others()[0].Crash()
		discardHeartbeats()
		time.Sleep(5 * time.Second)
		if len(senders) > 0 {
			t.Errorf("got %d heartbeats without a quorum", len(senders))
		}
		first.Start()
		wantHeartbeats()
	})
}

func TestChannelRejectsSecretThatIsNoURL(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n, ctx := newCanaryNode(t, sim, tempFile(t, secret.GenerateKey())), t.Context()
		succeeds(n.Secrets.Put(ctx, "CANARY", "chat.example.com/"+canaryMarker))(t)
		for _, channelType := range []string{job.ChannelSlack, job.ChannelTeams, job.ChannelWebhook} {
			_, err := n.Channels.Put(ctx, "ops", job.ChannelSpec{Type: channelType, URLSecret: "CANARY"})
			if err == nil || !strings.Contains(err.Error(), "secret CANARY must be an https://") || containsCanary([]byte(err.Error())) {
				t.Errorf("%s: got the error %v", channelType, err)
			}
		}
	})
}

func TestChannelsProtectSecrets(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n, ctx := newCanaryNode(t, sim, tempFile(t, secret.GenerateKey())), t.Context()
		receiver := sim.Host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), "accept") {
				w.WriteHeader(http.StatusGone)
			}
			fmt.Fprint(w, "archived ", r.URL)
		}))
		succeeds(n.Secrets.Put(ctx, "CANARY", receiver.URL+"/services/"+canaryMarker))(t)
		succeeds(n.Channels.Put(ctx, "ops", job.ChannelSpec{Type: job.ChannelSlack, URLSecret: "CANARY"}))(t)
		if _, err := n.Channels.Put(ctx, "typo", job.ChannelSpec{Type: job.ChannelSlack, URLSecret: canaryMarker}); err == nil || containsCanary([]byte(err.Error())) {
			t.Errorf("using a value as the name of a secret: %v", err)
		}
		result, err := n.Channels.Test(ctx, "ops")
		mustSucceed(t, err)
		if data, _ := json.Marshal(result); result.Delivered || !strings.Contains(result.Error, "410 Gone: archived") || containsCanary(data) {
			t.Errorf("got the test result %s", data)
		}
		for _, c := range []struct{ granted, message, want string }{
			{"CANARY", "channel: ops, title: accept", `"id":"msg_`},
			{"CANARY", "channel: ops, title: t", "410 Gone"},
			{"CANARY", "channel: missing, title: t", "channel_not_found"},
			{"OTHER", `channel: "${{ run.id > 0 ? 'ops' : '' }}", title: accept`, "may not use the step's secrets"},
		} {
			_, err := n.Identities.Put(ctx, "ci", api.IdentityRequest{Roles: []job.RoleBinding{
				{Role: "submitter", Namespace: "default", Types: []string{"http"}, Workflows: []string{"w"}, Secrets: []string{c.granted}},
			}})
			mustSucceed(t, err)
			id := startWorkflow(t, n.Client, "run_as: ci\nsteps: [{notify: {"+c.message+"}}]")
			_, err = n.Runs.Wait(ctx, id)
			mustSucceed(t, err)
			n.wantResponse("/v1/runs/"+id.String(), c.want)
		}
		for jobType, want := range map[string]string{"http": "lists the secret", "mail": "a notify step needs"} {
			_, err := n.Identities.Put(ctx, "ci", api.IdentityRequest{Roles: []job.RoleBinding{{Role: "submitter", Namespace: "default", Types: []string{jobType}, Workflows: []string{"w"}}}})
			mustSucceed(t, err)
			_, err = n.Workflows.Put(ctx, "w", []byte("{workflow: w, run_as: ci, steps: [{notify: {channel: ops, title: t}}]}"), client.Precondition{})
			if problem, _ := json.Marshal(err); !strings.Contains(fmt.Sprint(err, string(problem)), want) {
				t.Errorf("saving with the type %s: got %v, want %q", jobType, err, want)
			}
		}
		for _, action := range []string{"putChannel", "testChannel", "useSecrets"} {
			n.wantResponse("/v1/audit", action)
		}
		n.wantResponse("/v1/channels", `"url_secret":"CANARY"`)
		n.stopAndCheckFiles()
	})
}
