package cli

import (
	"compress/gzip"
	"context"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/server/builtin"
	"github.com/orrery-io/orrery/server/simtest"
	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) {
	builtin.Main()
	testscript.Main(testMain{m}, map[string]func(){"orrery": func() { os.Exit(Main()) }})
}

// testMain adapts testenv.RunMain to testscript.Main.
type testMain struct{ m *testing.M }

func (p testMain) Run() int { return testenv.RunMain(p.m) }

// TestScripts runs the scripts in testdata/cli in virtual time. Their nodes, agents and clients all
// run in the test process, on an in-memory network. The scripts run one at a time, because each one
// changes the working directory.
func TestScripts(t *testing.T) {
	params := scriptParams(t, ".", "batches", "calls", "cluster", "jobs", "reload")
	for _, file := range params.Files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(testDate))
				network := simtest.New(t, 1).Net
				params.Files = []string{file}
				params.Setup = func(env *testscript.Env) error {
					t.Chdir(env.WorkDir)
					env.Values[scriptKey{}] = &script{t: t, network: network, processes: map[string]*scriptProcess{}}
					return nil
				}
				testscript.RunT(inlineT{t}, params)
			})
		})
	}
}

// inlineT runs a script in the current test instead of a parallel subtest.
type inlineT struct{ *testing.T }

func (t inlineT) Run(_ string, f func(testscript.T)) { f(t) }
func (inlineT) Parallel()                            {}
func (inlineT) Verbose() bool                        { return testing.Verbose() }

// TestProcessScripts runs the scripts that need real processes.
func TestProcessScripts(t *testing.T) {
	t.Parallel()
	runProcessScripts(t, scriptParams(t, "process", "signals"))
}

// runProcessScripts runs scripts one at a time, in real time. Their cli commands do not run in the
// script's directory, so file arguments must start with $WORK.
func runProcessScripts(t *testing.T, params testscript.Params) {
	t.Helper()
	if signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP, and child processes would inherit that; installing a handler prevents it
		hups := make(chan os.Signal, 1)
		signal.Notify(hups, syscall.SIGHUP)
		t.Cleanup(func() { signal.Stop(hups) })
	}
	params.Setup = func(env *testscript.Env) error {
		env.Values[scriptKey{}] = &script{t: t, processes: map[string]*scriptProcess{}}
		return nil
	}
	for _, file := range params.Files {
		params.Files = []string{file}
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) { testscript.RunT(inlineT{t}, params) })
	}
}

// scriptParams selects the scripts in a subdirectory of testdata/cli. In short mode, it selects only
// the named scripts. In addition to the standard testscript commands, scripts can use:
//
//	cli ARGS... [<FILE]         run orrery in the test process, with FILE as stdin
//	eval TEXT                   run a command line that orrery suggested
//	exits CODE COMMAND...       run cli or a program and expect it to exit with CODE
//	until TEXT COMMAND...       repeat a command until its output contains TEXT
//	                            or, with the ! prefix, no longer contains it
//	spawn NAME COMMAND...       run a command in the background, with its output in NAME.out
//	start NAME LINE COMMAND...  spawn a command and wait for a line that starts with LINE;
//	                            its addresses are stored in $ORRERY_ADDR and $CLUSTER
//	signal NAME SIGNAL LINE     send a signal and wait for such a line
//	halt NAME SIGNAL [CODE]     send INT, TERM, HUP or KILL and expect the exit code
//	                            (default 0, or -1 for KILL)
//	ends NAME CODE              wait for a background command to exit with CODE
//	certificate NAME            create NAME.pem and NAME.key for localhost, and the
//	                            certificate of their CA in NAME-ca.pem
//	divergedbackup FILE         back up an empty cluster that has a divergence alarm
//	gunzip FILE                 print the content of a gzip file
//	let NAME REGEXP             set a variable to the first group that REGEXP captures
//	                            from the last command's stdout
func scriptParams(t *testing.T, dir string, short ...string) testscript.Params {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("..", "testdata", "cli", dir))
	failOnError(t, err)
	entries, err := os.ReadDir(dir)
	failOnError(t, err)
	var files []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".txtar"); ok && (!testing.Short() || slices.Contains(short, name)) {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return testscript.Params{
		Files: files,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"cli": cmdRunInTestProcess, "eval": cmdEval, "exits": cmdExpectExitCode, "until": cmdPollUntilOutput,
			"spawn": cmdSpawn, "start": cmdStartProcess, "signal": cmdSignalAndWaitForLine, "halt": cmdSignalAndWaitForExit, "ends": cmdWaitForExit,
			"certificate": cmdCreateCertificate, "divergedbackup": cmdWriteDivergedBackup, "gunzip": cmdGunzip, "let": cmdCaptureVariable,
		},
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		UpdateScripts:       os.Getenv("UPDATE_SCRIPTS") != "",
	}
}

