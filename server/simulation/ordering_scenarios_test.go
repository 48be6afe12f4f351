package simulation

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

func changeOrderedJobs(s *scenarioRun) {
	ordered := jsonObject{"ordering_key": "list"}
	first := s.submit(newTask("first"), ordered, jsonObject{"delay": "1h"})
	paused := s.submit(newTask("paused"), ordered)
	middle := s.submit(newTask("middle"), ordered)
	computed := s.submit(newTask("computed"), jsonObject{"ordering_key_from": "'li' + 'st'", "priority": 9, "unique": true})
	last := s.submit(newTask("last"), ordered)
	s.want(computed.path, jsonObject{"state": "scheduled", "ordering_key": "list", "job_ahead": middle.id})
	s.wantRejection(paused.path+"/promote", nil, "job_not_first")
	s.wantRejection("/v1/jobs", withFields(newTask("computed"), jsonObject{"unique": jsonObject{"on_conflict": "replace"}}), "not_unique")

	s.post(middle.path+"/cancel", nil)
	s.post(last.path+"/cancel", nil)
	s.post(middle.path+"/retry", nil)
	s.want(computed.path, jsonObject{"job_ahead": paused.id})
	s.want(middle.path, jsonObject{"job_ahead": computed.id})

	s.post(paused.path+"/pause", nil)
	s.post(first.path+"/promote", nil)
	s.wantStarts("first")
	s.post(paused.path+"/resume", nil)
	s.wantStarts("paused computed middle")
}

func cancelOrderedJobsInBulk(s *scenarioRun) {
	ordered := jsonObject{"ordering_key": "bulk"}
	delayed := withFields(newTask("delayed"), ordered, jsonObject{"delay": "1h"})
	batch := s.create("batches", "/v1/batches", jsonObject{"jobs": []jsonObject{delayed, withFields(newTask("member"), ordered)}})
	s.submit(newTask("outsider"), ordered)
	s.post(batch.path+"/cancel", nil)
	s.wantStarts("outsider")

	first := s.submit(delayed)
	second := s.submit(newTask("second"), ordered)
	other := s.submit(newTask("other"), jsonObject{"ordering_key": "other", "delay": "1h"})
	s.runOperation("cancel", ordered)
	s.wantState("cancelled", first, second)
	s.wantState("scheduled", other)
}

// holdOrderedJob checks that a job waits while the attempt ahead of it may still be running.
func holdOrderedJob(s *scenarioRun) {
	ordered := jsonObject{"ordering_key": "held"}
	held := s.submit(jsonObject{"type": "work", "max_attempts": 1, "payload": jsonObject{"end": "unknown"}}, ordered)
	s.submit(newTask("behind"), ordered)
	s.wantState("running", held)
	s.wantStarts("")

	time.Sleep(10 * time.Second)
	s.wantState("failed", held)
	s.wantStarts("behind")
}

func orderJobsFromEveryRoute(s *scenarioRun) {
	ordered := func(name string) jsonObject { return jsonObject{"type": "task.ordered", "payload": name} }
	defaults := jsonObject{"ordering_key_from": "'routes'"}
	// The schedule is older than the type's key, so its tick must supply the key.
	s.put("/v1/schedules/ordered", jsonObject{"expressions": "@every 10s", "template": ordered("tick")})
	s.put("/v1/types/task.ordered", jsonObject{"defaults": defaults})
	first := s.submit(ordered("first"), jsonObject{"delay": "1h"})
	time.Sleep(10 * time.Second)
	s.request(http.MethodDelete, "/v1/schedules/ordered", nil)

	s.put("/v1/schedules/literal", jsonObject{"expressions": "@yearly", "template": withFields(newTask("manual"), jsonObject{"ordering_key": "routes"})})
	s.post("/v1/schedules/literal/run", nil)
	s.post("/v1/batches", jsonObject{"jobs": []jsonObject{{"type": "work"}}, "on_success": ordered("callback")})
	s.submit(newProgram(jsonObject{"name": "detach", "detach": ordered("detached")}))
	s.putWorkflow("ordered", jsonObject{"job": "task", "with": "step", "ordering_key": "routes"})
	s.startRun("ordered")

	// The schema rejects the first failure handler, which therefore never takes a place.
	s.put("/v1/types/task.strict", jsonObject{"defaults": defaults})
	failing := jsonObject{"type": "work", "payload": jsonObject{"end": "permanent"}}
	rejected := s.submit(failing, jsonObject{"on_failure": "task.strict", "delay": "1h"})
	s.put("/v1/types/task.strict", jsonObject{"defaults": defaults, "schema": jsonObject{"type": "string"}})
	s.post(rejected.path+"/promote", nil)
	s.wantState("failed", s.list("jobs", "type=task.strict", 1)...)
	s.submit(failing, jsonObject{"on_failure": "task.ordered", "delay": nil})
	s.wantStarts("")

	s.post(first.path+"/promote", nil)
	s.wantStarts("first tick manual callback detached step task.ordered")
}

