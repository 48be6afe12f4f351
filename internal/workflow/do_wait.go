package workflow

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
)

// pauses is a step that goes on at a time.
type pauses struct {
	length *template
	until  *expression
}

func (a *pauses) begin(t *turn, _ *step, sc *scope, st *job.RunStep) *fault {
	st.State = job.StepWaiting
	if a.until != nil {
		raw, wrong := a.until.value(sc)
		if wrong != nil {
			return wrong
		}
		text, _ := textOf(raw)
		if err := st.Until.UnmarshalText([]byte(text)); err != nil || st.Until == 0 {
			return faultf("%s must be a time such as 2027-01-31T08:00:00Z, and is %.100s", a.until.short(), raw)
		}
		if st.Until <= t.clock {
			st.State = job.StepCompleted
		}
		return nil
	}
	text, wrong := a.length.text(sc)
	if wrong != nil {
		return wrong
	}
	d, err := job.ParseDuration(text)
	if err != nil {
		return faultf("the delay %v", err)
	}
	st.Until = t.clock.Add(d)
	return nil
}

func (p *parser) readDelay(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "delay")
	a := &pauses{length: p.template(v, place{step: s}, path)}
	if _, fixed := a.length.static(); fixed {
		p.duration(v, path)
	}
	return a
}

func (p *parser) readUntil(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "until")
	if !strings.Contains(v.Value, "${{") {
		var t job.Time
		if err := t.UnmarshalText([]byte(v.Value)); err != nil || t == 0 {
			p.bad(v, path, "until must be a time such as 2027-01-31T08:00:00Z, or an expression that gives one")
		}
		return &pauses{until: p.expression(v, piece{text: `"` + v.Value + `"`, code: true}, place{step: s}, path, nil, "until")}
	}
	return &pauses{until: p.condition(v, place{step: s}, path, "until", nil)}
}

// waits is a step that goes on when the run is told something: a signal, or an event.
type waits struct {
	signal  string
	event   *Event
	timeout job.Duration
	goOn    bool // when nothing comes in time
}

func (a *waits) begin(t *turn, _ *step, _ *scope, st *job.RunStep) *fault {
	st.State, st.WaitIndex = job.StepWaiting, 0
	if a.timeout > 0 {
		st.Until = t.clock.Add(a.timeout)
	}
	if a.event != nil {
		st.Reason = "waits for the event " + strings.Join(a.event.Types, " or ")
		return nil
	}
	st.Reason = "waits for the signal " + a.signal
	for i, s := range t.head.Signals {
		if s.Name == a.signal {
			t.head.Signals = without(t.head.Signals, i)
			st.State, st.Output, st.Reason = job.StepCompleted, orNull(s.Payload), ""
			return nil
		}
	}
	return nil
}

func (s *step) waitsForEvent() bool {
	a, ok := s.do.(*waits)
	return ok && a.event != nil
}

// EventWorld is a World in which events reach waiting steps asynchronously.
type EventWorld interface {
	World
	// MayTimeOut reports whether it is certain that no event matched a waiting step before st.Until,
	// which has passed. If not, the world must later send the event or advance the run again.
	MayTimeOut(st *job.RunStep) bool
}

// eventMayBePending reports whether the timeout of a step must wait for the event matcher.
func (t *turn) eventMayBePending(s *step, st *job.RunStep) bool {
	w, ok := t.w.(EventWorld)
	return ok && s.waitsForEvent() && !w.MayTimeOut(st)
}

// without returns a list without one of its values; the list itself is not touched.
func without[T any](all []T, i int) []T {
	rest := append(make([]T, 0, len(all)-1), all[:i]...)
	return append(rest, all[i+1:]...)
}

func (p *parser) readWait(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "wait")
	a := new(waits)
	if v.Kind == yaml.ScalarNode { // the short form
		a.signal = p.text(v, path)
		if _, err := job.ParseDuration(a.signal); err == nil {
			p.bad(v, path, "this would wait for a signal with the name %s; to wait for so long, write delay: %[1]s", a.signal)
		}
	} else {
		p.fields(v, path, "wait", []string{"signal", "event", "timeout", "on_timeout"}, func(name string, v *yaml.Node, path string) bool {
			switch name {
			case "signal":
				a.signal = p.text(v, path)
			case "event":
				a.event = p.event(v, place{step: s}, path)
			case "timeout":
				a.timeout = p.duration(v, path)
			case "on_timeout":
				a.goOn = p.word(v, path, "on_timeout", "fail", "continue") == 1
			}
			return true
		})
	}
	switch wrong := job.ValidateName(a.signal); {
	case (a.signal == "") == (a.event == nil):
		p.bad(v, path, "wait needs signal or event, and not both")
	case a.signal != "" && wrong != "":
		p.bad(v, path, "the name of the signal %s", wrong)
	}
	p.endless(s, v, path, a.timeout)
	return a
}

// endless refuses what could keep a run from its end for ever, after all else has ended.
func (p *parser) endless(s *step, v *yaml.Node, path string, timeout job.Duration) {
	if s.inFinally() && timeout == 0 {
		p.bad(v, path, "in finally a step that waits needs a timeout: a run has to end")
	}
}

// approves is a step that waits for people.
type approves struct {
	Approval
	form    *input
	message *template
	timeout job.Duration
	// late is what a vote that nobody gave counts as: "fail", "approve" or "reject".
	late string
}

func (a *approves) begin(t *turn, _ *step, sc *scope, st *job.RunStep) *fault {
	st.State, st.Reason = job.StepWaiting, "waits for an approval"
	if a.message != nil {
		text, wrong := a.message.text(sc)
		if wrong != nil {
			return wrong
		}
		st.Reason = clipped(text)
	}
	if a.timeout > 0 {
		st.Until = t.clock.Add(a.timeout)
	}
	return nil
}

func (p *parser) readApproval(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "approval")
	a := &approves{Approval: Approval{Count: 1}, late: "fail"}
	if v.Kind == yaml.ScalarNode { // only what is asked
		a.message = p.template(v, place{step: s}, path)
		p.endless(s, v, path, 0)
		return a
	}
	names := func(v *yaml.Node, path string) (all []string) {
		if v.Kind == yaml.ScalarNode {
			return []string{p.text(v, path)}
		}
		for _, x := range v.Content {
			all = append(all, p.text(x, path))
		}
		return all
	}
	p.fields(v, path, "approval", []string{"by", "roles", "count", "form", "message", "timeout", "on_timeout"}, func(name string, v *yaml.Node, path string) bool {
		switch name {
		case "by":
			a.By = names(v, path)
		case "roles":
			a.Roles = names(v, path)
		case "count":
			a.Count = p.number(v, path, 100)
		case "form":
			if in := p.readInput(v, path, false); in != nil {
				a.form, a.Form = in, in.text
			}
		case "message":
			a.message = p.template(v, place{step: s}, path)
		case "timeout":
			a.timeout = p.duration(v, path)
		case "on_timeout":
			words := []string{"fail", "approve", "reject"}
			a.late = words[p.word(v, path, "on_timeout", words...)]
		}
		return true
	})
	if len(a.By) > 0 && a.Count > len(a.By) {
		p.bad(v, path, "%d have to approve, and only %d may", a.Count, len(a.By))
	}
	p.endless(s, v, path, a.timeout)
	return a
}
