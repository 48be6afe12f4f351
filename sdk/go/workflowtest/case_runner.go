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
	"github.com/orrery-io/orrery/internal/workflow"
)

// maxEvents bounds what happens in a case: a run that never ends is found so.
const maxEvents = 1_000_000

// Run runs a case. others are workflows that steps can begin, by name.
func (c *Case) Run(d *workflow.Definition, others map[string]*workflow.Definition) Result {
	res := Result{Name: c.Name}
	wrong := func(format string, args ...any) { res.Failures = append(res.Failures, fmt.Sprintf(format, args...)) }
	in, faults := d.ValidateInput(toJSON(c.Input))
	if len(faults) > 0 {
		for _, f := range faults {
			if c.Want.State != "refused" || !strings.Contains(f.Error(), c.Want.Error) {
				wrong("the input is refused: %s", f.Error())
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
			p.deferred = append(p.deferred, t)
		}
	}
	if p.sim.RunEvents(maxEvents) == maxEvents {
		wrong("the run never ends: %d things have happened", maxEvents)
	}
	res.Run, res.Started = p.sim.Run(p.runID), p.sim.Started()
	for _, t := range p.deferred {
		wrong("nothing came of %s: its step never waited for it", strings.TrimSpace(t.Approve+t.Reject+" "+t.After))
	}
	c.checkExpectations(&res, p.sim, p.runID, wrong)
	return res
}

// caseRunner plays the jobs of a case.
type caseRunner struct {
	testCase *Case
	sim      *Simulator
	runID    job.ID
	deferred []*Command
	// stubUses counts what each stub has played.
	stubUses map[string]int
}

func (p *caseRunner) executeStub(w Work) Outcome {
	for _, name := range []string{StartedStep{Step: w.Step, Item: w.Item}.String(), w.Step, w.Type} {
		stubs := p.testCase.Stubs[name]
		if len(stubs) == 0 {
			continue
		}
		if p.stubUses == nil {
			p.stubUses = make(map[string]int)
		}
		s := stubs[min(p.stubUses[name], len(stubs)-1)]
		p.stubUses[name]++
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
func (p *caseRunner) onTransition(_ *workflow.Definition, _, after *job.Run, _ *workflow.Transition) {
	if after.ID != p.runID {
		return
	}
	p.deferred = slices.DeleteFunc(p.deferred, func(t *Command) bool {
		id := t.Approve + t.Reject
		s := after.Step(id + t.After)
		if s == nil || id != "" && s.State != job.StepWaiting {
			return false
		}
		p.sim.ScheduleAt(p.sim.Now().Add(t.At), func() { p.sendCommand(t) })
		return true
	})
}

func (p *caseRunner) sendCommand(t *Command) {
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
		p.sim.PublishEvent(toJSON(t.Event))
		return
	default:
		return
	}
	p.sim.Send(p.runID, m)
}

// checkExpectations says what is not as wanted.
func (c *Case) checkExpectations(res *Result, m *Simulator, id job.ID, wrong func(string, ...any)) {
	r, want := res.Run, c.Want
	because := ""
	if r.Error != nil {
		because = ": " + r.Error.Message
	}
	if want.State != "" && r.State.String() != want.State {
		wrong("the run is %s%s; it should be %s", r.State, because, want.State)
	}
	if want.Output != nil && !jsonEqual(r.Output, toJSON(want.Output)) {
		wrong("the output is %s; it should be %s", r.Output, toJSON(want.Output))
	}
	if want.Error != "" && !strings.Contains(because, want.Error) {
		wrong("the error is %q; it should have %q", strings.TrimPrefix(because, ": "), want.Error)
	}
	for _, step := range slices.Sorted(maps.Keys(want.Steps)) {
		state, why := "none", ""
		if s := r.Step(step); s != nil {
			state = s.State.String()
			if s.Error != nil {
				why = ": " + s.Error.Message
			}
		}
		if state != want.Steps[step] {
			wrong("step %s is %s%s; it should be %s", step, state, why, want.Steps[step])
		}
	}
	if want.Order != nil {
		did := make([]string, 0, len(res.Started))
		for _, b := range res.Started {
			did = append(did, b.String())
		}
		if !slices.Equal(did, want.Order) {
			wrong("it did %s; it should do %s", strings.Join(did, ", "), strings.Join(want.Order, ", "))
		}
	}
	if took := r.EndedAt.Sub(r.StartedAt); want.Duration > 0 && took != want.Duration {
		wrong("it took %s; it should take %s", took, want.Duration)
	}
	if said := strings.Join(m.Explain(id), " "); want.Explain != "" && !strings.Contains(said, want.Explain) {
		wrong("it explains %q; that should have %q", said, want.Explain)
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
