package simulation

import (
	"cmp"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/treetest"
)

// generatorFamilies holds the operation generators, grouped by resource. They draw from a small set
// of resource names, so that most edits and deletions affect a resource that is in use.
var generatorFamilies = [][]weightedGenerator{
	jobRequests, childRequests, queueRequests, typeRequests, limitRequests, batchRequests, bulkRequests, scheduleRequests,
	workflowRequests, agentRequests, artifactRequests, alertRequests, rolloutOperations, applyOperations,
	clusterRequests, readRequests, faultOperations, randomScenarios(),
}

// longLivedResourceFamilies holds the generators for schedules and workflows. These resources are
// defined once, and the server then keeps using them in the background.
var longLivedResourceFamilies = [][]weightedGenerator{scheduleRequests, workflowRequests}

// randomJobType returns a random job type. It sometimes returns "orphan", a type that no agent
// handles. It does not return "alarm", because only clients submit jobs of that type.
func (b *opBuilder) randomJobType() string {
	return pick(b, "work", "work", "work", "work", "work", "mail", "mail", "raw", "raw", "raw", "orphan")
}

func (b *opBuilder) randomQueue() string {
	return pick(b, "default", "default", "bulk", "bulk", "bulk", "idle")
}
func (b *opBuilder) randomLimitKey() string { return pick(b, "k1", "k2", "k3") }
func (b *opBuilder) randomAgent() string    { return pick(b, agentNames...) }
func (b *opBuilder) randomSelector() string {
	return pick(b, "zone=a", "zone=b", "zone=a", "gpu=yes", "id=*")
}

func (b *opBuilder) randomDuration() string {
	return pick(b, "1s", "1s", "2s", "5s", "20s", "1ms", "36500d")
}

func (b *opBuilder) randomReasonBody() jsonObject {
	return b.randomFields(50, "reason", fillerTextPlaceholder(b.randomSize(500)))
}

func (b *opBuilder) randomPauseBody() jsonObject {
	return withFields(b.randomReasonBody(), pick(b, jsonObject{}, jsonObject{"for": b.randomDuration()}, jsonObject{"for": "2s"}, jsonObject{"until": timePlaceholder(b.IntN(10))}))
}

// pauseOrResume pauses or resumes the resource at path.
func (b *opBuilder) pauseOrResume(path string) {
	if b.chance(40) {
		b.post(path+"/pause", b.randomPauseBody())
	} else {
		b.post(path+"/resume", nil)
	}
}

func (b *opBuilder) randomRetention() jsonObject {
	return b.randomFields(50, "completed", b.randomDuration(), "failed", b.randomDuration(), "cancelled", b.randomDuration())
}

// randomPayload returns a payload for a job of the given type; see jobScript.
func (b *opBuilder) randomPayload(typ string) any {
	millis := pick(b, 0, 0, 0, 5, 200, 1500, 4000, 12_000)
	switch {
	case b.chance(15):
		return b.randomJSONValue(job.MaxPayloadBytes)
	case typ == "raw":
		return jsonObject{"ms": millis, "send": b.randomList(3, b.randomAgentMessage), "result": b.randomAgentResult()}
	}
	return withFields(jsonObject{"ms": millis}, b.randomFields(45,
		"do", pick(b, "checkpoint", "log", "progress", "stream", "converse", "step", "sleep", "signal", "saga", "block", "bytes", "result", "unusable result"),
		"size", b.randomSize(job.MaxCheckpointBytes),
		"end", pick(b, "fail", "flaky", "permanent", "permanent", "snooze", "unknown", "refused", "unanswered", "panic"),
	))
}

