package workflow_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

func TestLoopsVisitMapKeysInOrder(t *testing.T) {
	const input = `{"hosts":{"f":true,"c":true,"a":true,"e":false,"b":true,"d":true}}`
	for text, want := range map[string]string{
		"input.hosts.filter(h, input.hosts[h])":                       `["a","b","c","d","f"]`,
		"{'z': 1, 'm': 2, 'b': 3, 'q': 4, 'a': 5}.map(k, k)":          `["a","b","m","q","z"]`,
		"{10: 0, 9: 0, 'x': 0, true: 0, false: 0}.map(k, k)":          `[false,true,9,10,"x"]`,
		"{1: 0, 'b': 0, 2: 0, 'a': 0}.keys()":                         `["a","b"]`,
		"parse(json(input)).hosts.merge({'g': 1}).map(k, k).join('')": `"abcdefg"`,
	} {
		for range 10 {
			if got := evalExpression(t, text, input); got != want {
				t.Fatalf("%s returned %s, want %s", text, got, want)
			}
		}
	}
}

// costlyCondition is a condition that uses most of the work budget for a single condition.
const costlyCondition = `"${{ range(45).all(i, size(input.s) > 0) }}"`

func costlyInput() job.JSON { return job.JSON(`{"s":"` + strings.Repeat("a", 100_000) + `"}`) }

func mustParse(t *testing.T, source string) *workflow.Definition {
	t.Helper()
	d, problems := workflow.Parse([]byte(source), workflow.ParseOptions{})
	if d == nil {
		t.Fatal(problems)
	}
	return d
}

func TestCostlyStepsAreSpreadOverTransitions(t *testing.T) {
	d := mustParse(t, "workflow: w\nsteps:\n"+strings.Repeat("- {if: "+costlyCondition+", set: 1}\n", 12))
	s := &workflowtest.Simulator{}
	id := s.Start(d, costlyInput())
	s.RunEvents(100)
	if r := s.StoredRun(id); r.State != job.RunCompleted || r.TransitionCount < 4 {
		t.Errorf("got state %s after %d transitions (error %+v), want completed after at least 4", r.State, r.TransitionCount, r.Error)
	}
	plan := d.Plan(t.Context(), costlyInput(), nil)
	if plan[0].Action != "run" || plan[11].Action != "maybe" {
		t.Errorf("plan: %+v", plan)
	}
}

func TestExpressionsOfOneValueShareABudget(t *testing.T) {
	s := &workflowtest.Simulator{}
	id := s.Start(mustParse(t, "workflow: w\nsteps: [{set: ["+costlyCondition+", "+costlyCondition+"]}]"), costlyInput())
	s.RunEvents(100)
	if r := s.StoredRun(id); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "exceeds the work limit") {
		t.Errorf("got state %s and error %+v, want a work limit failure", r.State, r.Error)
	}
}

func TestParseAndPlanStopWhenCanceled(t *testing.T) {
	source := "workflow: w\nsteps: [{if: " + costlyCondition + ", set: 1}]"
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if d, problems := workflow.ParseContext(ctx, []byte(source), workflow.ParseOptions{}); d != nil || !strings.Contains(problems[0].Message, "cancelled") {
		t.Errorf("got problems %v, want a cancellation error", problems)
	}
	if plan := mustParse(t, source).Plan(ctx, costlyInput(), nil); plan[0].Action != "maybe" {
		t.Errorf("plan: %+v", plan)
	}
}

func TestLargestOrdinaryDefinitionIsWithinTheLimits(t *testing.T) {
	testenv.SkipIfShort(t)
	var b strings.Builder
	b.WriteString("workflow: w\nsteps:\n- {id: s0, job: j}\n")
	for i := 1; i < workflow.MaxSteps; i++ {
		fmt.Fprintf(&b, "- {id: s%d, job: j, if: 'input.n > %[1]d', with: {a: '${{ steps.s%d.output.a }}'}}\n", i, i-1)
	}
	mustParse(t, b.String())
}

