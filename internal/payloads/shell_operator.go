package payloads

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// Argv returns the command in a payload, which must be empty or valid JSON. It returns nil unless the job
// type is exec and the payload has a valid argv field. It ignores the other fields.
func Argv(jobType string, payload []byte) []string {
	if jobType != "exec" {
		return nil
	}
	payload = jsonscan.Trim(payload)
	if len(payload) == 0 || payload[0] != '{' {
		return nil
	}

	var exec Exec
	if raw, ok := jsonscan.Field(payload, "argv"); !ok || json.Unmarshal(raw, &exec.Argv) != nil {
		return nil
	}
	return exec.ArgvStrings()
}

// shellFrontEnds are the programs that join their arguments and pass them to a shell.
var shellFrontEnds = []string{"ssh", "watch", "cmd", "powershell", "pwsh"}

// FindShellOperator returns the index of the first argument that is exactly && or ||. It returns -1 if there is
// none, or if an earlier argument names a program that passes its arguments to a shell.
//
// The first program would receive such an argument and all that follow it, so "rm -rf build && cp -r src dist"
// would delete src. The rule applies only to new input; agents run any command.
func FindShellOperator(argv []string) int {
	for i, arg := range argv {
		if isShellOperator(arg) {
			return i
		}
		baseName := strings.ToLower(arg[strings.LastIndexAny(arg, `/\`)+1:])
		if slices.Contains(shellFrontEnds, strings.TrimSuffix(baseName, ".exe")) {
			break
		}
	}
	return -1
}

func isShellOperator(arg string) bool { return arg == "&&" || arg == "||" }

// maxSuggestedScriptBytes limits the script that ShellOperatorProblem repeats.
const maxSuggestedScriptBytes = 200

// ShellOperatorProblem describes argv[i], which FindShellOperator has found. The text follows a field's name.
func ShellOperatorProblem(argv []string, i int) string {
	// Repeat the command only if no word needs quotes. A word such as "*.o" or ">" could be meant for
	// either the shell or the program, so quoting it and leaving it bare could both be wrong.
	script := strings.Join(argv, " ")
	words := slices.DeleteFunc(slices.Clone(argv), isShellOperator)
	if len(script) > maxSuggestedScriptBytes || CommandLine(words) != strings.Join(words, " ") {
		script = "COMMAND " + argv[i] + " COMMAND"
	}
	return fmt.Sprintf("is the shell operator %s, but commands run without a shell, so the first program would "+
		"receive all the arguments; run a shell, as in sh -c '%s'", argv[i], script)
}
