package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/workflow"
)

func TestRulesForNewDefinitionsSpareStoredOnes(t *testing.T) {
	for fields, want := range map[string]string{
		"steps: [{job: a, requires: 'id!=a id!=b'}]":                       "ambiguous value",
		"defaults: {requires: 'id!=a id!=b'}\nsteps: [{job: a}]":           "ambiguous value",
		"steps: [{job: a, agents: 'id!=a;id!=b'}]":                         "ambiguous value",
		"steps: [{job: a, agents: {match: 'id!=a and id!=b'}}]":            "ambiguous value",
		"steps: [{call: a, agents: 'id!=a id!=b'}]":                        "ambiguous value",
		"steps:\n- job: a\n  requires: !prod":                              "put quotes",
		"steps:\n- job: a\n  if: ! ${{ true }}":                            "put quotes",
		"steps: [{job: a, compensate: {job: b}}]":                          `must set "on_failure"`,
		"steps: [{foreach: [1], steps: [{job: a, compensate: {job: b}}]}]": `must set "on_failure"`,
	} {
		source := []byte("workflow: w\n" + fields)
		if _, problems := workflow.Parse(source, workflow.ParseOptions{}); len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
			t.Errorf("%s: got %v, want one problem with %q", fields, problems, want)
		}
		if d, problems := workflow.Parse(source, workflow.ParseOptions{AlreadyStored: true}); d == nil {
			t.Errorf("%s: the stored definition is invalid: %v", fields, problems)
		}
	}
}

func TestCompensationWithAPolicyOrARollout(t *testing.T) {
	for _, fields := range []string{
		"on_failure: stop\nsteps: [{job: a, compensate: {job: b}}]",
		"steps: [{job: a, agents: 'id=*', compensate: {job: b}}]",
	} {
		if d, problems := workflow.Parse([]byte("workflow: w\n"+fields), workflow.ParseOptions{}); d == nil {
			t.Errorf("%s: %v", fields, problems)
		}
	}
}
