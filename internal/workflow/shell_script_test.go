package workflow_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// parseScript parses a workflow that runs a script. In the script, @Q quotes input.x and @L quotes
// input.list. It returns nil if the workflow is rejected.
func parseScript(script string) *workflow.Definition {
	text, _ := json.Marshal(strings.NewReplacer("@Q", "${{ quote(input.x) }}", "@L", "${{ quote(input.list.map(x, x)) }}").Replace(script))
	d, _ := workflow.Parse(fmt.Appendf(nil, "workflow: w\nsteps: [{job: exec, with: {argv: [sh, -c, %s]}}]", text), workflow.ParseOptions{})
	return d
}

// renderScript runs a workflow from parseScript and returns its job's script, or "" if the step fails.
func renderScript(d *workflow.Definition, x string, list []string) (script string) {
	s := &workflowtest.Simulator{Execute: func(w workflowtest.Work) workflowtest.Outcome {
		var payload struct{ Argv []string }
		if json.Unmarshal(w.Payload, &payload) == nil {
			script = payload.Argv[2]
		}
		return workflowtest.Outcome{}
	}}
	input, _ := json.Marshal(map[string]any{"x": x, "list": list})
	s.Start(d, input)
	s.RunEvents(math.MaxInt)
	return script
}

var safeScripts = []string{
	"set -eu\ncd @Q || exit 1\nif [ @Q = @Q ]; then echo \"${HOME:-/}\" >>@Q; fi",
	"case @Q in a|@Q) echo $((1+2));; esac; for i in @L; do echo \"$i\" @Q; done",
	"export A=@Q B=$(echo @Q); f() { local a=@Q; }; printf '%s\\n' @Q @L | cat",
}

func TestShellScriptsInRealShells(t *testing.T) {
	for _, script := range safeScripts {
		runWithHostileValues(t, script)
	}
}

// runWithHostileValues fails the test if the script is rejected, or if a value can run as code.
func runWithHostileValues(t *testing.T, script string) {
	t.Helper()
	d := parseScript(script)
	if d == nil {
		t.Fatalf("%q was rejected", script)
	}
	dir := t.TempDir()
	for _, x := range []string{"a[$(>injected)]", "\nE\n>injected\n", "';>injected;'\";>injected;\"`>injected`"} {
		text := renderScript(d, x, []string{})
		for _, shell := range []string{"dash", "bash"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			cmd := exec.CommandContext(ctx, shell, "-c", text)
			cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
			_ = cmd.Run() // the script may fail, and the shell may not be installed
			cancel()
			if _, err := os.Stat(filepath.Join(dir, "injected")); err == nil {
				t.Fatalf("%s ran the value %q as code in %q", shell, x, script)
			}
		}
	}
}
