package simulation

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// families are the generators, grouped by resource. They use few names, so that most edits and
// deletions hit something that is in use.
var families = [][]generator{
	jobRequests, queueRequests, typeRequests, limitRequests, batchRequests, bulkRequests, scheduleRequests,
	workflowRequests, agentRequests, clusterRequests, reads, faults, randomScenarios(),
}

// namedResources are the families whose resources are defined once and then used in the background.
var namedResources = [][]generator{scheduleRequests, workflowRequests}

// No agent handles the type "orphan" or serves the queue "idle". Only clients submit "alarm" jobs.
func (g *gen) jobType() string {
	return pick(g, "work", "work", "work", "work", "work", "mail", "mail", "raw", "raw", "raw", "orphan")
}

func (g *gen) queue() string    { return pick(g, "default", "default", "bulk", "bulk", "bulk", "idle") }
func (g *gen) key() string      { return pick(g, "k1", "k2", "k3") }
func (g *gen) agent() string    { return pick(g, agentNames...) }
func (g *gen) selector() string { return pick(g, "zone=a", "zone=b", "zone=a", "gpu=yes", "id=*") }
func (g *gen) duration() string { return pick(g, "1s", "1s", "2s", "5s", "20s", "1ms", "36500d") }
func (g *gen) reason() obj      { return g.some(50, "reason", fill(g.size(500))) }

func (g *gen) pause() obj {
	return with(g.reason(), pick(g, obj{}, obj{"for": g.duration()}, obj{"for": "2s"}, obj{"until": secondsFromNow(g.IntN(10))}))
}

// pauseOrResume pauses or resumes the resource at path.
func (g *gen) pauseOrResume(path string) {
	if g.chance(40) {
		g.post(path+"/pause", g.pause())
	} else {
		g.post(path+"/resume", nil)
	}
}

func (g *gen) retention() obj {
	return g.some(50, "completed", g.duration(), "failed", g.duration(), "cancelled", g.duration())
}

// payload returns a payload for a job of the given type; see task.
func (g *gen) payload(typ string) any {
	millis := pick(g, 0, 0, 0, 5, 200, 1500, 4000, 12_000)
	switch {
	case g.chance(15):
		return g.value(job.MaxPayload)
	case typ == "raw":
		return obj{"ms": millis, "send": g.several(3, g.rawMessage), "result": g.rawResult()}
	}
	return with(obj{"ms": millis}, g.some(45,
		"do", pick(g, "checkpoint", "log", "progress", "step", "sleep", "signal", "bytes", "result"),
		"size", g.size(job.MaxCheckpoint),
		"end", pick(g, "fail", "flaky", "permanent", "permanent", "snooze", "panic"),
	))
}

// rawMessage returns a message that an agent may send while it runs a job.
func (g *gen) rawMessage() obj {
	text := pick[any](g, "", "", nil, "eA==")
	if g.chance(35) {
		return obj{"checkpoint": obj{"seq": 1 + g.IntN(2), "data": text}}
	}
	return pick(g,
		obj{"progress": g.some(60, "percent", pick(g, 0, 50, 100), "message", text, "step", 0, "steps", 0)},
		obj{"log": obj{"lines": pick(g, []any{}, []any{obj{"seq": 1, "time_ms": 0, "level": "info", "text": text}})}},
		obj{"step": with(obj{"name": pick(g, "a", "b")}, g.some(80, "result", g.value(1000)))},
		obj{"start": obj{"running_ms": 0}},
	)
}

func (g *gen) rawResult() obj {
	failure := pick[any](g, nil, obj{}, obj{"kind": "", "message": "", "stack": "", "permanent": true}, obj{"message": fill(5000), "exit_code": 0})
	return pick(g,
		obj{"result": g.value(job.MaxPayload)}, obj{"result_bytes": pick[any](g, "", nil, "eA==")},
		obj{"outcome": "failed", "error": failure}, obj{"outcome": "timed_out", "error": failure},
		obj{"outcome": "snoozed", "snooze_ms": pick(g, 0, 1000)},
		obj{"outcome": "snoozed", "snooze_ms": 2000, "wait": obj{"step": "w", "signal": pick(g, "", "go")}},
	)
}

