package featuretest_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

type declarationTest struct {
	t     *testing.T
	sim   *simtest.Cluster
	admin *client.Client
	raw   rawClient
}

func runDeclarationTest(t *testing.T, test func(*testing.T, *declarationTest)) {
	t.Helper()
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(2, withToken)
		test(t, &declarationTest{t: t, sim: sim, admin: sim.Leader().Client, raw: newRawClient(t, sim, sim.Leader()).as(tokenA)})
	})
}

// deploy starts an agent for a task, and pauses the task's type so that its jobs stay as they were admitted.
func (d *declarationTest) deploy(id string, definition api.Submission, queues ...string) *simtest.Agent {
	d.raw.want(http.MethodPost, "/v1/types/"+definition.Type+"/pause", "", http.StatusOK, "")
	return d.sim.StartAgent(agent.Config{ID: id, Queues: queues}, func(a *agent.Agent) {
		agent.Handle(a, task.Definition[any, int](definition), func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
	})
}

// hello connects an agent whose role covers the types app.* in the queues default and mail.
func (d *declarationTest) hello(id, declarations string, types ...string) *rawAgent {
	role := job.RoleBinding{Role: "agent", Namespace: "default", Queues: []string{"default", "mail"}, Types: []string{"app.*"}}
	a := dialRawAgent(d.t, d.sim, id, d.sim.Followers()[0], createToken(d.t, d.admin, id, role).Secret, "default")
	hello := &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: 8, Declarations: job.JSON(declarations)}
	for _, name := range types {
		hello.Capabilities = append(hello.Capabilities, job.Capability{Type: name})
	}
	a.send(wire.Message{Hello: hello})
	a.await(wire.KindWelcome)
	return a
}

func (d *declarationTest) wantPriority(body, priority string) {
	d.t.Helper()
	time.Sleep(2 * time.Second)
	d.raw.want(http.MethodPost, "/v1/jobs", body, http.StatusCreated, `"priority":`+priority)
}

func (d *declarationTest) conditions(kind string) (found []api.Condition) {
	for _, c := range succeeds(d.admin.Monitoring.Health(d.t.Context(), ""))(d.t).Conditions {
		if c.Kind == kind {
			found = append(found, c)
		}
	}
	return found
}

func TestSubmissionAndTypeOverrideTheTask(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.raw.want(http.MethodPut, "/v1/types/mail", `{"defaults":{"timeout":"1m"}}`, http.StatusCreated, "")
		d.deploy("w", api.Submission{Type: "mail", Timeout: time.Hour, Priority: new(9), MaxAttempts: 2})

		j := succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "mail", MaxAttempts: 3}))(t)
		equal(t, j.Timeout, job.Minute)
		equal(t, j.Priority, 9)
		equal(t, j.MaxAttempts, 3)

		const priority, timeout = `{"name":"priority","value":9,"source":"task"}`, `{"name":"timeout","value":"1m","source":"type"}`
		d.raw.want(http.MethodPost, "/v1/explain", `{"type":"mail","max_attempts":3}`, http.StatusOK, `"inherited_options":[`+priority+","+timeout+"]")
		d.raw.want(http.MethodGet, "/v1/types/mail", "", http.StatusOK,
			`{"queues":["default"],"options":[`+priority+`,{"name":"max_attempts","value":2,"source":"task"},`+timeout+"]}")
	})
}

func TestDeclarationsBelongToQueues(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("shop", api.Submission{Type: "cleanup", Priority: new(9)}, "shop")
		d.deploy("billing", api.Submission{Type: "cleanup"}, "billing")
		d.wantPriority(`{"type":"cleanup","queue":"shop"}`, "9")
		d.wantPriority(`{"type":"cleanup","queue":"billing"}`, "4")
	})
}

func TestOnlyActiveAgentsCount(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("old", api.Submission{Type: "mail", Priority: new(1)})
		d.deploy("new", api.Submission{Type: "mail", Priority: new(2)})
		d.wantPriority(`{"type":"mail"}`, "1")

		time.Sleep(9 * time.Minute)
		equal(t, len(d.conditions(api.ConditionDeclarationsDiffer)), 0)
		time.Sleep(2 * time.Minute)
		equal(t, strings.Contains(d.conditions(api.ConditionDeclarationsDiffer)[0].Cause, "disagree about priority"), true)

		d.raw.want(http.MethodPost, "/v1/agents/old/cordon", "", http.StatusOK, "")
		d.wantPriority(`{"type":"mail"}`, "2")
		time.Sleep(time.Minute)
		equal(t, len(d.conditions(api.ConditionDeclarationsDiffer)), 0)
	})
}

