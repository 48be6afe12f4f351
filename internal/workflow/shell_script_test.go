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

	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/workflowtest"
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

var unsafeScripts = []string{
	"echo @Q; fi", "@Q", "command @Q", "{fd}>f eval @Q", "echo {a[@Q]}>f", "@L eval @Q", "$unset eval @Q", "{eval,:} @Q", "ls >&@Q",
	"read @Q", "export @Q", "readonly -a a=@Q", "printf @Q a", "[ @Q @Q ]", "a[$(echo @Q)]=1", "[[ $(echo @Q) -eq 1 ]]",
	"${SHELL:-sh} -c @Q", "${RUN:-ssh host} @Q", "echo @Q | { sh; }", "(echo @Q) | sh", "sh < <(echo @Q)", "time -v ssh host @Q", "cat <<E\n$(echo @Q)\nE",
	// The parser, Bash and dash disagree about these scripts.
	"true &>f eval @Q", "[[ a || @Q == b ]]", "[[\n@Q ]]", "((1<<2))\necho @Q\n2", "let 1<<2\necho @Q\n2", "a[1<<2]=1\necho @Q",
	"echo $[1<<2]\necho @Q", `echo $'\' ' @Q ' #'`, `echo "${a:-'}"'}" @Q #'`, "echo \r#'\necho @Q #'", "true # a \\\neval @Q",
	"echo \"${a:-<(<<E)}\"\necho @Q", "\"ev\"\\\nal @Q", "cat <<-E\na \\\n\tE\necho @Q\nE",
	"cat <<E\n$(\nE\n)\nE\necho @Q", "alias a='echo \"'\na @Q #\"", "echo `echo '`'` @Q #'",
}

var safeScripts = []string{
	"set -eu\ncd @Q || exit 1\nif [ @Q = @Q ]; then echo \"${HOME:-/}\" >>@Q; fi",
	"case @Q in a|@Q) echo $((1<<2));; esac; for i in @L; do echo \"$i\" @Q; done",
	"export A=@Q B=\"$(echo @Q)\"; f() { local a=@Q; }; printf '%s\\n' @Q @L | cat",
	"[[ @Q == a* && ! -f @Q && $a != @Q ]] || [[ @Q =~ ^[0-9]+(a|b)$ ]]; a=(@L); echo ${#a[@]} @Q &>f",
	"cat <<-'E' >@Q\n\tit's \\\n\t$(\n\tE\nx=`echo a`; read -r a <<< @Q; command -v @Q; $ECHO echo @Q",
	"cat <<E | cat - @Q\na \\\n  b $(echo c)\nE\necho ${a#\"$b\"} $'\\n' @Q # it's",
}

func TestShellScriptPositions(t *testing.T) {
	for _, script := range unsafeScripts {
		if parseScript(script) != nil {
			t.Errorf("%q was accepted", script)
		}
	}
	for _, script := range safeScripts {
		if parseScript(script) == nil {
			t.Errorf("%q was rejected", script)
		}
	}
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "fi"], env: {A: "@X"}}}`, false)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "sh a.sh\nfi"], files: {a.sh: "echo @X"}}}`, true)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "ssh host sh <a.sh"], files: {a.sh: "echo @X"}}}`, true)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "ssh host sh <a.sh"], files: {a.sh: "echo @Q"}}}`, false)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, a.sh], files: {a.sh: "echo @Q; sh a.sh"}}}`, true)
}

func TestShellRejectionCauses(t *testing.T) {
	for with, want := range map[string]string{
		`argv: [sh, -c, "echo @Q\nfi"]`:                "cannot be parsed as Bash (line 2: ",
		`argv: [sh, -c, "[[ @Q == a || @Q == b ]]"]`:   "use a separate [[ ]]",
		`argv: [sh, -c, 'echo "${f//\//_}"; echo @Q']`: `starting at "${f//`,
		`argv: [sh, -c, 'bash $OPTS -c @Q']`:           "follows a variable",
		`argv: [sh, -c, 'eval @Q']`:                    "does not protect the value in this position",
		`argv: [python3, a.py], files: {a.py: "@Q"}`:   "JSON file",
	} {
		source := "workflow: w\nsteps: [{job: exec, with: {" + strings.ReplaceAll(with, "@Q", "${{ quote(input.x) }}") + "}}]"
		_, problems := workflow.Parse([]byte(source), workflow.ParseOptions{})
		if len(problems) != 1 || !strings.Contains(problems[0].Message, want) || strings.Contains(problems[0].Message, "use quote()") {
			t.Errorf("%s: got the problems %v, want one that contains %q", with, problems, want)
		}
	}
}

func TestShellScriptWorkLimit(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, script := range []string{"echo $((" + strings.Repeat("(", 2300), strings.Repeat("a[", 2300), strings.Repeat("a;", 200_000)} {
		source := fmt.Appendf(nil, "workflow: w\nsteps: [{job: exec, with: {argv: [sh, -c, %q]}}]", "echo ${{ quote(input.x) }}; "+script)
		if _, problems := workflow.Parse(source, workflow.ParseOptions{}); !strings.Contains(fmt.Sprint(problems), "too complex") {
			t.Errorf("%.20s: got the problems %v, want the work limit", script, problems)
		}
		d, problems := workflow.Parse(source, workflow.ParseOptions{AlreadyStored: true})
		if d == nil {
			t.Fatalf("%.20s: the stored definition was rejected: %v", script, problems)
		}
		if renderScript(d, "x", nil) == "" {
			t.Errorf("%.20s: the stored definition did not start its job", script)
		}
	}
}