// randomAgentMessage returns a message that an agent may send while it runs a job.
func (b *opBuilder) randomAgentMessage() jsonObject {
	text := pick[any](b, "", "", nil, "eA==")
	if b.chance(35) {
		return jsonObject{"checkpoint": jsonObject{"seq": 1 + b.IntN(2), "data": text}}
	}
	return pick(b,
		jsonObject{"progress": b.randomFields(60, "percent", pick(b, 0, 50, 100), "message", text, "step", 0, "steps", 0)},
		jsonObject{"log": jsonObject{"lines": pick(b, []any{}, []any{jsonObject{"seq": 1, "time_ms": 0, "level": "info", "text": text}})}},
		jsonObject{"step": withFields(jsonObject{"name": pick(b, "a", "b")}, b.randomFields(80, "result", b.randomJSONValue(1000)))},
		jsonObject{"step": jsonObject{"name": pick(b, "a", "w"), "error": b.randomFields(60, "kind", "k", "message", text)}},
		jsonObject{"step": jsonObject{"name": "w", "wait": b.randomFields(60, "signal", "go", "timeout_ms", pick(b, 0, 2000))}},
		jsonObject{"start": jsonObject{"running_ms": 0}},
		jsonObject{"chunk": b.randomFields(70, "offset", pick(b, -1, 0, 3, 1<<60), "log_seq", pick(b, -1, 1), "data", b.randomJSONValue(1000), "bytes", text)},
	)
}

func (b *opBuilder) randomAgentResult() jsonObject {
	failure := pick[any](b, nil, jsonObject{}, jsonObject{"kind": "", "message": "", "stack": "", "permanent": true}, jsonObject{"message": fillerTextPlaceholder(5000), "exit_code": 0})
	return pick(b,
		jsonObject{"result": b.randomJSONValue(job.MaxPayloadBytes)}, jsonObject{"result_bytes": pick[any](b, "", nil, "eA==")},
		jsonObject{"outcome": "failed", "error": failure}, jsonObject{"outcome": "timed_out", "error": failure},
		jsonObject{"outcome": "snoozed", "snooze_ms": pick(b, 0, 1000)},
		jsonObject{"outcome": pick(b, "replay", "not_ready")},
		jsonObject{"outcome": "suspended", "waits": pick(b, []string{"w"}, []string{"w", "a"}, []string{})},
	)
}

func (b *opBuilder) randomConcurrency(key string) jsonObject {
	return withFields(jsonObject{"key": key}, b.randomFields(50, "limit", 1+b.IntN(3), "units", 1+b.IntN(2),
		"when_full", pick(b, "queue", "drop", "cancel_oldest", "keep_newest")))
}

// randomErrorPatterns returns patterns for a retry filter or a catch handler.
func (b *opBuilder) randomErrorPatterns() []any {
	return pick(b, []any{"error"}, []any{"timeout", "panic"}, []any{"http:5xx", "fail"}, []any{"exit:75", "planned"})
}

// randomPolicies returns a random selection of the fields that are valid both in a job and in a job
// type's defaults.
func (b *opBuilder) randomPolicies() jsonObject {
	return b.randomFields(12,
		"queue", b.randomQueue(), "priority", b.IntN(10), "max_attempts", 1+b.IntN(3), "timeout", b.randomDuration(), "lease", "30s",
		"retry", withFields(pick(b, jsonObject{"backoff": "fixed", "initial": b.randomDuration()}, jsonObject{"backoff": "list", "delays": []any{"1s", "2s"}}, jsonObject{}),
			b.randomFields(40, "on", pick(b, []any{}, b.randomErrorPatterns()), "except", pick(b, []any{}, b.randomErrorPatterns()))),
		"tags", pick(b, []any{}, []any{"t1"}, []any{"t2", "t1", fillerTextPlaceholder(job.MaxTagBytes)}),
		"concurrency", pick(b, []any{b.randomConcurrency(b.randomLimitKey())}, []any{b.randomConcurrency(b.randomLimitKey())}, []any{b.randomConcurrency("k1"), b.randomConcurrency("k2")}),
		"rate", []any{withFields(jsonObject{"key": b.randomLimitKey()}, pick(b, jsonObject{}, jsonObject{"n": 1 + b.IntN(5), "per": "1s"}), b.randomFields(20, "when_full", "drop"))},
		"fairness_key", b.randomLimitKey(), "requires", b.randomSelector(), "placement", pick(b, "sticky "+b.randomLimitKey(), "spread zone", "lowest load", "highest load"),
	)
}

