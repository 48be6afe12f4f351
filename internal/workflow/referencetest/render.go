package referencetest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// object is a mapping in a definition.
type object map[string]any

// with adds a field unless its value is a zero value.
func (o object) with(key string, v any) object {
	if v != nil && !reflect.ValueOf(v).IsZero() {
		o[key] = v
	}
	return o
}

func formatTemplate(e *Expr) string {
	if e == nil {
		return ""
	}
	return "${{ " + e.cel + " }}"
}

func formatDuration(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }

func formatOptionalDuration(ms int64) string {
	if ms == 0 {
		return ""
	}
	return formatDuration(ms)
}

// YAML returns the definition. Jobs and calls have the type "work".
func (w *Workflow) YAML() string {
	o := object{"workflow": w.Name, "input": object{"p": object{"type": "string"}}, "on_failure": w.OnFailure, "steps": renderList(w.Steps)}
	o.with("finally", renderList(w.Finally)).with("timeout", formatOptionalDuration(w.Timeout)).with("output", formatTemplate(w.Output))
	var b strings.Builder
	writeObject(&b, o, "", "")
	return b.String()
}

// String returns the program's definitions and commands.
func (p *Program) String() string {
	var b strings.Builder
	for _, w := range p.Workflow.WithDescendants() {
		b.WriteString("---\n" + w.YAML())
	}
	fmt.Fprintf(&b, "---\ncommands: %v\n", p.Commands)
	return b.String()
}

func renderList(steps []*Step) (list []object) {
	for _, s := range steps {
		o := object{"id": s.ID}.with("needs", s.Needs).with("if", formatTemplate(s.If))
		renderKind(o, s)
		renderModifiers(o, s)
		list = append(list, o)
	}
	return list
}

func branchName(i int) string { return fmt.Sprint("b", i) }

func renderKind(o object, s *Step) {
	timed := o
	switch s.Kind {
	case "job", "call":
		o.with(s.Kind, "work").with("with", formatTemplate(s.Value))
	case "notify":
		o["notify"] = object{"url": "https://example.com/work", "body": formatTemplate(s.Value)}
	case "emit":
		o["emit"] = object{"type": s.EventTypes[0], "data": formatTemplate(s.Value)}.with("subject", formatTemplate(s.Subject))
	case "event":
		event := object{"type": s.EventTypes}
		if s.Subject != nil {
			event["if"] = "${{ event.subject.name == " + s.Subject.cel + " }}"
		}
		timed = object{"event": event}
		o["wait"] = timed
	case "until":
		o["until"] = "${{ now() + duration('" + formatDuration(s.Delay) + "') }}"
	case "workflow":
		o.with("workflow", s.Child.Name).with("with", object{"p": formatTemplate(s.Value)})
	case "set", "succeed":
		o[s.Kind] = formatTemplate(s.Value)
	case "log":
		o["log"] = s.ID
	case "fail":
		o["fail"] = object{"kind": s.ErrorKind, "message": s.ID}
	case "delay":
		o["delay"] = formatDuration(s.Delay)
	case "wait":
		timed = object{"signal": formatTemplate(s.Value)}
		o["wait"] = timed
	case "approval":
		timed = object{"message": s.ID}
		o["approval"] = timed
	case "steps":
		for i, list := range s.Lists {
			o[[]string{"steps", "else"}[i]] = renderList(list)
		}
	case "switch":
		var cases []object
		for i, list := range s.Lists {
			if i < len(s.Cases) {
				cases = append(cases, object{"if": formatTemplate(s.Cases[i]), "steps": renderList(list)})
			} else {
				cases = append(cases, object{"else": renderList(list)})
			}
		}
		o["switch"] = cases
	case "parallel", "race":
		branches := object{}
		for i, list := range s.Lists {
			branches[branchName(i)] = renderList(list)
		}
		o["parallel"] = branches
		if s.Kind == "race" {
			o["mode"] = "race"
		}
	}
	timed.with("timeout", formatOptionalDuration(s.Timeout)).with("on_timeout", s.OnTimeout)
}

func renderModifiers(o object, s *Step) {
	if s.Continue {
		o["on_error"] = "continue"
	}
	if s.Returns {
		o["returns"] = object{"type": "string", "pattern": validOutputPattern.String()}
	}
	if f := s.Foreach; s.isRollout() {
		agents := object{"match": "id=*", "batch": f.Batch}.with("tolerate", f.Tolerate)
		o["agents"] = agents
		if f.Between != nil {
			agents["between"] = renderList([]*Step{f.Between})
		}
	} else if f != nil {
		o.with("foreach", formatTemplate(f.Items)).with("limit", f.Limit).with("tolerate", f.Tolerate)
	}
	if r := s.Repeat; r != nil {
		o["repeat"] = object{"until": formatTemplate(r.Until), "delay": formatDuration(r.Delay), "max": "unlimited"}.with("max", r.Max).with("initial", r.Initial)
	}
	if r := s.Retry; r != nil {
		o["retry"] = object{"max_attempts": r.Attempts, "backoff": "fixed", "initial": formatDuration(r.Delay)}.with("on", r.On).with("except", r.Except)
	}
	if c := s.Compensate; c != nil {
		o["compensate"] = object{"job": "work", "with": formatTemplate(c.With)}.with("always", c.Always)
	}
	var handlers []object
	for _, h := range s.Catch {
		handlers = append(handlers, object{"steps": renderList(h.Steps)}.with("on", h.On).with("if", formatTemplate(h.If)))
	}
	o.with("catch", handlers).with("finally", renderList(s.Finally))
}

// writeObject writes o as a block mapping whose first line starts with prefix. The ID comes first
// and nested lists come last.
func writeObject(b *strings.Builder, o object, prefix, indent string) {
	order := []string{"parallel", "switch", "steps", "else", "catch", "finally"}
	rank := func(key string) int {
		if key == "id" || key == "workflow" {
			return -2
		}
		return slices.Index(order, key)
	}
	keys := slices.Sorted(maps.Keys(o))
	slices.SortStableFunc(keys, func(x, y string) int { return rank(x) - rank(y) })
	for _, key := range keys {
		b.WriteString(prefix + key + ":")
		prefix = indent
		switch v := o[key].(type) {
		case object:
			b.WriteString("\n")
			writeObject(b, v, indent+"  ", indent+"  ")
		case []object:
			b.WriteString("\n")
			for _, element := range v {
				writeObject(b, element, indent+"  - ", indent+"    ")
			}
		case string:
			fmt.Fprintf(b, " %q\n", v)
		default:
			b.WriteString(" " + encode(v) + "\n")
		}
	}
}
