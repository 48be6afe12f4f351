package simulation

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// TestUpgradeScenario is not parallel, because it changes schema.NewestSupportedVersion.
func TestUpgradeScenario(t *testing.T) {
	for version := range upgradeScenarios {
		runUpgradeScenario(t, version)
	}
}

// upgradeScenarios lists the scenarios by the cluster version at which they start. Each creates work, and returns
// the function to call after the upgrade.
var upgradeScenarios = map[int][]func(*scenarioRun) func(){
	1: {upgradeOrderedJob, upgradeLimitedJob, upgradeTemplates, upgradeFailedChild, upgradeEditedJob, upgradeSleepingJob},
	2: {upgradeDeclaredTask, upgradeKeptOutput, upgradeLockHolder, upgradeRateLimitedJob},
	3: {upgradeSagas, upgradeEarlyJob},
}

// runUpgradeScenario creates work under the given cluster version, and finishes it under the newest one.
func runUpgradeScenario(t *testing.T, version int) []*logRecord {
	t.Helper()
	newest := schema.NewestSupportedVersion
	defer func() { schema.NewestSupportedVersion = newest }()
	schema.NewestSupportedVersion = version

	return runCheckedScenarios(t, func(s *scenarioRun) {
		s.want("/v1/cluster", jsonObject{"cluster_version": version})
		s.post("/v1/queues/bulk/pause", nil)
		var checks []func()
		for _, prepare := range upgradeScenarios[version] {
			checks = append(checks, prepare(s))
		}

		s.stopNodes()
		schema.NewestSupportedVersion = newest
		s.heal()
		time.Sleep(15 * time.Second) // the agents reconnect
		s.want("/v1/cluster", jsonObject{"cluster_version": newest})
		for _, check := range checks {
			check()
		}
	})
}

func upgradeOrderedJob(s *scenarioRun) func() {
	ordered := withFields(newTask("ordered"), jsonObject{"ordering_key": "early"})
	s.wantRejection("/v1/jobs", ordered, "schema_too_old")

	return func() {
		s.submit(ordered)
		s.wantStarts("ordered")
	}
}

// upgradeLimitedJob checks that a job from version 1 keeps no lock between its attempts, which would block its child.
func upgradeLimitedJob(s *scenarioRun) func() {
	lock := withLock("old")
	s.put("/v1/types/task.locked", jsonObject{"defaults": lock})
	child := withFields(newBulkTask("child"), jsonObject{"type": "task.locked"})
	parent := s.submit(newProgram(jsonObject{"name": "wait", "signal": "go"}, jsonObject{"name": "child", "invoke": child}), lock)
	payload := jsonObject{"do": "step", "end": "unknown"}
	held := s.submit(jsonObject{"type": "work", "payload": payload, "delay": "1h", "retry": jsonObject{"backoff": "fixed", "initial": "1h"}}, lock)

	return func() {
		s.post(parent.path+"/signals/go", nil)
		s.post(held.path+"/promote", nil)
		time.Sleep(10 * time.Second)
		s.submit(newTask("rival"), lock)
		s.wantStarts("rival")

		s.post(parent.path+"/cancel", nil)
		s.post(parent.path+"/retry", nil)
		s.post("/v1/queues/bulk/resume", nil)
		s.wantStarts("child")
		s.wantState("completed", parent)
	}
}

// upgradeTemplates checks that a schedule and a callback take the ordering key that their type gets later.
func upgradeTemplates(s *scenarioRun) func() {
	ordered := func(name string) jsonObject { return jsonObject{"type": "task.ordered", "payload": name} }
	s.put("/v1/schedules/old", jsonObject{"expressions": "@yearly", "template": ordered("manual")})
	batch := s.create("batches", "/v1/batches", jsonObject{"open": true, "on_complete": ordered("callback")})

	return func() {
		s.put("/v1/types/task.ordered", jsonObject{"defaults": jsonObject{"ordering_key": "late"}})
		first := s.submit(ordered("first"), jsonObject{"delay": "1h"})
		s.post("/v1/schedules/old/run", nil)
		s.post(batch.path+"/close", nil)
		s.wantStarts("")

		s.post(first.path+"/promote", nil)
		s.wantStarts("first manual callback")
	}
}

func upgradeFailedChild(s *scenarioRun) func() {
	s.breakTasks("failed")
	parent := s.submit(newProgram(jsonObject{"name": "all", "map": []jsonObject{newTask("failed"), {"type": "orphan"}}}))
	child := s.child(parent, "all", 0)
	s.wantRejection(child.path+"/retry", nil, "job_owned_by_parent")
	s.wantStarts("failed")

	return func() {
		s.repairTasks()
		s.post(child.path+"/retry", nil)
		s.wantStarts("failed")
		s.wantState("completed", child)
	}
}

