package simulation

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// workflowNames lists the names of the generated workflows. A workflow may start only the workflows
// that follow it in this list: w2 can start w3, but not w1. This prevents endless chains of runs.
var workflowNames = []string{"w1", "w2", "w3"}

func (b *opBuilder) randomWorkflowName() string { return b.pickName(workflowNames...) }

// customEventTypeFor returns the type of the custom events that can trigger the named workflow.
func customEventTypeFor(workflow string) string { return "order." + workflow }

// randomCustomEvent returns a custom event that triggers either one of the given workflows or no
// workflow.
func (b *opBuilder) randomCustomEvent(workflows []string) jsonObject {
	typ := "order.paid"
	if len(workflows) > 0 && b.chance(60) {
		typ = customEventTypeFor(pick(b, workflows...))
	}
	return withFields(jsonObject{"type": typ}, b.randomFields(50, "subject", b.randomLimitKey(), "data", b.randomJSONValue(job.MaxEventDataBytes)))
}

// workflowWithMarkerStep returns a workflow that consists of a marker step followed by the given
// steps. The marker step outputs a unique value, so episode.checkRuns can identify which definition
// a run used.
func (b *opBuilder) workflowWithMarkerStep(name string, steps ...any) jsonObject {
	return jsonObject{
		"workflow": name,
		"input":    jsonObject{"key": jsonObject{"type": "string", "default": "k"}, "items": jsonObject{"type": "array", "default": []any{1, 2}}},
		"steps":    append([]any{jsonObject{"id": "stamp", "set": b.uniqueName("definition-")}}, steps...),
	}
}

func (b *opBuilder) randomRunInput() jsonObject {
	return b.randomFields(50, "key", pick(b, "", "k1", "k2"), "items", pick(b, []any{}, []any{nil}, []any{"a", jsonObject{}, b.randomJSONValue(job.MaxStepOutputBytes)}))
}

func (b *opBuilder) randomDefinition(name string) jsonObject {
	callees := workflowNames[slices.Index(workflowNames, name)+1:]
	return withFields(b.workflowWithMarkerStep(name, b.randomSteps(callees, 0)...), b.randomFields(20,
		"timeout", pick(b, "3s", "20s"), "retention", "1s", "output", b.randomJSONValue(1000),
		"on_failure", pick(b, "continue", "compensate", "compensate"),
		"finally", b.randomFinallySteps(callees, 0),
		"concurrency", jsonObject{"key": "${{ input.key }}", "limit": 1 + b.IntN(2), "when_full": pick(b, "queue", "drop", "cancel_oldest", "keep_newest")},
		"triggers", []any{pick(b,
			jsonObject{"name": "alarms", "event": jsonObject{"type": []any{"job.completed", "job.failed"}, "if": "${{ event.job_type == 'alarm' }}"}},
			jsonObject{"name": "batches", "event": jsonObject{"type": "batch.ended"}, "input": jsonObject{"key": pick(b, "${{ event.detail }}", "${{ event.subject.id }}")}},
			jsonObject{"name": "hook", "webhook": withFields(jsonObject{"name": name}, b.randomFields(50, "if", "${{ has(body.start) && 'content-type' in headers }}"))},
			jsonObject{"name": "orders", "event": jsonObject{"type": customEventTypeFor(name)}, "input": jsonObject{"key": pick(b, "k1", "${{ event.data }}")}},
		)},
	))
}

func (b *opBuilder) randomSteps(callees []string, depth int) []any {
	return b.randomList(3-min(depth, 1), func() jsonObject {
		step := withFields(b.randomStep(callees, depth), b.randomFields(8, "on_error", "continue", "if", "${{ input.key == 'k' }}"))
		if depth < 2 && b.chance(15) {
			handler := jsonObject{"steps": append([]any{jsonObject{"log": "${{ error.kind }}"}}, b.randomSteps(callees, depth+1)...)}
			step["catch"] = []any{withFields(handler, b.randomFields(40, "on", b.randomErrorPatterns(), "if", "${{ error.http_status != 503 }}"))}
		}
		return step
	})
}

// randomStepRetry returns the retry field of a step.
func (b *opBuilder) randomStepRetry() jsonObject {
	return withFields(jsonObject{"initial": "1s"}, b.randomFields(40, "on", b.randomErrorPatterns(), "except", "timeout"))
}

// randomFinallySteps returns steps that are valid in a workflow's "finally" section, where every
// wait needs a timeout.
func (b *opBuilder) randomFinallySteps(callees []string, depth int) []any {
	return b.randomList(2, func() jsonObject {
		switch n := b.IntN(10); {
		case n < 5 && depth < 2:
			return withFields(jsonObject{"steps": b.randomFinallySteps(callees, depth+1)}, pick(b, b.randomLoop(), b.randomLoop(), jsonObject{}))
		case n == 5 && len(callees) > 0:
			return jsonObject{"workflow": pick(b, callees...)}
		}
		return pick(b, b.randomJobStep(),
			jsonObject{"log": "${{ run.state }}"}, jsonObject{"wait": jsonObject{"signal": "go", "timeout": "5s"}})
	})
}