// randomTemplate returns a random job template of the form that schedules and batch callbacks
// accept.
func (b *opBuilder) randomTemplate() jsonObject {
	typ := b.randomJobType()
	o := withFields(b.randomPolicies(), jsonObject{"type": typ, "payload": b.randomPayload(typ)}, b.randomFields(6,
		"metadata", pick(b, jsonObject{}, jsonObject{"m": ""}, jsonObject{"m": fillerTextPlaceholder(job.MaxLabelValueBytes)}),
		"retention", b.randomDuration(), "expires_in", b.randomDuration(), "correlation_id", b.randomLimitKey(),
	))
	if b.chance(4) {
		delete(o, "payload")
		o["payload_bytes"] = pick(b, "", "AAEC", fillerTextPlaceholder(b.randomSize(job.MaxPayloadBytes/3)*4))
	}
	return o
}

func (b *opBuilder) randomSubmission() jsonObject {
	o := b.randomTemplate()
	if b.chance(5) {
		o["type"] = "alarm"
	}
	if b.chance(10) {
		o["on_failure"] = b.randomJobType()
	}
	if b.chance(8) {
		o["ordering_key"] = b.randomLimitKey()
	}
	if b.chance(55) {
		return o
	}
	return withFields(o, pick(b,
		jsonObject{"delay": b.randomDuration()}, jsonObject{"run_at": timePlaceholder(b.IntN(20) - 5)},
		jsonObject{"idempotency_key": pick(b, b.randomLimitKey(), b.uniqueName("key-"), fillerTextPlaceholder(job.MaxKeyBytes))},
		jsonObject{"unique": withFields(jsonObject{"by": []any{pick(b, "queue", "queue", "tags", "payload")}}, b.randomFields(60, "on_conflict", pick(b, "return", "reject", "replace", "replace")),
			pick(b, jsonObject{}, jsonObject{}, jsonObject{"period": "5s"}, jsonObject{"states": []any{"scheduled", "pending"}}))},
		jsonObject{"debounce": withFields(jsonObject{"key": b.randomLimitKey(), "wait": "2s"}, b.randomFields(50, "max_wait", "5s"))},
		jsonObject{"collect": jsonObject{"key": b.randomLimitKey(), "max": 2 + b.IntN(3), "wait": "3s"}},
		jsonObject{"depends_on": jsonObject{"jobs": []any{b.idPlaceholder("job")}, "on_failure": pick(b, "fail", "continue", "wait")}},
		jsonObject{"depends_on": []any{"@job:0", "@job:1"}},
		jsonObject{"batch": b.idPlaceholder("batch")},
	))
}

func (b *opBuilder) randomJobChange() jsonObject {
	if b.chance(25) {
		return jsonObject{"pinned_version": pick(b, "1", "2", "gone", "none")}
	}
	return withFields(pick(b, jsonObject{"priority": b.IntN(10)}, jsonObject{"queue": b.randomQueue()}, jsonObject{"payload": b.randomPayload("work")}),
		pick(b, jsonObject{}, jsonObject{}, jsonObject{"delay": b.randomDuration()}, jsonObject{"run_at": nil}))
}

func (b *opBuilder) randomFilter() jsonObject {
	return pick(b, jsonObject{"type": b.randomJobType()}, jsonObject{"queue": b.randomQueue()}, jsonObject{"tag": "t1"}, jsonObject{"type": treetest.JobType}, jsonObject{"pinned_version": "1"},
		jsonObject{"ordering_key": b.randomLimitKey()}, jsonObject{"error": "planned"})
}