// upgradeEditedJob checks that only an edit after the upgrade raises the payload version.
func upgradeEditedJob(s *scenarioRun) func() {
	edited := s.submit(newTask("original"), jsonObject{"delay": "1h"})
	s.request(http.MethodPatch, edited.path, jsonObject{"payload": "before"})

	return func() {
		s.request(http.MethodPatch, edited.path, jsonObject{"payload": "after"})
		s.post(edited.path+"/promote", nil)
		s.wantStarts("after")
		s.want(edited.path, jsonObject{"result": 1})
	}
}

func upgradeSleepingJob(s *scenarioRun) func() {
	sleeping := s.submit(newProgram(jsonObject{"name": "read"}, jsonObject{"name": "sleep", "ms": time.Hour.Milliseconds()}))

	return func() {
		s.post(sleeping.path+"/promote", nil)
		s.wantState("completed", sleeping)
	}
}

// upgradeDeclaredTask checks that a worker's resources and options, and a schedule's share of them, are stored after the upgrade.
func upgradeDeclaredTask(s *scenarioRun) func() {
	declared := task.Definition[any, int]{Type: "declared", Priority: new(9), OrderingKey: "declared"}
	s.startGoAgent(agent.Config{ID: "gpu", Slots: 1, Resources: []agent.Resource{{Name: "gpu", Units: 2}}}, func(a *agent.Agent) {
		agent.Handle(a, declared, func(context.Context, *agent.Job[any]) (int, error) { return 0, nil })
	})
	time.Sleep(time.Second)
	s.want("/v1/agents/gpu", jsonObject{"resources": nil})
	s.put("/v1/schedules/declared", jsonObject{"expressions": "@yearly", "template": jsonObject{"type": declared.Type}})
	s.post("/v1/schedules/declared/run", nil)
	delayed := s.submit(jsonObject{"type": declared.Type, "delay": "1h"})

	return func() {
		s.want("/v1/agents/gpu", jsonObject{"resources": jsonObject{"gpu": 2}})
		s.post(delayed.path+"/promote", nil)
		s.want(delayed.path, jsonObject{"state": "completed", "priority": 9, "ordering_key": nil})

		s.post("/v1/schedules/declared/run", nil)
		s.want(s.list("jobs", "schedule=declared", 2)[1].path, jsonObject{"state": "completed", "ordering_key": "declared"})
	}
}

// upgradeKeptOutput checks that a retry from a step of version 2 keeps the earlier output, which was not stored.
func upgradeKeptOutput(s *scenarioRun) func() {
	j := s.submitScript(func(ctx context.Context, j *agent.Job[string]) error {
		_, err := agent.Step(ctx, "answer", func(context.Context) (any, error) { return nil, j.Send(j.Attempt) })
		if err != nil || j.Attempt > 1 {
			return err
		}
		return agent.Permanent(errPlanned)
	})

	return func() {
		s.post(j.path+"/retry", jsonObject{"from": "answer"})
		s.wantOutput(j, "2 2") // two missing bytes, and the second attempt's value
	}
}

// upgradeLockHolder checks that only a job that is cancelled after the upgrade keeps its lock for its child.
func upgradeLockHolder(s *scenarioRun) func() {
	cancelBeforeRival := func(holder resource, lock jsonObject) {
		s.submit(newTask("rival"), lock)
		s.cancel(holder)
	}
	cancelBeforeRival(s.submitChildren(withLock("before"), scriptOf(blockFor(3*time.Second))), withLock("before"))
	s.wantStarts("rival")

	slowAfterSignal := scriptOf(awaitGo, blockFor(3*time.Second))
	holder := s.submitChildren(withLock("after"), slowAfterSignal)
	time.Sleep(3 * time.Second)

	return func() {
		s.post(s.child(holder, "children", 0).path+"/signals/go", nil)
		cancelBeforeRival(holder, withLock("after"))
		s.wantStarts("")
		time.Sleep(3 * time.Second)
		s.wantStarts("rival")
	}
}

// upgradeRateLimitedJob checks that a job which was suspended at version 2 pays its rate limit once more.
func upgradeRateLimitedJob(s *scenarioRun) func() {
	limited := s.submitScript(scriptOf(awaitGo), onceAnHour("old"))

	return func() {
		s.post(limited.path+"/signals/go", nil)
		s.wantState("pending", limited)
		s.cancel(limited)
	}
}

// upgradeEarlyJob checks that only a job from after the upgrade takes its task's delay from a hand-back.
func upgradeEarlyJob(s *scenarioRun) func() {
	old := s.submit(jsonObject{"type": "erase"})

	return func() {
		early := s.submit(jsonObject{"type": "erase"})
		s.deploy("erase", api.Submission{Type: "erase", Delay: time.Hour})
		s.wantState("completed", old)
		s.wantState("scheduled", early)
		s.wantStarts("erase")
		s.cancel(early)
	}
}
