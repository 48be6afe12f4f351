package simulation

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/treetest"
	"github.com/orrery-io/orrery/internal/workload"
)

// scenarios are generators of fixed sequences of operations. On a healthy cluster, together they
// produce every kind of command; see TestEveryCommandKind. They also occur in random episodes,
// where their requests may fail. The expensive scenarios have a weight of zero and run only in
// allScenarioOps.
//
// A scenario must sleep long enough for the agents and the leader's services to do everything that
// it expects. Time is virtual, so the necessary sleep does not depend on the speed of the machine.
var scenarios = append([]weightedGenerator{
	{0, func(g *opBuilder) { // an idle leader records its uptime, while a job becomes old enough to be trimmed
		g.post("/v1/jobs", jsonObject{"type": "work", "idempotency_key": "trimmed"})
		g.sleep(6 * time.Minute)
	}},
	{1, func(g *opBuilder) { // checkpoints, logs, progress, output, steps and signals from handlers
		for _, do := range []string{"checkpoint", "log", "progress", "stream", "converse", "step", "signal"} {
			g.post("/v1/jobs", jsonObject{"type": "work", "payload": jsonObject{"do": do, "ms": 2500, "size": 1}})
		}
		g.sleep(4 * time.Second)
		g.post("/v1/jobs/@job:0/signals/go", jsonObject{})
	}},
	{0, func(g *opBuilder) { // a job with an empty checkpoint is retried after a restart, so the node and the replicas read it from different places
		g.post("/v1/jobs", jsonObject{"type": "raw", "retry": jsonObject{"backoff": "fixed", "initial": "5s"}, "payload": jsonObject{
			"ms": 100, "send": []jsonObject{{"checkpoint": jsonObject{"seq": 1, "data": ""}}}, "result": jsonObject{"outcome": "failed", "error": jsonObject{}},
		}})
		g.sleep(time.Second)
		g.add(operation{MethodOrAction: doRestart})
		g.sleep(10 * time.Second)
	}},
	{1, func(g *opBuilder) { // a new leader resumes quiet sessions, one of which holds a job
		g.post("/v1/jobs", jsonObject{"type": "work", "payload": jsonObject{"ms": 12_000}})
		g.sleep(8 * time.Second)
		g.add(operation{MethodOrAction: doTransfer})
		g.sleep(5 * time.Second)
	}},
	{0, func(g *opBuilder) { // a lease grows, and then expires while its handler ignores that
		g.patch("/v1/settings", jsonObject{"lease": "3s"})
		g.post("/v1/jobs", jsonObject{"type": "work", "payload": jsonObject{"do": "ignore cancellation"}})
		g.sleep(8 * time.Second)
		g.add(operation{MethodOrAction: doSuspend, Duration: 10 * time.Second})
		g.sleep(30 * time.Second)
		g.patch("/v1/settings", jsonObject{"lease": nil})
	}},
	{1, func(g *opBuilder) { // a job that allows cleanup, and continues as new
		g.post("/v1/jobs", jsonObject{"type": "work", "retry": jsonObject{"initial": "100ms"}, "payload": jsonObject{"do": "saga"}})
		g.sleep(5 * time.Second)
	}},
	{1, func(g *opBuilder) { // sagas that are cancelled in each phase, and then rolled back or retried
		for _, force := range []bool{true, false} {
			key := pick(g, jsonObject{"ordering_key": "saga"}, jsonObject{"concurrency": []jsonObject{{"key": "saga", "limit": 1}}})
			g.post("/v1/jobs", withFields(key, jsonObject{"type": "work", "payload": jsonObject{"do": "saga block"}}))
			g.sleep(pick(g, 800*time.Millisecond, 2*time.Second))
			g.post("/v1/jobs/@job:0/cancel", jsonObject{"force": force})
			g.sleep(2 * time.Second)
			if force {
				g.post("/v1/jobs/@job:0/rollback", nil)
			}
			g.sleep(2 * time.Second)
			g.post("/v1/jobs/@job:0/retry", jsonObject{"from": "charge"})
			g.sleep(7 * time.Second)
		}
	}},
	{1, func(g *opBuilder) { // a job that expires gets a failure handler
		g.post("/v1/jobs", jsonObject{"type": "orphan", "expires_in": "1s", "correlation_id": "order-7", "on_failure": "work"})
		g.sleep(3 * time.Second)
	}},
	{1, func(g *opBuilder) { // a child step that times out
		step := jsonObject{"name": "all", "map": []jsonObject{{"type": "work"}, {"type": "orphan"}}, "timeout_ms": 500}
		g.post("/v1/jobs", jsonObject{"type": treetest.JobType, "payload": jsonObject{"steps": []jsonObject{step}}})
		g.sleep(2 * time.Second)
	}},
	{1, func(g *opBuilder) { // jobs that take their task's options, or cannot
		for _, options := range []jsonObject{
			{"queue": "bulk", "max_attempts": 1, "tags": []string{}, "concurrency": []jsonObject{{"key_from": "type", "limit": 1}}},
			{"max_attempts": -1},
		} {
			rate := []jsonObject{{"key": "declared", "n": 5, "per": "1s"}}
			g.post("/v1/jobs", jsonObject{"type": "raw", "rate": rate, "payload": jsonObject{"declare": options}})
		}
		g.sleep(2 * time.Second)
	}},
	{1, func(g *opBuilder) { // jobs that hold a lock while they wait for children that need it too
		lock := []jsonObject{{"key": "lock", "limit": 1}}
		child := jsonObject{"type": "work", "concurrency": lock, "payload": jsonObject{"ms": 1500}}
		steps := []jsonObject{{"name": "all", "map": []jsonObject{child, child}}}
		g.post("/v1/jobs/batch", slices.Repeat([]jsonObject{{"type": treetest.JobType, "concurrency": lock, "payload": jsonObject{"steps": steps}}}, 2))
		g.sleep(4 * time.Second)
	}},
	{1, func(g *opBuilder) { // ordered jobs, of which one is cancelled and one is retried
		ordered := func(end string) jsonObject {
			return jsonObject{"type": "work", "ordering_key": "order", "payload": jsonObject{"ms": 400, "end": end}}
		}
		g.post("/v1/jobs/batch", []jsonObject{ordered("permanent"), ordered("flaky"), ordered(""), ordered("unknown")})
		g.post("/v1/jobs/@job:1/cancel", nil)
		g.sleep(time.Second)
		g.post("/v1/jobs/@job:3/retry", nil)
		g.sleep(3 * time.Second)
	}},
	{1, func(g *opBuilder) { // a waiting job
		g.post("/v1/jobs/batch?atomic=true", []jsonObject{{"type": "orphan", "expires_in": "1s"}, {"type": "work", "delay": "1h"}})
		g.patch("/v1/jobs/@job:0", jsonObject{"priority": 9})
		g.post("/v1/jobs/@job:0/pause", nil)
		g.post("/v1/jobs/@job:0/cancel", nil)
		g.delete("/v1/jobs/@job:0")
		g.post("/v1/jobs", jsonObject{"type": "work", "delay": "1s"})
		g.sleep(2 * time.Second)
	}},
	{1, func(g *opBuilder) { // a held job
		g.post("/v1/jobs", jsonObject{"type": "work", "concurrency": []jsonObject{{"key": "held", "limit": 1}}, "payload": jsonObject{"end": "unknown"}})
		g.sleep(time.Second)
		g.post("/v1/jobs/@job:0/release", nil)
	}},
	{1, func(g *opBuilder) { // a job that is released from its lost agent
		g.post("/v1/jobs", jsonObject{"type": "work", "requires": "id=" + mainAgent, "lease": "2m", "payload": jsonObject{"ms": 3000}})
		g.sleep(time.Second)
		g.add(operation{MethodOrAction: doKillAgent, Agent: mainAgent})
		g.sleep(20 * time.Second)
		g.post("/v1/jobs/@job:0/release", nil)
		g.add(operation{MethodOrAction: doStartAgent, Agent: mainAgent})
		g.sleep(5 * time.Second)
	}},
	{1, func(g *opBuilder) { // a failing job
		g.post("/v1/jobs", jsonObject{"type": "work", "delay": "1h", "payload": jsonObject{"end": "permanent"}})
		g.post("/v1/jobs/@job:0/promote", nil)
		g.sleep(time.Second)
		g.post("/v1/jobs/@job:0/retry", nil)
		g.sleep(time.Second)
		g.post("/v1/dead-letters/retry", jsonObject{"ids": []string{"@job:0"}})
	}},
	{1, func(g *opBuilder) { // a queue, a type and a limit
		g.post("/v1/queues/spare/pause", jsonObject{"for": "1s"})
		g.put("/v1/queues/spare/retention", jsonObject{"completed": "1s"})
		g.put("/v1/types/spare", jsonObject{"description": "spare"})
		g.post("/v1/types/spare/pause", jsonObject{"for": "1s"})
		g.put("/v1/limits/spare", jsonObject{"concurrency": 1})
		g.put("/v1/limits/queue:*", jsonObject{"concurrency": 2, "rate": jsonObject{"n": 100, "per": "1s"}, "weight": 2})
		g.post("/v1/limits/spare/pause", jsonObject{"for": "1s"})
		g.sleep(2 * time.Second)
		g.delete("/v1/queues/spare")
		g.delete("/v1/types/spare")
		g.delete("/v1/limits/spare")
		g.delete("/v1/limits/queue:*")
	}},
	{1, func(g *opBuilder) { // a circuit opens, and a probe closes it
		g.put("/v1/types/mail", jsonObject{"circuit_breaker": true})
		g.post("/v1/jobs/batch", slices.Repeat([]jsonObject{{"type": "mail", "payload": jsonObject{"end": "flaky"}}}, 20))
		g.sleep(time.Minute)
	}},
	{1, func(g *opBuilder) { // a batch
		g.post("/v1/batches", jsonObject{"open": true, "jobs": []jsonObject{{"type": "orphan"}}})
		g.post("/v1/batches/@batch:0/close", nil)
		g.post("/v1/batches/@batch:0/cancel", nil)
		g.sleep(time.Second)
		g.delete("/v1/batches/@batch:0")
	}},
	{1, func(g *opBuilder) { // a bulk operation
		g.post("/v1/jobs/batch", slices.Repeat([]jsonObject{{"type": "orphan", "tags": []string{"bulk"}}}, 6))
		g.post("/v1/operations", jsonObject{"action": "cancel", "filter": jsonObject{"tag": "bulk"}, "per_second": 1})
		g.sleep(2 * time.Second)
		g.post("/v1/operations/@operation:0/cancel", nil)
	}},
	{1, func(g *opBuilder) { // schedules
		g.put("/v1/schedules/spare", jsonObject{"expressions": "@every 2s", "template": jsonObject{"type": "work"}})
		g.sleep(5 * time.Second)
		g.post("/v1/schedules/spare/run", nil)
		g.post("/v1/schedules/spare/pause", nil)
		g.post("/v1/schedules/pause?prefix=spare", nil)
		g.post("/v1/schedules/resume?prefix=spare", nil)
		g.delete("/v1/schedules/spare")
	}},
	{0, func(g *opBuilder) { // a schedule changes from a job to a workflow while a tick is queued
		g.put("/v1/workflows/edited", g.workflowWithMarkerStep("edited", jsonObject{"delay": "1s"}))
		g.put("/v1/schedules/edited", jsonObject{"expressions": "@every 2s", "overlap": "queue_one", "template": jsonObject{"type": "work", "payload": jsonObject{"ms": 5000}}})
		g.sleep(5 * time.Second)
		g.patch("/v1/schedules/edited", jsonObject{"expressions": "@yearly", "template": nil, "workflow": "edited"})
		g.sleep(6 * time.Second)
		g.delete("/v1/schedules/edited")
	}},
	{1, func(g *opBuilder) { // manual runs and retries take turns
		g.put("/v1/schedules/turns", jsonObject{"expressions": "@yearly", "overlap": "skip", "template": jsonObject{"type": "work", "payload": jsonObject{"ms": 500, "end": "permanent"}}})
		for range 3 {
			g.post("/v1/schedules/turns/run", nil)
		}
		g.sleep(2 * time.Second)
		g.post("/v1/dead-letters/retry", jsonObject{"filter": jsonObject{"schedule": "turns"}})
		g.sleep(700 * time.Millisecond)
		g.delete("/v1/schedules/turns")
	}},
	{1, func(g *opBuilder) { // a triggered run and a signaled run
		trigger := jsonObject{"name": "spare", "event": jsonObject{"type": "limit.set"}}
		g.put("/v1/workflows/spare", withFields(g.workflowWithMarkerStep("spare", jsonObject{"wait": jsonObject{"signal": "go", "timeout": "2s"}}), jsonObject{"triggers": []jsonObject{trigger}}))
		g.put("/v1/limits/trigger", jsonObject{"concurrency": 1})
		g.post("/v1/workflows/spare/runs", nil)
		g.post("/v1/runs/@run:0/signals/go", jsonObject{})
		g.sleep(4 * time.Second)
		g.delete("/v1/limits/trigger")
		g.delete("/v1/runs/@run:0")
		g.delete("/v1/workflows/spare")
	}},
	{1, func(g *opBuilder) { // a workflow whose runs each start another run, until the chain of runs reaches its length limit
		g.put("/v1/workflows/endless", g.workflowWithMarkerStep("endless", jsonObject{"workflow": "endless", "wait": false}))
		g.post("/v1/workflows/endless/runs", nil)
	}},
	{0, func(g *opBuilder) { // a run starts more calls than it has slots, so some are claimed when they leave the queue
		calls := slices.Repeat([]any{jsonObject{"call": "orphan", "needs": []any{}, "on_error": "continue"}}, 400)
		g.put("/v1/workflows/wide", g.workflowWithMarkerStep("wide", jsonObject{"steps": calls}))
		g.post("/v1/workflows/wide/runs", nil)
		g.sleep(time.Second)
	}},
	{1, func(g *opBuilder) { // a custom event triggers a run; the run then emits another event and waits for it
		workflow := g.workflowWithMarkerStep("relay", jsonObject{"emit": jsonObject{"type": "relay.sent", "data": "${{ run.id }}"}},
			jsonObject{"wait": jsonObject{"event": jsonObject{"type": "relay.sent", "if": "event.data == run.id"}, "timeout": "2s"}})
		g.put("/v1/workflows/relay", withFields(workflow, jsonObject{"triggers": []jsonObject{{"event": jsonObject{"type": "relay.requested"}}}}))
		g.post("/v1/events", jsonObject{"type": "relay.requested", "subject": "spare"})
	}},
	{1, func(g *opBuilder) { // a run is terminated while jobs, child runs and cleanup are unfinished at several depths
		stuck := jsonObject{"job": "orphan"}
		g.put("/v1/workflows/inner", withFields(g.workflowWithMarkerStep("inner", stuck), jsonObject{"finally": []any{jsonObject{"job": "work"}}}))
		g.put("/v1/workflows/detached", g.workflowWithMarkerStep("detached", jsonObject{"delay": "2s"}))
		loop := jsonObject{"if": "${{ size(input.items) > 0 }}", "steps": []any{
			jsonObject{"workflow": "detached", "wait": false},
			jsonObject{"foreach": "${{ input.items }}", "steps": []any{jsonObject{"parallel": jsonObject{"left": []any{stuck}, "right": []any{jsonObject{"workflow": "inner"}}}}}},
		}}
		g.put("/v1/workflows/outer", withFields(g.workflowWithMarkerStep("outer", loop), jsonObject{"concurrency": jsonObject{"key": "${{ input.key }}", "limit": 1}}))
		g.post("/v1/workflows/outer/runs", nil)
		g.post("/v1/workflows/outer/runs", jsonObject{"input": jsonObject{"items": []any{}}}) // waits for the concurrency key
		g.sleep(500 * time.Millisecond)
		g.post("/v1/runs/@run:1/terminate", nil)
		g.add(operation{MethodOrAction: http.MethodPost, Path: "/v1/runs/@run:1/retry"}) // terminationChecker fails if this has an effect
		g.sleep(500 * time.Millisecond)
		g.get("/v1/runs?workflow=detached&limit=1")
		g.post("/v1/runs/@run:0/signals/go", jsonObject{}) // the detached run must still be unfinished
		g.sleep(2 * time.Second)
		// These deletions succeed only if all the runs have finished.
		g.delete("/v1/runs/@run:2")
		g.delete("/v1/workflows/outer")
		g.delete("/v1/workflows/inner")
	}},
	{1, func(g *opBuilder) { // the rollbacks of two child runs fail; retries complete them and then resume the top-level run
		gate := jsonObject{"workflow": "gate"}
		g.put("/v1/workflows/gate", g.workflowWithMarkerStep("gate", jsonObject{"fail": "planned failure"}))
		g.put("/v1/workflows/saga", withFields(g.workflowWithMarkerStep("saga", jsonObject{"job": "work", "compensate": gate}, gate), jsonObject{"on_failure": "compensate"}))
		loop := jsonObject{"foreach": "${{ input.items }}", "steps": []any{jsonObject{"workflow": "saga", "on_error": "continue"}}}
		g.put("/v1/workflows/recovery", g.workflowWithMarkerStep("recovery", loop, jsonObject{"wait": jsonObject{"signal": "go", "timeout": "5s"}}))
		g.post("/v1/workflows/recovery/runs", nil)
		g.sleep(time.Second)
		g.post("/v1/runs/@run:0/retry", nil) // the compensations fail again
		g.sleep(time.Second)
		g.put("/v1/workflows/gate", g.workflowWithMarkerStep("gate"))
		g.post("/v1/runs/@run:0/retry", nil)
		g.sleep(time.Second)
		g.post("/v1/runs/@run:0/retry", jsonObject{"from": "stamp"}) // "from" is rejected while a rollback is incomplete
		g.sleep(time.Second)
		g.post("/v1/runs/@run:0/signals/go", jsonObject{}) // the run must have reached its last step
		g.sleep(time.Second)
		g.delete("/v1/workflows/recovery")
		g.delete("/v1/workflows/saga")
		g.delete("/v1/workflows/gate")
	}},
	{1, func(g *opBuilder) { // an agent and its twin
		const path = "/v1/agents/" + jsonAgent
		g.patch(path, jsonObject{"server_labels": jsonObject{"gpu": "yes"}})
		g.put(path+"/twin/desired", jsonObject{"mode": "night"})
		g.post(path+"/cordon", jsonObject{"for": "1s"})
		g.post(path+"/shutdown", jsonObject{"now": true})
		g.sleep(5 * time.Second)
		g.delete(path + "/twin")
		g.delete(path)
		g.add(operation{MethodOrAction: doStartAgent, Agent: jsonAgent})
	}},
	{0, func(g *opBuilder) { // an artifact that is deleted, uploaded again and expires
		const path = "/v1/artifacts/sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a"
		g.put(path, jsonObject{})
		g.get(path + "/content")
		g.delete(path)
		g.put(path+"?retention=1m", jsonObject{})
		g.sleep(125 * time.Second)
	}},
	{1, func(g *opBuilder) { // an alert whose delivery fails
		g.put("/v1/channels/pager", jsonObject{"type": "webhook", "url": "http://127.0.0.1:9/"})
		g.put("/v1/alerts/a1", jsonObject{"channel": "pager", "events": []string{"job.submitted"}, "group_wait": "1s"})
		g.post("/v1/jobs", jsonObject{"type": "work"})
		g.sleep(5 * time.Second)
		g.post("/v1/alerts/a1/mute", jsonObject{"for": "1h"})
		g.post("/v1/alerts/a1/unmute", nil)
		g.delete("/v1/alerts/a1")
	}},
	{0, func(g *opBuilder) { // rollouts that complete, roll back and are terminated; a delivered alert; apply and export
		g.startCheckedWork()
		g.sleep(5 * time.Second)
		g.add(operation{MethodOrAction: doTerminate, MustSucceed: true})
		g.add(operation{MethodOrAction: doAudit})
	}},
	{1, func(g *opBuilder) { // a namespace
		g.put("/v1/namespaces/spare", nil)
		g.delete("/v1/namespaces/spare")
	}},
	{0, func(g *opBuilder) { // a job with so many dependents that releasing them takes more than one log entry
		g.post("/v1/jobs", jsonObject{"type": "orphan"})
		g.post("/v1/jobs/batch", slices.Repeat([]jsonObject{{"type": "orphan", "retention": "1s", "depends_on": []string{"@job:0"}}}, 501))
		g.post("/v1/jobs/@job:501/cancel", nil)
		g.sleep(time.Second)
	}},
	{0, func(g *opBuilder) { g.post("/v1/cluster/resume?force=true", nil) }},
	{0, func(g *opBuilder) { // a database that exceeds its size limit
		g.patch("/v1/settings", jsonObject{"retention_size": "1MiB"})
		for range 60 { // repeating one payload keeps the frozen log in internal/testing/compat small
			g.post("/v1/jobs", jsonObject{"type": "orphan", "payload": string(workload.New(0).JSON(20_000))})
		}
		g.sleep(12 * time.Second)
		g.post("/v1/jobs", jsonObject{"type": "work", "idempotency_key": "trimmed"})
		g.patch("/v1/settings", jsonObject{"retention_size": nil})
	}},
	{0, func(g *opBuilder) { // an event feed that exceeds its size limit
		g.patch("/v1/settings", jsonObject{"event_feed_size": "1MiB"})
		for range 1 + (1<<20)/(job.MaxEventDataBytes/2) {
			g.post("/v1/events", jsonObject{"type": "order.paid", "data": string(workload.New(0).JSON(job.MaxEventDataBytes * 3 / 4))})
		}
		g.sleep(10 * time.Second)
	}},
	{0, func(g *opBuilder) { // create state that expires, and wait for its removal: an old lease, a rate limit, a sticky key and finished operations
		g.post("/v1/jobs", jsonObject{"type": "work", "placement": "sticky spare", "rate": []jsonObject{{"key": "spare", "n": 1, "per": "1s"}}})
		g.patch("/v1/settings", jsonObject{"lease": "10s"})
		g.sleep(time.Minute)
		g.add(operation{MethodOrAction: doOutage, Duration: 8 * 24 * time.Hour})
		g.startAgents()
		g.sleep(70 * time.Second)
	}},
}, accessScenarios...)

// randomScenarios returns the scenarios as generators for random episodes.
func randomScenarios() (all []weightedGenerator) {
	for _, s := range scenarios {
		all = append(all, weightedGenerator{s.weight, func(b *opBuilder) { b.emitVerbatim(s.emit) }})
	}
	return all
}

// allScenarioOps returns the operations of all scenarios, in order. Every request must succeed.
func allScenarioOps() []operation {
	b := &opBuilder{Rand: rand.New(rand.NewPCG(0, 0)), mustSucceed: true}
	b.emitSetupOps()
	for _, s := range scenarios {
		b.emitVerbatim(s.emit)
	}
	return b.ops
}