// skipDeniedCallback checks that a callback which is created in the failed state does not block its key.
func skipDeniedCallback(s *scenarioRun) {
	s.put("/v1/identities/former", jsonObject{"roles": []jsonObject{{"role": "operator", "namespace": "default"}}})
	var issued struct{ Token string }
	s.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/tokens", Body: encodeJSON(jsonObject{"identity": "former"})}, &issued)
	ordered := jsonObject{"ordering_key": "denied"}
	var batch struct{ ID job.ID }
	body := encodeJSON(jsonObject{"open": true, "on_complete": withFields(newTask("callback"), ordered)})
	s.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/batches", Body: body, Token: issued.Token}, &batch)

	s.request(http.MethodDelete, "/v1/identities/former", nil)
	s.post(newResource("batches", batch.ID).path+"/close", nil)
	s.wantState("failed", s.list("jobs", "ordering_key=denied", 1)...)
	s.submit(newTask("next"), ordered)
	s.wantStarts("next")
}

// rejectOrderedChildren checks that a job cannot wait for work that could be behind it.
func rejectOrderedChildren(s *scenarioRun) {
	s.put("/v1/types/task.child", jsonObject{"defaults": jsonObject{"ordering_key": "family"}})
	s.putWorkflow("inner", jsonObject{"job": "task", "ordering_key": "family"})
	s.putWorkflow("outer", jsonObject{"workflow": "inner"})

	once := jsonObject{"max_attempts": 1}
	ofJob := s.submit(newProgram(jsonObject{"name": "child", "invoke": jsonObject{"type": "task.child"}}), once, jsonObject{"ordering_key": "parent"})
	ofRun := s.submit(newProgram(jsonObject{"name": "child", "invoke": jsonObject{"workflow": "outer"}}), once)
	s.want(ofJob.path, jsonObject{"state": "failed", "error": containing("could deadlock")})
	s.want(ofRun.path, jsonObject{"state": "failed", "error": containing("cannot have an ordering key")})
}

// retryChildWithAnotherKey checks that a child which keeps its key for a descendant stays in that key's list.
func retryChildWithAnotherKey(s *scenarioRun) {
	grandchild := scriptTask.With(s.addScript(scriptOf(blockFor(8 * time.Second))))
	script := s.addScript(scriptOf(childStep("grandchild", grandchild)))
	parent := s.submitScript(func(ctx context.Context, j *agent.Job[string]) error {
		_, err := agent.Invoke(ctx, "child", scriptTask.With(script, task.OrderingKey("attempt-"+strconv.Itoa(j.Attempt))))
		return err
	})
	child := s.child(parent, "child", 0)
	s.submit(newTask("next"), jsonObject{"ordering_key": "attempt-1"})

	s.cancel(child)
	s.wantState("failed", parent)
	s.post(parent.path+"/retry", nil)
	s.want(child.path, jsonObject{"ordering_key": "attempt-1", "keeps_keys_for": nil})
	time.Sleep(20 * time.Second)
	s.wantStarts("next")
}
