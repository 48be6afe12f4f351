//go:build unix && !race

package inputfuzz

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// limitChecker measures the CPU time and memory of operations, and keeps a count of each outcome.
type limitChecker struct {
	t *testing.T
	// currentInput is included in failure messages.
	currentInput  string
	outcomeCounts map[string]int
	worstUsage    resourceUsage
}

// runWithinLimits runs f and fails the test if f exceeds the CPU or memory limit, or reports an
// internal error. The function f must return its error message, or "" if it succeeds.
func (c *limitChecker) runWithinLimits(operation string, f func() string) (ok bool) {
	c.t.Helper()
	var message string
	u := measureUsage(func() { message = f() })
	if u.exceedsLimits() || strings.Contains(message, "internal error") {
		c.t.Errorf("%s took %v and %d MB: %.200s\n%s", operation, u.cpuTime, u.memoryBytes>>20, message, c.currentInput)
	}
	c.worstUsage = resourceUsage{max(c.worstUsage.cpuTime, u.cpuTime), max(c.worstUsage.memoryBytes, u.memoryBytes)}
	switch {
	case message == "":
		c.outcomeCounts[operation+": ok"]++
	case strings.Contains(message, "limit"), strings.Contains(message, "takes too long"), strings.Contains(message, "too complex"):
		c.outcomeCounts[operation+": limit"]++
	default:
		c.outcomeCounts[operation+": error"]++
	}
	return message == ""
}

func abbreviate(s string) string {
	if len(s) <= 700 {
		return s
	}
	return fmt.Sprintf("%s … (%d bytes) … %s", s[:500], len(s), s[len(s)-150:])
}

func (c *limitChecker) checkWorkflow(source, input string) {
	c.currentInput = abbreviate(source) + "\ninput: " + abbreviate(input)
	var d *workflow.Definition
	if !c.runWithinLimits("parse workflow", func() string {
		var problems []api.WorkflowProblem
		if d, problems = workflow.Parse([]byte(source), workflow.ParseOptions{}); d == nil {
			return problems[0].Message
		}
		return ""
	}) {
		return
	}
	c.runWithinLimits("plan", func() string {
		d.ValidateInput(job.JSON(input))
		d.Plan(c.t.Context(), job.JSON(input), nil)
		return ""
	})
	c.runWithinLimits("transition", func() string {
		s := &workflowtest.Simulator{}
		id := s.Start(d, job.JSON(input))
		if s.StoredRun(id).TransitionCount == 0 {
			s.RunEvents(1)
		}
		if err := s.Run(id).Error; err != nil {
			return err.Message
		}
		return ""
	})
}

func (c *limitChecker) checkKeyExpression(text, payload string) {
	c.runWithinLimits("key", func() string {
		if _, fieldErr := new(expression.KeyCache).Eval(text, &expression.KeyVars{Payload: []byte(payload)}, nil); fieldErr != nil {
			return fieldErr.Detail
		}
		return ""
	})
}

func (c *limitChecker) checkSchema(text, value string) {
	c.currentInput = abbreviate(text) + "\nvalue: " + abbreviate(value)
	first := func(fieldErrs []schema.FieldError) string {
		if len(fieldErrs) == 0 {
			return ""
		}
		return fieldErrs[0].Detail
	}
	var s *schema.Schema
	if c.runWithinLimits("compile schema", func() string {
		var fieldErrs []schema.FieldError
		s, fieldErrs = schema.New([]byte(text))
		return first(fieldErrs)
	}) {
		c.runWithinLimits("validate", func() string { return first(s.Check([]byte(value))) })
	}
}

// checkSelector evaluates a selector for 10,000 agents of the maximum size.
func (c *limitChecker) checkSelector(text string) {
	c.currentInput = text
	a := &model.Agent{ID: "a"}
	labels := make(map[string]string)
	for i := range 1000 {
		labels[fmt.Sprint("l", i%job.MaxLabels)] = strings.Repeat("1.", job.MaxLabelValueBytes/2)
		a.Capabilities = append(a.Capabilities, job.Capability{Type: fmt.Sprint("t", i), Version: "1"})
		a.Queues = append(a.Queues[:min(i, 99)], fmt.Sprint("q", i))
	}
	a.Labels = job.LabelsOf(labels)
	c.runWithinLimits("select", func() string {
		s, err := selector.Parse(text)
		if err == nil {
			_, err = s.Select(c.t.Context(), slices.Repeat([]selector.AgentAttributes{{Agent: a}}, 10_000))
		}
		if err != nil {
			return err.Error()
		}
		return ""
	})
}

func workflowWithSetStep(text string) string {
	return "workflow: w\nsteps: [{set: " + strconv.Quote("${{ "+text+" }}") + "}]"
}

