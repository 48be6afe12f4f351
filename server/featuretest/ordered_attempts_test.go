package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestDefaultAttemptsOfOrderedJobs(t *testing.T) {
	runDeclarationTest(t, func(_ *testing.T, d *declarationTest) {
		d.deploy("ordered", api.Submission{Type: "ordered", OrderingKey: "k"})
		d.deploy("limited", api.Submission{Type: "limited", OrderingKey: "k", MaxAttempts: 5})
		d.raw.want(http.MethodPut, "/v1/types/typed", `{"defaults":{"max_attempts":5}}`, http.StatusCreated, "")
		d.raw.want(http.MethodPut, "/v1/types/slow", `{"defaults":{"ordering_key":"k","retry":{"initial":"1m"}}}`, http.StatusCreated, "")

		for fields, want := range map[string]int{
			`"type":"plain"`:                                     5,
			`"type":"plain","ordering_key":"k"`:                  20,
			`"type":"plain","ordering_key":"k","max_attempts":5`: 5,
			`"type":"ordered"`:                                   20,
			`"type":"ordered","without":["ordering_key"]`:        5,
			`"type":"limited"`:                                   5,
			`"type":"typed","ordering_key":"k"`:                  5,
			`"type":"exec","payload":{"argv":["a"]},"ordering_key":"k","retry":{"initial":"2s"}`: 5,
			`"type":"slow"`: 20,
			`"type":"exec","payload":{"argv":["a"]},"ordering_key":"k"`: 1,
		} {
			attempts := fmt.Sprintf(`"max_attempts":%d,`, want)
			d.raw.want(http.MethodPost, "/v1/jobs", "{"+fields+"}", http.StatusCreated, attempts)
			d.raw.want(http.MethodPost, "/v1/batches", `{"jobs":[],"on_complete":{`+fields+`,"tags":["callback"]}}`, http.StatusCreated, "")
			d.raw.want(http.MethodGet, "/v1/jobs?tag=callback&limit=1", "", http.StatusOK, attempts)
		}

		d.raw.want(http.MethodPut, "/v1/schedules/s", `{"expressions":"@yearly","template":{"type":"ordered"}}`, http.StatusCreated, "")
		d.raw.want(http.MethodPost, "/v1/schedules/s/run", `{}`, http.StatusCreated, `"max_attempts":5,`)

		const repeated = `{"type":"plain","ordering_key":"k","idempotency_key":"once"}`
		d.raw.want(http.MethodPost, "/v1/jobs", repeated, http.StatusCreated, "")
		d.raw.want(http.MethodPost, "/v1/jobs", repeated, http.StatusOK, "")
	})
}

func TestOrderSurvivesAnOutage(t *testing.T) {
	for _, route := range []string{"handler", "step"} {
		t.Run(route, func(t *testing.T) {
			runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
				var isUp atomic.Bool
				received := make(chan string, 3)
				d.sim.StartAgent(agent.Config{ID: "w", Slots: 4}, func(a *agent.Agent) {
					agent.Handle(a, "deliver", func(ctx context.Context, j *agent.Job[string]) (int, error) {
						deliver := func(context.Context) (int, error) {
							if !isUp.Load() {
								return 0, errors.New("the partner is down")
							}
							received <- j.Args
							return 0, nil
						}
						if route == "step" {
							return agent.Step(ctx, "send", deliver)
						}
						return deliver(ctx)
					})
				})
				submit := func(payload string) *job.Job {
					return succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "deliver", Payload: payload, OrderingKey: "partner"}))(t)
				}

				first := submit("1")
				time.Sleep(time.Minute)
				equal(t, len(d.conditions(api.ConditionOrderingKeyBlocked)), 0)

				submit("2")
				submit("3")
				time.Sleep(20 * time.Second)
				found := d.conditions(api.ConditionOrderingKeyBlocked)
				if len(found) != 1 || found[0].Job != first.ID || !strings.Contains(found[0].Error, "the partner is down") {
					t.Fatalf("got the conditions %+v, want one for job %d", found, first.ID)
				}

				isUp.Store(true)
				equal(t, <-received+<-received+<-received, "123")
				time.Sleep(20 * time.Second)
				equal(t, len(d.conditions(api.ConditionOrderingKeyBlocked)), 0)
			})
		})
	}
}