func (g *gen) claim(key string) obj {
	return with(obj{"key": key}, g.some(50, "limit", 1+g.IntN(3), "units", 1+g.IntN(2),
		"when_full", pick(g, "queue", "drop", "cancel_oldest", "keep_newest")))
}

// policies returns the fields that both jobs and the defaults of a type may have.
func (g *gen) policies() obj {
	return g.some(12,
		"queue", g.queue(), "priority", g.IntN(10), "max_attempts", 1+g.IntN(3), "timeout", g.duration(), "lease", "30s",
		"retry", pick(g, obj{"backoff": "fixed", "initial": g.duration()}, obj{"backoff": "list", "delays": []any{"1s", "2s"}}, obj{}),
		"tags", pick(g, []any{}, []any{"t1"}, []any{"t2", "t1", fill(job.MaxTag)}),
		"concurrency", pick(g, []any{g.claim(g.key())}, []any{g.claim(g.key())}, []any{g.claim("k1"), g.claim("k2")}),
		"rate", []any{with(obj{"key": g.key()}, pick(g, obj{}, obj{"n": 1 + g.IntN(5), "per": "1s"}), g.some(20, "when_full", "drop"))},
		"fairness_key", g.key(), "requires", g.selector(), "placement", pick(g, "sticky "+g.key(), "spread zone"),
	)
}

// template returns a job as schedules and batch callbacks accept it.
func (g *gen) template() obj {
	typ := g.jobType()
	o := with(g.policies(), obj{"type": typ, "payload": g.payload(typ)}, g.some(6,
		"metadata", pick(g, obj{}, obj{"m": ""}, obj{"m": fill(job.MaxLabelValue)}),
		"retention", g.duration(), "expires_in", g.duration(), "correlation_id", g.key(),
	))
	if g.chance(4) {
		delete(o, "payload")
		o["payload_bytes"] = pick(g, "", "AAEC", fill(g.size(job.MaxPayload/3)*4))
	}
	return o
}

func (g *gen) submission() obj {
	o := g.template()
	if g.chance(5) {
		o["type"] = "alarm"
	}
	if g.chance(55) {
		return o
	}
	return with(o, pick(g,
		obj{"delay": g.duration()}, obj{"run_at": secondsFromNow(g.IntN(20) - 5)},
		obj{"idempotency_key": pick(g, g.key(), g.unique("key-"), fill(job.MaxKeyBytes))},
		obj{"unique": with(obj{"by": []any{pick(g, "queue", "queue", "tags", "payload")}}, g.some(60, "on_conflict", pick(g, "return", "reject", "replace", "replace")),
			pick(g, obj{}, obj{}, obj{"period": "5s"}, obj{"states": []any{"scheduled", "pending"}}))},
		obj{"debounce": with(obj{"key": g.key(), "wait": "2s"}, g.some(50, "max_wait", "5s"))},
		obj{"collect": obj{"key": g.key(), "max": 2 + g.IntN(3), "wait": "3s"}},
		obj{"depends_on": obj{"jobs": []any{g.ref("job")}, "on_failure": pick(g, "fail", "go_on", "wait")}},
		obj{"depends_on": []any{"@job:0", "@job:1"}},
		obj{"batch": g.ref("batch")},
	))
}

func (g *gen) jobChange() obj {
	return with(pick(g, obj{"priority": g.IntN(10)}, obj{"queue": g.queue()}, obj{"payload": g.payload("work")}),
		pick(g, obj{}, obj{}, obj{"delay": g.duration()}, obj{"run_at": nil}))
}

func (g *gen) filter() obj {
	return pick(g, obj{"type": g.jobType()}, obj{"queue": g.queue()}, obj{"tag": "t1"})
}

