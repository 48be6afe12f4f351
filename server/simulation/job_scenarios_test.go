package simulation

import (
	"context"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// editPayload checks the payload version, which a task returns as its result.
func editPayload(s *scenarioRun) {
	s.breakTasks("edited")
	edited := s.submit(newTask("original"), jsonObject{"delay": "1h"})
	s.request(http.MethodPatch, edited.path, jsonObject{"payload": "edited", "priority": 9, "queue": "bulk"})
	s.request(http.MethodPatch, edited.path, jsonObject{"payload": "edited"}) // the same payload keeps its version
	s.post(edited.path+"/promote", nil)

	s.post("/v1/dead-letters/retry", jsonObject{"ids": []any{edited.id}, "payload": "corrected", "queue": "default"})
	s.wantStarts("edited corrected")
	s.want(edited.path, jsonObject{"state": "completed", "result": 2})
}

// replacePayload checks that a replacement counts as an edit once the job has had an attempt.
func replacePayload(s *scenarioRun) {
	unique := jsonObject{"unique": jsonObject{"by": []string{"queue"}, "on_conflict": "replace"}}
	s.post("/v1/queues/bulk/pause", nil)
	s.breakTasks("second")
	replaced := s.submit(newBulkTask("first"), unique)
	s.submit(newBulkTask("second"), unique)
	s.post("/v1/queues/bulk/resume", nil)

	s.post("/v1/queues/bulk/pause", nil)
	s.post(replaced.path+"/retry", nil)
	s.submit(newBulkTask("third"), unique)
	s.post("/v1/queues/bulk/resume", nil)
	s.wantStarts("second third")
	s.want(replaced.path, jsonObject{"state": "completed", "result": 1})
}

// retryWithoutDependency checks that only a request for the job itself runs it after its dependency was deleted.
func retryWithoutDependency(s *scenarioRun) {
	s.breakTasks("dependency")
	dependency := s.submit(newTask("dependency"), jsonObject{"delay": "1h"})
	dependent := s.submit(newTask("dependent"), jsonObject{"depends_on": []any{dependency.id}, "tags": []string{"dependent"}})
	s.post(dependency.path+"/promote", nil)
	s.request(http.MethodDelete, dependency.path, nil)

	s.post("/v1/dead-letters/retry", jsonObject{"ids": []any{dependent.id}})
	op := s.runOperation("retry", jsonObject{"tag": "dependent"})
	s.want(op.path, jsonObject{"errors": containing("which was deleted")})
	s.wantStarts("dependency")

	s.post(dependent.path+"/retry", nil)
	s.wantStarts("dependent")
}

func pruneEmptyQueue(s *scenarioRun) {
	for _, queue := range []string{"emptied", "paused"} {
		only := s.submit(newTask("unserved"), jsonObject{"queue": queue})
		s.post(only.path+"/cancel", nil)
		if queue == "paused" {
			s.post("/v1/queues/paused/pause", nil)
		}
		s.request(http.MethodDelete, only.path, nil)
	}

	time.Sleep(65 * time.Second)
	s.want("/v1/queues/paused", jsonObject{"paused": true})
	for _, q := range listAll[struct{ Name string }](s.episode, "", "/v1/queues?", "queues") {
		if q.Name == "emptied" {
			s.t.Error("the empty queue is still listed")
		}
	}
}

// loseAgentOfScheduledCommand checks that a schedule shortens the lease of its command only if ticks cannot overlap.
func loseAgentOfScheduledCommand(s *scenarioRun) {
	const name = "commands"
	s.startExtraAgent(name, func(a *agent.Agent) {
		agent.Handle(a, "exec", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
			<-ctx.Done()
			return nil, context.Cause(ctx)
		})
	})
	template := jsonObject{"type": "exec", "payload": jsonObject{"argv": []string{"true"}}}
	for _, overlap := range []string{"allow", "skip"} {
		path := "/v1/schedules/" + overlap
		s.put(path, jsonObject{"expressions": "@every 10s", "overlap": overlap, "template": template})
		time.Sleep(11 * time.Second)
		s.post(path+"/pause", nil)
	}

	s.agents[name].injectFault(doKillAgent)
	time.Sleep(2 * time.Minute)
	s.wantState("running", s.list("jobs", "schedule=allow", 1)...)
	s.wantState("failed", s.list("jobs", "schedule=skip", 1)...)
}