func TestRepeatedProgramNamesAreCharged(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, program := range []string{"perl, -I", "node, -a", "bash, -e", "su, -l", "env, -i"} {
		source := fmt.Appendf(nil, `{workflow: w, steps: [{job: exec, with: {argv: [sudo, %s x, -%s, s.pl, "${{ input.x }}"]}}]}`,
			strings.Repeat(program+", ", 1200), strings.Repeat("w", 400<<10))
		if _, problems := workflow.Parse(source, workflow.ParseOptions{}); !strings.Contains(fmt.Sprint(problems), "too complex") {
			t.Errorf("%s: got the problems %.200s, want the work limit", program, fmt.Sprint(problems))
		}
	}
}

func TestOptionsThatEnableMoreCode(t *testing.T) {
	if parseScript(`bash -o $O "echo "@Q`) != nil {
		t.Error("an expression after an unknown option value was accepted")
	}
	for argv, stdinIsData := range map[string]bool{
		`python3, -i, -c, "1"`: false, "python3, -Bi, a.py": false, `node, -i, -e, "1"`: false, "node, --interactive, a.js": false,
		"node, --input-type, module": false, "node, --env-file, a.env": false, "node, --import, fs": false, `sh, -sc, ":"`: false,
		"python3, -u, a.py": true, "python3, a.py, -i": true, `python3, "-cimport sys"`: true, "node, --no-warnings, --, a.js": true,
	} {
		source := fmt.Appendf(nil, `{workflow: w, steps: [{job: exec, with: {argv: [%s], stdin: "${{ input.x }}"}}]}`, argv)
		if d, _ := workflow.Parse(source, workflow.ParseOptions{}); (d != nil) != stdinIsData {
			t.Errorf("%s with an expression in stdin: got accepted = %t, want %t", argv, d != nil, stdinIsData)
		}
	}
}

func TestShellScriptListLengths(t *testing.T) {
	for script, anyLength := range map[string]bool{
		"ls @L a": true, "sudo rm -- @L": true, "python3 -u app.py @L": true, "sh run.sh @L": true, "for i in @L; do :; done": true,
		"printf %s @L": true, "$TOOL @L": true, "python3 -m pip install @L": true,
		"sudo apt install python3 @L": true, "sudo -E apt-get -y install gawk bash @L": true, "$SUDO apk add perl @L": true,
		"sh @L": false, "python3 -W @L app.py": false, "ssh @L uptime": false, "sudo perl -I @L a.pl": false,
		">@L f eval @Q": false, "echo @L#@Q": false, "[ -f @L ]": false, "printf @L": false, "export A=@L": false, "case @L in esac": false,
	} {
		d := parseScript(script)
		if d == nil {
			t.Errorf("%q was rejected", script)
			continue
		}
		for _, list := range [][]string{{}, {"'"}, {""}, {"a", "b"}} {
			if got, want := renderScript(d, "x", list) != "", anyLength || len(list) == 1; got != want {
				t.Errorf("%q with the list %q: got started = %t, want %t", script, list, got, want)
			}
		}
	}
}

// FuzzShellScript runs the accepted scripts in real shells, with values that try to create a file.
// The fuzzer's input selects fragments, so that a script cannot run an arbitrary program.
func FuzzShellScript(f *testing.F) {
	fragments := []string{
		"echo ", " @Q", "@Q", " @L", "@L", " ", "\n", ";", "'", `"`, "`", `\`, "\\\n", "#", "$", "$(", "(", ")", "((", "))", "${a:-", "${a#", "{", "}",
		"$'", "[[ ", " ]]", "[", "]", " == ", " =~ ", "||", "|", "&>f ", ">f ", "<<E", "<<-'E'", "\nE\n", "E", "<", "v=", "a", "1", "\t", "!", "@(",
		"eval ", "let ", "time ", "export ", "case a in ", ";; esac",
	}
	f.Add([]byte{0, 1, 3, 6, 40, 2})          // echo @Q @L, then v=@Q
	f.Add([]byte{0, 9, 15, 0, 2, 17, 9})      // echo "$(echo @Q)"
	f.Add([]byte{0, 35, 1, 6, 8, 37, 0, 2})   // a here-document that contains a quote
	f.Add([]byte{25, 2, 29, 2, 26, 31, 0, 4}) // [[ @Q == @Q ]]||echo @L
	f.Fuzz(func(t *testing.T, choices []byte) {
		var script strings.Builder
		for _, choice := range choices[:min(len(choices), 40)] {
			script.WriteString(fragments[int(choice)%len(fragments)])
		}
		runWithHostileValues(t, script.String())
	})
}

func TestShellScriptsInRealShells(t *testing.T) {
	for _, script := range safeScripts {
		runWithHostileValues(t, script)
	}
}

// runWithHostileValues fails the test if the script is accepted and a value can run as code.
func runWithHostileValues(t *testing.T, script string) {
	t.Helper()
	d := parseScript(script)
	if d == nil {
		return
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