var jobRequests = []generator{
	{120, func(g *gen) { g.post("/v1/jobs", g.submission()) }},
	{8, func(g *gen) { g.post("/v1/jobs/batch"+pick(g, "", "?atomic=true"), g.several(4, g.submission)) }},
	{16, func(g *gen) { g.post("/v1/jobs/"+g.ref("job")+"/cancel", g.reason()) }},
	{24, func(g *gen) { g.post("/v1/jobs/"+g.ref("job")+pick(g, "/retry", "/retry", "/promote"), nil) }},
	{16, func(g *gen) { g.pauseOrResume("/v1/jobs/" + g.ref("job")) }},
	{16, func(g *gen) { g.patch("/v1/jobs/"+g.ref("job"), g.jobChange()) }},
	{12, func(g *gen) { g.delete("/v1/jobs/" + g.ref("job")) }},
	{12, func(g *gen) { g.post("/v1/jobs/"+g.ref("job")+"/signals/"+pick(g, "go", "other"), g.value(1000)) }},
}

var queueRequests = []generator{
	{12, func(g *gen) { g.pauseOrResume("/v1/queues/" + g.queue()) }},
	{4, func(g *gen) { g.put("/v1/queues/"+g.queue()+"/retention", g.retention()) }},
	{4, func(g *gen) { g.delete("/v1/queues/" + g.queue()) }},
}

var typeRequests = []generator{
	{8, func(g *gen) {
		g.put("/v1/types/"+g.jobType(), g.some(40,
			"description", fill(g.size(job.MaxDescription)), "defaults", g.policies(), "retention", g.retention(),
			"schema", pick(g, obj{}, obj{"type": "object"}, obj{"properties": obj{"ms": obj{"maximum": 5000}}}),
			"errors", []any{pick(g, obj{"match": "*planned*", "do": "snooze", "delay": "1h"}, obj{"match": "*", "do": "retry"})},
		))
	}},
	{8, func(g *gen) { g.pauseOrResume("/v1/types/" + g.jobType()) }},
	{6, func(g *gen) { g.delete("/v1/types/" + g.jobType()) }},
}

func (g *gen) limit() obj {
	return g.some(60, "concurrency", 1+g.IntN(4), "rate", obj{"n": 1 + g.IntN(10), "per": "1s"}, "weight", 1+g.IntN(3), "description", "")
}

var limitRequests = []generator{
	{6, func(g *gen) { g.put("/v1/limits/"+g.key(), g.limit()) }},
	{4, func(g *gen) { g.patch("/v1/limits/"+g.key(), g.limit()) }},
	{8, func(g *gen) { g.pauseOrResume("/v1/limits/" + g.key()) }},
	{4, func(g *gen) { g.delete("/v1/limits/" + g.key()) }},
}

var batchRequests = []generator{
	{12, func(g *gen) {
		g.post("/v1/batches", with(g.some(75, "jobs", g.several(3, g.template), "open", g.chance(60)), g.some(25,
			"parent", g.ref("batch"), "tags", []any{}, "metadata", obj{},
			"on_success", g.template(), "on_failure", g.template(), "on_complete", g.template(),
		)))
	}},
	{6, func(g *gen) { g.post("/v1/batches/"+g.ref("batch")+"/jobs", g.several(3, g.template)) }},
	{8, func(g *gen) { g.post("/v1/batches/"+g.ref("batch")+"/close", nil) }},
	{4, func(g *gen) { g.post("/v1/batches/"+g.ref("batch")+"/cancel", g.reason()) }},
	{4, func(g *gen) { g.delete("/v1/batches/" + g.ref("batch")) }},
}

func (g *gen) deadLetters() obj {
	return pick(g, obj{"ids": []any{g.ref("job"), g.ref("job")}}, obj{"filter": g.filter()})
}

var bulkRequests = []generator{
	{8, func(g *gen) {
		o := with(obj{"action": pick(g, job.BulkActions()...), "filter": g.filter()}, g.some(30, "per_second", 1+g.IntN(20)))
		if o["action"] == "set" {
			o["set"] = g.jobChange()
		}
		g.post("/v1/operations", o)
	}},
	{2, func(g *gen) { g.post("/v1/operations/"+g.ref("operation")+"/cancel", nil) }},
	{4, func(g *gen) {
		g.post("/v1/dead-letters/redrive", with(g.deadLetters(), g.some(30, "queue", g.queue(), "payload", g.payload("work"))))
	}},
	{2, func(g *gen) { g.post("/v1/dead-letters/purge", g.deadLetters()) }},
}

