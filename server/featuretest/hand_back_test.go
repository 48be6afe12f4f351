package featuretest_test

import (
	"cmp"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// handBackTest has an agent whose role covers the types app.* in the queues default and mail.
type handBackTest struct {
	t     *testing.T
	admin *client.Client
	raw   rawClient
	agent *rawAgent
}

func runHandBackTest(t *testing.T, test func(*testing.T, *handBackTest)) {
	t.Helper()
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(2, withToken, withSecretsKey(tempFile(t, secret.GenerateKey())))
		h := &handBackTest{t: t, admin: sim.Leader().Client, raw: newRawClient(t, sim, sim.Leader()).as(tokenA)}
		role := job.RoleBinding{Role: "agent", Namespace: "default", Queues: []string{"default", "mail"}, Types: []string{"app.*"}}
		h.agent = dialRawAgent(t, sim, "worker", sim.Followers()[0], createToken(t, h.admin, "worker", role).Secret, "default")
		h.agent.send(wire.Message{Hello: &wire.Hello{
			ProtocolVersion: wire.ProtocolVersion,
			ID:              "worker",
			Slots:           8,
			Queues:          role.Queues,
			Capabilities:    []job.Capability{{Type: "app.a"}, {Type: "app.b"}},
		}})
		h.agent.await(wire.KindWelcome)
		h.agent.send(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1}})
		h.agent.await(wire.KindHeartbeatAck)
		test(t, h)
	})
}

func (h *handBackTest) next() *wire.Dispatch { return h.agent.await(wire.KindDispatch).Dispatch }

// dispatch submits a job over HTTP and returns its dispatch.
func (h *handBackTest) dispatch(body string) *wire.Dispatch {
	h.raw.want(http.MethodPost, "/v1/jobs", body, http.StatusCreated, "")
	return h.next()
}

func (h *handBackTest) handBack(d *wire.Dispatch, options string) {
	h.agent.send(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Options: job.JSON(options)}})
}

func (h *handBackTest) job(id job.ID) *job.Job {
	settle()
	return succeeds(h.admin.Jobs.Get(h.t.Context(), id))(h.t)
}

func TestHandBackSetsOnlyUnsetOptions(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		h.raw.want(http.MethodPut, "/v1/types/app.a", `{"defaults":{"priority":7}}`, http.StatusCreated, "")
		first := h.dispatch(`{"type":"app.a","timeout":"1m","payload":{"user":"ada"}}`)
		for name, bit := range wire.OptionBits {
			isEarly := model.OptionNamed(name)&model.EarlyOptions != 0 // the agent's empty declaration came first
			equal(t, model.OptionNamed(name), model.OptionSet(bit))
			equal(t, first.Unset&bit == 0, name == "priority" || name == "timeout" || isEarly)
		}

		h.handBack(first, `{"priority":1,"timeout":"5s","max_attempts":1,"queue":"mail","on_failure":"app.b","retention":"2h",
			"metadata":{"team":"billing"},"expires_in":"1h","concurrency":[{"key_from":"payload.user","limit":1}]}`)
		second := h.next()
		equal(t, second.Unset, 0)
		equal(t, second.Attempt, 1)
		equal(t, second.MaxAttempts, 1)
		equal(t, string(second.Payload), `{"user":"ada"}`)

		j := h.job(first.Job)
		equal(t, len(j.Attempts), 1)
		equal(t, j.ReadyAt, j.CreatedAt)
		equal(t, j.Priority, 7)
		equal(t, j.Timeout, job.Minute)
		equal(t, j.Queue, "mail")
		equal(t, j.Retention, 2*job.Hour)
		equal(t, j.ExpiresAt, j.CreatedAt.Add(job.Hour))
		equal(t, j.Metadata.Map()["team"], "billing")
		equal(t, j.Concurrency[0].Key, "ada")

		h.agent.send(wire.Message{Result: &wire.Result{Job: j.ID, Fence: second.Fence, Outcome: "failed"}})
		handler := h.next()
		equal(t, handler.Type, "app.b")
		equal(t, handler.Unset&wire.OptionBits["max_attempts"] != 0, true)
		equal(t, handler.Unset&wire.OptionBits["on_failure"], 0)
	})
}

func TestHandBackFromSchedulesAndWorkflows(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		startWorkflow(t, h.admin, "steps: [{id: a, job: app.a}]")
		h.handBack(h.next(), `{"max_attempts":1}`)
		equal(t, h.next().MaxAttempts, 1)

		h.raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":["@every 1h"],"template":{"type":"app.b"}}`, http.StatusCreated, "")
		h.raw.do(http.MethodPost, "/v1/schedules/s/run", "")
		h.handBack(h.next(), `{"max_attempts":2}`)
		equal(t, h.next().MaxAttempts, 2)
	})
}

