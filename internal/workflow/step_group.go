package workflow

import (
	"cmp"
	"strconv"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/internal/model"
)

// groupStep is a step with nested steps. It runs either all of its branches in parallel or one
// selected branch.
type groupStep struct {
	// isSwitch is set if the group executes only one branch: the first branch whose condition is
	// true.
	isSwitch bool
}

func (g *groupStep) start(ev *evaluator, s *step, sc *evalScope, st *model.RunStep) *evalError {
	if !g.isSwitch {
		return nil
	}
	for i := range s.branches {
		holds, evalErr := s.branches[i].condition.evalBool(sc)
		if evalErr != nil {
			return evalErr
		}
		if holds {
			st.Branch = i + 1
			return nil
		}
	}
	ev.skipStep(s, "no branch condition is true", nil)
	return nil
}

// attachBranches sets the branches of s and links their steps to it.
func (p *parser) attachBranches(s *step, lists []branch, nodes []*yaml.Node) {
	s.branches = lists
	for i := range s.branches {
		p.linkStepsAndNeeds(&s.branches[i], s, i, nodes[i])
	}
}

// readGroup parses a group of steps, including the group's optional "else" branch. It is not used
// for loops.
func (p *parser) readGroup(s *step, n, v *yaml.Node, path string) stepHandler {
	lists := []branch{p.readStepList(v, joinPath(path, "steps"), s.id)}
	nodes := []*yaml.Node{v}
	group := &groupStep{isSwitch: true}
	if elseNode := mappingValue(n, "else"); elseNode != nil {
		if s.condition == nil {
			p.errorf(elseNode, joinPath(path, "else"), `"else" requires an "if" field on the same step`)
		}
		lists = append(lists, p.readStepList(elseNode, joinPath(path, "else"), s.id+"_else"))
		nodes = append(nodes, elseNode)
		// With an "else" list, a false condition must select the "else" branch instead of skipping
		// the step. Move the condition from the step to the first branch.
		lists[0].condition = s.condition
		s.condition = nil
	}
	p.attachBranches(s, lists, nodes)
	return group
}

func (p *parser) readParallel(s *step, n, v *yaml.Node, path string) stepHandler {
	mode, modePath := mappingValue(n, "mode"), joinPath(path, "mode")
	if mode != nil {
		s.isRace = p.readEnum(mode, modePath, "mode", "all", "race") == 1
	}

	path = joinPath(path, "parallel")
	if v.Kind != yaml.MappingNode || len(v.Content) == 0 {
		p.errorf(v, path, "parallel must be an object that maps each branch name to a list of steps")
		return &groupStep{}
	}

	var lists []branch
	var nodes []*yaml.Node
	for key, steps := range mappingFields(v) {
		name := key.Value
		branchPath := joinPath(path, name)
		if !idPattern().MatchString(name) {
			p.errorf(key, branchPath, "a branch name must have 1 to 64 letters, digits or underscores, and cannot start with a digit")
		}
		list := p.readStepList(steps, branchPath, s.id+"_"+name)
		list.name = name
		lists = append(lists, list)
		nodes = append(nodes, steps)
	}

	p.attachBranches(s, lists, nodes)
	if s.isRace {
		p.checkRaceWaits(s, mode, modePath)
	}
	return &groupStep{}
}

func (p *parser) readSwitch(s *step, _, v *yaml.Node, path string) stepHandler {
	path = joinPath(path, "switch")
	if v.Kind != yaml.SequenceNode || len(v.Content) == 0 {
		p.errorf(v, path, `switch must be a list of branches, each with "if" and "steps", and an optional "else" branch at the end`)
		return &groupStep{isSwitch: true}
	}

	var lists []branch
	var nodes []*yaml.Node
	for i, node := range v.Content {
		branchPath := indexPath(path, i)
		position := s.id + "_" + strconv.Itoa(i+1)
		var list branch
		var condition *expression
		steps := mappingValue(node, "steps")
		elseNode := mappingValue(node, "else")
		p.forEachField(node, branchPath, "a switch branch", []string{"if", "steps", "else"}, func(name string, v *yaml.Node, path string) {
			if name == "if" {
				condition = p.readRequiredExpression(v, exprContext{step: s}, path, "if", cel.BoolType)
			} else {
				list = p.readStepList(v, path, position)
			}
		})

		switch {
		case node.Kind != yaml.MappingNode:
		case elseNode != nil && (condition != nil || steps != nil):
			p.errorf(elseNode, branchPath, `"else" must be a separate branch without "if" or "steps", as in [{if: …, steps: […]}, {else: […]}]`)
		case elseNode != nil && i < len(v.Content)-1:
			p.errorf(elseNode, branchPath, `"else" must be the last branch, because the branches after it can never run`)
		case elseNode == nil && (condition == nil || steps == nil):
			p.errorf(node, branchPath, `a switch branch requires both "if" and "steps"`)
		}

		list.condition = condition
		lists = append(lists, list)
		nodes = append(nodes, cmp.Or(elseNode, steps))
	}
	p.attachBranches(s, lists, nodes)
	return &groupStep{isSwitch: true}
}
