package workflow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// submittedJobs runs a workflow with the given fields, and returns its jobs and its error. There
// are two agents, prod and test. The env label of each agent equals its ID.
func submittedJobs(t *testing.T, fields, input string) (jobs []*model.Template, runErr *job.RunError) {
	t.Helper()
	d, problems := workflow.Parse([]byte("{workflow: w, "+fields+"}"), workflow.ParseOptions{ParseSubmission: func(raw []byte) (*model.Template, []job.FieldError) {
		tmpl, fieldErrs := workflow.ParseSubmission(raw)
		if tmpl != nil && tmpl.Requires == "" {
			tmpl.OmittedFields = model.FieldRequires // as on a node
		}
		return tmpl, fieldErrs
	}})
	if d == nil {
		t.Fatalf("%s: %v", fields, problems)
	}
	s := &workflowtest.Simulator{
		Agents: func(text string) []string {
			sel, err := selector.Parse(text)
			return slices.DeleteFunc([]string{"prod", "test"}, func(id string) bool {
				return err != nil || !sel.Matches(selector.AgentAttributes{Agent: &model.Agent{ID: id, Labels: job.LabelsOf(map[string]string{"env": id})}})
			})
		},
		OnTransition: func(_ *workflow.Definition, _, _ *model.Run, tr *workflow.Transition) {
			for _, j := range tr.JobsToSubmit {
				jobs = append(jobs, j.Template)
			}
		},
	}
	id := s.Start(d, job.JSON(input))
	s.RunUntil(s.Now().Add(job.Minute))
	return jobs, s.StoredRun(id).Error
}

func TestAgentsStepHonorsRequires(t *testing.T) {
	t.Parallel()
	const undo = `compensate: {job: u}}, {fail: x}], on_failure: compensate`
	for fields, want := range map[string]string{
		`steps: [{job: t, agents: id=*}]`:                                                              `t id="prod"; t id="test"`,
		`steps: [{job: t, agents: id=*, requires: env=test}]`:                                          `t id="test",env=test`,
		`steps: [{job: t, agents: {target: 1}, requires: env=test}]`:                                   `t id="test",env=test`,
		`steps: [{job: t, agents: id=*, requires: "labels.env in ['test']"}]`:                          `t id == "test" && (labels.env in ['test'])`,
		`defaults: {requires: "env=${{ input.env }}"}, steps: [{job: t, agents: id=*, ` + undo:         `t id="test",env=test; u id="test",env=test`,
		`defaults: {requires: env=prod}, steps: [{job: t, agents: id=*, requires: env=test, ` + undo:   `t id="test",env=test; u id="test",env=test`,
		`defaults: {requires: env=prod}, steps: [{job: t, agents: id=test, requires: ""}]`:             `t id="test"`,
		`defaults: {placement: sticky k}, steps: [{job: t, agents: id=test}]`:                          `t id="test"`,
		`steps: [{foreach: [test], steps: [{job: t, agents: id=*, requires: "env=${{ item }}"}]}]`:     `t id="test",env=test`,
		`steps: [{job: t, agents: id=prod, requires: env=test}]`:                                       `no_agents`,
		`steps: [{job: t, agents: id=prod, requires: "${{ input.env + ' &&& (' }}"}]`:                  `expression`,
		`steps: [{job: t, agents: id=prod, requires: "${{ input.env == 'test' ? '' : 'env=prod' }}"}]`: `expression`,
	} {
		jobs, runErr := submittedJobs(t, fields, `{"env":"test"}`)
		var got []string
		for _, j := range jobs {
			spec := j.Spec
			model.ApplyDefaults(&job.Defaults{Requires: "from=type"}, &spec, j.OmittedFields)
			got = append(got, fmt.Sprint(spec.Type, " ", spec.Requires, spec.Placement))
		}
		if len(jobs) == 0 && runErr != nil {
			got = []string{runErr.Kind}
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%s:\ngot  %s\nwant %s", fields, strings.Join(got, "; "), want)
		}
	}
}

// max_attempts and the rest of retry are inherited separately, whether they are literal or computed.
func TestRetryDefaults(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ defaults, step, want string }{
		{`retry: {max_attempts: 7}`, `max_attempts: 1`, "1 0s"},
		{`max_attempts: 2`, `retry: {max_attempts: 7}`, "7 0s"},
		{`retry: {max_attempts: 1}`, `retry: {initial: 9s}`, "1 9s"},
		{`retry: {max_attempts: 7, initial: 9s}`, `retry: {max_attempts: 2}`, "2 9s"},
		{`retry: {max_attempts: 7, initial: 9s}`, `retry: {initial: 3s}`, "7 3s"},
		{`retry: {max_attempts: 7, initial: 9s}`, `retry: {}`, "7 0s"},
		{`retry: {max_attempts: 7, initial: 9s}`, `priority: 1`, "7 9s"},
		{`priority: 1`, `retry: {max_attempts: 7, initial: 9s}`, "7 9s"},
	} {
		compute := strings.NewReplacer("retry: {", `retry: '${{ {`, "}", `} }}'`, "max_attempts: 7,", `"max_attempts": 7,`, "initial: 9s", `"initial": "9s"`, "initial: 3s", `"initial": "3s"`)
		variants := func(option string) []string {
			return []string{option, strings.Replace(compute.Replace(option), "{max_attempts", `{"max_attempts"`, 1)}
		}
		for _, defaults := range variants(tc.defaults) {
			for _, step := range variants(tc.step) {
				fields := "defaults: {" + defaults + "}, steps: [{job: t, " + step + "}]"
				jobs, runErr := submittedJobs(t, fields, `{}`)
				if len(jobs) != 1 {
					t.Errorf("%s: %+v", fields, runErr)
				} else if got := fmt.Sprint(jobs[0].MaxAttempts, " ", jobs[0].Retry.Initial.Duration()); got != tc.want {
					t.Errorf("%s: got %s, want %s", fields, got, tc.want)
				}
			}
		}
	}
}

func TestFairnessKeyOverridesDefaultExpression(t *testing.T) {
	t.Parallel()
	jobs, runErr := submittedJobs(t, `defaults: {fairness_key_from: payload.a}, steps: [{job: t, fairness_key: k}]`, `{}`)
	if len(jobs) != 1 || jobs[0].FairnessKey != "k" || jobs[0].FairnessKeyFrom != "" {
		t.Errorf("got jobs %+v and error %+v, want one job with only the step's key", jobs, runErr)
	}
}

// A compensation's own requires replaces the agent, so that another machine can undo the work.
func TestCompensationRequiresReplacesAgent(t *testing.T) {
	t.Parallel()
	for requires, want := range map[string]string{"env=prod": "env=prod", "id=${{ item }},disk=ok": "id=test,disk=ok"} {
		jobs, _ := submittedJobs(t, `on_failure: compensate, steps: [{job: t, agents: id=test, compensate: {job: u, requires: "`+requires+`"}}, {fail: x}]`, `{}`)
		if len(jobs) != 2 || jobs[1].Requires != want {
			t.Errorf("%s: got the jobs %+v, want a compensation that requires %s", requires, jobs, want)
		}
	}
}
