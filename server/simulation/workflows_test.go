package simulation

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// A workflow starts only workflows that come after it in this list, which keeps chains short.
var workflowNames = []string{"w1", "w2", "w3"}

func (g *opBuilder) randomWorkflowName() string { return g.pickName(workflowNames...) }

// definition returns a workflow whose first step outputs a value that identifies the definition;
// see episode.checkRuns.
func (g *opBuilder) definition(name string, steps ...any) jsonObject {
	return jsonObject{
		"workflow": name,
		"input":    jsonObject{"key": jsonObject{"type": "string", "default": "k"}, "items": jsonObject{"type": "array", "default": []any{1, 2}}},
		"steps":    append([]any{jsonObject{"id": "stamp", "set": g.uniqueName("definition-")}}, steps...),
	}
}

func (g *opBuilder) randomRunInput() jsonObject {
	return g.randomFields(50, "key", pick(g, "", "k1", "k2"), "items", pick(g, []any{}, []any{nil}, []any{"a", jsonObject{}, g.randomJSONValue(job.MaxStepOutputBytes)}))
}

func (g *opBuilder) randomDefinition(name string) jsonObject {
	callees := workflowNames[slices.Index(workflowNames, name)+1:]
	return withFields(g.definition(name, g.randomSteps(callees, 0)...), g.randomFields(20,
		"timeout", pick(g, "3s", "20s"), "retention", "1s", "output", g.randomJSONValue(1000),
		"on_failure", pick(g, "continue", "compensate", "compensate"),
		"finally", g.finallySteps(callees, 0),
		"concurrency", jsonObject{"key": "${{ input.key }}", "limit": 1 + g.IntN(2), "when_full": pick(g, "queue", "drop", "cancel_oldest", "keep_newest")},
		"triggers", []any{pick(g,
			jsonObject{"name": "alarms", "event": jsonObject{"type": []any{"job.completed", "job.failed"}, "if": "${{ event.job_type == 'alarm' }}"}},
			jsonObject{"name": "batches", "event": jsonObject{"type": "batch.ended"}, "input": jsonObject{"key": pick(g, "${{ event.detail }}", "${{ event.subject.id }}")}},
			jsonObject{"name": "hook", "webhook": jsonObject{"name": name}},
		)},
	))
}

func (g *opBuilder) randomSteps(callees []string, depth int) []any {
	return g.randomList(3-min(depth, 1), func() jsonObject {
		return withFields(g.randomStep(callees, depth), g.randomFields(8, "on_error", "continue", "if", "${{ input.key == 'k' }}"))
	})
}

// finallySteps returns steps that are valid under finally, where every wait needs a timeout.
func (g *opBuilder) finallySteps(callees []string, depth int) []any {
	return g.randomList(2, func() jsonObject {
		switch n := g.IntN(10); {
		case n < 5 && depth < 2:
			return withFields(jsonObject{"steps": g.finallySteps(callees, depth+1)}, pick(g, g.randomLoop(), g.randomLoop(), jsonObject{}))
		case n == 5 && len(callees) > 0:
			return jsonObject{"workflow": pick(g, callees...)}
		}
		return pick(g, withFields(g.jobStep(), g.randomFields(30, "compensate", g.randomCompensation(callees))),
			jsonObject{"log": "${{ run.state }}"}, jsonObject{"wait": jsonObject{"signal": "go", "timeout": "5s"}})
	})
}

// randomLoop returns the fields that turn a list of steps into a loop.
func (g *opBuilder) randomLoop() jsonObject {
	return pick(g, jsonObject{"foreach": "${{ input.items }}"}, jsonObject{"repeat": jsonObject{"until": "${{ input.key != 'k1' }}", "max": 2}})
}

// randomCompensation returns a job or a workflow; only a workflow can contain loops.
func (g *opBuilder) randomCompensation(callees []string) jsonObject {
	if len(callees) > 0 && g.chance(40) {
		return jsonObject{"workflow": pick(g, callees...)}
	}
	return g.jobStep()
}

func (g *opBuilder) jobStep() jsonObject {
	typ := g.randomJobType()
	return withFields(jsonObject{"job": typ, "with": g.randomPayload(typ), "max_attempts": 1 + g.IntN(2)}, g.randomFields(10, "queue", g.randomQueue(), "timeout", "2s",
		"concurrency", []any{jsonObject{"key": g.randomLimitKey(), "limit": 1}}))
}

