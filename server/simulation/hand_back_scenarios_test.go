package simulation

import (
	"net/http"
	"time"
)

// newDeclaringJob returns the submission of a job that rawAgent hands back with the given options.
func newDeclaringJob(options jsonObject) jsonObject {
	return jsonObject{"type": "raw", "payload": jsonObject{"declare": options}}
}

func handBackOptions(s *scenarioRun) {
	s.post("/v1/queues/bulk/pause", nil)
	options := withFields(jsonObject{"queue": "bulk", "max_attempts": 7}, withLock("declared"))
	declared := s.submit(newDeclaringJob(options), jsonObject{"rate": []jsonObject{{"key": "hourly", "n": 1, "per": "1h"}}})
	s.want(declared.path, jsonObject{"state": "pending", "queue": "bulk", "max_attempts": 7, "concurrency": containing("declared"), "attempts": nil})

	s.post("/v1/queues/bulk/resume", nil)
	s.wantState("completed", declared) // the first dispatch has returned the rate limit's only unit
}

func handBackInvalidOption(s *scenarioRun) {
	invalid := s.submit(newDeclaringJob(jsonObject{"max_attempts": -1}))
	s.want(invalid.path, jsonObject{"state": "failed", "error": jsonObject{"kind": "invalid_option"}})
}

func handBackCancelledJob(s *scenarioRun) {
	s.agents[rawAgent].stalledUntil.Store(time.Now().Add(2 * time.Second).UnixNano())
	cancelled := s.submit(newDeclaringJob(jsonObject{"max_attempts": 7}))
	s.post(cancelled.path+"/cancel", nil)
	s.want(cancelled.path, jsonObject{"state": "dispatched", "cancel_requested": true})

	time.Sleep(2 * time.Second)
	s.want(cancelled.path, jsonObject{"state": "cancelled", "attempts": nil})
}

func handBackAfterLostAttempt(s *scenarioRun) {
	lost := s.submit(jsonObject{"type": "raw", "payload": jsonObject{"ms": 20_000}})
	s.agents[rawAgent].injectFault(doKillAgent)
	time.Sleep(time.Minute)

	s.request(http.MethodPatch, lost.path, jsonObject{"payload": jsonObject{"declare": jsonObject{"max_attempts": 7}}})
	s.startAgent(rawAgent)
	time.Sleep(time.Second)
	s.want(lost.path, jsonObject{"state": "completed", "max_attempts": 7, "lost": 1})
}

// handBackDisplacingKey checks that a child cannot get a limit that would cancel its parent, from its task or its type.
func handBackDisplacingKey(s *scenarioRun) {
	limit := jsonObject{"concurrency": []jsonObject{{"key": "shared", "limit": 2}}, "max_attempts": 1}
	harmless := s.submit(newProgram(jsonObject{"name": "child", "invoke": newDeclaringJob(limit)}), limit)
	s.wantState("completed", harmless)

	displacing := jsonObject{"concurrency": []jsonObject{{"key": "shared", "limit": 2, "when_full": "cancel_oldest"}}}
	parent := s.submit(newProgram(jsonObject{"name": "child", "invoke": newDeclaringJob(displacing)}), limit)
	s.want(s.child(parent, "child", 0).path, jsonObject{"state": "failed", "error": jsonObject{"kind": "invalid_option", "message": containing("shares the concurrency key")}})

	s.put("/v1/types/task.displacing", jsonObject{"defaults": displacing})
	parent = s.submit(newProgram(jsonObject{"name": "child", "invoke": jsonObject{"type": "task.displacing"}}), limit)
	s.want(parent.path, jsonObject{"state": "failed", "error": containing("shares the concurrency key")})
}
