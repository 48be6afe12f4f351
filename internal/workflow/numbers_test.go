package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/workflow"
)

func TestAmbiguousNumbersAreRejected(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{
		`steps: [{job: t, foreach: [3006.9, @]}]`,
		`steps: [{set: {a: [{v: @}]}}]`,
		`steps: [{succeed: @}]`,
		`steps: [{job: t, repeat: {until: "true", max: 2, initial: @}}]`,
		`steps: [{workflow: child, with: {v: @}}]`,
		`steps: [{emit: {type: a.b, data: {v: @}}}]`,
		`steps: [{job: t}], output: {v: @}`,
		`steps: [{job: t}], triggers: [{event: {type: a.b}, input: {v: @}}]`,
		`steps: [{job: t}], input: {v: {default: @}}`,
		`steps: [{job: t}], input: {type: object, properties: {v: {type: array, default: [@]}}}`,
	} {
		definition := func(value string) string { return "{workflow: w, " + strings.ReplaceAll(fields, "@", value) + "}" }
		for literal, number := range map[string]string{"3006.10": "3006.1", "10.0": "10", "1234e56": "1234e+56"} {
			text := []byte(definition(literal))
			want := `write "` + literal + `" for a string or ` + number + " for a number"
			if _, problems := workflow.Parse(text, workflow.ParseOptions{}); len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
				t.Errorf("%s: got %v, want %q", text, problems, want)
			}
			mustParse(t, definition(`"`+literal+`"`))
			mustParse(t, definition(number))
		}
	}
}

func TestOrdinaryNumbersAreAccepted(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{
		`steps: [{job: t, retry: {multiplier: 2.0}, with: {price: 9.90}}]`,
		`steps: [{job: t}], input: {price: {type: number, default: 9.90}}`,
		`steps: [{set: [100, 1e6, -1.0, {1.10: a}, {"price": 9.90}]}]`,
		`"steps": [{"job": "t", "foreach": [9.90]}]`,
	} {
		mustParse(t, "{workflow: w, "+fields+"}")
	}
}
