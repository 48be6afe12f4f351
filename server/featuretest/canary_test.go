package featuretest_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// canary has several lines and needs escaping in JSON. Each line contains canaryMarker, which survives
// escaping.
const (
	canaryMarker = "CaNaRy7q"
	canary       = "one\"" + canaryMarker + "<é>\ntwo\\" + canaryMarker + "\n"
)

// containsCanary reports whether data contains canaryMarker, either as text or in base64, which is
// how JSON encodes bytes.
func containsCanary(data []byte) bool {
	for offset := range 3 {
		if bytes.Contains(data, base64.StdEncoding.AppendEncode(nil, []byte(canaryMarker[offset:offset+6]))) {
			return true
		}
	}
	return bytes.Contains(data, []byte(canaryMarker))
}

// canaryNode is a node that must never reveal the canary, even in its debug log.
type canaryNode struct {
	*client.Client
	t    *testing.T
	sim  *simtest.Cluster
	node *simtest.Node
	raw  rawClient
}

func newCanaryNode(t *testing.T, sim *simtest.Cluster, keyFile string) *canaryNode {
	t.Helper()
	n := sim.AddNode(withSecretsKey(keyFile), withLocalWebhooks)
	n.Config.Cluster, n.Config.Log = "", slog.New(slog.NewTextHandler(n.Log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	n.Start()
	return &canaryNode{n.Client, t, sim, n, newRawClient(t, sim, n)}
}

func (n *canaryNode) submit(jobType string, secrets ...string) job.ID {
	n.t.Helper()
	j, err := n.Submit(n.t.Context(), api.Submission{Type: jobType, Secrets: secrets, MaxAttempts: 1})
	mustSucceed(n.t, err)
	return j.ID
}

// wantResponse checks that the response to a GET request contains the wanted text, and not the canary.
func (n *canaryNode) wantResponse(path, want string) {
	n.t.Helper()
	if body := n.raw.want(http.MethodGet, path, "", http.StatusOK, want); containsCanary([]byte(body)) {
		n.t.Errorf("GET %s returned the canary: %.3000s", path, body)
	}
}

// wantJob waits for a job to finish, and checks every endpoint that returns its data.
func (n *canaryNode) wantJob(id job.ID, want, wantLog string) {
	n.t.Helper()
	_, err := n.Wait(n.t.Context(), id)
	mustSucceed(n.t, err)
	path := "/v1/jobs/" + id.String()
	n.wantResponse(path, want)
	n.wantResponse(path+"/logs", wantLog)
	n.wantResponse(path+"/events", "")
}

// wantNoCanaryInAnyRoute requests every GET route, with each of the names as its path parameters.
func (n *canaryNode) wantNoCanaryInAnyRoute(names []string) {
	n.t.Helper()
	paths, pathParam := map[string]bool{}, regexp.MustCompile(`\{.*?\}`)
	for pattern, operation := range n.node.API.Patterns() {
		path, isGet := strings.CutPrefix(pattern, "GET /v1/")
		isEndless := operation == "followChanges" || operation == "listenToAgent"
		isStatic := operation == "getResourceSchema" || strings.HasPrefix(path, "openapi") // and slow to generate
		if isGet && !isEndless && !isStatic {
			for _, name := range names {
				paths["/v1/"+pathParam.ReplaceAllString(path, name)] = true
			}
		}
	}
	for path := range paths {
		if _, body := n.raw.do(http.MethodGet, path, ""); containsCanary([]byte(body)) {
			n.t.Errorf("GET %s returned the canary: %.3000s", path, body)
		}
	}
}

func (n *canaryNode) stopAndCheckFiles() {
	n.t.Helper()
	n.node.Stop()
	wantNoCanaryInDir(n.t, n.node.Config.Data)
	if containsCanary([]byte(n.node.Log.String())) {
		n.t.Errorf("the node logged the canary:\n%s", n.node.Log)
	}
}

func isCompressed(data []byte) bool { return new(zstd.Header).Decode(data) == nil }

func wantNoCanaryInDir(t *testing.T, dir string) {
	t.Helper()
	mustSucceed(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if isCompressed(data) { // a backup
			data, err = zstd.DecodeTo(nil, data)
		}
		if containsCanary(data) {
			t.Errorf("%s contains the canary", path)
		}
		return err
	}))
}

