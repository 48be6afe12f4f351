package workflow_test

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/workflowtest"
)

// checkShellSteps parses a workflow with the given steps, and checks whether the parser rejects it
// for command injection. In the steps, @X stands for ${{ input.ref }} and @Q for ${{
// quote(input.ref) }}.
func checkShellSteps(t *testing.T, steps string, wantRejected bool) {
	t.Helper()
	source := "workflow: w\ninput: {ref: {type: string}, n: {type: integer}}\nsteps: [" + steps + "]"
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
		"env,A=b,sudo,-u,node,timeout,5,busybox,sh,-ec,@X", "docker,run,img,python3.12,-uc,@X", "custom,sh,-c,@X",
		"ssh,-p,22,host,ls,@X", "ssh,-o,ProxyCommand=@X,host", "su,bob,-c,@X", "su,--command=@X", "env,-S,@X",
		"perl,-ne,@X", "perl,-e,1,-e,@X", "node,--eval=@X", "node,-pe,@X", "awk,-F,:,/@X/", "ruby,-I,lib,-e@X",
		`C:\bin\PowerShell.exe,-NoProfile,-Command,echo,@X`, "cmd,/c,echo,@X",
		"env,BASH_ENV=@X,bash,-c,true", "docker,run,-e,NODE_OPTIONS=@X,img", "env,-S,sh -c,echo @X", "env,-iSsh -c,@X",
		"docker,run,--entrypoint,sh,img,-c,echo @X", "podman,run,--entrypoint=/bin/bash,--rm,-v,a:b,img,-c,@X",
		"docker,run,--entrypoint,python3,img,-c,@X",
	)
	checkShellCommands(t, false,
		"echo,sh,-c,@X", `sh,-c,echo "$1",sh,@X`, "sh,run.sh,-c,@X", "python3,-c,pass,@X", "python3,app.py,-c,@X",
		"python3,-m,app,-c,@X", "awk,-v,a=@X,1,@X", "ssh,@X,uptime", "pwsh,-File,a.ps1,@X", "sudo,cp,@X,b", "@X,-c,@X",
		"env,A=@X,bash,-c,true", "env,-S,python3 -u,app.py,@X", `docker,run,--entrypoint,sh,img,-c,echo "$1",sh,@X`,
		"sh,-c,exit ${{ input.n }} ${{ run.id }} ${{ input.ref == 'a' }}",
	)
}

func TestShellExpressionsBehindWrappers(t *testing.T) {
	checkShellCommands(t, true,
		"docker,exec,php,sh,-c,echo @X", "docker,compose,run,node,node,-e,@X", "kubectl,exec,deploy/php,--,sh,-c,@X",
		"docker,exec,apt,sh,-c,@X", "custom,bash,sh,-c,@X", "find,-exec,apt,install,{},;,-exec,sh,-c,@X,;",
		"sh,-c,$COMPOSE run app python3 -c @Q",
	)
	checkShellCommands(t, false,
		"docker,exec,php,php,artisan,@X", `sudo,sh,-c,cp "$1" "$2",sh,@X,@X`, "sudo,apt,install,python3,@X,@X",
	)
}

func TestShellExpressionsAfterUnknownOptions(t *testing.T) {
	checkShellCommands(t, true,
		"node,-p,-e,@X", "node,-p,-r,fs,@X", "node,--@X", "julia,-t,4,-e,@X", "python3,@X,@X", "python3,-m,timeit,@X",
		"python3,-umtimeit,@X", "python3,-m,cProfile,-m,timeit,@X", "python3,-m,@X,@X", "awk,--source=@X", "awk,-f,a,-e,@X",
	)
	for _, script := range []string{
		"bash $OPTS -c @Q", `bash "${o[@]}" -c @Q`, "bash -c $OPTS @Q", "bash -$O @Q", "bash $(options) @Q", "bash $OPTS <<< @Q",
		"awk -F: $O @Q", "awk -- @Q", "python3 $O -c @Q", "python3 @Q -c @Q", "node --title a $O @Q", "ssh $OPTS host <<< @Q",
	} {
		checkShellCommands(t, true, "sh,-c,"+script)
	}
	for _, script := range []string{
		`bash "$DIR/run" @Q`, `python3 "$name.py" @Q`, "python3 app.py $ARGS @Q", "node --stack-size=$N app.js @Q", "perl -I$LIB a.pl @Q",
		`awk -- "$program" @Q`, `bash -- "$script" @Q`, `python3 -- "$script" @Q`, "node -e 1 -- @Q @Q",
		`awk -F"$sep" -v a="$A" 1 @Q`, `echo @Q | awk "$program"`, `ssh "$HOST" "cat >f" <<< @Q`, "perl -pe 1 -- @Q", `python3 -c "$code" @Q`,
	} {
		checkShellCommands(t, false, "sh,-c,"+script)
	}
}

