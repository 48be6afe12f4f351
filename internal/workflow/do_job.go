package workflow

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
)

// submits is a step that is done by a job.
type submits struct {
	// ready is the job without its payload, or with it when that is always the same.
	ready   *job.Template
	payload *template
	// whole is the submission when more of it than the payload is computed; it is read by read then.
	whole *template
	read  func(raw []byte) (*job.Template, []job.FieldError)
}

func (a *submits) begin(t *turn, s *step, sc *scope, st *job.RunStep) *fault {
	made := a.ready
	switch {
	case a.whole != nil:
		raw, wrong := a.whole.render(sc)
		if wrong != nil {
			return wrong
		}
		t.total.Spend(submissionCost(raw))
		if inlineBudget(t.w).Err() != nil {
			return faultf("the job exceeds the work limit")
		}
		var faults []job.FieldError
		if made, faults = a.read(raw); len(faults) > 0 {
			return faultf("the job can't be submitted: %s %s", strings.TrimPrefix(faults[0].Pointer, "/"), faults[0].Detail)
		}
	case a.payload != nil:
		raw, wrong := a.payload.render(sc)
		if wrong != nil {
			return wrong
		}
		made = new(*a.ready)
		made.Payload = raw
	}
	if s.loop != nil && s.loop.bound {
		id, _ := textOf(sc.item)
		if made == a.ready {
			made = new(*a.ready)
		}
		made.Requires = "id=" + strconv.Quote(id)
	}
	t.submit(s, sc, made)
	return nil
}

// computed are fields that depend on the payload: with one of them the submission is read anew for each.
var computed = []string{"unique", "key_from", "fairness_key_from"}

func (p *parser) readJob(s *step, n, v *yaml.Node, path string) action {
	mine := slices.Concat([]string{"job", "with", "repeat", "compensate", "foreach", "limit", "tolerate", "agents", "returns"}, fieldsOfAll)
	return p.job(n, v, path, mine, place{step: s, each: s.loop != nil})
}

// job reads a submission: all fields of n that are not mine, with the type v and the payload "with".
func (p *parser) job(n, v *yaml.Node, path string, mine []string, at place) action {
	fields := []*yaml.Node{{Kind: yaml.ScalarNode, Tag: "!!str", Value: "type", Line: v.Line, Column: v.Column}, v}
	add := func(key, value *yaml.Node) {
		if key.Value != "retry" || value.Kind != yaml.MappingNode {
			fields = append(fields, key, value)
			return
		}
		// How often is a field of the job itself, but reads better here.
		rest := *value
		rest.Content = nil
		for i := 0; i+1 < len(value.Content); i += 2 {
			if value.Content[i].Value == "max_attempts" {
				fields = append(fields, value.Content[i], value.Content[i+1])
			} else {
				rest.Content = append(rest.Content, value.Content[i], value.Content[i+1])
			}
		}
		if len(rest.Content) > 0 {
			fields = append(fields, key, &rest)
		}
	}
	own := make(map[string]bool)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if own[key.Value] = true; !slices.Contains(mine, key.Value) {
			if key.Value == "payload" || key.Value == "type" {
				p.bad(key, join(path, key.Value), "a step says its %s with %q", key.Value, map[string]string{"payload": "with", "type": "job"}[key.Value])
				continue
			}
			add(key, n.Content[i+1])
		}
	}
	if p.defaults != nil {
		for i := 0; i+1 < len(p.defaults.Content); i += 2 {
			if key := p.defaults.Content[i]; !own[key.Value] {
				add(key, p.defaults.Content[i+1])
			}
		}
	}
	a := &submits{read: p.o.Submission}
	node := &yaml.Node{Kind: yaml.MappingNode, Content: fields, Line: n.Line, Column: n.Column}
	p.checkSubmission(node, path, a)
	before := len(p.pending)
	whole := p.template(node, at, path)
	fixed := len(p.pending) == before
	with := lookup(n, "with")
	if raw, _ := whole.static(); fixed && !slices.ContainsFunc(computed, func(name string) bool { return bytes.Contains(raw, []byte(`"`+name+`"`)) }) {
		if with == nil || a.ready == nil {
			return a
		}
		a.payload = p.template(with, at, join(path, "with"))
		if raw, ok := a.payload.static(); ok {
			a.ready.Payload, a.payload = raw, nil
		}
		return a
	}
	if with != nil {
		payload := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: "payload", Line: with.Line, Column: with.Column}
		p.pending = p.pending[:before]
		node.Content = append(node.Content, payload, with)
		whole = p.template(node, at, path)
	}
	a.whole = whole
	return a
}

