//go:build unix && !race

package inputfuzz

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// inputGenerator produces inputs that are mostly valid. It favors constructs that let a small input
// cause a lot of work.
type inputGenerator struct{ *rand.Rand }

func (g inputGenerator) pick(options ...string) string { return options[g.IntN(len(options))] }

// randomSize returns a number no greater than the given limit. Small numbers and the limit itself
// are the most likely.
func (g inputGenerator) randomSize(limit int) int {
	if g.IntN(4) == 0 {
		return max(limit, 1)
	}
	return max(limit>>g.IntN(12), 1)
}

// repeatItem repeats an item until the result is about the given number of bytes long. In each
// copy, § is replaced by the copy's index.
func repeatItem(item, separator string, bytes int) string {
	var b strings.Builder
	for i := 0; i == 0 || b.Len()+len(item)+8 < bytes; i++ {
		if i > 0 {
			b.WriteString(separator)
		}
		b.WriteString(strings.ReplaceAll(item, "§", strconv.Itoa(i)))
	}
	return b.String()
}

// A grammar maps each nonterminal, written as ‹name›, to its productions. The first production of
// each nonterminal must not be recursive, because expand uses that production when it reaches the
// depth limit.
type grammar map[string][]string

func (g inputGenerator) expand(rules grammar, text string, depth int) string {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, "‹")
		if b.WriteString(before); !found {
			return b.String()
		}
		var name string
		name, text, _ = strings.Cut(rest, "›")
		switch symbol, count, repeated := strings.Cut(name, "*"); {
		case repeated: // ‹name*n› repeats one expansion up to n times
			n, _ := strconv.Atoi(count)
			one := g.expand(rules, "‹"+symbol+"›", min(depth, 2))
			b.WriteString(repeatItem(one, "", min(g.randomSize(n)*len(one)+8, 60_000)))
		case depth <= 0:
			b.WriteString(g.expand(rules, rules[name][0], 0))
		default:
			b.WriteString(g.expand(rules, g.pick(rules[name]...), depth-1))
		}
	}
}

var regexpGrammar = grammar{
	"pattern": {"a", "‹pattern›‹pattern›", "(‹pattern›|‹pattern›)*", "(?:‹pattern›){‹count›}", "(‹pattern›){0,‹count›}b", "(?i)‹atom*500›", "^‹atom›{‹count›}$", "‹atom*2000›"},
	"atom":    {"a?", ".", `\\pL`, `[B-\\x{1e942}]`, `[^\\pN\\pL]`, "(a*)"},
	"count":   {"2", "30", "1000"},
}

