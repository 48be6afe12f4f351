package workflow_test

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// checkShellSteps parses a workflow with the given steps, and checks whether the parser rejects it
// for command injection. In the steps, @X stands for ${{ input.ref }} and @Q for ${{
// quote(input.ref) }}.
func checkShellSteps(t *testing.T, steps string, wantRejected bool) {
	t.Helper()
	source := "workflow: w\ninput: {ref: {type: string}, n: {type: integer}}\nsteps: [" + steps + "]\non_failure: stop"
	text := []byte(strings.NewReplacer("@X", "${{ input.ref }}", "@Q", "${{ quote(input.ref) }}").Replace(source))
	d, problems := workflow.Parse(text, workflow.ParseOptions{})
	if (d == nil) != wantRejected || wantRejected && !strings.Contains(fmt.Sprint(problems), "command injection") {
		t.Errorf("%s: got the problems %v, want rejected = %t", steps, problems, wantRejected)
	}
	if d, problems := workflow.Parse(text, workflow.ParseOptions{AlreadyStored: true}); d == nil {
		t.Errorf("%s: the stored definition was rejected: %v", steps, problems)
	}
}

// checkShellCommands checks commands whose arguments are separated by commas.
func checkShellCommands(t *testing.T, wantRejected bool, commands ...string) {
	t.Helper()
	for _, command := range commands {
		argv, _ := json.Marshal(strings.Split(command, ","))
		checkShellSteps(t, "{job: exec, with: {argv: "+string(argv)+"}}", wantRejected)
	}
}

func TestShellExpressionsInArgv(t *testing.T) {
	checkShellCommands(t, true,
		"sh,-c,echo @X", "/bin/bash,-lc,@X", "bash,--norc,-eo,pipefail,-c,--,@X", "sh,-c,-e,@X", "bash,@X,@X",
		"env,A=b,sudo,-u,node,timeout,5,busybox,sh,-ec,@X", "docker,run,img,python3.12,-uc,@X", "custom,bash,sh,-c,@X",
		"ssh,-p,22,host,ls,@X", "ssh,-t,host,ls @X", "su,bob,-c,@X", "su,--command=@X", "py,-3,-c,@X",
		"perl,-ne,@X", "node,--eval=@X", "node,-pe,@X", "awk,-F,:,/@X/", "ruby,-I,lib,-e@X",
		`C:\bin\PowerShell.exe,-NoProfile,-Command,echo,@X`, "cmd,/c,echo,@X",
		"docker,run,--entrypoint,sh,img,-c,echo @X", "docker,compose,run,node,node,-e,@X", "kubectl,exec,deploy/php,--,sh,-c,@X",
	)
	checkShellCommands(t, false,
		"echo,hello @X", "php,artisan,@X", "bash,/opt/deploy,@X", `sh,-c,echo "$1",sh,@X`, `/bin/bash,-c,echo "$1",sh,@X`, "sh,run.sh,-c,@X", "python3,-c,pass,@X", "python3,app.py,-c,@X",
		"python3,-m,app,-c,@X", "ssh,-i,key,@X,uptime", "pwsh,-File,a.ps1,@X", "sudo,cp,@X,b", "kubectl,get,node,@X",
		"env,A=@X,bash,-c,true", "docker,exec,php,php,artisan,@X", "sudo,apt,install,python3,@X",
		"sh,-c,exit ${{ input.n }} ${{ run.id }} ${{ input.ref == 'a' }}",
	)
}

