package featuretest_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// The cluster starts a compensation without its agent, so the agent's role is checked when it is stored.
func TestAdmissionOfCompensations(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		node := sim.StartStandalone(withToken, withSecretsKey(tempFile(t, secret.GenerateKey())))
		ctx, admin := t.Context(), node.Client
		succeeds(admin.Types.PutBody(ctx, "app.typed", map[string]any{"schema": map[string]string{"type": "integer"}}, client.Precondition{}))(t)
		succeeds(admin.Secrets.Put(ctx, "key", "a-confidential-value"))(t)
		token := createToken(t, admin, "worker", job.RoleBinding{Role: "agent", Namespace: "default"},
			job.RoleBinding{Role: "submitter", Namespace: "default", Types: []string{"app.*"}}).Secret
		a := dialRawAgent(t, sim, "worker", node, token, "default")
		a.send(wire.Message{Hello: &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: "worker", Slots: 1, Capabilities: []job.Capability{{Type: "parent"}}}})
		succeeds(admin.Submit(ctx, api.Submission{Type: "parent", Secrets: []string{"key"}}))(t)
		d := a.await(wire.KindDispatch).Dispatch
		begin := func(compensation string) string {
			saga := &wire.StepSaga{Action: wire.SagaBegin, Name: "order", Step: "charge", Attempt: 1, Always: true, Job: job.JSON(compensation)}
			a.send(wire.Message{Step: &wire.Step{Job: d.Job, Fence: d.Fence, Name: "charge", Saga: saga}})
			return a.await(wire.KindStepAck).StepAck.RejectionReason
		}

		for compensation, want := range map[string]string{
			`{"type":"exec"}`:                                   "worker lacks",
			`{"type":"other"}`:                                  "worker lacks",
			`{"type":"app.a","secrets":["key"]}`:                "worker lacks",
			`{"type":"app.a","payload":"a-confidential-value"}`: "the value of a secret",
			`{"type":"app.typed","payload":"x"}`:                "integer",
		} {
			if got := begin(compensation); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", compensation, got, want)
			}
		}
		if got := begin(`{"type":"app.typed","payload":1}`); got != "" {
			t.Errorf("a valid compensation was rejected: %s", got)
		}
	})
}