var expressionGrammar = mergeGrammars(regexpGrammar, grammar{
	"any": {"‹int›", "‹list›", "‹list›", "‹map›", "‹string›", "‹bool›", "input.x"},
	"list": {
		"[1, 2]", "range(‹int›)", "[input.x]", "[‹any›, ‹any›]", "[‹any›]‹grow*25›", "[‹any›]‹grow*12›‹grow*12›", "(‹list› + ‹list›)", "‹list›.map(a, ‹any›)",
		"‹list›.filter(a, ‹bool›)", "‹map›.map(a, a)", "‹list›.‹listMethod›", "‹string›.split(‹string›)", "‹map›.keys()", "dyn(input.x)", "[]",
		"‹list›.sortBy(a, ‹string›)", "‹list›.slice(0, ‹int›)", "‹map›.transformList(k, a, ‹any›)", "regex.extractAll(‹string›, '‹pattern›')",
		"cel.bind(a, ‹any›, [a, a, ‹any›])", "[?input.?x, ?‹list›.first()]", "optional.unwrap(‹list›.map(a, optional.of(a)))",
	},
	"grow": {
		".map(a, [a, a, a, a, a, a, a, a])", ".map(a, {'x': a, 'y': a})", ".map(a, {a: a})", ".map(a, a + a)", ".map(a, json([a, a]))", ".map(a, [[[[a]]]])",
		".map(a, type(a))", ".chunks(1)", ".map(a, [a] + [a])", ".map(a, a + [1] + [2] + [3])", ".map(a, a.replace('', a))", ".map(a, [a, a].join(a))",
		".map(a, optional.of([a, a]))", ".map(a, a * a)", ".map(a, quote(a))", ".map(a, urlEncode(a))", ".transformList(i, a, [a, a].transformMap(k, v, v))", ".reverse()",
	},
	"listMethod": {"flatten()", "unique()", "sort()", "chunks(1)", "reverse()"},
	"map":        {"{'k': 1}", "{‹string›: ‹any›}", "‹map›.merge(‹map›)", "dyn(input.x)", "dyn(parse(json(‹any›)))", "{}", "‹list›.transformMapEntry(i, a, {string(i): a})", "‹map›.transformMap(k, a, ‹any›)"},
	"string": {
		"'a'", "''", "input.s", "(‹string› + ‹string›)", "json(‹any›)", "‹list›.join(‹string›)", "‹string›.replace(‹string›, ‹string›)", "‹string›.upper()", "string(bytes(‹string›))",
		"‹string›.substring(1)", "‹string›.reverse()", "'%s %.100f'.format([‹string›, ‹number›])", "‹string›.format(‹list›)", "quote(‹any›)", "urlEncode(‹string›)", "urlDecode(‹string›)",
		"sha256(‹string›)", "base64.encode(‹string›)", "string(base64.decode(‹string›))", "regex.replace(‹string›, '‹pattern›', ‹string›)",
		"regex.extract(‹string›, '‹pattern›').orValue('')", "timestamp(0).addDate(0, ‹int›, 0).formatTime(‹string›, 'Asia/Tokyo')", "string(parseTime(‹string›, ‹string›))", "string(‹number›)",
	},
	"int": {
		"300", "100000", "20000", "size(‹list›)", "size(‹string›)", "int(‹string›)", "dyn(‹list›.sum())", "timestamp(0).getHours(‹string›)",
		"‹string›.indexOf(‹string›)", "‹string›.lastIndexOf(‹string›)", "math.greatest(‹list›)", "math.round(‹number›)", "div(‹number›, ‹number›)",
	},
	"number": {"1.5", "‹int›", "1e99", "5e-324", "123456789012345678901234567891", "input.x", "(‹number› * ‹number›)", "(‹number› / ‹number›)", "(‹number› % ‹number›)", "double(‹string›)"},
	"bool": {
		"true", "‹list›.all(a, a == a)", "‹list›.all(a, ‹bool›)", "range(100000).all(i, ‹bool› || true)", "‹list›.exists(a, a in ‹list›)", "(dyn(‹any›) == ‹any›)", "(‹bool› || ‹bool›)",
		"‹string›.contains(‹string›)", "‹string›.matches('‹pattern›')", "(‹string› < ‹string›)", "(dyn(‹any›) in ‹map›)", "(dyn(‹map›[‹string›]) == 1)", "(1 / 0 == 1‹term*500›)",
		"[].all(a, [].all(b, [].all(c, a == {b: b} && b == {c: c} && ‹bool›)))", "(timestamp(‹string›) > timestamp(0))",
		"sets.equivalent(‹list›, ‹list›)", "optional.of(‹any›).hasValue(‹any›)", "(‹number› < ‹number›)", "‹map›.all(k, a, ‹bool›)",
	},
	"term": {" || 1 / 0 == 1", " || input.x < input.s", " || size(input.s) == 0", " || (((((((((((((((((((((((((false)))))))))))))))))))))))))"},
})

var selectorGrammar = grammar{
	"selector": {"env=prod", "(‹bool›)", "(‹bool›)", "‹short*300›id"},
	"short":    {"type!=*a*b|*c*d,", "l1>1.1,", "queue!=x,", "t1@>0,", "a.b!=c,"},
	"bool": {
		"id == 'x'", "‹range›.all(a, ‹bool›)", "‹range›.exists_one(a, a in ‹range›)", "‹bool› || ‹bool›", "!(‹bool›)", "‹string›.atLeast(‹string›)", "‹string›.contains(‹string›)",
		"labels == labels‹term*100›", "timestamp(0).getHours(‹string›) == 0", "[[1]]‹grow*12›.all(a, a == a)",
	},
	"term":   {" && labels == labels", " && labels.l1.atLeast(labels.l2)", " && capabilities == capabilities"},
	"grow":   {".map(a,[a,a,a,a,a,a,a,a])"},
	"range":  {"labels", "queues", "capabilities", "['a', 'b']"},
	"string": {"labels.l1", "‹string› + ‹string›", "'Europe/Berlin'"},
}