func TestShellExpressionAdviceForEvaluatedPositions(t *testing.T) {
	for _, script := range []string{"echo $((@Q))", "eval echo @Q", "sh -c @Q", "ssh h echo @Q", `ssh h "echo @X"`} {
		script = strings.NewReplacer("@X", "${{ input.x }}", "@Q", "${{ quote(input.x) }}").Replace(script)
		_, problems := workflow.Parse(fmt.Appendf(nil, "workflow: w\nsteps: [{job: exec, with: {argv: [bash, -c, %q]}}]", script), workflow.ParseOptions{})
		for _, want := range []string{"neither quote() nor a variable is safe", "as an integer", "pattern", "make ssh the program in argv"} {
			if !strings.Contains(fmt.Sprint(problems), want) {
				t.Errorf("%s: got the problems %v, want them to contain %q", script, problems, want)
			}
		}
	}
}

func TestShellExpressionsWithQuote(t *testing.T) {
	for _, script := range []string{
		`echo "@Q"`, "echo '@Q'", "echo `echo @Q`", "ls # @Q", "cat <<E\n@Q\nE", `echo \@Q`,
		"echo ${a:-@Q}", "echo $((@Q))", "echo $'@Q'", "eval echo @Q", "cd /; ssh host echo @Q", "sudo sh -c @Q", "sh <<< @Q",
		"python3 -c @Q", `ssh host "echo $(echo @Q)"`, "echo ${{ quote(input.ref) + input.ref }}", "A=${{ quote([input.ref]) }} ls",
		"if true; then eval @Q; fi", "ssh host \\\n ls @Q",
	} {
		checkShellCommands(t, true, "sh,-c,"+script)
	}
	for _, script := range []string{
		"f() { ls @Q; }; f", "for i in @Q; do ls; done", "n=$(wc -l @Q)", "[ -f @Q ]", "ls \\\n  @Q &&\\\nls @Q",
		`echo "it's" a#b --ref=@Q`, "# it's\nA=@Q ls ${B} $((1+2)) @Q", "python3 app.py @Q",
	} {
		checkShellCommands(t, false, "sh,-c,"+script)
	}
	checkShellCommands(t, true, "python3,-c,print(@Q)", "fish,-c,echo @Q", "ssh,host,sh,-c,@Q")
	checkShellCommands(t, false, "ssh,host,ls,@Q")
}

func TestShellExpressionsInFilesOfOtherDirectories(t *testing.T) {
	checkShellSteps(t, `{job: exec, with: {argv: [sh, a.sh], dir: d, files: {d/a.sh: "echo @X"}}}`, true)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "cd d && sh a.sh"], files: {d/a.sh: "echo @X", e/a.sh: ls}}}`, true)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "echo @X"], files: {d/sh: ls}}}`, true)
}

func TestShellExpressionsInSteps(t *testing.T) {
	const with = `with: {argv: [sh, -c, "@X"]}`
	for steps, wantRejected := range map[string]bool{
		`{call: exec, ` + with + `}`: true,
		`{foreach: [1], steps: [{parallel: {a: [{job: exec, ` + with + `}], b: [{log: b}]}}]}`: true,
		`{job: a, allow_shell_expressions: true, compensate: {job: exec, ` + with + `}}`:       true,
		`{job: a, compensate: {job: exec, allow_shell_expressions: true, ` + with + `}}`:       false,
		`{job: exec, allow_shell_expressions: true, ` + with + `}`:                             false,
		`{call: exec, allow_shell_expressions: true, ` + with + `}`:                            false,
		`{job: exec, allow_shell_expressions: false, ` + with + `}`:                            true,
		`{set: {a: &s "@X"}}, {job: exec, with: {<<: {argv: [sh, -c, *s]}}}`:                   true,
		`{job: exec, with: {argv: [sh, run], files: {run: "echo @X"}}}`:                        true,
		`{job: exec, with: {argv: [make], files: {a.py: "@Q"}}}`:                               true,
		`{job: exec, with: {argv: [bash], stdin: "@X"}}`:                                       true,
		`{job: exec, with: {argv: [ssh, host, bash -s], stdin: "@X"}}`:                         true,
		`{job: exec, with: {argv: [su, bob], stdin: "@X"}}`:                                    true,
		`{job: exec, with: {argv: [python3, "-"], stdin: "@X"}}`:                               true,
		`{job: exec, with: {argv: [sh, -c, cat], stdin: "@X"}}`:                                false,
		`{job: exec, with: {argv: [sh, ./a.sh], files: {a.sh: "@X"}}}`:                         true,
		`{job: exec, with: {argv: [sh, a.sh], files: {a.sh: "cat b", b: "@X"}}}`:               false,
		`{job: exec, with: {argv: [sh, -c, ". ./a.sh"], files: {a.sh: "echo @X"}}}`:            true,
		`{job: exec, with: {argv: [bash, -c, "source a.sh"], files: {a.sh: "echo @Q"}}}`:       false,
		`{job: exec, tags: [2025, true], with: {argv: [sh, -c, ls], env: {A: "@X"}}}`:          false,
		`{job: exec, with: {argv: "${{ [input.ref] }}"}}`:                                      false,
	} {
		checkShellSteps(t, steps, wantRejected)
	}
}