// randomLoop returns the fields that turn a list of steps into a loop.
func (b *opBuilder) randomLoop() jsonObject {
	return pick(b, jsonObject{"foreach": "${{ input.items }}"}, jsonObject{"repeat": jsonObject{"until": "${{ input.key != 'k1' }}", "max": 2}},
		jsonObject{"repeat": jsonObject{"until": "${{ index > 0 || previous == 1 }}", "initial": 0, "delay": "0s"}})
}

// randomCompensation returns a compensation that runs either a job or a workflow. Workflows are
// included because they are the only way for a compensation to contain a loop.
func (b *opBuilder) randomCompensation(callees []string) jsonObject {
	always := b.randomFields(30, "always", true)
	if len(callees) > 0 && b.chance(40) {
		return withFields(always, jsonObject{"workflow": pick(b, callees...)})
	}
	return withFields(always, b.randomJobStep())
}

func (b *opBuilder) randomJobStep() jsonObject {
	typ := b.randomJobType()
	return withFields(jsonObject{"job": typ, "with": b.randomPayload(typ), "max_attempts": 1 + b.IntN(2)}, b.randomFields(10, "queue", b.randomQueue(), "timeout", "2s", "retry", b.randomStepRetry(),
		"concurrency", []any{jsonObject{"key": b.randomLimitKey(), "limit": 1}}))
}

func (b *opBuilder) randomRolloutOptions() jsonObject {
	options := withFields(jsonObject{"match": b.randomSelector(), "batch": pick[any](b, 1, []any{1, "50%"}), "unreachable_after": "3s"},
		pick(b, jsonObject{}, jsonObject{"offline": pick(b, "skip", "wait")}, jsonObject{"tolerate_unreachable": 1}))
	return withFields(options, b.randomFields(30, "tolerate", 1, "on_budget_exceeded", "pause",
		"between", []any{pick(b, jsonObject{"delay": "1s"}, b.randomJobStep())}))
}

func (b *opBuilder) randomStep(callees []string, depth int) jsonObject {
	switch n := b.IntN(20); {
	case n < 5:
		return withFields(b.randomJobStep(), b.randomFields(30, "compensate", b.randomCompensation(callees)))
	case n < 7:
		return withFields(b.randomJobStep(), pick(b,
			jsonObject{"foreach": "${{ input.items }}", "limit": 1 + b.IntN(2), "tolerate": b.IntN(2)},
			jsonObject{"foreach": []any{1, nil, ""}, "compensate": b.randomCompensation(callees)},
			jsonObject{"agents": b.randomRolloutOptions()},
			jsonObject{"agents": b.randomRolloutOptions(), "compensate": b.randomCompensation(callees)},
			jsonObject{"repeat": jsonObject{"until": "${{ input.key == 'k1' }}", "max": 2}},
		))
	case n < 9 && len(callees) > 0:
		return withFields(jsonObject{"workflow": pick(b, callees...)}, pick(b, jsonObject{}, jsonObject{"with": b.randomRunInput()}, jsonObject{"wait": false}, jsonObject{"foreach": []any{1, 2}}))
	case n < 12 && depth < 2:
		inner := func() []any { return b.randomSteps(callees, depth+1) }
		switch b.IntN(5) {
		case 4:
			return jsonObject{"steps": []any{jsonObject{"pin": b.chance(70), "steps": inner()}}, "agents": withFields(b.randomRolloutOptions(), b.randomFields(30, "lock", pick(b, "a", "b")))}
		case 0:
			return withFields(jsonObject{"steps": inner()}, b.randomFields(40, "timeout", "3s", "retry", withFields(b.randomStepRetry(), jsonObject{"max_attempts": 2})))
		case 1:
			return withFields(jsonObject{"steps": inner()}, b.randomLoop())
		case 2:
			return withFields(jsonObject{"parallel": jsonObject{"left": inner(), "right": inner()}}, b.randomFields(40, "mode", "race"))
		}
		return jsonObject{"switch": []any{jsonObject{"if": "${{ input.key == 'k1' }}", "steps": inner()}, jsonObject{"else": inner()}}}
	}
	return pick(b,
		jsonObject{"set": b.randomJSONValue(job.MaxStepOutputBytes)}, jsonObject{"log": "${{ input.key }}"}, jsonObject{"delay": b.randomDuration()},
		jsonObject{"if": "${{ input.key != 'k' }}", "fail": pick[any](b, "planned failure", jsonObject{"kind": "planned", "message": "${{ input.key }}"})},
		jsonObject{"if": "${{ input.key == 'k2' }}", "succeed": "${{ input.key }}"},
		jsonObject{"wait": withFields(jsonObject{"signal": pick(b, "go", "${{ input.key == 'k2' ? 'other' : 'go' }}")}, b.randomFields(60, "timeout", "5s"))},
		jsonObject{"wait": jsonObject{"event": jsonObject{"type": pick(b, "job.cancelled", "order.paid")}, "timeout": "10s", "on_timeout": "continue"}},
		jsonObject{"emit": b.randomCustomEvent(callees)},
		jsonObject{"call": "work", "agents": b.randomSelector(), "timeout": "2s", "with": b.randomPayload("work")},
	)
}

