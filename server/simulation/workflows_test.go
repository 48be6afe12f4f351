package simulation

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// A workflow starts only workflows that come after it in this list, which keeps chains short.
var workflowNames = []string{"w1", "w2", "w3"}

func (g *gen) workflow() string { return g.name(workflowNames...) }

// definition returns a workflow whose first step outputs a value that identifies the definition;
// see episode.checkRuns.
func (g *gen) definition(name string, steps ...any) obj {
	return obj{
		"workflow": name,
		"input":    obj{"key": obj{"type": "string", "default": "k"}, "items": obj{"type": "array", "default": []any{1, 2}}},
		"steps":    append([]any{obj{"id": "stamp", "set": g.unique("definition-")}}, steps...),
	}
}

func (g *gen) input() obj {
	return g.some(50, "key", pick(g, "", "k1", "k2"), "items", pick(g, []any{}, []any{nil}, []any{"a", obj{}, g.value(job.MaxOutput)}))
}

func (g *gen) randomDefinition(name string) obj {
	callees := workflowNames[slices.Index(workflowNames, name)+1:]
	return with(g.definition(name, g.steps(callees, 0)...), g.some(20,
		"timeout", pick(g, "3s", "20s"), "retention", "1s", "output", g.value(1000),
		"on_failure", pick(g, "continue", "compensate", "compensate"),
		"finally", g.finallySteps(callees, 0),
		"concurrency", obj{"key": "${{ input.key }}", "limit": 1 + g.IntN(2), "when_full": pick(g, "queue", "drop", "cancel_oldest", "keep_newest")},
		"triggers", []any{pick(g,
			obj{"name": "alarms", "event": obj{"type": []any{"job.completed", "job.failed"}, "if": "${{ event.job_type == 'alarm' }}"}},
			obj{"name": "batches", "event": obj{"type": "batch.ended"}, "input": obj{"key": pick(g, "${{ event.detail }}", "${{ event.subject.id }}")}},
			obj{"name": "hook", "webhook": obj{"name": name}},
		)},
	))
}

func (g *gen) steps(callees []string, depth int) []any {
	return g.several(3-min(depth, 1), func() obj {
		return with(g.step(callees, depth), g.some(8, "on_error", "continue", "if", "${{ input.key == 'k' }}"))
	})
}

// finallySteps returns steps that are valid under finally, where every wait needs a timeout.
func (g *gen) finallySteps(callees []string, depth int) []any {
	return g.several(2, func() obj {
		switch n := g.IntN(10); {
		case n < 5 && depth < 2:
			return with(obj{"steps": g.finallySteps(callees, depth+1)}, pick(g, g.loop(), g.loop(), obj{}))
		case n == 5 && len(callees) > 0:
			return obj{"workflow": pick(g, callees...)}
		}
		return pick(g, with(g.jobStep(), g.some(30, "compensate", g.compensation(callees))),
			obj{"log": "${{ run.state }}"}, obj{"wait": obj{"signal": "go", "timeout": "5s"}})
	})
}

// loop returns the fields that turn a list of steps into a loop.
func (g *gen) loop() obj {
	return pick(g, obj{"foreach": "${{ input.items }}"}, obj{"repeat": obj{"until": "${{ input.key != 'k1' }}", "max": 2}})
}

// compensation returns a job or a workflow; only a workflow can contain loops.
func (g *gen) compensation(callees []string) obj {
	if len(callees) > 0 && g.chance(40) {
		return obj{"workflow": pick(g, callees...)}
	}
	return g.jobStep()
}

func (g *gen) jobStep() obj {
	typ := g.jobType()
	return with(obj{"job": typ, "with": g.payload(typ), "max_attempts": 1 + g.IntN(2)}, g.some(10, "queue", g.queue(), "timeout", "2s",
		"concurrency", []any{obj{"key": g.key(), "limit": 1}}))
}

