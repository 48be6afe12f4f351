package simulation

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// takeEveryOptionInSchedule checks a schedule's job, because apply rather than the leader gives it its options.
func takeEveryOptionInSchedule(s *scenarioRun) {
	s.put("/v1/secrets/declared", jsonObject{"value": "not a real secret"})
	s.put("/v1/types/everything", jsonObject{"defaults": jsonObject{"resources": jsonObject{"gpu": 2}}})
	everything := task.Definition[any, int]{
		Type:        "everything",
		Queue:       "bulk",
		Priority:    new(8),
		MaxAttempts: 3,
		Retry:       api.RetryPolicy{Initial: time.Minute},
		Timeout:     time.Hour,
		Lease:       time.Minute,
		Tags:        []string{"declared"},
		Concurrency: []job.Concurrency{{Key: "everything", Limit: 2}},
		Rate:        []job.Rate{{Key: "everything", N: 10, Per: job.Hour}},
		FairnessKey: "tenant",
		Requires:    "zone=nowhere",
		Placement:   "pack",
		Resources:   map[string]int{"gpu": 1, "license": 1},
		OnFailure:   "task",
		Retention:   48 * time.Hour,
		Secrets:     []string{"declared"},
		Metadata:    map[string]string{"team": "billing"},
		ExpiresIn:   24 * time.Hour,
		OrderingKey: "everything",
		Unique:      new(api.UniquePolicy),
		Delay:       time.Minute,
	}
	resources := []agent.Resource{{Name: "gpu", Units: 2}, {Name: "license", Units: 1}}
	s.startGoAgent(agent.Config{ID: "everything", Slots: 1, Queues: []string{"default", "bulk"}, Resources: resources}, func(a *agent.Agent) {
		agent.Handle(a, everything, func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
	})
	time.Sleep(time.Second)

	template := jsonObject{"type": everything.Type, "resources": jsonObject{"disk": 5}}
	s.put("/v1/schedules/everything", jsonObject{"expressions": "@yearly", "template": template})
	s.post("/v1/schedules/everything/run", nil)
	tick := s.list("jobs", "schedule=everything", 1)[0]
	s.want(tick.path, jsonObject{
		"state":        "scheduled",
		"queue":        "bulk",
		"max_attempts": 3,
		"tags":         everything.Tags,
		"secrets":      everything.Secrets,
		"on_failure":   "task",
		"ordering_key": "everything",
		"resources":    jsonObject{"disk": 5, "gpu": 2, "license": 1},
	})
	s.cancel(tick)
}

// rejectDeclaredDuplicates checks that a rejection names the task's option that has caused it.
func rejectDeclaredDuplicates(s *scenarioRun) {
	s.deploy("single", api.Submission{Type: "single", Unique: new(api.UniquePolicy)})
	wantDeclared := func(path string, body any) {
		w := s.send(operation{MethodOrAction: http.MethodPost, Path: path, Body: encodeJSON(body)})
		if w.ok() || !strings.Contains(w.Body.String(), "declares unique") {
			s.t.Errorf("POST %s returned %d: %s, want a rejection that names the task's option", path, w.Code, w.Body)
		}
	}
	ofTenant := func(name string) jsonObject {
		return jsonObject{"type": "single", "metadata": jsonObject{"tenant": name}}
	}

	wantDeclared("/v1/batches", jsonObject{"jobs": []jsonObject{{"type": "single"}}})
	wantDeclared("/v1/jobs/batch?atomic=true", []jsonObject{ofTenant("a"), ofTenant("b")})

	s.deploy("strict", api.Submission{Type: "strict", Unique: &api.UniquePolicy{OnConflict: job.ConflictReject}})
	wantDeclared("/v1/jobs/batch?atomic=true", []jsonObject{{"type": "strict"}, {"type": "strict"}})
}

// blockTickByDeclaredKey checks that a tick is skipped while a submitted job holds the unique key of its task.
func blockTickByDeclaredKey(s *scenarioRun) {
	s.deploy("sweep", api.Submission{Type: "sweep", Unique: new(api.UniquePolicy)})
	holder := s.submit(jsonObject{"type": "sweep", "delay": "1h"})
	s.put("/v1/schedules/sweep", jsonObject{"expressions": "@every 10s", "template": jsonObject{"type": "sweep"}})
	time.Sleep(15 * time.Second)
	s.list("jobs", "schedule=sweep", 0)

	s.request(http.MethodDelete, "/v1/schedules/sweep", nil)
	s.cancel(holder)
}

// rerouteToDeclaredTask checks that an edited schedule keeps its waiting jobs if their replacements would be duplicates.
func rerouteToDeclaredTask(s *scenarioRun) {
	s.deploy("compact", api.Submission{Type: "compact", Unique: new(api.UniquePolicy)})
	scheduleOf := func(jobType string) jsonObject {
		return jsonObject{"expressions": "@yearly", "overlap": "queue_one", "template": jsonObject{"type": jobType}}
	}
	s.put("/v1/schedules/compact", scheduleOf("orphan"))
	s.post("/v1/schedules/compact/run", nil)
	s.post("/v1/schedules/compact/run", nil)

	s.put("/v1/schedules/compact", scheduleOf("compact"))
	s.list("jobs", "schedule=compact&type=orphan&state=scheduled,pending", 2)
}

// denyDeclaredFailureHandler checks that a failure handler fails if its creator has been deleted.
func denyDeclaredFailureHandler(s *scenarioRun) {
	s.deploy("notify", api.Submission{Type: "notify", Priority: new(9)})
	s.put("/v1/identities/former", jsonObject{"roles": []jsonObject{{"role": "operator", "namespace": "default"}}})
	var issued struct{ Token string }
	s.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/tokens", Body: encodeJSON(jsonObject{"identity": "former"})}, &issued)
	var failing struct{ ID job.ID }
	body := encodeJSON(withFields(newTask("failing"), jsonObject{"delay": "5s", "on_failure": "notify"}))
	s.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: body, Token: issued.Token}, &failing)

	s.request(http.MethodDelete, "/v1/identities/former", nil)
	s.breakTasks("failing")
	time.Sleep(10 * time.Second)
	s.wantStarts("failing")
	s.wantState("failed", s.list("jobs", "type=notify", 1)...)
}