func (g *opBuilder) randomStep(callees []string, depth int) jsonObject {
	switch n := g.IntN(20); {
	case n < 5:
		return withFields(g.jobStep(), g.randomFields(30, "compensate", g.randomCompensation(callees)))
	case n < 7:
		return withFields(g.jobStep(), pick(g,
			jsonObject{"foreach": "${{ input.items }}", "limit": 1 + g.IntN(2), "tolerate": g.IntN(2)},
			jsonObject{"foreach": []any{1, nil, ""}, "compensate": g.randomCompensation(callees)},
			jsonObject{"agents": jsonObject{"match": g.randomSelector(), "batch": 1}},
			jsonObject{"repeat": jsonObject{"until": "${{ input.key == 'k1' }}", "max": 2}},
		))
	case n < 9 && len(callees) > 0:
		return withFields(jsonObject{"workflow": pick(g, callees...)}, pick(g, jsonObject{}, jsonObject{"with": g.randomRunInput()}, jsonObject{"wait": false}, jsonObject{"foreach": []any{1, 2}}))
	case n < 12 && depth < 2:
		inner := func() []any { return g.randomSteps(callees, depth+1) }
		switch g.IntN(4) {
		case 0:
			return withFields(jsonObject{"steps": inner()}, g.randomFields(40, "timeout", "3s"))
		case 1:
			return withFields(jsonObject{"steps": inner()}, g.randomLoop())
		case 2:
			return jsonObject{"parallel": jsonObject{"left": inner(), "right": inner()}}
		}
		return jsonObject{"switch": []any{jsonObject{"if": "${{ input.key == 'k1' }}", "steps": inner()}, jsonObject{"else": inner()}}}
	}
	return pick(g,
		jsonObject{"set": g.randomJSONValue(job.MaxStepOutputBytes)}, jsonObject{"log": "${{ input.key }}"}, jsonObject{"delay": g.randomDuration()},
		jsonObject{"if": "${{ input.key != 'k' }}", "fail": "planned failure"},
		jsonObject{"wait": withFields(jsonObject{"signal": "go"}, g.randomFields(60, "timeout", "5s"))},
		jsonObject{"wait": jsonObject{"event": jsonObject{"type": "job.cancelled"}, "timeout": "10s", "on_timeout": "continue"}},
		jsonObject{"call": "work", "agents": g.randomSelector(), "timeout": "2s", "with": g.randomPayload("work")},
	)
}

func (g *opBuilder) randomRunRequest() jsonObject {
	return withFields(g.randomFields(60, "input", g.randomRunInput()), g.randomFields(10, "version", 1+g.IntN(3), "idempotency_key", g.randomLimitKey(), "tags", []any{}))
}

var workflowRequests = []weightedGenerator{
	{14, func(g *opBuilder) {
		name := g.randomWorkflowName()
		def := g.randomDefinition(name)
		if g.chance(15) {
			def["steps"] = append(def["steps"].([]any), jsonObject{"id": "approval", "approval": g.randomFields(50, "timeout", "5s")})
		}
		g.put("/v1/workflows/"+name, def)
	}},
	{3, func(g *opBuilder) { g.delete("/v1/workflows/" + g.randomWorkflowName()) }},
	{26, func(g *opBuilder) { g.post("/v1/workflows/"+g.randomWorkflowName()+"/runs", g.randomRunRequest()) }},
	{2, func(g *opBuilder) {
		g.post("/v1/workflows/"+g.randomWorkflowName()+"/runs/batch", g.randomList(3, g.randomRunRequest))
	}},
	{1, func(g *opBuilder) { g.post("/v1/hooks/"+g.randomWorkflowName(), jsonObject{}) }},
	{1, func(g *opBuilder) { g.post("/v1/workflows/"+g.randomWorkflowName()+"/plan", g.randomRunRequest()) }},
	{14, func(g *opBuilder) {
		g.post("/v1/runs/"+g.idPlaceholder("run")+pick(g, "/cancel", "/cancel", "/pause", "/resume", "/resume"), nil)
	}},
	{8, func(g *opBuilder) {
		g.post("/v1/runs/"+g.idPlaceholder("run")+"/retry", g.randomFields(30, "input", g.randomRunInput()))
	}},
	{6, func(g *opBuilder) { g.post("/v1/runs/"+g.idPlaceholder("run")+"/signals/go", g.randomJSONValue(1000)) }},
	{3, func(g *opBuilder) {
		g.post("/v1/runs/"+g.idPlaceholder("run")+"/steps/approval/"+pick(g, "approve", "reject"), g.randomReasonBody())
	}},
	{4, func(g *opBuilder) { g.delete("/v1/runs/" + g.idPlaceholder("run")) }},
}
