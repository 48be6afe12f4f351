package workflow

import (
	"strconv"

	"cel.dev/cel-go/cel"
	"github.com/orrery-io/orrery/api/job"
	"go.yaml.in/yaml/v3"
)

// readCatch parses the handlers in the catch field of a step.
func (p *parser) readCatch(s *step, n *yaml.Node, path string) {
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		p.errorf(n, path, "catch must be a list of handlers, such as [{on: [timeout], steps: […]}]")
		return
	}

	s.catches = make([]branch, len(n.Content))
	for i, node := range n.Content {
		number := strconv.Itoa(i + 1)
		handlerPath := indexPath(path, i)
		handler := &s.catches[i]
		steps := mappingValue(node, "steps")
		if steps != nil {
			*handler = p.readStepList(steps, joinPath(handlerPath, "steps"), s.id+"_catch"+number)
		}
		handler.name = "catch " + number
		handler.stage = catchStage

		p.forEachField(node, handlerPath, "a catch handler", []string{"on", "if", "steps"}, func(name string, v *yaml.Node, path string) {
			switch name {
			case "on":
				handler.errorPatterns = p.readErrorPatterns(v, path)
			case "if":
				handler.condition = p.readRequiredExpression(v, exprContext{step: s, inCatch: true}, path, "if", cel.BoolType)
			}
		})

		switch {
		case node.Kind != yaml.MappingNode:
		case steps == nil:
			p.errorf(node, handlerPath, `a catch handler requires "steps"; to ignore every error, use on_error: continue`)
		case len(node.Content) == 2 && i < len(n.Content)-1: // "steps" is the only field
			p.errorf(node, handlerPath, `a handler without "on" or "if" catches every error, so it must be the last handler`)
		}
		p.linkStepsAndNeeds(handler, s, i, steps)
	}
}

// readErrorPatterns parses an error pattern or a list of them. See job.Failure.Matches.
func (p *parser) readErrorPatterns(n *yaml.Node, path string) (patterns []string) {
	nodes := listOrSingle(n)
	if len(nodes) == 0 || len(nodes) > job.MaxErrorPatterns {
		p.errorf(n, path, "%s must list 1 to %d errors", path, job.MaxErrorPatterns)
		return nil
	}

	for _, node := range nodes {
		if job.ValidateErrorPattern(node.Value) != "" || node.Kind != yaml.ScalarNode {
			p.errorf(node, path, "each error must be a kind such as timeout, an exit code such as exit:75, or an HTTP status such as http:429 or http:5xx")
			continue
		}
		patterns = append(patterns, p.readString(node, path))
	}
	return patterns
}