func TestStepsCannotStoreUnboundedText(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const steps = 1500
	for name, step := range map[string]string{
		"selector": `agents: {match: "${{ input.s }}"}, job: t`,
		"failure":  `fail: "${{ input.s }}"`,
		"log":      `log: "${{ input.s }}"`,
	} {
		d := mustParse(t, "workflow: w\nsteps:\n"+strings.Repeat("- {"+step+", needs: [], on_error: continue}\n", steps))
		m := &workflowtest.Simulator{}
		id := m.Start(d, job.JSON(`{"s":"`+strings.Repeat("a", 5000)+`"}`))
		m.RunEvents(steps)
		r := m.StoredRun(id)
		size := 0
		for _, s := range r.Steps {
			size += len(s.Reason)
			if s.Error != nil {
				size += len(s.Error.Message)
			}
		}
		if r.State != job.RunCompleted || size > job.MaxRunSize+steps*300 {
			t.Errorf("%s: got state %s and %d bytes of messages, want a completed run within the size limit", name, r.State, size)
		}
	}
}

func TestOutputsCannotNestWithoutLimit(t *testing.T) {
	t.Parallel()
	source := "workflow: w\nsteps:\n- {id: s0, set: 1}\n"
	for i := range 5 {
		source += fmt.Sprintf("- {id: s%d, set: %s\"${{ steps.s%d.output }}\"%s}\n", i+1, strings.Repeat("[", 40), i, strings.Repeat("]", 40))
	}
	s := &workflowtest.Simulator{}
	id := s.Start(mustParse(t, source), nil)
	s.RunEvents(10)
	if r := s.StoredRun(id); r.State != job.RunFailed || r.Error.Step != "s5" || !strings.Contains(r.Error.Message, `"s4" was discarded`) {
		t.Errorf("got state %s and error %+v, want step s5 to fail, because the output of s4 exceeds the nesting limit", r.State, r.Error)
	}
}

func TestDeletionsCannotTriggerWorkflows(t *testing.T) {
	t.Parallel()
	for _, typ := range []string{"run.deleted", "job.deleted"} {
		source := []byte("workflow: w\ntriggers: [{event: {type: [run.ended, " + typ + "]}}]\nsteps: [{log: x}]")
		if d, problems := workflow.Parse(source, workflow.ParseOptions{}); d != nil || !strings.Contains(problems[0].Message, typ+" cannot trigger") {
			t.Errorf("new definition with %s: got problems %v, want the trigger to be rejected", typ, problems)
		}

	}
}

func TestStepErrorsDoNotGrowInJSON(t *testing.T) {
	t.Parallel()
	s := &workflowtest.Simulator{}
	id := s.Start(mustParse(t, `{workflow: w, steps: [{fail: "${{ input.s }}"}]}`), job.JSON(`{"s":"a\u0001b\nc"}`))
	s.RunEvents(2)
	if got := s.Run(id).Steps[0].Error.Message; got != "a b\nc" {
		t.Errorf(`got message %q, want "a b\nc"`, got)
	}
}

func TestApprovalFormsCountTowardTheRunSize(t *testing.T) {
	t.Parallel()
	const steps = 80
	source := "workflow: w\nsteps:\n"
	for i := range steps {
		source += fmt.Sprintf("- {id: s%d, approval: {count: 2}, needs: [], on_error: continue}\n", i)
	}
	d, s := mustParse(t, source), &workflowtest.Simulator{}
	id := s.Start(d, nil)
	s.RunEvents(1)
	rejected := 0
	for i := range steps {
		vote := model.RunMessage{Kind: model.RunVote, Step: fmt.Sprint("s", i), Approve: true, Payload: job.JSON(`"` + strings.Repeat("x", 64000) + `"`)}
		if _, err := d.RouteVote(s.StoredRun(id), nil, &vote); err != nil && err.Kind == job.TooLarge {
			rejected++
		}
		s.Send(id, vote)
		if i%8 == 7 { // apply the votes in batches of eight, so that RouteVote sees the same run state for all votes of a batch
			s.RunUntil(s.Now())
		}
	}
	if size := s.StoredRun(id).Msgsize(); rejected == 0 || size > job.MaxRunSize+steps*1000 {
		t.Errorf("got %d rejected votes and a run of %d bytes, want some rejections and a run within the size limit", rejected, size)
	}
}

func TestInvalidComputedSelectorIsReported(t *testing.T) {
	t.Parallel()
	s := &workflowtest.Simulator{}
	id := s.Start(mustParse(t, `{workflow: w, steps: [{job: t, agents: {match: "${{ input.s }}"}}]}`), job.JSON(`{"s":"e=x &&& ("}`))
	s.RunEvents(2)
	if r := s.StoredRun(id); r.State != job.RunFailed || !strings.Contains(r.Error.Message, "is invalid") {
		t.Errorf("got state %s and error %+v, want an invalid selector failure", r.State, r.Error)
	}
}
