package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// evalExpression evaluates an expression with the given run input. It returns the result as JSON,
// or the error message.
func evalExpression(t *testing.T, text, input string) string {
	t.Helper()
	d, problems := workflow.Parse(fmt.Appendf(nil, `{"workflow":"w","steps":[{"id":"a","set":%q}]}`, "${{ "+text+" }}"), workflow.ParseOptions{})
	if d == nil {
		return problems[0].Message
	}
	s := &workflowtest.Simulator{}
	id := s.Start(d, job.JSON(input))
	s.RunEvents(10)
	if r := s.Run(id); r.Error != nil {
		return r.Error.Message
	}
	return string(s.Run(id).Output)
}

func TestExpressions(t *testing.T) {
	const input = `{"n":3,"f":1.5,"text":"a b","list":[3,1,2],"of":[{"id":1},{"id":2}],"deep":{"a":{"b":[10,20]}}}`
	for text, want := range map[string]string{
		"input.deep.a.b[1]":                        "20",
		"input['deep'][\"a\"].b":                   "[10,20]",
		"input.n + 1":                              "4",
		"input.f * 2.0":                            "3",
		"input.text.split(' ')":                    `["a","b"]`,
		"input.list.sort()":                        "[1,2,3]",
		"input.list.sum()":                         "6",
		"[1, 2.5].sum()":                           "3.5",
		"input.of.map(o, o.id).join('-')":          `"1-2"`,
		"[[1], [2, 3]].flatten()":                  "[1,2,3]",
		"['a', 'b', 'a'].unique()":                 `["a","b"]`,
		"[1, 2, 3].chunks(2)":                      "[[1,2],[3]]",
		"{'a': 1}.merge({'b': 2}).keys()":          `["a","b"]`,
		`parse('\ufeff[1]')`:                       "[1]",
		"parse('{\"x\": [1]}').x":                  "[1]",
		"json({'a': input.n})":                     `"{\"a\":3}"`,
		"has(input.gone) ? 1 : 2":                  "2",
		"timestamp('2027-01-31T08:00:00Z')":        `"2027-01-31T08:00:00Z"`,
		"'release/1'.matches('^release/[0-9]+$')":  "true",
		"input.deep.zzz":                           `input.deep.zzz: field "zzz" not found in input.deep; available fields: a`,
		"input.list[7]":                            "input.list[7]: index out of range for a list of length 3",
		"input.n * 1.5":                            "4.5",
		"input.text * 2":                           "input.text * 2: the operands have incompatible types; use string(x) to convert a number to a string, or int(x) or double(x) to convert a string to a number",
		"1.5 - true":                               `"-" does not accept arguments of type (number, bool)`,
		"math.flor(1.5)":                           `unknown function or variable "math.flor"; did you mean "math.floor"?`,
		"'a'.substrng(1)":                          `unknown function or variable "substrng"; did you mean "substring"?`,
		"[[1]].map(math, math.size())":             "[1]",
		"cel.bind(input, 1, input)":                `"input" is a built-in variable and cannot be a loop variable; use another name, such as x`,
		"cel.bind(a, input.n, a * a)":              "9",
		"input.deep.transformList(k, v, k)":        `["a"]`,
		"type(input.list) == list":                 "true",
		"input.text.matches(input.text)":           "the pattern passed to matches() must be a string literal; use startsWith, endsWith or contains with a computed string",
		"'a'.matches('((a{100}){100}){100}')":      "the regular expression is invalid: error parsing regexp: invalid repeat count: `{100}`",
		"sise(input.list)":                         `unknown function or variable "sise"; did you mean "size"?`,
		"range(9).map(a, range(100000).map(b, a))": "range(9).map(a, range(100000).map(b, a)): the expression exceeds the work limit; use fewer loops or smaller values, or move the work to a job",
	} {
		if got := evalExpression(t, text, input); got != want {
			t.Errorf("%s = %s, want %s", text, got, want)
		}
	}
}

// runOutput runs a workflow that has no jobs. It returns the output, or the error message.
func runOutput(source, input string) string {
	d, problems := workflow.Parse([]byte("workflow: w\n"+source), workflow.ParseOptions{})
	if d == nil {
		return problems[0].Message
	}
	s := &workflowtest.Simulator{}
	id := s.Start(d, job.JSON(input))
	s.RunEvents(100)
	if r := s.Run(id); r.Error != nil {
		return r.Error.Message
	}
	return string(s.Run(id).Output)
}

func TestInputCanBeAnyValue(t *testing.T) {
	for _, tt := range []struct{ schema, expression, input, want string }{
		{"", "input == 1", "1", "true"},
		{"", "input + 'b'", `"a"`, `"ab"`},
		{"", "input[1]", "[1,2]", "2"},
		{"", "has(input.a)", "", "false"},
		{"input: {type: integer}", "input + 1", "1", "2"},
	} {
		got := runOutput(fmt.Sprintf("%s\nsteps: [{set: \"${{ %s }}\"}]", tt.schema, tt.expression), tt.input)
		if got != tt.want {
			t.Errorf("%s with schema %q and input %s = %s, want %s", tt.expression, tt.schema, tt.input, got, tt.want)
		}
	}
}