// checkGenerated generates and checks one input. kind selects an expression, a schema, a workflow
// or a selector.
func (c *limitChecker) checkGenerated(kind int, g inputGenerator) {
	switch kind % 6 {
	case 0, 1:
		text, input := g.randomExpression(), g.randomRunInput()
		c.checkWorkflow(workflowWithSetStep(text), input)
		c.checkKeyExpression("string(dyn("+strings.ReplaceAll(text, "input", "payload")+"))", input)
	case 2, 3:
		c.checkSchema(g.randomSchema(), g.randomJSON(job.MaxPayloadBytes-1000))
	case 4:
		c.checkWorkflow(g.randomWorkflow(), g.randomRunInput())
	default:
		c.checkSelector(g.expand(selectorGrammar, "‹selector›", 2+g.IntN(3)))
	}
}

func TestGeneratedInputsStayWithinLimits(t *testing.T) {
	c := &limitChecker{outcomeCounts: make(map[string]int)}
	seeds := testenv.NormalOrLong(12, 1500)
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c.t = t
			c.checkGenerated(seed, inputGenerator{rand.New(rand.NewPCG(uint64(seed), 0))})
		})
	}
	t.Logf("peak usage: %v of CPU time, %d MB", c.worstUsage.cpuTime, c.worstUsage.memoryBytes>>20)
	for _, outcome := range slices.Sorted(maps.Keys(c.outcomeCounts)) {
		t.Logf("%s: %d", outcome, c.outcomeCounts[outcome])
	}
	if ran := c.outcomeCounts["parse workflow: ok"] + c.outcomeCounts["compile schema: ok"]; ran > 100 {
		for _, outcome := range []string{"transition: ok", "transition: limit", "validate: ok", "validate: limit", "parse workflow: limit", "select: ok"} {
			if c.outcomeCounts[outcome] == 0 {
				t.Errorf("the grammars never produced the outcome %q", outcome)
			}
		}
	}
}