func TestShellExpressionsInFilesLoadedIndirectly(t *testing.T) {
	for files, wantRejected := range map[string]bool{
		`settings.py: "@X"`: true, `lib/config.js: "@Q"`: true, `a.R: "@X"`: true, `a.sh: "echo @X"`: true, `startup: "A=@X"`: true,
		`a: "#!/bin/sh\necho @X"`: true, `a: "#!/usr/bin/env ruby\nputs @Q"`: true, `a.sh: "#!/usr/bin/perl\nprint @Q"`: true,
		`a.sh: "echo @Q"`: false, `a: "#!/bin/sh\necho @Q"`: false, `startup: "A=@Q"`: false, `a.py: "n = ${{ input.n }}", a.json: "@X"`: false,
	} {
		checkShellSteps(t, "{job: exec, with: {argv: [make], env: {BASH_ENV: startup}, files: {"+files+"}}}", wantRejected)
	}
	checkShellSteps(t, `{job: exec, with: {argv: [sh, -c, "bash $OPTS run"], files: {run: "echo @X"}}}`, true)
}

func TestShellExpressionsInStdinOfNestedScripts(t *testing.T) {
	for with, wantRejected := range map[string]bool{
		`argv: [sh, r.sh], files: {r.sh: "cd /; python3 -"}, stdin: "@X"`:           true,
		`argv: [sh, r.sh], files: {r.sh: "ssh h bash -s"}, stdin: "echo @X"`:        true,
		`argv: [./r], files: {r: "#!/bin/bash\nexec bash"}, stdin: "echo @X"`:       true,
		`argv: [sh, -c, ./r], files: {r: "python3 -"}, stdin: "@X"`:                 true,
		`argv: [sh, -c, "echo @Q | sh r.sh"], files: {r.sh: "python3 -"}`:           true,
		`argv: [sh, -c, "sh r.sh < p"], files: {r.sh: "python3 -", p: "@X"}`:        true,
		`argv: [sh, -c, "bash $O r.sh"], files: {r.sh: "python3 < p", p: "@X"}`:     true,
		`argv: [sh, -c, "python3 $O < p"], files: {p: "@X"}`:                        true,
		`argv: [sh, -c, "pwsh < p"], files: {p: "@X"}`:                              true,
		`argv: [sh, -c, "python3 < p 3< q"], files: {p: "@X"}`:                      true,
		`argv: [sh, -c, "exec < p; python3"], files: {p: "@X"}`:                     true,
		`argv: [sh, -c, "bash < p"], files: {p: "python3 -\na=@Q"}`:                 true,
		`argv: [bash], stdin: "python3 -\na=@Q"`:                                    true,
		`argv: [python3, /dev/fd/0], stdin: "@X"`:                                   true,
		`argv: [awk, -f-], stdin: "@X"`:                                             true,
		`argv: [sh, r.sh], files: {r.sh: "cat; python3 app.py"}, stdin: "@X"`:       false,
		`argv: [sh, -c, "ssh h bash -s < r.sh"], files: {r.sh: "echo @Q; sudo -i"}`: false,
		`argv: [bash], stdin: "echo @Q; exec bash"`:                                 false,
	} {
		checkShellSteps(t, "{job: exec, with: {"+with+"}}", wantRejected)
	}
}

func TestShellExpressionsReadAsOptions(t *testing.T) {
	checkShellCommands(t, true, "node,-e,1,@X", "perl,-e,1,@X", "node,-e,1,@X,--", "python3,@X.py", "awk,-f,a,@X", "sh,-c,perl -pe 1 @Q")
	checkShellCommands(t, false, "node,-e,1,--,@X", "perl,-e,1,--,@X", "node,app.js,@X", "python3,./@X.py", "awk,-f,a,--,@X")
}

func TestShellExpressionsInExportedFunctionsAndPy(t *testing.T) {
	checkShellSteps(t, `{job: exec, with: {argv: [bash, -c, f], env: {"BASH_FUNC_f%%": "() { echo @X; }"}}}`, true)
	checkShellCommands(t, true, "env,BASH_FUNC_f%%=() { echo @X; },bash,-c,f", "py,-3,-c,@X")
	checkShellCommands(t, false, "py,-3,app.py,@X")
}

