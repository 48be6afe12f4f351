package workflow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// sendSignals puts signals into the run's inbox without letting the run advance. Each word of the
// list is a payload whose first letter is the signal's name.
func (r *longRun) sendSignals(list string) {
	for word := range strings.FieldsSeq(list) {
		r.Send(r.id, model.RunMessage{Kind: model.RunSignal, Name: word[:1], Payload: fmt.Appendf(nil, "%q", word)})
	}
}

func (r *longRun) storedSignals() string {
	var words []string
	for _, s := range r.StoredRun(r.id).Signals {
		words = append(words, strings.Trim(string(s.Payload), `"`))
	}
	return strings.Join(words, " ")
}

var nestings = map[string]string{
	"top":     "%s",
	"foreach": "{foreach: [1], steps: [%s]}",
	"repeat":  `{repeat: {until: "${{ true }}"}, steps: [%s]}`,
	"retry":   "{retry: {max_attempts: 2}, steps: [%s]}",
	"twice":   "{foreach: [1], steps: [{retry: {max_attempts: 2}, steps: [%s]}]}",
}

func TestSignalRaceIsTheSameAtEveryDepth(t *testing.T) {
	const two = "x: [{wait: a}], y: [{wait: b}]"
	for name, tt := range map[string]struct{ branches, early, late, want, left string }{
		"both stored":            {branches: two, early: "a1 b1", want: `{"x":"a1"}`, left: "b1"},
		"oldest wins":            {branches: two, early: "b1 b2 a1 c1 a2", want: `{"y":"b1"}`, left: "b2 a1 c1 a2"},
		"arriving together":      {branches: two, late: "b1 a1 b2 a2", want: `{"y":"b1"}`, left: "a1 b2 a2"},
		"steps after the waits":  {branches: "x: [{wait: a}, {set: 1}], y: [{wait: b}, {set: 2}]", late: "b1 a1", want: `{"y":2}`, left: "a1"},
		"a second wait":          {branches: "x: [{wait: a}, {wait: c}], y: [{wait: b}]", early: "a1 c1 b1", want: `{"x":"c1"}`, left: "b1"},
		"against set":            {branches: "x: [{wait: a}], y: [{set: 1}]", early: "a1", want: `{"x":"a1"}`},
		"against a job":          {branches: "x: [{wait: a}], z: [{job: j}], y: [{wait: b}]", early: "b1", want: `{"y":"b1"}`},
		"against a skipped wait": {branches: `x: [{wait: a}], y: [{if: "${{ false }}", wait: b}]`, early: "b1 a1", want: `{"x":"a1"}`, left: "b1"},
		"nothing stored":         {branches: "x: [{wait: a}], y: [{set: 1}]", late: "a1", want: `{"y":1}`, left: "a1"},
	} {
		for nesting, format := range nestings {
			t.Run(name+"/"+nesting, func(t *testing.T) {
				race := fmt.Sprintf(format, "{mode: race, parallel: {"+tt.branches+"}}")
				r := startLongRun(t, "steps: [{delay: 1s}, {id: result, steps: ["+race+"]}, {set: '${{ steps.result.output }}', id: copy}, {wait: never}]")
				r.Execute = func(workflowtest.Work) workflowtest.Outcome {
					t.Error("a job of a losing branch started")
					return workflowtest.Outcome{}
				}
				r.sendSignals(tt.early)
				r.runFor(job.Minute)
				r.sendSignals(tt.late)
				r.runFor(job.Minute)
				got := strings.Trim(string(r.StoredRun(r.id).Step("copy").Output), "[]")
				if got != tt.want || r.storedSignals() != tt.left {
					t.Errorf("got %s with the signals %q left, want %s with %q left", got, r.storedSignals(), tt.want, tt.left)
				}
			})
		}
	}
}

// TestConsumerLoopReceivesEverySignalInOrder sends signals at every point of the exchange between
// the run and its iterations, while timers, and a cancellation and retry, end the waits.
func TestConsumerLoopReceivesEverySignalInOrder(t *testing.T) {
	const signals = "a1 b1 b2 a2 a3 b3 a4 b4 b5 a5"
	for nesting, format := range nestings {
		for gap := 0; gap < 25; gap += testenv.NormalOrLong(5, 1) {
			race := fmt.Sprintf(format, `{steps: [{id: r, mode: race, parallel: {x: [{wait: a}], y: [{wait: {signal: b, timeout: 2ms, on_timeout: continue}}],
				z: [{delay: "${{ index % 2 + 1 }}ms"}]}}, {job: j, with: "${{ steps.r.output }}"}]}`)
			r := startLongRun(t, "steps: [{repeat: {max: unlimited, delay: 0s}, steps: ["+race+"]}]")
			var got []string
			r.Execute = func(w workflowtest.Work) workflowtest.Outcome {
				if parts := strings.Split(string(w.Payload), `"`); len(parts) == 5 {
					got = append(got, parts[3])
				}
				return workflowtest.Outcome{}
			}
			for i, word := range strings.Fields(signals) {
				r.RunEvents(gap)
				if r.sendSignals(word); i == 4 {
					r.Send(r.id, model.RunMessage{Kind: model.RunCancel})
					r.runFor(0)
					r.Send(r.id, model.RunMessage{Kind: model.RunRetry})
				}
			}
			r.runFor(20 * job.Millisecond)
			// The retry repeats a job that was cancelled.
			if text := strings.Join(slices.Compact(got), " "); text != signals {
				t.Errorf("%s, %d events between signals: got %s, want %s", nesting, gap, text, signals)
			}
		}
	}
}

func TestConcurrentIterationsReceiveSignalsInOrder(t *testing.T) {
	r := startLongRun(t, `steps: [{delay: 1s}, {foreach: [1, 2, 3, 4],
		steps: [{mode: race, parallel: {x: [{wait: a}], y: [{wait: b}], z: [{set: none}]}}]}]`)
	r.sendSignals("b1 a1 a2 b2 a3")
	r.runFor(job.Minute)
	if got, want := string(r.StoredRun(r.id).Output), `[{"y":"b1"},{"x":"a1"},{"x":"a2"},{"y":"b2"}]`; got != want {
		t.Errorf("got the output %s, want %s", got, want)
	}
}
