package featuretest_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// An administrator submits the parent, and its agent tries to use the administrator's rights.
func TestAdmissionOfChildren(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(2, withToken, withSecretsKey(tempFile(t, secret.GenerateKey())))
		ctx, admin := t.Context(), sim.Leader().Client
		_, err := admin.Types.PutBody(ctx, "app.typed", map[string]any{"schema": map[string]string{"type": "integer"}}, client.Precondition{})
		mustSucceed(t, err)
		succeeds(admin.Secrets.Put(ctx, "key", "a-confidential-value"))(t)
		_, err = admin.Workflows.Put(ctx, "review", []byte("workflow: review\nsteps: [{id: a, job: echo}]"), client.Precondition{})
		mustSucceed(t, err)
		token := createToken(t, admin, "worker", job.RoleBinding{Role: "agent", Namespace: "default"},
			job.RoleBinding{Role: "submitter", Namespace: "default", Types: []string{"app.*"}, Workflows: []string{"review"}}).Secret
		a := dialRawAgent(t, sim, "worker", sim.Leader().Others()[0], token, "default")
		a.send(wire.Message{Hello: &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: "worker", Slots: 1, Capabilities: []job.Capability{{Type: "parent"}}}})
		parent, err := admin.Submit(ctx, api.Submission{Type: "parent", Secrets: []string{"key"}, Concurrency: []job.Concurrency{{Key: "k", Limit: 1}}})
		mustSucceed(t, err)
		d := a.await(wire.KindDispatch).Dispatch
		invoke := func(child string) string {
			page := &wire.StepChildren{Kind: job.StepInvoke, Count: 1, Jobs: job.JSON("[" + child + "]")}
			a.send(wire.Message{Step: &wire.Step{Job: d.Job, Fence: d.Fence, Name: "s", Children: page}})
			return a.await(wire.KindStepAck).StepAck.RejectionReason
		}
		for child, want := range map[string]string{
			`{"workflow":"review","delay":"1h"}`:                                        "delay is not a known field",
			`{"type":"exec"}`:                                                           "worker lacks",
			`{"type":"other"}`:                                                          "worker lacks",
			`{"workflow":"deploy"}`:                                                     "worker lacks",
			`{"type":"app.a","secrets":["key"]}`:                                        "worker lacks",
			`{"type":"app.a","payload":"a-confidential-value"}`:                         "the value of a secret",
			`{"type":"app.typed","payload":"x"}`:                                        "integer",
			`{"type":"app.a","requires":"id!=a id!=b"}`:                                 "ambiguous value",
			`{"type":"app.a","unique":true}`:                                            "only a detached job",
			`{"type":"app.a","concurrency":[{"key":"k","limit":1,"when_full":"drop"}]}`: "shares the concurrency key",
		} {
			if got := invoke(child); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", child, got, want)
			}
		}
		if got := invoke(`{"workflow":"review"}`); got != "" {
			t.Fatal(got)
		}
		run, err := admin.Runs.Get(ctx, d.Job+1)
		mustSucceed(t, err)
		if run.CreatedBy != "worker" || !slices.Contains(run.Initiators, parent.CreatedBy) {
			t.Errorf("the run was created by %q for %q, so the parent's submitter could approve it", run.CreatedBy, run.Initiators)
		}
	})
}