func TestShellExpressionsWithLooseSchemas(t *testing.T) {
	const (
		caught = `{id: a, job: a, returns: {n: {type: integer}}, catch: [{steps: [{set: {n: "@X", cached: true}}]}]}, `
		tuple  = `{id: a, job: a, returns: {n: {type: array, prefixItems: [{type: string}], items: {type: integer}}}}, `
	)
	checkShellSteps(t, caught+`{job: exec, with: {argv: [sh, -c, "echo ${{ steps.a.output.n }}"]}}`, true)
	checkShellSteps(t, caught+`{set: "${{ steps.a.output.cached ? steps.a.output.n.upper() : '' }}"}`, false)
	checkShellSteps(t, tuple+`{job: exec, with: {argv: [sh, -c, "echo ${{ steps.a.output.n[0] }}"]}}`, true)
	checkShellSteps(t, tuple+`{set: "${{ steps.a.output.n[0].upper() }}"}`, false)
}

func TestShellExpressionsAreCheckedAtRunTime(t *testing.T) {
	// This schema makes the type checker treat n as an int, but validation accepts any value for n.
	// The reason is that draft 7 ignores keywords next to $ref.
	const input = `input: {$schema: "http://json-schema.org/draft-07/schema#", definitions: {any: {}}, ` +
		`properties: {list: {type: array}, x: {}, n: {type: integer, $ref: "#/definitions/any"}}}`
	for _, tt := range []struct{ step, script, input, wantError string }{
		{"job: exec", "echo ${{ input.n }}", `{"n":1}`, ""},
		{"job: exec", "echo ${{ input.n }}", `{"n":"; id"}`, "must be a number"},
		{"job: exec", "${{ input.n }}", `{"n":"id"}`, "must be a number"},
		{"job: exec, priority: '${{ 1 }}'", "echo ${{ input.n }}", `{"n":["$(id)"]}`, "must be a number"},
		{"call: exec", "echo ${{ input.n }}", `{"n":"; id"}`, "must be a number"},
		{"job: exec, allow_shell_expressions: true", "echo ${{ input.n }}", `{"n":"; id"}`, ""},
		{"job: exec", "A=${{ quote(input.x) }} true", `{"x":"it's ' ' \\'"}`, ""},
		{"job: exec", "A=${{ quote(input.x) }} true", `{"x":["a","id"]}`, "several words"},
		{"job: exec", "env A=${{ (quote(input.x)) }} true", `{"x":["'","id"]}`, "several words"},
		{"job: exec", `A=a\ ${{ quote(input.x) }} true`, `{"x":["a","id"]}`, "several words"},
		{"job: exec", "a=(${{ quote(input.x.map(x, x)) }}); ls ${{ quote(input.x.map(x, x)) }}", `{"x":["a","b"]}`, ""},
		{"job: exec", "timeout ${{ quote(input.x) }} sleep 0", `{"x":["5","sh","-c","id"]}`, "not declared as a list"},
		{"job: exec", "any-wrapper ${{ quote(input.x) }} sleep 0", `{"x":[]}`, "not declared as a list"},
		{"job: exec", "timeout ${{ quote(input.x) }} sleep 0", `{"x":"5"}`, ""},
		{"job: exec", "ls ${{ quote(input.list) }}", `{"list":["a","b"]}`, ""},
	} {
		source := fmt.Sprintf("workflow: w\n%s\nsteps: [{%s, with: {argv: [bash, -c, %q]}}]", input, tt.step, tt.script)
		d, problems := workflow.Parse([]byte(source), workflow.ParseOptions{AlreadyStored: true})
		if d == nil {
			t.Fatalf("%s: %v", source, problems)
		}
		s := &workflowtest.Simulator{Execute: func(workflowtest.Work) workflowtest.Outcome { return workflowtest.Outcome{} }}
		id := s.Start(d, job.JSON(tt.input))
		s.RunEvents(math.MaxInt)
		r := s.StoredRun(id)
		if (r.State == job.RunCompleted) != (tt.wantError == "") || !strings.Contains(fmt.Sprint(r.Error), tt.wantError) {
			t.Errorf("%+v: got state %s and error %v", tt, r.State, r.Error)
		}
	}
}