var jobRequests = []weightedGenerator{
	{120, func(g *opBuilder) { g.post("/v1/jobs", g.randomSubmission()) }},
	{8, func(g *opBuilder) {
		g.post("/v1/jobs/batch"+pick(g, "", "?atomic=true"), g.randomList(4, g.randomSubmission))
	}},
	{16, func(g *opBuilder) { g.post("/v1/jobs/"+g.idPlaceholder("job")+"/cancel", g.randomReasonBody()) }},
	{24, func(g *opBuilder) {
		g.post("/v1/jobs/"+g.idPlaceholder("job")+pick(g, "/retry", "/retry", "/promote", "/release", "/rollback"), nil)
	}},
	{16, func(g *opBuilder) { g.pauseOrResume("/v1/jobs/" + g.idPlaceholder("job")) }},
	{16, func(g *opBuilder) { g.patch("/v1/jobs/"+g.idPlaceholder("job"), g.randomJobChange()) }},
	{12, func(g *opBuilder) { g.delete("/v1/jobs/" + g.idPlaceholder("job")) }},
	{12, func(g *opBuilder) {
		g.post("/v1/jobs/"+g.idPlaceholder("job")+"/signals/"+pick(g, "go", "other"), g.randomJSONValue(1000))
	}},
	{1, func(g *opBuilder) { // handlers that ignore a timeout and a cancellation during the following operations
		payload := jsonObject{"do": "block", "ms": 20_000}
		g.post("/v1/jobs", jsonObject{"type": "work", "payload": payload, "timeout": "1s", "max_attempts": 2})
		g.post("/v1/jobs", jsonObject{"type": "work", "payload": payload})
		g.sleep(time.Second)
		g.post("/v1/jobs/@job:0/cancel", nil)
	}},
}

var queueRequests = []weightedGenerator{
	{12, func(g *opBuilder) { g.pauseOrResume("/v1/queues/" + g.randomQueue()) }},
	{4, func(g *opBuilder) { g.put("/v1/queues/"+g.randomQueue()+"/retention", g.randomRetention()) }},
	{4, func(g *opBuilder) { g.delete("/v1/queues/" + g.randomQueue()) }},
}

var typeRequests = []weightedGenerator{
	{8, func(g *opBuilder) {
		g.put("/v1/types/"+g.randomJobType(), g.randomFields(40,
			"description", fillerTextPlaceholder(g.randomSize(job.MaxDescriptionBytes)), "defaults", g.randomPolicies(), "retention", g.randomRetention(), "circuit_breaker", true,
			"schema", pick(g, jsonObject{}, jsonObject{"type": "object"}, jsonObject{"properties": jsonObject{"ms": jsonObject{"maximum": 5000}}}),
			"error_rules", []any{pick(g, jsonObject{"match": "*planned*", "action": "snooze", "delay": "1h"}, jsonObject{"match": "*", "action": "retry"})},
		))
	}},
	{8, func(g *opBuilder) { g.pauseOrResume("/v1/types/" + g.randomJobType()) }},
	{6, func(g *opBuilder) { g.delete("/v1/types/" + g.randomJobType()) }},
}

func (b *opBuilder) randomLimit() jsonObject {
	return b.randomFields(60, "concurrency", 1+b.IntN(4), "rate", jsonObject{"n": 1 + b.IntN(10), "per": "1s"}, "weight", 1+b.IntN(3), "description", "")
}

var limitRequests = []weightedGenerator{
	{6, func(g *opBuilder) { g.put("/v1/limits/"+g.randomLimitKey(), g.randomLimit()) }},
	{4, func(g *opBuilder) { g.patch("/v1/limits/"+g.randomLimitKey(), g.randomLimit()) }},
	{8, func(g *opBuilder) { g.pauseOrResume("/v1/limits/" + g.randomLimitKey()) }},
	{4, func(g *opBuilder) { g.delete("/v1/limits/" + g.randomLimitKey()) }},
}

var batchRequests = []weightedGenerator{
	{12, func(g *opBuilder) {
		g.post("/v1/batches", withFields(g.randomFields(75, "jobs", g.randomList(3, g.randomTemplate), "open", g.chance(60)), g.randomFields(25,
			"parent", g.idPlaceholder("batch"), "tags", []any{}, "metadata", jsonObject{},
			"on_success", g.randomTemplate(), "on_failure", g.randomTemplate(), "on_complete", g.randomTemplate(),
		)))
	}},
	{6, func(g *opBuilder) {
		g.post("/v1/batches/"+g.idPlaceholder("batch")+"/jobs", g.randomList(3, g.randomTemplate))
	}},
	{8, func(g *opBuilder) { g.post("/v1/batches/"+g.idPlaceholder("batch")+"/close", nil) }},
	{4, func(g *opBuilder) { g.post("/v1/batches/"+g.idPlaceholder("batch")+"/cancel", g.randomReasonBody()) }},
	{4, func(g *opBuilder) { g.delete("/v1/batches/" + g.idPlaceholder("batch")) }},
}