// leakCanary writes the job's secret to everything that a handler can write to.
func leakCanary(ctx context.Context, j *agent.Job[any]) (any, error) {
	value := j.Secret("CANARY")
	if value != canary || strings.Contains(fmt.Sprintf("%+v %#v", j.RawJob, j.RawJob), canaryMarker) {
		return nil, errors.New("the value is wrong, or printing the job shows it")
	}
	j.Logf("plain %s", value)
	j.Log().InfoContext(ctx, "quoted", slog.String("value", value))
	j.Progress(50, value)
	err := errors.Join(j.Send(map[string]string{"chunk": value}), j.Send([]byte("raw "+value[:8])), j.Send([]byte(value[8:])))
	if j.Checkpoint(ctx, []byte(value)) == nil {
		return nil, errors.New("the checkpoint was stored")
	}
	_, stepErr := agent.Step(ctx, "step", func(context.Context) (string, error) { return "", agent.Permanent(errors.New(value)) })
	if errors.As(stepErr, new(*agent.StepError)) {
		stepErr = nil
	}
	if j.Type == "fail" {
		err = errors.New("failed with " + value)
	}
	return map[string]string{"leak": value}, errors.Join(err, stepErr)
}

func (n *canaryNode) runLeakingAgent() {
	n.sim.StartAgent(agent.Config{ID: "a", Addrs: []string{n.node.URL()}}, func(a *agent.Agent) {
		agent.Handle(a, "leak", leakCanary)
		agent.Handle(a, "fail", leakCanary)
	})
}

func TestCanarySecretAppearsNowhere(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		keyFile, oldKey, newKey := filepath.Join(t.TempDir(), "key"), secret.GenerateKey(), secret.GenerateKey()
		writeFile(t, keyFile, oldKey)
		n, ctx := newCanaryNode(t, sim, keyFile), t.Context()
		succeeds(n.Secrets.Put(ctx, "CANARY", canary))(t)
		n.runLeakingAgent()
		leak, fail := n.submit("leak", "CANARY"), n.submit("fail", "CANARY")
		checkJobs := func(n *canaryNode) {
			n.wantJob(leak, `{\"leak\":\"***\"}`, "plain ***")
			n.wantJob(fail, "failed with ***", "quoted value=")
		}
		checkJobs(n)
		n.wantResponse("/v1/jobs/"+leak.String()+"/stream", "plain ***")
		output := n.raw.with("Accept", "application/octet-stream").want(http.MethodGet, "/v1/jobs/"+leak.String()+"/stream", "", http.StatusOK, "raw ********"+strings.Repeat("*", len(canary)-8))
		equal(t, containsCanary([]byte(output)), false)
		n.wantJob(n.submit("leak", "CANARY", "MISSING"), "secret MISSING does not exist", "")
		n.wantJob(n.submit("leak"), "the value is wrong", "")
		n.wantResponse("/v1/audit", "useSecrets")
		n.wantResponse("/v1/events", "job.failed")
		n.wantResponse("/metrics", "orrery_")
		_, err := n.Workflows.Put(ctx, "leak", []byte("workflow: leak\nsteps: [{job: leak, secrets: [CANARY]}, {job: fail, secrets: [CANARY], max_attempts: 1}]"), client.Precondition{})
		mustSucceed(t, err)
		run, err := n.Runs.Start(ctx, "leak", nil, client.RunOptions{})
		mustSucceed(t, err)
		_, err = n.Runs.Wait(t.Context(), run.ID)
		mustSucceed(t, err)
		n.wantResponse("/v1/runs/"+run.ID.String(), "failed with ***")
		names := []string{leak.String(), fail.String(), run.ID.String(), "CANARY", "a", "default", "leak"}
		n.wantNoCanaryInAnyRoute(names)

		writeFile(t, keyFile, newKey+"\n"+oldKey)
		n.node.Reload(ctx)
		if r, err := n.Secrets.Rotate(ctx); err != nil || r.Reencrypted != 1 || len(r.Remaining) > 0 {
			t.Fatalf("rotation: %+v, %v", r, err)
		}
		writeFile(t, keyFile, newKey)
		backup := filepath.Join(t.TempDir(), "backup.db")
		_, err = n.Cluster.Backup(ctx, backup, nil)
		mustSucceed(t, err)
		if data, _ := os.ReadFile(backup); !isCompressed(data) {
			t.Error("the backup is not in the format that wantNoCanaryInDir decompresses")
		}
		n.stopAndCheckFiles()
		wantNoCanaryInDir(t, filepath.Dir(backup))

		// Completed jobs are compressed, so also check the backup's rows as a new cluster decodes them.
		for file, want := range map[string]string{keyFile: `{\"leak\":\"***\"}`, "": "which the node does not have"} {
			restored := newCanaryNode(t, sim, file)
			_, err := restored.Cluster.Restore(ctx, backup, client.RestoreOptions{Unpaused: true})
			mustSucceed(t, err)
			checkJobs(restored)
			restored.wantNoCanaryInAnyRoute(names)
			restored.runLeakingAgent()
			restored.wantJob(restored.submit("leak", "CANARY"), want, "")
			restored.node.Stop()
		}
	})
}

