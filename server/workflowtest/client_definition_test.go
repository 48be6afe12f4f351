package workflowtest_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/workflowtest"
)

func deploymentWorkflow() client.WorkflowDefinition {
	return client.WorkflowDefinition{
		Name:      "deploy-app",
		Input:     map[string]any{"version": map[string]any{"type": "string"}},
		Timeout:   time.Hour,
		OnFailure: "compensate",
		Steps: []client.StepDefinition{
			{ID: "fetch", Job: &api.Submission{Type: "exec", Payload: map[string]any{"argv": []string{"fetch", "${{ input.version }}"}}, MaxAttempts: 3}},
			{
				ID: "install", ForEach: "${{ steps.fetch.output.files }}", Limit: 8,
				Job:        &api.Submission{Type: "exec", Payload: "install ${{ item }}", Timeout: time.Minute},
				Compensate: &client.CompensationDefinition{Job: &api.Submission{Type: "exec", Payload: "uninstall ${{ item }}"}},
			},
			{ID: "both", Fields: map[string]any{"parallel": map[string][]client.StepDefinition{
				"a": {{Fields: map[string]any{"log": "a < b && b > c"}}},
				"b": {{If: "input.version != '1'", Job: &api.Submission{Type: "check"}}},
			}}},
		},
		Finally: []client.StepDefinition{{ContinueOnError: true, Job: &api.Submission{Type: "tell"}}},
		Fields:  map[string]any{"concurrency": map[string]any{"limit": 2}},
	}
}

// TestWorkflowDefinition checks that a definition built in Go parses and runs like a handwritten
// one.
func TestWorkflowDefinition(t *testing.T) {
	source, err := deploymentWorkflow().Source()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(source), "a < b && b > c") {
		t.Errorf("the source contains HTML escapes:\n%s", source)
	}
	d, problems := workflow.Parse(source, workflow.ParseOptions{})
	if d == nil {
		t.Fatalf("%+v\n%s", problems, source)
	}
	c := workflowtest.Case{
		Input: map[string]any{"version": "2"},
		Stubs: map[string]workflowtest.Stubs{"fetch": {{Output: map[string]any{"files": []string{"x", "y"}}}}, "check": {{Fail: "broken"}}},
		Want:  workflowtest.Expectation{State: "failed", Error: "broken", Order: []string{"fetch", "install[1]", "install[2]", "job_both_b_1", "~install[2]", "~install[1]", "job_finally_1"}},
	}
	for _, w := range c.Run(d, nil).Failures {
		t.Error(w)
	}
	if d.Timeout != job.Hour || d.Concurrency.Limit != 2 {
		t.Errorf("%s, %+v", d.Timeout, d.Concurrency)
	}
}

// TestWorkflowDefinition_allStepTypes checks that the parser accepts the encoding of each step type
// and option, and that the options take effect.
func TestWorkflowDefinition_allStepTypes(t *testing.T) {
	type steps = []client.StepDefinition
	source, err := client.WorkflowDefinition{
		Name: "all", Retention: time.Hour, Defaults: &api.Submission{Queue: "q"},
		Concurrency: &client.ConcurrencyDefinition{Limit: 2, WhenFull: "drop"},
		Triggers: []client.TriggerDefinition{
			{Event: &client.EventFilter{Types: []job.EventType{"job.failed"}, If: "event.queue == 'a'"}},
			{Webhook: &client.WebhookTrigger{Name: "hook"}},
		},
		Steps: steps{
			{ID: "fleet", Job: &api.Submission{Type: "x"}, Agents: &client.AgentsDefinition{Batch: []string{"50%"}, Tolerate: "1", UnreachableAfter: time.Minute}},
			{
				ID: "ping", Call: "ping", CallAgents: "env=prod", With: 1, Timeout: time.Minute,
				Retry:      &client.RetryDefinition{MaxAttempts: 2, Backoff: job.BackoffList, Delays: []time.Duration{time.Minute}, On: []string{"busy"}},
				Compensate: &client.CompensationDefinition{Workflow: "undo", Always: true},
			},
			{ID: "post", Notify: &client.NotifyDefinition{URL: "https://example.org", Method: "PUT"}},
			{Workflow: "all", NoWait: true, If: "false"},
			{Repeat: &client.RepeatDefinition{Until: "output == 3", Initial: 0, Delay: new(time.Duration(0))}, Steps: steps{{Set: "${{ previous + 1 }}"}}},
			{If: "false", Repeat: &client.RepeatDefinition{Unlimited: true}, Steps: steps{{Log: "again"}}, Finally: steps{{Log: "done"}}},
			{If: "false", Steps: steps{{Until: "2030-01-01T00:00:00Z"}}, Else: steps{{Log: "else"}}},
			{Mode: "race", Parallel: map[string]steps{
				"a": {{Wait: &client.WaitDefinition{Signal: "go", Timeout: time.Hour}}},
				"b": {{Approval: &client.ApprovalDefinition{By: []string{"ada"}}}},
				"c": {{Delay: "10s"}},
			}},
			{
				Switch: []client.SwitchBranch{{If: "false", Steps: steps{{Log: "no"}}}, {Else: steps{{Fail: &client.FailDefinition{Kind: "odd"}}}}},
				Catch:  []client.CatchHandler{{On: []string{"odd"}, Steps: steps{{Succeed: "${{ error.kind }}"}}}},
			},
		},
	}.Source()
	if err != nil {
		t.Fatal(err)
	}
	d, problems := workflow.Parse(source, workflow.ParseOptions{})
	if d == nil {
		t.Fatalf("%+v\n%s", problems, source)
	}
	c := workflowtest.Case{
		Agents: []string{"a"},
		Stubs:  map[string]workflowtest.Stubs{"ping": {{Kind: "busy"}, {}}},
		Want:   workflowtest.Expectation{State: "completed", Output: "odd", Duration: 74 * job.Second},
	}
	for _, failure := range c.Run(d, nil).Failures {
		t.Error(failure)
	}
}

func TestWorkflowDefinition_fieldTwice(t *testing.T) {
	d := deploymentWorkflow()
	d.Fields["steps"] = 1
	if _, err := json.Marshal(d); err == nil || !strings.Contains(err.Error(), `"steps" is set twice`) {
		t.Error(err)
	}
}

func TestWorkflowDefinition_triggersAndEmit(t *testing.T) {
	source, err := client.WorkflowDefinition{
		Name: "w",
		Triggers: []client.TriggerDefinition{
			{Event: &client.EventFilter{Types: []job.EventType{job.JobFailed, "order.paid"}, If: "event.data.total > 0"}},
			{Webhook: &client.WebhookTrigger{Name: "pay", Secret: "s", Signature: "stripe", If: "body.livemode"}},
		},
		Steps: []client.StepDefinition{{Emit: &api.EventRequest{Type: "order.shipped", Data: "${{ run.id }}"}}},
	}.Source()
	if err != nil {
		t.Fatal(err)
	}
	d, problems := workflow.Parse(source, workflow.ParseOptions{})
	if d == nil || len(d.Triggers[0].Event.Types) != 2 || d.Triggers[1].Webhook.Scheme != "stripe" {
		t.Fatalf("%+v\n%s", problems, source)
	}
}
