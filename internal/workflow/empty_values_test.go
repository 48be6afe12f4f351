package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/workflowtest"
)

// These tests check that an empty value never removes a restriction silently.

func TestEmptyComputedSelectorFailsStep(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		`steps: [{job: t, agents: "${{ input.s }}"}]`,
		`steps: [{job: t, agents: {match: "${{ input.s }}"}}]`,
		`steps: [{call: t, agents: "${{ input.s }}"}]`,
		`steps: [{job: t, requires: "${{ input.s }}"}]`,
		`defaults: {requires: "${{ input.s }}"}, steps: [{job: t}]`,
	} {
		for _, value := range []string{`""`, `" "`, `null`} {
			s := &workflowtest.Simulator{}
			id := s.Start(mustParse(t, "{workflow: w, "+body+"}"), job.JSON(`{"s":`+value+`}`))
			s.RunEvents(2)
			if r := s.StoredRun(id); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "is empty") {
				t.Errorf("%s with %s: got state %s and error %+v, want an empty selector failure", body, value, r.State, r.Error)
			}
		}
	}
}

func TestEmptyComputedConcurrencyKeyIsRejected(t *testing.T) {
	t.Parallel()
	d := mustParse(t, `{workflow: w, concurrency: {key: "${{ input.env }}"}, steps: [{job: t}]}`)
	for _, input := range []string{`{"env":""}`, `{"env":null}`} {
		if key, err := d.ConcurrencyKey(job.JSON(input), nil); err == nil || !strings.Contains(err.Message, "is empty") {
			t.Errorf("%s: got key %q and error %+v, want an empty key error", input, key, err)
		}
	}
}

func TestEmptyRestrictionsAreInvalid(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`{workflow: w, concurrency: {key: ""}, steps: [{job: t}]}`: "key is empty",
		`{workflow: w, steps: [{approval: {by: []}}]}`:             "no approvers",
	} {
		_, problems := workflow.Parse([]byte(source), workflow.ParseOptions{})
		if len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
			t.Errorf("%s: got problems %v, want one that contains %q", source, problems, want)
		}
	}
}