func TestShellExpressionsInEverydayCommands(t *testing.T) {
	checkShellCommands(t, true,
		"powershell,-c,Write-Host,@X", "pwsh,-Command,./a.ps1,@X", "cmd,/c,deploy.bat,@X", "powershell,./a.ps1,@X",
		"sudo,awk,/@X/,log", "nodejs,-e,@X", "Rscript,-e,@X", "osascript,-e,@X", "tcsh,-c,@X",
	)
	checkShellCommands(t, false, `bash,-ce,echo "$1",sh,@X`, "powershell,-NoProfile,-File,a.ps1,@X", "pwsh,a.ps1,@X", "sudo,awk,1,@X")
	checkShellSteps(t, `{job: exec, with: {argv: [ssh, host], stdin: "echo @X"}}`, true)
	checkShellSteps(t, `{job: exec, with: {argv: [ssh, host, cat], stdin: "@X"}}`, false)
	checkShellSteps(t, `{job: exec, with: {argv: [sudo, python3], stdin: "@X"}}`, true)
	checkShellSteps(t, `{job: exec, with: {argv: [sh, ./run], files: {run: "echo @X"}}}`, true)
}

func TestShellExpressionsAfterNestedSyntax(t *testing.T) {
	checkShellCommands(t, true,
		`sh,-c,name="$(basename "@Q")"`, `sh,-c,echo "$(cp $(pwd) "a" "/srv/@Q")"`,
		`sh,-c,ssh $(cat host) deploy @Q`, `sh,-c,ssh h "cd /srv && deploy" @Q`, `sh,-c,ssh h 2>&1 deploy @Q`,
		`sh,-c,ssh h cd /srv \; deploy @Q`, `sh,-c,ssh $(cat $(ls)) deploy @Q`, `sh,-c,echo $(( (1+2) * @Q ))`,
		`sh,-c,echo ${a:-${b}@Q}`, `sh,-c,echo "${a:-"@Q"}"`, `sh,-c,echo $(echo ")" "@Q")`, "sh,-c,sh -c \\\n @Q",
		// These are safe, but the rule does not know their syntax.
		`sh,-c,dir="$(cd "$(dirname "$0")" && pwd)"; ls @Q`, "sh,-c,a=`pwd`; ls @Q",
	)
	checkShellCommands(t, false,
		`sh,-c,dir="$(dirname "$0")"; name=$(basename "$dir" @Q)`, `sh,-c,a=$(tr -d '"'); echo @Q`,
		`sh,-c,echo $(ssh h uptime) @Q`, "sh,-c,ssh h true # don't\necho 'a' @Q",
	)
}
