package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestRaceRejectsWaitsThatDependOnDepth(t *testing.T) {
	const (
		newerSignal = `step "a" waits inside the loop or retried group "g" and races against step "b", so a newer signal could win`
		newerEvent  = `step "a" waits inside the loop or retried group "g" and races against step "b", so a newer event could win`
		lostSignal  = `step "a" ends a branch of this race from inside the retried group "g"`
	)
	expand := strings.NewReplacer(
		"SIGNAL_A", "{id: a, wait: {signal: a, timeout: 1m}}", "EVENT_A", "{id: a, wait: {event: {type: t.a}, timeout: 1m}}",
		"SIGNAL_B", "{id: b, wait: {signal: b, timeout: 1m}}", "EVENT_B", "{id: b, wait: {event: {type: t.b}, timeout: 1m}}",
		"FOREACH", "id: g, foreach: [1, 2]", "REPEAT", `id: g, repeat: {until: "${{ index == 1 }}"}`, "RETRY", "id: g, retry: {max_attempts: 2}",
	)
	for branches, want := range map[string]string{
		"x: [{FOREACH, steps: [EVENT_A]}], y: [EVENT_B]":                                              newerEvent,
		"x: [EVENT_B], y: [{delay: 1s}], z: [{REPEAT, steps: [EVENT_A]}]":                             newerEvent,
		"x: [{RETRY, steps: [EVENT_A]}], y: [{foreach: [1], steps: [EVENT_B]}]":                       newerEvent,
		"x: [{FOREACH, steps: [SIGNAL_A]}], y: [SIGNAL_B]":                                            newerSignal,
		"x: [{wait: c}, {REPEAT, steps: [SIGNAL_A, {job: j}]}], y: [{steps: [SIGNAL_B]}]":             newerSignal,
		"x: [{job: j, catch: [{steps: [{REPEAT, steps: [SIGNAL_A]}]}]}], y: [SIGNAL_B]":               newerSignal,
		"x: [{REPEAT, steps: [{job: j, finally: [SIGNAL_A]}]}], y: [SIGNAL_B]":                        newerSignal,
		"x: [{mode: race, parallel: {p: [{REPEAT, steps: [EVENT_A]}], q: [{job: j}]}}], y: [EVENT_B]": newerEvent,
		"x: [{REPEAT, steps: [{mode: race, parallel: {p: [EVENT_A], q: [{job: j}]}}]}], y: [EVENT_B]": newerEvent,

		"x: [{RETRY, steps: [{job: j}, SIGNAL_A]}], y: [{delay: 1s}]":                                  lostSignal,
		"x: [{job: j}], y: [{job: j, catch: [{steps: [{RETRY, steps: [SIGNAL_A]}]}]}]":                 lostSignal,
		"x: [{RETRY, steps: [{mode: race, parallel: {p: [SIGNAL_A], q: [SIGNAL_B]}}]}], y: [{job: j}]": lostSignal,
		"x: [{RETRY, needs: j, steps: [SIGNAL_A]}, {id: j, needs: [], job: j}], y: [EVENT_B]":          lostSignal,

		"x: [{FOREACH, steps: [SIGNAL_A]}], y: [{delay: 1s}]":                                         "",
		"x: [{REPEAT, steps: [SIGNAL_A, SIGNAL_B]}], y: [{job: j}]":                                   "",
		"x: [{REPEAT, steps: [SIGNAL_A]}], y: [EVENT_B]":                                              "",
		"x: [{RETRY, steps: [EVENT_A]}], y: [SIGNAL_B], z: [{delay: 1s}]":                             "",
		"x: [{REPEAT, steps: [EVENT_A]}, EVENT_B], y: [{workflow: child}], z: [{approval: stop}]":     "",
		"x: [{REPEAT, workflow: child}], y: [EVENT_B]":                                                "",
		"x: [{REPEAT, steps: [{mode: race, parallel: {p: [EVENT_A], q: [EVENT_B]}}]}], y: [{job: j}]": "",
		"x: [{RETRY, steps: [{job: j}], catch: [{steps: [SIGNAL_A]}]}], y: [SIGNAL_B]":                "",
		"x: [{RETRY, steps: [SIGNAL_A, {job: j}]}], y: [{delay: 1s}]":                                 "",
		"x: [{RETRY, steps: [SIGNAL_A], finally: [{job: j}]}], y: [{delay: 1s}]":                      "",
		"x: [{job: j}, {RETRY, needs: [], steps: [SIGNAL_A]}], y: [{delay: 1s}]":                      "",
		"x: [{RETRY, steps: [{parallel: {p: [SIGNAL_A], q: [SIGNAL_B]}}]}], y: [{delay: 1s}]":         "",
		"x: [{RETRY, steps: [SIGNAL_A]}]":                                                             "",
	} {
		for nesting, format := range nestings {
			parse := func(mode string) (messages []string) {
				step := fmt.Sprintf(format, "{mode: "+mode+", parallel: {"+expand.Replace(branches)+"}}")
				_, problems := workflow.Parse([]byte("{workflow: w, steps: ["+step+"]}"), workflow.ParseOptions{})
				for _, p := range problems {
					messages = append(messages, p.Message)
				}
				return messages
			}
			got := parse("race")
			if len(got) > 1 || (len(got) == 0) != (want == "") || !strings.HasPrefix(strings.Join(got, ""), want) {
				t.Errorf("%s, %s: got the problems %q, want %q", nesting, branches, got, want)
			}
			if got := parse("all"); got != nil {
				t.Errorf("%s, %s: got the problems %q without a race", nesting, branches, got)
			}

		}
	}
}

// TestLoopThatLosesRaceSkipsNoEvent checks the assumption under which a loop of event waits may
// race against a branch that waits for no event.
func TestLoopThatLosesRaceSkipsNoEvent(t *testing.T) {
	for _, rival := range []string{"{delay: 1s}", "{wait: stop}"} {
		r := startLongRun(t, `steps: [{emit: {type: t.a, data: 1}}, {emit: {type: t.a, data: 2}},
			{mode: race, parallel: {x: [{repeat: {max: unlimited, delay: 0s}, steps: [{wait: {event: {type: t.a}}}]}], y: [`+rival+`]}},
			{id: next, wait: {event: {type: t.a}}}, {set: "${{ steps.next.output.data }}"}]`)
		r.runFor(job.Minute)
		r.Send(r.id, model.RunMessage{Kind: model.RunSignal, Name: "stop"})
		r.runFor(job.Minute)
		if got := string(r.StoredRun(r.id).Output); got != "1" {
			t.Errorf("against %s: the next wait received %q, want the first event", rival, got)
		}
	}
}
