package workflowtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// maxEventsPerCase bounds what happens in a case: a run that never ends is found so.
const maxEventsPerCase = 1_000_000

// Run runs a case. others are workflows that steps can begin, by name.
func (c *Case) Run(d *Definition, others map[string]*Definition) Result {
	res := Result{Name: c.Name}
	failf := func(format string, args ...any) { res.Failures = append(res.Failures, fmt.Sprintf(format, args...)) }
	in, fieldErrs := d.ValidateInput(toJSON(c.Input))
	if len(fieldErrs) > 0 {
		for _, f := range fieldErrs {
			if c.Want.State != "refused" || !strings.Contains(f.Error(), c.Want.Error) {
				failf("the input is refused: %s", f.Error())
			}
		}
		return res
	}
	p := &caseRunner{testCase: c, sim: &Simulator{Workflows: others, Agents: func(string) []string { return c.Agents }}}
	p.sim.Execute, p.sim.OnTransition = p.executeStub, p.onTransition
	p.runID = p.sim.Start(d, in)
	for i := range c.Commands {
		t := &c.Commands[i]
		if t.Approve == "" && t.Reject == "" && t.After == "" {
			p.sim.ScheduleAt(StartTime.Add(t.At), func() { p.sendCommand(t) })
		} else {
			p.deferredCommands = append(p.deferredCommands, t)
		}
	}
	if p.sim.RunEvents(maxEventsPerCase) == maxEventsPerCase {
		failf("the run never ends: %d things have happened", maxEventsPerCase)
	}
	res.Run, res.Started = p.sim.Run(p.runID), p.sim.Started()
	for _, t := range p.deferredCommands {
		failf("nothing came of %s: its step never waited for it", strings.TrimSpace(t.Approve+t.Reject+" "+t.After))
	}
	c.checkExpectations(&res, p.sim, p.runID, failf)
	return res
}

// caseRunner plays the jobs of a case.
type caseRunner struct {
	testCase         *Case
	sim              *Simulator
	runID            job.ID
	deferredCommands []*Command
	// stubUseCounts counts what each stub has played.
	stubUseCounts map[string]int
}

func (r *caseRunner) executeStub(w Work) Outcome {
	for _, name := range []string{StartedStep{Step: w.Step, Item: w.Item}.String(), w.Step, w.Type} {
		stubs := r.testCase.Stubs[name]
		if len(stubs) == 0 {
			continue
		}
		if r.stubUseCounts == nil {
			r.stubUseCounts = make(map[string]int)
		}
		s := stubs[min(r.stubUseCounts[name], len(stubs)-1)]
		r.stubUseCounts[name]++
		o := Outcome{Output: toJSON(s.Output), Fail: s.Fail, Duration: s.Duration, Hangs: s.Hangs}
		if s.Echo {
			o.Output = w.Payload
		}
		if o.Duration == 0 {
			o.Duration = job.Second
		}
		return o
	}
	return Outcome{Duration: job.Second}
}

// onTransition tells the run what was waiting for one of its steps.
func (r *caseRunner) onTransition(_ *Definition, _, after *job.Run, _ *Transition) {
	if after.ID != r.runID {
		return
	}
	r.deferredCommands = slices.DeleteFunc(r.deferredCommands, func(t *Command) bool {
		id := t.Approve + t.Reject
		s := after.Step(id + t.After)
		if s == nil || id != "" && s.State != job.StepWaiting {
			return false
		}
		r.sim.ScheduleAt(r.sim.Now().Add(t.At), func() { r.sendCommand(t) })
		return true
	})
}

func (r *caseRunner) sendCommand(t *Command) {
	m := job.RunMessage{By: t.By, Text: t.Reason, Payload: toJSON(t.Payload)}
	switch {
	case t.Signal != "":
		m.Kind, m.Name = job.RunSignal, t.Signal
	case t.Approve != "", t.Reject != "":
		m.Kind, m.Step, m.Approve = job.RunVote, t.Approve+t.Reject, t.Approve != ""
	case t.Pause:
		m.Kind = job.RunPause
	case t.Resume:
		m.Kind = job.RunResume
	case t.Cancel:
		m.Kind = job.RunCancel
	case t.Retry:
		m.Kind = job.RunRetry
	case t.Event != nil:
		r.sim.PublishEvent(toJSON(t.Event))
		return
	default:
		return
	}
	r.sim.Send(r.runID, m)
}

// checkExpectations says what is not as wanted.
func (c *Case) checkExpectations(res *Result, m *Simulator, id job.ID, failf func(string, ...any)) {
	r, want := res.Run, c.Want
	suffix := ""
	if r.Error != nil {
		suffix = ": " + r.Error.Message
	}
	if want.State != "" && r.State.String() != want.State {
		failf("the run is %s%s; it should be %s", r.State, suffix, want.State)
	}
	if want.Output != nil && !jsonEqual(r.Output, toJSON(want.Output)) {
		failf("the output is %s; it should be %s", r.Output, toJSON(want.Output))
	}
	if want.Error != "" && !strings.Contains(suffix, want.Error) {
		failf("the error is %q; it should have %q", strings.TrimPrefix(suffix, ": "), want.Error)
	}
	for _, step := range slices.Sorted(maps.Keys(want.Steps)) {
		state, detail := "none", ""
		if s := r.Step(step); s != nil {
			state = s.State.String()
			if s.Error != nil {
				detail = ": " + s.Error.Message
			}
		}
		if state != want.Steps[step] {
			failf("step %s is %s%s; it should be %s", step, state, detail, want.Steps[step])
		}
	}
	if want.Order != nil {
		startedSteps := make([]string, 0, len(res.Started))
		for _, b := range res.Started {
			startedSteps = append(startedSteps, b.String())
		}
		if !slices.Equal(startedSteps, want.Order) {
			failf("it did %s; it should do %s", strings.Join(startedSteps, ", "), strings.Join(want.Order, ", "))
		}
	}
	if took := r.EndedAt.Sub(r.StartedAt); want.Duration > 0 && took != want.Duration {
		failf("it took %s; it should take %s", took, want.Duration)
	}
	if explanation := strings.Join(m.Explain(id), " "); want.Explain != "" && !strings.Contains(explanation, want.Explain) {
		failf("it explains %q; that should have %q", explanation, want.Explain)
	}
}

// jsonEqual compares JSON by what it means.
func jsonEqual(a, b job.JSON) bool {
	var x, y any
	if len(a) == 0 {
		a = job.JSON("null")
	}
	return bytes.Equal(a, b) || json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
