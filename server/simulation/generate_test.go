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
)

// jsonObject is a JSON object.
type jsonObject = map[string]any

// Besides the default namespace, there is one with an agent and one that is often deleted.
const (
	teamNamespace = "team"
	tempNamespace = "temp"
)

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
	burstNameIndex int // positive during a burst
	// mutationDisabled turns off the random changes to requests. Scenarios use it.
	mutationDisabled bool
	// mustSucceed marks requests as required to succeed. The tour uses it.
	mustSucceed bool
	nameCounter int
}

// generateOperations returns n random operations.
func generateOperations(seed uint64, n int) []operation {
	g := &opBuilder{Rand: rand.New(rand.NewPCG(seed, 0))}
	// Each episode favors different resources, so that their rare states are reached and combined.
	var generators []func(*opBuilder)
	for _, family := range generatorFamilies {
		generators = append(generators, slices.Repeat(expandWeights(family), pick(g, 1, 1, 2, 4))...)
	}
	g.setUp()
	for audit, restore := opsPerAudit, g.IntN(opsPerAudit); len(g.ops) < n; {
		if len(g.ops) >= audit {
			audit += opsPerAudit
			g.add(operation{Do: doAudit})
		}
		if len(g.ops) >= restore {
			restore += opsPerAudit/2 + g.IntN(2*opsPerAudit)
			g.add(operation{Do: doRestore, N: pick(g, 0, 0, 1), Path: pick(g, "", "", "&pause_schedules=true")})
			// State in memory that outlived the restore shows when the resources are used again.
			for _, family := range longLivedResourceFamilies {
				g.burst(family)
			}
		}
		if g.chance(2) {
			g.burst(pick(g, longLivedResourceFamilies...))
		}
		g.namespace = ""
		if g.chance(8) {
			g.namespace = pick(g, teamNamespace, teamNamespace, teamNamespace, tempNamespace)
		}
		pick(g, generators...)(g)
	}
	return g.ops[:n]
}

// expandWeights returns each generator's function as often as its weight.
func expandWeights(family []weightedGenerator) (generators []func(*opBuilder)) {
	for _, x := range family {
		generators = append(generators, slices.Repeat([]func(*opBuilder){x.emit}, x.weight)...)
	}
	return generators
}

// burst emits a series of operations on one resource, with time for each to take effect. Edits then
// hit the states that the previous ones caused, which independent operations rarely do.
func (g *opBuilder) burst(family []weightedGenerator) {
	g.namespace, g.burstNameIndex = "", 1+g.IntN(60)
	generators := expandWeights(family)
	for range 12 {
		if pick(g, generators...)(g); g.chance(40) {
			g.sleep(2 * time.Second)
		}
	}
	g.burstNameIndex = 0
}

// pickName picks the name of a resource. During a burst it always picks the same one.
func (g *opBuilder) pickName(names ...string) string {
	if g.burstNameIndex > 0 {
		return names[g.burstNameIndex%len(names)]
	}
	return pick(g, names...)
}

// setUp starts the agents, defines the workflows and takes the first backup.
func (g *opBuilder) setUp() {
	g.emitVerbatim(func(g *opBuilder) {
		g.put("/v1/namespaces/"+teamNamespace, nil)
		g.startAgents()
		for i := range slices.Backward(workflowNames) {
			g.put("/v1/workflows/"+workflowNames[i], g.definition(workflowNames[i], jsonObject{"job": "work"}))
		}
		g.sleep(time.Second)
		g.add(operation{Do: doAudit})
	})
}

// emitVerbatim emits the operations of f exactly as written, in the default namespace.
func (g *opBuilder) emitVerbatim(f func(*opBuilder)) {
	g.namespace, g.mutationDisabled = "", true
	f(g)
	g.mutationDisabled = false
}

