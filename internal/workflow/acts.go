package workflow

import (
	"cmp"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// Acts returns what the engine itself does for the steps of a run that are running, and the events
// that they wait for.
func (d *Definition) Acts(r *job.Run, w World) (acts []Act) {
	if !d.acts || r.State.Ended() {
		return nil
	}
	v := viewOf(d, r, w)
	sc := &scope{view: v}
	for i := range r.Steps {
		st := &r.Steps[i]
		s := d.own(st.ID)
		if s == nil || st.State.Ended() {
			continue
		}
		act := Act{Step: s.id, Times: st.StartCount}
		var wrong *fault
		switch a := s.do.(type) {
		case *submits:
			if st.Loop != nil && s.loop.bound && r.State != job.RunPaused {
				act.Targets = &Targets{Agents: v.stands[cmp.Or(s.undoes, s).index].Loop.Targets, UnreachableAfter: s.loop.unreachable}
			}
		case *calls:
			if st.State == job.StepRunning {
				act.Call, wrong = a.call(sc)
			}
		case *notifies:
			if st.State == job.StepRunning {
				act.Notify, wrong = a.notify(sc)
			}
		case *waits:
			if a.event != nil {
				act.Event = &Event{Types: a.event.Types, cond: a.event.cond, of: v}
			}
		}
		if wrong != nil {
			act.Failed = &job.RunError{Step: s.id, Kind: expressionKind, Message: wrong.text}
		}
		if act.Failed != nil || act.Call != nil || act.Notify != nil || act.Event != nil || act.Targets != nil {
			acts = append(acts, act)
		}
	}
	return acts
}

// Graph returns all steps, also those within others, in the order of the definition.
func (d *Definition) Graph() []Node {
	var nodes []Node
	var list func(b *branch, within *step, last bool)
	list = func(b *branch, within *step, last bool) {
		for _, s := range b.steps {
			n := Node{ID: s.id, Kind: s.kind, Name: s.title(), Branch: b.name, Each: s.loop != nil, Undo: s.undo != nil, Finally: last}
			if within != nil {
				n.Within = within.id
				if n.Branch == "" && len(within.lists) > 1 {
					n.Branch = itoa(s.branch + 1)
				}
			}
			for _, need := range s.needs {
				n.Needs = append(n.Needs, need.id)
			}
			switch a := s.do.(type) {
			case *approves:
				n.Approval = &a.Approval
			case *waits:
				n.Signal = a.signal
			}
			nodes = append(nodes, n)
			for i := range s.lists {
				list(&s.lists[i], s, last)
			}
			if a, ok := s.do.(*steps); ok {
				list(&a.body.first, s, last)
			}
		}
	}
	list(&d.first, nil, false)
	list(&d.last, nil, true)
	return nodes
}

// title says what a step does, beside its kind.
func (s *step) title() string {
	if s.name != "" {
		return s.name
	}
	switch a := s.do.(type) {
	case *submits:
		if a.ready != nil && a.ready.Type != "computed" {
			return a.ready.Type
		}
	case *begins:
		return a.workflow
	case *waits:
		if a.event != nil {
			return strings.Join(a.event.Types, ", ")
		}
		return a.signal
	case *calls:
		if raw, ok := a.typ.static(); ok {
			text, _ := textOf(raw)
			return text
		}
	}
	return ""
}