func (g *gen) step(callees []string, depth int) obj {
	switch n := g.IntN(20); {
	case n < 5:
		return with(g.jobStep(), g.some(30, "compensate", g.compensation(callees)))
	case n < 7:
		return with(g.jobStep(), pick(g,
			obj{"foreach": "${{ input.items }}", "limit": 1 + g.IntN(2), "tolerate": g.IntN(2)},
			obj{"foreach": []any{1, nil, ""}, "compensate": g.compensation(callees)},
			obj{"agents": obj{"match": g.selector(), "batch": 1}},
			obj{"repeat": obj{"until": "${{ input.key == 'k1' }}", "max": 2}},
		))
	case n < 9 && len(callees) > 0:
		return with(obj{"workflow": pick(g, callees...)}, pick(g, obj{}, obj{"with": g.input()}, obj{"wait": false}, obj{"foreach": []any{1, 2}}))
	case n < 12 && depth < 2:
		inner := func() []any { return g.steps(callees, depth+1) }
		switch g.IntN(4) {
		case 0:
			return with(obj{"steps": inner()}, g.some(40, "timeout", "3s"))
		case 1:
			return with(obj{"steps": inner()}, g.loop())
		case 2:
			return obj{"parallel": obj{"left": inner(), "right": inner()}}
		}
		return obj{"switch": []any{obj{"if": "${{ input.key == 'k1' }}", "steps": inner()}, obj{"else": inner()}}}
	}
	return pick(g,
		obj{"set": g.value(job.MaxOutput)}, obj{"log": "${{ input.key }}"}, obj{"delay": g.duration()},
		obj{"if": "${{ input.key != 'k' }}", "fail": "planned failure"},
		obj{"wait": with(obj{"signal": "go"}, g.some(60, "timeout", "5s"))},
		obj{"wait": obj{"event": obj{"type": "job.cancelled"}, "timeout": "10s", "on_timeout": "continue"}},
		obj{"call": "work", "agents": g.selector(), "timeout": "2s", "with": g.payload("work")},
	)
}

func (g *gen) runBody() obj {
	return with(g.some(60, "input", g.input()), g.some(10, "version", 1+g.IntN(3), "idempotency_key", g.key(), "tags", []any{}))
}

var workflowRequests = []generator{
	{14, func(g *gen) {
		name := g.workflow()
		def := g.randomDefinition(name)
		if g.chance(15) {
			def["steps"] = append(def["steps"].([]any), obj{"id": "approval", "approval": g.some(50, "timeout", "5s")})
		}
		g.put("/v1/workflows/"+name, def)
	}},
	{3, func(g *gen) { g.delete("/v1/workflows/" + g.workflow()) }},
	{26, func(g *gen) { g.post("/v1/workflows/"+g.workflow()+"/runs", g.runBody()) }},
	{2, func(g *gen) { g.post("/v1/workflows/"+g.workflow()+"/runs/batch", g.several(3, g.runBody)) }},
	{1, func(g *gen) { g.post("/v1/hooks/"+g.workflow(), obj{}) }},
	{1, func(g *gen) { g.post("/v1/workflows/"+g.workflow()+"/plan", g.runBody()) }},
	{14, func(g *gen) {
		g.post("/v1/runs/"+g.ref("run")+pick(g, "/cancel", "/cancel", "/pause", "/resume", "/resume"), nil)
	}},
	{8, func(g *gen) { g.post("/v1/runs/"+g.ref("run")+"/retry", g.some(30, "input", g.input())) }},
	{6, func(g *gen) { g.post("/v1/runs/"+g.ref("run")+"/signals/go", g.value(1000)) }},
	{3, func(g *gen) {
		g.post("/v1/runs/"+g.ref("run")+"/steps/approval/"+pick(g, "approve", "reject"), g.reason())
	}},
	{4, func(g *gen) { g.delete("/v1/runs/" + g.ref("run")) }},
}