func (g *opBuilder) add(o operation)             { g.ops = append(g.ops, o) }
func (g *opBuilder) sleep(d time.Duration)       { g.add(operation{Do: doSleep, For: d}) }
func (g *opBuilder) get(path string)             { g.request(http.MethodGet, path, nil) }
func (g *opBuilder) post(path string, body any)  { g.request(http.MethodPost, path, body) }
func (g *opBuilder) put(path string, body any)   { g.request(http.MethodPut, path, body) }
func (g *opBuilder) patch(path string, body any) { g.request(http.MethodPatch, path, body) }
func (g *opBuilder) delete(path string)          { g.request(http.MethodDelete, path, nil) }
func (g *opBuilder) chance(percent int) bool     { return g.IntN(100) < percent }
func pick[T any](g *opBuilder, choices ...T) T   { return choices[g.IntN(len(choices))] }
func fillPlaceholder(bytes int) string           { return fmt.Sprint("@fill:", bytes) }
func secondsFromNow(seconds int) string          { return fmt.Sprint("@time:", seconds) }
func (g *opBuilder) uniqueName(prefix string) string {
	g.nameCounter++
	return fmt.Sprint(prefix, g.nameCounter)
}

// request appends a request. Some get an edge value, run concurrently, or are sent twice.
func (g *opBuilder) request(method, path string, body any) {
	o := operation{Do: method, Path: path, Namespace: g.namespace, MustSucceed: g.mustSucceed}
	if g.mutationDisabled {
		o.Body = encodeJSON(body)
		g.add(o)
		return
	}
	if body != nil && g.chance(10) {
		body = g.mutate(body)
	}
	o.Body, o.Async = encodeJSON(body), g.chance(25)
	if method != http.MethodGet && g.chance(10) {
		o.RequestID = g.uniqueName("request-")
		if g.chance(40) {
			g.add(o)
		}
	}
	g.add(o)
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

// mutate replaces one value somewhere in v with an edge value, usually one of the same type.
func (g *opBuilder) mutate(v any) any {
	if g.chance(85) {
		switch v := v.(type) {
		case jsonObject:
			if len(v) > 0 {
				key := pick(g, slices.Sorted(maps.Keys(v))...)
				v[key] = g.mutate(v[key])
				return v
			}
		case []any:
			if len(v) > 0 {
				i := g.IntN(len(v))
				v[i] = g.mutate(v[i])
				return v
			}
		}
	}
	if g.chance(30) {
		return pick[any](g, nil, nil, nil, "", 0, false, jsonObject{}, []any{})
	}
	switch v.(type) {
	case string:
		return pick(g, "", "", "", " b", "ü\u0000", fillPlaceholder(100), fillPlaceholder(200), fillPlaceholder(256), fillPlaceholder(1000))
	case int:
		return pick(g, 0, 0, 1, -1, 100, 1000, 1_000_000_000, 1<<63-1)
	case []any:
		return []any{}
	}
	return jsonObject{}
}

// randomFields returns an object in which each field is present with the given probability in percent. The
// arguments alternate between names and values.
func (g *opBuilder) randomFields(percent int, fields ...any) jsonObject {
	o := jsonObject{}
	for pair := range slices.Chunk(fields, 2) {
		if g.chance(percent) {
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

// randomList returns between 1 and most results of f.
func (g *opBuilder) randomList(maxItems int, f func() jsonObject) []any {
	items := make([]any, 1+g.IntN(maxItems))
	for i := range items {
		items[i] = f()
	}
	return items
}

// idPlaceholder returns a placeholder for an ID, usually a recent one that is likely to be in use.
func (g *opBuilder) idPlaceholder(kind string) string {
	return fmt.Sprintf("@%s:%d", kind, g.IntN(pick(g, 1, 3, 10, 100)))
}

// randomSize returns a size in bytes: usually empty or small, and rarely the limit.
func (g *opBuilder) randomSize(limit int) int {
	if g.IntN(250) == 0 {
		return limit
	}
	return min(limit, pick(g, 0, 0, 1, 10, 300))
}

// randomJSONValue returns any JSON value of at most limit bytes.
func (g *opBuilder) randomJSONValue(limit int) any {
	return pick[any](g, nil, "", 0, jsonObject{}, []any{}, jsonObject{"a": nil}, jsonObject{"a": jsonObject{"b": []any{}}}, jsonObject{"n": g.IntN(3)}, fillPlaceholder(g.randomSize(limit-2)))
}