// scriptTimeout limits each command and each wait in a script.
const scriptTimeout = 2 * time.Minute

// script is the state of a running script. Its testscript.Env stores it under scriptKey.
type script struct {
	t         *testing.T
	network   *nettest.Network // nil if the script runs in real time
	processes map[string]*scriptProcess
}

type scriptKey struct{}

func scriptOf(ts *testscript.TestScript) *script {
	s, _ := ts.Value(scriptKey{}).(*script)
	return s
}

// runInTestProcess runs a command line with the script's environment variables, and returns its
// exit code.
func runInTestProcess(ts *testscript.TestScript, args []string, stdout, stderr io.Writer) int {
	input := os.DevNull
	if file, ok := strings.CutPrefix(args[len(args)-1], "<"); ok {
		input, args = ts.MkAbs(file), args[:len(args)-1]
	}
	stdin, err := os.Open(input)
	ts.Check(err)
	defer stdin.Close()
	env := Env{In: stdin, Out: stdout, Err: stderr, Getenv: ts.Getenv}
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	if network := scriptOf(ts).network; network != nil {
		return runOnHost(ctx, network.Host("127.0.0.1"), env, args)
	}
	return Run(ctx, env, args)
}

// runScriptCommand runs cli or a program, and returns its exit code.
func runScriptCommand(ts *testscript.TestScript, args []string, stdout, stderr io.Writer) int {
	if args[0] == "cli" {
		return runInTestProcess(ts, args[1:], stdout, stderr)
	}
	cmd := startProgram(ts, args, stdout, stderr)
	_ = cmd.Wait()
	return cmd.ProcessState.ExitCode()
}

func cmdRunInTestProcess(ts *testscript.TestScript, neg bool, args []string) {
	if code := runInTestProcess(ts, args, ts.Stdout(), ts.Stderr()); (code != 0) != neg {
		ts.Fatalf("unexpected exit code %d", code)
	}
}

// cmdEval lets a shell split the command line, to check its quoting.
func cmdEval(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 1 {
		ts.Fatalf("usage: [!] eval TEXT")
	}
	ts.Check(ts.Exec("sh", "-c", `orrery() { printf '%s\n' "$@"; }; `+args[0]))
	cmdRunInTestProcess(ts, neg, strings.Split(strings.TrimSpace(ts.ReadFile("stdout")), "\n"))
}

func cmdExpectExitCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND...")
	}
	if got := runScriptCommand(ts, args[1:], ts.Stdout(), ts.Stderr()); strconv.Itoa(got) != args[0] {
		ts.Fatalf("got exit code %d, want %s", got, args[0])
	}
}

func cmdPollUntilOutput(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] until TEXT COMMAND...")
	}
	for start := time.Now(); ; time.Sleep(25*time.Millisecond + time.Since(start)/2) {
		var out testenv.LogBuffer
		code := runScriptCommand(ts, args[1:], &out, &out)
		if strings.Contains(out.String(), args[0]) != neg && (code == 0 || !neg) {
			_, _ = io.WriteString(ts.Stdout(), out.String())
			return
		}
		if time.Since(start) > scriptTimeout {
			ts.Fatalf("timed out; the last exit code was %d:\n%s", code, &out)
		}
	}
}

func cmdWriteDivergedBackup(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: divergedbackup FILE")
	}
	t := scriptOf(ts).t
	l, stop := fsmtest.Open(t, t.TempDir())
	defer stop()
	l.Machine.SetDivergenceAlarm(true)
	_, err := l.Machine.Backup(t.Context(), ts.MkAbs(args[0]), time.Now(), "test")
	ts.Check(err)
}

// cmdGunzip prints a gzip file's content. For a tar archive, that includes the headers.
func cmdGunzip(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: gunzip FILE")
	}
	r, err := gzip.NewReader(strings.NewReader(ts.ReadFile(args[0])))
	ts.Check(err)
	_, err = io.Copy(ts.Stdout(), r)
	ts.Check(err)
}

func cmdCaptureVariable(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: let NAME REGEXP")
	}
	re, err := regexp.Compile("(?m)" + args[1])
	ts.Check(err)
	m := re.FindStringSubmatch(ts.ReadFile("stdout"))
	if len(m) != 2 {
		ts.Fatalf("%s must match stdout and have exactly one capture group; stdout:\n%s", args[1], ts.ReadFile("stdout"))
	}
	ts.Setenv(args[0], m[1])
}
