package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/testing/treetest"
)

// jsonObject is a JSON object.
type jsonObject = map[string]any

// Random requests use two namespaces besides the default one. teamNamespace has its own agent, and
// tempNamespace is deleted often.
const (
	teamNamespace = "team"
	tempNamespace = "temp"
)

// Random requests never use these two namespaces, so the test can predict what happens in them.
const (
	fleetNamespace  = "fleet"  // rollouts, and an alert with a working channel
	configNamespace = "config" // managed with apply
)

// clusterSize is the number of nodes in a random episode.
const clusterSize = 3

// opsPerFault is the average number of operations between two faults of the cluster.
const opsPerFault = 60

// opsPerAudit is the number of operations between two audits.
const opsPerAudit = 500

// weightedGenerator appends one or more operations. Its weight is its relative frequency.
type weightedGenerator struct {
	weight int
	emit   func(*opBuilder)
}

// opBuilder builds the operations of an episode. It never sees a response, so the operations depend only
// on the seed.
type opBuilder struct {
	*rand.Rand

	ops            []operation
	namespace      string
	burstNameIndex int // nonzero while a burst of operations is generated; makes pickName return the same name each time
	// mutationDisabled turns off the random changes to requests. It is set while a scenario emits
	// its operations.
	mutationDisabled bool
	// mustSucceed marks requests as required to succeed. allScenarioOps sets it.
	mustSucceed bool
	nameCounter int
	faultCount  int
	// endFaultsAt is the number of operations after which the current faults end, or zero.
	endFaultsAt int
}

// generateOperations returns n random operations.
func generateOperations(seed uint64, n int) []operation {
	b := &opBuilder{Rand: rand.New(rand.NewPCG(seed, 0))}
	// Give each family of generators a random weight, so that each episode concentrates on
	// different kinds of resources. An episode is then more likely to reach rare states of those
	// resources, and combinations of such states.
	var generators []func(*opBuilder)
	for _, family := range generatorFamilies {
		generators = append(generators, slices.Repeat(expandWeights(family), pick(b, 1, 1, 2, 4))...)
	}
	b.emitSetupOps()
	b.startCheckedWork()
	b.sleep(time.Duration(b.IntN(2000)) * time.Millisecond)
	b.add(operation{MethodOrAction: doTerminate})
	for audit, restore := opsPerAudit, b.IntN(min(n, opsPerAudit)); len(b.ops) < n; {
		if b.endFaultsAt > 0 && len(b.ops) >= b.endFaultsAt {
			b.endFaultsAt = 0
			b.add(operation{MethodOrAction: doEndFaults})
		}
		if len(b.ops) >= b.faultCount*opsPerFault {
			b.clusterFault()
		}
		if len(b.ops) >= audit {
			audit += opsPerAudit
			b.add(operation{MethodOrAction: doAudit})
		}
		if len(b.ops) >= restore {
			restore += opsPerAudit/2 + b.IntN(2*opsPerAudit)
			b.add(operation{MethodOrAction: doRestore, BackupsAgo: pick(b, 0, 0, 1), Path: pick(b, "&paused=false", "")})
			// Use schedules and workflows right after the restore, to expose any stale in-memory
			// state that survived it.
			for _, family := range longLivedResourceFamilies {
				b.emitBurstOnResource(family)
			}
			b.clusterFault()
			b.sleep(pick(b, time.Second, 20*time.Second)) // the longer sleep outlasts the restore's hold on dispatch
			b.add(operation{MethodOrAction: doEndFaults})
			b.namespace = ""
			b.post("/v1/cluster/resume", nil)
		}
		if b.chance(2) {
			b.emitBurstOnResource(pick(b, longLivedResourceFamilies...))
		}
		b.namespace = ""
		if b.chance(8) {
			b.namespace = pick(b, teamNamespace, teamNamespace, teamNamespace, tempNamespace)
		}
		pick(b, generators...)(b)
	}
	return b.ops[:n]
}

// expandWeights returns a list in which each generator's function is repeated as many times as its
// weight.
func expandWeights(family []weightedGenerator) (generators []func(*opBuilder)) {
	for _, g := range family {
		generators = append(generators, slices.Repeat([]func(*opBuilder){g.emit}, g.weight)...)
	}
	return generators
}