func (g *gen) schedulePath() string { return "/v1/schedules/" + g.name("s1", "s2", "s3") }

func (g *gen) timing() obj {
	return with(obj{
		"expressions": pick(g, "@every 1s", "@every 1s", "@every 2s", "@every 5s", "* * * * *"),
		"overlap":     pick(g, "allow", "skip", "queue_one", "queue_one", "queue_one", "cancel_running"),
	}, g.some(10,
		"jitter", "500ms", "timezone", "Europe/Berlin", "end", secondsFromNow(20), "start", secondsFromNow(g.IntN(10)-5),
		"exclude", []any{}, "description", "", "catch_up", pick(g, obj{"policy": "none"}, obj{"policy": "all", "max": 3}),
	))
}

var scheduleRequests = []generator{
	{24, func(g *gen) {
		// A job that outlasts the interval makes ticks overlap.
		target := obj{"template": pick(g, g.template(), obj{"type": "work", "payload": obj{"ms": 4000}})}
		if g.chance(45) {
			target = with(obj{"workflow": g.workflow()}, g.some(50, "input", g.input()))
		}
		g.put(g.schedulePath(), with(g.timing(), target))
	}},
	{8, func(g *gen) {
		g.patch(g.schedulePath(), pick(g, g.timing(), obj{"template": obj{"payload": g.payload("work")}},
			obj{"template": nil, "workflow": g.workflow()}, obj{"template": g.template(), "workflow": nil, "input": nil}))
	}},
	{1, func(g *gen) {
		g.put("/v1/schedules/local", obj{"expressions": "@every 20s", "agent": edgeAgent, "template": obj{"type": "local", "payload": g.payload("local")}})
	}},
	{8, func(g *gen) { g.pauseOrResume(pick(g, g.schedulePath(), g.schedulePath(), "/v1/schedules/local")) }},
	{4, func(g *gen) {
		g.post(pick(g, g.schedulePath(), g.schedulePath(), "/v1/schedules/local")+"/run", g.reason())
	}},
	{2, func(g *gen) {
		g.post(g.schedulePath()+"/backfill", obj{"from": secondsFromNow(-8), "to": secondsFromNow(-g.IntN(8))})
	}},
	{6, func(g *gen) { g.delete(pick(g, g.schedulePath(), "/v1/schedules/local")) }},
}

func (g *gen) agentPath() string { return "/v1/agents/" + g.agent() }

var agentRequests = []generator{
	{4, func(g *gen) {
		g.patch(pick(g, g.agentPath(), "/v1/agents?selector="+g.selector()), obj{"server_labels": obj{pick(g, "gpu", "zone"): pick[any](g, "yes", "", nil, nil)}})
	}},
	{2, func(g *gen) { g.post(g.agentPath()+"/cordon", g.pause()) }},
	{6, func(g *gen) { g.post(pick(g, g.agentPath()+"/uncordon", "/v1/agents/uncordon?selector=id=*"), nil) }},
	{1, func(g *gen) {
		g.post(g.agentPath()+pick(g, "/drain", "/restart", "/shutdown"), with(g.reason(), g.some(30, "now", true)))
	}},
	{2, func(g *gen) { g.delete(g.agentPath()) }},
	{8, func(g *gen) {
		send := pick(g, g.put, g.patch)
		send(g.agentPath()+"/twin/"+pick(g, "desired", "desired", "reported"), g.some(60, "a", g.value(job.MaxTwin-20), "b", nil))
	}},
	{1, func(g *gen) { g.patch("/v1/twins?selector="+g.selector(), obj{"a": g.value(1000)}) }},
	{2, func(g *gen) { g.delete(g.agentPath() + "/twin") }},
	{2, func(g *gen) {
		g.post(pick(g, g.agentPath()+"/call/work", "/v1/call/work")+"?timeout=1s", g.payload("work"))
	}},
}

