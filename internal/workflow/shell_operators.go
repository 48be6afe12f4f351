package workflow

import (
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/payloads"
	"go.yaml.in/yaml/v3"
)

// operatorCommand is a step's command that has a shell operator as a literal argument.
type operatorCommand struct {
	argv    []string
	problem api.WorkflowProblem
}

// ShellOperatorProblems returns an error for each command that has && or || as a literal argument. It omits
// the commands that are also in previous, which is the version that d replaces, or nil.
func (d *Definition) ShellOperatorProblems(previous *Definition) (problems []api.WorkflowProblem) {
	for _, command := range d.operatorCommands {
		isSame := func(old operatorCommand) bool { return slices.Equal(old.argv, command.argv) }
		if previous == nil || !slices.ContainsFunc(previous.operatorCommands, isSame) {
			problems = append(problems, command.problem)
		}
	}
	return problems
}

// recordShellOperator records the command of n, which is an exec job, call or compensation, if it has a
// shell operator. It also runs for a stored definition, so that a new version can keep its commands.
func (p *parser) recordShellOperator(n *yaml.Node, path string) {
	with := mappingValue(n, "with")
	if with == nil {
		return
	}
	list := mappingValue(with, "argv")
	if list == nil || list.Kind != yaml.SequenceNode {
		return
	}

	argv := make([]string, len(list.Content))
	for i, word := range list.Content {
		argv[i] = word.Value
	}
	i := payloads.FindShellOperator(argv)
	if i < 0 {
		return
	}

	field := "with.argv[" + strconv.Itoa(i) + "]"
	problem := api.WorkflowProblem{
		Line:    list.Content[i].Line,
		Column:  list.Content[i].Column,
		Path:    joinPath(path, field),
		Message: field + " " + payloads.ShellOperatorProblem(argv, i),
	}
	p.rootDef.operatorCommands = append(p.rootDef.operatorCommands, operatorCommand{argv, problem})
}