// checkSubmission reads what of a submission is not computed, and keeps the job.
func (p *parser) checkSubmission(n *yaml.Node, path string, a *submits) {
	fixed := *n
	fixed.Content = nil
	for i := 0; i+1 < len(n.Content); i += 2 {
		switch {
		case !hasCode(n.Content[i+1]):
			fixed.Content = append(fixed.Content, n.Content[i], n.Content[i+1])
		case n.Content[i].Value == "type":
			fixed.Content = append(fixed.Content, n.Content[i], &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: "computed"})
		}
	}
	raw, ok := p.json(&fixed, path)
	if !ok {
		return
	}
	p.spend(submissionCost(raw))
	made, faults := a.read(raw)
	for _, f := range faults {
		name := strings.TrimPrefix(f.Pointer, "/")
		if name == "type" {
			name = "job"
		}
		p.bad(at(n, f.Pointer), join(path, name), "%s %s", name, f.Detail)
	}
	a.ready = made
}

// hasCode reports whether a value has expressions.
func hasCode(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "${{") || slices.ContainsFunc(n.Content, hasCode)
}

// checkDefaults reads what all jobs have, as if it were a job.
func (p *parser) checkDefaults(n *yaml.Node, path string) {
	if n.Kind != yaml.MappingNode {
		p.bad(n, path, "defaults must be an object with fields of jobs, such as queue")
		return
	}
	for _, word := range []string{"with", "payload", "type"} {
		if v := lookup(n, word); v != nil {
			p.bad(v, join(path, word), "defaults can't have %s: each job has its own", word)
		}
	}
}

// at finds the value that a JSON pointer names, or the nearest around it.
func at(n *yaml.Node, pointer string) *yaml.Node {
	for name := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		name = strings.NewReplacer("~1", "/", "~0", "~").Replace(name)
		next := lookup(n, name)
		if i, err := strconv.Atoi(name); err == nil && n.Kind == yaml.SequenceNode && i >= 0 && i < len(n.Content) {
			next = n.Content[i]
		}
		if next == nil || next.Line == 0 {
			break
		}
		n = next
	}
	return n
}

// describe is a pointer as the beginning of a sentence.
func describe(pointer, whole string) string {
	if pointer == "" {
		return whole
	}
	return strings.ReplaceAll(strings.TrimPrefix(pointer, "/"), "/", ".") + " "
}

// selector reads which agents are meant.
func (p *parser) selector(n *yaml.Node, at place, path string) *template {
	t := p.template(n, at, path)
	if raw, ok := t.static(); ok {
		text, isText := textOf(raw)
		p.spend(selectorCost(text))
		if !isText {
			p.bad(n, path, "%s must be a selector such as env=prod", path)
		} else if _, err := selector.Parse(text); err != nil {
			p.bad(n, path, "the selector %v", err)
		}
	}
	return t
}

// Submission reads the plain fields of a submission: those that need nobody to look anything up. It is for
// programs that test workflows without a node.
func Submission(raw []byte) (*job.Template, []job.FieldError) {
	made := new(job.Template)
	made.Priority = job.DefaultPriority
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(made); err != nil {
		if _, after, ok := strings.Cut(err.Error(), "unknown field "); ok {
			return nil, []job.FieldError{{Pointer: "/" + strings.Trim(after, `"`), Detail: "is no field of a job"}}
		}
		return nil, []job.FieldError{{Detail: err.Error()}}
	}
	made.Normalize()
	return made, made.Validate()
}
