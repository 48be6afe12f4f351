package workflow

import (
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"go.yaml.in/yaml/v3"
)

// payloadProblem describes a step's payload that the built-in handler for jobType would reject.
type payloadProblem struct {
	jobType string
	problem api.WorkflowProblem
}

// BuiltinPayloadProblems returns the errors in the literal parts of the payloads for built-in handlers.
// Parse does not report them, because they do not apply to a job type that has its own schema.
func (d *Definition) BuiltinPayloadProblems(hasSchema func(jobType string) bool) (problems []api.WorkflowProblem) {
	for _, p := range d.payloadProblems {
		if !hasSchema(p.jobType) {
			problems = append(problems, p.problem)
		}
	}
	return problems
}

var pointerUnescaper = strings.NewReplacer("~1", "/", "~0", "~")

// checkBuiltinPayload records the first error in the payload of n, which is a job, a call or a compensation.
func (p *parser) checkBuiltinPayload(n, jobType *yaml.Node, path string, secrets ...string) {
	if jobType.Value == "exec" {
		p.recordShellOperator(n, path)
	}
	if p.options.AlreadyStored || !payloads.IsBuiltin(jobType.Value) {
		return
	}
	if jobType.Value == "http" && len(secrets) > 0 {
		p.checkSecretRecipient(mappingValue(n, "with"), joinPath(path, "with"))
	}

	var payload []byte
	if with := mappingValue(n, "with"); with != nil {
		n = with
		payload = yamldoc.AppendJSON(nil, yamldoc.StringifyPayloadFields(jobType.Value, with))
	}
	p.spendOrAbort(len(payload) / 4)
	invalid := payloads.ValidateLiterals(jobType.Value, payload, secrets...)
	if invalid == nil {
		return
	}

	n, field := followPointer(n, invalid.Pointer)
	problem := api.WorkflowProblem{
		Line:    n.Line,
		Column:  n.Column,
		Path:    joinPath(path, field),
		Message: field + " " + invalid.Detail,
	}
	p.rootDef.payloadProblems = append(p.rootDef.payloadProblems, payloadProblem{jobType.Value, problem})
}

// followPointer returns the node at a JSON pointer into the payload n, and its path, such as with.argv[0].
func followPointer(n *yaml.Node, pointer string) (*yaml.Node, string) {
	field := "with"
	for _, token := range strings.Split(pointer, "/")[1:] {
		if i, err := strconv.Atoi(token); err == nil && n.Kind == yaml.SequenceNode && i < len(n.Content) {
			n = n.Content[i]
			field += "[" + token + "]"
			continue
		}

		name := pointerUnescaper.Replace(token)
		field = joinPath(field, name)
		if child := mappingValue(n, name); child != nil { // report a missing field at its parent
			n = child
		}
	}
	return n, field
}