func (b *opBuilder) randomRunRequest() jsonObject {
	return withFields(b.randomFields(60, "input", b.randomRunInput()), b.randomFields(10, "version", 1+b.IntN(3), "idempotency_key", b.randomLimitKey(), "tags", []any{}))
}

var workflowRequests = []weightedGenerator{
	{14, func(g *opBuilder) {
		name := g.randomWorkflowName()
		def := g.randomDefinition(name)
		if g.chance(15) {
			approval := jsonObject{"id": "approval", "approval": g.randomFields(50, "timeout", "5s")}
			def["steps"] = append(def["steps"].([]any), pick(g, approval, withFields(jsonObject{"id": "approvals", "steps": []any{approval}}, g.randomLoop())),
				jsonObject{"id": "pay", "job": "work"}, g.randomJobStep())
		}
		g.put("/v1/workflows/"+name, def)
	}},
	{2, (*opBuilder).retryApprovedRun},
	{3, func(g *opBuilder) { g.delete("/v1/workflows/" + g.randomWorkflowName()) }},
	{26, func(g *opBuilder) { g.post("/v1/workflows/"+g.randomWorkflowName()+"/runs", g.randomRunRequest()) }},
	{2, func(g *opBuilder) {
		g.post("/v1/workflows/"+g.randomWorkflowName()+"/runs/batch", g.randomList(3, g.randomRunRequest))
	}},
	{3, func(g *opBuilder) {
		g.post(pick(g, "/v1/rollouts", "/v1/rollouts", "/v1/rollouts/plan"), withFields(
			jsonObject{"match": g.randomSelector(), "workflow": g.randomWorkflowName(), "input": g.randomRunInput(), "batch": []any{"1", "50%"}, "unreachable_after": "3s"},
			g.randomFields(30, "offline", pick(g, "skip", "wait"), "tolerate", "1", "on_budget_exceeded", pick(g, "pause", "rollback"), "lock", "a", "delay", "1s",
				"idempotency_key", g.randomLimitKey())))
	}},
	{1, func(g *opBuilder) { g.post("/v1/hooks/"+g.randomWorkflowName(), g.randomFields(50, "start", true)) }},
	{4, func(g *opBuilder) { g.post("/v1/events", g.randomCustomEvent(workflowNames)) }},
	{1, func(g *opBuilder) { g.post("/v1/workflows/"+g.randomWorkflowName()+"/plan", g.randomRunRequest()) }},
	{14, func(g *opBuilder) {
		g.post("/v1/runs/"+g.idPlaceholder("run")+pick(g, "/cancel", "/cancel", "/pause", "/resume", "/resume", "/terminate", "/rollback"), nil)
	}},
	{4, func(g *opBuilder) { // terminate a new run, which is likely to be unfinished
		g.post("/v1/workflows/"+g.randomWorkflowName()+"/runs", g.randomRunRequest())
		g.sleep(pick(g, 0, time.Millisecond, 3*time.Millisecond, 300*time.Millisecond))
		if g.chance(40) {
			g.post("/v1/runs/@run:0"+pick(g, "/cancel", "/cancel", "/pause"), nil)
		}
		g.post("/v1/runs/@run:0/terminate", g.randomReasonBody())
		g.maybeInterrupt()
	}},
	{8, func(g *opBuilder) {
		g.post("/v1/runs/"+g.idPlaceholder("run")+"/retry", g.randomFields(30, "from", pick(g, "stamp", "pay", "approval", "approvals")))
	}},
	{6, func(g *opBuilder) { g.post("/v1/runs/"+g.idPlaceholder("run")+"/signals/go", g.randomJSONValue(1000)) }},
	{3, func(g *opBuilder) {
		g.post("/v1/runs/"+g.idPlaceholder("run")+"/steps/approval/"+pick(g, "approve", "reject"), g.randomReasonBody())
	}},
	{4, func(g *opBuilder) { g.delete("/v1/runs/" + g.idPlaceholder("run")) }},
}