func TestNumbersKeepTheirValueBetweenSteps(t *testing.T) {
	const source = `
input: {x: {type: %s}, id: {type: %[1]s}, rows: {type: array}}
steps:
  - {id: a, set: {x: "${{ double(input.x) }}", id: "${{ input.id }}"}}
  - set: ["${{ steps.a.output.x / 4 }}", "${{ input.x %% 4 }}", "${{ input.x }}", "n${{ input.x }} ${{ input.rows }}", "${{ [steps.a.output.id].filter(r, r > 1)[0] }}"]
`
	const id = "123456789012345678901234567891"
	for _, schemaType := range []string{"number", "integer"} {
		for _, ten := range []string{"10", "10.0", "1e1", "100E-1"} {
			got := runOutput(fmt.Sprintf(source, schemaType), fmt.Sprintf(`{"x":%s,"id":%s,"rows":[%[1]s]}`, ten, id))
			if want := `[2.5,2,10,"n10 [10]",` + id + `]`; got != want {
				t.Errorf("%s as %s: got %s, want %s", ten, schemaType, got, want)
			}
		}
	}
}

func TestOptionalVariables(t *testing.T) {
	const source = `
input: {a: {type: number, required: false}, b: {type: number}}
steps:
  - {id: done, set: {x: 2, list: [3]}}
  - {id: skipped, if: "false", set: {x: 2}}
  - set: "${{ %s }}"
`
	for text, want := range map[string]string{
		"input.?a.orValue(1)":                        "1",
		"input.?b.orValue(1) + input.b":              "5",
		"input.?bb.orValue(1)":                       `unknown input field "bb"; did you mean "b"?`,
		"steps.done.?output.orValue(0)":              `{"list":[3],"x":2}`,
		"steps.done.?output.x.orValue(0)":            "2",
		"steps.done.output.?x.orValue(0)":            "2",
		"steps.done.output.?y.z.orValue(0)":          "0",
		"steps.done.output.list[?0].orValue(0)":      "3",
		"[steps.skipped.?output.orValue(null)]":      "[null]",
		"steps.skipped.?output.x.orValue(0)":         "0",
		"steps.skipped.output.?x.orValue(0)":         "0",
		"steps.skipped.output.list[0].?x.orValue(0)": "0",
		"steps.skipped.?state.orValue('')":           `"skipped"`,
		"steps.dune.?output.orValue(0)":              `unknown step "dune"; did you mean "done"?`,
		"input.?a":                                   "input.?a: an optional value cannot be represented in JSON; add .orValue(DEFAULT)",
	} {
		if got := runOutput(fmt.Sprintf(source, text), `{"b":2.5}`); got != want {
			t.Errorf("%s = %s, want %s", text, got, want)
		}
	}
}

// TestExpressionWorkIsMetered checks that the work limit stops expensive operations whose cost
// CEL's own cost model underestimates.
func TestExpressionWorkIsMetered(t *testing.T) {
	testenv.SkipIfShort(t)
	long := strings.Repeat("a", 100_000)
	shared := "[1]" + strings.Repeat(".map(a, [a, a, a, a])", 20)
	input := fmt.Sprintf(`{"a":[["%s"]],"b":[["%[1]s"]],"x":"%[1]s","y":"%[1]s"}`, long)
	for _, text := range []string{
		"range(10000).all(i, input.a == input.b)",
		shared + ".all(a, a == a)",
		shared + ".all(a, a == a) || true",
		shared + ".all(a, a in [a])",
		shared + ".unique()",
		"json(" + shared + ")",
		shared,
		"[1]" + strings.Repeat(".map(a, {'x': a, 'y': a})", 25),
		"[[1]]" + strings.Repeat(".map(a, a + a + a + a)", 20) + ".size()",
		"['x']" + strings.Repeat(".map(a, a + a + a + a)", 20) + ".size()",
		"input.x.matches('(a{0,30}b?){0,30}c')",
		"input.x.replace('a', input.y)",
		"range(10000).all(i, {input.x: 1}.size() == 1)",
		"range(10000).all(i, timestamp(0).getHours('Europe/Berlin') == 1)",
		"range(10000).all(i, input.a[0] in input.b)",
		"range(100).all(i, size(input.x) > 0)",
		"range(100).all(i, bytes(input.x) != b'a')",
		"range(100).all(i, string(input.x) != '')",
		"range(100).all(i, input.x <= input.y)",
		"size(range(100).map(i, input.x + input.y)) > 0",
		"size(range(20000).map(i, i % 2 == 0 ? input.x : input.y).sort())",
		"size(range(20000).map(i, i % 2 == 0 ? input.x : input.y).unique())",
	} {
		if got := evalExpression(t, text, input); !strings.Contains(got, "exceeds the work limit") {
			t.Errorf("%s = %s, want a work limit error", text, got)
		}
	}
}

func TestRecordedValues(t *testing.T) {
	for text, want := range map[string]string{
		"now() == now() && now() >= run.started_at":        "true",
		"range(3).map(i, uuid()).unique().map(u, size(u))": "[36,36,36]",
	} {
		if got := evalExpression(t, text, "{}"); got != want {
			t.Errorf("%s = %s, want %s", text, got, want)
		}
	}
	d, problems := workflow.Parse([]byte("workflow: w\nsteps: [{if: 'now() > timestamp(0)', log: a}, {if: 'size(uuid()) > 0', log: b}]"), workflow.ParseOptions{})
	if d == nil {
		t.Fatal(problems)
	}
	for _, step := range d.Plan(t.Context(), nil, nil) {
		if step.Action != "maybe" {
			t.Errorf("the plan for step %s is %q, want maybe", step.ID, step.Action)
		}
	}
}
