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
	fields := object{
		"workflow":   w.Name,
		"input":      object{"p": object{"type": "string"}},
		"on_failure": w.OnFailure,
		"steps":      renderList(w.Steps),
	}
	fields.with("finally", renderList(w.Finally)).
		with("timeout", formatOptionalDuration(w.Timeout)).
		with("output", formatTemplate(w.Output))

	var b strings.Builder
	writeObject(&b, fields, "", "")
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

func renderList(steps []*Step) (rendered []object) {
	for _, s := range steps {
		o := object{"id": s.ID}.with("needs", s.Needs).with("if", formatTemplate(s.If))
		renderKind(o, s)
		renderModifiers(o, s)
		rendered = append(rendered, o)
	}
	return rendered
}

func branchName(i int) string { return fmt.Sprint("b", i) }

func renderKind(fields object, s *Step) {
	timeoutOwner := fields // a wait or approval has its timeout in a nested object
	switch s.Kind {
	case "job", "call":
		fields.with(s.Kind, "work").with("with", formatTemplate(s.Value))
	case "notify":
		fields["notify"] = object{"url": "https://example.com/work", "body": formatTemplate(s.Value)}
	case "emit":
		fields["emit"] = object{"type": s.EventTypes[0], "data": formatTemplate(s.Value)}.
			with("subject", formatTemplate(s.Subject))
	case "event":
		event := object{"type": s.EventTypes}
		if s.Subject != nil {
			event["if"] = "${{ event.subject.name == " + s.Subject.cel + " }}"
		}
		timeoutOwner = object{"event": event}
		fields["wait"] = timeoutOwner
	case "until":
		fields["until"] = "${{ now() + duration('" + formatDuration(s.Delay) + "') }}"
	case "workflow":
		fields.with("workflow", s.Child.Name).with("with", object{"p": formatTemplate(s.Value)})
	case "set", "succeed":
		fields[s.Kind] = formatTemplate(s.Value)
	case "log":
		fields["log"] = s.ID
	case "fail":
		fields["fail"] = object{"kind": s.ErrorKind, "message": s.ID}
	case "delay":
		fields["delay"] = formatDuration(s.Delay)
	case "wait":
		timeoutOwner = object{"signal": formatTemplate(s.Value)}
		fields["wait"] = timeoutOwner
	case "approval":
		timeoutOwner = object{"message": s.ID}
		fields["approval"] = timeoutOwner
	case "steps":
		for i, list := range s.Lists {
			fields[[]string{"steps", "else"}[i]] = renderList(list)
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
		fields["switch"] = cases
	case "parallel", "race":
		branches := object{}
		for i, list := range s.Lists {
			branches[branchName(i)] = renderList(list)
		}
		fields["parallel"] = branches
		if s.Kind == "race" {
			fields["mode"] = "race"
		}
	}

	timeoutOwner.with("timeout", formatOptionalDuration(s.Timeout)).with("on_timeout", s.OnTimeout)
}

func renderModifiers(fields object, s *Step) {
	if s.Continue {
		fields["on_error"] = "continue"
	}
	if s.Returns {
		fields["returns"] = object{"type": "string", "pattern": validOutputPattern.String()}
	}

	if loop := s.Foreach; s.isRollout() {
		agents := object{"match": "id=*", "batch": loop.Batch}.with("tolerate", loop.Tolerate)
		fields["agents"] = agents
		if loop.Between != nil {
			agents["between"] = renderList([]*Step{loop.Between})
		}
	} else if loop != nil {
		fields.with("foreach", formatTemplate(loop.Items)).with("limit", loop.Limit).with("tolerate", loop.Tolerate)
	}

	if r := s.Repeat; r != nil {
		// A Max of zero leaves "unlimited" in place.
		fields["repeat"] = object{"until": formatTemplate(r.Until), "delay": formatDuration(r.Delay), "max": "unlimited"}.
			with("max", r.Max).
			with("initial", r.Initial)
	}
	if r := s.Retry; r != nil {
		fields["retry"] = object{"max_attempts": r.Attempts, "backoff": "fixed", "initial": formatDuration(r.Delay)}.
			with("on", r.On).
			with("except", r.Except)
	}
	if c := s.Compensate; c != nil {
		fields["compensate"] = object{"job": "work", "with": formatTemplate(c.With)}.with("always", c.Always)
	}

	var handlers []object
	for _, h := range s.Catch {
		handlers = append(handlers, object{"steps": renderList(h.Steps)}.with("on", h.On).with("if", formatTemplate(h.If)))
	}
	fields.with("catch", handlers).with("finally", renderList(s.Finally))
}

// writeObject writes o as a block mapping whose first line starts with prefix. The ID comes first
// and nested lists come last.
func writeObject(b *strings.Builder, o object, prefix, indent string) {
	order := []string{"parallel", "switch", "steps", "else", "catch", "finally"}
	rank := func(key string) int {
		if key == "id" || key == "workflow" {
			return -2 // before the keys that are not in order, whose rank is -1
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
