package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/workflow"
)

func TestStepOptionValidation(t *testing.T) {
	for step, want := range map[string]string{
		`{job: x, agents: a=b, limit: 2}`:                                             "agents.batch",
		`{job: x, agents: {match: a=b}, tolerate: 1}`:                                 "agents.tolerate",
		`{job: x, agents: a=b, placement: pack}`:                                      "placement cannot be combined",
		`{job: x, agents: a=b, compensate: {job: y, placement: pack}}`:                "placement cannot be combined",
		`{job: x, agents: a=b, compensate: {job: y, requires: c=d, placement: pack}}`: "",
		`{job: x, agents: a=b, requires: "id=${{ item }}"}`:                           "item",
		`{job: x, with: 1, payload_bytes: AA==}`:                                      "both",
		`{call: x, retry: {multiplier: 1.5}}`:                                         "",
		`{call: x, retry: {multiplier: 0.5}}`:                                         "must be a number from 1 to 100",
		`{call: x, retry: {multiplier: .nan}}`:                                        "must be a number from 1 to 100",
		`{job: x, unique: {on_conflict: replace}}`:                                    "unique is not allowed in a step",
		`{job: x, priority: 010}`:                                                     "priority",
	} {
		d, problems := workflow.Parse([]byte("workflow: w\nsteps:\n  - "+step), workflow.ParseOptions{})
		if (d != nil) != (want == "") || !strings.Contains(fmt.Sprint(problems), want) {
			t.Errorf("%s: got the problems %v, want %q", step, problems, want)
		}
	}
}

func TestSingleExpressionMayHaveSurroundingWhitespace(t *testing.T) {
	for field, valid := range map[string]bool{
		"if: >\n    ${{ true }}\n": true, "foreach: |\n    ${{ [1] }}\n": true, `if: " ${{ true }} "`: true,
		`if: "${{ true }} ${{ true }}"`: false, `if: "${{ true }} a"`: false,
	} {
		if d, problems := workflow.Parse([]byte("workflow: w\nsteps:\n- job: a\n  "+field), workflow.ParseOptions{}); (d != nil) != valid {
			t.Errorf("%q: got the problems %v, want valid = %t", field, problems, valid)
		}
	}
}

func TestEmptyWebhookSecretIsRejected(t *testing.T) {
	source := []byte(`{workflow: w, triggers: [{webhook: {name: q, secret: ""}}], steps: [{log: a}]}`)
	if d, _ := workflow.Parse(source, workflow.ParseOptions{}); d != nil {
		t.Error("an empty secret was accepted")
	}
}

func TestDefaultInReturnsIsRejected(t *testing.T) {
	for returns, valid := range map[string]bool{
		`{n: {type: integer, default: 1}}`:                                 false,
		`{type: object, properties: {n: {default: 1}}}`:                    false,
		`{type: string, default: a}`:                                       false,
		`{n: {type: array, items: {properties: {m: {default: 1}}}}}`:       false,
		`{n: {anyOf: [{type: string, default: a}]}}`:                       false,
		`{n: {type: integer, required: false}}`:                            true,
		`{default: {type: boolean}}`:                                       true,
		`{n: {properties: {default: {type: string}}}}`:                     true,
		`{n: {const: {default: 1}}, m: {enum: [{default: 1}, {else: 2}]}}`: true,
	} {
		d, problems := workflow.Parse([]byte("{workflow: w, steps: [{job: a, returns: "+returns+"}]}"), workflow.ParseOptions{})
		if (d != nil) != valid || d == nil && !strings.Contains(fmt.Sprint(problems), "required: false") {
			t.Errorf("%s: got the problems %v", returns, problems)
		}
	}
}

func TestPasswordFormatIsRejectedUnlessStored(t *testing.T) {
	const field = `{p: {type: string, format: password}}`
	for fields, valid := range map[string]bool{
		`input: ` + field + `, steps: [{log: a}]`:                                                false,
		`input: {db: {type: array, items: {properties: ` + field + `}}}, steps: [{log: a}]`:      false,
		`input: {$ref: "#/$defs/a", $defs: {a: {properties: ` + field + `}}}, steps: [{log: a}]`: false,
		`steps: [{approval: {message: m, form: ` + field + `}}]`:                                 false,
		`steps: [{job: a, returns: ` + field + `}]`:                                              false,
		`input: {password: {type: object, default: {format: password}}}, steps: [{log: a}]`:      true,
	} {
		for _, stored := range []bool{false, true} {
			d, problems := workflow.Parse([]byte("{workflow: w, "+fields+"}"), workflow.ParseOptions{AlreadyStored: stored})
			if (d != nil) != (valid || stored) || d == nil && !strings.Contains(fmt.Sprint(problems), "orrery secret set") {
				t.Errorf("%s, stored = %t: got the problems %v", fields, stored, problems)
			}
		}
	}
}