var clusterRequests = []generator{
	{4, func(g *gen) {
		g.patch("/v1/settings", g.some(25,
			"lease", pick[any](g, "5s", "30s", nil), "max_lost", pick[any](g, 0, 100, nil), "max_snoozes", pick[any](g, 0, 1, nil),
			"cancel_grace", pick[any](g, "1s", nil), "ack_timeout", pick[any](g, "1s", nil), "agent_retention", "1m",
			"attempt_log_size", "16KiB", "event_feed_size", "1MiB", "idempotency_key_lifetime", pick[any](g, "1s", nil),
			"retention_completed", pick[any](g, "1s", nil), "retention_failed", pick[any](g, "1s", nil), "retention_cancelled", "1s",
		))
	}},
	{3, func(g *gen) {
		g.put("/v1/namespaces/"+pick(g, teamNamespace, tempNamespace), g.some(50, "description", ""))
	}},
	{2, func(g *gen) {
		g.put("/v1/namespaces/"+pick(g, "default", teamNamespace, tempNamespace)+"/retention", g.retention())
	}},
	{3, func(g *gen) { g.delete("/v1/namespaces/" + pick(g, teamNamespace, tempNamespace, tempNamespace)) }},
}

var reads = []generator{
	// These find the jobs and runs that the cluster created itself; see episode.remember.
	{8, func(g *gen) {
		g.get("/v1/jobs?limit=3&state=" + pick(g, "scheduled", "pending", "running", "failed,timed_out", "cancelled,expired"))
	}},
	{6, func(g *gen) {
		g.get("/v1/runs?limit=3&state=" + pick(g, "pending", "running", "paused", "failed,cancelled"))
	}},
	{10, func(g *gen) {
		g.get("/v1/jobs/" + g.ref("job") + pick(g, "", "/explain", "/logs", "/events", "/checkpoint", "/result"))
	}},
	{6, func(g *gen) { g.get("/v1/runs/" + g.ref("run") + pick(g, "", "/explain")) }},
	{2, func(g *gen) { g.get("/v1/batches/" + g.ref("batch") + pick(g, "", "/explain")) }},
	{2, func(g *gen) { g.get(g.schedulePath() + pick(g, "", "/next", "/ticks?limit=5")) }},
	{2, func(g *gen) { g.get(g.agentPath() + pick(g, "", "/history", "/twin")) }},
	{2, func(g *gen) { g.post("/v1/explain", g.submission()) }},
	{4, func(g *gen) {
		g.get("/v1/" + pick(g, "overview", "stats", "queues", "limits", "types", "agents", "twins", "workflows", "schedules", "settings",
			"dead-letters?limit=3", "events?limit=10", fmt.Sprint("queues/", g.queue()), fmt.Sprint("limits/", g.key())))
	}},
}

var faults = []generator{
	{50, func(g *gen) {
		g.sleep(pick(g, time.Millisecond, 30*time.Millisecond, 500*time.Millisecond, 2*time.Second))
	}},
	{3, func(g *gen) { g.add(op{Do: doFailover, For: pick(g, 0, 0, time.Second, 20*time.Second)}) }},
	{1, func(g *gen) {
		if g.chance(75) {
			g.add(op{Do: doRestart, For: pick(g, 0, 3*time.Second)})
			return
		}
		g.add(op{Do: doOutage, For: pick(g, time.Minute, 2*time.Hour, 8*24*time.Hour)})
		g.startAgents()
	}},
	{3, func(g *gen) { g.add(op{Do: pick(g, doStopAgent, doKillAgent, doDisconnect), Agent: g.agent()}) }},
	{12, func(g *gen) { g.add(op{Do: doStartAgent, Agent: g.agent()}) }},
}

func (g *gen) startAgents() {
	for _, name := range agentNames {
		g.add(op{Do: doStartAgent, Agent: name})
	}
}
