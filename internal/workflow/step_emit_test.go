package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

func TestEmittedEventsReachWaitingSteps(t *testing.T) {
	t.Parallel()
	const emit = `{emit: {type: order.paid, subject: "${{ 17 }}", data: {from: "${{ run.id }}"}}}`
	const wait = `{id: got, wait: {event: {type: order.paid, if: "event.data.from == event.run"}, timeout: 1h}}`
	const old = `{emit: {type: order.paid, subject: old, data: {from: 1}}}`
	for name, steps := range map[string]string{
		"the next step":    emit + ", " + wait,
		"from a loop":      "{foreach: [1], steps: [{foreach: [1], steps: [" + emit + "]}]}, " + wait,
		"another branch":   "{parallel: {a: [" + wait + "], b: [{delay: 1s}, " + emit + "]}}",
		"not an old event": old + ", {wait: {event: {type: order.paid}}}, {job: j}, " + emit + ", " + wait,
		"only new events":  old + ", {delay: 1s}, " + emit + ", " + strings.Replace(wait, "event.data.from == event.run", "timestamp(event.time) >= now()", 1),
	} {
		sim := &workflowtest.Simulator{}
		id := sim.Start(mustParse(t, `{workflow: w, output: "${{ steps.got.output.subject.name }}", steps: [`+steps+`]}`), nil)
		sim.RunEvents(1000)
		if r := sim.Run(id); string(r.Output) != `"17"` {
			t.Errorf("%s: the run is %s with output %s and error %+v", name, r.State, r.Output, r.Error)
		}
	}
}

func TestEmitIsChargedToTheTransition(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const steps = 100
	total, largest := 0, 0
	sim := &workflowtest.Simulator{OnTransition: func(_ *workflowtest.Definition, _, _ *workflowtest.StoredRun, t *workflowtest.Transition) {
		total, largest = total+len(t.Events), max(largest, len(t.Events))
	}}
	d := mustParse(t, "workflow: w\nsteps:\n"+strings.Repeat("- emit: {type: a.b, data: '${{ input.s }}'}\n", steps))
	id := sim.Start(d, job.JSON(`{"s":"`+strings.Repeat("x", job.MaxEventDataBytes-2)+`"}`))
	sim.RunEvents(1000)
	if r := sim.Run(id); r.State != job.RunCompleted || r.Output != nil || total != steps || largest > 20 {
		t.Errorf("the run is %s with output %s after %d events, of which %d were in one transition", r.State, r.Output, total, largest)
	}
}

func TestEmitRejectsInvalidComputedEvents(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`type: "job.${{ 'completed' }}"`:         "built-in",
		`type: a.b, subject: "${{ 'a b' }}"`:     "subject",
		`type: a.b, data: "${{ range(10000) }}"`: "the limit is 16384",
	} {
		sim := &workflowtest.Simulator{}
		id := sim.Start(mustParse(t, "{workflow: w, steps: [{emit: {"+fields+"}}]}"), nil)
		sim.RunEvents(10)
		if e := sim.Run(id).Error; e == nil || e.Kind != "invalid" || !strings.Contains(e.Message, want) {
			t.Errorf("%s: got error %+v, want %q", fields, e, want)
		}
	}
}

func TestEventAndWebhookValidation(t *testing.T) {
	t.Parallel()
	trigger := func(fields string) string { return "triggers: [{" + fields + "}], steps: [{log: x}]" }
	for fields, want := range map[string]string{
		"steps: [{emit: {type: job.completed}}]":                           "built-in",
		"steps: [{emit: {data: 1}}]":                                       "requires a type",
		"steps: [{emit: order.paid}]":                                      "emit must be",
		"steps: [{emit: {type: a.b, subject: a b}}]":                       "subject",
		"steps: [{wait: {event: {type: job.complted}}}]":                   `did you mean "job.completed"`,
		trigger("event: {type: jobs.completed}"):                           `did you mean "job.completed"`,
		`steps: [{wait: {event: {type: a.b, if: "uuid() != ''"}}}]`:        "uuid() is not available in an event filter",
		trigger(`event: {type: a.b, if: "now() > timestamp(0)"}`):          "now() is not available before the run starts",
		trigger(`webhook: {name: h, if: "uuid() != ''"}`):                  "uuid() is not available before the run starts",
		trigger(`webhook: {name: h}, input: "${{ now() }}"`):               "now() is not available before the run starts",
		`concurrency: {limit: 1, key: "${{ uuid() }}"}, steps: [{log: x}]`: "uuid() is not available before the run starts",
		trigger("event: {type: OrderPaid}"):                                "separated by dots",
		trigger("event: {type: a.b, if: headers.x == 1}"):                  "only event",
		trigger("webhook: {name: h, if: event.x == 1}"):                    "only body and headers",
		trigger("webhook: {name: h, signature: stripe}"):                   "no secret",
		trigger("webhook: {name: h, secret: s, signature: hmac}"):          "unknown signature scheme",
	} {
		_, problems := workflow.Parse([]byte("{workflow: w, "+fields+"}"), workflow.ParseOptions{})
		if len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
			t.Errorf("%s: got %+v, want %q", fields, problems, want)
		}
	}
}