func (b *opBuilder) randomDeadLetterSelection() jsonObject {
	return pick(b, jsonObject{"ids": []any{b.idPlaceholder("job"), b.idPlaceholder("job")}}, jsonObject{"filter": b.randomFilter()})
}

var bulkRequests = []weightedGenerator{
	{8, func(g *opBuilder) {
		o := withFields(jsonObject{"action": pick(g, job.BulkActions()...), "filter": g.randomFilter()}, g.randomFields(30, "per_second", 1+g.IntN(20)))
		if o["action"] == "set" {
			o["set"] = g.randomJobChange()
		}
		g.post("/v1/operations", o)
	}},
	{2, func(g *opBuilder) { g.post("/v1/operations/"+g.idPlaceholder("operation")+"/cancel", nil) }},
	{4, func(g *opBuilder) {
		g.post("/v1/dead-letters/retry", withFields(g.randomDeadLetterSelection(), g.randomFields(30, "queue", g.randomQueue(), "payload", g.randomPayload("work"))))
	}},
	{2, func(g *opBuilder) { g.post("/v1/dead-letters/purge", g.randomDeadLetterSelection()) }},
}

func (b *opBuilder) schedulePath() string { return "/v1/schedules/" + b.pickName("s1", "s2", "s3") }

func (b *opBuilder) randomScheduleTiming() jsonObject {
	return withFields(jsonObject{
		"expressions": pick(b, "@every 1s", "@every 1s", "@every 2s", "@every 5s", "* * * * *"),
		"overlap":     pick(b, "allow", "skip", "queue_one", "queue_one", "queue_one", "cancel_running"),
	}, b.randomFields(10,
		"jitter", "500ms", "timezone", "Europe/Berlin", "end", timePlaceholder(20), "start", timePlaceholder(b.IntN(10)-5),
		"exclude", []any{}, "description", "", "catch_up", pick(b, jsonObject{"policy": "none"}, jsonObject{"policy": "all", "max": 3}),
	))
}

var scheduleRequests = []weightedGenerator{
	{24, func(g *opBuilder) {
		// One of the two templates runs for 4 seconds. If the schedule's interval is shorter, the
		// jobs of consecutive ticks overlap.
		target := jsonObject{"template": pick(g, g.randomTemplate(), jsonObject{"type": "work", "payload": jsonObject{"ms": 4000}})}
		if g.chance(45) {
			target = withFields(jsonObject{"workflow": g.randomWorkflowName()}, g.randomFields(50, "input", g.randomRunInput()))
		}
		g.put(g.schedulePath(), withFields(g.randomScheduleTiming(), target))
	}},
	{8, func(g *opBuilder) {
		g.patch(g.schedulePath(), pick(g, g.randomScheduleTiming(), jsonObject{"template": jsonObject{"payload": g.randomPayload("work")}},
			jsonObject{"template": nil, "workflow": g.randomWorkflowName()}, jsonObject{"template": g.randomTemplate(), "workflow": nil, "input": nil}))
	}},
	{1, func(g *opBuilder) {
		g.put("/v1/schedules/edge", jsonObject{"expressions": "@every 20s", "template": jsonObject{"type": "edge", "requires": "id=" + edgeAgent, "payload": g.randomPayload("edge")}})
	}},
	{8, func(g *opBuilder) {
		g.pauseOrResume(pick(g, g.schedulePath(), g.schedulePath(), "/v1/schedules/edge"))
	}},
	{4, func(g *opBuilder) {
		g.post(pick(g, g.schedulePath(), g.schedulePath(), "/v1/schedules/edge")+"/run", g.randomReasonBody())
	}},
	{2, func(g *opBuilder) {
		g.post("/v1/schedules/pause?"+pick(g, "all=true", "prefix=s", "host="+edgeAgent), jsonObject{"for": pick(g, "3s", "20s")})
	}},
	{2, func(g *opBuilder) { g.post("/v1/schedules/resume?"+pick(g, "all=true", "prefix=s"), nil) }},
	{2, func(g *opBuilder) {
		g.post(g.schedulePath()+"/backfill", jsonObject{"from": timePlaceholder(-8), "to": timePlaceholder(-g.IntN(8))})
	}},
	{6, func(g *opBuilder) { g.delete(pick(g, g.schedulePath(), "/v1/schedules/edge")) }},
}