var schemaGrammar = mergeGrammars(regexpGrammar, grammar{
	"root":   {`{"$defs": {"a": ‹schema›, "b": {"allOf": [‹refA*60›true]}}, "allOf": [‹schema›, ‹schema›]}`},
	"refA":   {`{"$ref": "#/$defs/a"},`},
	"schema": {`{"type": "integer"}`, "{‹keyword›}", "{‹keyword›}", "{‹keyword›}", "{‹keyword›, ‹keyword›}", "false", "true"},
	"keyword": {
		`"minimum": 5`, `"‹combine›": [‹item*900›‹schema›]`, `"‹combine›": [‹schema›, ‹schema›]`, `"‹apply›": ‹schema›`, `"‹apply›": ‹schema›`, `"‹apply›": {"$ref": "#"}`,
		`"$ref": "#/$defs/b"`, `"properties": {‹property*1500›"a": ‹schema›}`, `"properties": {"‹letter*30000›": ‹schema›}`, `"patternProperties": {"‹pattern›": ‹schema›}`,
		`"pattern": "‹pattern›"`, `"required": [‹name*6000›"a"]`, `"dependentRequired": {"a": [‹name*6000›"b"]}`, `"enum": [‹value*3000›0]`, `"uniqueItems": true`,
		`"multipleOf": 1e-999`, `"format": "‹format›"`, `"maxLength": 1`, `"type": ["string", "null"]`, `"if": ‹schema›, "then": ‹schema›, "else": ‹schema›`,
		`"$id": "http://a/‹letter*30000›/", "allOf": [‹item*1800›‹schema›]`,
		`"$schema": "http://json-schema.org/draft-07/schema#", "$id": "x", "enum": [‹value*3000›0]`,
	},
	"combine":  {"allOf", "anyOf", "oneOf", "prefixItems"},
	"apply":    {"items", "additionalProperties", "contains", "not", "propertyNames", "unevaluatedItems", "unevaluatedProperties"},
	"item":     {"‹schema›,", `{"$id": "i§"},`, `{"$anchor": "a§"},`, `{"$ref": "#/allOf/0"},`},
	"property": {`"k§": ‹schema›,`},
	"letter":   {"k"},
	"name":     {`"n§",`},
	"value":    {"§,", `"v§",`, "[1e999, §],", "§1e999,"},
	"format":   {"regex", "uri", "email", "hostname", "date-time", "uri-template"},
})

func mergeGrammars(base, rules grammar) grammar {
	maps.Copy(rules, base)
	return rules
}

func (g inputGenerator) randomExpression() string {
	return g.expand(expressionGrammar, "‹"+g.pick("any", "bool")+"›", 2+g.IntN(4))
}

func (g inputGenerator) randomSchema() string {
	return g.expand(schemaGrammar, "‹root›", 2+g.IntN(7))
}

// randomJSON returns JSON of up to about the given size.
func (g inputGenerator) randomJSON(limit int) string {
	n := g.randomSize(limit)
	item := g.pick("1", "§", "§.5", "§1e999", `"s§"`, "{}", "[]", `{"a":§}`, "[[],[§]]", "null")
	var v string
	switch g.IntN(5) {
	case 0:
		v = `"` + repeatItem(g.pick("a", "ab", `\\pL`, "<é", "a{999}"), "", n) + `"`
	case 1:
		v = "{" + repeatItem(`"k§":`+item, ",", n) + "}"
	case 2:
		v = `{"` + strings.Repeat("k", n/2) + `":[` + repeatItem(item, ",", n/2) + "]}"
	default:
		v = "[" + repeatItem(item, ",", n) + "]"
	}
	depth := []int{0, 0, 1, 55}[g.IntN(4)]
	if g.IntN(2) == 0 {
		return strings.Repeat("[", depth) + v + strings.Repeat("]", depth)
	}
	return strings.Repeat(`{"a":`, depth) + v + strings.Repeat("}", depth)
}

// randomRunInput returns the input of a run, or the payload of a job.
func (g inputGenerator) randomRunInput() string {
	n := g.randomSize(job.MaxPayloadBytes / 2)
	return fmt.Sprintf(`{"s":"%s","x":%s}`, repeatItem(g.pick("a", "a,", "<é"), "", n), g.randomJSON(job.MaxPayloadBytes-n-1000))
}

// randomYAML returns a YAML value in flow style that may use aliases and merge keys.
func (g inputGenerator) randomYAML(limit int) string {
	n := g.randomSize(limit)
	switch g.IntN(7) {
	case 0, 1:
		text := "[&v0 " + g.pick("{a: 1}", "x", strings.Repeat("x", 20_000), `"${{ input.s }}"`, strconv.Quote("${{ "+g.randomExpression()+" }}"))
		use, width := g.pick("[%s]", "{<<: [%s]}"), 2+g.IntN(9)
		for i := range 1 + g.IntN(8) {
			text += fmt.Sprintf(", &v%d "+use, i+1, strings.Repeat(fmt.Sprintf("*v%d,", i), width))
		}
		return text + "]"
	case 2:
		return strings.Repeat(g.pick("[", "{a: ", "[? "), min(n/4, 20_000)) + strings.Repeat("]", min(n/4, 20_000))
	case 3:
		return g.pick("", "!!bool ") + "{" + repeatItem(g.pick("a", "k§", "k§: 1", "? ", "<<: {}"), ",", n) + "}"
	case 4:
		return `"` + repeatItem(g.pick("${{ input.s }}", "${{§+1}}", "${{ x§ }}", "${{}}", "${{ input.x.a.b§ }}", "<é"), "", n) + `"`
	case 5:
		return "{? " + strings.Repeat("k", n/2) + " : [" + repeatItem(g.pick("1", `"${{1}}"`), ",", n/2) + "]}"
	}
	return "[" + repeatItem(g.pick("1", "a: b", "[]", "&a§ x", "0x§", "x #c\n"), ",", n) + "]"
}

