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

// obj is a JSON object.
type obj = map[string]any

// Besides the default namespace, there is one with an agent and one that is often deleted.
const (
	teamNamespace = "team"
	tempNamespace = "temp"
)

// auditEvery is the number of operations between two audits.
const auditEvery = 500

// generator appends one or more operations. Its weight is its relative frequency.
type generator struct {
	weight int
	emit   func(*gen)
}

// gen builds the operations of an episode. It never sees a response, so the operations depend only
// on the seed.
type gen struct {
	*rand.Rand

	ops       []op
	namespace string
	focus     int // positive during a burst
	// exact turns off the random changes to requests. Scenarios use it.
	exact bool
	// must marks requests as required to succeed. The tour uses it.
	must   bool
	serial int
}

// generate returns n random operations.
func generate(seed uint64, n int) []op {
	g := &gen{Rand: rand.New(rand.NewPCG(seed, 0))}
	// Each episode favors different resources, so that their rare states are reached and combined.
	var deck []func(*gen)
	for _, family := range families {
		deck = append(deck, slices.Repeat(weighted(family), pick(g, 1, 1, 2, 4))...)
	}
	g.setUp()
	for audit, restore := auditEvery, g.IntN(auditEvery); len(g.ops) < n; {
		if len(g.ops) >= audit {
			audit += auditEvery
			g.add(op{Do: doAudit})
		}
		if len(g.ops) >= restore {
			restore += auditEvery/2 + g.IntN(2*auditEvery)
			g.add(op{Do: doRestore, N: pick(g, 0, 0, 1), Path: pick(g, "", "", "&pause_schedules=true")})
			// State in memory that outlived the restore shows when the resources are used again.
			for _, family := range namedResources {
				g.burst(family)
			}
		}
		if g.chance(2) {
			g.burst(pick(g, namedResources...))
		}
		g.namespace = ""
		if g.chance(8) {
			g.namespace = pick(g, teamNamespace, teamNamespace, teamNamespace, tempNamespace)
		}
		pick(g, deck...)(g)
	}
	return g.ops[:n]
}

// weighted returns each generator's function as often as its weight.
func weighted(family []generator) (deck []func(*gen)) {
	for _, x := range family {
		deck = append(deck, slices.Repeat([]func(*gen){x.emit}, x.weight)...)
	}
	return deck
}

// burst emits a series of operations on one resource, with time for each to take effect. Edits then
// hit the states that the previous ones caused, which independent operations rarely do.
func (g *gen) burst(family []generator) {
	g.namespace, g.focus = "", 1+g.IntN(60)
	deck := weighted(family)
	for range 12 {
		if pick(g, deck...)(g); g.chance(40) {
			g.sleep(2 * time.Second)
		}
	}
	g.focus = 0
}

// name picks the name of a resource. During a burst it always picks the same one.
func (g *gen) name(names ...string) string {
	if g.focus > 0 {
		return names[g.focus%len(names)]
	}
	return pick(g, names...)
}

// setUp starts the agents, defines the workflows and takes the first backup.
func (g *gen) setUp() {
	g.script(func(g *gen) {
		g.put("/v1/namespaces/"+teamNamespace, nil)
		g.startAgents()
		for i := range slices.Backward(workflowNames) {
			g.put("/v1/workflows/"+workflowNames[i], g.definition(workflowNames[i], obj{"job": "work"}))
		}
		g.sleep(time.Second)
		g.add(op{Do: doAudit})
	})
}

// script emits the operations of f exactly as written, in the default namespace.
func (g *gen) script(f func(*gen)) {
	g.namespace, g.exact = "", true
	f(g)
	g.exact = false
}

func (g *gen) add(o op)                    { g.ops = append(g.ops, o) }
func (g *gen) sleep(d time.Duration)       { g.add(op{Do: doSleep, For: d}) }
func (g *gen) get(path string)             { g.request(http.MethodGet, path, nil) }
func (g *gen) post(path string, body any)  { g.request(http.MethodPost, path, body) }
func (g *gen) put(path string, body any)   { g.request(http.MethodPut, path, body) }
func (g *gen) patch(path string, body any) { g.request(http.MethodPatch, path, body) }
func (g *gen) delete(path string)          { g.request(http.MethodDelete, path, nil) }
func (g *gen) chance(percent int) bool     { return g.IntN(100) < percent }
func pick[T any](g *gen, choices ...T) T   { return choices[g.IntN(len(choices))] }
func fill(bytes int) string                { return fmt.Sprint("@fill:", bytes) }
func secondsFromNow(seconds int) string    { return fmt.Sprint("@time:", seconds) }
func (g *gen) unique(prefix string) string { g.serial++; return fmt.Sprint(prefix, g.serial) }

// request appends a request. Some get an edge value, run concurrently, or are sent twice.
func (g *gen) request(method, path string, body any) {
	o := op{Do: method, Path: path, Namespace: g.namespace, Must: g.must}
	if g.exact {
		o.Body = encode(body)
		g.add(o)
		return
	}
	if body != nil && g.chance(10) {
		body = g.mutate(body)
	}
	o.Body, o.Async = encode(body), g.chance(25)
	if method != http.MethodGet && g.chance(10) {
		o.RequestID = g.unique("request-")
		if g.chance(40) {
			g.add(o)
		}
	}
	g.add(o)
}

func encode(v any) string {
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
func (g *gen) mutate(v any) any {
	if g.chance(85) {
		switch v := v.(type) {
		case obj:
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
		return pick[any](g, nil, nil, nil, "", 0, false, obj{}, []any{})
	}
	switch v.(type) {
	case string:
		return pick(g, "", "", "", " b", "ü\u0000", fill(100), fill(200), fill(256), fill(1000))
	case int:
		return pick(g, 0, 0, 1, -1, 100, 1000, 1_000_000_000, 1<<63-1)
	case []any:
		return []any{}
	}
	return obj{}
}

// some returns an object in which each field is present with the given probability in percent. The
// arguments alternate between names and values.
func (g *gen) some(percent int, fields ...any) obj {
	o := obj{}
	for pair := range slices.Chunk(fields, 2) {
		if g.chance(percent) {
			o[pair[0].(string)] = pair[1]
		}
	}
	return o
}

// with adds fields to o.
func with(o obj, more ...obj) obj {
	for _, fields := range more {
		maps.Copy(o, fields)
	}
	return o
}

// several returns between 1 and most results of f.
func (g *gen) several(most int, f func() obj) []any {
	items := make([]any, 1+g.IntN(most))
	for i := range items {
		items[i] = f()
	}
	return items
}

// ref returns a placeholder for an ID, usually a recent one that is likely to be in use.
func (g *gen) ref(kind string) string {
	return fmt.Sprintf("@%s:%d", kind, g.IntN(pick(g, 1, 3, 10, 100)))
}

// size returns a size in bytes: usually empty or small, and rarely the limit.
func (g *gen) size(limit int) int {
	if g.IntN(250) == 0 {
		return limit
	}
	return min(limit, pick(g, 0, 0, 1, 10, 300))
}

// value returns any JSON value of at most limit bytes.
func (g *gen) value(limit int) any {
	return pick[any](g, nil, "", 0, obj{}, []any{}, obj{"a": nil}, obj{"a": obj{"b": []any{}}}, obj{"n": g.IntN(3)}, fill(g.size(limit-2)))
}
