package workflow

import (
	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
)

// group is a step that has steps: all of them, or one of several lists.
type group struct {
	// choose means that only the first branch is done whose condition holds.
	choose bool
}

func (a *group) begin(_ *turn, s *step, sc *scope, st *job.RunStep) *fault {
	if !a.choose {
		return nil
	}
	for i := range s.lists {
		if s.lists[i].cond != nil {
			yes, wrong := s.lists[i].cond.yes(sc)
			if wrong != nil {
				return wrong
			}
			if !yes {
				continue
			}
		}
		st.Branch = i + 1
		return nil
	}
	st.State, st.Reason = job.StepSkipped, "none of its conditions holds"
	return nil
}

// branches puts lists of steps into their step.
func (p *parser) branches(s *step, lists []branch, nodes []*yaml.Node) {
	s.lists = lists
	for i := range s.lists {
		p.link(&s.lists[i], s, i, nodes[i])
	}
}

// readGroup reads steps that are done once, and what is done otherwise.
func (p *parser) readGroup(s *step, n, v *yaml.Node, path string) action {
	lists := []branch{p.list(v, join(path, "steps"), s.id)}
	nodes := []*yaml.Node{v}
	a := &group{choose: true}
	if other := lookup(n, "else"); other != nil {
		if s.cond == nil {
			p.bad(other, join(path, "else"), "else needs an if beside it")
		}
		lists = append(lists, p.list(other, join(path, "else"), s.id+"_else"))
		nodes = append(nodes, other)
		// The condition chooses now, it doesn't skip.
		lists[0].cond, s.cond = s.cond, nil
	}
	p.branches(s, lists, nodes)
	return a
}

func (p *parser) readParallel(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "parallel")
	if v.Kind != yaml.MappingNode || len(v.Content) == 0 {
		p.bad(v, path, "parallel must be an object with a list of steps for each branch")
		return &group{}
	}
	var lists []branch
	var nodes []*yaml.Node
	for i := 0; i+1 < len(v.Content); i += 2 {
		name := v.Content[i].Value
		at := join(path, name)
		if !idPattern.MatchString(name) {
			p.bad(v.Content[i], at, "the name of a branch must be a word of letters, digits and _")
		}
		b := p.list(v.Content[i+1], at, s.id+"_"+name)
		b.name = name
		lists, nodes = append(lists, b), append(nodes, v.Content[i+1])
	}
	p.branches(s, lists, nodes)
	return &group{}
}

func (p *parser) readSwitch(s *step, _, v *yaml.Node, path string) action {
	path = join(path, "switch")
	if v.Kind != yaml.SequenceNode || len(v.Content) == 0 {
		p.bad(v, path, "switch must be a list of if and steps, with else at the end")
		return &group{choose: true}
	}
	var lists []branch
	var nodes []*yaml.Node
	for i, x := range v.Content {
		at := path + "[" + itoa(i) + "]"
		own := s.id + "_" + itoa(i+1)
		var b branch
		var cond *expression
		steps := lookup(x, "steps")
		other := lookup(x, "else")
		p.fields(x, at, "a branch of switch", []string{"if", "steps", "else"}, func(name string, v *yaml.Node, path string) bool {
			if name == "if" {
				cond = p.condition(v, place{step: s}, path, "if", cel.BoolType)
			} else {
				b = p.list(v, path, own)
			}
			return true
		})
		switch {
		case x.Kind != yaml.MappingNode:
		case other != nil && (cond != nil || steps != nil):
			p.bad(other, at, "else stands alone: [{if: …, steps: […]}, {else: […]}]")
		case other != nil && i < len(v.Content)-1:
			p.bad(other, at, "what follows else can't be reached")
		case other == nil && (cond == nil || steps == nil):
			p.bad(x, at, "a branch of switch needs if and steps")
		}
		b.cond = cond
		if other != nil {
			steps = other
		}
		lists, nodes = append(lists, b), append(nodes, steps)
	}
	p.branches(s, lists, nodes)
	return &group{choose: true}
}