// emitBurstOnResource emits a series of operations on a single resource, with occasional sleeps to
// let them take effect. This tests sequences of edits that build on each other, which independent
// random operations rarely produce.
func (b *opBuilder) emitBurstOnResource(family []weightedGenerator) {
	b.namespace, b.burstNameIndex = "", 1+b.IntN(60)
	generators := expandWeights(family)
	for range 12 {
		if pick(b, generators...)(b); b.chance(40) {
			b.sleep(2 * time.Second)
		}
	}
	b.burstNameIndex = 0
}

// pickName picks the name of a resource. During a burst it always picks the same one.
func (b *opBuilder) pickName(names ...string) string {
	if b.burstNameIndex > 0 {
		return names[b.burstNameIndex%len(names)]
	}
	return pick(b, names...)
}

// emitSetupOps starts the agents, defines the workflows and takes the first backup.
func (b *opBuilder) emitSetupOps() {
	b.emitVerbatim(func(builder *opBuilder) {
		builder.put("/v1/namespaces/"+teamNamespace, nil)
		builder.put("/v1/namespaces/"+configNamespace, nil)
		builder.setUpFleet()
		builder.startAgents()
		builder.put("/v1/workflows/"+treetest.Workflow, json.RawMessage(treetest.WorkflowSource))
		for i := range slices.Backward(workflowNames) {
			builder.put("/v1/workflows/"+workflowNames[i], builder.workflowWithMarkerStep(workflowNames[i], jsonObject{"job": "work"}))
		}
		builder.sleep(time.Second)
		builder.add(operation{MethodOrAction: doAudit})
	})
}

func (b *opBuilder) setUpFleet() {
	b.put("/v1/namespaces/"+fleetNamespace, nil)
	b.put("/v1/namespaces/"+fleetNamespace+"/retention", jsonObject{"completed": "365d", "failed": "365d", "cancelled": "365d"})
	b.namespace = fleetNamespace
	b.put("/v1/types/exec", jsonObject{"schema": jsonObject{}}) // the fleet has its own handler with this name
	b.put("/v1/channels/receiver", jsonObject{"type": "webhook", "url": "@webhook:0"})
	b.put("/v1/alerts/sensors", jsonObject{"channel": "receiver", "custom_events": []string{watchedEvent}, "group_wait": "1s", "interval": "1s", "resolve_after": "5s"})
	b.namespace = ""
}

// startCheckedWork gives the checks of approvals, fleetNamespace and configNamespace something to check.
func (b *opBuilder) startCheckedWork() {
	b.startRollout(jsonObject{"batch": []string{"2"}, "delay": "1s", "tolerate": "1"}, fleetAgents[0])
	b.startRollout(jsonObject{"batch": []string{"1"}, "on_budget_exceeded": "rollback"}, fleetAgents[1])
	b.startRollout(jsonObject{"batch": []string{"1"}, "approval": true})
	b.emitVerbatim((*opBuilder).retryApprovedRun)
	b.startOvertakenRollout()
	b.tripSensor()
	b.applyConfig(len(configDocuments))
	b.applyConfig(len(configDocuments) / 2)
}

// emitVerbatim emits the operations of f exactly as written, in the default namespace.
func (b *opBuilder) emitVerbatim(f func(*opBuilder)) {
	b.namespace, b.mutationDisabled = "", true
	f(b)
	b.mutationDisabled = false
}

func (b *opBuilder) add(o operation)       { b.ops = append(b.ops, o) }
func (b *opBuilder) sleep(d time.Duration) { b.add(operation{MethodOrAction: doSleep, Duration: d}) }
func (b *opBuilder) get(path string)       { b.emitRequestWithMutations(http.MethodGet, path, nil) }
func (b *opBuilder) post(path string, body any) {
	b.emitRequestWithMutations(http.MethodPost, path, body)
}

func (b *opBuilder) put(path string, body any) {
	b.emitRequestWithMutations(http.MethodPut, path, body)
}

func (b *opBuilder) patch(path string, body any) {
	b.emitRequestWithMutations(http.MethodPatch, path, body)
}

func (b *opBuilder) delete(path string)        { b.emitRequestWithMutations(http.MethodDelete, path, nil) }
func (b *opBuilder) chance(percent int) bool   { return b.IntN(100) < percent }
func pick[T any](b *opBuilder, choices ...T) T { return choices[b.IntN(len(choices))] }
func fillerTextPlaceholder(bytes int) string   { return fmt.Sprint("@fill:", bytes) }
func timePlaceholder(seconds int) string       { return fmt.Sprint("@time:", seconds) }
func (b *opBuilder) uniqueName(prefix string) string {
	b.nameCounter++
	return fmt.Sprint(prefix, b.nameCounter)
}