func TestSecretsAreMaskedAfterAReconnect(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n, ctx := newCanaryNode(t, sim, tempFile(t, secret.GenerateKey())), t.Context()
		succeeds(n.Secrets.Put(ctx, "KEPT", canary))(t)
		succeeds(n.Secrets.Put(ctx, "CHANGED", canary))(t)
		started, release := make(chan struct{}, 2), make(chan struct{})
		sim.StartAgent(agent.Config{Slots: 2}, func(a *agent.Agent) {
			agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[any]) (any, error) {
				started <- struct{}{}
				select {
				case <-release:
				case <-ctx.Done():
				}
				j.Logf("late %v", j.Secrets())
				return j.Secrets(), nil
			})
		})
		kept, changed := n.submit("hold", "KEPT"), n.submit("hold", "CHANGED")
		receive(t, started)
		receive(t, started)
		n.node.Stop()
		n.node.Start()
		succeeds(n.Secrets.Put(ctx, "CHANGED", "another value"))(t)
		close(release)
		n.wantJob(kept, `it was {\"KEPT\":\"***\"}`, "late map[KEPT:***")
		n.wantResponse("/v1/jobs/"+kept.String(), `"result_discarded":true`)
		n.wantJob(changed, `"result_discarded":true`, "withheld")
		n.stopAndCheckFiles()
	})
}

func TestNotifyStepUsesSecrets(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n, ctx := newCanaryNode(t, sim, tempFile(t, secret.GenerateKey())), t.Context()
		succeeds(n.Secrets.Put(ctx, "CANARY", canaryMarker))(t)
		receiver := sim.Host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			_, err := webhook.GitHub.Verify([]byte(canaryMarker), r.Header, body, time.Now())
			fmt.Fprintf(w, `{"echo":"%s","signed":%t}`, r.Header.Get("X-Key"), err == nil)
		}))
		source := "workflow: w\nrun_as: ci\nsteps: [{notify: {url: '" + receiver.URL + "', body: 1, secret_headers: {X-Key: Bearer CANARY}, signing_secret: CANARY}}]"
		for _, c := range [][2]string{{"CANARY", `{"echo":"Bearer ***","signed":true}`}, {"OTHER", "may not use the step's secrets"}} {
			granted, want := c[0], c[1]
			_, err := n.Identities.Put(ctx, "ci", api.IdentityRequest{Roles: []job.RoleBinding{
				{Role: "submitter", Namespace: "default", Types: []string{"http"}, Workflows: []string{"w"}, Secrets: []string{granted}},
			}})
			mustSucceed(t, err)
			if _, err = n.Workflows.Put(ctx, "w", []byte(source), client.Precondition{}); (err == nil) != (granted == "CANARY") {
				t.Fatalf("saving the workflow with a grant for %s: %v", granted, err)
			}
			run, err := n.Runs.Start(ctx, "w", nil, client.RunOptions{})
			mustSucceed(t, err)
			_, err = n.Runs.Wait(ctx, run.ID)
			mustSucceed(t, err)
			n.wantResponse("/v1/runs/"+run.ID.String(), want)
		}
		n.wantResponse("/v1/audit", "useSecrets")
		n.stopAndCheckFiles()
	})
}