func (b *opBuilder) agentPath() string { return "/v1/agents/" + b.randomAgent() }

var agentRequests = []weightedGenerator{
	{4, func(g *opBuilder) {
		g.patch(pick(g, g.agentPath(), "/v1/agents?selector="+g.randomSelector()), jsonObject{"server_labels": jsonObject{pick(g, "gpu", "zone"): pick[any](g, "yes", "", nil, nil)}})
	}},
	{2, func(g *opBuilder) {
		g.post(g.agentPath()+"/cordon", withFields(g.randomPauseBody(), jsonObject{"pinned_only": g.chance(50)}))
	}},
	{6, func(g *opBuilder) {
		g.post(pick(g, g.agentPath()+"/uncordon", "/v1/agents/uncordon?selector=id=*"), nil)
	}},
	{1, func(g *opBuilder) {
		g.post(g.agentPath()+pick(g, "/drain", "/restart", "/shutdown"), withFields(g.randomReasonBody(), g.randomFields(30, "now", true)))
	}},
	{2, func(g *opBuilder) { g.delete(g.agentPath()) }},
	{8, func(g *opBuilder) {
		send := pick(g, g.put, g.patch)
		send(g.agentPath()+"/twin/"+pick(g, "desired", "desired", "reported"), g.randomFields(60, "a", g.randomJSONValue(job.MaxTwinStateBytes-20), "b", nil))
	}},
	{1, func(g *opBuilder) {
		g.patch("/v1/twins?selector="+g.randomSelector(), jsonObject{"a": g.randomJSONValue(1000)})
	}},
	{2, func(g *opBuilder) { g.delete(g.agentPath() + "/twin") }},
	{2, func(g *opBuilder) {
		g.post(pick(g, g.agentPath()+"/call/work", "/v1/call/work")+"?timeout=1s&offline="+pick(g, "fail", "skip", "wait"), g.randomPayload("work"))
	}},
}

var clusterRequests = []weightedGenerator{
	{4, func(g *opBuilder) {
		g.patch("/v1/settings", g.randomFields(25,
			"lease", pick[any](g, "5s", "30s", nil), "max_lost", pick[any](g, 0, 100, nil), "max_snoozes", pick[any](g, 0, 1, nil),
			"cancel_grace", pick[any](g, "1s", nil), "agent_retention", "1m",
			"attempt_log_size", "16KiB", "event_feed_size", "1MiB", "idempotency_key_lifetime", pick[any](g, "1s", nil),
			"retention_completed", pick[any](g, "1s", nil), "retention_failed", pick[any](g, "1s", nil), "retention_cancelled", "1s",
			"retention_size", pick[any](g, "1MiB", "off", nil),
		))
	}},
	{3, func(g *opBuilder) {
		g.put("/v1/namespaces/"+pick(g, teamNamespace, tempNamespace), g.randomFields(50, "description", ""))
	}},
	{2, func(g *opBuilder) {
		g.put("/v1/namespaces/"+pick(g, "default", teamNamespace, tempNamespace)+"/retention", g.randomRetention())
	}},
	{3, func(g *opBuilder) { g.delete("/v1/namespaces/" + pick(g, teamNamespace, tempNamespace, tempNamespace)) }},
}

