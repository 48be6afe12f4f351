package workflow_test

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/server/workflowtest"
)

func TestSearchAfterTimeoutStartsWithTheTimedOutWait(t *testing.T) {
	t.Parallel()
	const emit = "{emit: {type: a.other, data: before}}"
	for _, first := range []string{emit, emit + ", {delay: 1s}", "{foreach: [1], steps: [" + emit + "]}"} {
		source := `{workflow: w, output: "${{ steps.second.output.data }}", steps: [` + first + `,
			{wait: {event: {type: a.late}, timeout: 1m, on_timeout: continue}},
			{id: second, wait: {event: {type: [a.late, a.other]}}}]}`
		sim := &workflowtest.Simulator{}
		id := sim.Start(mustParse(t, source), nil)
		sim.RunUntil(sim.Now().Add(2 * job.Second))
		sim.PublishEvent(job.JSON(`{"type":"a.other","data":"during"}`))
		sim.RunEvents(100)
		if r := sim.Run(id); string(r.Output) != `"during"` {
			t.Errorf("after %s: the run is %s with output %s and error %+v, want the event during the first wait", first, r.State, r.Output, r.Error)
		}
	}
}

func TestOlderEventWinsRace(t *testing.T) {
	t.Parallel()
	const a, b = "{wait: {event: {type: e.a}}}", "{wait: {event: {type: e.b}}}"
	for name, branches := range map[string]string{
		"only waits":            "a: [" + a + "], b: [" + b + "]",
		"a step after the wait": "a: [" + a + "], b: [" + b + ", {set: 1}]",
		"nested groups":         "a: [" + a + "], b: [{steps: [{steps: [" + b + "]}, {log: b}]}, {set: 1}]",
	} {
		source := `{workflow: w, steps: [{emit: {type: e.b}}, {emit: {type: e.a}}, {emit: {type: e.b}}, {emit: {type: e.a}},
			{foreach: [1], steps: [{repeat: {until: "${{ index == 3 }}", delay: 0s}, steps: [
				{id: race, mode: race, parallel: {` + branches + `, idle: [{delay: 1s}]}},
				{job: record, with: "${{ steps.race.output.map(k, k)[0] }}"}]}]}]}`
		var winners []string
		sim := &workflowtest.Simulator{Execute: func(w workflowtest.Work) workflowtest.Outcome {
			winners = append(winners, string(w.Payload))
			return workflowtest.Outcome{}
		}}
		sim.Start(mustParse(t, source), nil)
		sim.RunEvents(1000)
		if got, want := strings.Join(winners, " "), `"b" "a" "b" "a"`; got != want {
			t.Errorf("%s: the winners are %s, want %s", name, got, want)
		}
	}
}

func TestStoredSignalWinsRaceAgainstEventAtAnyDepth(t *testing.T) {
	t.Parallel()
	const race = `{mode: race, parallel: {event: [{wait: {event: {type: e.a}}}], signal: [{wait: go}]}}`
	for _, step := range []string{race, "{retry: {max_attempts: 2}, steps: [" + race + "]}"} {
		sim := &workflowtest.Simulator{}
		id := sim.Start(mustParse(t, "{workflow: w, steps: [{emit: {type: e.a}}, {delay: 1s}, "+step+"]}"), nil)
		sim.Send(id, workflowtest.Message{Kind: workflowtest.MessageSignal, Name: "go", Payload: job.JSON("1")})
		sim.RunEvents(100)
		if got, want := string(sim.Run(id).Output), `{"signal":1}`; got != want {
			t.Errorf("%s: the output is %s, want %s", step, got, want)
		}
	}
}

func TestEventDoesNotOvertakeCancellation(t *testing.T) {
	t.Parallel()
	const wait = "wait: {event: {type: e.a}, timeout: 1m}"
	sim := &workflowtest.Simulator{}
	id := sim.Start(mustParse(t, "{workflow: w, steps: [{id: main, "+wait+", finally: [{id: own, "+wait+"}]}], finally: [{id: last, "+wait+"}]}"), nil)
	sim.RunUntil(sim.Now())
	sim.Send(id, workflowtest.Message{Kind: workflowtest.MessageCancel})
	sim.PublishEvent(job.JSON(`{"type":"e.a"}`))
	sim.RunEvents(100)
	for step, want := range map[string]job.RunStepState{"main": job.StepCancelled, "own": job.StepCompleted, "last": job.StepCompleted} {
		if got := sim.StoredRun(id).Step(step).State; got != want {
			t.Errorf("step %s is %s, want %s", step, got, want)
		}
	}
}