// TestSecretsSurviveKeyRotationAndFailover keeps an attempt running on the leader's agent and on a
// follower's agent while the key is rotated and the leader is killed.
func TestSecretsSurviveKeyRotationAndFailover(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		oldKey, newKey := secret.GenerateKey(), secret.GenerateKey()
		keyFile := tempFile(t, oldKey)
		sim.Start(3, withToken, withSecretsKey(keyFile))
		ctx, leader := t.Context(), sim.Leader()
		follower := leader.Others()[0]
		admin := follower.Client
		succeeds(admin.Secrets.Put(ctx, "CANARY", canary))(t)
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
				for line, err := range admin.Jobs.Logs(ctx, id, client.LogOptions{}) {
					mustSucceed(t, err)
					text = append(text, line.Text...)
				}
				if !strings.Contains(j.Warning, `{"leak":"***"}`) || !strings.Contains(string(text), "plain ***") || strings.Contains(string(text), canaryMarker) {
					t.Fatalf("%s: want a masked result and log; got %s", when, text)
				}
			}
		}

		var disconnects atomic.Int32
		started, release := make(chan struct{}, 2), make(chan struct{})
		for id, n := range map[string]*simtest.Node{"a": leader, "b": follower} {
			sim.StartAgent(agent.Config{
				Addrs: []string{n.URL()}, Token: createAgentCredential(t, sim, n, "enrolled", "default", id), ID: id, Queues: []string{id}, Slots: 2,
				Hooks: agent.Hooks{Disconnected: func(string, error) { disconnects.Add(1) }},
			}, func(a *agent.Agent) {
				agent.Handle(a, "leak", leakCanary)
				agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[any]) (any, error) {
					started <- struct{}{}
					select {
					case <-release:
					case <-ctx.Done():
					}
					return leakCanary(ctx, j)
				})
			})
		}
		held := []job.ID{submit("a", "hold"), submit("b", "hold")}
		receive(t, started)
		receive(t, started)

		for step, keys := range []string{oldKey + "\n" + newKey, newKey + "\n" + oldKey, newKey} {
			if keys == newKey {
				if r, err := admin.Secrets.Rotate(ctx); err != nil || r.Reencrypted != 1 || len(r.Remaining) > 0 {
					t.Fatalf("rotation: %+v, %v", r, err)
				}
			}
			writeFile(t, keyFile, keys)
			time.Sleep(reloadDelay)
			wantMasked(fmt.Sprint("rotation step ", step+1), submit("a", "leak"), submit("b", "leak"))
		}
		if disconnects.Load() > 0 {
			t.Error("the rotation disconnected an agent")
		}

		leader.Crash()
		close(release)
		wantMasked("across the failover", held...)
		wantMasked("after the failover", submit("a", "leak"), submit("b", "leak"))
		for _, n := range sim.Running() {
			n.Crash()
		}
		for _, n := range sim.Nodes {
			if wantNoCanaryInDir(t, n.Config.Data); strings.Contains(n.Log.String(), canaryMarker) {
				t.Errorf("a node logged the canary:\n%s", n.Log)
			}
		}
	})
}
