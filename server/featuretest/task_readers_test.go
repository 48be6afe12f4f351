package featuretest_test

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

func TestJobTakesNothingFromAnotherApplication(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("shop", api.Submission{Type: "cleanup", Requires: "app=shop", Priority: new(9), Secrets: []string{"shop"}, OrderingKey: "shop"})
		for requires, isShop := range map[string]bool{
			"": true, "app=shop,zone=a": true, "zone=a": true, "app!=billing": true, "app=shop|billing": true, "id=other": true,
			"app=billing": false, "zone=a,app=billing": false, `labels.app == "billing"`: false,
		} {
			j := succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "cleanup", Requires: requires}))(t)
			if (j.Priority == 9) != isShop || (len(j.Secrets) > 0) != isShop {
				t.Errorf("%q: got priority %d and the secrets %q", requires, j.Priority, j.Secrets)
			}
		}

		// The shop's declaration stays in effect, so these options come from the other application's worker.
		billing := task.Definition[any, int]{Type: "cleanup", Requires: "app=billing", MaxAttempts: 2, OrderingKey: "billing", Delay: time.Second}
		d.sim.StartAgent(agent.Config{ID: "billing", Labels: map[string]string{"app": "billing"}}, func(a *agent.Agent) {
			agent.Handle(a, billing, func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
		})
		d.raw.want(http.MethodPost, "/v1/types/cleanup/resume", "", http.StatusOK, "")
		id := succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "cleanup", Requires: "app=billing"}))(t).ID
		time.Sleep(5 * time.Second)
		j := succeeds(d.admin.Jobs.Get(t.Context(), id))(t)
		equal(t, j.State, job.Completed)
		equal(t, j.MaxAttempts, 2)
		equal(t, j.OrderingKey, "billing")
		equal(t, j.RunAt, j.CreatedAt.Add(job.Second))
	})
}

func TestAnotherApplicationsOrderedJobsDoNotOverlap(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		d.deploy("shop", api.Submission{Type: "sync", Requires: "app=shop", OrderingKey: "shop"})
		billing := task.Definition[any, int]{Type: "sync", Requires: "app=billing", OrderingKey: "billing"}
		var running atomic.Int32
		d.sim.StartAgent(agent.Config{ID: "billing", Slots: 4, Labels: map[string]string{"app": "billing"}}, func(a *agent.Agent) {
			agent.Handle(a, billing, func(context.Context, *agent.Job[any]) (int, error) {
				defer running.Add(-1)
				concurrent := running.Add(1)
				time.Sleep(time.Second)
				return int(concurrent), nil
			})
		})
		d.raw.want(http.MethodPost, "/v1/types/sync/resume", "", http.StatusOK, "")

		var ids []job.ID
		for range 3 {
			ids = append(ids, succeeds(d.admin.Submit(t.Context(), api.Submission{Type: "sync", Requires: "app=billing"}))(t).ID)
		}
		time.Sleep(10 * time.Second)
		for _, id := range ids {
			equal(t, string(succeeds(d.admin.Jobs.Get(t.Context(), id))(t).Result), "1")
		}
	})
}

var digestTask = api.Submission{
	Type: "digest", Queue: "mail", Priority: new(9), MaxAttempts: 1, Tags: []string{"old"}, Delay: time.Minute, ExpiresIn: time.Hour,
	Unique: new(api.UniquePolicy), Retention: time.Hour, Metadata: map[string]string{"team": "old"},
	OrderingKeyFrom: "payload.user", Concurrency: []job.Concurrency{{KeyFrom: "payload.user", Limit: 2}},
}

func TestScheduleShowsItsTasksOptions(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		const definition = `{"expressions":"@yearly","overlap":"skip","template":{"type":"digest","payload":{"user":"ada"},"delay":"0s"}}`
		d.raw.want(http.MethodPut, "/v1/schedules/older", definition, http.StatusCreated, "")
		d.deploy("w", digestTask)

		d.raw.want(http.MethodGet, "/v1/schedules?queue=mail&tag=old", "", http.StatusOK, `"name":"older"`)
		d.raw.want(http.MethodGet, "/v1/schedules?queue=default", "", http.StatusOK, `"schedules":[]`)
		d.raw.want(http.MethodPost, "/v1/schedules/older/run", `{}`, http.StatusCreated, `"queue":"mail"`)

		s := succeeds(d.admin.Schedules.Get(t.Context(), "older"))(t)
		equal(t, strings.Join(s.Warnings, "; "), "")
		equal(t, s.Template.Unique != nil && slices.Contains(s.Inherited, "unique"), true)
	})
}

