package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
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

// runWithValue runs a workflow with the given fields, in which @ is an expression that returns value.
func runWithValue(t *testing.T, fields, value string) *job.RunError {
	t.Helper()
	s := &workflowtest.Simulator{}
	id := s.Start(mustParse(t, "{workflow: w, "+strings.ReplaceAll(fields, "@", `"${{ input.s }}"`)+"}"), job.JSON(`{"s":`+value+`}`))
	s.RunEvents(2)
	return s.StoredRun(id).Error
}

func TestEmptyComputedFieldFailsStep(t *testing.T) {
	t.Parallel()
	for fields, values := range map[string][]string{
		`steps: [{job: t, queue: @}]`:                          {`""`, `null`},
		`defaults: {queue: @}, steps: [{job: t}]`:              {`""`, `null`},
		`steps: [{job: t, placement: @}]`:                      {`""`, `null`},
		`steps: [{job: t, fairness_key: @}]`:                   {`""`, `null`},
		`steps: [{job: t, fairness_key_from: @}]`:              {`""`, `null`},
		`steps: [{job: t, priority: @}]`:                       {`null`},
		`steps: [{job: t, timeout: @}]`:                        {`null`},
		`steps: [{job: t, delay: @}]`:                          {`null`},
		`steps: [{job: t, expires_in: @}]`:                     {`null`},
		`steps: [{job: t, retry: {max_attempts: @}}]`:          {`null`},
		`steps: [{job: t, retry: {on: @}}]`:                    {`[]`, `null`},
		`steps: [{job: t, rate: @}]`:                           {`null`},
		`steps: [{job: t, concurrency: @}]`:                    {`null`, `[{"key":"k","limit":null}]`},
		`steps: [{job: t, concurrency: [{key: k, limit: @}]}]`: {`null`},
		`steps: [{call: @}]`:                                   {`""`, `null`},
		`steps: [{wait: {signal: @}}]`:                         {`null`},
		`steps: [{emit: {type: a.b, subject: @}}]`:             {`""`, `null`},
		`steps: [{fail: {kind: @}}]`:                           {`""`, `null`},
	} {
		for _, value := range values {
			if e := runWithValue(t, fields, value); e == nil || e.Kind != "expression" || !strings.Contains(e.Message, "is empty or null") {
				t.Errorf("%s with %s: got error %+v, want an empty value failure", fields, value, e)
			}
		}
	}
}

func TestEmptyComputedValueIsNotADefault(t *testing.T) {
	t.Parallel()
	for _, step := range []string{`job: @`, `delay: @`, `until: @`, `notify: @`, `emit: {type: @}`, `job: t, if: @`, `job: t, foreach: @`, `job: t, concurrency: [{key: @}]`} {
		for _, value := range []string{`""`, `null`} {
			if runWithValue(t, "steps: [{"+step+"}]", value) == nil {
				t.Errorf("%s with %s: the step did not fail", step, value)
			}
		}
	}
}

func TestComputedDataMayBeEmpty(t *testing.T) {
	t.Parallel()
	for step, value := range map[string]string{
		`job: t, queue: "${{ 'q' }}", with: @`: `null`,
		`job: t, correlation_id: @`:            `""`,
		`job: t, metadata: {a: @}`:             `""`,
		`job: t, tags: @`:                      `null`,
		`job: t, concurrency: @`:               `[]`,
		`job: t, delay: @`:                     `"0s"`,
	} {
		if e := runWithValue(t, "steps: [{"+step+"}]", value); e != nil {
			t.Errorf("%s with %s: got error %+v", step, value, e)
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
		`{workflow: w, concurrency: {key: ""}, steps: [{job: t}]}`:   "key is empty",
		`{workflow: w, steps: [{approval: {by: []}}]}`:               "no approvers",
		`{workflow: w, steps: [{approval: {by: ""}}]}`:               "empty or repeated",
		`{workflow: w, steps: [{approval: {by: [a, a], count: 2}}]}`: "empty or repeated",
		`{workflow: w, steps: [{approval: {roles: []}}]}`:            "no approvers",
		`{workflow: w, steps: [{approval: {by: {}}}]}`:               "no approvers",
	} {
		_, problems := workflow.Parse([]byte(source), workflow.ParseOptions{})
		if len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
			t.Errorf("%s: got problems %v, want one that contains %q", source, problems, want)
		}
	}
}

func TestEmptyLiteralSelectorIsInvalid(t *testing.T) {
	t.Parallel()
	for _, step := range []string{`job: t, agents: ""`, `job: t, agents: {match: " "}`, `call: t, agents: ""`} {
		_, problems := workflow.Parse([]byte("{workflow: w, steps: [{"+step+"}]}"), workflow.ParseOptions{})
		if len(problems) != 1 || !strings.Contains(problems[0].Message, "id=*") {
			t.Errorf("%s: got %+v, want a problem that recommends id=*", step, problems)
		}
	}
}