func TestEditedOptionIsSet(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		h.raw.want(http.MethodPost, "/v1/jobs", `{"type":"app.a","delay":"1s"}`, http.StatusCreated, "")
		id := succeeds(h.admin.Submit(t.Context(), api.Submission{Type: "other"}))(t).ID - 1
		h.raw.want(http.MethodPatch, "/v1/jobs/"+id.String(), `{"priority":9}`, http.StatusOK, "")
		h.handBack(h.next(), `{"priority":1}`)
		equal(t, h.next().Priority, 9)
	})
}

func TestHandBackRefusals(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		succeeds(h.admin.Secrets.Put(t.Context(), "key", "a-confidential-value"))(t)
		h.raw.want(http.MethodPut, "/v1/types/app.elsewhere", `{"defaults":{"queue":"payments"}}`, http.StatusCreated, "")
		for options, want := range map[string]string{
			`{"queue":"payments"}`:                                 "queue is not allowed",
			`{"on_failure":"billing.refund"}`:                      "on_failure is not allowed",
			`{"on_failure":"app.elsewhere"}`:                       "on_failure is not allowed",
			`{"on_failure":"exec"}`:                                "on_failure",
			`{"secrets":["key"]}`:                                  "secrets is not allowed",
			`{"max_attempts":1000}`:                                "max_attempts",
			`{"requires":"a=("}`:                                   "requires",
			`{"rate":[{"key_from":"payload.x","n":1,"per":"1s"}]}`: "rate/0/key_from",
			`{"type":"exec"}`:                                      "type is not an option",
			`{"payload":1}`:                                        "payload is not an option",
			`[]`:                                                   "must be a JSON object",
			`{"tags":["` + strings.Repeat("x", wire.MaxOptionsBytes) + `"]}`: "must be a JSON object",
		} {
			d := h.dispatch(`{"type":"app.a"}`)
			h.handBack(d, options)
			j := h.job(d.Job)
			failure := cmp.Or(j.Error, new(job.Failure))
			if j.State != job.Failed || len(j.Attempts) != 0 || failure.Kind != "invalid_option" || !strings.Contains(failure.Message, want) {
				t.Fatalf("%.60s: the job is %s with %+v, want an error with %q", options, j.State, failure, want)
			}

			h.raw.want(http.MethodPost, "/v1/jobs/"+j.ID.String()+"/retry", "", http.StatusOK, "")
			retried := h.next()
			equal(t, retried.Unset, d.Unset)
			h.agent.send(wire.Message{Result: &wire.Result{Job: j.ID, Fence: retried.Fence, Outcome: "completed"}})
		}
	})
}

func TestHandBackCannotCancelOtherJobs(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		const limit = `"concurrency":[{"key":"k","limit":1,"when_full":"cancel_oldest"}]`
		victim := h.dispatch(`{"type":"app.b",` + limit + `}`)
		d := h.dispatch(`{"type":"app.a"}`)
		h.handBack(d, `{`+limit+`}`)
		equal(t, h.job(d.Job).State, job.Pending)
		equal(t, h.job(victim.Job).CancelRequested, false)
	})
}

func TestHandBackDisplacesJobsOfItsOwnType(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		const limit = `"concurrency":[{"key":"k","limit":1,"when_full":"cancel_oldest"}]`
		enqueued := h.dispatch(`{"type":"app.a",` + limit + `}`)
		h.handBack(h.dispatch(`{"type":"app.a"}`), `{`+limit+`}`)
		equal(t, h.job(enqueued.Job).CancelRequested, true)
	})
}

func TestHandBackPaysRateOnce(t *testing.T) {
	runHandBackTest(t, func(t *testing.T, h *handBackTest) {
		const limited = `{"type":"app.a","rate":[{"key":"k","n":3,"per":"24h","burst":3}]}`
		burst := []*wire.Dispatch{h.dispatch(limited), h.dispatch(limited), h.dispatch(limited)}
		for _, d := range burst {
			h.handBack(d, `{"max_attempts":1}`)
		}

		start := time.Now()
		for range burst {
			equal(t, h.next().MaxAttempts, 1)
		}
		equal(t, time.Since(start) < time.Second, true)

		h.raw.want(http.MethodPost, "/v1/jobs", limited, http.StatusCreated, "")
		equal(t, h.job(burst[2].Job+1).State, job.Pending)
	})
}
