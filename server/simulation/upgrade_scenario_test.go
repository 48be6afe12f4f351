package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm/schema"
)

// TestUpgradeScenario is not parallel, because it changes schema.NewestSupportedVersion.
func TestUpgradeScenario(t *testing.T) { runUpgradeScenario(t) }

// runUpgradeScenario creates work under cluster version 1, and finishes it under the newest version.
func runUpgradeScenario(t *testing.T) []*logRecord {
	t.Helper()
	newest := schema.NewestSupportedVersion
	defer func() { schema.NewestSupportedVersion = newest }()
	schema.NewestSupportedVersion = 1

	return runCheckedScenarios(t, func(s *scenarioRun) {
		s.want("/v1/cluster", jsonObject{"cluster_version": 1})
		s.wantRejection("/v1/jobs", withFields(newTask("ordered"), jsonObject{"ordering_key": "early"}), "schema_too_old")
		s.post("/v1/queues/bulk/pause", nil)
		var checks []func()
		for _, prepare := range []func(*scenarioRun) func(){upgradeLimitedJob, upgradeTemplates, upgradeFailedChild, upgradeEditedJob, upgradeSleepingJob} {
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

// upgradeLimitedJob checks that a job from version 1 keeps no lock between its attempts, which would block its child.
// Like the functions below, it creates work and returns the function to call after the upgrade.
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