// emitRequestWithMutations appends a request. At random, it may inject an edge value into the
// request, make it asynchronous, or send it twice.
func (b *opBuilder) emitRequestWithMutations(method, path string, body any) {
	o := operation{MethodOrAction: method, Path: path, Namespace: b.namespace, MustSucceed: b.mustSucceed}
	if b.mutationDisabled {
		o.Body = encodeJSON(body)
		b.add(o)
		return
	}
	if body != nil && b.chance(10) {
		body = b.injectEdgeValue(body)
	}
	o.Body, o.Async, o.Node = encodeJSON(body), b.chance(25), b.IntN(clusterSize)
	if method != http.MethodGet && b.chance(10) {
		o.RequestID = b.uniqueName("request-")
		if b.chance(40) {
			b.add(o)
			o.Node = b.IntN(clusterSize)
		}
	}
	b.add(o)
}

func encodeJSON(v any) string {
	if v == nil {
		return ""
	}
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(err)
	}
	return strings.TrimSpace(b.String())
}

// injectEdgeValue replaces one value somewhere in v with an edge case, such as null, an empty
// string or a huge number. The replacement usually has the same type as the original.
func (b *opBuilder) injectEdgeValue(v any) any {
	if b.chance(85) {
		switch v := v.(type) {
		case jsonObject:
			if len(v) > 0 {
				key := pick(b, slices.Sorted(maps.Keys(v))...)
				v[key] = b.injectEdgeValue(v[key])
				return v
			}
		case []any:
			if len(v) > 0 {
				i := b.IntN(len(v))
				v[i] = b.injectEdgeValue(v[i])
				return v
			}
		}
	}
	if b.chance(30) {
		return pick[any](b, nil, nil, nil, "", 0, false, jsonObject{}, []any{})
	}
	switch v.(type) {
	case string:
		return pick(b, "", "", "", " b", "ü\u0000", fillerTextPlaceholder(100), fillerTextPlaceholder(200), fillerTextPlaceholder(256), fillerTextPlaceholder(1000))
	case int:
		return pick(b, 0, 0, 1, -1, 100, 1000, 1_000_000_000, 1<<63-1)
	case []any:
		return []any{}
	}
	return jsonObject{}
}

// randomFields returns an object in which each field is present with the given probability in percent. The
// arguments alternate between names and values.
func (b *opBuilder) randomFields(percent int, fields ...any) jsonObject {
	o := jsonObject{}
	for pair := range slices.Chunk(fields, 2) {
		if b.chance(percent) {
			o[pair[0].(string)] = pair[1]
		}
	}
	return o
}

// withFields adds fields to o.
func withFields(o jsonObject, more ...jsonObject) jsonObject {
	for _, fields := range more {
		maps.Copy(o, fields)
	}
	return o
}

// randomList returns between 1 and maxItems results of f.
func (b *opBuilder) randomList(maxItems int, f func() jsonObject) []any {
	items := make([]any, 1+b.IntN(maxItems))
	for i := range items {
		items[i] = f()
	}
	return items
}

// idPlaceholder returns a placeholder for an ID, usually a recent one that is likely to be in use.
func (b *opBuilder) idPlaceholder(kind string) string {
	return fmt.Sprintf("@%s:%d", kind, b.IntN(pick(b, 1, 3, 10, 100)))
}

// randomSize returns a random size in bytes. The size is usually zero or small, but on rare
// occasions it equals limit.
func (b *opBuilder) randomSize(limit int) int {
	if b.IntN(250) == 0 {
		return limit
	}
	return min(limit, pick(b, 0, 0, 1, 10, 300))
}

// randomJSONValue returns any JSON value of at most limit bytes.
func (b *opBuilder) randomJSONValue(limit int) any {
	return pick[any](b, nil, "", 0, jsonObject{}, []any{}, jsonObject{"a": nil}, jsonObject{"a": jsonObject{"b": []any{}}}, jsonObject{"n": b.IntN(3)}, fillerTextPlaceholder(b.randomSize(limit-2)))
}
