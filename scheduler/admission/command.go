package admission

import (
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/internal/payloads"
)

// CheckNewCommand rejects a payload whose command has a shell operator as an argument. Call it for a payload
// that a client has sent, and not for one that is stored or computed. stored is the payload that the new one
// replaces, or nil; an unchanged command is accepted. The rule also applies if the job type has a schema.
func CheckNewCommand(jobType string, payload, stored []byte) *Rejection {
	argv := payloads.Argv(jobType, payload)
	i := payloads.FindShellOperator(argv)
	if i < 0 || slices.Equal(argv, payloads.Argv(jobType, stored)) {
		return nil
	}
	return newRejection(CodeInvalidPayload, fieldError("/payload/argv/"+strconv.Itoa(i), payloads.ShellOperatorProblem(argv, i)))
}
