package simulation

import (
	"context"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// deploy starts an agent for one task, which notes the start of each job under the task's type.
func (s *scenarioRun) deploy(id string, definition api.Submission) {
	s.startExtraAgent(id, func(a *agent.Agent) {
		agent.Handle(a, task.Definition[any, int](definition), func(context.Context, *agent.Job[any]) (int, error) {
			s.noteStart(definition.Type)
			return 0, nil
		})
	})
}

func (s *scenarioRun) withdraw(id string) {
	s.agents[id].injectFault(doStopAgent)
	time.Sleep(2 * time.Second)
}

func failEarlyJobWithoutOrderingKey(s *scenarioRun) {
	early := s.submit(jsonObject{"type": "ledger", "payload": jsonObject{"account": "x"}})
	keyless := s.submit(jsonObject{"type": "ledger", "payload": jsonObject{}})
	unordered := s.submit(jsonObject{"type": "ledger", "without": []string{"ordering_key"}})
	s.post("/v1/queues/bulk/pause", nil)
	holder := s.submit(newBulkTask("holder"), jsonObject{"ordering_key": "x"})

	s.deploy("ledger", api.Submission{Type: "ledger", OrderingKeyFrom: "payload.account"})
	failed := func(advice string) jsonObject {
		return jsonObject{"state": "failed", "attempts": nil, "error": jsonObject{"kind": "invalid_option", "message": containing(advice)}}
	}
	s.want(early.path, failed("retry the job to run it with the key"))
	s.want(keyless.path, failed("without that key"))
	s.wantState("completed", unordered)
	s.wantStarts("ledger")

	s.post(early.path+"/retry", nil)
	s.want(early.path, jsonObject{"state": "scheduled", "ordering_key": "x", "job_ahead": holder.id})
	s.post("/v1/queues/bulk/resume", nil)
	s.wantStarts("holder ledger")

	s.post(keyless.path+"/retry", nil)
	s.want(keyless.path, jsonObject{"state": "completed", "warning": containing("declares ordering_key")})
	s.wantStarts("ledger")
}

func warnEarlyJobWithoutUnique(s *scenarioRun) {
	early := s.submit(jsonObject{"type": "index"})
	s.deploy("index", api.Submission{Type: "index", Unique: new(api.UniquePolicy), MaxAttempts: 2})
	s.want(early.path, jsonObject{"state": "completed", "max_attempts": 2, "warning": containing("declares unique")})
	s.wantStarts("index")
}

// delayEarlyJob checks that a delay counts from the submission.
func delayEarlyJob(s *scenarioRun) {
	overdue := s.submit(jsonObject{"type": "erase"})
	time.Sleep(30 * time.Second)
	early := s.submit(jsonObject{"type": "erase"})
	exempt := s.submit(jsonObject{"type": "erase", "without": []string{"delay"}})

	s.deploy("erase", api.Submission{Type: "erase", Delay: 30 * time.Second})
	s.wantState("completed", overdue, exempt)
	s.want(early.path, jsonObject{"state": "scheduled", "attempts": nil, "warning": nil})
	s.wantStarts("erase erase")

	time.Sleep(30 * time.Second)
	s.wantState("completed", early)
	s.wantStarts("erase")
}

// keepBacklogRunning checks that jobs never fail for an ordering key if they are unmarked, or handled through a pattern.
func keepBacklogRunning(s *scenarioRun) {
	s.deploy("backlog-1", api.Submission{Type: "backlog"})
	s.withdraw("backlog-1")
	unmarked, matched := s.submit(jsonObject{"type": "backlog"}), s.submit(jsonObject{"type": "wild.card"})

	s.deploy("backlog-2", api.Submission{Type: "backlog", OrderingKey: "line"})
	s.deploy("wild", api.Submission{Type: "wild.*", OrderingKey: "line"})
	s.wantState("completed", unmarked, matched)
	s.wantStarts("backlog wild.*")
}

func repeatRequestAcrossDeployment(s *scenarioRun) {
	version := func(n string) api.Submission {
		return api.Submission{Type: "sync", Metadata: map[string]string{"release": n}, Concurrency: []job.Concurrency{{Key: n, Limit: 1}}}
	}
	s.post("/v1/types/sync/pause", nil)
	s.deploy("sync-1", version("one"))
	replacing := jsonObject{"type": "sync", "unique": jsonObject{"on_conflict": "replace"}}
	keyed := jsonObject{"type": "sync", "idempotency_key": "once"}
	first, firstKeyed := s.submit(replacing), s.submit(keyed)

	s.withdraw("sync-1")
	s.deploy("sync-2", version("two"))
	second := s.submit(replacing)
	s.want(first.path, jsonObject{"id": second.id, "concurrency": containing("one")})

	s.withdraw("sync-2")
	s.deploy("sync-3", api.Submission{Type: "sync", OrderingKeyFrom: "payload.missing"})
	s.want(firstKeyed.path, jsonObject{"id": s.submit(keyed).id})
	s.wantRejection("/v1/jobs", jsonObject{"type": "sync"}, "invalid_value")

	s.post(first.path+"/cancel", nil)
	s.post(firstKeyed.path+"/cancel", nil)
}

func followDeclarationInSchedule(s *scenarioRun) {
	s.post("/v1/types/report/pause", nil)
	s.deploy("report-1", api.Submission{Type: "report"})
	s.put("/v1/schedules/report", jsonObject{"expressions": []string{"@every 1m"}, "overlap": "allow", "template": jsonObject{"type": "report"}})

	s.withdraw("report-1")
	s.deploy("report-2", api.Submission{Type: "report", Priority: new(9), Unique: new(api.UniquePolicy), OrderingKeyFrom: "payload.missing"})
	time.Sleep(3 * time.Minute)
	tick := s.list("jobs", "type=report", 1)[0] // the later ticks are duplicates
	s.want(tick.path, jsonObject{"priority": 9, "ordering_key": nil, "warning": containing("declares ordering_key")})
	s.want("/v1/health", jsonObject{"conditions": containing("schedule_ignores_option")})

	s.request(http.MethodDelete, "/v1/schedules/report", nil)
	s.post(tick.path+"/cancel", nil)
}

func deleteDeclaration(s *scenarioRun) {
	s.deploy("laptop", api.Submission{Type: "draft", Priority: new(1)})
	s.request(http.MethodDelete, "/v1/types/draft", nil)
	time.Sleep(2 * time.Second)
	s.want("/v1/types/draft", jsonObject{"revision": 0, "effective_options": containing(`"source":"task"`)})

	s.withdraw("laptop")
	s.put("/v1/types/draft", jsonObject{"description": "deleted first"})
	s.request(http.MethodDelete, "/v1/types/draft", nil)
	s.want("/v1/types/draft", jsonObject{"revision": 0, "description": nil})
	s.request(http.MethodDelete, "/v1/types/draft", nil)
	plain := s.submit(jsonObject{"type": "draft"})
	s.want(plain.path, jsonObject{"priority": job.DefaultPriority})
	s.post(plain.path+"/cancel", nil)
}