func TestSavedScheduleKeepsFollowingItsTask(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		old := d.deploy("old", digestTask)
		const definition = `{"expressions":"@yearly","template":{"type":"digest","payload":{"user":"ada"},"resources":{"gpu":1}}}`
		edits := map[string]func(*api.Schedule){
			"untouched": nil,
			"unchanged": func(*api.Schedule) {},
			"described": func(s *api.Schedule) { s.Description = "new" },
			"urgent":    func(s *api.Schedule) { s.Template.Priority = 8 },
		}
		for name, edit := range edits {
			d.raw.want(http.MethodPut, "/v1/schedules/"+name, definition, http.StatusCreated, "")
			if s := succeeds(d.admin.Schedules.Get(t.Context(), name))(t); edit != nil {
				edit(s)
				succeeds(d.admin.Schedules.PutBody(t.Context(), name, s, client.Precondition{}))(t)
			}
		}

		d.raw.want(http.MethodPut, "/v1/schedules/moved", definition, http.StatusCreated, "")
		moved := succeeds(d.admin.Schedules.Get(t.Context(), "moved"))(t)
		moved.Template.Queue = "undeclared"
		saved := succeeds(d.admin.Schedules.PutBody(t.Context(), "moved", moved, client.Precondition{}))(t).Template
		equal(t, saved.MaxAttempts == 1 && saved.Unique == nil, true)

		d.raw.want(http.MethodPut, "/v1/schedules/moved", definition, http.StatusOK, "")
		const written = `{"expressions":"@yearly","template":{"type":"plain","queue":"mail"}}`
		revision := client.Precondition{Revision: succeeds(d.admin.Schedules.Get(t.Context(), "moved"))(t).Rev}
		saved = succeeds(d.admin.Schedules.PutBody(t.Context(), "moved", json.RawMessage(written), revision))(t).Template
		equal(t, saved.Queue, "mail")

		old.Stop()
		d.deploy("new", api.Submission{Type: "digest", MaxAttempts: 2})
		time.Sleep(2 * time.Second)
		want := succeeds(d.admin.Schedules.Get(t.Context(), "untouched"))(t).Template
		equal(t, want.MaxAttempts, 2)
		for name := range edits {
			got := succeeds(d.admin.Schedules.Get(t.Context(), name))(t).Template
			if name == "urgent" {
				equal(t, got.Priority, 8)
				got.Priority = want.Priority
			}
			equal(t, string(succeeds(json.Marshal(got))(t)), string(succeeds(json.Marshal(want))(t)))
		}
	})
}

func TestTasksAreListedBeforeTheirFirstJob(t *testing.T) {
	runDeclarationTest(t, func(t *testing.T, d *declarationTest) {
		worker := d.sim.StartAgent(agent.Config{ID: "w"}, func(a *agent.Agent) {
			for _, definition := range []task.Definition[any, int]{{Type: "plain"}, {Type: "echo"}, {Type: "declared", Priority: new(9)}} {
				agent.Handle(a, definition, func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
			}
		})
		d.raw.want(http.MethodPut, "/v1/types/other", `{}`, http.StatusCreated, "")
		listed := func() string {
			var names []string
			for row, err := range d.admin.Types.List(t.Context(), client.TypeOptions{PageSize: 1}) {
				mustSucceed(t, err)
				d.raw.want(http.MethodGet, "/v1/types/"+row.Name, "", http.StatusOK, "")
				names = append(names, row.Name)
			}
			return strings.Join(names, " ")
		}
		equal(t, listed(), "declared other plain")
		d.raw.want(http.MethodDelete, "/v1/types/plain", "", http.StatusNotFound, "no definition or declared options")

		// Saving a task as it was fetched defines no type, whose defaults would be access rules.
		fetched := d.raw.want(http.MethodGet, "/v1/types/declared", "", http.StatusOK, "")
		d.raw.want(http.MethodPut, "/v1/types/declared", fetched, http.StatusOK, `"revision":0`)

		worker.Stop()
		time.Sleep(2 * time.Second)
		equal(t, listed(), "declared other")
	})
}