// randomWorkflow returns input for the workflow parser. Most results repeat one step many times.
// The others repeat an input field or a YAML fragment.
func (g inputGenerator) randomWorkflow() string {
	quoted := func(expression string) string { return strconv.Quote("${{ " + expression + " }}") }
	small := job.MaxDefinitionBytes / 4
	shared, step := "1", ""
	switch g.IntN(11) {
	case 0:
		shared, step = g.randomYAML(job.MaxDefinitionBytes-1000), g.pick("set: *x", "job: j, with: *x", "workflow: w, wait: *x", "call: c, with: *x")
	case 1:
		shared, step = quoted(g.randomExpression()), g.pick("set: *x", "if: *x, log: l", "job: j, foreach: *x", "call: c, with: *x, needs: []", "set: [*x, *x, *x], needs: [], on_error: continue")
	case 2:
		step = "set: " + quoted("[§, "+g.randomExpression()+"]")
	case 3:
		shared, step = g.randomSchema(), "job: j, returns: {a: *x"+g.pick("", ", b§: {}")+"}"
	case 4:
		shared, step = strconv.Quote(g.expand(selectorGrammar, "‹selector›", 3)), "job: j, "+g.pick("agents", "requires")+": *x"
	case 5:
		long := strings.Repeat("s", g.randomSize(55))
		step = "id: " + long + "§, " + g.pick("needs: [t"+long+"§], job: j", "set: "+quoted("steps.t"+long+"§.output"), "needs: [first], set: "+quoted("steps.first.output"))
	case 6:
		return "workflow: w\nsteps: [" + repeatItem("{job: j}", ",", g.randomSize(40_000)) + "]\ndefaults: {metadata: " + g.randomYAML(small) + "}"
	case 7:
		return "workflow: w\nsteps: [{log: l}]\ninput: {" + repeatItem("f§: {"+g.pick("default: §", "type: integer, default: x", "pattern: 'a{900}§'", "")+"}", ",", g.randomSize(small)) + "}"
	case 8:
		shared, step = quoted(g.randomExpression()), g.pick(
			"fail: {kind: *x, message: *x}, on_error: continue", "fail: f, catch: [{if: *x, steps: [{set: *x}]}, {steps: [{set: "+quoted("error")+"}]}]",
			"succeed: *x, needs: []", "wait: {signal: *x}, needs: []", "parallel: {a: [{set: *x}], b: [{job: j}]}, mode: race",
			"steps: [{set: "+quoted("[previous, previous]")+"}], repeat: {until: "+quoted("index > 50")+", initial: *x, delay: 0s}",
			"job: j, needs: [], compensate: {job: j, with: *x, always: true}",
		)
	case 9:
		shared = "[" + repeatItem(g.pick("k§", "http:5xx", "exit:1§", strings.Repeat("k", job.MaxKeyBytes)), ",", g.randomSize(9000)) + "]"
		step = g.pick("job: j, retry: {on: *x, except: *x}", "steps: [{fail: f}], retry: {on: *x, max_attempts: 100}", "fail: f, catch: [{on: *x, steps: [{log: l}]}], on_error: continue")
	default:
		return g.pick("", "%TAG ! "+strings.Repeat("t", small)+"\n---\n") + repeatItem(g.pick("- !a x", "k§: v", "# c", "---", "? a", "- - - - a", "a:\n  # c\n  b: 1"), "\n", g.randomSize(job.MaxDefinitionBytes))
	}
	remainingBytes := max(job.MaxDefinitionBytes-len(shared)-200, 1)
	return "workflow: w\non_failure: stop\noutput: &x " + shared + "\nsteps: [{id: first, set: 1}, " + repeatItem("{"+step+"}", ",", g.randomSize(min(remainingBytes, 4990*(len(step)+3)))) + "]"
}
