package featuretest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestLargeHelloLeavesRoomForOtherTasks(t *testing.T) {
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		n := sim.StartStandalone(withToken, withLittleMemory)
		d := &declarationTest{t: t, sim: sim, admin: n.Client, raw: newRawClient(t, sim, n).as(tokenA)}
		d.deploy("weekly", api.Submission{Type: "weekly", Priority: new(9)}).Stop()

		hello := &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: "large", Slots: 1}
		options := map[string]any{}
		for i := range 500 {
			name := fmt.Sprint("large.", i)
			hello.Capabilities = append(hello.Capabilities, job.Capability{Type: name})
			options[name] = map[string]int{"priority": 1}
		}
		for i := range 50 {
			hello.Queues = append(hello.Queues, fmt.Sprint("q", i))
		}
		hello.Declarations = succeeds(json.Marshal(options))(t)
		token := createToken(t, d.admin, "large", job.RoleBinding{Role: "agent", Namespace: "default"})
		large := dialRawAgent(t, sim, "large", n, token.Secret, "default")
		large.send(wire.Message{Hello: hello})
		large.await(wire.KindWelcome)

		d.deploy("small", api.Submission{Type: "ledger", OrderingKey: "account"})
		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"ledger"}`, http.StatusCreated, `"ordering_key":"account"`)
		d.wantPriority(`{"type":"weekly"}`, "9")

		isFull := func(c api.Condition) bool { return strings.Contains(c.Error, "memory for declarations") }
		equal(t, slices.ContainsFunc(d.conditions(api.ConditionDeclarationInvalid), isFull), true)
	})
}

func TestTaskWithoutStoredDeclarationKeepsRunning(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		a := d.hello("w", `{"app.a":{"ordering_key":"k"},"x":"`+strings.Repeat("x", wire.MaxDeclarationsBytes)+`"}`, "app.a")
		a.send(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1}})
		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.a"}`, http.StatusCreated, "")

		first := a.await(wire.KindDispatch).Dispatch
		a.send(wire.Message{Reject: &wire.Reject{Job: first.Job, Fence: first.Fence, Options: job.JSON(`{"ordering_key":"k"}`)}})
		settle()
		j := succeeds(d.admin.Jobs.Get(t.Context(), first.Job))(t)
		equal(t, j.State.Terminal(), false)
		equal(t, strings.Contains(j.Warning, "declares ordering_key"), true)
	})
}

func TestUncoveredOptionIsLeftOutAlone(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.hello("w", `{"app.a":{"priority":9,"secrets":["key"]},"app.b":{"priority":9,"on_failure":"billing.refund"}}`, "app.a", "app.b")
		for _, body := range []string{`{"type":"app.a"}`, `{"type":"app.b"}`} {
			response := d.raw.want(http.MethodPost, "/v1/jobs", body, http.StatusCreated, `"priority":9`)
			if strings.Contains(response, `"secrets"`) || strings.Contains(response, `"on_failure"`) {
				t.Errorf("the job has an option that the agent may not declare: %s", response)
			}
		}

		time.Sleep(5 * time.Second)
		found := d.conditions(api.ConditionDeclarationInvalid)
		equal(t, len(found), 2)
		equal(t, found[0].Severity, api.SeverityInfo)
		equal(t, found[0].Error, "secrets are not all listed in a submitter role of the agent: key")
	})
}

func TestCallbackTakesKeyDeclaredAfterItsBatch(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		const callback = `{"type":"ledger","payload":{"account":"x"}}`
		d.raw.want(http.MethodPost, "/v1/batches", `{"jobs":[{"type":"member"}],"on_complete":`+callback+"}", http.StatusCreated, "")
		d.deploy("ledger", api.Submission{Type: "ledger", OrderingKeyFrom: "payload.account"})
		d.raw.want(http.MethodPost, "/v1/types/ledger/resume", "", http.StatusOK, "")
		ahead := succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "unserved", OrderingKey: "x"}))(t)

		d.deploy("member", api.Submission{Type: "member"})
		d.raw.want(http.MethodPost, "/v1/types/member/resume", "", http.StatusOK, "")
		time.Sleep(10 * time.Second)
		d.raw.want(http.MethodGet, "/v1/jobs?type=ledger", "", http.StatusOK, `"job_ahead":`+ahead.ID.String())

		d.raw.want(http.MethodPost, "/v1/jobs/"+ahead.ID.String()+"/cancel", "", http.StatusOK, "")
		time.Sleep(10 * time.Second)
		response := d.raw.want(http.MethodGet, "/v1/jobs?type=ledger&state=completed", "", http.StatusOK, `"ordering_key":"x"`)
		equal(t, strings.Contains(response, `"warning"`), false)
	})
}

func TestFailuresNameTheDeclaration(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		limit := []job.Concurrency{{Key: "k", Limit: 1, WhenFull: job.CancelOldest}}
		d.deploy("child", api.Submission{Type: "child", Concurrency: limit})
		d.deploy("handler", api.Submission{Type: "handler", Queue: "intl"})
		d.deploy("callback", api.Submission{Type: "callback", Queue: "mail"})
		d.sim.StartAgent(agent.Config{ID: "w"}, func(a *agent.Agent) {
			agent.Handle(a, "doomed", func(context.Context, *agent.Job[any]) (int, error) { return 0, agent.Permanent(context.Canceled) })
			agent.Handle(a, "parent", func(ctx context.Context, _ *agent.Job[any]) (int, error) {
				return agent.Invoke(ctx, "child", task.Definition[any, int]{Type: "child"}.With(nil))
			})
		})

		role := job.RoleBinding{Role: "submitter", Namespace: "default", Queues: []string{"default", "mail"}}
		web := d.raw.as(createToken(t, d.admin, "web", role).Secret)
		web.want(http.MethodPost, "/v1/batches", `{"jobs":[{"type":"doomed","delay":"5s"}],"on_complete":{"type":"callback"}}`, http.StatusCreated, "")
		role.Queues = role.Queues[:1]
		succeeds(d.admin.Identities.Put(t.Context(), "web", api.IdentityRequest{Roles: []job.RoleBinding{role}}))(t)
		web.want(http.MethodPost, "/v1/jobs", `{"type":"doomed","on_failure":"handler"}`, http.StatusCreated, "")
		succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "parent", MaxAttempts: 1, Concurrency: limit}))(t)

		time.Sleep(20 * time.Second)
		for jobType, source := range map[string]string{
			"callback": "the task callback declares queue",
			"handler":  "the task handler declares queue",
			"parent":   "the task child declares concurrency",
		} {
			if _, response := d.raw.do(http.MethodGet, "/v1/jobs?state=failed&type="+jobType, ""); !strings.Contains(response, source) {
				t.Errorf("%s: got %s, want an error with %q", jobType, response, source)
			}
		}
	})
}

func TestDuplicateManualTickHasItsOwnHint(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("w", api.Submission{Type: "declared", Unique: new(api.UniquePolicy)})
		for template, hint := range map[string]string{
			`{"type":"declared"}`:                              "the task declared declares unique",
			`{"type":"own","unique":{"on_conflict":"return"}}`: "remove unique from the schedule",
		} {
			d.raw.do(http.MethodPut, "/v1/schedules/s", `{"expressions":["@yearly"],"overlap":"allow","template":`+template+"}")
			d.raw.want(http.MethodPost, "/v1/schedules/s/run", `{}`, http.StatusCreated, "")
			response := d.raw.want(http.MethodPost, "/v1/schedules/s/run", `{}`, http.StatusConflict, hint)
			equal(t, strings.Contains(response, "on_conflict"), false)
		}
	})
}
