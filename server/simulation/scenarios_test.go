package simulation

import (
	"math/rand/v2"
	"slices"
	"time"
)

// scenarios are generators of fixed sequences. On a healthy cluster, together they produce every
// kind of command; see TestEveryCommandKind. They also occur in random episodes, where their
// requests may fail. The expensive ones have no weight and run only in the tour.
//
// A scenario must sleep long enough for everything that it expects from agents and from the
// leader's services. Time is virtual, so that does not depend on the speed of the machine.
var scenarios = []generator{
	{1, func(g *gen) { // reports from handlers
		for _, do := range []string{"checkpoint", "log", "progress", "step", "signal"} {
			g.post("/v1/jobs", obj{"type": "work", "payload": obj{"do": do, "ms": 2500, "size": 1}})
		}
		g.sleep(4 * time.Second)
		g.post("/v1/jobs/@job:0/signals/go", obj{})
	}},
	{1, func(g *gen) { // a waiting job
		g.post("/v1/jobs/batch?atomic=true", []obj{{"type": "orphan", "expires_in": "1s"}, {"type": "work", "delay": "1h"}})
		g.patch("/v1/jobs/@job:0", obj{"priority": 9})
		g.post("/v1/jobs/@job:0/pause", nil)
		g.post("/v1/jobs/@job:0/cancel", nil)
		g.delete("/v1/jobs/@job:0")
		g.post("/v1/jobs", obj{"type": "work", "delay": "1s"})
		g.sleep(2 * time.Second)
	}},
	{1, func(g *gen) { // a failing job
		g.post("/v1/jobs", obj{"type": "work", "delay": "1h", "payload": obj{"end": "permanent"}})
		g.post("/v1/jobs/@job:0/promote", nil)
		g.sleep(time.Second)
		g.post("/v1/jobs/@job:0/retry", nil)
		g.sleep(time.Second)
		g.post("/v1/dead-letters/redrive", obj{"ids": []string{"@job:0"}})
	}},
	{1, func(g *gen) { // a queue, a type and a limit
		g.post("/v1/queues/spare/pause", obj{"for": "1s"})
		g.put("/v1/queues/spare/retention", obj{"completed": "1s"})
		g.put("/v1/types/spare", obj{"description": "spare"})
		g.post("/v1/types/spare/pause", obj{"for": "1s"})
		g.put("/v1/limits/spare", obj{"concurrency": 1})
		g.post("/v1/limits/spare/pause", obj{"for": "1s"})
		g.sleep(2 * time.Second)
		g.delete("/v1/queues/spare")
		g.delete("/v1/types/spare")
		g.delete("/v1/limits/spare")
	}},
	{1, func(g *gen) { // a batch
		g.post("/v1/batches", obj{"open": true, "jobs": []obj{{"type": "orphan"}}})
		g.post("/v1/batches/@batch:0/close", nil)
		g.post("/v1/batches/@batch:0/cancel", nil)
		g.sleep(time.Second)
		g.delete("/v1/batches/@batch:0")
	}},
	{1, func(g *gen) { // a bulk operation
		g.post("/v1/jobs/batch", slices.Repeat([]obj{{"type": "orphan", "tags": []string{"bulk"}}}, 6))
		g.post("/v1/operations", obj{"action": "cancel", "filter": obj{"tag": "bulk"}, "per_second": 1})
		g.sleep(2 * time.Second)
		g.post("/v1/operations/@operation:0/cancel", nil)
	}},
	{1, func(g *gen) { // schedules
		g.put("/v1/schedules/spare", obj{"expressions": "@every 2s", "template": obj{"type": "work"}})
		g.put("/v1/schedules/spare-local", obj{"expressions": "@every 2s", "agent": edgeAgent, "template": obj{"type": "local"}})
		g.sleep(5 * time.Second)
		g.post("/v1/schedules/spare/run", nil)
		g.post("/v1/schedules/spare/pause", nil)
		g.delete("/v1/schedules/spare")
		g.delete("/v1/schedules/spare-local")
	}},
	{1, func(g *gen) { // a triggered run and a signalled run
		trigger := obj{"name": "spare", "event": obj{"type": "limit.set"}}
		g.put("/v1/workflows/spare", with(g.definition("spare", obj{"wait": obj{"signal": "go", "timeout": "2s"}}), obj{"triggers": []obj{trigger}}))
		g.put("/v1/limits/trigger", obj{"concurrency": 1})
		g.post("/v1/workflows/spare/runs", nil)
		g.post("/v1/runs/@run:0/signals/go", obj{})
		g.sleep(4 * time.Second)
		g.delete("/v1/limits/trigger")
		g.delete("/v1/runs/@run:0")
		g.delete("/v1/workflows/spare")
	}},
	{1, func(g *gen) { // a workflow that starts itself until its chain reaches the limit
		g.put("/v1/workflows/endless", g.definition("endless", obj{"workflow": "endless", "wait": false}))
		g.post("/v1/workflows/endless/runs", nil)
	}},
	{1, func(g *gen) { // an agent and its twin
		const path = "/v1/agents/" + jsonAgent
		g.patch(path, obj{"server_labels": obj{"gpu": "yes"}})
		g.put(path+"/twin/desired", obj{"mode": "night"})
		g.post(path+"/cordon", obj{"for": "1s"})
		g.post(path+"/shutdown", obj{"now": true})
		g.sleep(5 * time.Second)
		g.delete(path + "/twin")
		g.delete(path)
		g.add(op{Do: doStartAgent, Agent: jsonAgent})
	}},
	{1, func(g *gen) { // a namespace
		g.put("/v1/namespaces/spare", nil)
		g.delete("/v1/namespaces/spare")
	}},
	{0, func(g *gen) { // more dependents than one entry releases
		g.post("/v1/jobs", obj{"type": "orphan"})
		g.post("/v1/jobs/batch", slices.Repeat([]obj{{"type": "orphan", "retention": "1s", "depends_on": []string{"@job:0"}}}, 501))
		g.post("/v1/jobs/@job:501/cancel", nil)
		g.sleep(time.Second)
	}},
	{0, func(g *gen) { // a feed that exceeds its size
		g.patch("/v1/settings", obj{"event_feed_size": "1MiB"})
		for range 2400 { // each event takes about 480 bytes
			g.post("/v1/queues/"+fill(200)+"/pause", obj{"reason": fill(300), "for": "1h"})
		}
		g.sleep(10 * time.Second)
	}},
	{0, func(g *gen) { // state that expires: a longer lease, a rate, a sticky key and finished operations
		g.post("/v1/jobs", obj{"type": "work", "placement": "sticky spare", "rate": []obj{{"key": "spare", "n": 1, "per": "1s"}}})
		g.patch("/v1/settings", obj{"lease": "10s"})
		g.sleep(time.Minute)
		g.add(op{Do: doOutage, For: 8 * 24 * time.Hour})
		g.startAgents()
		g.sleep(70 * time.Second)
	}},
}

// randomScenarios returns the scenarios as generators for random episodes.
func randomScenarios() (all []generator) {
	for _, s := range scenarios {
		all = append(all, generator{s.weight, func(g *gen) { g.script(s.emit) }})
	}
	return all
}

// tour returns the operations of all scenarios, in order. Every request must succeed.
func tour() []op {
	g := &gen{Rand: rand.New(rand.NewPCG(0, 0)), must: true}
	g.setUp()
	for _, s := range scenarios {
		g.script(s.emit)
	}
	return g.ops
}