var readRequests = []weightedGenerator{
	// These list requests discover the IDs of the jobs and runs that the cluster created itself;
	// see episode.collectIDs.
	{8, func(g *opBuilder) {
		g.get("/v1/jobs?limit=3&state=" + pick(g, "scheduled", "pending", "running", "failed,timed_out", "cancelled,expired"))
	}},
	{6, func(g *opBuilder) {
		g.get("/v1/runs?limit=3&state=" + pick(g, "pending", "running", "paused", "failed,cancelled"))
	}},
	{10, func(g *opBuilder) {
		g.get("/v1/jobs/" + g.idPlaceholder("job") + pick(g, "", "/explain", "/logs", "/events", "/checkpoint", "/result", "/steps", "/tree"))
	}},
	{6, func(g *opBuilder) {
		g.get("/v1/runs/" + g.idPlaceholder("run") + pick(g, "", "/explain", "/targets", "/timeline"))
	}},
	{2, func(g *opBuilder) { g.get("/v1/batches/" + g.idPlaceholder("batch") + pick(g, "", "/explain")) }},
	{2, func(g *opBuilder) { g.get(g.schedulePath() + pick(g, "", "/next", "/ticks?limit=5")) }},
	{2, func(g *opBuilder) { g.get(g.agentPath() + pick(g, "", "/history", "/twin")) }},
	{2, func(g *opBuilder) { g.post("/v1/explain", g.randomSubmission()) }},
	{4, func(g *opBuilder) {
		g.get("/v1/" + pick(g, "overview", "stats", "queues", "limits", "types", "agents", "twins", "workflows", "schedules", "settings",
			"dead-letters?limit=3", "events?limit=10", fmt.Sprint("queues/", g.randomQueue()), fmt.Sprint("limits/", g.randomLimitKey())))
	}},
}

var faultOperations = []weightedGenerator{
	{50, func(g *opBuilder) {
		g.sleep(pick(g, time.Millisecond, 30*time.Millisecond, 500*time.Millisecond, 2*time.Second))
	}},
	{1, func(g *opBuilder) {
		if g.chance(75) {
			g.add(operation{MethodOrAction: doRestart, Duration: pick(g, 0, 3*time.Second)})
			return
		}
		g.add(operation{MethodOrAction: doOutage, Duration: pick(g, time.Minute, 2*time.Hour, 8*24*time.Hour)})
		g.startAgents()
	}},
	{3, func(g *opBuilder) {
		g.add(operation{MethodOrAction: pick(g, doStopAgent, doKillAgent, doDisconnect), Agent: g.randomAgent()})
	}},
	{12, func(g *opBuilder) { g.add(operation{MethodOrAction: doStartAgent, Agent: g.randomAgent()}) }},
}

// faultCycle lists the faults in the order in which they occur, so that even a short episode has every kind.
var faultCycle = []string{doCrash, doIsolate, doTransfer, doStopNode, doCut, doCrash, doIsolate}

// clusterFault injects a fault that lasts for the next few operations. It may overlap with others.
func (b *opBuilder) clusterFault() {
	b.endFaultsAt = cmp.Or(b.endFaultsAt, len(b.ops)+2+b.IntN(25))
	if b.chance(50) { // with a delay, the fault can strike between any two messages
		b.add(operation{MethodOrAction: doDelay, Duration: pick(b, time.Millisecond, 5*time.Millisecond, 200*time.Millisecond)})
	}
	fault := operation{MethodOrAction: faultCycle[b.faultCount%len(faultCycle)], Node: pick(b, 0, 0, 0, 1, 2)}
	b.faultCount++
	for range pick(b, 1, 1, 1, 1, 1, 1, 2, clusterSize) {
		b.add(fault)
	}
	if b.chance(20) { // leases expire, and a node that has fallen behind needs a snapshot
		b.sleep(20 * time.Second)
		b.post("/v1/cluster/snapshot", nil)
	}
}

// maybeInterrupt sometimes injects a fault while the previous operation is taking effect.
func (b *opBuilder) maybeInterrupt() {
	if b.chance(25) {
		b.sleep(pick(b, 0, commitLatency, 3*commitLatency, 600*time.Millisecond, 2*time.Second))
		b.clusterFault()
	}
}

func (b *opBuilder) startAgents() {
	for _, name := range allAgentNames {
		b.add(operation{MethodOrAction: doStartAgent, Agent: name})
	}
}