func TestDeclaredOptionsCanBeTurnedOff(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		mail := task.Definition[any, int]{Type: "mail", Unique: new(api.UniquePolicy), OrderingKey: "line", Delay: time.Hour}
		d.deploy("w", api.Submission(mail))
		wantNone := func(response string) {
			t.Helper()
			for _, field := range []string{`"unique"`, `"ordering_key"`, `"run_at"`, `"warning"`} {
				if strings.Contains(response, field) {
					t.Errorf("the job has %s: %s", field, response)
				}
			}
		}

		wantNone(d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"mail","without":["unique","ordering_key","delay"]}`, http.StatusCreated, ""))
		wantNone(d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"mail","without":["unique"],"ordering_key":"","delay":"0s"}`, http.StatusCreated, ""))
		remove := func(s *api.Submission) { s.Unique = nil }
		handle := succeeds(mail.Enqueue(t.Context(), d.admin, nil, remove, task.Delay(0), task.OrderingKey("")))(t)
		wantNone(d.raw.want(http.MethodGet, "/v1/jobs/"+handle.ID.String(), "", http.StatusOK, ""))

		const schedule = `{"expressions":["@yearly"],"template":{"type":"mail","without":["unique","ordering_key"],"delay":"0s"}}`
		d.raw.want(http.MethodPut, "/v1/schedules/s", schedule, http.StatusCreated, "")
		d.raw.want(http.MethodPatch, "/v1/schedules/s", `{"description":"edited"}`, http.StatusOK, "")
		d.raw.do(http.MethodPost, "/v1/schedules/s/run", "")
		wantNone(d.raw.want(http.MethodGet, "/v1/jobs?schedule=s", "", http.StatusOK, `"mail"`))

		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"mail","unique":false}`, http.StatusBadRequest, "without")
		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"mail","without":["queue"]}`, http.StatusBadRequest, "can list only")
	})
}

func TestDeclarationIsNoAccessRule(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("w", api.Submission{Type: "mail", Queue: "intl", Concurrency: []job.Concurrency{{Key: "smtp", Limit: 1}}})
		submitter := func(queue string) rawClient {
			return d.raw.as(createToken(t, d.admin, queue, job.RoleBinding{Role: "submitter", Namespace: "default", Queues: []string{queue}}).Secret)
		}

		own, other := submitter("intl"), submitter("default")
		own.want(http.MethodPost, "/v1/jobs", `{"type":"mail"}`, http.StatusCreated, `"queue":"intl"`)
		own.want(http.MethodPost, "/v1/jobs", `{"type":"mail","concurrency":[]}`, http.StatusCreated, "")
		other.want(http.MethodPost, "/v1/jobs", `{"type":"mail"}`, http.StatusForbidden, "the task mail declares queue")
		other.want(http.MethodPost, "/v1/jobs", `{"type":"mail","queue":"default"}`, http.StatusCreated, "")
	})
}

func TestRefusalsNameTheirSource(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("a", api.Submission{Type: "ordered", OrderingKeyFrom: "payload.id"})
		d.deploy("b", api.Submission{Type: "once", Unique: &api.UniquePolicy{OnConflict: job.ConflictReject}})
		d.raw.want(http.MethodPut, "/v1/types/typed", `{"defaults":{"ordering_key":"k"}}`, http.StatusCreated, "")
		after := `"depends_on":[` + succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "once"}))(t).ID.String() + "]"

		for body, source := range map[string]string{
			`{"type":"ordered"}`: "the task ordered declares ordering_key",
			`{"type":"ordered","payload":{"id":"x"},` + after + "}": "the task ordered declares ordering_key",
			`{"type":"once"}`:                "the task once declares unique",
			`{"type":"typed",` + after + "}": "the job type typed has a default for ordering_key",
		} {
			if status, response := d.raw.do(http.MethodPost, "/v1/jobs", body); status < http.StatusBadRequest || !strings.Contains(response, source) {
				t.Errorf("%s: got %d %s, want an error with %q", body, status, response, source)
			}
		}
	})
}

func TestInvalidDeclarationsAreLeftOut(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		invalid := map[string]string{
			"app.queue":    `"queue":"payments"`,
			"app.attempts": `"max_attempts":1000`,
			"app.key":      `"ordering_key_from":"payload.("`,
			"app.payload":  `"payload":1`,
			"app.both":     `"unique":true,"debounce":{"wait":"1s"}`,
			"app.large":    `"tags":["` + strings.Repeat("x", wire.MaxOptionsBytes) + `"]`,
		}
		types, members := []string{"app.valid"}, []string{`"app.valid":{"priority":9,"queue":"mail"}`, `"app.unserved":{"priority":9}`}
		for name, option := range invalid {
			types = append(types, name)
			members = append(members, `"`+name+`":{"priority":9,`+option+"}")
		}
		d.hello("w", "{"+strings.Join(members, ",")+"}", types...)
		d.hello("malformed", `[1]`, "app.malformed")
		d.hello("oversized", `{"app.oversized":{"priority":9},"x":"`+strings.Repeat("x", wire.MaxDeclarationsBytes)+`"}`, "app.oversized")

		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.valid"}`, http.StatusCreated, `"queue":"mail"`)
		for _, name := range append(types[1:], "app.unserved", "app.malformed", "app.oversized") {
			d.raw.want(http.MethodGet, "/v1/types/"+name, "", http.StatusNotFound, "")
		}

		time.Sleep(5 * time.Second)
		var reported int
		for _, c := range d.conditions(api.ConditionDeclarationInvalid) {
			reported += max(1, c.Merged)
		}
		equal(t, reported, len(invalid)+2)
	})
}