// TestKnownAttacksStayWithinLimits is a regression test with one input for each known resource
// amplification attack.
func TestKnownAttacksStayWithinLimits(t *testing.T) {
	aliases := "[&v0 " + strings.Repeat("x", 20_000)
	for i := range 5 {
		aliases += fmt.Sprintf(", &v%d [%s]", i+1, strings.Repeat(fmt.Sprintf("*v%d,", i), 10))
	}
	definitions := map[string]string{
		"shared sublists":        workflowWithSetStep("[1]" + strings.Repeat(".map(a,[a,a,a,a])", 20) + ".all(a,a==a)"),
		"exponential type":       workflowWithSetStep("[1]" + strings.Repeat(".map(a,{a:a})", 28)),
		"folded class":           workflowWithSetStep("'a'.matches('(?i)" + strings.Repeat(`[B-\\x{1e942}]`, 1000) + "')"),
		"aliased scalar":         "workflow: w\nsteps: [{set: " + aliases + "]}]",
		"repeated defaults":      "workflow: w\nsteps: [" + repeatItem("{job: j}", ",", 40_000) + "]\ndefaults: {metadata: {a: " + strings.Repeat("x", 400_000) + "}}",
		"long path":              "workflow: w\nsteps: [{set: {? " + strings.Repeat("k", 200_000) + " : [" + repeatItem("1", ",", 100_000) + "]}}]",
		"errors in one line":     `{"workflow": "w", "steps": [{"set": "` + repeatItem("${{x}}", "", 400_000) + `"}]}`,
		"mapping tagged bool":    "workflow: w\nsteps: [{workflow: w, wait: !!bool {" + repeatItem("a", ",", 40_000) + "}}]",
		"deeply nested comments": "workflow: w\nsteps:\n" + strings.Repeat("- ", 9000) + "a\n" + strings.Repeat("#\n #\n", 90_000) + "b: 1",
		"long suggestions":       "workflow: w\ndescription: &x " + strings.Repeat("É-", 15_000) + "\nsteps: [{set: 1, needs: [" + repeatItem("x§", ",", 9000) + "]}" + strings.Repeat(", {set: 1, id: *x}", 20) + "]",
	}
	// The repeated helper builds a schema that is expensive enough to exhaust the budget. The
	// schema applies the given subschema to the same value 30^6 times.
	repeated := func(subschema, keywords string) string {
		defs := `"d0": ` + subschema
		for i := range 6 {
			defs += fmt.Sprintf(`, "d%d": {"allOf": [%strue]}`, i+1, strings.Repeat(fmt.Sprintf(`{"$ref": "#/$defs/d%d"},`, i), 30))
		}
		return `{"$defs": {` + defs + `}, ` + keywords + `"$ref": "#/$defs/d6"}`
	}
	var innermostFirst string
	for i := range 56 {
		innermostFirst += `{"$ref": "#/x` + strings.Repeat("/not", 55-i) + `"},`
	}
	long, keys, padding := strings.Repeat("k", 450_000), repeatItem(`"k§":1`, ",", 90), strings.Repeat(" ", 550_000)
	emptySubschemas := repeated(`{"allOf": [`+strings.Repeat(`{"title": ""},`, 1000)+`true]}`, "")
	schemas := map[string][2]string{
		"long unevaluated key":       {repeated(`{"allOf": [`+strings.Repeat(`{"type": "object"},`, 500)+`true]}`, `"unevaluatedProperties": false,`), `{"` + long + long + `":1,` + keys + "}"},
		"long dependency":            {repeated(`{"dependentSchemas": {"`+long+`": true}}`, ""), "{" + keys + "}" + padding + padding[:450_000]},
		"long constant":              {repeated(`{"const": ["`+long+`"]}`, ""), `["` + long + `"]` + padding},
		"items are not schemas":      {`{"allOf": [` + strings.Repeat(`"",`, 115_000) + `""]}`, "1"},
		"properties are not schemas": {`{"properties": {` + repeatItem(`"§":0`, ",", 500_000) + "}}", "1"},
		"nested reference targets":   {`{"$schema": "http://json-schema.org/draft-07/schema#", "allOf": [` + innermostFirst + `true], "x": ` + strings.Repeat(`{"not":`, 55) + `{"enum": [` + repeatItem("§", ",", 70_000) + "]}" + strings.Repeat("}", 56), "1"},
		"many small objects":         {"{}", "[" + repeatItem(strings.Repeat(`{"":`, 60)+"0"+strings.Repeat("}", 60), ",", job.MaxPayloadBytes-2) + "]"},
		"errors for every item":      {`{"items": {"required": [` + repeatItem(`"n§"`, ",", 50_000) + `]}}`, "[" + repeatItem("{}", ",", 100_000) + "]"},
		"long name in pointers":      {`{"additionalProperties": {"items": false}}`, `{"` + strings.Repeat("k", 500_000) + `": [` + repeatItem("1", ",", 20_000) + "]}"},
		"payload is a pattern":       {`{"format": "regex"}`, `"` + repeatItem("a{999}", "", 18_000) + `"`},
		"empty subschemas, string":   {emptySubschemas, `"` + long + long + `"`},
		"empty subschemas, object":   {emptySubschemas, "{" + repeatItem(`"k§":1`, ",", 300_000) + "}"},
		"empty subschemas, array":    {emptySubschemas, "[" + repeatItem("1", ",", 300_000) + "]"},
		"large numbers":              {`{"items": {"multipleOf": 1e-999}}`, "[" + repeatItem("1e999", ",", 200_000) + "]"},
	}
	if testenv.IsLongRun() { // these cases are slow because they use most of their budget
		comparisons := `{set: "${{ input.x.all(a, [` + strings.Repeat("a<a,", 1000) + `§] == []) }}"}`
		definitions["untyped comparisons"] = "workflow: w\nsteps: [" + repeatItem(comparisons, ",", 80_000) + "]"
		schemas["tagged union for every item"] = [2]string{`{"items": {"oneOf": [` + repeatItem(`{"properties": {"k": {"const": §}}}`, ",", 10_000) + `]}}`, "[" + repeatItem(`{"k":7}`, ",", 1_000_000) + "]"}
		schemas["bounds of every item"] = [2]string{`{"items": {"minimum": 5}}`, "[" + repeatItem("1", ",", 1_000_000) + "]"}
		schemas["subschemas for every item"] = [2]string{`{"items": {"allOf": [` + repeatItem(`{"minProperties": 0}`, ",", 200) + `]}}`, "[" + repeatItem(`{"a":1}`, ",", 1_000_000) + "]"}
	}
	c := &limitChecker{outcomeCounts: make(map[string]int)}
	for name, source := range definitions {
		t.Run(name, func(t *testing.T) {
			c.t = t
			c.checkWorkflow(source, "{}")
		})
	}
	for name, x := range schemas {
		t.Run(name, func(t *testing.T) {
			c.t = t
			c.checkSchema(x[0], x[1])
		})
	}
}

func TestComparingLargeInputsStaysWithinLimits(t *testing.T) {
	c := &limitChecker{t: t, outcomeCounts: make(map[string]int)}
	rest := strings.Repeat(",0", 500_000) + "]"
	c.runWithinLimits("compare", func() string {
		if a := job.JSON("[0" + rest); a.Equal(job.JSON("[1"+rest)) || !a.Equal(slices.Clone(a)) {
			t.Error("Equal returned the wrong result")
		}
		return ""
	})
}

// fuzzSource is a random source in which each byte of a fuzzer's input determines one choice.
type fuzzSource struct {
	data     []byte
	position uint64
}

func (s *fuzzSource) Uint64() uint64 {
	s.position++
	if s.position > uint64(len(s.data)) {
		return rand.NewPCG(s.position, 0).Uint64()
	}
	return rand.NewPCG(s.position, uint64(s.data[s.position-1])).Uint64()
}

func FuzzGrammar(f *testing.F) {
	f.Add(uint8(0), []byte("choices"))
	f.Fuzz(func(t *testing.T, kind uint8, data []byte) {
		c := &limitChecker{t: t, outcomeCounts: make(map[string]int)}
		c.checkGenerated(int(kind), inputGenerator{rand.New(&fuzzSource{data: data})})
	})
}