func TestShellExpressionAdviceForEvaluatedPositions(t *testing.T) {
	for _, script := range []string{"[[ @Q -gt 1 ]]", "echo $((@Q))", "eval echo @Q", "sh -c @Q", "ssh h echo @Q", `ssh h "echo @X"`} {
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
		`echo "@Q"`, "echo '@Q'", "echo `echo @Q`", "ls # @Q", "cat <<E\n@Q\nE", "cat <<-'E'\n E\n@Q\nE", `echo \@Q`,
		"echo ${a:-@Q}", "echo $((@Q))", "echo $'@Q'", "eval echo @Q", "ssh host echo @Q", "sudo sh -c @Q", "sh <<< @Q",
		"echo @Q | sh", "time eval echo @Q", "time -p eval @Q", "2>/dev/null eval @Q", "A=1 >log 2>&1 eval @Q", "&>> log sh -c @Q",
		"f() { eval @Q; }; f", "function f { ssh host echo @Q; }", "sh 2>&1 -c @Q", "sh -c 2>/dev/null @Q",
		"for i do ssh host echo @Q; done", "for ((i=0;i<1;i++)) { eval @Q; }", "case a in (a) eval @Q;; esac",
		`sh -c "echo $(basename @Q)"`, `ssh host "echo $(echo @Q)"`, `eval "$(echo @Q)"`,
		"BASH_ENV=@Q bash a.sh", "export BASH_ENV=@Q",
		"let n=@Q", "a[@Q]=1", "a[1 + @Q]=1", "a=([@Q]=1)", "a[@Q]+=1", "printf -v @Q %s a", "printf -v@Q a", "unset @Q",
		"declare -i n=@Q", "local -rn n=@Q", "declare @Q=1", "[[ -v @Q ]]", "[[ a && -v @Q ]]", "test ! -v @Q",
		"ev\\\nal @Q", "echo $\\\n@Q", "echo $\\\n((@Q))", "cat <\\\n<E\n@Q\nE", "[[ @Q -e\\\nq 1 ]]", "# a \\\neval @Q",
		"[[ @Q -eq 1 ]]", `echo "$(case a in a) echo "@Q";; esac)"`, "echo ${{ quote(input.ref) + input.ref }}",
	} {
		checkShellCommands(t, true, "sh,-c,"+script)
	}
	for _, script := range []string{
		"A=${{ quote(string(input.n)) }} ls",
		"f() { ls @Q; }; f", "for i in @Q; do ls; done", "case a in a) ls @Q;; esac", "time ls @Q", "2>/dev/null ls @Q >@Q", "diff <(ls @Q) a", "yq eval @Q a.yaml", "n=$(wc -l @Q)",
		"a[0]=@Q", "curl -d a[@Q]=1", "printf -v a %s @Q", "local -r a=@Q", "[ -f @Q ]", "grep -v @Q", "ls \\\n  @Q &&\\\nls @Q",
		"echo @Q | cat; sh", `echo "it's" a#b --ref=@Q`, `echo "$(basename @Q)"`, "# it's\nA=@Q ls ${B} $((1+2)) @Q", "cat <<E\n'\nE\necho @Q",
	} {
		checkShellCommands(t, false, "sh,-c,"+script)
	}
	checkShellCommands(t, true, "python3,-c,print(@Q)", "fish,-c,echo @Q", "ssh,host,sh,-c,@Q")
	checkShellCommands(t, false, "ssh,host,ls,@Q")
}

func TestShellExpressionsInIntegerVariables(t *testing.T) {
	for _, script := range []string{
		"RANDOM=@Q", "SRANDOM=@Q", "OPTIND=@Q", "SECONDS=@Q", "HISTCMD=@Q", "OPTIND+=@Q", "OPTIND[0]=@Q", "OPTIND=(@Q)", "OPTIND=$(echo @Q)",
		"export OPTIND=@Q", `export "OPTIND"=@Q`, "builtin declare OPTIND+=@Q", "for RANDOM in @Q; do ls; done", "printf -v OPTIND %s @Q", "printf -vOPTIND %s @Q",
	} {
		checkShellCommands(t, true, "bash,-c,"+script)
	}
	for _, script := range []string{"RANDOM=${{ input.n }}", "RANDOM_SEED=@Q", "export OPTIND=1 A=@Q", "echo SECONDS=@Q", "printf SECONDS %s @Q"} {
		checkShellCommands(t, false, "bash,-c,"+script)
	}
	checkShellCommands(t, false, "env,SECONDS=@X,bash,a.sh") // Bash does not evaluate an inherited value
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
		`{set: {a: &s "@X"}}, {job: exec, with: {<<: {Argv: [sh, -c, *s]}}}`:                   true,
		`{job: exec, with: {argv: [bash], stdin: "@X"}}`:                                       true,
		`{job: exec, with: {argv: [ssh, host, bash -s], stdin: "@X"}}`:                         true,
		`{job: exec, with: {argv: [su, bob], stdin: "@X"}}`:                                    true,
		`{job: exec, with: {argv: [sudo, -i], stdin: "@X"}}`:                                   true,
		`{job: exec, with: {argv: [python3, "-"], stdin: "@X"}}`:                               true,
		`{job: exec, with: {argv: [sh, -c, cat], stdin: "@X"}}`:                                false,
		`{job: exec, with: {argv: [sh, ./a.sh], files: {a.sh: "@X"}}}`:                         true,
		`{job: exec, with: {argv: [sh, a.sh], files: {a.sh: "cat b", b: "@X"}}}`:               false,
		`{job: exec, with: {argv: [sh, -c, ". ./a.sh"], files: {a.sh: "echo @X"}}}`:            true,
		`{job: exec, with: {argv: [bash, -c, "source a.sh"], files: {a.sh: "echo @Q"}}}`:       false,
		`{job: exec, with: {argv: [bash, a.sh], env: {BASH_ENV: "@X"}}}`:                       true,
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