func TestRepeatedCapabilityCountsOnce(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.hello("first", `{"app.a":{"priority":1}}`, "app.a")
		role := job.RoleBinding{Role: "agent", Namespace: "default"}
		a := dialRawAgent(t, d.sim, "second", d.sim.Leader(), createToken(t, d.admin, "second", role).Secret, "default")
		a.send(wire.Message{Hello: &wire.Hello{
			ProtocolVersion: wire.ProtocolVersion, ID: "second", Slots: 1, Queues: []string{"default", "default", "default"},
			Capabilities: []job.Capability{{Type: "app.a"}, {Type: "exec"}},
			Declarations: job.JSON(`{"app.a":{"priority":2},"exec":{"priority":2}}`),
		}})
		a.await(wire.KindWelcome)

		d.wantPriority(`{"type":"app.a"}`, "1")
		d.raw.want(http.MethodGet, "/v1/types/exec", "", http.StatusNotFound, "")
	})
}

func TestDeclaredLimitCannotCancelOtherJobs(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		const limit = `"concurrency":[{"key":"k","limit":1,"when_full":"cancel_oldest"}]`
		a := d.hello("w", `{"app.a":{`+limit+`}}`, "app.a", "app.b")
		a.send(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1}})
		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.b",`+limit+`}`, http.StatusCreated, "")
		victim := a.await(wire.KindDispatch).Dispatch

		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.a"}`, http.StatusCreated, "cancel_oldest")
		settle()
		equal(t, succeeds(d.admin.Jobs.Get(t.Context(), victim.Job))(t).CancelRequested, false)
	})
}

func TestDeclaredSecretsStayInTheDeclaredQueue(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		token := createToken(t, d.admin, "w",
			job.RoleBinding{Role: "agent", Namespace: "default", Queues: []string{"default"}, Types: []string{"app.*"}},
			job.RoleBinding{Role: "submitter", Namespace: "default", Queues: []string{"mail"}, Secrets: []string{"key"}})
		a := dialRawAgent(t, d.sim, "w", d.sim.Leader(), token.Secret, "default")
		a.send(wire.Message{Hello: &wire.Hello{
			ProtocolVersion: wire.ProtocolVersion, ID: "w", Slots: 1, Capabilities: []job.Capability{{Type: "app.a"}},
			Declarations: job.JSON(`{"app.a":{"queue":"mail","priority":9,"secrets":["key"],"on_failure":"refund"}}`),
		}})
		a.await(wire.KindWelcome)

		d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.a"}`, http.StatusCreated, `"secrets":["key"]`)
		response := d.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.a","queue":"default"}`, http.StatusCreated, `"priority":9`)
		if strings.Contains(response, `"secrets"`) || strings.Contains(response, `"on_failure"`) {
			t.Errorf("the job has options that the agent may declare only for the queue mail: %s", response)
		}
	})
}

func TestTickThatPrecedesItsWorkerRunsUnordered(t *testing.T) {
	for name, task := range map[string]api.Submission{
		"only a key":                   {Type: "ledger", OrderingKey: "account"},
		"with another option":          {Type: "ledger", OrderingKey: "account", MaxAttempts: 2},
		"a key that is not computable": {Type: "ledger", OrderingKeyFrom: "payload.account", MaxAttempts: 2},
	} {
		t.Run(name, func(t *testing.T) {
			runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
				d.raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":["@yearly"],"template":{"type":"ledger"}}`, http.StatusCreated, "")
				d.raw.want(http.MethodPost, "/v1/schedules/s/run", `{}`, http.StatusCreated, "")
				d.deploy("worker", task)
				d.raw.want(http.MethodPost, "/v1/types/ledger/resume", "", http.StatusOK, "")

				time.Sleep(10 * time.Second)
				d.raw.want(http.MethodGet, "/v1/jobs?state=completed", "", http.StatusOK, `"warning":`)
				d.raw.want(http.MethodGet, "/v1/jobs?ordering_key=account", "", http.StatusOK, `"jobs":[]`)
			})
		})
	}
}
