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

// most bounds what happens in a case: a run that never ends is found so.
const most = 1_000_000

// Run runs a case. others are workflows that steps can begin, by name.
func (c *Case) Run(d *workflow.Definition, others map[string]*workflow.Definition) Result {
	res := Result{Name: c.Name}
	wrong := func(format string, args ...any) { res.Wrong = append(res.Wrong, fmt.Sprintf(format, args...)) }
	in, faults := d.Input(raw(c.Input))
	if len(faults) > 0 {
		for _, f := range faults {
			if c.Want.State != "refused" || !strings.Contains(f.Error(), c.Want.Error) {
				wrong("the input is refused: %s", f.Error())
			}
		}
		return res
	}
	p := &player{c: c, m: &Machine{Workflows: others, Agents: func(string) []string { return c.Agents }}}
	p.m.Play, p.m.Turned = p.play, p.turned
	p.id = p.m.Start(d, in)
	for i := range c.Tell {
		t := &c.Tell[i]
		if t.Approve == "" && t.Reject == "" && t.After == "" {
			p.m.At(Begin.Add(t.At), func() { p.tell(t) })
		} else {
			p.later = append(p.later, t)
		}
	}
	if p.m.Steps(most) == most {
		wrong("the run never ends: %d things have happened", most)
	}
	res.Run, res.Begun = p.m.Run(p.id), p.m.Begun()
	for _, t := range p.later {
		wrong("nothing came of %s: its step never waited for it", strings.TrimSpace(t.Approve+t.Reject+" "+t.After))
	}
	c.compare(&res, p.m, p.id, wrong)
	return res
}

// player plays the jobs of a case.
type player struct {
	c     *Case
	m     *Machine
	id    job.ID
	later []*Told
	// times counts what each stub has played.
	times map[string]int
}

func (p *player) play(w Work) Outcome {
	for _, name := range []string{Begun{Step: w.Step, Item: w.Item}.String(), w.Step, w.Type} {
		stubs := p.c.Stubs[name]
		if len(stubs) == 0 {
			continue
		}
		if p.times == nil {
			p.times = make(map[string]int)
		}
		s := stubs[min(p.times[name], len(stubs)-1)]
		p.times[name]++
		o := Outcome{Output: raw(s.Output), Fail: s.Fail, Takes: s.Takes, Hangs: s.Hangs}
		if s.Echo {
			o.Output = w.Payload
		}
		if o.Takes == 0 {
			o.Takes = job.Second
		}
		return o
	}
	return Outcome{Takes: job.Second}
}

// turned tells the run what was waiting for one of its steps.
func (p *player) turned(_ *workflow.Definition, _, after *job.Run, _ *workflow.Turn) {
	if after.ID != p.id {
		return
	}
	p.later = slices.DeleteFunc(p.later, func(t *Told) bool {
		id := t.Approve + t.Reject
		s := after.Step(id + t.After)
		if s == nil || id != "" && s.State != job.StepWaiting {
			return false
		}
		p.m.At(p.m.Now().Add(t.At), func() { p.tell(t) })
		return true
	})
}

func (p *player) tell(t *Told) {
	m := job.RunMessage{By: t.By, Text: t.Reason, Payload: raw(t.Payload)}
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
		p.m.Event(raw(t.Event))
		return
	default:
		return
	}
	p.m.Tell(p.id, m)
}

// compare says what is not as wanted.
func (c *Case) compare(res *Result, m *Machine, id job.ID, wrong func(string, ...any)) {
	r, want := res.Run, c.Want
	because := ""
	if r.Error != nil {
		because = ": " + r.Error.Message
	}
	if want.State != "" && r.State.String() != want.State {
		wrong("the run is %s%s; it should be %s", r.State, because, want.State)
	}
	if want.Output != nil && !same(r.Output, raw(want.Output)) {
		wrong("the output is %s; it should be %s", r.Output, raw(want.Output))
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
		did := make([]string, 0, len(res.Begun))
		for _, b := range res.Begun {
			did = append(did, b.String())
		}
		if !slices.Equal(did, want.Order) {
			wrong("it did %s; it should do %s", strings.Join(did, ", "), strings.Join(want.Order, ", "))
		}
	}
	if took := r.EndedAt.Sub(r.StartedAt); want.Takes > 0 && took != want.Takes {
		wrong("it took %s; it should take %s", took, want.Takes)
	}
	if said := strings.Join(m.Explain(id), " "); want.Explain != "" && !strings.Contains(said, want.Explain) {
		wrong("it explains %q; that should have %q", said, want.Explain)
	}
}

// same compares JSON by what it means.
func same(a, b job.JSON) bool {
	var x, y any
	if len(a) == 0 {
		a = job.JSON("null")
	}
	return bytes.Equal(a, b) || json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
